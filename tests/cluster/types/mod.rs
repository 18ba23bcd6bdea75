//! Data types and databases, with real processes.

mod blocking;
mod connection;
mod feed;
mod keys;
mod pubsub;
mod snapshots;
