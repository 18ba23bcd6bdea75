//! Backups, the log archive, and the ways to restore from them.

mod new_cluster;
mod point_in_time;
mod repeated_restores;
mod replace;
mod restore_crashes;
mod scheduled;
mod streams;
mod undo;
