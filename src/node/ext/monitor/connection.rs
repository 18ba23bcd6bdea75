//! MONITOR on a connection: showing its requests to the monitors, and being a monitor.

use std::sync::Arc;

use super::{MonitorQueue, Monitors, excerpt};
use crate::kv::access::AclCategory;
use crate::kv::bytes::Bytes;
use crate::kv::commands::{Flag, Secrets};
use crate::kv::reply::Reply;
use crate::node::client::connection::View;
use crate::node::client::reply_queue::{BacklogLimit, PendingReply, Response};
use crate::node::services::stats::meter::RequestMeter;
use crate::protocol::Session;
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

    /// Called before the next request is parsed, whenever a monitor has come or gone.
    pub fn follow_server(&mut self) {
        self.is_observed = !self.monitors.queues.read().is_empty();
    }

    /// Takes the next request from the session, and shows it to the monitors. The connection
    /// calls this instead of the session while it `is_observed`.
    pub fn next_request(
        &mut self,
        session: &mut Session,
        meter: &mut RequestMeter,
    ) -> Option<Incoming> {
        let mut arguments = self.held.take();
        let incoming = session.next_request(|words| {
            meter.observe(words);
            arguments = Some(excerpt(words));
        })?;
        match (&incoming.step, incoming.command, arguments) {
            (
                Step::Execute(ClientRequest::Server(ServerCommand::LearnVersion(_))),
                _,
                arguments,
            ) => {
                self.held = arguments;
            }
            // Any word of an invalid or forbidden request may be a misplaced password, unless
            // `excerpt` hides all of its arguments anyway.
            (Step::Reply(Reply::Error(_)), Some(command), _)
                if command.spec().secrets != Secrets::All => {}
            // As in Redis, admin commands are not shown.
            (step, Some(command), Some(arguments))
                if !command.categories().contains(&AclCategory::Admin) =>
            {
                if command.has(Flag::ResetsConnection) {
                    self.queue = None;
                }
                let database = match step {
                    Step::Execute(ClientRequest::Select(selected)) => *selected,
                    _ => session.queued_database(),
                };
                self.monitors.publish(database, session.peer(), &arguments);
            }
            _ => {}
        }
        Some(incoming)
    }

    pub fn is_monitor(&self) -> bool {
        self.queue.is_some()
    }

    pub fn begin(&mut self, queue: &Arc<MonitorQueue>) {
        self.queue = Some(Arc::clone(queue));
    }

    /// Moves the `lines` from `queue` behind the pending replies. Returns whether the connection is
    /// still that queue's monitor, or why the caller must close it.
    pub fn push_lines(
        &mut self,
        queue: &Arc<MonitorQueue>,
        lines: Option<Vec<Bytes>>,
        view: View,
    ) -> Result<bool, &'static str> {
        let is_own = self.queue.as_ref().is_some_and(|own| Arc::ptr_eq(own, queue));
        if !is_own || !view.is_open {
            return Ok(false);
        }
        if !view.session.rights().is_some_and(|rights| rights.may_run_monitor()) {
            return Err("its user has lost the right to MONITOR");
        }
        let limit = BacklogLimit::Fixed(self.monitors.limit.ceiling_bytes);
        let lines =
            lines.filter(|_| !view.replies.is_too_slow(limit)).ok_or("it reads too slowly")?;
        if !lines.is_empty() {
            let bytes = lines.iter().map(|line| size_of::<Reply>() + line.len()).sum();
            let response = Response::Pushes(lines.into_iter().map(Reply::Status).collect());
            let protocol = view.session.last_protocol();
            view.replies.push(PendingReply::new(protocol, bytes, Some(response)));
        }
        Ok(true)
    }
}
