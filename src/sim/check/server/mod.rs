//! Checks of one server's behaviour, based on the messages that it sends and receives.
//!
//! Most bugs in timers and vote counting lose no data. They cause a needless election now and then,
//! or an outage that looks like bad luck, so no comparison of logs finds them. A [`ServerChecker`]
//! sits beside each running server, sees all of its inputs, and compares its reactions with the
//! rules of Figure 2. It counts ticks and votes itself, and does not trust the server's counters.

mod connection;
mod election;
mod forwarding;
mod health;
mod idle_tick;
mod leadership;
mod replication;
mod timestamps;

pub(crate) use forwarding::{check_forwarded, forwarded_requests};

use super::SafetyChecker;
use super::rules::{RuleChecker, Rules, ServerRules};
use crate::raft::Raft;
use crate::raft::event::Event;
use crate::raft::types::ServerId;
use crate::server::Server;
use crate::server::gateway::message::MessageBatch;
use crate::sim::base::{CheckResult, Violation, ensure, host_of};
use connection::ConnectionChecker;
use election::{ElectionChecker, ExpectedTerm};
use forwarding::ForwardingChecker;
use health::HealthChecker;
use idle_tick::BeforeTick;
use leadership::{QuorumChecker, StepDownChecker};
use replication::{ExpectedReply, ReplicationChecker};
use timestamps::TimestampChecker;

/// All checkers of one incarnation of a server. The methods here are the events that concern
/// several of them.
#[derive(Debug, Default)]
pub(crate) struct ServerChecker {
    election: ElectionChecker,
    quorum: QuorumChecker,
    health: HealthChecker,
    rules: ServerRules,
    pub(crate) step_down: StepDownChecker,
    pub(crate) replication: ReplicationChecker,
    pub(crate) forwarding: ForwardingChecker,
    pub(crate) connections: ConnectionChecker,
    pub(crate) timestamps: TimestampChecker,
}

/// How a server must react to a batch of messages.
#[must_use]
pub(crate) struct Expected {
    from: ServerId,
    term: ExpectedTerm,
    reply: ExpectedReply,
}

impl ServerChecker {
    /// Checkers for a server that has just started.
    pub(crate) fn new(raft: &Raft) -> ServerChecker {
        let timestamps = TimestampChecker::new(raft);
        let rules = ServerRules::new(raft);
        ServerChecker { timestamps, rules, ..ServerChecker::default() }
    }

    pub(crate) fn rules<'a>(
        &'a mut self,
        cluster: &'a mut RuleChecker,
        server: &'a Server,
        log: &'a SafetyChecker,
    ) -> Rules<'a> {
        let ticks_since_reply = self.step_down.ticks_since_reply();
        Rules { cluster, own: &mut self.rules, server, log, ticks_since_reply }
    }

    /// Call before a tick, and pass the result to [`ServerChecker::after_tick`].
    pub(crate) fn before_tick(&mut self, server: &Server) -> Result<BeforeTick, Violation> {
        self.step_down.before_tick(server.raft());
        self.replication.before_tick(server.raft());
        self.election.before_tick(server.raft())?;
        Ok(BeforeTick::of(server))
    }

    pub(crate) fn after_tick(&mut self, before: BeforeTick, server: &Server) -> CheckResult {
        before.check(server)?;
        self.health.after_tick(server)?;
        self.replication.after_tick(server.raft(), self.step_down.ticks_since_reply())?;
        self.quorum.after_tick(server.raft())
    }

    /// Call before the server receives `batch`, and check the result afterwards.
    pub(crate) fn before_receive(
        &mut self,
        raft: &Raft,
        from: ServerId,
        batch: &MessageBatch,
    ) -> Expected {
        let host = host_of(from);
        self.quorum.on_receive(host);
        self.forwarding.on_receive(&batch.gateway);
        let mut reply = ExpectedReply::default();
        // A server ignores the Raft messages of a peer that it does not know.
        if raft.knows(from) {
            for message in &batch.raft {
                self.election.on_receive(raft, host, message);
                self.health.on_receive(raft, message);
                self.step_down.on_receive(raft, host, message);
                self.replication.on_receive(raft, host, message, &mut reply);
            }
        }
        Expected { from, term: ExpectedTerm::new(raft, from, &batch.raft), reply }
    }

    /// Part of a long message has arrived, which shows that its sender is alive.
    pub(crate) fn on_partial_message(&mut self, raft: &Raft, from: ServerId) {
        let host = host_of(from);
        self.quorum.on_receive(host);
        self.health.on_partial_message();
        if raft.is_leader() {
            self.step_down.on_reply(host);
        } else if raft.leader() == Some(from) {
            self.election.reset_timer();
        }
    }

    /// Checks an event that the core has emitted.
    pub(crate) fn on_event(&mut self, event: &Event, raft: &Raft) -> CheckResult {
        self.election.on_event(event, raft)?;
        self.step_down.on_event(event, raft)?;
        self.replication.on_event(event, raft)
    }
}

impl Expected {
    /// Checks the server after it has processed the batch.
    pub(crate) fn check(self, raft: &Raft) -> CheckResult {
        self.term.check_adopted(raft, self.from)?;
        self.reply.check(raft, self.from)?;
        self.term.check_not_disrupted(raft)
    }
}

/// Checks that a batch passes the validation that a real receiver applies.
pub(crate) fn check_well_formed(from: ServerId, batch: &MessageBatch) -> CheckResult {
    let property = "Servers send well-formed messages";
    for message in &batch.raft {
        ensure(message.check_shape().is_ok(), property, || format!("{message:?}"))?;
    }
    for message in &batch.gateway {
        ensure(message.check_shape(from).is_ok(), property, || format!("{message:?}"))?;
    }
    Ok(())
}
