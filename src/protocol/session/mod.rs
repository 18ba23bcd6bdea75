//! The state of one client connection, without I/O.
//!
//! A [`Session`] turns bytes into requests and keeps the state that spans them: the protocol
//! version chosen by HELLO, the connection's name, user and database, the MULTI queue, the watched
//! keys, its subscriptions, and whether a FEED is active. It answers commands about the connection
//! itself and passes all others to the caller as [`ClientRequest`]s. After a [`Step::Close`] or a
//! QUIT it ignores all input, so no later request is executed.
//!
//! A SET or GET passes only [`Session::next_request`] and `admit.rs`, unless it is the first
//! request or the session is in a special state. The other files each handle one such state.

mod admit;
mod dispatch;
mod feed;
mod inspection;
mod login;
pub(crate) mod queueing;
mod sentinel;
mod subscriptions;
mod tracking;
mod transaction;
mod version;

use crate::kv::bytes::Bytes;
use crate::kv::cluster::ClusterVersion;
use crate::kv::database::Database;
use crate::kv::request::Watch;
use crate::protocol::commands::{self, AclCategory, CommandId, ReplyMode};
use crate::protocol::types::{ClientRequest, Limits, Reply};
use crate::protocol::wire::parser::{Decoded, DecodedKind};
use crate::protocol::wire::{CloseReason, Framing, Parser};

use admit::Envelope;
pub use admit::Incoming;
pub(crate) use dispatch::OUT_OF_MEMORY;
use inspection::Inspection;
pub(crate) use inspection::SessionReport;
use login::Login;
pub(crate) use queueing::LocalSteps;
use sentinel::Mode;
pub(crate) use subscriptions::SubscriptionRequest;
use subscriptions::Subscriptions;
use tracking::Tracking;
use transaction::Transaction;
use version::HeldRequest;

/// The steps of [`Session::peak_bytes`]. Each applies up to a quarter of its size.
const PEAK_STEP_BYTES: [usize; 3] = [1 << 20, 4 << 20, 16 << 20];

/// The server's side of one client connection: bytes in, requests out.
#[derive(Clone, Debug)]
pub struct Session {
    parser: Parser,
    limits: Limits,
    client_id: u64,
    /// The client's address, for display only.
    peer: String,
    /// The protocol version chosen by HELLO: 1, 2 or 3.
    version: u8,
    /// The name set by CLIENT SETNAME, or empty.
    name: Bytes,
    login: Login,
    /// The one chosen by SELECT.
    database: Database,
    cluster_version: ClusterVersion,
    held: Option<Box<HeldRequest>>,
    transaction: Transaction,
    /// Those of the last EXEC, until the caller takes them.
    local_steps: Option<LocalSteps>,
    subscriptions: Subscriptions,
    tracking: Tracking,
    has_feed: bool,
    /// The channel of a feed that was requested with SUBSCRIBE.
    feed_channel: Option<Bytes>,
    mode: Mode,
    /// The last SELECT was refused. Some clients carry on as if they had switched databases.
    select_failed: bool,
    reply_mode: ReplyMode,
    /// Why the server is not part of the cluster, if it is not.
    exclusion: Option<&'static str>,
    /// HELLO reports a master, and not a replica.
    accepts_writes: bool,
    /// The store has reached the limit from CONFIG SET maxmemory.
    is_at_max_memory: bool,
    inspection: Inspection,
    /// The framing of the last request.
    framing: Framing,
    /// The session is authenticated, its cluster has the latest version and is below `maxmemory`,
    /// and it has no transaction, watch, subscription, feed, failed SELECT, suppressed reply or
    /// pending CLIENT CACHING. Whatever may change that clears this flag, and the next request then
    /// computes it again.
    is_ordinary: bool,
}

/// What the caller must do for one request. Replies must be sent in request order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// Execute this request and send its reply.
    Execute(ClientRequest),
    /// Send this reply. There is nothing to execute.
    Reply(Reply),
    /// Send each of these with `Protocol::encode_push`. They take the place of a reply.
    Push(Vec<Reply>),
    /// Send the pending replies, then `CloseReason::encode_message`, and close the connection.
    Close(CloseReason),
}

impl Session {
    /// Creates the session for a new connection.
    pub fn new(client_id: u64, peer: String, limits: Limits) -> Session {
        Session {
            parser: Parser::new(limits.clone()).classifying(commands::argument_kind),
            limits,
            client_id,
            peer,
            version: 1,
            name: Bytes::default(),
            login: Login::new(),
            database: Database::FIRST,
            cluster_version: ClusterVersion::OLDEST_SERVED,
            held: None,
            transaction: Transaction::default(),
            local_steps: None,
            subscriptions: Subscriptions::default(),
            tracking: Tracking::default(),
            has_feed: false,
            feed_channel: None,
            mode: Mode::Standalone,
            select_failed: false,
            reply_mode: ReplyMode::On,
            exclusion: None,
            accepts_writes: true,
            is_at_max_memory: false,
            inspection: Inspection::default(),
            framing: Framing::Array,
            is_ordinary: false,
        }
    }

    /// Makes HELLO report a Redis Cluster.
    pub(crate) fn report_cluster_mode(&mut self) {
        self.mode = Mode::Cluster;
    }

    /// Appends received bytes. Call `next_request` until it returns `None` before the next push.
    pub fn push(&mut self, bytes: &[u8]) {
        self.parser.push(bytes);
    }

    /// Like `push`, but avoids the copy if possible by borrowing the caller's buffer. Call
    /// `reclaim_buffer` after `next_request`.
    pub fn lend_buffer(&mut self, received: &mut Vec<u8>) {
        self.parser.lend_buffer(received);
    }

    /// Returns the lent buffer, emptied, after copying out the bytes that have not been parsed.
    pub fn reclaim_buffer(&mut self, lent: &mut Vec<u8>) {
        self.parser.reclaim_buffer(lent);
    }

    /// The next request, or `None` until more bytes are pushed. `observe` sees the request's words
    /// before they are parsed.
    pub fn next_request(&mut self, observe: impl FnOnce(&[Bytes])) -> Option<Incoming> {
        #[cfg(any(test, full_tests))]
        assert!(!self.is_ordinary || self.has_ordinary_state(), "the flag is out of date");
        if self.held.is_some() {
            return self.resume_held_request();
        }
        let decoded = self.parser.decode_next()?;
        self.framing = decoded.form;
        let Decoded { what: DecodedKind::Arguments(words), form: framing, bytes } = decoded else {
            return Some(self.reject_malformed(decoded));
        };
        observe(&words);
        let envelope = Envelope::new(&words[0], framing, bytes);
        if !self.is_ordinary
            && let Some(version) = self.version_to_learn(&words)
        {
            return Some(self.hold(envelope, words, version));
        }
        let incoming = self.admit(envelope, &words);
        self.parser.recycle(words);
        Some(incoming)
    }

    /// Signals the end of the input. Call it after `next_request` has returned `None`. Returns a
    /// [`Step::Close`] if the input ended within a request.
    pub fn end_input(&mut self) -> Option<Incoming> {
        let decoded = self.parser.end_input()?;
        Some(self.reject_malformed(decoded))
    }

    /// An error reply that says why a partly received line has no ending, such as a file whose
    /// lines end with CR alone. Call it before `end_input`, or before closing after a timeout.
    pub(crate) fn reject_partial_line(&mut self) -> Option<Incoming> {
        let decoded = self.parser.explain_partial_line()?;
        Some(self.reject_malformed(decoded))
    }

    /// See [`Session::is_ordinary`].
    fn has_ordinary_state(&self) -> bool {
        self.login.rights.is_some()
            && self.cluster_version.is_latest()
            && self.mode != Mode::Sentinel
            && self.held.is_none()
            && !self.transaction.is_open()
            && self.transaction.held_bytes() + self.subscriptions.held_bytes() == 0
            && self.reply_mode == ReplyMode::On
            && !self.tracking.has_override
            && !(self.has_feed || self.select_failed || self.is_at_max_memory)
    }

    /// Records the result of the last WATCH: the applied index at which it read,
    /// and which of the keys existed. Call it before the next request. `None` means that the
    /// read failed, which makes the next EXEC abort unless the keys are watched again.
    pub fn complete_watch(&mut self, seen: Option<(u64, Vec<bool>)>) {
        self.transaction.complete_watch(seen);
    }

    /// Switches to the database of a SELECT. `None` means that the SELECT was refused.
    pub fn complete_select(&mut self, database: Option<Database>) {
        self.select_failed = database.is_none();
        self.is_ordinary = false;
        self.database = database.unwrap_or(self.database);
    }

    /// Records that an EXEC with these watches was refused. They also guard the next transaction,
    /// because some clients retry from MULTI and not from WATCH.
    pub(crate) fn restore_watches(&mut self, watches: Vec<(Database, Watch)>) {
        self.transaction.restore_watches(watches);
        self.is_ordinary = false;
    }

    /// Whether the last request was a RESP array, as a Redis client sends it, and not a line.
    pub(crate) fn is_redis_client(&self) -> bool {
        self.framing == Framing::Array
    }

    /// Whether the connection is between MULTI and EXEC.
    pub(crate) fn is_in_transaction(&self) -> bool {
        self.transaction.is_open()
    }

    /// Whether a WATCH guards the next transaction.
    pub(crate) fn is_watching(&self) -> bool {
        self.transaction.is_watching()
    }

    /// Sets why the server is not part of the cluster. While it is not, PING fails, so that health
    /// checks do.
    pub(crate) fn set_exclusion(&mut self, explanation: Option<&'static str>) {
        self.exclusion = explanation;
    }

    /// Sets whether HELLO reports a master.
    pub(crate) fn set_accepts_writes(&mut self, accepts_writes: bool) {
        self.accepts_writes = accepts_writes;
    }

    /// Sets whether the store has reached the limit from CONFIG SET maxmemory.
    pub(crate) fn set_at_max_memory(&mut self, is_reached: bool) {
        self.is_at_max_memory = is_reached;
        self.is_ordinary &= !is_reached;
    }

    /// The reply to PING and to requests for data while the server is not part of the cluster.
    pub(crate) fn exclusion_reply(&self) -> Option<Reply> {
        self.exclusion.map(Reply::no_leader)
    }

    /// Whether a request is partly received. The caller puts a deadline on such a request.
    pub fn has_partial_request(&self) -> bool {
        self.parser.has_partial_request()
    }

    /// Whether the input has ended, after a close or a QUIT. Later bytes are ignored.
    pub fn is_closed(&self) -> bool {
        self.parser.is_closed()
    }

    /// The memory held for buffered input, the transaction and the subscriptions, in bytes.
    pub fn held_bytes(&self) -> usize {
        if self.is_ordinary {
            return self.parser.held_bytes();
        }
        self.held.as_ref().map_or(0, |held| held.envelope.bytes)
            + self.parser.held_bytes()
            + self.transaction.held_bytes()
            + self.subscriptions.held_bytes()
    }

    /// The most that the session will hold when its current request and transaction are complete,
    /// or 0 if neither holds more than `small_bytes` so far.
    ///
    /// Few of them come near the limits. So while one is short, the result is only a step ahead.
    pub(crate) fn peak_bytes(&self, small_bytes: usize) -> usize {
        let mut bytes = self.parser.peak_bytes(small_bytes);
        if self.has_large_transaction(small_bytes) || bytes > 0 && self.transaction.is_open() {
            bytes += self.transaction.peak_bytes(&self.limits);
        }
        let announced_bytes = self.announced_bytes();
        let step_bytes = PEAK_STEP_BYTES.into_iter().find(|step| announced_bytes <= step / 4);
        bytes.min(step_bytes.unwrap_or(usize::MAX))
    }

    /// The size of the transaction, and of the current request as far as its headers show.
    pub(crate) fn announced_bytes(&self) -> usize {
        self.parser.announced_bytes() + self.transaction.held_bytes()
    }

    /// Whether the queued commands and watched keys take more than `small_bytes`.
    pub(crate) fn has_large_transaction(&self, small_bytes: usize) -> bool {
        self.transaction.held_bytes() > small_bytes
    }

    /// Drops the complete requests that have not been parsed. Returns how many of them may write.
    pub(crate) fn skip_requests(&mut self) -> usize {
        let may_write = |decoded: &Decoded| {
            let DecodedKind::Arguments(words) = &decoded.what else { return false };
            let categories = CommandId::find(&words[0]).map_or(&[][..], CommandId::categories);
            categories.iter().any(|it| matches!(it, AclCategory::Write | AclCategory::Scripting))
        };
        std::iter::from_fn(|| self.parser.decode_next()).filter(may_write).count()
    }

    /// Ends the input, and frees the partial request and the transaction.
    pub(crate) fn discard_input(&mut self) {
        self.parser.stop();
        self.held = None;
        self.transaction = Transaction::default();
    }

    /// The connection's name, or an empty slice if it has none.
    pub fn name(&self) -> &[u8] {
        &self.name
    }
}
