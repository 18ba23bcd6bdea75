//! A deterministic simulator: a whole cluster in one thread, with every decision drawn from a seed.
//!
//! A real cluster fails rarely, and never the same way twice. Here the real server, journal and
//! state machine run on a virtual clock, with a network and disks that are plain data. Idle time
//! costs nothing, and a seed that fails once fails every time. This is possible because
//! `Server` has no clock, thread, socket or random source of its own: its caller
//! supplies the inputs and takes the outputs.
//!
//! ```
//! use raft_server::sim::{Options, run};
//!
//! let report = run(&Options { seeds: 2, steps: 500, ..Options::default() });
//! assert!(report.failure.is_none(), "{report}");
//! ```
//!
//! # A run
//!
//! 1. **Plan.** The seed determines the cluster size, the servers' options, the workload and the
//!    fault schedule.
//! 2. **Faults.** The world takes events from one queue, ordered by virtual time, and gives each to
//!    a server. Safety is checked after every step, and strikes react to what the server has done.
//! 3. **Recovery.** The faults stop. Within a computed time, the cluster must elect a leader, serve
//!    every client and converge, often while a minority is still down.
//! 4. **History.** The clients' replies must be linearizable, and must match a reference model that
//!    replays the committed log.
//!
//! Clients send bytes, over sockets that split, stall and reset, to the server's real connections.
//! Each seed turns a random subset of the features up high; `base/features.rs` lists them. At least
//! two seeds in three run at the latest cluster version. The others start with old binaries, and
//! may be upgraded.
//!
//! With three seeds in eight, and all `plan::BOOTSTRAP_SEEDS`, the servers start from empty
//! disks, found the cluster themselves, and lose their disks among the other faults. With one in
//! four, and all `plan::LEASE_SEEDS`, they use lease reads.
//!
//! A failing seed is run again with fewer and fewer faults, and once more to print its last steps.
//! To test the checkers themselves, the lab runs the simulator against mutants of the server.
//!
//! # Parts
//!
//! Each part depends only on parts above it.
//!
//! | module | job |
//! |---|---|
//! | `base` | virtual time, host ids, the random number generator, statistics, the trace |
//! | `linearizability` | the checker for register histories, also used on real clusters |
//! | `nemesis` | the fault injector: what goes wrong, and when |
//! | `workload` | clients, their requests, and the history that they record |
//! | `plan` | everything that is drawn before a run starts |
//! | `check` | the properties, checked against a read-only view of the cluster |
//! | `world` | the event loop, with hosts, disks, network, client sockets and worker threads |
//! | `run` | running many seeds, minimizing and reporting a failure, and recording a replay |
//!
//! # Limits
//!
//! `src/docs/internals/simulator.md` lists the code that is outside. No server starts from a
//! corrupted disk: runs only try recovery on a corrupted copy, and the journal's own tests do the
//! rest. A run is too short for tombstones to be pruned or ONCE clients to expire.

pub(crate) mod base;
pub(crate) mod check;
#[cfg(feature = "lab")]
pub(crate) mod lab;
pub(crate) mod linearizability;
pub(crate) mod nemesis;
pub(crate) mod plan;
#[warn(missing_docs)]
pub(crate) mod run;
pub(crate) mod workload;
pub(crate) mod world;

pub(crate) use nemesis::Kinds;
pub use run::{Failure, Options, Report, run};
pub(crate) use run::{record_minimized, run_with_coverage};
