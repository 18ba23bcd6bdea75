//! The outgoing connection to each peer, and the channels to its sender thread.
//!
//! A thread locks a link *before* it takes that peer's messages from the server, and holds it until
//! they are written. Messages therefore reach the socket in the order in which they were taken.

pub mod encryption;
pub mod outage;
pub mod presence;
pub mod round_trip;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use self::encryption::LinkEncryption;
use self::outage::Outage;
use self::presence::Presence;
use self::round_trip::RoundTrip;
use super::notifier::{Notifier, poll_until};
use crate::locks::{Mutex, RwLock};
use crate::raft::types::ServerId;
use crate::transport::link::PeerLink;

/// How long a server that stops waits for its goodbyes to be sent.
const GOODBYE_TIMEOUT: Duration = Duration::from_millis(250);

/// All links, by server id. Discovery adds and removes them.
#[derive(Default)]
pub struct Links {
    links: RwLock<BTreeMap<ServerId, Arc<Link>>>,
    is_stopping: AtomicBool,
}

pub struct Link {
    /// The connection, which may be down.
    pub connection: PeerLink,
    /// Whether that connection, and those from the peer, are encrypted.
    pub encryption: LinkEncryption,
    /// Whether the peer is expected to be reachable.
    pub presence: Mutex<Presence>,
    /// How far away the peer is.
    pub round_trip: Mutex<RoundTrip>,
    /// `None` unless the last attempt to connect has failed.
    pub outage: Mutex<Option<Outage>>,
    /// The sender has told the peer that this server stops, or cannot reach it.
    pub has_said_goodbye: AtomicBool,
    is_removed: AtomicBool,
    /// Wakes the sender while the link is up.
    send: Notifier,
    /// Ends the sender's backoff while the link is down.
    redial: Notifier,
}

impl Links {
    /// Adds the link to a peer that has none.
    pub fn add(&self, peer: ServerId, link: Arc<Link>) {
        assert!(self.links.write().insert(peer, link).is_none(), "each peer has one link");
    }

    /// Removes a link. Its sender ends, and so does each of the peer's receivers at its next frame.
    pub fn remove(&self, peer: ServerId) {
        if let Some(link) = self.links.write().remove(&peer) {
            link.is_removed.store(true, Ordering::Relaxed);
            link.check();
        }
    }

    /// The link to `peer`. A member of the cluster has none until its address is known.
    pub fn get(&self, peer: ServerId) -> Option<Arc<Link>> {
        self.links.read().get(&peer).cloned()
    }

    /// The peers that have a link, in order.
    pub fn ids(&self) -> Vec<ServerId> {
        self.links.read().keys().copied().collect()
    }

    pub fn presences(&self) -> Vec<Presence> {
        self.links.read().values().map(|link| *link.presence.lock()).collect()
    }

    /// The peers on whose ports nothing listens.
    pub fn with_closed_ports(&self) -> Vec<ServerId> {
        self.ids_where(|link| link.outage.lock().as_ref().is_some_and(|it| it.is_port_closed))
    }

    /// The peers that have announced their shutdown, and have not connected again.
    pub fn stopping_peers(&self) -> Vec<ServerId> {
        self.ids_where(|link| matches!(*link.presence.lock(), Presence::Left(_)))
    }

    fn ids_where(&self, is_wanted: impl Fn(&Link) -> bool) -> Vec<ServerId> {
        self.links.read().iter().filter(|(_, link)| is_wanted(link)).map(|(id, _)| *id).collect()
    }

    /// Has the senders tell their peers that this server stops. They keep sending its messages.
    pub fn say_goodbye(&self) {
        self.is_stopping.store(true, Ordering::Relaxed);
        self.links.read().values().for_each(|link| link.check());
    }

    /// Waits briefly until the senders have done that.
    pub fn wait_for_goodbyes(&self) {
        let is_done = |link: &Arc<Link>| link.has_said_goodbye.load(Ordering::Relaxed);
        poll_until(GOODBYE_TIMEOUT, || self.links.read().values().all(is_done));
    }

    pub fn is_stopping(&self) -> bool {
        self.is_stopping.load(Ordering::Relaxed)
    }

    /// Whether servers are being started or stopped, so that there may be no leader for a while.
    pub fn is_in_transition(&self) -> bool {
        let now = Instant::now();
        let all = self.presences();
        all.iter().any(|it| it.is_in_transition(now, &all))
    }

    /// Whether this server or a peer is being stopped on purpose, so that the loss of a majority is
    /// no surprise.
    pub fn is_anyone_stopping(&self) -> bool {
        let now = Instant::now();
        self.is_stopping() || self.presences().iter().any(|it| it.has_just_left(now))
    }
}

impl Link {
    /// A link, initially down, whose sender waits on these notifiers.
    pub fn new(send: Notifier, redial: Notifier) -> Arc<Link> {
        Arc::new(Link {
            connection: PeerLink::default(),
            encryption: LinkEncryption::default(),
            presence: Mutex::new(Presence::Awaited(Instant::now())),
            round_trip: Mutex::new(RoundTrip::new(Instant::now())),
            outage: Mutex::default(),
            has_said_goodbye: AtomicBool::new(false),
            is_removed: AtomicBool::new(false),
            send,
            redial,
        })
    }

    /// Whether the peer has been removed or replaced, so that this link is obsolete.
    pub fn is_removed(&self) -> bool {
        self.is_removed.load(Ordering::Relaxed)
    }

    /// The peer has messages waiting.
    pub fn notify_sender(&self) {
        self.send.notify();
    }

    /// The peer has connected, disconnected or moved, so the sender should check its connection.
    pub fn check(&self) {
        self.redial.notify();
        self.send.notify();
    }
}
