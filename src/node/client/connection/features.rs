//! The features' parts of a [`Connection`], and the events through which a request reaches them.
//!
//! Like the connection itself, these parts do no I/O, read no monotonic clock and know no `Node`.
//! What a part shares with the rest of its feature is given to it when the connection is opened.
//!
//! A part borrows a [`View`] of its connection, and returns a decision, such as a reason to
//! [close](Connection::close). A feature's threads reach their part through its method `with_…`.

use std::io::ErrorKind;
use std::sync::Arc;

use crate::kv::cluster::since;
use crate::kv::database::{Database, DatabaseSet};
use crate::kv::reply::Reply;
use crate::kv::request::{Action, Annotations, Proposal, ScriptAction, Statement, StoreLimit};
use crate::node::client::Connection;
use crate::node::client::reply_queue::ReplyQueue;
use crate::node::ext::blocking::pipelines::Pushes;
use crate::node::ext::feed::connection::Feed;
use crate::node::ext::monitor::connection::Monitoring;
use crate::node::ext::pubsub::connection::Subscriber;
use crate::node::ext::redelivery::connection::Pops;
use crate::node::ext::scripts::AppliedScripts;
use crate::node::ext::sentinel::connection::SentinelClient;
use crate::node::ext::tracking::connection::Tracker;
use crate::protocol::Session;
use crate::server::gateway::{ClientId, Slot};

/// Each field has the name of its feature's folder.
#[cfg_attr(test, derive(Default))]
pub struct Features {
    pub blocking: Pushes,
    pub feed: Option<Feed>,
    pub monitor: Monitoring,
    pub pubsub: Subscriber,
    pub redelivery: Pops,
    pub scripts: Arc<AppliedScripts>,
    pub sentinel: SentinelClient,
    pub tracking: Tracker,
}

/// What a feature's part borrows from its connection, for one call.
pub struct View<'a> {
    pub id: ClientId,
    pub session: &'a mut Session,
    pub replies: &'a mut ReplyQueue,
    /// Requests are still parsed.
    pub is_open: bool,
    /// Nothing more will be sent or received.
    pub is_closed: bool,
}

impl View<'_> {
    /// After QUIT, messages may still precede the last replies.
    pub fn takes_messages(&self) -> bool {
        self.is_open || !self.replies.is_answered()
    }
}

impl Connection {
    // ---- A feature's access to its own part. ----

    fn split(&mut self) -> (&mut Features, View<'_>) {
        let is_open = self.is_open();
        let is_closed = self.is_closed();
        let Connection { id, session, replies, ext, .. } = self;
        (ext, View { id: *id, session, replies, is_open, is_closed })
    }

    pub fn with_monitoring<R>(&mut self, access: impl FnOnce(&mut Monitoring, View) -> R) -> R {
        let (features, view) = self.split();
        access(&mut features.monitor, view)
    }

    pub fn with_pops<R>(&mut self, access: impl FnOnce(&mut Pops, View) -> R) -> R {
        let (features, view) = self.split();
        access(&mut features.redelivery, view)
    }

    /// `None` if the connection has no feed.
    pub fn with_feed<R>(&mut self, access: impl FnOnce(&mut Feed, View) -> R) -> Option<R> {
        let (features, view) = self.split();
        Some(access(features.feed.as_mut()?, view))
    }

    pub fn with_tracker<R>(&mut self, access: impl FnOnce(&mut Tracker, View) -> R) -> R {
        let (features, view) = self.split();
        access(&mut features.tracking, view)
    }

    pub fn with_subscriber<R>(&mut self, access: impl FnOnce(&mut Subscriber, View) -> R) -> R {
        let (features, view) = self.split();
        access(&mut features.pubsub, view)
    }

    pub fn with_sentinel<R>(&mut self, access: impl FnOnce(&mut SentinelClient, View) -> R) -> R {
        let (features, view) = self.split();
        access(&mut features.sentinel, view)
    }

    // ---- Events. ----

    /// The [generation](crate::node::client::RuntimeSettings::generation) has changed.
    pub(super) fn on_settings_changed(&mut self) {
        self.ext.monitor.follow_server();
        self.session.set_accepts_writes(self.ext.sentinel.server.accepts_writes());
    }

    /// The session has been given the current rights of its user.
    pub(super) fn on_rights_changed(&mut self) {
        let decision = self.with_feed(Feed::rights_changed);
        self.close_if(decision.flatten());
    }

    /// The driver begins a turn.
    pub(super) fn on_turn(&mut self) {
        self.ext.pubsub.is_publishing = false;
    }

    /// A write is about to be submitted. Returns what its entry must carry, or its refusal.
    pub(super) fn on_write(
        &mut self,
        slot: Slot,
        proposal: &Proposal,
    ) -> Result<Annotations, Reply> {
        let is_lock = matches!(proposal, Proposal::Single(it) if it.action.takes_lock());
        self.ext.sentinel.has_written = true;
        let mut limit = proposal.drains().then(|| self.growth_limit(is_lock)).flatten();
        let mut hold = None;
        if proposal.pops() {
            hold = self.with_pops(|pops, view| pops.begin(slot, proposal, view))?;
        }
        let mut database_limits = self.database_limits(proposal.statements(), limit.is_some());
        if limit.is_some() && proposal.adds_only_deadlines() {
            // A deadline is smaller than what a worker needs, so the workers would fail first.
            for limit in limit.iter_mut().chain(database_limits.iter_mut().map(|(_, it)| it)) {
                limit.reserve_bytes /= 2;
            }
        }
        Ok(Annotations { database_limits, ..self.annotate(slot, proposal.pops(), hold, limit) })
    }

    /// Like `on_write`, for each attempt of a blocking command.
    pub(super) fn on_attempt(
        &mut self,
        slot: Slot,
        attempt: &Statement,
        may_be_gone: bool,
    ) -> Result<Annotations, Reply> {
        self.ext.redelivery.abandon(slot); // an earlier attempt, which has found nothing
        if attempt.only_reads() {
            return Ok(Annotations::default());
        }
        let mut hold = None;
        if attempt.pops() {
            hold =
                self.with_pops(|it, view| it.begin_blocking(slot, attempt, may_be_gone, view))?;
        }
        let limit = self.growth_limit(attempt.action.takes_lock());
        let database_limits = self.database_limits(std::slice::from_ref(attempt), limit.is_some());
        Ok(Annotations { database_limits, ..self.annotate(slot, attempt.pops(), hold, limit) })
    }

    fn annotate(
        &mut self,
        slot: Slot,
        is_pop: bool,
        hold: Option<u64>,
        limit: Option<StoreLimit>,
    ) -> Annotations {
        if is_pop && hold.is_none() {
            self.final_pops.begin(slot);
        }
        let confirmations = &mut self.ext.redelivery.confirmations;
        let is_confirming = confirmations.has_unsent()
            && (hold.is_some() || self.settings.version() >= since::CONFIRMING_WRITES);
        let confirmed = if is_confirming { confirmations.take_for(slot) } else { Vec::new() };
        Annotations { hold, confirmed, limit, database_limits: Vec::new() }
    }

    /// The limits that only the state machine can apply to a write. A script may select any
    /// database.
    fn database_limits(
        &self,
        statements: &[Statement],
        drains: bool,
    ) -> Vec<(Database, StoreLimit)> {
        let limits = &self.settings.store_limit;
        if !limits.has_database_limits() || self.settings.version() < since::DATABASE_LIMITS {
            return Vec::new();
        }
        let mut databases = DatabaseSet::NONE;
        for statement in statements {
            match statement.action {
                Action::Script(ScriptAction::Run(_)) => databases = DatabaseSet::ALL,
                _ if drains => databases = databases | statement.databases(),
                _ => {}
            }
        }
        limits.of_databases(databases)
    }

    /// Only the state machine knows whether a LOCK repeats an earlier request. So at `maxmemory` a
    /// LOCK is proposed, with a limit that lets it add nothing.
    fn growth_limit(&self, is_lock: bool) -> Option<StoreLimit> {
        match is_lock && self.settings.is_at_max_memory() {
            true => Some(StoreLimit { bytes_max: 0, reserve_bytes: 0 }),
            false => self.settings.store_limit.get(),
        }
    }

    /// The request in `slot` is about to get this reply.
    pub(super) fn on_reply(&mut self, slot: Slot, reply: &Reply) {
        if self.ext.redelivery.has_in_transit() {
            self.ext.redelivery.observe_reply(slot, reply);
        }
        self.ext.redelivery.confirmations.observe_reply(slot, reply);
        self.final_pops.observe_reply(slot, reply);
    }

    /// The socket has taken `bytes` of the output.
    pub(super) fn on_bytes_sent(&mut self, bytes: usize) {
        if self.ext.redelivery.has_in_transit() {
            self.ext.redelivery.observe_sent(bytes, &self.replies);
        }
        self.final_pops.observe_sent(&self.replies);
        if let Some(feed) = &mut self.ext.feed {
            feed.retry_if_postponed(&self.replies);
        }
    }

    /// Call it with every error that is taken from the socket.
    pub fn on_socket_error(&mut self, kind: ErrorKind) {
        self.ext.redelivery.socket_error.get_or_insert(kind);
    }

    // ---- Queries. ----

    /// Whether a feature needs to know if the client receives the replies so far.
    pub fn awaits_receipt(&self) -> bool {
        self.ext.redelivery.has_in_transit()
    }

    /// Whether the client may take any time to read its replies, because they have popped elements.
    pub fn waits_for_reader(&self) -> bool {
        self.ext.redelivery.waits_for_reader() || self.would_lose_elements()
    }

    /// Whether ending the connection now would lose popped elements.
    pub fn would_lose_elements(&self) -> bool {
        self.final_pops.has_unsent_elements()
    }
}
