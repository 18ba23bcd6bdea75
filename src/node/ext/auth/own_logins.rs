//! Passwords that are checked for a caller that has no client connection: an HTTP request.
//!
//! They take the same way as an AUTH, so they share its cache and its throttle.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use crossbeam_channel::{Sender, bounded};
use parking_lot::Mutex;

use super::passwords::Digest;
use super::{Attempt, Auth};
use crate::node::client::LoginVerdict;
use crate::server::gateway::ClientId;

/// The attempts whose threads wait for a verdict.
#[derive(Default)]
pub struct OwnLogins {
    /// The ids count down from the highest, as those of connections count up.
    started: AtomicU64,
    waiting: Mutex<HashMap<ClientId, Sender<LoginVerdict>>>,
}

impl OwnLogins {
    /// Blocks for the verdict. `None` if the authenticator is too busy to give one in time.
    pub fn check(
        &self,
        auth: &Auth,
        address: SocketAddr,
        (user, password): (&[u8], &[u8]),
        timeout: Duration,
    ) -> Option<LoginVerdict> {
        let client = ClientId(u64::MAX - self.started.fetch_add(1, Ordering::Relaxed));
        let (sender, verdicts) = bounded(1);
        self.waiting.lock().insert(client, sender);
        let (user, password, received) = (user.into(), Digest::of(password), Instant::now());
        let attempt = Attempt { client, address, user, password, is_retry: false, received };
        let sent = auth.attempts.try_send(attempt).ok();
        let verdict = sent.and_then(|()| verdicts.recv_timeout(timeout).ok());
        self.waiting.lock().remove(&client);
        verdict
    }

    /// Takes a verdict that is for no open connection.
    pub fn complete(&self, id: ClientId, verdict: LoginVerdict) {
        if let Some(sender) = self.waiting.lock().remove(&id) {
            let _abandoned = sender.send(verdict);
        }
    }
}
