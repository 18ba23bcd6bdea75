//! Tracks client requests from admission to answer: forwarding, retries and deadlines.
//!
//! In the paper a client must find the leader and retry by itself (§8). Here every server accepts
//! every request, and its gateway does that work. It gives each write a request ID and sends it to
//! the leader, which is either the local Raft core or another server's gateway. It answers the
//! client when the *local* state machine applies the write. The state machine ignores a request ID
//! that it has already seen (diss. §6.3), so the gateway can resend all pending writes whenever one
//! may have been lost. To a client, a leader change is a pause and not an error.
//!
//! Like the core, a [`Gateway`] is a plain value without a clock, socket or thread.
//!
//! A request arrives at `Gateway::submit_request`, and passes these files:
//!
//! | file | contents |
//! |---|---|
//! | `request`, `answer`, `options` | what goes in and comes out |
//! | `client` | the order of one connection's requests |
//! | `writes` | request IDs, and sending writes to the leader |
//! | `inbox` | the leader's side of forwarding |
//! | `reads` | ReadIndex requests, and when a read may execute |
//! | `deadline` | answering requests that have timed out |
//! | `message` | messages between gateways |
//! | `invariants` | what must hold between the counters and the queues |
//! | `sequence_map` | a map for increasing keys |
//!
//! `ext` deals with overload, full disks and other exceptions. Each call into it is marked
//! `// ext::name`, and is made only when the exception applies.
//!
//! # Three kinds of answer
//!
//! - *Done*: the state machine executed the request, and this is its reply. A slow read is
//!   *deferred* instead: it comes with a view of the state, on which the client's thread runs it.
//! - *Refused*: the request was not executed and never will be. Only a read, or a write that never
//!   left this gateway, can be refused.
//! - *Unknown*: the write was sent to a leader, but its outcome did not arrive before the deadline,
//!   or is hidden in a snapshot.
//!
//! A peer's refusal of a forwarded write says nothing about earlier attempts. It therefore causes a
//! retry, and is never passed on to the client.
//!
//! # Order within a connection
//!
//! A connection's requests take effect in the order they were sent. Its writes enter the log in
//! that order, a read executes after the earlier writes and reads, and a write starts after the
//! earlier reads have been answered. So the answers never go back in time, even for stale reads.
//!
//! Under these rules alone, a pipeline that alternates reads and writes would advance one request
//! per round trip. So a read *piggybacks* on the preceding write if that write has not been sent
//! yet: it executes right after the write is applied here, needs no read index, and does not delay
//! the next write. This is linearizable because the write is not in the log yet, and so will follow
//! every write that completed before the read arrived.

pub(crate) mod answer;
mod client;
mod deadline;
mod ext;
mod inbox;
mod invariants;
pub(crate) mod message;
mod options;
mod reads;
pub(crate) mod request;
mod sequence_map;
mod writes;

use std::collections::{BTreeMap, HashMap};

use foldhash::fast::FixedState;

pub use self::answer::Refusal;
pub(crate) use self::answer::{Answer, Answered};
use self::client::ClientState;
use self::ext::backpressure::Backpressure;
use self::ext::removal::Removal;
use self::ext::space::ClusterSpace;
pub use self::ext::space::{Level, Space};
use self::ext::throttle::WriteThrottle;
use self::inbox::Inbox;
use self::message::PeerMessage;
pub use self::options::Options;
use self::reads::Reads;
use self::request::Footprint;
pub use self::request::{ClientId, Slot};
pub(crate) use self::request::{PendingRead, Request, RequestKind, is_large};
use self::writes::Writes;
use crate::config::limits::DATABASES;
use crate::kv::database::DatabaseSet;
use crate::kv::request::{Cost, Growth};
use crate::raft::types::{Index, ServerId, Term};
use crate::server::coverage::{self, Branch};

/// The pending client requests of one server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Gateway {
    id: ServerId,
    incarnation: u64,
    options: Options,
    /// Ticks since this server started.
    now: u64,
    /// The current leader and its term, according to the local core.
    leader: Option<(ServerId, Term)>,
    previous_leader: Option<ServerId>,
    /// The tick at which the leader was lost. Meaningful only while `leader` is `None`.
    leaderless_since: u64,
    /// A request has waited a full deadline for a leader, so new ones fail fast until there is one.
    leader_wait_expired: bool,
    /// The local core's commit index.
    commit_index: Index,
    /// The tick since which the local commit index has been stuck below the leader's.
    behind_since: Option<u64>,
    stopping: bool,
    are_writes_paused: bool,
    removal: Removal,
    /// A connection stays here between requests, because most send another one soon. It is removed
    /// once its client has hung up and it has no pending request.
    ///
    /// Each request is looked up here several times under the server's mutex, so this is a hash
    /// table. No result may depend on its order.
    clients: HashMap<ClientId, ClientState, FixedState>,
    /// No request times out before this tick, so earlier ticks need not scan the connections.
    next_deadline: u64,
    pending_requests: usize,
    pending_bytes: usize,
    /// The part of `pending_bytes` that large requests take.
    pending_large_bytes: usize,
    /// The most that the admitted writes can add to the store.
    pending_growth: Growth,
    /// The part of `pending_growth` that small writes can add.
    pending_small_growth: Growth,
    /// The part of `pending_growth` in each of the `limited_databases`.
    pending_database_growth: [Growth; DATABASES],
    /// The keys of `Options::database_bytes_max`.
    limited_databases: DatabaseSet,
    backpressure: Backpressure,
    throttle: WriteThrottle,
    writes: Writes,
    /// While we lead: what each peer has forwarded in this term.
    inboxes: BTreeMap<ServerId, Inbox>,
    reads: Reads,
    /// `reads` may hold reads that have timed out or whose client has hung up.
    has_abandoned_reads: bool,
    space: ClusterSpace,
    /// This server's disk usage, and how many more bytes its journal can get.
    disk_headroom: Option<(Space, u64)>,
    /// Queued messages for peers. Forwards and ReadIndex requests are built on demand instead.
    outbox: BTreeMap<ServerId, Vec<PeerMessage>>,
    answers: Vec<Answered>,
}

impl Gateway {
    /// Creates the gateway of server `id`. `incarnation` must differ at every start of the server.
    pub fn new(id: ServerId, incarnation: u64, options: Options) -> Gateway {
        let limited_databases = options.database_bytes_max.keys().copied().collect();
        Gateway {
            id,
            incarnation,
            options,
            now: 0,
            leader: None,
            previous_leader: None,
            leaderless_since: 0,
            leader_wait_expired: false,
            commit_index: Index::ZERO,
            behind_since: None,
            stopping: false,
            are_writes_paused: false,
            removal: Removal::default(),
            clients: HashMap::default(),
            next_deadline: 0,
            pending_requests: 0,
            pending_bytes: 0,
            pending_large_bytes: 0,
            pending_growth: Growth::NONE,
            pending_small_growth: Growth::NONE,
            pending_database_growth: [Growth::NONE; DATABASES],
            limited_databases,
            backpressure: Backpressure::default(),
            throttle: WriteThrottle::default(),
            writes: Writes::default(),
            inboxes: BTreeMap::new(),
            reads: Reads::default(),
            has_abandoned_reads: false,
            space: ClusterSpace::default(),
            disk_headroom: None,
            outbox: BTreeMap::new(),
            answers: Vec::new(),
        }
    }

    /// Accepts a client's next request, or refuses it at once. A client's slots must increase.
    ///
    /// - After a refusal other than for lack of space, the client's later requests are refused too,
    ///   until [`end_pipeline`](Self::end_pipeline).
    /// - A request beyond `Options::pending_bytes_max` waits for capacity. The caller must bound
    ///   the total size of its unanswered requests.
    pub(crate) fn submit_request(&mut self, client: ClientId, slot: Slot, request: Request) {
        let Cost { is_held_pop, is_pausable, .. } = request.cost;
        let footprint = request.footprint();
        let request = request.kind;
        let state = self.clients.entry(client).or_default();
        if is_pausable {
            state.pause.observe_write(slot, self.are_writes_paused); // ext::pause
        }
        if let Some(refusal) = state.refusal {
            self.refuse_on_arrival(client, slot, refusal); // ext::pipeline
        } else if is_held_pop && self.expects_removal() {
            self.refuse_on_arrival(client, slot, Refusal::Stopping); // ext::removal
        } else if self.may_refuse(footprint)
            && let Some(refusal) = self.refusal_on_arrival(&request, footprint)
        {
            self.refuse_on_arrival(client, slot, refusal); // ext::admission
        } else if self.is_busy(footprint) && self.must_wait(client, footprint) {
            self.wait_for_capacity(client, slot, request, footprint); // ext::backpressure
        } else {
            self.accept(client, slot, request, footprint);
        }
    }

    /// A cheap first test. It is false for a request of a usual size on a healthy server, which is
    /// never refused.
    fn may_refuse(&self, Footprint { bytes, databases, .. }: Footprint) -> bool {
        let is_unavailable =
            self.stopping || self.leader_wait_expired || self.behind_since.is_some();
        let lacks_space =
            self.store_is_full() || self.space.full_server.is_some() || self.is_limited(databases);
        is_unavailable || lacks_space || is_large(bytes) || bytes > self.options.pending_bytes_max
    }

    /// A cheap first test. It is false if no request waits and this request is well within the
    /// limits, so that it need not wait either.
    fn is_busy(&self, Footprint { bytes, growth, databases, .. }: Footprint) -> bool {
        let growth_bytes = (self.pending_growth + growth).bytes_in(self.space.store_bytes);
        !self.backpressure.turns.is_empty()
            || self.pending_bytes + bytes > self.options.pending_bytes_max
            || growth_bytes > self.options.store_bytes_max / ext::growth::LIMIT_DIVISOR
            || self.is_limited(databases)
    }

    /// Whether any of these databases has a limit of its own.
    fn is_limited(&self, databases: DatabaseSet) -> bool {
        !(databases & self.limited_databases).is_empty()
    }

    pub(crate) fn incarnation(&self) -> u64 {
        self.incarnation
    }

    /// The options given to `new`. The limit on the store follows the smallest voter.
    pub fn options(&self) -> &Options {
        &self.options
    }

    /// Takes the answers produced since the last call.
    pub(crate) fn drain_answers(&mut self) -> Vec<Answered> {
        let next = Vec::with_capacity(self.answers.len());
        std::mem::replace(&mut self.answers, next)
    }

    /// Whether `drain_answers` would return anything.
    pub fn has_answers(&self) -> bool {
        !self.answers.is_empty()
    }

    /// The size of all pending requests, including bookkeeping, except those that wait for
    /// capacity. At most `Options::pending_bytes_max`.
    pub fn pending_bytes(&self) -> usize {
        self.pending_bytes
    }

    /// The number of requests that are accepted and not yet answered.
    pub fn pending_requests(&self) -> usize {
        self.pending_requests
    }

    /// Advances time by one tick: times out requests and retries those that may have been lost.
    pub fn tick(&mut self) {
        self.now += 1;
        self.reads.expire_waits(self.now);
        if self.now >= self.next_deadline {
            self.expire_requests();
        }
        if !self.backpressure.turns.is_empty() {
            self.admit_waiting(); // ext::backpressure
        }
        if !self.throttle.turns.is_empty() {
            self.start_throttled_writes(); // ext::throttle
        }
        if self.has_abandoned_reads {
            self.drop_abandoned_reads();
        }
        if !self.all_have_space() {
            self.tick_space(); // ext::space
        }
        self.writes.end_backoff(self.now);
        self.reads.end_backoff(self.now);
        if self.is_leader() {
            // Requests to the local core cannot be lost in transit.
            self.writes.progress_at = self.now;
            self.reads.progress_at = self.now;
        }
        // Tracked separately: progress of reads must not hide a lost write, or the reverse.
        let resend_ticks = self.options.resend_ticks + self.writes.extension_ticks() / 2;
        if self.writes.are_stalled(self.now, resend_ticks) {
            coverage::reached(Branch::WritesStalled);
            self.writes.start_attempt(self.now);
        }
        if self.reads.are_stalled(self.now, self.options.resend_ticks) {
            coverage::reached(Branch::ReadsStalled);
            self.reads.hedge(self.now);
        }
    }

    /// Whether ticks have no effect: no request is pending or awaits cleanup, and no server is low
    /// on disk space.
    pub fn is_idle(&self) -> bool {
        let has_turns = !self.backpressure.turns.is_empty() || !self.throttle.turns.is_empty();
        let needs_cleanup = self.has_abandoned_reads || has_turns;
        self.pending_requests == 0 && !needs_cleanup && self.all_have_space()
    }

    /// Updates the leader. A new leader, or the same one in a new term, is sent all pending
    /// requests again, because the old one may or may not have appended them.
    pub fn observe_leader(&mut self, leader: Option<ServerId>, term: Term) {
        let leader = leader.map(|leader| (leader, term));
        if leader == self.leader {
            return;
        }
        if let Some((old, _)) = self.leader {
            self.previous_leader = Some(old);
            self.leaderless_since = self.now;
        }
        self.leader = leader;
        // Writes appended in an earlier term may have been overwritten. Clearing the inboxes makes
        // each peer's later writes wait until it starts a new attempt.
        self.inboxes.clear();
        if leader.is_some() {
            self.leader_wait_expired = false;
            self.resend_all();
        }
    }

    /// Updates the local commit index, `ours`, and the highest one that a leader has reported,
    /// `known`.
    ///
    /// A follower with a stalled disk receives no entries from a new leader. The cluster would
    /// execute its clients' writes, but it could never answer them, nor any read. So it refuses
    /// requests once its commit index has been stuck for a full deadline.
    pub fn observe_commit(&mut self, ours: Index, known: Index) {
        if ours > self.commit_index || ours >= known {
            self.commit_index = ours;
            self.behind_since = None;
        } else if self.behind_since.is_none() {
            self.behind_since = Some(self.now);
        }
    }

    /// Updates the memory that the local store uses.
    pub fn set_store_bytes(&mut self, bytes: u64) {
        self.space.store_bytes = bytes;
    }

    pub(crate) fn set_store_limit(&mut self, bytes: u64) {
        self.options.store_bytes_max = bytes;
    }

    /// Whether the store has reached its memory limit.
    pub fn store_is_full(&self) -> bool {
        self.store_usage().is_full()
    }

    /// Whether no server is known to be low on disk space.
    pub fn all_have_space(&self) -> bool {
        self.space.own.level == Level::Ample
            && self.space.peers.is_empty()
            && self.space.full_server.is_none()
    }

    /// A connection to or from `peer` was reopened, so messages on the old one may have been lost.
    pub fn link_renewed(&mut self, peer: ServerId) {
        if self.leader.is_some_and(|(leader, _)| leader == peer) {
            self.resend_all();
        }
    }

    pub(crate) fn leader(&self) -> Option<(ServerId, Term)> {
        self.leader
    }

    /// Whether this server is the leader.
    pub fn is_leader(&self) -> bool {
        self.leader.is_some_and(|(leader, _)| leader == self.id)
    }

    /// Whether this server leads, and has writes that its core has not appended.
    pub(crate) fn has_writes_to_propose(&self) -> bool {
        self.is_leader() && self.writes.has_unsent()
    }

    /// Whether this server leads, and has reads that need a ReadIndex request.
    pub(crate) fn has_reads_to_confirm(&self) -> bool {
        self.is_leader() && self.reads.has_unsent()
    }

    /// Whether a write waits because it may be slow.
    pub(crate) fn has_throttled_writes(&self) -> bool {
        !self.throttle.turns.is_empty()
    }

    /// Whether there are messages for `to`.
    pub fn has_messages(&self, to: ServerId) -> bool {
        self.outbox.contains_key(&to)
            || (self.follows(to) && (self.writes.has_unsent() || self.reads.has_unsent()))
    }

    /// Takes the messages for `to`'s gateway. If `to` is the leader, they include one ReadIndex
    /// request for all waiting reads, and writes up to `Options::forward_bytes_max`.
    pub(crate) fn take_outgoing(&mut self, to: ServerId) -> Vec<PeerMessage> {
        let mut messages = self.outbox.remove(&to).unwrap_or_default();
        // The leader counts a ReadIndex request as a heartbeat ack (`raft::read_index`), so it may
        // go only to the leader of our current term.
        if self.follows(to) {
            messages.extend(self.take_read_request());
            messages.extend(self.take_forward());
        }
        messages
    }

    /// Whether `server` is the leader, and is not this server.
    fn follows(&self, server: ServerId) -> bool {
        !self.is_leader() && self.leader.is_some_and(|(leader, _)| leader == server)
    }

    fn send(&mut self, to: ServerId, message: PeerMessage) {
        self.outbox.entry(to).or_default().push(message);
    }

    /// Resends all pending requests, oldest first and ahead of any new one.
    fn resend_all(&mut self) {
        self.writes.start_attempt(self.now);
        self.reads.resend(self.now);
    }
}
