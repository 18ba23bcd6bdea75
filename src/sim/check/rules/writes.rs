//! A gateway's writes take effect in order, however often they are resent (diss. §6.3).
//!
//! - An attempt skips no pending write, and the leader skips no write of an attempt.
//! - The low-water mark passes no pending write, which the state machine would then ignore.
//! - It does pass an abandoned write, of which a delayed copy could otherwise execute too late.
//! - A write that may have been lost is resent.

use std::collections::BTreeMap;

use super::Rules;
use crate::kv::request::{RequestId, encoding};
use crate::raft::types::{Command, Entry, Payload};
use crate::server::gateway::message::PeerMessage;
use crate::server::gateway::{ClientId, Slot};

#[derive(Debug, Default)]
pub(super) struct Writes {
    /// The writes that have left the gateway, by sequence number.
    sent: BTreeMap<u64, (ClientId, Slot)>,
    /// The highest low-water mark of any of them.
    low_water_mark: u64,
    /// The attempt of the last forwarded write, and that write.
    last_forwarded: Option<(u64, RequestId)>,
    /// The oldest pending write, and for how many ticks nothing has been forwarded while it was.
    stalled: Option<(u64, u64)>,
}

impl Writes {
    pub(super) fn last_sent(&self) -> u64 {
        self.sent.last_key_value().map_or(0, |(sequence, _)| *sequence)
    }
}

impl Rules<'_> {
    pub(super) fn check_forwards(&mut self, messages: &[PeerMessage]) {
        for message in messages {
            if let PeerMessage::Forward { attempt, commands, .. } = message {
                commands.iter().for_each(|command| self.check_forward(*attempt, command));
                self.own.writes.stalled = None;
            }
        }
    }

    fn check_forward(&mut self, attempt: u64, command: &Command) {
        let request = encoding::request_id(&command.0).expect("a gateway tags its writes");
        self.check_sent(request, command);
        let last = self.own.writes.last_forwarded.replace((attempt, request));
        let previous = last.filter(|(it, _)| *it == attempt).map(|(_, previous)| previous);
        self.cluster.predecessors.insert(request, previous);

        let mark = encoding::low_water_mark(&command.0);
        let first = previous.map_or(mark, |it| it.sequence + 1);
        let skipped = (first..request.sequence).find(|it| self.is_pending(*it));
        self.require(skipped.is_none(), "An attempt skips no pending write", || {
            format!("forwards {request:?} in attempt {attempt}, but not {skipped:?}")
        });

        // An abandoned write that the gateway still resends counts as pending.
        let is_abandoned = |sequence: &u64| {
            self.own.writes.sent.contains_key(sequence)
                && !self.is_pending(*sequence)
                && self.log.executed_at(&self.request(*sequence)).is_none()
        };
        let abandoned = (mark..request.sequence).find(is_abandoned);
        self.require(abandoned.is_none(), "The low-water mark passes an abandoned write", || {
            format!("forwards {request:?} with the mark {mark}, after abandoning {abandoned:?}")
        });
    }

    /// Checks an entry that this server has appended as leader.
    pub(super) fn check_appended_write(&mut self, entry: &Entry) {
        let Payload::Command(command) = &entry.payload else { return };
        let Ok(request) = encoding::request_id(&command.0) else { return };
        if request == self.request(request.sequence) {
            self.check_sent(request, command);
        } else if let Some(&Some(previous)) = self.cluster.predecessors.get(&request) {
            let is_in_log = self.log.is_in_log(self.raft(), &previous);
            self.require(is_in_log, "A leader skips no write of an attempt", || {
                format!("appends {request:?} at {}, without {previous:?}", entry.id)
            });
        }
    }

    fn check_sent(&mut self, request: RequestId, command: &Command) {
        if let Some(origin) = self.server.gateway().origin_of(request)
            && self.own.writes.sent.insert(request.sequence, origin).is_none()
        {
            self.own.requests.mark_sent(origin);
        }
        let old = self.own.writes.low_water_mark;
        let mark = encoding::low_water_mark(&command.0);
        let passed = (old..mark).find(|it| self.is_pending(*it));
        self.require(passed.is_none(), "The low-water mark passes no pending write", || {
            format!("sends {request:?} with the mark {mark}, while {passed:?} is pending")
        });
        self.own.writes.low_water_mark = old.max(mark);
    }

    pub(super) fn check_retries(&mut self) {
        let raft = self.raft();
        let gateway = self.server.gateway();
        let writes = &self.own.writes;
        let is_idle = raft.leader().is_some_and(|it| it != raft.id() && !gateway.has_messages(it));
        let mut sent = writes.sent.range(writes.low_water_mark..).map(|(sequence, _)| *sequence);
        let oldest = sent.find(|it| is_idle && self.is_pending(*it));
        let earlier = writes.stalled.filter(|(sequence, _)| Some(*sequence) == oldest);
        let ticks = earlier.map_or(0, |(_, ticks)| ticks + 1);
        self.own.writes.stalled = oldest.map(|sequence| (sequence, ticks));
        self.require(ticks <= 2 * gateway.options().resend_ticks, "A lost write is resent", || {
            format!("has not resent write {oldest:?} for {ticks} ticks")
        });
    }

    /// The sequence number and the origin of an entry that holds a write of this gateway.
    pub(super) fn own_write(&self, entry: &Entry) -> Option<(u64, (ClientId, Slot))> {
        let Payload::Command(command) = &entry.payload else { return None };
        let request = encoding::request_id(&command.0).ok();
        let request = request.filter(|it| *it == self.request(it.sequence))?;
        let sent = self.own.writes.sent.get(&request.sequence).copied();
        Some((request.sequence, sent.or(self.server.gateway().origin_of(request))?))
    }

    fn is_pending(&self, sequence: u64) -> bool {
        self.server.gateway().is_pending(self.request(sequence))
    }

    fn request(&self, sequence: u64) -> RequestId {
        let incarnation = self.server.gateway().incarnation();
        RequestId { server: self.raft().id().0, incarnation, sequence }
    }
}
