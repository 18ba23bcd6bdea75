//! What Raft promises: the five properties of Figure 3, durable commits and fresh reads.
//!
//! No server can check these, because they relate several servers or several moments. `History`
//! therefore remembers every leader, entry and commit of the run. A violation ends the run.

use std::collections::BTreeMap;

use raft_mini::raft::ReadOutcome;
use raft_mini::raft::quorum::Membership;
use raft_mini::raft::types::{Entry, EntryId, Index, Payload, ServerId, Term, Timestamp};

use crate::cluster::{Server, View};
use crate::rules::Input;

pub const ELECTION_SAFETY: &str = "Election Safety";
pub const APPEND_ONLY: &str = "Leader Append-Only";
pub const MATCHING: &str = "Log Matching";
pub const COMPLETENESS: &str = "Leader Completeness";
pub const STATE_MACHINE_SAFETY: &str = "State Machine Safety";
pub const DURABLE_COMMIT: &str = "A committed entry is durable on a majority";
pub const FRESH_READ: &str = "Linearizability";
pub const MEMBERSHIP: &str = "A server uses the latest membership in its log";
pub const INTACT: &str = "A received snapshot is intact";
pub const BOUNDED: &str = "Queues are bounded";
pub const LIVENESS: &str = "Liveness";
/// The core has panicked.
pub const ASSERTION: &str = "Server assertion";

/// A broken property or rule.
#[derive(Clone, Debug, PartialEq)]
pub struct Violation {
    pub property: &'static str,
    pub detail: String,
    /// The functions that may be at fault, the most likely first, with spaces between them.
    pub suspects: String,
    /// The entry that the violation is about.
    pub entry: Option<EntryId>,
}

pub type Check = Result<(), Violation>;

/// Returns a `Violation` unless the condition holds.
macro_rules! ensure {
    ($holds:expr, $property:expr, blame $suspects:expr, $(at $entry:expr,)? $detail:literal
        $($arguments:tt)*) => {
        if !$holds {
            return Err($crate::properties::Violation {
                property: $property,
                detail: format!($detail $($arguments)*),
                suspects: $suspects.to_owned(),
                entry: None$(.or(Some($entry)))?,
            });
        }
    };
}
pub(crate) use ensure;

/// An entry as it first appeared in any log.
struct Original {
    entry: Entry,
    previous: EntryId,
    /// The membership from this entry on.
    members: Membership,
}

#[derive(Default)]
pub struct History {
    leaders: BTreeMap<Term, ServerId>,
    entries: BTreeMap<EntryId, Original>,
    /// The term of each committed entry, from index 0 on.
    pub committed: Vec<Term>,
    /// The last entry that was committed in each term.
    commits: BTreeMap<Term, EntryId>,
    /// What was committed when each read began, by the number of its step.
    pub reads: BTreeMap<u32, EntryId>,
    /// The reads that have succeeded.
    pub reads_done: u32,
}

/// The checks count majorities themselves, because the core's `quorum` is under test.
pub fn is_majority(members: &Membership, holds: impl Fn(ServerId) -> bool) -> bool {
    2 * members.servers().filter(|&id| holds(id)).count() > members.servers().count()
}

impl History {
    pub fn new(members: Membership) -> History {
        let entry = Entry { id: EntryId::ZERO, timestamp: Timestamp(0), payload: Payload::Noop };
        let start = Original { entry, previous: EntryId::ZERO, members };
        let entries = BTreeMap::from([(EntryId::ZERO, start)]);
        History { entries, committed: vec![Term::ZERO], ..History::default() }
    }

    pub fn entry(&self, id: EntryId) -> &Entry {
        &self.entries[&id].entry
    }

    pub fn members_at(&self, id: EntryId) -> &Membership {
        &self.entries[&id].members
    }

    pub fn last_committed(&self) -> EntryId {
        let index = self.committed.len() - 1;
        EntryId::new(self.committed[index], Index(index as u64))
    }

    /// Checks what an input has changed at one server.
    pub fn check_state(&mut self, servers: &[Server], input: &Input) -> Check {
        let Input { old, new, .. } = *input;
        let id = new.id;
        let term = new.term;
        let is_new_leader = new.is_leader() && !old.is_leader();
        if is_new_leader {
            let first = *self.leaders.entry(term).or_insert(id);
            ensure!(first == id, ELECTION_SAFETY, blame "count_votes check_candidate",
                "{first} and {id} are both leaders of {term}");
        } else if new.is_leader() {
            ensure!(new.log.starts_with(&old.log), APPEND_ONLY, blame "append_as_leader",
                at old.last(), "the leader {id} removes its entry {}", old.last());
        }
        if new.log != old.log || new.snapshot != old.snapshot {
            self.check_log(&servers[id.0 as usize - 1], old, new)?;
        }
        let has_committed = new.commit_index > old.commit_index;
        if has_committed {
            self.check_commit(servers, new)?;
        }
        if is_new_leader || has_committed { self.check_leaders(servers) } else { Ok(()) }
    }

    /// If an id always has the same content and predecessor, Log Matching follows by induction.
    fn check_log(&mut self, server: &Server, old: &View, new: &View) -> Check {
        let name = new.id;
        let log = server.raft.log();
        let unchanged = old.log.iter().zip(&new.log).take_while(|(a, b)| a == b).count();
        let from = new.first_index.max(Index(unchanged as u64));
        for entry in log.slice(from, usize::MAX) {
            let id = entry.id;
            let previous = new.id_at(entry.id.index.previous());
            if !self.entries.contains_key(&id) {
                let members = match &entry.payload {
                    Payload::Membership(members) => members.clone(),
                    _ => self.members_at(previous).clone(),
                };
                self.entries.insert(id, Original { entry: entry.clone(), previous, members });
            }
            let original = &self.entries[&id];
            ensure!(original.previous == previous, MATCHING,
                blame "handle_append_entries merge_entries", at id,
                "entry {id} follows {previous} at {name}, but {} at its leader", original.previous);
            ensure!(original.entry == entry, MATCHING, blame "append_as_leader", at id,
                "{name} has an entry {id} that differs from an earlier entry with that id");
        }
        let expected = self.members_at(new.last());
        let members = log.membership();
        ensure!(members == expected, MEMBERSHIP, blame "restore_from merge_entries",
            "{name} takes {members} as the voters, but by its log they are {expected}");
        Ok(())
    }

    fn check_commit(&mut self, servers: &[Server], view: &View) -> Check {
        let name = view.id;
        let id = view.id_at(view.commit_index);
        let shared = view.id_at(id.index.min(self.last_committed().index));
        let earlier = EntryId::new(self.committed[shared.index.0 as usize], shared.index);
        ensure!(shared == earlier, STATE_MACHINE_SAFETY,
            blame "handle_append_entries advance_commit_index", at shared,
            "{name} commits entry {shared}, but {earlier} was committed at that index");
        if shared != id {
            let members = servers[name.0 as usize - 1].raft.membership();
            let has_it = |server: ServerId| servers[server.0 as usize - 1].disk.has(id);
            ensure!(is_majority(members, has_it), DURABLE_COMMIT,
                blame "quorum_match_index durable_match_index", at id,
                "{name} commits entry {id}, which is not on the disks of a majority");
            self.committed = view.log[..=id.index.0 as usize].to_vec();
            self.commits.insert(view.term, id);
        }
        Ok(())
    }

    fn check_leaders(&self, servers: &[Server]) -> Check {
        for raft in servers.iter().map(|it| &it.raft).filter(|it| it.is_leader()) {
            for (term, &id) in self.commits.range(..raft.current_term()) {
                ensure!(raft.log().contains(id), COMPLETENESS,
                    blame "is_up_to_date advance_commit_index", at id, "{} leads {} without entry \
                    {id}, which was committed in {term}", raft.id(), raft.current_term());
            }
        }
        Ok(())
    }

    pub fn check_apply(&self, server: &Server, entry: &Entry) -> Check {
        let name = server.raft.id();
        let id = entry.id;
        let applied = server.applied;
        ensure!(id.index == applied.next(), STATE_MACHINE_SAFETY,
            blame "take_committed_entries restore_from", at id,
            "{name} applies entry {id} to a state machine that is at index {applied}");
        let is_committed = self.committed.get(id.index.0 as usize) == Some(&id.term);
        ensure!(is_committed, STATE_MACHINE_SAFETY, blame "take_committed_entries", at id,
            "{name} applies entry {id}, which is not committed");
        Ok(())
    }

    /// A local read sees the state at `applied`. Another server's read sees its read index.
    pub fn check_read(&mut self, read: &ReadOutcome, applied: Option<Index>) -> Check {
        let ReadOutcome::Ready { read, index } = *read else { return Ok(()) };
        let seen = applied.unwrap_or(index);
        let required = self.reads[&(read.0 as u32)];
        ensure!(seen >= required.index, FRESH_READ, blame "is_confirmed request_read_for",
            at required, "a read sees the state at index {seen}, but entry {required} was \
            committed before the read began");
        self.reads_done += 1;
        Ok(())
    }
}
