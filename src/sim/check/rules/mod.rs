//! Checks each argument for safety at the moment when a server relies on it.
//!
//! A read that is answered without confirmation is stale only if another leader has just changed
//! its key, so the history rarely shows the bug. The checks here state the rule itself, from the
//! messages that a server has sent and received, and fail whenever it is broken.
//!
//! | file | rules |
//! |---|---|
//! | `requests` | the order of a connection's requests, and which answer each may get |
//! | `reads` | why a read may execute, and why a leader may send a read index |
//! | `writes` | the order in which writes are sent and appended; low-water marks; retries |
//! | `leader` | leases, transfers, and the entries that change members or versions |
//! | `candidacy` | who gets a pre-vote, and with which log a server campaigns |
//! | `guards` | the reaction to inputs that no run produces, such as a rolled-back leader |
//!
//! The first violation is reported at the end of the run, unless another check shows one of its
//! consequences.

mod candidacy;
mod guards;
mod leader;
mod reads;
mod requests;
mod writes;

use std::collections::BTreeMap;

use super::SafetyChecker;
use crate::kv::request::RequestId;
use crate::raft::Raft;
use crate::raft::event::Event;
use crate::raft::types::{Index, ServerId};
use crate::server::Server;
use crate::server::gateway::message::MessageBatch;
use crate::sim::base::{CheckResult, HOSTS_MAX, Violation, host_of};

/// What the checks remember about the whole cluster.
#[derive(Debug, Default)]
pub(crate) struct RuleChecker {
    /// For each forwarded write, the one that preceded it in the latest attempt.
    predecessors: BTreeMap<RequestId, Option<RequestId>>,
    violation: Option<Violation>,
}

/// What the checks remember about one incarnation of a server.
#[derive(Debug, Default)]
pub(super) struct ServerRules {
    requests: requests::Requests,
    reads: reads::Reads,
    writes: writes::Writes,
    leader: leader::Leader,
    /// Whether the last PreVote from each host may be granted.
    may_grant: [bool; HOSTS_MAX],
    /// The end of the log after the previous step.
    last_index: Index,
}

/// A server as the checks see it at one moment.
pub(crate) struct Rules<'a> {
    pub(super) cluster: &'a mut RuleChecker,
    pub(super) own: &'a mut ServerRules,
    pub(super) server: &'a Server,
    pub(super) log: &'a SafetyChecker,
    /// On a leader, for how long each host has not replied.
    pub(super) ticks_since_reply: &'a [u32; HOSTS_MAX],
}

impl RuleChecker {
    /// Takes the result of a rule that concerns no running server.
    pub(crate) fn record(&mut self, result: CheckResult) {
        self.violation = self.violation.take().or(result.err());
    }

    pub(crate) fn verdict(&mut self) -> CheckResult {
        self.violation.take().map_or(Ok(()), Err)
    }
}

impl ServerRules {
    pub(super) fn new(raft: &Raft) -> ServerRules {
        let mut rules = ServerRules { last_index: raft.log().last_index(), ..Default::default() };
        rules.requests.applied = raft.last_applied();
        rules
    }
}

impl<'a> Rules<'a> {
    pub(crate) fn before_receive(&mut self, from: ServerId, batch: &MessageBatch) {
        self.note_read_messages(from, batch);
        self.note_acknowledgements(from, &batch.raft);
        self.note_pre_votes(from, &batch.raft);
    }

    pub(crate) fn before_send(&mut self, to: ServerId, batch: &MessageBatch) {
        self.check_read_messages(to, batch);
        self.check_forwards(&batch.gateway);
        self.check_timeout_now(to, &batch.raft);
        self.check_pre_votes(to, &batch.raft);
    }

    pub(crate) fn after_tick(&mut self) {
        self.check_retries();
        self.check_hedging();
        self.own.requests.ticks += 1;
        self.check_transfer_ends();
    }

    pub(crate) fn on_event(&mut self, event: &Event) {
        self.note_leader_event(event);
        if let Event::BecamePreCandidate { .. } = event {
            self.check_log_fits();
        }
    }

    /// Call after `on_event`, once the safety checker has seen the server's log.
    pub(crate) fn after_step(&mut self, now_ms: u64) {
        let raft = self.raft();
        let log = self.raft().log();
        let previous = std::mem::replace(&mut self.own.last_index, log.last_index());
        let added = (previous.0 + 1..=log.last_index().0).filter_map(|it| log.entry_at(Index(it)));
        for entry in added.filter(|it| raft.is_leader() && it.id.term == raft.current_term()) {
            self.check_appended(entry, now_ms);
            self.check_appended_write(entry);
        }
        self.check_lease(now_ms);
        self.note_leader_state();
        self.own.reads.lease_confirmations = self.server.lease_confirmations();
        self.own.requests.was_full = self.is_full();
        self.own.requests.were_full = self.full_databases();
    }

    fn raft(&self) -> &'a Raft {
        self.server.raft()
    }

    /// Records a violation unless `holds`. The detail continues a sentence about the server.
    fn require(&mut self, holds: bool, property: &'static str, detail: impl FnOnce() -> String) {
        if !holds && self.cluster.violation.is_none() {
            let id = self.raft().id();
            let term = self.raft().current_term();
            let detail = format!("in {term}, {id} {}", detail());
            self.cluster.violation = Some(Violation { property, detail });
        }
    }
}

/// A server's position in an array that is indexed by host.
fn position(server: ServerId) -> usize {
    usize::from(host_of(server))
}
