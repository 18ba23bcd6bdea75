//! Operating a cluster: monitoring, membership, bootstrap, backups, and how clients find a server.

mod http;
pub mod member;
mod restore;
mod scheduled_backups;
mod sentinel;

mod addresses;
mod inspection;
mod metrics;
mod quiet;
