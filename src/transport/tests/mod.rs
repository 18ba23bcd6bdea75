//! The protocol between servers.

mod frames;
mod transport;
mod verdicts;
