//! Operating a cluster: monitoring, membership, bootstrap, backups, and how clients find a server.

mod addresses;
mod http;
pub mod member;
mod member;
mod quiet;
mod restore;
mod scheduled_backups;
mod sentinel;

mod inspection;
mod metrics;
