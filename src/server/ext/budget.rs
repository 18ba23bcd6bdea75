//! Keeps the [budget of an entry](crate::kv::budget) within what every member can afford.
//!
//! The log records each member's own budget, and entries get the smallest. Because the record is
//! replicated, a member counts while it is down, whoever leads. A read replica counts too, because
//! it executes every entry.
//!
//! A record also has the member's limits on the state. Each gateway refuses writes at the smallest
//! voter's limit on the store. A read replica does not lower that limit, because the cluster does
//! not depend on it. Nor does a voter that has never reported its limits, because a guess could
//! stop all writes, for example after a restore.
//!
//! A server whose applied record is missing or wrong attaches its budget to every batch of Raft
//! messages. So its first vote or acknowledgement carries the report, a lost report is repeated
//! without a timer, and nothing is sent once the record is right.
//!
//! Invariants:
//!
//! - A leader appends no write before its log has a record of every report that it has received.
//! - A learner becomes a voter only after its record. So only a founder of the cluster can vote
//!   without one, and only until it first answers. It does not count until then, or a cluster that
//!   starts with a majority would refuse large requests.
//! - Each new set of records is built on the last one in the log. If that is in a snapshot which
//!   the leader has yet to load, the records and all writes wait.
//! - Only a later incarnation replaces a record, so a delayed report changes nothing. Each start
//!   of a server changes its record at most once.
//!
//! An entry keeps the budget that it was appended under. A server that joins or restarts with less
//! memory therefore still applies the earlier entries with the larger budget.

use std::collections::BTreeMap;

use super::upgrade::last_control;
use crate::kv::budget::{EntryBudget, MemberBudget, MemberBudgets, StateLimits};
use crate::kv::cluster::Control;
use crate::raft::Refused;
use crate::raft::types::{Index, ServerId, Term};
use crate::server::Server;
use crate::server::gateway::message::{MessageBatch, PeerMessage};

/// What a server knows about budgets, other than the applied records.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(in crate::server) struct BudgetReports {
    own: Option<MemberBudget>,
    /// The base of the log at the start. The state machine has started with all entries up to it.
    base_at_start: Index,
    /// The applied record of this server is missing, or has another budget.
    pub(in crate::server) is_unrecorded: bool,
    /// A lower limit on the store, while this server or a voter is out of memory.
    store_cap_bytes: Option<u64>,
    /// The latest report of each peer since it has connected.
    pub(in crate::server) reported: BTreeMap<ServerId, MemberBudget>,
    /// The term in which this server last led, and the last records in its log during that term.
    /// The records are `None` if they had already been applied when the term began.
    logged: Option<(Term, Option<MemberBudgets>)>,
}

impl Server {
    /// Declares the most that one entry may take on this server. Either all servers of a cluster
    /// call this when they start, or none does and entries get the default budget.
    pub(crate) fn set_own_budget(&mut self, budget: EntryBudget) {
        self.budgets.own = Some(MemberBudget::new(self.gateway.incarnation(), budget));
        self.budgets.base_at_start = self.raft.log().base().index;
        self.is_upkeep_due = true;
        self.compare_own_budget();
    }

    /// Declares this server's limits on the state. Call it right after `set_own_budget`. The limit
    /// on the store takes the place of the one in the gateway's options.
    pub(crate) fn set_own_limits(&mut self, limits: StateLimits) {
        self.budgets.own.as_mut().expect("the budget is set first").limits = Some(limits);
        self.compare_own_budget();
        self.follow_store_limit();
    }

    /// Runs when the records change, and at each tick because the voters may have changed. This
    /// server's own record is left out, because it may be from before a restart.
    pub(super) fn follow_store_limit(&mut self) {
        let Some(own) = self.budgets.own.and_then(|it| it.limits) else { return };
        let voters = self.raft.membership().peers_of(self.raft.id());
        let limits = voters.filter_map(|it| self.cluster.member_budgets().store_bytes(it.0));
        let bytes = limits.fold(own.store_bytes, u64::min);
        self.gateway.set_store_limit(bytes.min(self.budgets.store_cap_bytes.unwrap_or(bytes)));
    }

    /// Makes this server's gateway treat the store as full at its present size, or ends that.
    pub(crate) fn cap_store(&mut self, is_capped: bool) {
        self.budgets.store_cap_bytes = is_capped.then(|| self.store_memory_bytes().max(1));
        self.follow_store_limit();
    }

    /// Must run whenever the applied records may have changed.
    pub(super) fn compare_own_budget(&mut self) {
        let recorded = self.cluster.member_budgets().get(self.raft.id().0);
        let is_recorded = |own| recorded.is_some_and(|it| it.allows_same_as(own));
        self.budgets.is_unrecorded = !self.budgets.own.is_none_or(is_recorded);
    }

    pub(in crate::server) fn attach_budget(&self, outgoing: &mut MessageBatch) {
        if !outgoing.raft.is_empty() {
            outgoing.gateway.extend(self.budgets.own.map(PeerMessage::Budget));
        }
    }

    /// Must run before the core sees the messages, because they may elect this server or promote
    /// their sender, and pending writes are then appended at once.
    pub(in crate::server) fn observe_budget_in(&mut self, from: ServerId, incoming: &MessageBatch) {
        if let Some(&PeerMessage::Budget(report)) = incoming.gateway.last() {
            let known = self.budgets.reported.get(&from);
            if known.is_none_or(|it| report.is_newer_than(*it)) {
                self.budgets.reported.insert(from, report);
                self.is_upkeep_due = true;
            }
        }
    }

    /// Like a timestamp entry, this one would block reads if a majority of the disks were full. It
    /// is then put off until a write is proposed.
    pub(super) fn record_budgets(&mut self) {
        if !self.raft.is_leader() || self.budgets.own.is_none() {
            return;
        }
        let term = self.raft.current_term();
        if self.budgets.logged.as_ref().is_none_or(|(logged_in, _)| *logged_in != term) {
            let unapplied =
                last_control(self.raft.log(), self.time.reported_index, |_, it| it.into_budgets());
            self.budgets.logged = Some((term, unapplied));
        }
        if self.majority_can_write() {
            let _retried_at_the_next_input = self.propose_budgets_if_due();
        }
    }

    pub(in crate::server) fn propose_budgets_if_due(&mut self) -> Result<(), Refused> {
        if self.awaits_budget_records() {
            let entries = self.raft.log().base().index.0 - self.executed_index().0;
            return Err(Refused::TooMuchUnapplied { entries });
        }
        if let Some(budgets) = self.budgets_due() {
            let entry = self.propose_control(&Control::recording(budgets.clone()))?;
            self.budgets.logged = Some((entry.term, Some(budgets)));
        }
        Ok(())
    }

    /// Must run before the core's tick, which promotes the learner. Its record may have been put
    /// off. Or it was a member before, and reports only when it has applied the end of that record.
    pub(in crate::server) fn hold_unrecorded_learner(&mut self) {
        let Some(learner) = self.raft.learner() else { return };
        let is_recorded = self.last_budget_records().is_some_and(|it| it.get(learner.0).is_some());
        self.raft.hold_learner(self.budgets.own.is_some() && !is_recorded);
    }

    /// Whether this server leads, and must load a snapshot to know the last records.
    pub(super) fn awaits_budget_records(&self) -> bool {
        self.budgets.own.is_some() && self.raft.is_leader() && self.last_budget_records().is_none()
    }

    /// On the leader, the last records in its log, unless only an unloaded snapshot has them.
    fn last_budget_records(&self) -> Option<&MemberBudgets> {
        if let Some((term, Some(logged))) = &self.budgets.logged
            && *term == self.raft.current_term()
        {
            return Some(logged);
        }
        let applied_index = self.executed_index().max(self.budgets.base_at_start);
        let is_snapshot_loaded = applied_index >= self.raft.log().base().index;
        is_snapshot_loaded.then(|| self.cluster.member_budgets())
    }

    /// On the leader, the records to append if those in its log are out of date.
    pub(super) fn budgets_due(&self) -> Option<MemberBudgets> {
        let own = self.budgets.own?;
        if !self.raft.is_leader() {
            return None;
        }
        let logged = self.last_budget_records()?;
        let record_of = |server: ServerId| {
            let is_own = server == self.raft.id();
            let report =
                if is_own { Some(own) } else { self.budgets.reported.get(&server).copied() };
            let record = match (logged.get(server.0), report) {
                (Some(record), Some(report)) if report.replaces(record) => Some(report),
                (record, report) => record.or(report),
            };
            Some((server.0, record?))
        };
        let members = self.raft.membership().servers().chain(self.raft.learner());
        let others = logged.servers().map(ServerId).filter(|it| self.may_get_entries(*it));
        let all = members.chain(self.raft.read_replicas()).chain(others);
        let right: MemberBudgets = all.filter_map(record_of).collect();
        (right != *logged).then_some(right)
    }

    /// An admitted server is the learner only at times, a read replica may be down, and a removal
    /// may be undone until it is committed. An outdated roster may lack either kind of server.
    fn may_get_entries(&self, server: ServerId) -> bool {
        self.roster().is_non_voter(server.0)
            || !self.is_roster_current()
            || self.raft.log().membership_index() > self.raft.commit_index()
    }
}
