//! MONITOR on a [`Connection`]: showing its requests to the monitors, and being a monitor.

use std::sync::Arc;
use std::time::Instant;

use super::{MonitorQueue, Monitors, excerpt};
use crate::kv::access::AclCategory;
use crate::kv::bytes::Bytes;
use crate::kv::commands::{Flag, Secrets};
use crate::kv::reply::Reply;
use crate::node::client::connection::{Connection, Phase};
use crate::node::client::reply_queue::{PendingReply, Response};
use crate::protocol::session::{Incoming, Step};
use crate::protocol::types::request::{ClientRequest, ServerCommand};

#[derive(Default)]
pub struct Monitoring {
    monitors: Arc<Monitors>,
    /// The server has a monitor.
    pub is_observed: bool,
    /// The arguments of a request that waits for the cluster version.
    held: Option<Vec<Bytes>>,
    /// Present if this connection is a monitor.
    queue: Option<Arc<MonitorQueue>>,
}

impl Monitoring {
    pub fn new(monitors: &Arc<Monitors>) -> Monitoring {
        Monitoring { monitors: Arc::clone(monitors), ..Monitoring::default() }
    }

    pub fn follow_server(&mut self) {
        self.is_observed = !self.monitors.queues.read().is_empty();
    }
}

impl Connection {
    /// Takes the next request from the session, and shows it to the monitors.
    pub fn next_monitored_request(&mut self) -> Option<Incoming> {
        let mut arguments = self.ext.monitor.held.take();
        let incoming = self.session.next_request(|words| {
            self.replies.meter.observe(words);
            arguments = Some(excerpt(words));
        })?;
        match (&incoming.step, incoming.command, arguments) {
            (Step::Execute(ClientRequest::Server(ServerCommand::LearnVersion)), _, arguments) => {
                self.ext.monitor.held = arguments;
            }
            // Any word of an invalid or forbidden request may be a misplaced password.
            (Step::Reply(Reply::Error(_)), Some(command), _)
                if command.spec().secrets != Secrets::All => {}
            (step, Some(command), Some(arguments))
                if !command.categories().contains(&AclCategory::Admin) =>
            {
                if command.has(Flag::ResetsConnection) {
                    self.ext.monitor.queue = None;
                }
                let database = match step {
                    Step::Execute(ClientRequest::Select(selected)) => *selected,
                    _ => self.session.queued_database(),
                };
                self.ext.monitor.monitors.publish(database, self.session.peer(), &arguments);
            }
            _ => {}
        }
        Some(incoming)
    }

    pub fn is_monitor(&self) -> bool {
        self.ext.monitor.queue.is_some()
    }

    pub fn begin_monitoring(&mut self, queue: &Arc<MonitorQueue>) {
        self.ext.monitor.queue = Some(Arc::clone(queue));
    }

    /// Moves the lines in `queue` behind the pending replies. Returns whether the connection is
    /// still that queue's monitor, or why the caller must close it.
    pub fn take_monitor_lines(
        &mut self,
        queue: &Arc<MonitorQueue>,
        now: Instant,
    ) -> Result<bool, &'static str> {
        // Taken first, so that no line is newer than the rights that are checked.
        let lines = queue.take();
        self.follow_users(now);
        let is_own = self.ext.monitor.queue.as_ref().is_some_and(|own| Arc::ptr_eq(own, queue));
        if !is_own || self.phase != Phase::Open {
            return Ok(false);
        }
        if !self.session.rights().is_some_and(|rights| rights.may_run_monitor()) {
            return Err("its user has lost the right to MONITOR");
        }
        let bytes_max =
            self.ext.monitor.monitors.limit.ceiling_bytes.min(self.replies.budget().limit_bytes);
        let lines = lines.filter(|_| self.replies.backlog_bytes() <= bytes_max);
        let lines = lines.ok_or("it reads too slowly")?;
        if !lines.is_empty() {
            let bytes = lines.iter().map(|line| size_of::<Reply>() + line.len()).sum();
            let response = Response::Pushes(lines.into_iter().map(Reply::Status).collect());
            self.replies.push(PendingReply::new(
                self.session.last_protocol(),
                bytes,
                Some(response),
            ));
        }
        Ok(true)
    }
}
