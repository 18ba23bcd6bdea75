//! The limits that several modules share or that users of the library need, each with its unit and
//! the reason for its value. Any other limit is a constant in the file that enforces it.
//!
//! A limit that affects the result of applying an entry is either a constant or travels in the log.
//! Otherwise two servers with different settings could reach different states.
//! Many of the other constants are the defaults of settings in `cluster.toml`.

mod budget;
mod clients;
mod operations;
mod replication;
mod requests;
mod scripts;
mod security;
mod state_machine;
mod storage;
mod transport;
mod version_1;

pub(crate) use budget::*;
pub use clients::*;
pub use operations::*;
pub use replication::*;
pub use requests::*;
pub(crate) use scripts::*;
pub use security::*;
pub use state_machine::*;
pub use storage::*;
pub use transport::*;
pub(crate) use version_1::*;

/// Length of one tick. Every timeout of the core and the gateway is a multiple of it.
pub const TICK_MS: u64 = 10;
