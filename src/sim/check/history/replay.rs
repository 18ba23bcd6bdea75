//! Checks expiry, transactions, ONCE and stale reads by replaying the log.
//!
//! The committed log and its timestamps determine everything: what was executed, when keys expired,
//! and which EXEC was aborted. A [`ReferenceModel`] that shares no code with the state machine
//! executes the log again, and every reply is compared with it:
//!
//! - A write returns the result of its log entry.
//! - A read returns the state at *one* index, for all of its keys, between the commit index at its
//!   call and the commit index at its return.
//! - A stale read may return an older state, but not older than its connection's last write.
//! - Where a command may choose, as SPOP does, the choice is one that the model allows.
//! - Log time never decreases.
//!
//! Unlike the linearizability check, this one trusts the log, which the safety checker has
//! verified. In return it needs no search, and covers multi-key commands and time.

use std::collections::BTreeMap;

use super::reference::Reference;
use super::states::check_state;
use super::{HistoryChecker, ReferenceModel};
use crate::kv::StateMachine;
use crate::kv::bytes::Bytes;
use crate::kv::cluster::Control;
use crate::kv::reply::Reply;
use crate::kv::request::encoding::EntryBody;
use crate::kv::request::{Action, DeadlineFormat, Proposal, Query, Statement, encoding};
use crate::raft::types::{Command, Payload};
use crate::sim::base::{CheckResult, HostId, Violation, ensure};
use crate::sim::check::{OutcomeChecker, TrueTimeChecker, UsersChecker, WaitChecker};
use crate::sim::workload::{ClientRequest, HistoryEntry, is_for_table, is_outside_model, wait_of};

/// The results of executing the committed log on the model.
pub(super) struct Replay {
    pub(super) model: ReferenceModel,
    reference: Reference,
    /// The step at which each entry was committed.
    committed_at: Vec<u64>,
    /// The index and result of each write, by operation id.
    writes: BTreeMap<usize, (u64, Reply)>,
    /// The index and result of every attempt of a ONCE, by client and sequence number.
    once: BTreeMap<(Bytes, u64), Vec<(u64, Reply)>>,
    /// The index and result of every attempt of a blocking pop, by the number of its wait.
    pub(super) attempts: BTreeMap<usize, Vec<(u64, Reply)>>,
    /// Fails for the first entry whose outcome on the servers differs from the model's. A wrong
    /// reply makes a better report, so this one matters only if no client received the outcome.
    undelivered: CheckResult,
}

impl HistoryChecker<'_> {
    /// Compares every reply with the model, and so the given final `states`.
    pub(crate) fn check_replay(
        &self,
        time: &TrueTimeChecker,
        users: &UsersChecker,
        outcomes: &OutcomeChecker,
        waits: &WaitChecker,
        states: &[(HostId, &StateMachine)],
    ) -> CheckResult {
        let replay = Replay::of(self, users, outcomes)?;
        self.check_replies(&replay)?;
        self.check_lateness(&replay, time)?;
        self.check_monotonic(&replay)?;
        replay.undelivered.clone()?;
        replay.check_waits(waits)?;
        states.iter().try_for_each(|(host, state)| check_state(&replay.model, *host, state))?;
        self.check_evicted_clients(replay.reference.machine)
    }

    fn check_replies(&self, replay: &Replay) -> CheckResult {
        // The index of the last acknowledged write on each connection.
        let mut own_write: BTreeMap<u64, u64> = BTreeMap::new();
        for (op_id, entry) in self.history.iter().enumerate() {
            let HistoryEntry { asked, ret: Some(ret), outcome: Some(outcome), .. } = entry else {
                continue; // refused or unknown
            };
            let own = own_write.entry(entry.connection).or_default();
            let until = replay.committed_by(*ret);
            let called_at = replay.committed_by(entry.call.saturating_sub(1));
            let since = (*own).max(called_at);
            let fail = |property, expected: String| {
                ensure(false, property, || format!("{entry:?}\n    {expected}"))
            };
            match asked {
                ClientRequest::Write(_) => {
                    match replay.find_entry(op_id, asked, outcome, (*own, called_at, until)) {
                        Ok(index) => *own = index,
                        Err(expected) => fail(property_of(asked.proposal()), expected)?,
                    }
                }
                ClientRequest::Read(query) => {
                    let mut indexes = since..=until;
                    if !indexes.any(|index| replay.allows(query, index, entry)) {
                        let expected = replay.expected_range(query, since, until);
                        fail("A read returns a current state", expected)?;
                    }
                }
                ClientRequest::Stale(query) => {
                    let mut indexes = (*own..=until).rev();
                    if !indexes.any(|index| replay.allows(query, index, entry)) {
                        let expected = replay.expected_range(query, *own, until);
                        fail("A stale read sees its connection's writes", expected)?;
                    }
                }
                ClientRequest::Wait { .. } => {
                    let applied = match outcome {
                        Reply::Integer(index) => u64::try_from(*index).ok(),
                        _ => None,
                    };
                    if applied.is_none_or(|index| index < *own || index > until) {
                        let expected =
                            format!("expected an applied index between {own} and {until}");
                        fail("A stale read sees its connection's writes", expected)?;
                    }
                }
            }
        }
        Ok(())
    }
}

/// The property that a wrong reply to this write violates.
fn property_of(write: Option<&Proposal>) -> &'static str {
    match write {
        Some(Proposal::Transaction { .. }) => "EXEC is atomic and respects WATCH",
        Some(Proposal::Once { .. }) => "ONCE is executed once",
        _ => "A write returns the result of its entry",
    }
}

impl Replay {
    /// Executes the committed log.
    fn of(
        checker: &HistoryChecker<'_>,
        users: &UsersChecker,
        outcomes: &OutcomeChecker,
    ) -> Result<Replay, Violation> {
        let log = checker.log;
        let mut replay = Replay {
            model: ReferenceModel::default(),
            reference: Reference::default(),
            committed_at: log.committed().map(|it| log.committed_at(it.id.index)).collect(),
            writes: BTreeMap::new(),
            once: BTreeMap::new(),
            attempts: BTreeMap::new(),
            undelivered: Ok(()),
        };
        for entry in checker.history {
            if let (ClientRequest::Read(read), Some(ret)) = (&entry.asked, entry.ret)
                && is_for_table(read.database)
            {
                let since = replay.committed_by(entry.call.saturating_sub(1));
                replay.reference.read_at.extend(since..=replay.committed_by(ret));
            }
        }
        let mut last_ms = 0;
        for entry in log.committed() {
            let index = entry.id.index.0;
            let timestamp_ms = entry.timestamp.0;
            ensure(timestamp_ms >= last_ms, "Log time never decreases", || {
                format!(
                    "entry {index} has timestamp {timestamp_ms} ms, its predecessor {last_ms} ms"
                )
            })?;
            last_ms = timestamp_ms;
            let expected = replay.reference.apply(entry);
            replay.model.append(timestamp_ms);
            if let Payload::Command(bytes) = &entry.payload {
                replay.execute(
                    checker,
                    (index, bytes),
                    users.is_refused(index),
                    (outcomes.at(index), expected),
                );
                if replay.undelivered.is_ok() {
                    replay.undelivered = outcomes.check_messages(index, replay.model.published());
                }
            }
        }
        Ok(replay)
    }

    fn execute(
        &mut self,
        checker: &HistoryChecker<'_>,
        (index, command): (u64, &Command),
        is_revoked: bool,
        (seen, expected): (Option<&Reply>, Option<Reply>),
    ) {
        let bytes = &command.0;
        if let Some(control) = encoding::decode_control(bytes) {
            if let Control::SetTimeOffset(offset_ms) = control {
                self.model.set_time_offset(offset_ms);
            }
            return;
        }
        let request = encoding::request_id(bytes).expect("the servers decoded it");
        let is_new = self.model.admit(request, encoding::low_water_mark(bytes));
        if !is_new || is_revoked || encoding::is_user_change(bytes) {
            return;
        }
        if let Ok(EntryBody::Annotated(_, annotated)) = encoding::decode(bytes) {
            self.model.begin_annotated(request, &annotated.annotations);
        }
        let write = encoding::decode_untagged(bytes).expect("the servers decoded it");
        let outcome = match write.statements().iter().any(|it| is_outside_model(it.database)) {
            true => expected.expect("the model has admitted it too"),
            false => self.model.execute_like(&write, seen.unwrap_or(&Reply::Nothing)),
        };
        if let Some(seen) = seen.filter(|_| self.undelivered.is_ok()) {
            self.undelivered = ensure(*seen == outcome, property_of(Some(&write)), || {
                format!("entry {index}, {write}, returns {seen:?}\n    expected {outcome:?}")
            });
        }
        if let Proposal::Once { client, sequence, .. } = &write {
            let attempts = self.once.entry((client.clone(), *sequence)).or_default();
            attempts.push((index, outcome));
        } else if let Some(number) = checker.origins.get(&request).and_then(|it| wait_of(it.0)) {
            self.attempts.entry(number).or_default().push((index, outcome));
        } else {
            let op_ids = checker.op_ids_of(command).into_iter();
            self.writes.extend(op_ids.map(|op_id| (op_id, (index, outcome.clone()))));
        }
    }

    /// The number of entries committed by the end of `step`.
    pub(super) fn committed_by(&self, step: u64) -> u64 {
        self.committed_at.partition_point(|at| *at <= step) as u64
    }

    /// The index of the entry that produced this reply, or a description of what was expected. Each
    /// attempt of a ONCE is a separate entry, and any that was committed during the call will do.
    /// The entry may be that of the connection's previous write, `own`, if the two were merged.
    pub(super) fn find_entry(
        &self,
        op_id: usize,
        write: &ClientRequest,
        outcome: &Reply,
        (own, called_at, until): (u64, u64, u64),
    ) -> Result<u64, String> {
        let first = own.max(called_at + 1);
        let attempts = match write.proposal() {
            Some(Proposal::Once { client, sequence, .. }) => {
                self.once.get(&(client.clone(), *sequence)).map(Vec::as_slice)
            }
            _ => self.writes.get(&op_id).map(std::slice::from_ref),
        };
        let attempts = attempts.unwrap_or_default();
        let explains =
            |(index, result): &&(u64, Reply)| (first..=until).contains(index) && result == outcome;
        attempts.iter().find(explains).map(|(index, _)| *index).ok_or_else(|| {
            format!(
                "expected an entry in {first}..={until}; (index, result) in the log: {attempts:?}"
            )
        })
    }

    /// Whether a state machine that has applied `index` may return the result in `entry`.
    pub(super) fn allows(&self, statement: &Statement, index: u64, entry: &HistoryEntry) -> bool {
        let Some(reply) = &entry.outcome else { return false };
        let outcome = self.answer_like(statement, index, reply);
        let counts_down = matches!(
            statement.action,
            Action::Query(Query::TimeToLive { format: DeadlineFormat::Milliseconds, .. })
        );
        match (&outcome, reply) {
            // The server may estimate a later log time, but never one past the key's deadline.
            (Reply::Integer(most), Reply::Integer(left)) if counts_down && *most >= 0 => {
                (0..=*most).contains(left)
            }
            _ => outcome == *reply,
        }
    }

    fn answer_like(&self, read: &Statement, index: u64, seen: &Reply) -> Reply {
        match is_for_table(read.database) {
            true => self.reference.read(read, index).unwrap_or_else(|| seen.clone()),
            false => self.model.answer_like(read, index, seen),
        }
    }

    /// Describes the correct replies at both ends of the range.
    fn expected_range(&self, read: &Statement, since: u64, until: u64) -> String {
        let at = |index| self.answer_like(read, index, &Reply::Nothing);
        format!("the model returns {:?} at index {since} and {:?} at {until}", at(since), at(until))
    }
}
