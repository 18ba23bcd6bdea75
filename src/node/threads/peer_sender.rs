//! A peer sender: keeps a connection to one peer, and writes that peer's messages to it.
//!
//! Messages are not queued. The sender takes them from the server only when it can send them, so
//! they are up to date, and everything that has accumulated goes out in one frame.

use std::net::SocketAddr;
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use crate::limits::REMOVAL_NOTICE_EVERY_MS;
use crate::node::shared::SharedServer;
use crate::node::shared::links::Links;
use crate::node::shared::notifier::Wakeups;
use crate::node::shared::peers::Peers;
use crate::node::shared::snapshot_files::SnapshotFiles;
use crate::raft::types::ServerId;
use crate::transport::dial::{
    Backoff, CONNECT_TIMEOUT, DialError, Dialled, LONG_TIMEOUT_EVERY, connect_timeout,
};
use crate::transport::frame::{Frame, Notice};
use crate::transport::handshake::HandshakeError;
use crate::transport::link::{LinkGuard, Sent};
use crate::transport::secure::{TlsFailure, TlsSession};

/// How often a sender checks that its connection is still open, and that its peer is a member.
const CHECK_INTERVAL: Duration = Duration::from_millis(REMOVAL_NOTICE_EVERY_MS);

/// A connection that ends sooner counts as a failed attempt, so that a peer which accepts and then
/// drops connections is not redialled at full speed.
const STABLE_AFTER: Duration = Duration::from_secs(1);

/// The sender to one peer.
pub struct PeerSender {
    /// The server.
    pub server: Arc<SharedServer>,
    /// All links, including the one to `peer`.
    pub links: Arc<Links>,
    /// The peers' addresses.
    pub peers: Arc<Peers>,
    /// The source of InstallSnapshot chunks.
    pub snapshot_files: Arc<SnapshotFiles>,
    /// The destination.
    pub peer: ServerId,
    /// Notified when the peer has messages waiting.
    pub send: Wakeups,
    /// Notified when the peer has connected to this server, and is therefore worth redialling.
    pub redial: Wakeups,
}

/// What earlier connections have shown about the peer.
struct DialHistory {
    backoff: Backoff,
    last_address: Option<SocketAddr>,
    /// The last connection needed more than the short timeout.
    is_slow: bool,
    /// The last failure of TLS since the last connection.
    tls_failure: Option<TlsFailure>,
}

impl PeerSender {
    /// The body of the thread.
    pub fn run(self) {
        self.redial.wait(); // the link and the peer's address exist from now on
        let backoff = Backoff::new(u64::from(self.peer.0));
        let mut history =
            DialHistory { backoff, last_address: None, is_slow: false, tls_failure: None };
        let link = self.links.to(self.peer);
        loop {
            let (connection, session) = self.connect(&mut history);
            let connected_at = Instant::now();
            // Messages may have been lost with the old connection.
            self.server.update(|server| server.link_renewed(self.peer));
            let mut notice_due = (connection.version >= Notice::SINCE_VERSION).then(Instant::now);
            let is_encrypted = session.is_some();
            link.connection.install_stream(connection.stream, session);
            link.encryption.set_outgoing(Some(is_encrypted));
            let has_fallen_back = self.peers.tls().is_some() && !is_encrypted;
            while self.send_pending(&mut notice_due) {
                self.send.wait_timeout(CHECK_INTERVAL);
                if has_fallen_back && link.encryption.can_upgrade() {
                    log::info!("peer={} speaks TLS, so it is dialled again", self.peer);
                    link.connection.close();
                }
            }
            link.encryption.set_outgoing(None);
            if connected_at.elapsed() < STABLE_AFTER {
                self.redial.wait_timeout(history.backoff.next_delay());
            } else {
                history.backoff.reset();
            }
        }
    }

    /// Sends until nothing is pending. Returns `false` if the connection has ended.
    fn send_pending(&self, notice_due: &mut Option<Instant>) -> bool {
        let connection = &self.links.to(self.peer).connection;
        if !connection.check_open() {
            return false;
        }
        let Some(mut link) = connection.lock_if_up() else { return false };
        // The fast path may have left the end of a frame.
        let mut is_up = !link.has_remainder() || finish(&mut link, Sent::Rest);
        while is_up && let Some(frame) = self.next_frame() {
            let sent = link.send_blocking(&frame);
            is_up = finish(&mut link, sent);
        }
        if is_up && notice_due.is_some_and(|due| Instant::now() >= due) {
            *notice_due = Some(Instant::now() + CHECK_INTERVAL);
            if let Some(notice) = self.server.read(|server| server.removal_notice(self.peer)) {
                let sent = link.send_notice(Notice::Removed { committed: notice.committed });
                is_up = finish(&mut link, sent);
            }
        }
        is_up
    }

    fn next_frame(&self) -> Option<Frame> {
        let peer = self.peer;
        let mut messages =
            self.server.take(|it| it.has_messages(peer).then(|| it.take_messages(peer)))?;
        self.snapshot_files.read_chunks(&mut messages.raft);
        Some(Frame { raft: messages.raft, gateway: messages.gateway })
    }

    /// Dials with exponential backoff until the peer accepts.
    fn connect(&self, history: &mut DialHistory) -> (Dialled, Option<TlsSession>) {
        let mut attempt = if history.is_slow { LONG_TIMEOUT_EVERY } else { 1 };
        loop {
            let start = Instant::now();
            match self.dial(history.last_address, connect_timeout(attempt)) {
                Ok((connection, session)) => {
                    history.tls_failure = None;
                    history.is_slow = start.elapsed() > CONNECT_TIMEOUT;
                    history.last_address = connection.stream.peer_addr().ok();
                    let (peer, version) = (self.peer, connection.version);
                    let run = connection.peer.incarnation;
                    let tls = match (&session, self.peers.tls()) {
                        (Some(_), _) => " tls=yes",
                        (None, Some(_)) => " tls=no",
                        (None, None) => "",
                    };
                    log::info!("connected to peer={peer} incarnation={run} version={version}{tls}");
                    return (connection, session);
                }
                Err(error) => self.back_off(history, &error),
            }
            attempt += 1;
        }
    }

    /// Tries the last working address and the configured name. If the name does not resolve, tries
    /// the host from which the peer has connected.
    fn dial(
        &self,
        last: Option<SocketAddr>,
        timeout: Duration,
    ) -> Result<(Dialled, Option<TlsSession>), DialError> {
        let (peers, peer) = (&*self.peers, self.peer);
        let dial = |name: &str, last| peers.dialler(peer, timeout).dial(name, last, peers);
        let result = dial(&peers.address(peer), last);
        match (&result, peers.fallback_address(peer)) {
            (Err(DialError::Resolve { .. }), Some(fallback)) => dial(&fallback, None).or(result),
            _ => result,
        }
    }

    fn back_off(&self, history: &mut DialHistory, error: &DialError) {
        let DialHistory { backoff, tls_failure: last_tls_failure, .. } = history;
        let failures = backoff.failures() + 1;
        // A peer that returns with a bad certificate is reported at once, however long it was down.
        let is_new_reason = tls_failure(error)
            .is_some_and(|now| last_tls_failure.replace(now.clone()).as_ref() != Some(now));
        if failures.is_power_of_two() || is_new_reason {
            log::warn!("cannot reach peer={} failures={failures}: {error}", self.peer);
        }
        let delay = backoff.next_delay();
        if is_refusal(error) {
            thread::sleep(delay); // a peer that refuses us keeps connecting too
        } else if self.redial.wait_timeout(delay) {
            backoff.reset();
        }
    }
}

/// Whether one side has rejected the other's identity, which only an operator can fix.
fn is_refusal(error: &DialError) -> bool {
    let DialError::Hello { source, .. } = error else { return false };
    matches!(source, HandshakeError::Refused(_) | HandshakeError::RefusedByPeer(_))
        || TlsFailure::of(source).is_some()
}

fn tls_failure(error: &DialError) -> Option<&TlsFailure> {
    let DialError::Hello { source, .. } = error else { return None };
    TlsFailure::of(source)
}

/// Blocks until the current frame has been written. Returns `false` if the connection broke.
fn finish(link: &mut LinkGuard<'_>, mut sent: Sent) -> bool {
    loop {
        match sent {
            Sent::All => return true,
            Sent::Broken(_) => return false,
            Sent::Rest => sent = link.finish_blocking(),
        }
    }
}
