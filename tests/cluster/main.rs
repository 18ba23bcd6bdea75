//! Tests against clusters of real server processes.
//!
//! `RAFT_TEST_FAST_PATHS=false` runs every server with `[tuning] fast_paths = false`, and the tests
//! must pass in both modes. The reason of an ignored test starts with `slow`, `speed`, `root`,
//! `tools` or `release`, and the scripts in `.ci` select it by that word.
//! A test whose name ends in `_when_polled` repeats another with the polling client driver.
//! `RAFT_TEST_SECURE=true` gives every cluster TLS on both ports and a password.
//! `RAFT_CLUSTER_BINARY` names another build for the servers to run.
//! The servers' files are in `/dev/shm` if it has space; set `TMPDIR` to test on a disk.
//! Numbers such as S59 are rows of `tests/scenarios.md`.

mod backups;
mod bench;
mod cli;
mod cluster_version;
mod compaction;
mod connections;
mod coordination;
mod dashboard;
mod data_model;
mod drivers;
mod ecosystem;
#[cfg(target_os = "linux")]
mod failed_syncs;
mod failover;
#[cfg(target_os = "linux")]
mod fatal_entry;
mod fault_injection;
mod feeds;
mod full_disk;
mod identity;
mod large_requests;
mod limits;
mod long_distance;
#[cfg(target_os = "linux")]
mod long_journal;
mod many_clients;
mod membership;
mod memory;
mod migration;
mod operations;
#[cfg(target_os = "linux")]
mod overload;
mod paging;
#[cfg(target_os = "linux")]
mod partitions;
mod pipelines;
mod read_ahead;
mod readiness;
#[cfg(target_os = "linux")]
mod runbooks;
mod security;
mod shutdown;
mod slow_writes;
mod startup;
mod support;
#[cfg(target_os = "linux")]
mod threads;
mod time;
mod tracking;
mod transcripts;
mod types;
mod upgrade;
