//! Notices a leader that lacks entries which this server knows to be committed.
//!
//! Leader Completeness (§5.4) rules that out, but only if disks keep what they have synced. A
//! volume that is rolled back does not. Its server may then help to elect a leader that lacks
//! committed entries, and by Figure 2 that leader would overwrite their last copies.
//!
//! So a server compares what each leader says about its log with the committed part of its own,
//! before the core sees the message. After a contradiction it ignores all peers, and its driver
//! stops it. Which history to keep is for an operator to decide.
//!
//! The commit index is volatile (Figure 2). The driver stores [`Server::last_durable_commit`] now
//! and then, and passes it back after a restart. It is used for this comparison only.
//!
//! A snapshot says nothing about the entries that it covers. So the leader sends the first entry of
//! its term with it. That reveals the loss if this leader was the first to be elected after it.

use std::fmt;

use crate::raft::Role;
use crate::raft::message::Message;
use crate::raft::types::{Entry, EntryId, Index, ServerId};
use crate::server::Server;
use crate::server::gateway::message::{MessageBatch, PeerMessage};

/// The proof that the cluster has lost committed entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LostEntries {
    leader: ServerId,
    /// An entry of the leader's log that contradicts ours.
    theirs: EntryId,
    /// The last entry of ours that is known to be committed.
    committed: EntryId,
}

impl fmt::Display for LostEntries {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let LostEntries { leader, theirs, committed } = self;
        write!(
            out,
            "the log of this server is committed up to {committed}, but the leader {leader} has \
             another entry in that part, {theirs}"
        )
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(in crate::server) struct Rollback {
    /// What an earlier incarnation knew to be committed.
    recovered_index: Index,
    pub(in crate::server) found: Option<LostEntries>,
}

impl Server {
    /// The last committed entry that is on this server's disk, or else `EntryId::ZERO`. Its index
    /// may be passed to `restore_commit_index` after any later crash.
    ///
    /// The term must be durable too. Otherwise the server might restart in an earlier term, whose
    /// leader may rightly lack entries that were committed later (Figure 8).
    pub(crate) fn last_durable_commit(&self) -> EntryId {
        let durable = self.raft.durable();
        if durable.hard_state().current_term < self.raft.current_term() {
            return EntryId::ZERO;
        }
        let index = self.raft.commit_index().min(durable.index());
        self.raft.log().term_at(index).map_or(EntryId::ZERO, |term| EntryId::new(term, index))
    }

    /// Call it before the first input. The recovered log must reach `index`.
    pub(crate) fn restore_commit_index(&mut self, index: Index) {
        self.rollback.recovered_index = index;
    }

    /// Once this is `Some`, the server ignores its peers and must be stopped.
    pub(crate) fn lost_entries(&self) -> Option<LostEntries> {
        self.rollback.found
    }

    /// Whether the core may see `message`, which came in a batch with the `others`.
    #[inline]
    pub(in crate::server) fn keeps_committed_entries(
        &mut self,
        from: ServerId,
        message: &Message,
        others: &[PeerMessage],
    ) -> bool {
        let theirs = match message {
            // The leader of an earlier term may lack what was committed since.
            _ if message.term() < self.raft.current_term() => None,
            Message::AppendEntries(request) => {
                let committed = self.known_commit_index();
                let mut overlap = request.entries.iter().take_while(|it| it.id.index <= committed);
                let differing = overlap.find(|entry| self.differs(entry)).map(|entry| entry.id);
                Some(request.prev).filter(|prev| self.contradicts(*prev)).or(differing)
            }
            Message::InstallSnapshot(request) => {
                let term_starts = others.iter().filter_map(|message| match message {
                    PeerMessage::TermStart(first) => Some(*first),
                    _ => None,
                });
                term_starts.chain([request.snapshot.last]).find(|id| self.contradicts(*id))
            }
            _ => None,
        };
        let Some(theirs) = theirs.filter(|_| self.raft.knows(from)) else { return true };
        let committed = self.raft.log().id_at(self.known_commit_index());
        self.rollback.found = Some(LostEntries { leader: from, theirs, committed });
        false
    }

    fn known_commit_index(&self) -> Index {
        self.raft.commit_index().max(self.rollback.recovered_index)
    }

    /// Whether a log with this entry differs from the committed part of ours.
    fn contradicts(&self, id: EntryId) -> bool {
        let log = self.raft.log();
        // Terms never decrease, so no compacted entry has a later term than the base.
        let is_too_late = id.index < log.base().index && id.term > log.base().term;
        id.index <= self.known_commit_index() && (is_too_late || !log.contains(id))
    }

    /// Servers that have forgotten a term may use it again, for other entries with the same ids.
    fn differs(&self, entry: &Entry) -> bool {
        let ours = self.raft.log().entry_at(entry.id.index);
        self.contradicts(entry.id) || ours.is_some_and(|ours| ours.timestamp != entry.timestamp)
    }

    /// Adds the first entry of this leader's term to a batch that carries part of a snapshot.
    #[inline]
    pub(in crate::server) fn attach_term_start(&self, outgoing: &mut MessageBatch) {
        if let Some(Message::InstallSnapshot(_)) = outgoing.raft.last()
            && let Role::Leader(leader) = self.raft.role()
        {
            let first = EntryId::new(self.raft.current_term(), leader.noop_index);
            outgoing.gateway.push(PeerMessage::TermStart(first));
        }
    }
}

#[cfg(test)]
mod tests;
