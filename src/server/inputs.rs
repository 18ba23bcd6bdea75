//! The inputs of a [`Server`]: time, messages, client requests, and reports of finished work.

use super::Server;
use super::divergence::StateHash;
use super::executed::{Executed, Finished};
use super::write::Forward;
use crate::raft::durability::WriteTicket;
use crate::raft::quorum::Membership;
use crate::raft::types::{ServerId, SnapshotId};
use crate::raft::{ConnectionId, Refused, SnapshotTransferId};
use crate::server::gateway::Request;
use crate::server::gateway::message::{MessageBatch, PeerMessage};
use crate::server::gateway::{ClientId, Slot};

impl Server {
    /// Passes the leader and the commit index to the gateway. On the leader, also passes the
    /// gateway's writes and ReadIndex requests to the core, and the core's replies for peers back
    /// to the gateway. Neither the core nor the gateway knows about the other.
    ///
    /// Runs after every input that can change any of these, so none of them needs its own wake-up.
    pub(super) fn relay(&mut self) {
        self.observe_log();
        let leadership = (self.raft.leader(), self.raft.current_term());
        if leadership != self.leadership {
            self.leadership = leadership;
            self.is_upkeep_due = true;
            self.gateway.observe_leader(leadership.0, leadership.1);
            if let (Some(_), term) = leadership {
                self.elections.observe_leader(term, self.raft.is_leader()); // ext::elections
            }
        }
        self.gateway.observe_commit(self.raft.commit_index(), self.raft.leader_commit());
        if self.is_upkeep_due {
            self.upkeep(); // ext
        }
        if !self.large_writes.queue.is_empty() {
            self.propose_in_turns(); // ext::large_writes
        } else if self.gateway.has_writes_to_propose() {
            self.propose_own_or_queue();
        }
        if self.gateway.has_reads_to_confirm() {
            self.confirm_own_reads();
        }
        // These are the reads of followers. Our own come with the applier's tasks.
        while let Some(done) = self.raft.take_remote_read() {
            self.read_done(&done);
        }
        self.observe_log();
    }

    /// Advances time by one tick, the unit of all timeouts. `now_ms` is as for `set_time`.
    pub fn tick(&mut self, now_ms: u64) {
        self.advance_clock(now_ms);
        let last_timestamp = self.raft.last_timestamp();
        self.versions.observe_commit(self.raft.log(), self.raft.commit_index()); // ext::upgrade
        self.hold_unrecorded_learner(); // ext::budget
        self.raft.tick();
        if self.raft.last_timestamp() < last_timestamp {
            self.clock.observe_discard(self.raft.last_timestamp()); // the disk is full
        }
        let next = Some(self.executed_index().next()).filter(|it| *it <= self.raft.commit_index());
        self.gateway.observe_applier(next); // ext::throttle
        self.gateway.tick();
        self.is_upkeep_due = true;
        self.relay();
        self.tick_extensions(); // ext
    }

    /// Processes a peer's messages. Each must have passed its `check_shape`.
    pub(crate) fn receive(&mut self, from: ServerId, incoming: MessageBatch) {
        if self.exclusion.is_suspended || self.rollback.found.is_some() {
            return; // ext::exclusion, ext::rollback
        }
        let has_rejoined = self.time.has_rejoined(&self.raft, from); // ext::time
        self.observe_log_time_in(&incoming); // ext::time
        self.observe_budget_in(from, &incoming); // ext::budget
        self.observe_sign_of_life(from); // ext::roster
        for mut message in incoming.raft {
            if !self.keeps_committed_entries(from, &message, &incoming.gateway) {
                return self.relay(); // ext::rollback
            }
            self.large_writes.delay_ack(&mut message, &self.raft, &self.clock); // ext::large_writes
            self.observe_versions_in(&message); // ext::upgrade
            self.observe_read_leases_in(&message); // ext::read_lease
            self.exclusion.observe(&message, &self.raft); // ext::exclusion
            self.elections.observe_message(&message); // ext::elections
            self.raft.step(from, message);
        }
        if has_rejoined && self.raft.is_leader() && !self.raft.is_silent(from) {
            self.time.is_timestamp_due = true; // ext::time
        }
        // The gateway must see a leader change before it handles the peer gateway's messages.
        self.relay();
        if !incoming.gateway.is_empty() {
            incoming.gateway.into_iter().for_each(|message| self.handle_message(from, message));
            self.relay();
        }
    }

    fn handle_message(&mut self, from: ServerId, message: PeerMessage) {
        match message {
            PeerMessage::Forward { incarnation, attempt, part, commands } => {
                if self.gateway.accepts_forward(from, incarnation, attempt, part) {
                    self.handle_forward(Forward { from, incarnation, attempt, commands });
                }
            }
            PeerMessage::ForwardRefused { incarnation, attempt } => {
                self.gateway.handle_forward_refused(from, incarnation, attempt);
            }
            PeerMessage::ReadIndexRequest { request } => self.handle_read_request(from, request),
            PeerMessage::ReadIndexReply { request, read_index } => {
                self.gateway.handle_read_index_reply(request, read_index);
            }
            PeerMessage::ReadRefused { request } => self.gateway.handle_read_refused(request),
            // ext::divergence
            PeerMessage::StateHash { index, hash } => {
                let id = self.raft.id();
                let state = StateHash { index, hash };
                self.divergence.record_peer(id, from, state, self.raft.membership());
            }
            PeerMessage::Space(space) => self.handle_space(from, space), // ext::space
            // ext::time
            PeerMessage::TimeCorrection { term, index } => self.time.note_correction(term, index),
            // These were needed before the core's messages.
            PeerMessage::LogTime { .. } | PeerMessage::Budget(_) | PeerMessage::TermStart(_) => {}
        }
    }

    /// `peer` has opened a connection to us. Connections may be reported out of order: the highest
    /// ID is the newest.
    pub fn connected(&mut self, peer: ServerId, connection: ConnectionId) {
        self.raft.connected(peer, connection);
        self.budgets.reported.remove(&peer); // ext::budget: it may have restarted
        self.observe_sign_of_life(peer); // ext::roster
        self.time.newly_connected.insert(peer); // ext::time
        self.gateway.link_renewed(peer); // replies may have been lost with the old connection
        self.relay();
    }

    /// A connection from `peer` has closed.
    pub fn disconnected(&mut self, peer: ServerId, connection: ConnectionId) {
        self.raft.disconnected(peer, connection);
        self.relay();
    }

    /// Forgets the closed connections of servers that have left the cluster.
    pub(crate) fn forget_peers(&mut self, is_gone: impl Fn(ServerId) -> bool) {
        self.raft.forget_peers(is_gone);
    }

    /// Turns the core's fast retries off for slow motion, or on again.
    pub(crate) fn allow_fast_retries(&mut self, is_allowed: bool) {
        self.raft.allow_fast_retries(is_allowed);
    }

    /// See [`crate::raft::Raft::part_arrived`].
    pub fn part_arrived(&mut self, peer: ServerId) {
        self.raft.part_arrived(peer);
        self.observe_sign_of_life(peer); // ext::roster
        self.relay();
    }

    /// We have opened a new connection to `peer`.
    pub fn link_renewed(&mut self, peer: ServerId) {
        self.raft.link_renewed(peer);
        self.gateway.link_renewed(peer);
        self.relay();
    }

    /// Submits a batch of requests from any number of clients. Each client's slots must increase.
    /// `drain_answers` returns exactly one answer for each request by the gateway's deadline,
    /// unless its client hangs up first.
    pub(crate) fn submit_requests(
        &mut self,
        requests: impl IntoIterator<Item = (ClientId, Slot, Request)>,
    ) {
        for (client, slot, request) in requests {
            self.gateway.submit_request(client, slot, request);
        }
        self.relay();
    }

    /// See [`crate::server::gateway::Gateway::submit_cleanup`].
    pub(crate) fn submit_cleanup(&mut self, client: ClientId, request: Request) {
        self.gateway.submit_cleanup(client, request);
        self.relay();
    }

    /// See [`crate::server::gateway::Gateway::end_pipeline`].
    pub fn end_pipeline(&mut self, client: ClientId) {
        self.gateway.end_pipeline(client);
    }

    /// A client has disconnected. Its started writes continue, and their answers are discarded.
    pub fn hang_up(&mut self, client: ClientId) {
        self.gateway.hang_up(client);
    }

    /// Refuses all further requests, because the server is shutting down.
    pub fn stop(&mut self) {
        self.gateway.stop();
        self.health.is_stopping = true; // ext::health
    }

    /// See [`crate::server::gateway::Gateway::pause_writes`].
    pub(crate) fn pause_writes(&mut self) {
        self.gateway.pause_writes();
    }

    /// See [`crate::server::gateway::Gateway::resume_writes`].
    pub(crate) fn resume_writes(&mut self, departed: &[ClientId]) {
        self.gateway.resume_writes(departed);
        self.relay();
    }

    /// The leader is about to remove this server, which therefore refuses pops.
    pub(crate) fn expect_removal(&mut self) {
        self.gateway.expect_removal();
    }

    /// The write with this ticket (see `take_write`) has been synced, and now counts as durable.
    pub fn persisted(&mut self, ticket: WriteTicket) {
        self.raft.persisted(ticket);
        self.relay();
    }

    /// See [`crate::raft::Raft::set_free_space`].
    pub fn set_free_space(&mut self, bytes: u64) {
        self.raft.set_free_space(bytes);
        self.relay();
    }

    /// Reports [`StateMachine::memory_bytes`](crate::kv::StateMachine::memory_bytes), before the
    /// results of tasks that have changed it. Without it, the limit on the store applies to
    /// [`StoreStats::memory_bytes`](super::StoreStats::memory_bytes).
    pub fn observe_store_memory(&mut self, bytes: u64) {
        self.store_memory_bytes = Some(bytes);
    }

    /// Reports the results of tasks from `take_apply_tasks`, in order.
    pub(crate) fn report_executed(&mut self, executed: Executed) {
        let Executed { finished, applied, cluster, hash, next_lease_tick_ms, lock_results, .. } =
            executed;
        if let Some((index, store)) = applied {
            assert!(index >= self.executed_index(), "the applier reports its results in order");
            self.observe_applied(index);
            self.store = store;
            self.time.observe_executed(index, self.clock.monotonic_ms()); // ext::time
            self.lease_time.next_tick_ms = next_lease_tick_ms; // ext::lease_time
            if !lock_results.is_empty() {
                self.announce_lock_results(index); // ext::lease_time
            }
            self.gateway.set_store_bytes(self.store_memory_bytes());
            self.gateway.set_database_bytes(store.database_bytes);
        }
        if let Some(cluster) = &cluster {
            self.observe_cluster(cluster); // ext::upgrade, ext::roster
        }
        // ext::time, ext::divergence
        if let Some(state) = hash {
            self.time.reported_index = state.index;
            self.divergence.record_own(self.raft.id(), state, self.raft.membership());
            self.announce_to_read_replicas();
        }
        self.gateway.observe_read_clock(self.read_clock());
        for done in finished {
            match done {
                Finished::Restored { sessions } => {
                    self.gateway.restored(|request| sessions.contains(request));
                }
                // ext::foreign
                Finished::Applied { request, .. }
                    if self.foreign.in_flight > 0 && self.foreign.take(request) => {}
                Finished::Applied { request, reply, elapsed_us } => {
                    self.gateway.write_applied(request, reply, elapsed_us)
                }
                Finished::Answered { client, slot, result } => {
                    self.gateway.read_executed(client, slot, result);
                }
            }
        }
        if self.gateway.has_throttled_writes() {
            self.gateway.start_throttled_writes(); // ext::throttle
        }
        self.relay();
    }

    /// See [`crate::raft::Raft::request_snapshot`].
    pub fn request_snapshot(&mut self) {
        self.raft.request_snapshot();
    }

    /// See [`crate::raft::Raft::retry_snapshot`].
    pub fn retry_snapshot(&mut self) {
        self.raft.retry_snapshot();
    }

    /// See [`crate::raft::Raft::snapshot_saved`].
    pub fn snapshot_saved(&mut self, snapshot: SnapshotId, bytes: u64) {
        self.raft.snapshot_saved(snapshot, bytes);
    }

    /// See [`crate::raft::Raft::snapshot_failed`].
    pub fn snapshot_failed(&mut self, snapshot: SnapshotId) {
        self.raft.snapshot_failed(snapshot);
    }

    /// See [`crate::raft::Raft::snapshot_stored`].
    pub fn snapshot_stored(&mut self, transfer: SnapshotTransferId, stored_bytes: u64) {
        self.raft.snapshot_stored(transfer, stored_bytes);
    }

    /// See [`crate::raft::Raft::snapshot_refused`].
    pub fn snapshot_refused(&mut self, transfer: SnapshotTransferId) {
        self.raft.snapshot_refused(transfer);
    }

    /// See [`crate::raft::Raft::snapshot_installed`].
    pub fn snapshot_installed(
        &mut self,
        transfer: SnapshotTransferId,
        snapshot: SnapshotId,
        membership: Membership,
        bytes: u64,
    ) -> bool {
        let is_needed = self.raft.snapshot_installed(transfer, snapshot, membership, bytes);
        self.relay();
        is_needed
    }

    /// See [`crate::raft::Raft::transfer_leadership`].
    pub fn transfer_leadership(&mut self, to: Option<ServerId>) -> Result<ServerId, Refused> {
        self.end_read_lease(); // ext::read_lease
        self.raft.transfer_leadership(to)
    }

    /// See [`crate::raft::Raft::request_step_down`].
    pub fn request_step_down(&mut self) -> Result<(), Refused> {
        let done = self.raft.request_step_down();
        self.relay();
        done
    }
}
