//! The events of a server, and the services and features that follow each of them.
//!
//! They are plain calls, in an order that matters. An idle feature costs each of them one test, so
//! a reader who follows a request can skip the calls into `ext`. The events of a single connection
//! are in `client/connection/features.rs`.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Instant;

use super::client::connection::TurnReport;
use super::client::connection::features::Features;
use super::client::reply_queue::ReplyQueue;
use super::client::{Client, Connection};
use super::context::Node;
use super::error::ServeError;
use super::ext::redelivery::stopping::UnsettledPops;
use super::ext::sentinel::connection::SentinelClient;
use super::ext::{
    backups, blocking, client_list, dashboard, feed, membership, monitor, pubsub, redelivery,
    replay, rollback, sentinel, tls, tracking,
};
use super::probe::Observation;
use super::services::{auth, conditions, memory, readiness};
use crate::kv::store::Event;
use crate::kv::{ReadClock, StateMachine};
use crate::protocol::Session;
use crate::raft::types::{Index, ServerId};
use crate::server::ApplyLimits;
use crate::server::apply::{self, Task};
use crate::server::executed::Executed;
use crate::server::gateway::ClientId;
use crate::server::gateway::answer::Answered;
use crate::transport::handshake::inquiry::{self, Origin, Topic};

// ---- Connections. ----

pub fn connection_opened(node: &Node, id: ClientId, session: Session, now: Instant) -> Connection {
    let limits = &node.config.limits;
    let budget = &node.memory.budget;
    let features = Features {
        blocking: blocking::pipelines::Pushes::new(&node.blocking.keys),
        feed: None,
        monitor: monitor::connection::Monitoring::new(&node.monitor),
        pubsub: pubsub::connection::Subscriber::new(&node.pubsub.status),
        redelivery: redelivery::connection::Pops::new(&node.redelivery),
        scripts: Arc::clone(&node.scripts),
        sentinel: SentinelClient::new(&node.sentinel),
        tracking: Default::default(),
    };
    let replies = ReplyQueue::new(limits, budget, &node.stats, now);
    Connection::new(id, session, limits, &node.settings, replies, features).with_users(&node.auth)
}

/// A driver is about to advance the connection, with new input or without.
pub fn turn_begins(node: &Node, client: &Client, has_input: bool, now: Instant) {
    if client.socket.awaits_receipt.load(Relaxed) {
        redelivery::receipts::before_parsing(node, client, has_input, now);
    }
}

/// A driver has advanced the connection once.
pub fn turn_ended(node: &Node, report: &TurnReport) {
    node.stats.count_requests(report.requests_parsed);
}

/// The driver and the gateway are done with the client. Returns whether a feature still needs its
/// socket, and will remove it from the table of clients later.
pub fn connection_closed(node: &Node, client: &Arc<Client>) -> bool {
    node.feed.buffer.unsubscribe(client.id);
    node.tracking.update(|table| table.leave(client.id));
    pubsub::connection_closed(node, client);
    backups::commands::connection_closed(node, client);
    redelivery::receipts::connection_closed(node, client)
}

// ---- Batches. ----

/// Whether the next tasks must wait until memory has been freed.
pub fn must_wait(node: &Node, is_simple: bool, tasks: &VecDeque<Task>) -> bool {
    memory::pressure::must_wait(node, is_simple, tasks) || node.pubsub.is_backlogged()
}

/// [`apply::run_tasks`], with the features that follow each single task.
pub fn run_tasks(
    node: &Node,
    machine: &mut StateMachine,
    tasks: &mut VecDeque<Task>,
    (clock, limits): (ReadClock, ApplyLimits),
    timer: Option<replay::BatchTimer>,
    wake: &dyn Fn(&[Arc<Client>]),
) -> (Executed, Vec<Event>) {
    let handoff = &mut &node.snapshot_handoff;
    let mut watch = node.replay.lock_watch();
    let observer = replay::Observer { watch: watch.as_deref_mut(), timer };
    let gauge = &node.memory.gauge;
    if timer.is_some() {
        gauge.entry.begin(gauge);
        node.scripts.limit_cache();
    }
    let results = if node.tracking.is_idle() {
        apply::run_tasks(machine, tasks, clock, limits, handoff, observer)
    } else {
        // The invalidations are on their way before any write is acknowledged.
        let mut invalidator = tracking::Invalidator::new(node);
        let observer = tracking::TrackingObserver::new(observer, &mut invalidator, tasks);
        let results = apply::run_tasks(machine, tasks, clock, limits, handoff, observer);
        wake(&invalidator.into_receivers());
        results
    };
    if timer.is_some() {
        gauge.entry.end();
        node.scripts.measure_cache();
    }
    if let Some(watch) = &mut watch {
        node.replay.pause_watch(watch, machine);
    }
    results
}

/// What some tasks have done to the state machine.
pub struct Applied<'a> {
    pub executed: &'a Executed,
    /// The batch has only reads and short commands, so it has run and loaded no script.
    pub is_simple: bool,
    /// The log has been compacted up to this index.
    pub compacted_index: Index,
    /// By how much the indexes that clients see have jumped ahead, after a restore from a backup.
    pub skipped_indexes: u64,
}

/// Passes the changes to everything that follows the state machine, before any client is answered.
/// Returns the feeds that have something to read.
pub fn batch_applied(
    node: &Node,
    machine: &mut StateMachine,
    applied: &Applied,
    mut events: Vec<Event>,
) -> Vec<ClientId> {
    let executed = applied.executed;
    let offset = machine.cluster().index_offset();
    let restored_at = executed.restored_at.map(|index| index + offset);
    let may_have_new_users = restored_at.is_some() || executed.users_changed_at.is_some();

    node.blocking.update_if_any(|waiters| {
        waiters.observe_locks(&executed.lock_results);
        waiters.observe(machine, &events, restored_at.is_some());
    });
    if may_have_new_users || node.auth.has_recovered_users() {
        auth::users::publish(node, machine);
    }
    if executed.applied.is_none() {
        return Vec::new();
    }
    node.stats.batch_applied(machine, restored_at.is_some());
    if restored_at.is_some() || !events.iter().all(Event::is_message) {
        node.stats.last_change_index.store(machine.applied_index() + offset, Relaxed);
    }
    node.settings.store_limit.observe_store(machine);
    if !applied.is_simple || node.scripts.has_dropped_scripts(machine) {
        node.scripts.follow(machine);
    }
    node.redelivery.start_settler_if_needed(machine);
    // After the users, so that nobody gets a message or a change that follows a revocation.
    node.pubsub.batch_applied(machine, &mut events, restored_at);
    feed::batch_applied(&node.feed.buffer, applied, events, offset)
}

/// Gives each answer to its connection. Returns the clients whose drivers must be woken.
pub fn answers_ready(node: &Node, answers: Vec<Answered>) -> Vec<Arc<Client>> {
    node.server.probe.note(|| Observation::Answers(answers.clone()));
    match node.blocking.is_empty() {
        true => node.clients.route_answers(answers),
        false => blocking::intercept_answers(node, answers),
    }
}

// ---- Ticks. ----

/// Work on connections that a tick has made due. The ticker must not do it itself.
pub struct Due {
    /// The feeds that must end or report their progress.
    feeds: Vec<ClientId>,
    /// The waiters keep their own list of which waits.
    has_waits: bool,
}

impl Due {
    pub fn is_empty(&self) -> bool {
        self.feeds.is_empty() && !self.has_waits
    }
}

/// The timer has ticked. The server `has_ticked` too, unless it runs in slow motion. Nothing here
/// may wait for long, or heartbeats would be late.
pub fn tick(node: &Node, now: Instant, has_ticked: bool) -> Due {
    readiness::tick(node, has_ticked);
    if !node.server.probe.is_on() {
        if has_ticked {
            sentinel::tick(node);
        }
        rollback::tick(node);
        conditions::tick(node);
        memory::lend_to_log(node);
        memory::pacing::tick(node);
    }
    node.auth.tick();
    node.memory.tick();
    node.stats.tick(now);
    pubsub::tick(node, !node.tracking.is_idle());
    redelivery::tick(node);
    node.blocking.set_pause(redelivery::stopping::pause(node));
    node.server.read(|server| node.settings.store_limit.follow_limits(server.gateway()));
    Due { feeds: feed::tick(node), has_waits: node.blocking.tick(node.health()) }
}

/// Returns the clients whose drivers must be woken.
pub fn serve_due(node: &Node, answers: Vec<Answered>, due: Due) -> Vec<Arc<Client>> {
    node.server.probe.note(|| Observation::Answers(answers.clone()));
    let mut clients = blocking::intercept_answers(node, answers);
    clients.extend(feed::announce(node, due.feeds));
    clients
}

/// The server's health has changed for the worse, or is still bad. The publisher raises this event,
/// because the ticker must not wait for connections. `send` writes a client's last messages.
/// Returns the listeners that must be disconnected, apart from the subscribers.
pub fn health_lost(node: &Node, send: impl FnMut(&Arc<Client>)) -> BTreeSet<ClientId> {
    tracking::health_lost(node, send)
}

// ---- Peers, faults and signals. ----

/// A single request has arrived on the peer port. Returns the answer, or the reason for refusing.
pub fn inquiry_received(
    node: &Node,
    request: inquiry::Request,
    origin: Origin,
) -> Result<Vec<u8>, String> {
    match request.topic {
        // The sender keeps asking, and each inquiry would leave a blocked thread.
        Topic::Bootstrap | Topic::Clients | Topic::Removal if node.faults.is_paused() => {
            Err(inquiry::PAUSED.to_owned())
        }
        Topic::Bootstrap => membership::bootstrap::inquiries::answer(node, &request),
        Topic::Relay => membership::commands::relay::answer(node, &request),
        Topic::Clients => client_list::remote::answer(node, &request),
        Topic::Overload => conditions::answer(node, &request),
        Topic::Removal => redelivery::removal::answer(node, &request),
        Topic::Report => dashboard::answer_peer(node, &request, origin),
    }
}

/// This server leads, and is about to remove `server`. It may wait for a second or two.
pub fn removing(node: &Node, server: ServerId) {
    redelivery::removal::announce(node, server);
}

/// FAULT has done what `sentence` says, to this server or to another.
pub fn fault_injected(node: &Node, sentence: String) {
    node.dashboard.narrate_fault(sentence);
}

/// SIGHUP. Open connections are not affected.
pub fn reload(node: &Node) {
    auth::passwords::default_password::reload(node);
    node.tls.iter().for_each(|credentials| tls::reload(credentials));
}

/// A graceful shutdown begins.
pub fn stopping(node: &Node) {
    node.readiness.stop();
    node.faults.stop();
}

/// Returns a function that says whether a graceful shutdown should wait before it moves any client.
pub fn before_clients_leave(node: &Node) -> impl FnMut() -> bool {
    let has_workers = node.blocking.update(|waiters| waiters.was_used());
    let mut pops = UnsettledPops::once_paused(node, has_workers);
    move || pops.remain(node)
}

/// The server is about to refuse all requests. Returns whether it should wait for clients to leave.
pub fn send_clients_away(node: &Node) -> bool {
    blocking::dismiss_paused(node);
    sentinel::send_away::before_stop(node)
}

/// Returns a function that says whether a graceful shutdown should wait, although all requests are
/// answered.
pub fn before_exit(node: &Node) -> impl FnMut() -> bool {
    let mut pops = UnsettledPops::at_first_check();
    move || pops.remain(node)
}

/// A graceful shutdown has ended with `result`. Returns what the server exits with.
pub fn stopped(node: &Node, result: Result<(), ServeError>) -> Result<(), ServeError> {
    replay::watch::withdraw_record();
    rollback::record(node)?;
    backups::log_archiver::wait_until_archived(node);
    result.inspect(|()| node.membership.store_latest())
}
