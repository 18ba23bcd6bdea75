//! The features of a server, one folder each. A plain read or write needs none of them.
//!
//! | folder | feature |
//! |---|---|
//! | [`backups`] | BACKUP, scheduled backups and the log archive |
//! | [`blocking`] | BLPOP and the other commands that wait for a key |
//! | [`client_list`] | CLIENT LIST, KILL and UNBLOCK, across all servers |
//! | [`dashboard`] | the live picture of the cluster in a browser |
//! | [`disk`] | reserving disk space, and scrubbing the files for damage |
//! | [`faults`] | FAULT: partitions, pauses and crashes for teaching |
//! | [`feed`] | FEED: the changes to the keys, as a stream |
//! | [`http`] | the HTTP port |
//! | [`membership`] | founding and joining a cluster, finding the peers, RAFT commands |
//! | [`monitor`] | MONITOR |
//! | [`pubsub`] | SUBSCRIBE, PUBLISH and keyspace notifications |
//! | [`redelivery`] | returning popped elements that no client has received |
//! | [`replay`] | keeping the replay of the log after a restart short and diagnosable |
//! | [`reports`] | INFO, the Prometheus metrics, and collecting the problems |
//! | [`rollback`] | noticing that the cluster has lost committed entries |
//! | [`scripts`] | what a server adds to the call of a script |
//! | [`sentinel`] | SENTINEL and CLUSTER: how Redis clients find the leader |
//! | [`tls`] | certificates, and the handshakes of clients |
//! | [`tracking`] | client-side caching |
//!
//! Most features have a field in [`Node`](super::context::Node), and a function `start` that
//! creates this state and the feature's threads. A thread that is not needed yet is a
//! [`LazyThread`](super::spawner::LazyThread). Commands are in `commands`, and the state for one
//! client connection is in `connection`.
//!
//! A feature follows the [events of the server](super::events) and
//! [those of a connection](super::client::connection::features). It may use the
//! [services](super::services), and other features as long as that forms no cycle.

pub mod backups;
pub mod blocking;
pub mod client_list;
pub mod dashboard;
pub mod disk;
pub mod faults;
pub mod feed;
pub mod http;
pub mod membership;
pub mod monitor;
pub mod pubsub;
pub mod redelivery;
pub mod replay;
pub mod reports;
pub mod rollback;
pub mod scripts;
pub mod sentinel;
pub mod tls;
pub mod tracking;
