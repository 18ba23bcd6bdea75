//! The features of a server, one folder each.

pub(crate) mod auth;
pub(crate) mod backups;
pub(crate) mod blocking;
pub mod client_list;
pub(crate) mod dashboard;
pub mod disk;
pub mod faults;
pub(crate) mod feed;
pub(crate) mod http;
pub(crate) mod membership;
pub(crate) mod memory;
pub(crate) mod monitor;
pub mod pubsub;
pub mod readiness;
pub mod redelivery;
pub(crate) mod replay;
pub mod rollback;
pub(crate) mod scripts;
pub(crate) mod sentinel;
pub(crate) mod stats;
pub mod tls;
pub(crate) mod tracking;
