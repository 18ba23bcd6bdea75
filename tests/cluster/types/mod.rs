//! Data types and databases, with real processes.

mod blocking;
mod connection;
mod endless_scripts;
mod feed;
mod keys;
mod notifications;
mod pubsub;
mod redelivery;
mod redelivery_by_default;
mod scripts;
mod snapshots;
mod streams;
