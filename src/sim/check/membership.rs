//! The membership that each server uses, and that each snapshot records (§6; diss. §4.1).
//!
//! By Log Matching, an entry's id determines the whole log up to it, and so the membership in
//! effect there. The checker derives that membership once for each entry, from payloads alone. The
//! record outlives truncation, compaction, snapshot installation and restarts, and every server
//! must agree with it after each of them.
//!
//! A wrong membership rarely elects two leaders within one run, so waiting for a violation of
//! Figure 3 would miss most such bugs.

use std::collections::HashMap;

use crate::raft::Raft;
use crate::raft::quorum::Membership;
use crate::raft::types::{EntryId, Index, Payload, ServerId};
use crate::sim::base::{CheckResult, HOSTS_MAX, HostId, ensure};

const LATEST_IS_USED: &str = "A server uses the latest membership in its log";
const COMMITTED_IS_KEPT: &str = "A server keeps the committed membership";
const SNAPSHOT_RECORDS_IT: &str = "A snapshot records the membership at its index";
const ONE_AT_A_TIME: &str = "The membership changes by one server at a time";
const OWN_TERM_FIRST: &str = "A leader commits in its term before it changes the membership";

/// Checks memberships against the entries that have been in any log.
#[derive(Debug)]
pub(crate) struct MembershipChecker {
    /// The initial membership at index 0, and then every membership entry, committed or not.
    changes: Vec<(Index, Membership)>,
    /// For each entry, the position in `changes` of the membership in effect there.
    in_effect: HashMap<EntryId, usize>,
    /// The incarnation of each host at its last step.
    incarnations: [Option<u32>; HOSTS_MAX],
    /// Whether each server has started from a snapshot or restored one in this incarnation.
    has_restored: [bool; HOSTS_MAX],
}

impl MembershipChecker {
    pub(crate) fn new(initial: Membership) -> MembershipChecker {
        MembershipChecker {
            changes: vec![(Index::ZERO, initial)],
            in_effect: HashMap::from([(EntryId::ZERO, 0)]),
            incarnations: [None; HOSTS_MAX],
            has_restored: [false; HOSTS_MAX],
        }
    }

    /// Checks the membership in use, and the committed one that a truncation falls back to.
    pub(crate) fn after_step(
        &mut self,
        host: HostId,
        incarnation: u32,
        raft: &Raft,
    ) -> CheckResult {
        let log = raft.log();
        let id = raft.id();
        let host = usize::from(host);
        if self.incarnations[host].replace(incarnation) != Some(incarnation) {
            // The log's base does not show this, because a start may replay and drop entries.
            self.has_restored[host] = raft.snapshots().newest().last != EntryId::ZERO;
        }
        self.register_entries(raft)?;
        // No entry holds the initial membership, so a server that joins learns it only from a
        // snapshot.
        let may_be_unknown = !self.changes[0].1.contains(id) && !self.has_restored[host];
        let agrees = |used: &Membership, (index, expected): &(Index, Membership)| {
            used == expected || (used.is_unknown() && may_be_unknown && *index == Index::ZERO)
        };

        let used = log.membership();
        let used_index = log.membership_index();
        let latest = self.at(log.last());
        // The index of a compacted membership entry is not kept.
        let base = log.base().index;
        let index_agrees = used_index.max(base) == latest.0.max(base);
        ensure(agrees(used, latest) && index_agrees, LATEST_IS_USED, || {
            let (index, members) = latest;
            let last = log.last();
            format!(
                "{id} uses [{used}] from {used_index}; at {last} it is [{members}] from {index}"
            )
        })?;

        for index in [base, raft.commit_index()] {
            let kept = log.membership_at(index);
            let committed = self.at(log.id_at(index));
            ensure(agrees(kept, committed), COMMITTED_IS_KEPT, || {
                format!("{id} has [{kept}] at {index}; the committed one is [{}]", committed.1)
            })?;
        }
        Ok(())
    }

    /// Checks the header of a snapshot that ends at `last`, which `server` wrote or received.
    pub(crate) fn check_snapshot(
        &self,
        server: ServerId,
        last: EntryId,
        recorded: &[ServerId],
    ) -> CheckResult {
        let (_, expected) = self.at(last);
        ensure(expected.servers().eq(recorded.iter().copied()), SNAPSHOT_RECORDS_IT, || {
            format!("the snapshot of {server} at {last} records {recorded:?}, not [{expected}]")
        })
    }

    /// A server has replaced its state with a snapshot from its leader.
    pub(crate) fn on_restore(&mut self, host: HostId) {
        self.has_restored[usize::from(host)] = true;
    }

    /// The membership at the entry `committed`, and all that leaders have appended since.
    pub(crate) fn since(&self, committed: EntryId) -> impl Iterator<Item = &Membership> {
        self.changes[self.in_effect[&committed]..].iter().map(|(_, members)| members)
    }

    fn at(&self, entry: EntryId) -> &(Index, Membership) {
        &self.changes[self.in_effect[&entry]]
    }

    /// Registers the entries that no log had before. This server has just appended them as leader.
    fn register_entries(&mut self, raft: &Raft) -> CheckResult {
        let log = raft.log();
        let mut known = log.last();
        while !self.in_effect.contains_key(&known) {
            known = log.id_at(known.index.previous());
        }
        while known != log.last() {
            let entry = log.id_at(known.index.next());
            let mut position = self.in_effect[&known];
            if let Payload::Membership(next) = log.payload_at(entry.index) {
                check_change(raft, entry, &self.changes[position], next)?;
                position = self.changes.len();
                self.changes.push((entry.index, next.clone()));
            }
            self.in_effect.insert(entry, position);
            known = entry;
        }
        Ok(())
    }
}

/// Checks the conditions under which the majorities of successive memberships overlap (S78).
fn check_change(
    leader: &Raft,
    entry: EntryId,
    (previous_index, previous): &(Index, Membership),
    next: &Membership,
) -> CheckResult {
    let id = leader.id();
    let commit_index = leader.commit_index();
    let added = next.servers().filter(|it| !previous.contains(*it)).count();
    let removed = previous.servers().filter(|it| !next.contains(*it)).count();
    // A leader repeats the membership unchanged for a new read replica.
    ensure(added + removed <= 1 && *previous_index <= commit_index, ONE_AT_A_TIME, || {
        format!(
            "{id} appends [{next}] at {entry}, after [{previous}] at {previous_index}; its commit \
             index is {commit_index}"
        )
    })?;
    let committed = leader.log().id_at(commit_index);
    ensure(committed.term == entry.term, OWN_TERM_FIRST, || {
        format!("{id} appends [{next}] at {entry}, but has committed only {committed}")
    })
}
