//! Data types and databases, with real processes.

mod blocking;
mod connection;
mod endless_scripts;
mod feed;
mod finality;
mod keys;
mod notifications;
mod pubsub;
mod redelivery;
mod redelivery_at_stops;
mod redelivery_by_default;
#[cfg(target_os = "linux")]
mod redelivery_in_outages;
mod scripts;
mod snapshots;
mod streams;
