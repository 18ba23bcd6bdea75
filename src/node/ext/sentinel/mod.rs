//! How Redis clients find the leader.

pub(crate) mod connection;
pub(crate) mod cut_off;
pub mod master_watch;
pub mod topology;
