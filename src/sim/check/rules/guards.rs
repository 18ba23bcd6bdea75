//! Guards against inputs that are rare, or that break the assumptions of the other checkers.
//!
//! No run can have a disk that is rolled back, because Raft's properties would not hold. So each
//! check here gives such an input to a *copy* of the server, in whatever state the run has reached.

use super::Rules;
use crate::kv::cluster::Control;
use crate::kv::request::encoding;
use crate::kv::restore_index::Backup;
use crate::kv::roster::{Addresses, RosterChange};
use crate::raft::message::{AppendEntries, AppendEntriesReply, HeartbeatSeq, Message, Mismatch};
use crate::raft::types::{EntryId, Index, Payload, ServerId, Term};
use crate::raft::{Raft, Role};
use crate::server::Admission;
use crate::server::gateway::message::{MessageBatch, ReadRequestId};
use crate::sim::base::HOSTS_MAX;

/// Copying a server takes longer than most steps.
const CHECK_EVERY_TICKS: u64 = 100;

impl Rules<'_> {
    pub(crate) fn check_guards(&mut self) {
        let raft = self.raft();
        let ticks = self.own.requests.ticks + 1;
        if !ticks.is_multiple_of(CHECK_EVERY_TICKS) || self.server.may_have_trouble() {
            return;
        }
        self.check_old_incarnation();
        if let Some(peer) = raft.membership().peers_of(raft.id()).next() {
            self.check_rolled_back_leader(peer);
            self.check_lost_log(peer);
        }
        for peer in raft.peers().filter(|it| self.server.is_too_old(*it)) {
            let batch = self.server.clone().take_outgoing(peer);
            self.require(batch.is_empty(), "A peer that is too old is sent nothing", || {
                format!("would send {peer} {batch:?}")
            });
        }
        if raft.is_leader() && self.server.cluster().version().is_latest() {
            self.check_used_id();
            self.check_restore();
        }
    }

    /// After a restart in an earlier term, the server would take a valid leader for rolled back.
    pub(crate) fn check_recorded_commit(&mut self, durable_term: Term) {
        let raft = self.raft();
        let recorded = self.server.last_durable_commit().index;
        let known = raft.commit_index().min(raft.durable().index());
        let may_record = durable_term == raft.current_term() && known >= raft.log().base().index;
        let expected = if may_record { known } else { Index::ZERO };
        self.require(recorded == expected, "A commit is recorded once its term is durable", || {
            format!("records {recorded} instead of {expected}, with {durable_term} on its disk")
        });
    }

    fn check_old_incarnation(&mut self) {
        let mut copy = self.server.gateway().clone();
        let request = ReadRequestId { incarnation: copy.incarnation() - 1, sequence: u64::MAX };
        copy.handle_read_refused(request);
        let is_ignored = copy == *self.server.gateway();
        self.require(is_ignored, "A refusal for an earlier incarnation is ignored", || {
            format!("would act on the refusal of {request:?}")
        });
    }

    fn check_rolled_back_leader(&mut self, leader: ServerId) {
        let raft = self.raft();
        let mut copy = self.server.clone();
        if raft.commit_index() == Index::ZERO {
            return;
        }
        let term = Term(raft.current_term().0 + 1);
        let heartbeat_seq = HeartbeatSeq(0);
        // The second heartbeat contradicts nothing, but the server must have stopped listening.
        for prev in [EntryId::new(term, raft.commit_index()), raft.log().last()] {
            let append = AppendEntries {
                term,
                prev,
                entries: vec![],
                leader_commit: Index::ZERO,
                heartbeat_seq,
            };
            let raft = vec![Message::AppendEntries(append)];
            copy.receive(leader, MessageBatch { raft, gateway: vec![] });
        }
        let has_stopped = copy.lost_entries().is_some() && copy.raft().current_term() < term;
        self.require(has_stopped, "No server follows a leader that lacks a commit", || {
            format!("would follow {leader}, with another entry at {}", raft.commit_index())
        });
    }

    fn check_lost_log(&mut self, follower: ServerId) {
        let progress = |raft: &Raft| raft.status().peers.into_iter().find(|it| it.id == follower);
        let Role::Leader(_) = self.raft().role() else { return };
        let mut copy = self.raft().clone();
        copy.link_renewed(follower);
        let probe = copy.take_messages(follower).into_iter().find_map(|message| match message {
            Message::AppendEntries(append) => Some(append.prev.index),
            _ => None,
        });
        let matched = progress(&copy).map(|it| it.match_index);
        let Some(prev_index) = probe.filter(|_| probe == matched) else { return };
        let term = copy.current_term();
        let heartbeat_seq = HeartbeatSeq(0);
        let match_index = Index::ZERO;
        let mismatch = Some(Mismatch { prev_index, hint: EntryId::ZERO });
        let reply = AppendEntriesReply { term, heartbeat_seq, match_index, mismatch };
        copy.step(follower, Message::AppendEntriesReply(reply));
        let is_reset = progress(&copy).is_none_or(|it| it.match_index == Index::ZERO);
        self.require(is_reset, "A lost log no longer counts as a copy", || {
            format!("would ignore that {follower} has lost entry {prev_index}")
        });
    }

    fn check_used_id(&mut self) {
        let mut copy = self.server.clone();
        let used = HOSTS_MAX as u32 + 1;
        copy.report_used_id(ServerId(used));
        let addresses = Addresses { client: "new:1".into(), peer: "new:2".into(), http: None };
        _ = copy.admit(Admission { addresses: Some(addresses), ..Admission::new(used) });
        let reuses =
            |it: &RosterChange| matches!(it, RosterChange::Admit { server, .. } if *server == used);
        let is_reused = commands_after(copy.raft(), self.raft().log().last_index())
            .any(|it| matches!(it, Some(Control::Roster(changes)) if changes.iter().any(reuses)));
        self.require(!is_reused, "A used id is not handed out", || format!("would admit n{used}"));
    }

    /// Declares the start of the log a restored backup.
    fn check_restore(&mut self) {
        let mut copy = self.server.clone();
        let base = self.raft().log().base().index;
        copy.set_restored(base, Backup { unix_ms: 0, is_replaced: false });
        copy.submit_requests([]);
        let is_offset = |it: &Option<Control>| matches!(it, Some(Control::SetIndexOffset(_)));
        let commands = commands_after(copy.raft(), base);
        let is_late =
            commands.filter(|it| it.is_none() || is_offset(it)).skip(1).any(|it| is_offset(&it));
        self.require(!is_late, "A restore moves the indexes once, before any write", || {
            format!("would move the indexes too late after a restore at {base}")
        });
    }
}

/// The commands in the log after `index`. `None` is a client's write.
fn commands_after(raft: &Raft, index: Index) -> impl Iterator<Item = Option<Control>> {
    raft.log().slice(index.next(), usize::MAX).into_iter().filter_map(|entry| match entry.payload {
        Payload::Command(command) => Some(encoding::decode_control(&command.0)),
        _ => None,
    })
}
