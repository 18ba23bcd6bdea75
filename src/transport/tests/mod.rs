//! The protocol between servers.

mod frames;
mod links;
mod verdicts;
