//! No ordinary load kills a server that runs with the default limits under a hard cap on memory.
//!
//! | file | contents |
//! |---|---|
//! | [`random_load`] | the seeded test, which repeats commands drawn from the command table |
//! | [`bystanders`] | well-behaved clients, which the seeded test must not disturb |
//! | [`fairness`] | bursts and long reads, which must not harm other clients |
//! | [`known_loads`] | loads that each fill one pool |
//! | [`fragmentation`] | values whose sizes drift |
//! | [`listening`] | socket buffers, and the copies for a feed |
//! | [`catching_up`] | a follower that returns |
//! | [`reports`] | what a server tells its operator about its memory |
//! | [`cap`], [`servers`], [`client`] | the kernel's limit, the servers under it, and a client |
//! | [`table`], [`arguments`] | the commands' syntax, and random arguments that follow it |
//! | [`dataset`], [`listeners`], [`round`] | the store's contents, pushed messages, and the load |
//!
//! | variable | effect |
//! |---|---|
//! | `RAFT_TEST_SEED`, `RAFT_TEST_SEEDS` | the first seed, and the number of seeds for each cap |
//! | `RAFT_TEST_CAP_MIB` | the caps of the seeded test, such as `128,2048` |
//! | `RAFT_TEST_SECONDS` | how long each seed draws commands |
//! | `RAFT_TEST_CAP_BY` | `cgroup` or `ulimit`. The default is a cgroup, if one can be created |
//! | `RAFT_TEST_CGROUP` | the directory to create cgroups in, instead of the test's own cgroup |

mod arguments;
mod bystanders;
mod cap;
mod catching_up;
mod client;
mod dataset;
mod fairness;
mod fragmentation;
mod known_loads;
mod listeners;
mod listening;
mod random_load;
mod reports;
mod round;
mod servers;
mod table;

const MIB: usize = 1 << 20;
