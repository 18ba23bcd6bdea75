//! The threads that every server has, one file each. A service or a feature has its threads in its
//! own folder. The [architecture](crate::docs::architecture) page has a table of the main ones.

pub mod applier;
pub mod client_acceptor;
mod client_driver;
pub mod client_poller;
pub(crate) mod client_port;
mod client_reader;
pub mod client_timer;
mod client_writer;
pub mod log_writer;
pub mod peer_acceptor;
mod peer_receiver;
pub mod peer_sender;
pub mod sampler;
pub mod segment_worker;
pub mod snapshotter;
pub mod ticker;
