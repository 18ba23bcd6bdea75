//! A small, complete server on the Raft core. Start reading here.
//!
//! As a library, it replicates a state machine of yours: implement [`machine::StateMachine`], and
//! call [`serve`]. To bring your own storage and network, use only the core, [`raft`].
//! `src/docs/learn/state-machine.md` shows both.
//!
//! The core (`src/raft`) decides everything and does no I/O. It sits behind one mutex, and each of
//! the threads around it has one job:
//!
//! ```text
//! client thread ── propose ─▶ ┌─────────────┐ ──▶ log writer ───▶ append, fsync
//! ticker ───────── tick ────▶ │ Mutex<Raft> │ ──▶ peer sender ──▶ socket     (one per peer)
//! peer receiver ── step ────▶ └─────────────┘ ──▶ applier ──────▶ client thread ──▶ socket
//!                                      crossbeam channels
//! ```
//!
//! The channels only wake a thread, or carry a reply to a client thread. All other data stays in
//! the core until a thread takes it.
//!
//! | file | what it shows |
//! |---|---|
//! | `node` | the mutex, and how the threads wake each other |
//! | `client`, `line` | a request becomes a proposal or a read, and waits for its reply |
//! | `ticker` | time |
//! | `log_writer`, `log_file` | durability, and recovery after a crash |
//! | `peer_sender`, `peer_receiver` | messages between servers |
//! | `applier` | committed entries become replies |
//! | `machine`, `kv`, `queue` | what is replicated: a trait and two implementations |
//! | `main`, `config`, `listener` | the program; its command line; accepting connections |
//!
//! Reads and writes are linearizable, and a write is on a majority of disks before it is
//! acknowledged. There are no snapshots, so the log only grows. There are no membership changes.
//! There is no forwarding, so a follower tells its clients where the leader is. There is no
//! authentication either, so run this only on a machine or a network that you trust.

mod applier;
mod client;
mod config;
pub mod line;
mod listener;
mod log_file;
mod log_writer;
pub mod machine;
mod node;
mod peer_receiver;
mod peer_sender;
// The full server runs the very same files.
#[allow(dead_code, unused_imports, reason = "only the full server uses some of the core's items")]
#[allow(rustdoc::broken_intra_doc_links, reason = "the tags of Figure 2 look like links")]
#[path = "../raft/mod.rs"]
pub mod raft;
mod ticker;

use std::hash::{BuildHasher, RandomState};
use std::{io, process, thread};

pub use crate::config::Config;
use crate::machine::StateMachine;
use crate::node::Node;
use crate::raft::quorum::Membership;
use crate::raft::{Options, Raft};

/// Recovers the server's state and starts all of its threads. It returns only if that fails.
///
/// The server takes over the process: from now on, a panic in any thread ends it, and so does a
/// failed write to the disk. Messages go to standard error, unless the program has set a logger.
pub fn serve<M: StateMachine>(config: Config) -> io::Result<()> {
    if config.machine != M::NAME {
        return Err(io::Error::other(format!("unknown state machine {:?}", config.machine)));
    }
    let _ = env_logger::try_init_from_env(env_logger::Env::default().default_filter_or("info"));
    // A server with a dead thread must not keep running: it could stay leader and never reply.
    std::panic::set_hook(Box::new(|panic| {
        eprintln!("mini: {panic}");
        process::abort()
    }));
    let (file, recovered) = log_writer::recover(&config)?;
    let clients = listener::bind(config.client_address(config.id))?;
    let peers = listener::bind(config.peer_address(config.id))?;
    log::info!("{} starts with {} entries in its log", config.id, recovered.entries.len());

    // Servers need different seeds, or their election timeouts would be equal (§5.2).
    let seed = RandomState::new().hash_one(config.id);
    let membership = Membership::new(config.servers());
    let raft = Raft::new(config.id, membership, Options::default(), recovered, seed);
    let node = &Node::<M>::new(config, raft);

    // No thread ever ends. There is no orderly shutdown, because the server has to survive
    // `kill -9` anyway.
    thread::scope(|scope| {
        scope.spawn(move || ticker::run(node));
        scope.spawn(move || log_writer::run(node, file));
        scope.spawn(move || applier::run(node));
        for peer in node.config.peers() {
            scope.spawn(move || peer_sender::run(node, peer));
        }
        scope.spawn(move || peer_receiver::listen(node, peers));
        scope.spawn(move || client::listen(node, clients));
    });
    Ok(())
}
