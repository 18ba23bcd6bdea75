//! Connects the core and the gateway, neither of which knows about the other.

use super::Server;
use super::append_queue::{Blocked, Forward};
use super::divergence::StateHash;
use crate::gateway::is_large;
use crate::gateway::message::GatewayMessage;
use crate::kv::request::encoding;
use crate::raft::types::{Command, ServerId};
use crate::raft::{ReadId, ReadOutcome};

impl Server {
    /// Passes the leader and the commit index to the gateway. On the leader, also passes the
    /// gateway's writes and ReadIndex requests to the core, and the core's replies for peers back
    /// to the gateway.
    ///
    /// Runs after every input that can change any of these, so none of them needs its own wake-up.
    pub(super) fn relay(&mut self) {
        self.observe_timestamps();
        self.gateway.observe_leader(self.raft.leader(), self.raft.current_term());
        self.gateway.observe_commit(self.raft.commit_index(), self.raft.leader_commit());
        self.observe_space();
        self.observe_first_contact();
        self.observe_leadership();
        self.raise_version_if_supported();
        self.record_directories();
        self.correct_time_of_day();
        self.propose_waiting_writes();
        while let Some(number) = self.gateway.next_read_request() {
            if let Some(index) = self.read_index_by_lease() {
                self.gateway.read_confirmed(number, index);
            } else if self.raft.request_read(ReadId(number)).is_err() {
                self.gateway.read_failed(number);
                break;
            }
        }
        while let Some(done) = self.raft.take_remote_read() {
            self.read_done(&done);
        }
        self.observe_timestamps();
    }

    pub(super) fn read_done(&mut self, done: &ReadOutcome) {
        match *done {
            ReadOutcome::Ready { read, index } => self.gateway.read_confirmed(read.0, index),
            ReadOutcome::Failed { read } => self.gateway.read_failed(read.0),
        }
    }

    pub(super) fn step_gateway(&mut self, from: ServerId, message: GatewayMessage) {
        if let Some((term, index)) = message.as_correction() {
            return self.observe_correction(term, index);
        }
        match message {
            GatewayMessage::Forward { incarnation, attempt, part, commands } => {
                if self.gateway.accepts_forward(from, incarnation, attempt, part) {
                    self.handle_forward(Forward { from, incarnation, attempt, commands });
                }
            }
            GatewayMessage::ForwardRefused { incarnation, attempt } => {
                self.gateway.handle_forward_refused(from, incarnation, attempt);
            }
            GatewayMessage::ReadQuestion { question } => {
                let number = self.gateway.register_peer_read(from, question);
                if let Some(index) = self.read_index_by_lease() {
                    self.gateway.read_confirmed(number, index);
                } else if self.raft.request_read_for(from, ReadId(number)).is_err() {
                    self.gateway.read_failed(number);
                }
            }
            GatewayMessage::ReadAnswer { question, read_index } => {
                self.gateway.handle_read_answer(question, read_index);
            }
            GatewayMessage::ReadRefused { question } => self.gateway.handle_read_refused(question),
            GatewayMessage::StateHash { index, hash } => {
                let (id, state) = (self.raft.id(), StateHash { index, hash });
                self.divergence.record_peer(id, from, state, self.raft.membership());
            }
            GatewayMessage::Space(space) => {
                self.gateway.handle_space(from, space);
                if self.is_stuck(from, space.level) {
                    self.raft.follower_out_of_space(from, self.store.snapshot_bytes());
                }
            }
        }
    }

    /// Proposes a gateway's command. It fails if the backlog or the disk is full, or if the command
    /// needs a cluster version that the log lacks: an old member could not decode the entry.
    fn try_propose(&mut self, command: Command) -> Result<(), Blocked> {
        let bytes = command.len();
        if !self.log_allows(&command) {
            return Err(Blocked { bytes, refusal: None });
        }
        let entry =
            self.propose_write(command).map_err(|it| Blocked { bytes, refusal: Some(it) })?;
        if is_large(bytes) {
            self.note_large_entry(entry, bytes);
        }
        Ok(())
    }

    /// Proposes the unsent writes of this server's gateway. One that fails stays the next.
    pub(super) fn propose_own(&mut self) -> Result<(), Blocked> {
        while let Some((sequence, command)) = self.gateway.next_proposal() {
            self.try_propose(command)?;
            self.gateway.proposed(sequence);
        }
        Ok(())
    }

    /// Proposes forwarded commands, except those already appended in this term. A server that is
    /// not the leader refuses them and never forwards them again.
    pub(super) fn propose_forwarded(&mut self, forward: &Forward) -> Result<(), Blocked> {
        let from = forward.from;
        for command in &forward.commands {
            let request = encoding::request_id(&command.0).expect("check_shape has decoded it");
            if self.gateway.has_appended(from, request) {
                continue;
            }
            self.try_propose(command.clone())?;
            self.gateway.appended(from, request);
            self.raft.await_commit(from, self.raft.log().last_index());
        }
        Ok(())
    }
}
