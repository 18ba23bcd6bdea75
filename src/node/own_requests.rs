//! Requests that the server submits to its gateway on its own behalf, such as the read before AUTH.
//!
//! Each has a client id of its own. It is therefore part of no pipeline, and can be abandoned.

use std::time::Duration;

use super::context::Node;
use super::notifier::poll_until;
use crate::kv::request::{Action, Proposal, Query, Statement};
use crate::server::Server;
use crate::server::gateway::answer::Answer;
use crate::server::gateway::request::Request;
use crate::server::gateway::{ClientId, Slot};

/// The gateway answers by its deadline, but counts it in ticks, which a busy host delays.
const DEADLINE_FACTOR: u32 = 2;

impl Node {
    /// Submits `request` and blocks for its answer, which is unknown after `timeout`.
    pub fn execute(&self, request: Request, timeout: Duration) -> Answer {
        self.submit_and_wait(timeout, |server, id| server.submit_requests([(id, Slot(0), request)]))
    }

    /// Makes a linearizable read. If it is done, this server has applied every earlier write.
    pub fn catch_up(&self, timeout: Duration) -> Answer {
        let read = Statement::in_first(Action::Query(Query::AppliedIndex));
        self.execute(Request::read(read), timeout)
    }

    /// Executes a write with which the server cleans up after its clients. It is accepted even
    /// while the server stops.
    pub fn write_as_server(&self, proposal: &Proposal) -> Answer {
        // The revision of any user is valid, and `default` always exists.
        let revision = self.auth.directory.current().users.default_user().revision();
        let request = Request::write(proposal, revision);
        self.submit_and_wait(self.gateway_timeout(), |server, id| {
            server.submit_cleanup(id, request)
        })
    }

    fn submit_and_wait(
        &self,
        timeout: Duration,
        submit: impl FnOnce(&mut Server, ClientId),
    ) -> Answer {
        let caller = self.clients.own_requests.register();
        self.server.update(|server| submit(server, caller.id));
        let answer = caller.wait(timeout).unwrap_or(Answer::Unknown);
        self.server.update(|server| server.hang_up(caller.id));
        answer
    }

    /// A timeout that leaves the decision to the gateway.
    pub fn gateway_timeout(&self) -> Duration {
        let deadline = Duration::from_millis(self.config.limits.request_deadline_ms);
        deadline * DEADLINE_FACTOR * self.faults.slow_factor()
    }

    /// Runs `work`, which may wait for the server, unless the server is paused or in slow motion.
    pub fn unless_slowed<R>(&self, work: impl FnOnce() -> R) -> Option<R> {
        (self.faults.slow_factor() == 1).then(|| self.faults.unless_paused(work))?
    }

    /// Whether a request could succeed now. One that waits for a leader would delay a shutdown.
    pub fn has_leader(&self) -> bool {
        self.server.read(|server| server.raft().leader().is_some())
    }

    /// Blocks until `condition` holds or the timeout has passed.
    pub fn wait_until(&self, timeout: Duration, condition: impl Fn(&Server) -> bool) {
        poll_until(timeout, || self.server.read(&condition));
    }
}
