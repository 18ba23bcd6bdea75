//! What the leader checks before it replaces a damaged server.
//!
//! An empty server may take its place from any server that is silent. A damaged one usually knows
//! more: who it was, and an entry that was committed. It sends both with its request. The leader
//! objects if that server has left the cluster, because the place may have a healthy successor by
//! now. It also objects if it lacks the entry, because the damaged files may be its only copy.

use serde::{Deserialize, Serialize};

use super::{AdmissionReply, Answer, Inquiry, Profile};
use crate::config::naming;
use crate::kv::roster::State;
use crate::raft::types::{EntryId, ServerId};
use crate::server::{AdmissionStep, Server};

/// What can still be read in a damaged directory. It follows the [`Inquiry`] on the wire. The
/// field order is the wire format.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Former {
    /// The cluster's id in the directory, or else in the file.
    pub(crate) cluster: String,
    pub(crate) server: Option<ServerId>,
    pub(crate) committed: Option<EntryId>,
    /// A leader has had `server` as a voter since the damage was found. Its removal is then part of
    /// the replacement.
    pub(crate) was_voter: bool,
}

impl Former {
    /// Returns the leader and its entry, if this answer contradicts [`Former::committed`].
    pub(crate) fn observe(&mut self, answer: &Answer) -> Option<(ServerId, EntryId)> {
        let Answer::Initialized(other) = answer else { return None };
        self.was_voter |=
            other.is_leader && self.server.is_some_and(|it| other.voters.contains(it));
        match other.admission {
            Some(AdmissionReply::Contradicts(theirs)) => Some((other.server, theirs)),
            _ => None,
        }
    }
}

impl Server {
    /// Like [`answer_inquiry`](Self::answer_inquiry), for a server whose directory is damaged.
    pub(crate) fn answer_damaged(
        &mut self,
        inquiry: &Inquiry,
        former: &Former,
        profile: &Profile,
    ) -> Answer {
        self.observe_leadership();
        // A restore starts another history, with other ids and entries.
        let is_same_history = former.cluster == profile.cluster;
        let objection = if inquiry.admission.is_none() || !self.raft.is_leader() {
            None
        } else if !self.is_roster_current() {
            Some(AdmissionReply::Pending(AdmissionStep::Committing.to_string()))
        } else {
            let committed = former.committed.filter(|_| is_same_history);
            committed.and_then(|it| self.check_has_committed(it).err()).or_else(|| {
                let why = self.check_keeps_place(inquiry.place, former, is_same_history).err()?;
                Some(AdmissionReply::Refused(why))
            })
        };
        let admission = inquiry.admission.clone().filter(|_| objection.is_none());
        let mut answer = self.answer_inquiry(&Inquiry { admission, ..inquiry.clone() }, profile);
        if let Answer::Initialized(ours) = &mut answer {
            ours.admission = objection.or(ours.admission.take());
        }
        answer
    }

    /// Compares only committed entries, so that a deposed leader raises no false alarm. Terms never
    /// decrease, so no entry before `theirs` may have a later term. That is all that can be checked
    /// once the log is compacted.
    fn check_has_committed(&self, theirs: EntryId) -> Result<(), AdmissionReply> {
        let log = self.raft.log();
        let ours = log.id_at(theirs.index.min(self.raft.commit_index()).max(log.base().index));
        // A leader has every entry of its term, unless the cluster has forgotten that term and is
        // using it again.
        let is_term_reused =
            theirs.term == self.raft.current_term() && theirs.index > log.last_index();
        if is_term_reused
            || ours.index <= theirs.index && ours.term > theirs.term
            || ours.index >= theirs.index && ours.term < theirs.term
        {
            return Err(AdmissionReply::Contradicts(ours));
        }
        if ours.index < theirs.index {
            return Err(AdmissionReply::Refused(format!(
                "it has not committed the entry {theirs}, which the damaged server knows to be \
                 committed. The files stay where they are. If this lasts, see \"A rolled-back \
                 volume\" in the manual"
            )));
        }
        Ok(())
    }

    /// Checks that the place is still the former server's, or is on its way to a successor. That
    /// successor may be an earlier attempt of the same damaged server.
    fn check_keeps_place(
        &self,
        place: u32,
        former: &Former,
        is_same_history: bool,
    ) -> Result<(), String> {
        let is_later = |server: ServerId| {
            naming::place(server.0) == place && former.server.is_some_and(|it| server > it)
        };
        let later_voter = self.raft.log().past_voters().filter(|it| is_later(*it)).max();
        let state = self.roster().get(place).map(|record| record.state);
        let (problem, remedy) = match (self.occupant(place), later_voter) {
            (None, _) if state == Some(State::RemovedReplica) => {
                ("was removed".to_owned(), format!("`member add {place} --learner`"))
            }
            _ if former.server.is_none() => return Ok(()),
            (occupant @ Some(_), _) if occupant == former.server && is_same_history => {
                return Ok(());
            }
            (Some(other), _) if !self.has_finished_joining(other) => return Ok(()),
            (Some(other), _) => (
                format!("was replaced, and its place is taken by {other}"),
                format!("`member replace {place}`, if {other} is lost"),
            ),
            (None, None) if state == Some(State::Vacated) || former.was_voter => return Ok(()),
            (None, None) if state.is_none() && !is_same_history => return Ok(()),
            (None, _) => ("was removed".to_owned(), format!("`member add {place}`")),
        };
        Err(format!(
            "this damaged server {problem}, so it does not rejoin by itself, and its files stay \
             where they are. Stop it, or admit it with {remedy}"
        ))
    }

    fn has_finished_joining(&self, server: ServerId) -> bool {
        self.raft.membership().contains(server)
            || self.is_read_replica(server) && self.has_replica_run(server)
    }
}
