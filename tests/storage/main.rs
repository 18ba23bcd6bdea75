//! The journal, snapshots and the data directory under crashes and corruption.

mod compaction;
mod crash_states;
mod data_directory;
mod formats;
mod golden;
mod journal;
mod snapshots;
