//! Threads of this server that wait for an answer as a client would, but have no connection.

use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use crossbeam_channel::{Receiver, Sender, bounded};

use crate::locks::Mutex;
use crate::server::gateway::ClientId;

/// The threads that wait for a `T`.
pub struct Callers<T> {
    /// The ids count down from the highest, while those of connections count up.
    registered: AtomicU64,
    waiting: Mutex<HashMap<ClientId, Sender<T>>>,
}

pub struct Caller<'a, T> {
    pub id: ClientId,
    callers: &'a Callers<T>,
    answers: Receiver<T>,
}

impl<T> Callers<T> {
    pub fn new() -> Callers<T> {
        Callers { registered: AtomicU64::new(0), waiting: Mutex::default() }
    }

    pub fn register(&self) -> Caller<'_, T> {
        let id = ClientId(u64::MAX - self.registered.fetch_add(1, Ordering::Relaxed));
        let (sender, answers) = bounded(1);
        self.waiting.lock().insert(id, sender);
        Caller { id, callers: self, answers }
    }

    /// Takes an answer that is for no open connection.
    pub fn resolve(&self, id: ClientId, answer: T) {
        if let Some(sender) = self.waiting.lock().remove(&id) {
            let _abandoned = sender.send(answer);
        }
    }
}

impl<T> Caller<'_, T> {
    pub fn wait(&self, timeout: Duration) -> Option<T> {
        self.answers.recv_timeout(timeout).ok()
    }
}

impl<T> Drop for Caller<'_, T> {
    fn drop(&mut self) {
        self.callers.waiting.lock().remove(&self.id);
    }
}
