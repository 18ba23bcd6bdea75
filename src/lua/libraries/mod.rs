//! The libraries that are written in Rust.
