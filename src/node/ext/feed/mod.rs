//! FEED.

pub mod change_buffer;
pub(crate) mod connection;
pub(crate) mod prefix_map;
