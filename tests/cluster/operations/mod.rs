//! Operating a cluster: monitoring, membership, bootstrap, backups, and how clients find a server.

mod http;
mod member;
mod restore;
mod scheduled_backups;
mod sentinel;

mod inspection;
