//! The API of earlier releases, as adapters over the code that the server runs.
//!
//! Released programs match exhaustively on enums such as `Write`, `Outcome` and `Reply`, and build
//! structs by naming every field, so those types cannot grow. The server has private types of its
//! own, and the released ones convert to and from them. Nothing outside this folder uses an
//! adapter, so a reader of the server can skip it.
//!
//! Each module here is named after the module whose released items it holds. That module re-exports
//! them in one hidden line, such as `pub use crate::compat::kv::*`. The modules that releases had
//! at the top of the crate are in `root`. `tests/tidy/public_paths.txt` lists every public path.

#[macro_use]
mod macros;

pub(crate) mod config;
pub(crate) mod kv;
pub(crate) mod node;
pub(crate) mod protocol;
pub(crate) mod raft;
pub(crate) mod server;
pub(crate) mod sim;
pub(crate) mod storage;
pub(crate) mod transport;

pub mod bench;
pub mod gateway;
pub mod limits;

/// Pages of the manual that have been split or removed.
pub(crate) mod docs {
    pub use crate::docs::{limits as budgets, scripts as c_library, setup as operations};
}

pub(crate) mod root {
    pub use super::{bench, gateway, limits};

    pub mod connector {
        pub use crate::cli::client::*;
    }

    pub mod naming {
        pub use crate::config::naming::*;
    }

    pub mod observe {
        pub use crate::node::logging::{events, logger};
    }

    pub mod state_file {
        pub use crate::storage::state_file::*;
    }

    pub mod tls {
        pub use crate::transport::tls::*;
    }
}

fn convert_all<T, U: From<T>>(items: Vec<T>) -> Vec<U> {
    items.into_iter().map(U::from).collect()
}
