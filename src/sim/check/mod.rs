//! The checkers: the properties that a run must satisfy.
//!
//! A checker observes the cluster and never changes it. It receives shared references to the
//! servers, or a [`ClusterView`] of all of them, and keeps whatever record of the past it needs.
//!
//! - After every step, `safety` checks Figure 3 of the paper and durability, `membership` checks
//!   which voters each server and snapshot has, and `bounds` checks that queues stay bounded.
//! - `outcomes` checks that all servers make the same random choices.
//! - `waits` checks the order in which a server serves its blocked clients, and their timeouts.
//! - `deliveries` checks that a held pop is confirmed only if received, and returned only after a
//!   failure.
//! - `locks` checks who holds each lock, and when each client's lease ends.
//! - `true_time` compares every timestamp with the world's time.
//! - Many bugs cost availability and not data, so no log reveals them. `server` watches the
//!   messages of each server and checks its timers, votes, heartbeats and forwarding.
//! - `rules` checks why a server may take a step, such as answering a read, when it takes it.
//! - `bootstrap` checks that lost disks lead to no second cluster and no reused server id.
//! - `budget` checks that every voter has the memory that a committed write may take.
//! - After the faults stop, `liveness` and `expiry` require progress within a computed time.
//! - At the end, `history` checks every reply that a client received, and `users` checks that no
//!   revoked right was used.
//!
//! Invariant: a checker draws no random numbers, so adding one changes no seed.

pub(super) mod bootstrap;
pub(super) mod bounds;
pub(super) mod budget;
mod deliveries;
mod durable;
mod expiry;
mod history;
pub(super) mod identity;
pub(super) mod liveness;
mod locks;
mod membership;
mod outcomes;
mod read_index;
pub(super) mod read_replicas;
mod rules;
mod safety;
mod server;
mod true_time;
mod users;
mod view;
mod waits;

pub(super) use bootstrap::BootstrapChecker;
pub use durable::DurableState;
pub(super) use expiry::ExpiryChecker;
#[cfg(test)]
pub(crate) use history::ReferenceModel;
pub(super) use history::{HistoryChecker, Offender, Origin, Origins};
pub(super) use locks::{DEAD_LEASE_ENDS, LockChecker};
pub(super) use membership::MembershipChecker;
pub(super) use outcomes::OutcomeChecker;
pub(super) use read_index::{ReadIndexChecker, check_read};
pub(super) use rules::{RuleChecker, Rules};
pub use safety::SafetyChecker;
pub(super) use safety::check_no_divergence;
pub(super) use server::{ServerChecker, check_forwarded, check_well_formed, forwarded_requests};
pub(super) use true_time::TrueTimeChecker;
pub(super) use users::{UsersChecker, check_recovered_users};
pub(super) use view::{ClusterView, ServerView};
#[cfg(test)]
pub(super) use waits::Ending;
pub(super) use waits::WaitChecker;
