//! The safety properties of Figure 3, and the durability that they depend on.
//!
//! Checking a property by its definition would compare all logs after every step. These checks look
//! only at what the step changed, and the rest holds by induction:
//!
//! - **Log Matching.** A registry keeps every entry that was ever in any log, with its predecessor.
//!   An entry that enters a log must equal the registered one and have the same predecessor. So two
//!   logs that share an entry also share the one before it, and so on down.
//! - **Leader Completeness.** A new leader's log must contain the *last* entry committed in an
//!   earlier term. Log Matching covers the entries before it.
//! - **State Machine Safety.** The first commit of each index is recorded, and later ones are
//!   compared with it. The last newly committed entry must be on a majority of disks.
//!
//! Votes and acknowledgements are compared with the sender's disk at the moment they are *sent*,
//! because the sender could crash right afterwards.

use std::collections::HashMap;
use std::fmt;

use super::DurableState;
use crate::kv::StateMachine;
use crate::kv::request::{RequestId, encoding};
use crate::raft::message::Message;
use crate::raft::types::{Entry, EntryId, HardState, Index, Payload, ServerId, Term};
use crate::raft::{Raft, Recovered};
use crate::server::Server;
use crate::server::gateway::Gateway;
use crate::sim::base::{CheckResult, HostId, ensure, host_of};

/// Checks the safety properties against a record of everything the cluster has done.
#[derive(Debug)]
pub struct SafetyChecker {
    /// The host and incarnation of each term's leader.
    leaders: HashMap<Term, (HostId, u32)>,
    /// Every entry that was ever in a log, with its predecessor, by index.
    registry: Vec<Vec<(Entry, EntryId)>>,
    /// Every committed entry, with the term of the leader that committed it.
    committed: Vec<(EntryId, Term)>,
    /// The step at which each entry was first seen committed.
    committed_at: Vec<u64>,
    /// The state hash at each index where some server's state was checked.
    hashes: Vec<Option<u64>>,
    /// The entries, in any log, that contain each request. Retries can produce several.
    request_entries: HashMap<RequestId, Vec<EntryId>>,
    /// The index at which each request was executed.
    executed: HashMap<RequestId, u64>,
    /// Each server's state after its last step.
    seen: Vec<LastSeen>,
}

#[derive(Clone, Debug, Default)]
struct LastSeen {
    hard_state: HardState,
    commit_index: Index,
    last_applied: Index,
    is_leader: bool,
    /// The term of each log entry. Up to `base`, those of the committed entries.
    log: Vec<Term>,
    /// The number of entries that compaction has removed.
    base: usize,
}

impl LastSeen {
    /// Moves the start of the log up to a snapshot that ends at `base`. A snapshot covers only
    /// committed entries, so their terms are known without the server's log.
    fn rebase(
        &mut self,
        host: HostId,
        base: EntryId,
        committed: &[(EntryId, Term)],
    ) -> CheckResult {
        let covered = base.index.0 as usize;
        let known = committed.get(covered - 1).map(|(id, _)| *id);
        ensure(known == Some(base), "A snapshot covers only committed entries", || {
            format!("n{} starts its log after {base}; the committed entry is {known:?}", host + 1)
        })?;
        if self.log.get(covered - 1) != Some(&base.term) {
            self.log.clear();
        }
        let terms = committed[..covered].iter().map(|(id, _)| id.term);
        self.log.splice(..covered.min(self.log.len()), terms);
        self.base = covered;
        Ok(())
    }
}

impl SafetyChecker {
    /// A checker for a cluster that has not started yet.
    pub fn new(servers: usize) -> SafetyChecker {
        SafetyChecker {
            leaders: HashMap::new(),
            registry: Vec::new(),
            committed: Vec::new(),
            committed_at: Vec::new(),
            hashes: Vec::new(),
            request_entries: HashMap::new(),
            executed: HashMap::new(),
            seen: vec![LastSeen::default(); servers],
        }
    }

    /// The number of committed entries.
    pub fn committed_count(&self) -> usize {
        self.committed.len()
    }

    /// The committed entries, in order.
    pub fn committed(&self) -> impl Iterator<Item = &Entry> {
        self.committed.iter().map(|(id, _)| {
            let of_index = &self.registry[position(id.index)];
            let (entry, _) = of_index
                .iter()
                .find(|(entry, _)| entry.id == *id)
                .expect("a committed entry is registered");
            entry
        })
    }

    /// The step at which the entry at `index` was first seen committed.
    pub fn committed_at(&self, index: Index) -> u64 {
        self.committed_at[position(index)]
    }

    /// Whether this server's log contains `request`.
    pub fn is_in_log(&self, raft: &Raft, request: &RequestId) -> bool {
        let mut request_entries = self.request_entries.get(request).into_iter().flatten();
        request_entries.any(|&id| raft.log().contains(id))
    }

    /// The index at which this request was executed.
    pub fn executed_at(&self, request: &RequestId) -> Option<u64> {
        self.executed.get(request).copied()
    }

    /// Checks that recovery `found` everything that was `durable` before the crash.
    pub fn after_recovery(
        &mut self,
        host: HostId,
        durable: &DurableState,
        found: &Recovered,
    ) -> CheckResult {
        let now = DurableState::recovered_from(found);
        let synced = durable.hard_state;
        let name = host + 1;
        let HardState { current_term, voted_for } = found.hard_state;
        ensure(current_term >= synced.current_term, "Durability", || {
            format!("n{name} had synced {} but recovered {current_term}", synced.current_term)
        })?;
        let same_term = current_term == synced.current_term;
        let vote_kept = synced.voted_for.is_none() || voted_for == synced.voted_for;
        ensure(!same_term || vote_kept, "Durability", || {
            format!("n{name} lost its vote in {}", synced.current_term)
        })?;
        if let Some(last) =
            self.committed.iter().rev().map(|(id, _)| *id).find(|id| durable.contains(*id))
        {
            ensure(now.contains(last), "Durability", || {
                format!("n{name} lost the committed entry {last}, which was synced")
            })?;
        }
        let seen = &mut self.seen[usize::from(host)];
        *seen = LastSeen { hard_state: found.hard_state, ..LastSeen::default() };
        Ok(())
    }

    /// Checks a server's term, vote and log against their state after its previous step.
    pub fn after_step(&mut self, host: HostId, incarnation: u32, raft: &Raft) -> CheckResult {
        self.check_monotonic(host, raft)?;
        let is_leader = raft.is_leader();
        let was_leader = self.seen[usize::from(host)].is_leader
            && self.seen[usize::from(host)].hard_state.current_term == raft.current_term();
        self.check_log(host, raft, was_leader && is_leader)?;
        if is_leader && !was_leader {
            self.check_new_leader(host, incarnation, raft)?;
        }
        let seen = &mut self.seen[usize::from(host)];
        seen.is_leader = is_leader;
        seen.hard_state = raft.hard_state();
        Ok(())
    }

    fn check_monotonic(&mut self, host: HostId, raft: &Raft) -> CheckResult {
        let seen = &mut self.seen[usize::from(host)];
        let name = host + 1;
        let before = seen.hard_state;
        let now = raft.hard_state();
        ensure(now.current_term >= before.current_term, "Terms never decrease", || {
            format!("n{name} went from {} to {}", before.current_term, now.current_term)
        })?;
        let changed_vote = now.current_term == before.current_term
            && before.voted_for.is_some()
            && now.voted_for != before.voted_for;
        ensure(!changed_vote, "Election Safety", || {
            format!("n{name} changed its vote in {}", now.current_term)
        })?;
        let committed = raft.commit_index();
        let applied = raft.last_applied();
        ensure(committed >= seen.commit_index, "The commit index never decreases", || {
            format!("n{name} went from {} to {committed}", seen.commit_index)
        })?;
        ensure(applied >= seen.last_applied, "The applied index never decreases", || {
            format!("n{name} went from {} to {applied}", seen.last_applied)
        })?;
        ensure(applied <= committed, "Only committed entries are applied", || {
            format!("n{name} applied {applied} but committed only {committed}")
        })?;
        seen.last_applied = applied;
        Ok(())
    }

    /// Compares the log with its previous state, backwards from the end until they agree.
    fn check_log(&mut self, host: HostId, raft: &Raft, stays_leader: bool) -> CheckResult {
        let seen = &mut self.seen[usize::from(host)];
        let last = raft.log().last();
        let end = last.index.0 as usize;
        let base_is_seen = raft.log().base().index.0 as usize <= seen.base;
        if base_is_seen && seen.log.len() == end && (end == 0 || seen.log[end - 1] == last.term) {
            return Ok(());
        }
        let before_base = raft.log().base().index.0 as usize;
        if seen.base < before_base {
            seen.rebase(host, raft.log().base(), &self.committed)?;
        }
        let mut common = seen.log.len().min(end);
        while common > before_base
            && raft.log().term_at(Index(common as u64)) != Some(seen.log[common - 1])
        {
            common -= 1;
        }
        ensure(!stays_leader || common == seen.log.len(), "Leader Append-Only", || {
            format!("n{} changed its log after index {common} while leader", host + 1)
        })?;
        ensure(common as u64 >= seen.commit_index.0, "Leader Completeness", || {
            format!(
                "n{} truncated its log to {common}, below commit index {}",
                host + 1,
                seen.commit_index
            )
        })?;
        seen.log.truncate(common);
        self.register_entries(host, raft, common)
    }

    /// Registers the entries after index `common`, which are new in this server's log.
    fn register_entries(&mut self, host: HostId, raft: &Raft, common: usize) -> CheckResult {
        let seen = &mut self.seen[usize::from(host)];
        let end = raft.log().last_index().0 as usize;
        while self.registry.len() < end {
            self.registry.push(Vec::new());
        }
        let mut before = raft.log().id_at(Index(common as u64));
        let added = raft.log().slice(Index(common as u64 + 1), usize::MAX);
        for entry in if end > common { added } else { Vec::new() } {
            let id = entry.id;
            seen.log.push(id.term);
            let of_index = &mut self.registry[position(id.index)];
            match of_index.iter().find(|(known, _)| known.id == id) {
                None => {
                    check_request_is_new(&mut self.request_entries, &entry)?;
                    of_index.push((entry, before));
                }
                Some((known, known_before)) => {
                    ensure(*known == entry && *known_before == before, "Log Matching", || {
                        format!(
                            "n{}: {id} follows {before}; in another log it follows {known_before}",
                            host + 1
                        )
                    })?;
                }
            }
            before = id;
        }
        Ok(())
    }

    fn check_new_leader(&mut self, host: HostId, incarnation: u32, raft: &Raft) -> CheckResult {
        let term = raft.current_term();
        let (leader, _) = *self.leaders.entry(term).or_insert((host, incarnation));
        ensure(self.leaders[&term] == (host, incarnation), "Election Safety", || {
            format!("n{} and n{} both became leader of {term}", leader + 1, host + 1)
        })?;
        let earlier = self.committed.partition_point(|(_, commit_term)| *commit_term < term);
        let Some((last, commit_term)) = earlier.checked_sub(1).map(|at| self.committed[at]) else {
            return Ok(());
        };
        ensure(raft.log().contains(last), "Leader Completeness", || {
            format!("n{} leads {term} without {last}, committed in {commit_term}", host + 1)
        })
    }

    /// Whether this server's commit index has advanced since [`SafetyChecker::after_commit`].
    pub fn has_committed(&self, host: HostId, raft: &Raft) -> bool {
        raft.commit_index() > self.seen[usize::from(host)].commit_index
    }

    /// Checks the entries that a server has newly committed. `is_on_disk` says whether an entry is
    /// durable on a given server.
    pub fn after_commit(
        &mut self,
        (host, step): (HostId, u64),
        raft: &Raft,
        is_on_disk: impl Fn(ServerId, EntryId) -> bool,
    ) -> CheckResult {
        let from = self.seen[usize::from(host)].commit_index;
        let to = raft.commit_index();
        let is_first_commit = to.0 as usize > self.committed.len();
        // Entries that came with a snapshot were committed elsewhere.
        let base = raft.log().base().index;
        ensure(
            base.0 as usize <= self.committed.len(),
            "A snapshot covers only committed entries",
            || format!("n{} starts its log after {base}, which is not committed", host + 1),
        )?;
        for index in from.max(base).0 + 1..=to.0 {
            let id = raft.log().id_at(Index(index));
            match self.committed.get(index as usize - 1) {
                None => {
                    self.committed.push((id, raft.current_term()));
                    self.committed_at.push(step);
                }
                Some((known, commit_term)) => {
                    ensure(*known == id, "State Machine Safety", || {
                        format!(
                            "n{} commits {id}; {known} was committed in {commit_term}",
                            host + 1
                        )
                    })?;
                }
            }
        }
        if is_first_commit {
            let id = raft.log().id_at(to);
            let members = raft.membership();
            let is_safe = members.has_majority(|server| is_on_disk(server, id));
            ensure(is_safe, "A committed entry is durable on a majority", || {
                let holders: Vec<_> = members.servers().filter(|it| is_on_disk(*it, id)).collect();
                format!("n{} commits {id}, which only {holders:?} of {members} hold", host + 1)
            })?;
        }
        self.seen[usize::from(host)].commit_index = to;
        Ok(())
    }

    /// Checks that the vote or acknowledgement in `message` is durable on its sender.
    pub fn before_send(
        &self,
        raft: &Raft,
        to: HostId,
        message: &Message,
        durable: &DurableState,
    ) -> CheckResult {
        let disk = durable.hard_state;
        let id = raft.id();
        let term = message.term();
        let check_vote = |voted: bool, act: fmt::Arguments| {
            ensure(
                disk.current_term == term && voted,
                "A vote is durable before it is sent",
                || format!("{id} {act} in {term}; its disk has {disk:?}"),
            )
        };
        match message {
            Message::RequestVoteReply(reply) if reply.granted => {
                let voted = disk.voted_for.is_some_and(|vote| host_of(vote) == to);
                check_vote(voted, format_args!("grants n{} its vote", to + 1))
            }
            Message::RequestVote(_) => {
                check_vote(disk.voted_for == Some(id), format_args!("requests votes"))
            }
            Message::AppendEntriesReply(reply) if reply.match_index > Index::ZERO => {
                // Compacted entries are durable as part of the snapshot.
                let matched = raft.log().id_at(reply.match_index.max(raft.log().base().index));
                ensure(
                    disk.current_term == term && durable.contains(matched),
                    "An entry is durable before it is acknowledged",
                    || format!("{id} acknowledges {matched} in {term}; disk: {:?}", durable.last()),
                )
            }
            _ => Ok(()),
        }
    }

    /// Checks that a request is executed at one index only. `new` is false if the state machine
    /// skipped it as a duplicate.
    pub fn after_apply(
        &mut self,
        host: HostId,
        index: u64,
        request: RequestId,
        new: bool,
    ) -> CheckResult {
        if !new {
            return Ok(());
        }
        let first = *self.executed.entry(request).or_insert(index);
        ensure(first == index, "No request is executed twice", || {
            format!("n{} executes {request:?} at {index} and at {first}", host + 1)
        })
    }

    /// Checks a gateway after its server restored a snapshot at `index`. Writes covered by the
    /// snapshot will never be applied on this server, so the gateway must stop waiting for them.
    pub fn after_restore(&self, host: HostId, gateway: &Gateway, index: u64) -> CheckResult {
        let mut executed = self.executed.iter().filter(|(_, at)| **at <= index);
        let waits = executed.find(|(request, _)| gateway.is_pending(**request));
        ensure(waits.is_none(), "A write covered by a snapshot gets a reply", || {
            format!("n{} restored a snapshot at {index} but still waits for {waits:?}", host + 1)
        })
    }

    /// Checks that a state machine equals all others that were seen at the same index.
    pub fn check_state(&mut self, host: HostId, machine: &StateMachine) -> CheckResult {
        let index = machine.applied_index();
        let at = index as usize;
        if self.hashes.len() <= at {
            self.hashes.resize(at + 1, None);
        }
        let hash = machine.state_hash();
        let first = *self.hashes[at].get_or_insert(hash);
        ensure(first == hash, "State Machine Safety", || {
            format!("n{} differs from another server's state at index {index}", host + 1)
        })
    }
}

/// Servers exchange state hashes; checks that this one has seen no mismatch.
pub(crate) fn check_no_divergence(server: &Server) -> CheckResult {
    // No simulated disk is rolled back, so this is either true or a false alarm.
    if let Some(lost) = server.lost_entries() {
        let detail = format!("{} reports that {lost}", server.raft().id());
        return ensure(false, "Leader Completeness", || detail.clone());
    }
    ensure(!server.has_difference(), "State Machine Safety", || {
        format!("the state of {} differs from that of its peers", server.raft().id())
    })
}

/// Checks that a request appears at most once per term. Different terms may each contain it.
fn check_request_is_new(
    request_entries: &mut HashMap<RequestId, Vec<EntryId>>,
    entry: &Entry,
) -> CheckResult {
    let Payload::Command(command) = &entry.payload else { return Ok(()) };
    let Ok(request) = encoding::request_id(&command.0) else { return Ok(()) };
    let others = request_entries.entry(request).or_default();
    let first = others.iter().all(|other| other.term != entry.id.term);
    ensure(first, "A request is appended at most once per term", || {
        format!("{request:?} appears in {others:?} and in {}", entry.id)
    })?;
    others.push(entry.id);
    Ok(())
}

fn position(index: Index) -> usize {
    usize::try_from(index.0 - 1).expect("a log in memory is shorter than the address space")
}
