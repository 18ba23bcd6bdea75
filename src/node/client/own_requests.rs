//! Requests that the server submits to its gateway on its own behalf, such as the read before AUTH.
//!
//! Each has a client id of its own. It is therefore part of no pipeline, and can be abandoned.

use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use crossbeam_channel::{Sender, bounded};
use parking_lot::Mutex;

use crate::node::shared_server::SharedServer;
use crate::server::Server;
use crate::server::gateway::answer::Answer;
use crate::server::gateway::request::Request;
use crate::server::gateway::{ClientId, Slot};

/// The requests whose threads wait for an answer.
#[derive(Default)]
pub struct OwnRequests {
    /// The ids count down from the highest, as those of connections count up.
    started: AtomicU64,
    waiting: Mutex<HashMap<ClientId, Sender<Answer>>>,
}

impl OwnRequests {
    /// Submits `request` and blocks for its answer, which is unknown after `timeout`.
    pub fn execute(&self, server: &SharedServer, request: Request, timeout: Duration) -> Answer {
        self.run(server, timeout, |server, id| server.submit_requests([(id, Slot(0), request)]))
    }

    /// Like `execute`, for a write that is accepted even while the server stops.
    pub fn clean_up(&self, server: &SharedServer, request: Request, timeout: Duration) -> Answer {
        self.run(server, timeout, |server, id| server.submit_cleanup(id, request))
    }

    fn run(
        &self,
        server: &SharedServer,
        timeout: Duration,
        submit: impl FnOnce(&mut Server, ClientId),
    ) -> Answer {
        let id = ClientId(u64::MAX - self.started.fetch_add(1, Ordering::Relaxed));
        let (sender, answers) = bounded(1);
        self.waiting.lock().insert(id, sender);
        server.update(|server| submit(server, id));
        let answer = answers.recv_timeout(timeout).unwrap_or(Answer::Unknown);
        self.waiting.lock().remove(&id);
        server.update(|server| server.hang_up(id));
        answer
    }

    /// Takes an answer that is for no open connection.
    pub(super) fn resolve(&self, id: ClientId, answer: Answer) {
        if let Some(sender) = self.waiting.lock().remove(&id) {
            let _abandoned = sender.send(answer);
        }
    }
}
