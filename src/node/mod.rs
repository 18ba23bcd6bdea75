//! A running server: the only room with threads.
//!
//! | thread | how many | waits on | under the lock | outside |
//! |---|---|---|---|---|
//! | `main` | 1 | signals, and the end of a worker | `transfer_leadership`, `stop` | – |
//! | `ticker` | 1 | its alarm | `tick` (other threads, too, when they enter) | – |
//! | `log-writer` | 1 | its bell | `take_write`, `persisted` | write, fsync |
//! | `caretaker` | 1 | a channel | – | prepare and remove files of the journal |
//! | `applier` | 1 | a hand-over | `take_tasks`, `finished` | apply entries, execute queries |
//! | `replier` | 1 | a channel | – | send answers, while there is more to apply |
//! | `snapshotter` | 1 | its bell | `take_snapshot_work`, `snapshot_…` | snapshot files |
//! | `peer-send-N` | one a peer | its bell | `take_messages` | connect, send what would block |
//! | `peer-accept`, `peer-recv-…` | 1 + one a peer | socket | `connected`, `step` | read, decode |
//! | `introductions` | 1 | a channel | – | read `cluster.toml` when a peer has called |
//! | `client-accept` | 1 | socket | – | – |
//! | `client-read` | 1 | the sockets of all clients | `submit` | read, parse; see `tray` |
//! | `client-N` | one a client that had to wait | socket | `submit` | read, parse |
//! | `client-out-…` | while a client is slow | socket | – | write replies |
//! | `client-feed-…` | while a client has a feed | history | – | send changes |
//! | `client-query-…` | while a client has a long query | – | – | answer from a frozen view |
//! | `logger`, `signals` | 1 each | queue, signals | – | write log lines; forward signals |
//! | `progress`, `lobby` | during a start | time | – | log the progress; refuse clients |
//!
//! All threads touch the server only through `monitor`, the one mutex. A thread that leaves the
//! mutex delivers answers, sends on idle links and executes small tasks itself, so that the path of
//! a write has as few hand-overs as possible:
//!
//! ```text
//! client-read ─submit──▶ [mutex] ──send──▶ follower's peer-recv ──store──▶ log-writer ──fsync──┐
//!                          └─ring─▶ log-writer ──fsync──┐                 (acknowledges)      │
//! client ◀──reply── applied here, or by applier ◀── [mutex] ◀┴── peer-recv ◀───────────────────┘
//! ```
//!
//! Stepping aside: a thread that has given work to other threads calls `sched_yield` before it
//! takes more: threads that read sockets before they read again, and the log writer between two
//! syncs. The other threads wait for a core, as often as not for this one, and meanwhile the next
//! work grows into one batch. A follower that has only answered a leader's question has given no
//! work to other threads, and does not step aside; nor does a leader that has only answered a
//! follower's, nor a thread that has filled the tray (below). The applier of a follower steps
//! aside, too, before tasks for which no client of that server waits: to store an entry is urgent,
//! to apply it is not, as long as the applier keeps up.
//!
//! Gathering: when a round has several requests, or is a write and the last round of writes had
//! several, `client-read` steps aside and looks for other clients' requests before it enters the
//! server: each round costs a frame to a follower, and one of writes a frame to each, and often a
//! sync on each server. But a very large round of writes, as from clients that pipeline, enters in
//! parts: the first is on its way to the disks while `client-read` reads the next.
//!
//! The tray: with two cores or one, `client-read` also answers GETs, if a peer's message has
//! confirmed many and there is nothing else to apply (see `tray`).
//!
//! Runs: plain SETs that one client sends in a row enter as one, and so do GETs (`kv::run`).
//!
//! Rhythm: a leader spaces its rounds with writes by about the time that one write takes
//! ([`performance`] tells what that brings). If the next is ready sooner, `client-read` sleeps, for
//! 3 ms at most, and requests that arrive meanwhile, reads too, join it. A client that always
//! writes alone never waits, and neither does a large round; but a single write after a round of
//! several waits for others to join it. Writes that other servers forward wait for the next round
//! of `client-read`, and wake it, unless they are large, or a handful where few clients write (see
//! `forwards`).
//!
//! Looking before sleeping: a thread that reads from clients or from a peer, or writes the log for
//! few clients, looks for new work for a while before it sleeps if its last few waits were short,
//! so that its processor need not be woken (see `lookout`).
//!
//! Locks: the monitor's mutex, and leaves: a thread that holds a leaf never takes the mutex. Among
//! them are one for each client's output, one for each link's wire, the table of connections, the
//! tray, the peers met, the history of changes, the names of scripts, the snapshots that are open,
//! what was logged, and what is broken on purpose. (The thread that looks for a new server in
//! `cluster.toml` locks out others, and takes leaves meanwhile.)

mod admin;
mod applier;
mod backup;
mod caretaker;
mod client;
mod connections;
mod crowd;
mod descriptors;
mod doorbell;
mod ending;
mod faults;
mod feed;
mod forwards;
mod history;
mod insight;
mod introductions;
mod links;
mod lobby;
mod log_writer;
mod lookout;
mod monitor;
mod output;
mod own_thread;
mod peer_receiver;
mod peer_sender;
mod peers;
#[doc = include_str!("performance.md")]
pub mod performance {}
mod progress;
mod repeats;
mod report;
mod rhythm;
mod scripts;
mod snapshot_files;
mod snapshotter;
mod space;
mod start;
mod ticker;
mod tray;

pub use self::ending::{Ending, ServeError};
pub use self::scripts::Scripts;
pub use self::start::{expected, serve};
