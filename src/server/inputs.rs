//! The inputs of a [`Server`]: time, messages, client requests, and reports of finished work.

use super::executed::{Executed, Finished};
use super::{Messages, Server};
use crate::gateway::request::Request;
use crate::gateway::{ClientId, Slot};
use crate::raft::durability::WriteTicket;
use crate::raft::quorum::Membership;
use crate::raft::types::{ServerId, SnapshotId};
use crate::raft::{ConnectionId, Refused, SnapshotTransferId};

impl Server {
    /// Reports the monotonic clock, in milliseconds from any fixed origin.
    ///
    /// Call this before every input that may append an entry, not only at ticks. After a process
    /// pause, the first input can be a `SET … PX 500` that waited in a socket. With a timestamp
    /// from before the pause, its key would expire at the next tick.
    pub fn set_time(&mut self, now_ms: u64) {
        self.advance_clock(now_ms);
    }

    /// Advances time by one tick, the unit of all timeouts. `now_ms` is as for `set_time`.
    pub fn tick(&mut self, now_ms: u64) {
        self.advance_clock(now_ms);
        let last_timestamp = self.raft.last_timestamp();
        self.raft.tick();
        if self.raft.last_timestamp() < last_timestamp {
            self.clock.observe_discard(self.raft.last_timestamp()); // the disk is full
        }
        self.gateway.tick();
        self.relay();
        self.renew_lease_if_due();
        self.propose_timestamp_if_due();
        self.transfer_leadership_if_full();
        self.tick_roster();
        self.health.tick(&self.raft);
    }

    /// Processes a peer's messages. Each must have passed its `check_shape`.
    pub fn step(&mut self, from: ServerId, incoming: Messages) {
        if self.is_suspended {
            return;
        }
        // A peer has rejoined only once it sends a message. A rejected peer keeps reconnecting.
        let has_rejoined = self.newly_connected.remove(&from) || self.raft.is_silent(from);
        self.observe_sign_of_life(from);
        self.observe_log_time_in(&incoming);
        for mut message in incoming.raft {
            self.delay_ack_of_large_entry(&mut message);
            self.observe_versions_in(&message);
            self.observe_leases_in(&message);
            self.observe_leader_contact(&message);
            self.raft.step(from, message);
        }
        self.timestamp_due |= has_rejoined && self.raft.is_leader() && !self.raft.is_silent(from);
        // The gateway must see a leader change before it handles the peer gateway's messages.
        self.relay();
        for message in incoming.gateway {
            self.step_gateway(from, message);
        }
        self.relay();
    }

    /// `peer` has opened a connection to us. Connections may be reported out of order: the highest
    /// ID is the newest.
    pub fn connected(&mut self, peer: ServerId, connection: ConnectionId) {
        self.raft.connected(peer, connection);
        self.observe_sign_of_life(peer);
        self.newly_connected.insert(peer);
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
        self.observe_sign_of_life(peer);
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

    /// See [`crate::gateway::Gateway::end_pipeline`].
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
        self.health.is_stopping = true;
    }

    /// The write with this ticket (see `take_write`) has been synced, and now counts as durable.
    pub fn persisted(&mut self, ticket: WriteTicket) {
        self.raft.persisted(ticket);
        self.relay();
    }

    /// Reports the results of tasks from `take_tasks`, in order.
    pub(crate) fn report_executed(&mut self, Executed { finished, store, hash, .. }: Executed) {
        self.store = store;
        self.gateway.set_store_bytes(self.store_memory_bytes());
        if let Some(state) = hash {
            self.time_of_day.reported_index = state.index;
            self.divergence.record_own(self.raft.id(), state, self.raft.membership());
        }
        self.gateway.observe_read_clock(self.read_clock());
        for done in finished {
            match done {
                Finished::Restored { sessions } => {
                    self.gateway.restored(|request| sessions.contains(request));
                }
                Finished::Applied { request, .. } if self.take_if_foreign(request) => {}
                Finished::Applied { request, reply } => self.gateway.write_applied(request, reply),
                Finished::Answered { client, slot, result } => {
                    self.gateway.read_executed(client, slot, result);
                }
            }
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
        self.end_lease();
        self.raft.transfer_leadership(to)
    }

    /// See [`crate::raft::Raft::request_step_down`].
    pub fn request_step_down(&mut self) -> Result<(), Refused> {
        let done = self.raft.request_step_down();
        self.relay();
        done
    }
}
