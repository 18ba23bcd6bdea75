//! Notices what a server has just done, from its log, its events, its messages and its answers.
//!
//! The resulting [`Moment`]s are counted for the coverage report, and shown to the fault injector
//! at the end of the step.

use std::collections::BTreeMap;

use super::World;
use super::host::Process;
use crate::kv::request::encoding::{self, EntryBody};
use crate::kv::store::{Host, PopId};
use crate::raft::Raft;
use crate::raft::event::{Event, StepDownReason, VoteRefusal};
use crate::raft::message::Message;
use crate::raft::types::{Command, Index, Payload};
use crate::server::Server;
use crate::server::coverage::{self, Branch};
use crate::server::gateway::Refusal;
use crate::server::gateway::answer::Answer;
use crate::server::gateway::message::{MessageBatch, PeerMessage};
use crate::sim::base::{HostId, host_of};
use crate::sim::check::{Origin, Origins};
use crate::sim::nemesis::{Act, Moment, Stage, Subject};

/// One event of the current step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Occurrence {
    pub(super) moment: Moment,
    pub(super) host: HostId,
    pub(super) peer: Option<HostId>,
}

/// What has been noticed of one process so far.
#[derive(Debug)]
pub(super) struct Noticed {
    stored: Index,
    acknowledged: Index,
    committed: Index,
    membership: Index,
    /// The highest sequence number of a write that it has forwarded.
    forwarded: u64,
}

impl Noticed {
    pub(super) fn at_start(raft: &Raft) -> Noticed {
        let stored = raft.log().last_index();
        let membership = raft.log().membership_index();
        let committed = raft.commit_index();
        Noticed { stored, acknowledged: stored, committed, membership, forwarded: 0 }
    }
}

impl World {
    pub(super) fn notice(&mut self, host: HostId, peer: Option<HostId>, moment: Moment) {
        let occurrence = Occurrence { moment, host, peer };
        if !self.occurrences.contains(&occurrence) {
            self.occurrences.push(occurrence);
        }
    }

    /// Attributes the rare branches that were taken since the last call to `host`.
    pub(super) fn notice_branches(&mut self, host: HostId) {
        for branch in coverage::take_reached() {
            self.notice(host, None, Moment::Branch(branch));
        }
    }

    /// Call after the events of a step, which say whether the log was truncated.
    pub(super) fn notice_log(&mut self, host: HostId) {
        let process = self.process(host);
        let raft = process.server.raft();
        let noticed = &mut process.noticed;
        let last = raft.log().last_index();
        let commit = raft.commit_index();
        let is_leader = raft.is_leader();
        let stored = std::mem::replace(&mut noticed.stored, last);
        let committed = std::mem::replace(&mut noticed.committed, commit);
        let membership = raft.log().membership_index();
        if membership < std::mem::replace(&mut noticed.membership, membership) {
            coverage::reached(Branch::MembershipTruncated);
        }
        if is_leader {
            self.notice_entries(host, Stage::Appended, stored, last);
            self.notice_entries(host, Stage::Committed, committed, commit);
        } else {
            self.notice_entries(host, Stage::Received, stored, last);
        }
    }

    fn notice_entries(&mut self, host: HostId, stage: Stage, after: Index, last: Index) {
        for index in after.next().0..=last.0 {
            let process = &*self.hosts[usize::from(host)].running();
            let raft = process.server.raft();
            let Some(entry) = raft.log().entry_at(Index(index)) else { continue };
            if let Payload::Command(command) = &entry.payload {
                note_origin(
                    &mut self.origins,
                    &mut self.waits.deliveries.origins,
                    process,
                    command,
                );
            }
            let subject = Subject::of(&entry.payload);
            if let (Stage::Appended, Subject::Write, Payload::Command(command)) =
                (stage, subject, &entry.payload)
            {
                self.sent_writes.push(command.clone());
            }
            let leader = raft.leader().map(host_of).filter(|leader| *leader != host);
            self.notice(host, leader, Moment::Entry(stage, subject));
        }
    }

    pub(super) fn notice_event(&mut self, host: HostId, event: &Event) {
        branch_of(event).into_iter().for_each(coverage::reached);
        let (act, peer) = match *event {
            Event::BecameCandidate { .. } => (Act::Campaigned, None),
            Event::BecameLeader { .. } => (Act::Elected, None),
            Event::TransferStarted { successor } => (Act::StartedTransfer, Some(successor)),
            Event::SnapshotSaved { .. } => (Act::SavedSnapshot, None),
            Event::SnapshotInstalled { .. } => (Act::InstalledSnapshot, None),
            Event::Joins { server } => (Act::AddedLearner, Some(server)),
            Event::Truncated { from, .. } => {
                let noticed = &mut self.process(host).noticed;
                noticed.stored = noticed.stored.min(from.previous());
                noticed.acknowledged = noticed.acknowledged.min(from.previous());
                return;
            }
            _ => return,
        };
        self.notice(host, peer.map(host_of), Moment::Act(act));
    }

    pub(super) fn notice_outgoing(&mut self, host: HostId, to: HostId, batch: &MessageBatch) {
        for message in &batch.raft {
            let act = match message {
                Message::AppendEntries(it) if !it.entries.is_empty() => Act::SentEntries,
                Message::RequestVoteReply(it) if it.granted => Act::Voted,
                Message::InstallSnapshot(_) => Act::SentSnapshot,
                Message::AppendEntriesReply(it) if it.mismatch.is_none() => {
                    let noticed = &mut self.process(host).noticed;
                    let after = noticed.acknowledged;
                    noticed.acknowledged = after.max(it.match_index);
                    self.notice_entries(host, Stage::Acknowledged, after, it.match_index);
                    continue;
                }
                Message::InstallSnapshotReply(it) if it.gap => {
                    coverage::reached(Branch::SnapshotGap);
                    continue;
                }
                Message::TransferVote(_) => {
                    coverage::reached(Branch::TransferVote);
                    continue;
                }
                _ => continue,
            };
            self.notice(host, Some(to), Moment::Act(act));
        }
        for message in &batch.gateway {
            self.notice_gateway_message(host, to, message);
        }
    }

    fn notice_gateway_message(&mut self, host: HostId, to: HostId, message: &PeerMessage) {
        let commands = match message {
            PeerMessage::Forward { commands, .. } => commands,
            PeerMessage::ReadIndexRequest { .. } => {
                return self.notice(host, Some(to), Moment::Act(Act::RequestedReadIndex));
            }
            PeerMessage::ReadIndexReply { .. } => {
                return self.notice(host, Some(to), Moment::Act(Act::SentReadIndex));
            }
            PeerMessage::TimeCorrection { .. } => {
                return coverage::reached(Branch::TimeCorrectionSent);
            }
            _ => return,
        };
        for command in commands {
            let Ok(request) = encoding::request_id(&command.0) else { continue };
            let process = self.hosts[usize::from(host)].running();
            note_origin(&mut self.origins, &mut self.waits.deliveries.origins, process, command);
            let forwarded = &mut self.process(host).noticed.forwarded;
            let is_new = request.sequence > *forwarded;
            *forwarded = request.sequence.max(*forwarded);
            self.sent_writes.extend(is_new.then(|| command.clone()));
            let act = if is_new { Act::Forwarded } else { Act::Resent };
            self.notice(host, Some(to), Moment::Act(act));
        }
    }
}

/// Records which request a command is, and which pop, if the server has it from a client.
fn note_origin(
    origins: &mut Origins,
    pops: &mut BTreeMap<PopId, Origin>,
    process: &Process,
    command: &Command,
) {
    if let Ok(request) = encoding::request_id(&command.0)
        && let Some(submitted) = process.server.gateway().origin_of(request)
        && let Some(&origin) = process.origins.get(&submitted)
        && origins.insert(request, origin).is_none()
        && let Ok(EntryBody::Annotated(_, annotated)) = encoding::decode(&command.0)
        && let Some(number) = annotated.annotations.hold
    {
        let host = Host { server: request.server, incarnation: request.incarnation };
        pops.insert(PopId { host, number }, origin);
    }
}

/// Notes the branches that `batch` is about to lead `server` into.
pub(super) fn notice_incoming(server: &Server, batch: &MessageBatch) {
    let raft = server.raft();
    for message in batch.raft.iter().filter(|it| it.term() < raft.current_term()) {
        coverage::reached(match message {
            Message::AppendEntries(_) => Branch::OldTermRequest,
            Message::RequestVoteReply(it) if it.granted && raft.leader().is_none() => {
                Branch::OldTermVote
            }
            Message::AppendEntriesReply(_) if raft.is_leader() => Branch::OldTermAck,
            _ => continue,
        });
    }
    for message in &batch.gateway {
        if let PeerMessage::ReadIndexReply { request, .. } = message
            && request.incarnation != server.gateway().incarnation()
        {
            coverage::reached(Branch::ReadIndexReplyToOldIncarnation);
        }
    }
}

pub(super) fn notice_answer(answer: &Answer) {
    coverage::reached(match answer {
        Answer::Refused(Refusal::NoLeader { .. }) => Branch::NoLeader,
        Answer::Refused(Refusal::TooMuchPending { .. }) => Branch::TooMuchPending,
        Answer::Refused(Refusal::NotInTime) => Branch::NotInTime,
        Answer::Refused(Refusal::Behind) => Branch::Behind,
        Answer::Refused(Refusal::NoSpace { .. }) => Branch::NoSpace,
        _ => return,
    });
}

fn branch_of(event: &Event) -> Option<Branch> {
    Some(match event {
        Event::LostLeader { .. } => Branch::LeaderLost,
        Event::SteppedDown { reason, .. } => match reason {
            StepDownReason::NoMajority => Branch::StepDownNoMajority,
            StepDownReason::HungDisk => Branch::StepDownHungDisk,
            StepDownReason::Asked => Branch::StepDownAsked,
        },
        Event::RefusedVote { reason, .. } => match reason {
            VoteRefusal::LeaderHeard => Branch::VoteLeaderHeard,
            VoteRefusal::LogBehind => Branch::VoteLogBehind,
            VoteRefusal::VotedForAnother => Branch::VoteGiven,
            VoteRefusal::TermHasLeader => Branch::VoteTermHasLeader,
            // A simulated learner becomes a voter only once it has entries.
            VoteRefusal::NotJoined => return None,
        },
        Event::Truncated { .. } => Branch::Truncation,
        Event::Mismatched { .. } => Branch::Mismatch,
        Event::LacksAcknowledged { .. } => Branch::LacksAcknowledged,
        Event::SendsSnapshot { .. } => Branch::SnapshotStarted,
        Event::SnapshotInstalled { suffix_kept: true, .. } => Branch::SuffixKept,
        Event::SnapshotInstalled { suffix_kept: false, .. } => Branch::SuffixDiscarded,
        Event::TransferFailed { .. } => Branch::TransferTimeout,
        _ => return None,
    })
}
