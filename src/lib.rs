//! A fault-tolerant, linearizable key-value server built on the Raft consensus algorithm, written
//! to be read with the paper beside it.
//!
//! A few servers keep copies of one log. A majority elects a leader, which appends clients'
//! commands to the log. An entry is committed once it is on the disks of a majority, and every
//! server applies the committed entries, in the same order, to its own state machine. No
//! acknowledged write is lost as long as a majority survives.
//!
//! New here? Read the [tour](docs::tour), which is the first chapter of the [manual](docs).
//!
//! # Design
//!
//! ```text
//! client thread ── submit ───▶ ┌────────────────┐ ──▶ log writer ───▶ write, fsync
//! ticker ───────── tick ─────▶ │ Mutex<Server>  │ ──▶ peer sender ──▶ socket   (one per peer)
//! peer receiver ── receive ──▶ └────────────────┘ ──▶ applier ──────▶ client writer ──▶ socket
//!                                           crossbeam channels
//! ```
//!
//! - **The core is a plain value.** [`Raft`] has no clock, socket, disk, thread or lock, so it can
//!   be cloned, compared, replayed and searched exhaustively. It emits events instead of logging.
//! - **Figure 2 is its table of contents.** Each rule has a [tag](docs::raft_notes), such as
//!   `[AE3]`, on the code that implements it and on the test that checks it.
//! - **The core decides durability.** It releases a vote or an acknowledgement only when the state
//!   behind it is on disk ([`raft::durability`]).
//! - **Every server is a `gateway`.** It forwards writes to the leader, resends them if needed,
//!   and replies once its own state machine has applied them. `Server` joins core and gateway.
//! - **Workers pull.** Each takes all the work that has accumulated, and does the slow part outside
//!   the lock. Group commit and the batching of replication and apply all follow from this.
//!
//! | Module | Role | Uses |
//! |---|---|---|
//! | [`raft`] | the consensus core (pure) | |
//! | `kv` | the state machine: commands, store, scripts (pure) | |
//! | `server` | one server without I/O, with its `gateway` (pure) | `raft`, `kv` |
//! | `protocol` | the line protocol and RESP (pure) | types of `kv` |
//! | `storage` | the journal (write-ahead log), snapshots, archives | types of `raft`; `kv` |
//! | `transport` | connections between servers, and TLS | messages of `raft`, `server` |
//! | `config` | `cluster.toml`; in `limits`, every bound with its reason | |
//! | `locks` | mutexes whose order the tests check | |
//! | `dashboard` | the picture of a cluster, and its pages | `raft` |
//! | `node` | the threads of the real server | all of the above |
//! | [`sim`], `lab` | the deterministic simulator; its mutants, exercises | `node`, `server` |
//! | `cli` | the commands of the `raft-server` program | all of the above |
//!
//! A *pure* module's outputs depend only on its inputs. `tests/tidy` enforces that, and the
//! dependencies.
//!
//! The library exports the core, the simulator's entry point and the manual. To study the server,
//! read its source.
//!
//! # Embedding
//!
//! To replicate a state machine of your own, depend on the package `raft-mini` in `src/mini`. It
//! has the same core and a small server, with 23 dependencies instead of over 140.
//! [Your own state machine](docs::state_machine) shows how.
//!
//! # Example: three servers in memory
//!
//! [`Raft`] does no I/O. Its caller supplies the inputs and carries out the outputs, so one loop
//! can stand in for all the threads of the diagram.
//!
//! ```
//! use raft_server::raft::types::{Command, Entry, Payload};
//! use raft_server::raft::{Apply, Options};
//! use raft_server::{Membership, Raft, Recovered, ServerId};
//!
//! let ids = [1, 2, 3].map(ServerId);
//! let mut servers = ids.map(|id| {
//!     let (empty_disk, seed) = (Recovered::default(), u64::from(id.0));
//!     Raft::new(id, Membership::new(ids), Options::default(), empty_disk, seed)
//! });
//! // Each state machine is just the list of the commands that it has applied.
//! let mut applied: [Vec<Command>; 3] = Default::default();
//!
//! // Lets one second pass, in ticks of 10 ms.
//! let mut run = |servers: &mut [Raft; 3]| {
//!     for i in (0..3).cycle().take(3 * 100) {
//!         // The ticker.
//!         servers[i].tick();
//!         // The log writer. A real one writes and syncs before it calls `persisted`.
//!         if let Some(write) = servers[i].take_write(usize::MAX) {
//!             servers[i].persisted(write.ticket);
//!         }
//!         // The applier.
//!         for apply in servers[i].take_applies(usize::MAX) {
//!             if let Apply::Entry(Entry { payload: Payload::Command(command), .. }) = apply {
//!                 applied[i].push(command);
//!             }
//!         }
//!         // The network.
//!         for peer in (0..3).filter(|&peer| peer != i) {
//!             for message in servers[i].take_messages(ids[peer]) {
//!                 servers[peer].step(ids[i], message);
//!             }
//!         }
//!     }
//! };
//!
//! // An election timeout passes, and one server becomes the leader.
//! run(&mut servers);
//! let leader = servers.iter_mut().find(|server| server.is_leader()).expect("a leader");
//!
//! // The leader appends a command, and every server applies it.
//! let command = Command::from(&b"SET color blue"[..]);
//! leader.propose(command.clone()).expect("it is still the leader");
//! run(&mut servers);
//! assert!(applied.iter().all(|commands| *commands == [command.clone()]));
//! ```

#![forbid(unsafe_code)]
// rustdoc would take the tags of Figure 2, such as [AE3], for links.
#![allow(rustdoc::broken_intra_doc_links)]

pub use raft::quorum::Membership;
pub use raft::types::ServerId;
pub use raft::{Raft, Recovered};

pub mod docs;
#[doc(hidden)]
pub mod internals;
pub mod sim;

mod cli;
mod config;
mod dashboard;
mod lab;
mod locks;
mod transport;

// The `lab` feature replaces these modules with copies that contain the mutants.
#[cfg(not(feature = "lab"))]
mod kv;
#[cfg(not(feature = "lab"))]
mod node;
#[cfg(not(feature = "lab"))]
mod protocol;
#[cfg(not(feature = "lab"))]
#[warn(missing_docs)]
pub mod raft;
#[cfg(not(feature = "lab"))]
mod server;
#[cfg(not(feature = "lab"))]
mod storage;
#[cfg(feature = "lab")]
include!(concat!(env!("OUT_DIR"), "/woven_modules.rs"));
