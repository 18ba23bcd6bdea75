//! Operating a cluster: monitoring, membership, bootstrap, and how clients find a server.

mod addresses;
mod advice;
mod bootstrap;
mod check_config;
mod cut_off;
#[cfg(target_os = "linux")]
mod dual_stack;
mod http;
mod image;
mod inspection;
pub mod member;
mod metrics;
#[cfg(target_os = "linux")]
mod namespaces;
pub mod planned_failover;
mod problems;
mod quiet;
mod read_replicas;
mod sentinel;
mod sentinel_port;
mod smallest_voter;
mod stale_reads;
