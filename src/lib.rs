//! Raft Server: a fault-tolerant, linearizable key-value server on the Raft consensus algorithm,
//! written to be read with the paper beside it.
//!
//! A few servers keep copies of one log. A majority elects a leader, which appends clients'
//! commands to the log. An entry that is on the disks of a majority is committed, and every server
//! applies the committed entries, in the same order, to its own store. So all stores go through the
//! same states. As long as a majority of the servers lives, no acknowledged write is lost.
//!
//! "The paper" is Ongaro and Ousterhout, *In Search of an Understandable Consensus Algorithm
//! (Extended Version)*; "diss." is Ongaro's dissertation.
//!
//! # Six ideas
//!
//! 1. **The core is a plain value.** [`raft::Raft`] has no clock, socket, disk, thread or lock, so
//!    it can be cloned, compared, replayed and searched exhaustively.
//! 2. **Durability is decided inside the core.** The core knows what the disk holds, and hands out
//!    a vote or an acknowledgement only when what it promises is on disk ([`raft::durability`]).
//! 3. **Workers pull; doorbells ring.** A worker thread takes all work that has gathered, releases
//!    the lock, and does the slow part once for all of it. Group commit, replication batching and
//!    apply batching are this one idea.
//! 4. **Every server is a gateway** ([`gateway`]). Clients may talk to any server. The server that
//!    accepts a request answers it when its own store has applied the entry. It may send the
//!    request to the leader again, and the request still takes effect only once.
//! 5. **Figure 2 is the table of contents** of [`raft`]: each rule of the figure has a tag in the
//!    code that obeys it and on the test that proves it.
//! 6. **One vocabulary of events** ([`raft::event`]): the core records events and never logs; log
//!    lines and transcripts are made from them.
//!
//! # Signs in the code
//!
//! - `§5.4.2` and `Figure 8` are places in the paper, `(diss. §6.4)` is one in the dissertation.
//! - `[AE3]` is the third rule for the receiver of AppendEntries in Figure 2. `RV` is the receiver
//!   of RequestVote there, `IS` that of InstallSnapshot in Figure 13. `ALL`, `F`, `C` and `L` are
//!   Figure 2's rules for all servers, followers, candidates and leaders. The tag stands at the
//!   code that obeys the rule and on the test that proves it: `grep -rn '\[AE3\]' src tests`.
//! - `(S23)` or `(L3)`, in round brackets, is a row of `tests/scenarios.md`: something that can go
//!   wrong, and the tests that provoke it. (`[L3]` is another thing: a rule for leaders.)
//! - `removed(Rule::…)` is a switch of [`lab`]: it takes a rule out of the code, to show what the
//!   rule is for. In the real program it is always false, so read both `a || removed(…)` and
//!   `a && !removed(…)` as `a`. Skip an `if removed(…)` and a `match` arm with that condition: they
//!   are never taken. A condition that is only `!removed(…)` always holds.
//! - A *room* is a module at the top of `src` with everything inside it, such as `raft` or `node`.
//!   A PURE one has no clock, socket, disk, thread or lock: its outputs depend only on its inputs.
//!   (In names such as `has_room`, room is free space.)
//! - Some names mean different things in different rooms:
//!   - `Command`: in `raft`, bytes; in `kv`, one change of the store.
//!   - `Write`: in `raft`, one batch for the disk; in `kv`, what one entry does to the store.
//!   - `Request`: in `protocol`, what a client has sent; in `gateway`, what is owed an answer.
//!   - `Round`: in `raft`, the leader's question whether it still leads (a joining server also
//!     catches up in rounds); in `node`, the requests that enter the server together.
//!   - `Settled`: in `raft`, entries on the disks of all; in `gateway`, a request that is over.
//!   - *Handing over*: in `raft`, leadership; in `gateway`, requests; in `node`, the state machine.
//!
//! # The rooms, and which may use which
//!
//! ```text
//! main, cli ──▶ everything
//! node ───────▶ server, protocol, storage, transport, observe, config, state_file   all threads
//! sim ────────▶ server, storage, state_file           the same server, in one thread
//! state_file ─▶ kv, storage, raft::types              the store in a snapshot's file
//! server ─────▶ raft, gateway, kv                     PURE: one server without threads
//! transport ──▶ raft::{message, types}, gateway::message       peer bytes on sockets
//! storage ────▶ raft::{types, durability}             the journal
//! observe ────▶ raft::{event, types}                  log lines
//! gateway ────▶ raft::types, kv::{command, encoding}  PURE: what clients are owed
//! protocol ───▶ kv::command                           PURE: client bytes, in two dialects
//! config ─────▶ nothing of ours                       cluster.toml
//! bench ──────▶ nothing of ours                       load, on the same port as any client
//! kv, raft ───▶ nothing of ours                       PURE: the store; the protocol
//! ```
//!
//! `node` and `sim` may also use the rooms that `server` uses. Every room may use [`limits`], and
//! rooms whose rules can be switched off use [`lab`]. `tests/tidy.rs` fails on any other edge.
//!
//! # A tour in ten stops
//!
//! 1. [`raft::types`] and [`raft::message`]: `Term`, `Index`, `EntryId` (its order *is* "more
//!    up-to-date" of §5.4.1), `Entry`, and the RPCs.
//! 2. [`raft`] itself: `struct Raft` is Figure 2's "State" box; `step` holds the term rules; read
//!    the list of inputs and outputs ([`raft::interface`]). Read our departures from the paper
//!    after stop 7: by then you have met them all.
//! 3. [`raft::durability`]: its introduction. A promise, such as a vote, leaves only when it is on
//!    disk. The files of the next stops ask this one whether it is.
//! 4. `raft/election.rs`: §5.2. Follow a timeout to `become_leader`. Then `transfer.rs`: how a
//!    leader hands leadership over.
//! 5. `raft/append_entries.rs`: §5.3 at the follower, rule by rule; then `replies.rs`, the
//!    follower's answers, and [`raft::log`].
//! 6. `raft/replication.rs`: §5.3 at the leader; `raft/commit.rs`: the commit rule, §5.4.2; beside
//!    them [`raft::progress`] and [`raft::quorum`]. Then [`raft::membership`], §6: how servers join
//!    and leave while the cluster works.
//! 7. [`raft::read_index`]: a linearizable read without a log entry. Then `raft/snapshots.rs` and
//!    `install_snapshot.rs`, §7: how a snapshot replaces old entries, and how a follower that still
//!    needs them gets it.
//! 8. [`server`]: how core and gateway are joined; the path of one SET and one GET.
//! 9. [`gateway`] and [`kv`]: answers, re-sending, and why no write takes effect twice.
//! 10. [`node`]: the table of threads, `node/monitor.rs` (the one mutex) and `node/log_writer.rs`;
//!     then [`storage`]: what a crash leaves on disk, and how the next start recovers.
//!
//! Beside the tour: `tests/scripts/` are short scripts that a cluster plays. `tests/paper.rs` is
//! Figure 2 as tests. `tests/scenarios.md` lists what can go wrong, and [`sim`] makes it go wrong.
//! [`lab`] takes single rules out of the code, to show what each of them is for. [`protocol`] can
//! be read by itself: how one port serves both people and Redis' clients.

// The tags of Figure 2, such as [AE3], look like links to rustdoc.
#![allow(rustdoc::broken_intra_doc_links)]

pub mod bench;
pub mod config;
pub mod lab;
pub mod limits;
pub mod node;
pub mod observe;
pub mod protocol;
pub mod sim;
pub mod state_file;
pub mod transport;

// The `lab` feature replaces these modules with copies that contain the mutants.
#[cfg(not(feature = "lab"))]
pub mod gateway;
#[cfg(not(feature = "lab"))]
pub mod kv;
#[cfg(not(feature = "lab"))]
pub mod raft;
#[cfg(not(feature = "lab"))]
pub mod server;
#[cfg(not(feature = "lab"))]
pub mod storage;
#[cfg(feature = "lab")]
include!(concat!(env!("OUT_DIR"), "/woven_modules.rs"));
