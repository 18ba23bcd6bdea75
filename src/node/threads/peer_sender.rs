//! A peer sender: keeps a connection to one peer, and writes that peer's messages to it.
//!
//! Messages are not queued. The sender takes them from the server only when it can send them, so
//! they are up to date, and everything that has accumulated goes out in one frame. While a large
//! command is being sent, such frames alternate with its fragments.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::thread;
use std::time::{Duration, Instant};

use crate::config::limits::REMOVAL_NOTICE_EVERY_MS;
use crate::node::context::Node;
use crate::node::error::ServeError;
use crate::node::links::outage::{Outage, is_refusal};
use crate::node::links::presence::is_member;
use crate::node::links::{Link, Links};
use crate::node::notifier::{Wakeups, notifier};
use crate::node::peers::Peers;
use crate::node::shared_server::SharedServer;
use crate::node::snapshots::files::SnapshotFiles;
use crate::node::spawner::Spawner;
use crate::raft::types::ServerId;
use crate::server::gateway::message::MessageBatch;
use crate::transport::dial::{
    Backoff, CONNECT_TIMEOUT, DialError, Dialled, LONG_TIMEOUT_EVERY, connect_timeout,
};
use crate::transport::frame::Notice;
use crate::transport::link::{LinkGuard, Sent};
use crate::transport::secure::TlsSession;

/// How often a sender checks that its connection is still open, and that its peer is a member.
const CHECK_INTERVAL: Duration = Duration::from_millis(REMOVAL_NOTICE_EVERY_MS);

/// A connection that ends sooner counts as a failed attempt, so that a peer which accepts and then
/// drops connections is not redialled at full speed.
const STABLE_AFTER: Duration = Duration::from_secs(1);

struct PeerSender<'a> {
    server: &'a SharedServer,
    links: &'a Links,
    peers: &'a Peers,
    snapshot_files: &'a SnapshotFiles,
    peer: ServerId,
    link: Arc<Link>,
    /// Notified when the peer has messages waiting.
    send: Wakeups,
    /// Notified when the peer has connected to this server, and is therefore worth redialling.
    redial: Wakeups,
}

/// Starts the sender to `peer`, and adds its link to `links`.
pub fn start(threads: &Spawner<Node>, links: &Links, peer: ServerId) -> Result<(), ServeError> {
    let (notify_send, send) = notifier();
    let (notify_redial, redial) = notifier();
    let added = Link::new(notify_send, notify_redial);
    let link = Arc::clone(&added);
    // In this order: a link must have a sender, which must not miss a wakeup.
    threads.spawn(&format!("peer-send-{}", peer.0), move |node| {
        let Node { server, links, peers, snapshot_files, .. } = &**node;
        PeerSender { server, links, peers, snapshot_files, peer, link, send, redial }.run();
    })?;
    links.add(peer, Arc::clone(&added));
    added.check();
    Ok(())
}

/// What earlier connections have shown about the peer.
struct DialHistory {
    backoff: Backoff,
    last_address: Option<SocketAddr>,
    /// The last connection needed more than the short timeout.
    is_slow: bool,
}

struct Notices {
    removal_due: Instant,
    has_said_goodbye: bool,
    is_sentinel_due: bool,
}

impl PeerSender<'_> {
    /// It ends when the link is removed.
    fn run(self) {
        self.redial.wait(); // until `start` has added the link
        let backoff = Backoff::new(u64::from(self.peer.0));
        let mut history = DialHistory { backoff, last_address: None, is_slow: false };
        let link = &*self.link;
        while let Some((connection, session)) = self.connect(&mut history) {
            let connected_at = Instant::now();
            // Messages may have been lost with the old connection.
            self.server.update(|server| server.link_renewed(self.peer));
            let mut notices = Notices {
                removal_due: connected_at,
                has_said_goodbye: false,
                is_sentinel_due: true,
            };
            let is_encrypted = session.is_some();
            link.connection.install(connection.stream, session);
            link.encryption.set_outgoing(Some(is_encrypted));
            let has_fallen_back = self.peers.security().tls.is_some() && !is_encrypted;
            while !link.is_removed() && self.send_pending(&mut notices) {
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
        link.connection.close();
    }

    /// Sends until nothing is pending. Returns `false` if the connection has ended.
    fn send_pending(&self, notices: &mut Notices) -> bool {
        let connection = &self.link.connection;
        if !connection.check_open() {
            return false;
        }
        let Some(mut link) = connection.lock_if_up() else { return false };
        // The fast path may have left the end of a frame.
        let mut is_up = !link.has_remainder() || finish(&mut link, Sent::Rest);
        while is_up {
            if let Some(frame) = self.next_frame(&mut link) {
                let sent = link.send_batch_blocking(&frame);
                is_up = finish(&mut link, sent);
            } else if !link.has_fragments() {
                break;
            }
            if is_up && link.has_fragments() {
                let sent = link.send_fragment();
                is_up = finish(&mut link, sent);
            }
        }
        if is_up && let Some(notice) = self.next_notice(notices) {
            let sent = link.send_notice(&notice);
            is_up = finish(&mut link, sent);
        }
        if notices.has_said_goodbye {
            self.link.has_said_goodbye.store(true, Ordering::Relaxed);
        }
        is_up
    }

    /// The goodbye is the last notice, because a receiver keeps only the newest.
    fn next_notice(&self, notices: &mut Notices) -> Option<Notice> {
        if self.links.is_stopping() {
            let is_said = std::mem::replace(&mut notices.has_said_goodbye, true);
            return (!is_said).then_some(Notice::Goodbye);
        }
        // For the same reason, the address waits while removal notices are being sent.
        if notices.is_sentinel_due && self.server.read(|it| it.removal_notice(self.peer).is_none())
        {
            notices.is_sentinel_due = false;
            let address = self.peers.sentinel_address(self.peers.identity().server);
            return Some(Notice::Sentinel { address });
        }
        let ping_or_pong = || self.link.round_trip.lock().take_notice(Instant::now());
        self.removal_notice(notices).or_else(ping_or_pong)
    }

    fn removal_notice(&self, notices: &mut Notices) -> Option<Notice> {
        if Instant::now() < notices.removal_due {
            return None;
        }
        notices.removal_due = Instant::now() + CHECK_INTERVAL;
        let notice = self.server.read(|server| server.removal_notice(self.peer))?;
        Some(Notice::Removed { committed: notice.committed })
    }

    fn next_frame(&self, link: &mut LinkGuard<'_>) -> Option<MessageBatch> {
        let peer = self.peer;
        let mut messages =
            self.server.take(|it| it.has_messages(peer).then(|| it.take_outgoing(peer)))?;
        self.snapshot_files.read_chunks(&mut messages.raft);
        link.hold_back_large(&mut messages);
        Some(messages)
    }

    /// Dials with exponential backoff until the peer accepts; `None` once the link is removed.
    fn connect(&self, history: &mut DialHistory) -> Option<(Dialled, Option<TlsSession>)> {
        let mut attempt = if history.is_slow { LONG_TIMEOUT_EVERY } else { 1 };
        while !self.link.is_removed() {
            let start = Instant::now();
            let Some(address) = self.peers.member(self.peer).map(|member| member.peer) else {
                self.redial.wait_timeout(CHECK_INTERVAL); // the link is about to be removed
                continue;
            };
            match self.dial(&address, history.last_address, connect_timeout(attempt)) {
                Ok((connection, session)) => {
                    history.is_slow = start.elapsed() > CONNECT_TIMEOUT;
                    history.last_address = connection.stream.peer_addr().ok();
                    let peer = self.peer;
                    let run = connection.peer.incarnation;
                    let tls = match (&session, self.peers.security().tls.as_ref()) {
                        (Some(_), _) => " tls=yes",
                        (None, Some(_)) => " tls=no",
                        (None, None) => "",
                    };
                    log::info!("connected to peer={peer} incarnation={run}{tls}");
                    self.link.round_trip.lock().on_connect();
                    *self.link.outage.lock() = None;
                    return Some((connection, session));
                }
                Err(error) => {
                    self.record_failure(&error);
                    self.back_off(&mut history.backoff, &error);
                }
            }
            attempt += 1;
        }
        None
    }

    fn record_failure(&self, error: &DialError) {
        let peer = self.peer;
        let earlier = self.link.outage.lock().clone();
        if earlier.is_none() && self.server.read(|server| is_member(server.raft(), peer)) {
            log::info!("waiting for peer={peer}: {error}");
        }
        let outage = Outage::after(earlier.as_ref(), error, self.peers.identity().has_joined);
        *self.link.outage.lock() = Some(outage);
    }

    /// Tries the last working address and `address`. If that is a name that does not resolve, tries
    /// the host from which the peer has connected. Finally tries the address that it has announced.
    fn dial(
        &self,
        address: &str,
        last: Option<SocketAddr>,
        timeout: Duration,
    ) -> Result<(Dialled, Option<TlsSession>), DialError> {
        let peers = self.peers;
        let peer = self.peer;
        let dial = |name: &str, last| peers.dialler(peer, timeout).dial(name, last, peers);
        let mut result = dial(address, last);
        if let Err(DialError::Resolve { .. }) = result
            && let Some(source) = peers.source_address(peer, address)
        {
            result = dial(&source, None).or(result);
        }
        if result.is_err()
            && let Some(announced) = peers.announced_address(peer).filter(|it| it != address)
        {
            result = dial(&announced, None).or(result);
        }
        result
    }

    fn back_off(&self, backoff: &mut Backoff, error: &DialError) {
        if self.links.is_stopping() {
            self.link.has_said_goodbye.store(true, Ordering::Relaxed);
        }
        let delay = backoff.next_delay();
        if is_refusal(error) {
            // Such a peer keeps connecting to this server, which must not end the delay.
            thread::sleep(delay);
        } else if self.redial.wait_timeout(delay) {
            backoff.reset();
        }
    }
}

/// Blocks until the current frame has been written. Returns `false` if the connection broke.
fn finish(link: &mut LinkGuard<'_>, mut sent: Sent) -> bool {
    while matches!(sent, Sent::Rest) {
        sent = link.finish_blocking();
    }
    matches!(sent, Sent::All)
}
