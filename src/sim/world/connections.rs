//! Peer connections: when servers dial, when that succeeds, and how they notice a close.
//!
//! A server sends on the connections that it dialled and receives on those that it accepted. The
//! two ends never notice a close together. The receiver notices soon, late, or only when a new
//! connection replaces the old one, and the core must tolerate all three.

use super::World;
use super::queue::Event;
use crate::raft::ConnectionId;
use crate::sim::base::{CheckResult, HostId, Micros, TICK, id_of};

/// With more messages than this in flight on a connection, `schedule_parts` splits no more of them.
/// Each part may cause a reply that is split too, which could use up the steps of a run.
const MESSAGES_WITH_PARTS_MAX: usize = 200;

impl World {
    pub(super) fn dial(&mut self, from: HostId, to: HostId) -> CheckResult {
        self.network.clear_pending_dial(from, to);
        if !self.is_up(from) || self.network.connection(from, to).is_some() {
            return Ok(());
        }
        let is_reachable = self.network.reaches(from, to) && self.network.reaches(to, from);
        let is_frozen = self.frozen_until(from).is_some() || self.frozen_until(to).is_some();
        if is_reachable && !is_frozen {
            self.observe_dial(from, to);
        }
        if !self.is_up(to) || is_frozen || (self.plan.network.ordered && !is_reachable) {
            self.schedule_dial(from, to);
            return Ok(());
        }
        let connection = self.network.connect(from, to);
        let dialler = self.id(from);
        let directory = self.host(from).directory;
        let acceptor = self.id(to);
        self.diallers.push(dialler);
        self.trace(|| format!("{} connects to {}", id_of(from), id_of(to)));

        self.advance_clock(from);
        self.advance_clock(to);
        self.exchange_versions(from, to);
        let receiver = self.process(to);
        receiver.checker.connections.on_accept(dialler, connection);
        receiver.checker.forwarding.on_reconnect(from);
        let id = ConnectionId(connection.into());
        receiver.server.report_directory(dialler, directory, true);
        receiver.server.connected(dialler, id);
        self.finish_step(to)?;

        let sender = self.process(from);
        sender.checker.forwarding.on_reconnect(to);
        sender.checker.replication.on_reconnect(to);
        sender.server.link_renewed(acceptor);
        self.finish_step(from)
    }

    pub(super) fn schedule_dial(&mut self, from: HostId, to: HostId) {
        if self.network.set_pending_dial(from, to) {
            let backoff = self.random.between(500, 30_000);
            self.queue.push(self.now + backoff, Event::Dial(from, to));
        }
    }

    /// Closes the connection from `from` to `to`. The sender redials; the receiver may not notice.
    pub(super) fn break_connection(&mut self, from: HostId, to: HostId) {
        let Some(connection) = self.network.disconnect(from, to) else { return };
        if self.is_up(to) && !self.random.chance(self.plan.network.silent_close) {
            let at = self.now + self.random.between(10, 50_000);
            let life = self.host(to).incarnation;
            self.queue.push(at, Event::HungUp { at: to, life, from, connection });
        }
        self.schedule_dial(from, to);
    }

    /// `host` notices that an inbound connection has closed.
    pub(super) fn notice_close(
        &mut self,
        host: HostId,
        from: HostId,
        connection: u32,
    ) -> CheckResult {
        self.trace(|| format!("{} loses a connection from {}", id_of(host), id_of(from)));
        self.advance_clock(host);
        let from = self.diallers[connection as usize - 1];
        let process = self.process(host);
        let before =
            process.checker.connections.before_close(process.server.raft(), from, connection);
        process.server.disconnected(from, ConnectionId(connection.into()));
        before.check(process.server.raft())?;
        self.finish_step(host)
    }

    /// Treats a slow message on an ordered connection as a large one on a slow link: its receiver
    /// sees a part arrive in every heartbeat interval until `arrival`.
    pub(super) fn schedule_parts(&mut self, from: HostId, to: HostId, arrival: Micros) {
        let Some(connection) = self.network.connection(from, to) else { return };
        let heartbeat = u64::from(self.plan.raft.heartbeat_ticks) * TICK;
        let life = self.host(to).incarnation;
        let mut next = self.now + heartbeat;
        if next < arrival && self.network.count_in_flight(from, to) > MESSAGES_WITH_PARTS_MAX {
            return;
        }
        while next < arrival {
            self.queue.push(next, Event::Part { at: to, life, from, connection });
            next += heartbeat;
        }
    }

    pub(super) fn deliver_part(&mut self, host: HostId, from: HostId) -> CheckResult {
        self.advance_clock(host);
        let from = self.id(from);
        let process = self.process(host);
        process.checker.on_partial_message(process.server.raft(), from);
        process.server.part_arrived(from);
        self.finish_step(host)
    }
}
