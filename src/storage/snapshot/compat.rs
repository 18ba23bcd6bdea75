//! Paths and names of earlier releases.

#![allow(missing_docs)]

pub use super::{Discovered as Found, is_temporary as is_draft};

pub mod draft {
    pub use crate::storage::snapshot::{Receiver, Writer};
}

pub mod store {
    pub use crate::storage::snapshot::{
        Discovered as Found, Listing, Options, SnapshotFile, Snapshots, discover as look, list,
        open, verify,
    };
}
