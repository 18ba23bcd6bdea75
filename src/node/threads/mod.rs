//! The threads of a running server, one file each. The [architecture](crate::docs::architecture)
//! page has a table of them.

pub mod applier;
pub mod authenticator;
pub mod backup_writer;
pub mod certificate_watcher;
pub mod client_acceptor;
mod client_driver;
pub mod client_handshaker;
pub mod client_memory;
pub mod client_poller;
mod client_reader;
pub mod client_timer;
mod client_writer;
pub mod commit_recorder;
pub mod crashed_acceptor;
pub mod default_password;
pub mod discovery;
pub mod empty_acceptor;
pub mod http_acceptor;
mod http_connection;
pub mod inquirer;
pub mod log_archiver;
pub mod log_writer;
pub mod password_hasher;
pub mod peer_acceptor;
mod peer_receiver;
pub mod peer_sender;
pub mod pop_settler;
pub mod publisher;
pub mod reclaimer;
pub mod sampler;
pub mod scrubber;
pub mod segment_worker;
pub mod snapshotter;
pub mod subscription_reporter;
pub mod ticker;
