//! Clusters of real server processes.

mod backup;
mod bench;
mod compaction;
mod data_model;
mod failures;
mod fault_injection;
mod full_disk;
mod limits;
mod many_clients;
mod membership;
mod overload;
mod partitions;
mod support;
