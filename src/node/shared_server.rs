//! The one mutex, around the [`Server`].
//!
//! Every thread uses it in the same way: lock, give the server an input, collect the work that the
//! input has created, unlock, and pass that work to other threads over channels. That is
//! [`SharedServer::update`]. No I/O, logging or waiting happens under the mutex, so a slow disk,
//! peer or client delays only the thread that deals with it.
//!
//! # The order of locks
//!
//! - The state machine, then the table of blocked clients or a client connection. The state machine
//!   has a lock, so that the fast path can execute the current batch on another thread.
//! - A link, then this mutex. A thread locks the link before it takes that peer's messages, so they
//!   reach the socket in order.
//! - The state of discovery, then this mutex.
//! - The table of blocked clients, then this mutex, or a client's `probing` and then its
//!   connection.
//! - A client connection, then the change buffer, then the clients' budget. A socket's TLS state,
//!   the polling threads' batch, the ledger of pops and the locks in `node/services/auth` are
//!   innermost.
//!
//! In the tests, [`locks`](crate::locks) panics if any two locks are taken in both orders.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use crossbeam_channel::Sender;

use super::error::{Diverged, ShutdownReason};
use super::ext::dashboard::records::timeline::Timeline;
use super::links::Links;
use super::logging::events::log_event;
use super::notifier::Notifier;
use super::probe::{Observation, Probe};
use super::services::stats::measurements::{CommitTimer, Measurements};
use crate::config::limits::APPLY_BYTES_MAX;
use crate::kv::ReadClock;
use crate::locks::{Mutex, MutexGuard};
use crate::node::clock;
use crate::raft::event::Event;
use crate::raft::types::{Index, ServerId};
use crate::server::apply::Task;
use crate::server::divergence::{Difference, StateHash};
use crate::server::executed::Executed;
use crate::server::gateway::answer::Answered;
use crate::server::{Exclusion, Server};

/// The server behind its mutex, and the channels to the threads that work for it.
pub struct SharedServer {
    id: ServerId,
    state: Mutex<State>,
    started: Instant,
    /// Whether the server has an [`Exclusion`], for threads that do not take the mutex.
    is_excluded: AtomicBool,
    pub channels: Channels,
    /// The counters and histograms about this server. They need no lock.
    pub measurements: Measurements,
    /// The recent events, for the dashboard.
    pub timeline: Arc<Timeline>,
    pub probe: Probe,
}

/// How the worker threads are reached.
pub struct Channels {
    pub log_writer: Notifier,
    /// Wakes each peer's sender.
    pub links: Arc<Links>,
    /// Carries work to the applier. Its capacity is one: only one batch is ever in flight.
    pub applier: Notifier<ApplyBatch>,
    pub snapshotter: Notifier,
    /// Tells the main thread to stop the server.
    pub shutdown: Sender<ShutdownReason>,
}

/// The work that an update has created for other threads.
#[must_use = "the work must be done or dispatched"]
pub struct Outputs {
    /// The log writer has something to write, or must reserve disk space.
    pub write: bool,
    /// These peers have messages waiting.
    pub send: Vec<ServerId>,
    pub apply: Option<ApplyBatch>,
    pub snapshot: bool,
}

/// What the applier is given at once.
#[derive(Debug, Default)]
pub struct ApplyBatch {
    /// Committed entries and confirmed reads, to be executed in this order.
    pub tasks: Vec<Task>,
    /// Answers that need no execution: refusals and timeouts.
    pub answers: Vec<Answered>,
    /// The time at which the queries execute.
    pub clock: ReadClock,
    /// The log has been compacted up to this index.
    pub compacted_index: Index,
}

struct State {
    server: Box<Server>,
    /// An [`ApplyBatch`] is in flight. Further entries wait in the log, so they are applied in
    /// order, and a slow state machine shows up as apply lag in the core.
    is_applying: bool,
    /// The state machine is known to be wrong, and the process is about to exit.
    has_diverged: bool,
    /// When the current input has locked the server.
    locked_at: Instant,
    /// Until this time, the server's clock is up to date.
    next_millisecond: Instant,
    /// The difference between the two clocks, as last reported to the server.
    wall_minus_monotonic_ms: Option<i64>,
    commit_timer: CommitTimer,
}

impl SharedServer {
    /// Puts `server` behind the mutex.
    pub fn new(server: Server, channels: Channels) -> SharedServer {
        let id = server.raft().id();
        let started = clock::now();
        let timeline = Arc::new(Timeline::new(id)); // ext::dashboard
        timeline.record_start(server.raft());
        let state = State {
            server: Box::new(server),
            is_applying: false,
            has_diverged: false,
            locked_at: started,
            next_millisecond: started,
            wall_minus_monotonic_ms: None,
            commit_timer: CommitTimer::default(),
        };
        let state = Mutex::new(state);
        let is_excluded = AtomicBool::new(false);
        let measurements = Default::default();
        let probe = Default::default();
        SharedServer { id, state, is_excluded, started, channels, measurements, timeline, probe }
    }

    /// Gives the server an input and passes the resulting work to the other threads.
    pub fn update<R>(&self, input: impl FnOnce(&mut Server) -> R) -> R {
        let (result, outputs) = self.update_and_collect(input);
        self.dispatch(outputs);
        result
    }

    /// Like [`update`](Self::update), but leaves the resulting work to the caller.
    pub fn update_and_collect<R>(&self, input: impl FnOnce(&mut Server) -> R) -> (R, Outputs) {
        let mut state = self.lock();
        let result = input(&mut state.server);
        (result, self.unlock(state))
    }

    /// Passes work to the threads that do it. Never blocks.
    pub fn dispatch(&self, outputs: Outputs) {
        if outputs.write {
            self.channels.log_writer.notify();
        }
        for link in outputs.send.iter().filter_map(|peer| self.channels.links.get(*peer)) {
            link.notify_sender();
        }
        if let Some(batch) = outputs.apply {
            self.channels.applier.try_send(batch).expect("only one batch is in flight");
        }
        if outputs.snapshot {
            self.channels.snapshotter.notify();
        }
    }

    pub fn read<R>(&self, query: impl FnOnce(&Server) -> R) -> R {
        query(&self.state.lock().server)
    }

    /// Like [`read`](Self::read), but gives up if the mutex is not free in time.
    pub fn try_read<R>(&self, timeout: Duration, query: impl FnOnce(&Server) -> R) -> Option<R> {
        self.state.try_lock_for(timeout).map(|state| query(&state.server))
    }

    /// Why the server turns its clients away. Takes the mutex only if it does.
    pub fn exclusion(&self) -> Option<Exclusion> {
        self.is_excluded.load(Relaxed).then(|| self.read(Server::exclusion))?
    }

    /// Takes an output (`take_write`, `take_outgoing`). That creates no work for other threads, so
    /// none is woken.
    pub fn take<R>(&self, output: impl FnOnce(&mut Server) -> R) -> R {
        output(&mut self.state.lock().server)
    }

    /// Exchanges the server for the one that the simulator lends.
    pub fn swap(&self, lent: &mut Box<Server>) {
        std::mem::swap(&mut self.state.lock().server, lent);
    }

    /// Advances the server's timers by one tick. Returns the refusals and timeouts that would
    /// otherwise have to wait for a busy applier.
    pub fn tick(&self) -> Vec<Answered> {
        let mut state = self.lock();
        self.report_wall_clock(&mut state);
        state.server.tick(self.elapsed_ms(clock::now()));
        let answers = state.take_answers_behind_batch();
        self.dispatch(self.unlock(state));
        answers
    }

    /// The result of [`tick`](Self::tick), for a caller that has ticked the server itself.
    pub fn take_answers_behind_batch(&self) -> Vec<Answered> {
        self.state.lock().take_answers_behind_batch()
    }

    /// Reports executed tasks of the current [`ApplyBatch`], and the memory of the store if they
    /// have changed it. `is_last` completes the batch. Returns the answers for clients, and the
    /// clock for the remaining tasks.
    pub(crate) fn report_executed(
        &self,
        executed: Executed,
        memory_bytes: Option<u64>,
        is_last: bool,
    ) -> (Vec<Answered>, ReadClock) {
        let mut state = self.lock();
        if let Some(bytes) = memory_bytes {
            state.server.observe_store_memory(bytes);
        }
        state.server.report_executed(executed);
        // ext::divergence: a hash that was just reported may prove these very answers wrong.
        let difference = state.take_difference();
        let result = (state.take_answers(), state.server.read_clock());
        state.is_applying = !is_last;
        self.dispatch(self.unlock(state));
        difference.into_iter().for_each(|difference| self.report_difference(difference));
        result
    }

    /// Locks the server and sets its clocks.
    fn lock(&self) -> MutexGuard<'_, State> {
        let mut state = self.state.lock();
        // The clock is read after locking: the process may be paused while it waits for the lock.
        state.locked_at = clock::now();
        if state.locked_at >= state.next_millisecond {
            let now_ms = self.elapsed_ms(state.locked_at);
            state.next_millisecond = self.started + Duration::from_millis(now_ms + 1);
            state.server.set_time(now_ms);
            // Rounding alone moves the clocks 1 ms apart.
            let difference_ms = unix_ms().cast_signed() - now_ms.cast_signed();
            if state.wall_minus_monotonic_ms.is_none_or(|it| it.abs_diff(difference_ms) > 1) {
                self.report_wall_clock(&mut state); // ext::time
            }
        }
        state
    }

    /// Collects the work that an input has created, and unlocks the server.
    fn unlock(&self, mut state: MutexGuard<'_, State>) -> Outputs {
        let difference = state.take_difference(); // ext::divergence
        let apply = state.take_apply_batch(); // first: it can create messages
        let send = state.server.peers_with_messages();
        let raft = state.server.raft();
        let write = raft.has_write() || raft.wants_more_space();
        let snapshot = raft.has_snapshot_work();
        let events = state.server.take_events();

        let State { server, commit_timer: timer, locked_at, .. } = &mut *state;
        let has_news = difference.is_some()
            || server.may_have_trouble()
            || self.is_excluded.load(Relaxed)
            || events.iter().any(|event| self.is_of_interest(event));
        if has_news || timer.is_running || timer.last_index != server.raft().log().last_index() {
            timer.observe(server.raft(), *locked_at, &self.measurements);
        }
        if has_news {
            self.unlock_and_report(state, &events, difference);
        }
        Outputs { write, send, apply, snapshot }
    }

    /// Commits come with every write, and interest only the dashboard and the most verbose log.
    fn is_of_interest(&self, event: &Event) -> bool {
        !matches!(event, Event::Committed { .. })
            || self.timeline.is_watched.load(Relaxed)
            || self.probe.is_on()
            || log::max_level() == log::LevelFilter::Trace
    }

    fn elapsed_ms(&self, now: Instant) -> u64 {
        let elapsed = now.saturating_duration_since(self.started);
        elapsed.as_secs() * 1000 + u64::from(elapsed.subsec_millis())
    }

    /// A pause between reading the two clocks would look like a step of the wall clock, so such a
    /// reading is dropped.
    fn report_wall_clock(&self, state: &mut State) {
        let before_ms = self.elapsed_ms(clock::now());
        let unix_ms = unix_ms();
        state.wall_minus_monotonic_ms = None;
        if self.elapsed_ms(clock::now()).saturating_sub(before_ms) <= 1 {
            state.server.set_time(before_ms);
            state.server.set_time_of_day(unix_ms);
            state.wall_minus_monotonic_ms = unix_ms.checked_signed_diff(before_ms);
        }
    }

    /// Passes what an input has caused to the log, the metrics and the dashboard.
    #[cold]
    fn unlock_and_report(
        &self,
        state: MutexGuard<'_, State>,
        events: &[Event],
        difference: Option<Difference>,
    ) {
        let moment = self.timeline.moment_of(events, state.server.raft());
        self.is_excluded.store(state.server.exclusion().is_some(), Relaxed);
        drop(state);
        difference.into_iter().for_each(|difference| self.report_difference(difference));
        if self.probe.is_on() {
            return self.probe.note(|| Observation::Events(events.to_vec()));
        }
        let is_anyone_stopping = || self.channels.links.is_anyone_stopping();
        events.iter().for_each(|event| log_event(self.id, event, &is_anyone_stopping));
        events.iter().for_each(|event| self.measurements.count(event));
        moment.into_iter().for_each(|moment| self.timeline.record(events, moment));
    }

    fn report_difference(&self, difference: Difference) {
        self.probe.note(|| Observation::Difference);
        match difference {
            Difference::Ours { at: StateHash { index, hash: ours }, theirs } => {
                let diverged = Diverged { index, ours, theirs };
                let reason = ShutdownReason::Diverged(diverged);
                let _already_stopping = self.channels.shutdown.try_send(reason);
            }
            Difference::Theirs { server, at: StateHash { index, hash }, theirs } => log::error!(
                "the state of {server} differs from ours: at index {index} its hash is \
                 {theirs:016x}, ours {hash:016x}; it takes a third server to decide which is wrong"
            ),
        }
    }
}

pub fn unix_ms() -> u64 {
    if let Some(reading) = clock::SIMULATED.get() {
        return reading.unix_ms;
    }
    let since_epoch = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    u64::try_from(since_epoch.as_millis()).unwrap_or(0)
}

impl State {
    fn take_apply_batch(&mut self) -> Option<ApplyBatch> {
        if self.is_applying {
            return None;
        }
        let has_tasks = self.server.has_tasks();
        let tasks =
            if has_tasks { self.server.take_apply_tasks(APPLY_BYTES_MAX) } else { Vec::new() };
        let answers = self.take_answers();
        self.is_applying = !tasks.is_empty() || !answers.is_empty();
        self.is_applying.then(|| ApplyBatch {
            tasks,
            answers,
            clock: self.server.read_clock(),
            compacted_index: self.server.raft().log().base().index,
        })
    }

    fn take_answers_behind_batch(&mut self) -> Vec<Answered> {
        if self.is_applying { self.take_answers() } else { Vec::new() }
    }

    /// A server whose state is wrong answers no client.
    fn take_answers(&mut self) -> Vec<Answered> {
        let answers = self.server.drain_answers();
        if self.has_diverged { Vec::new() } else { answers }
    }

    fn take_difference(&mut self) -> Option<Difference> {
        let difference = self.server.may_have_trouble().then(|| self.server.take_difference())?;
        self.has_diverged |= matches!(difference, Some(Difference::Ours { .. }));
        difference
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kv::request::{Action, Command as Write, Cost, Proposal, Query, Statement};
    use crate::node::testing::{Harness, leader_of_one};
    use crate::raft::types::Command;
    use crate::server::gateway::message::{MessageBatch, PeerMessage};
    use crate::server::gateway::{ClientId, Request, RequestKind, Slot};

    /// Submits a write that the gateway refuses at once.
    fn submit_oversized_write(server: &mut Server) {
        let kind = RequestKind::Write(Command::from(&[0; 20_000][..]));
        let write = Request { kind, cost: Cost::default() };
        server.submit_requests([(ClientId(1), Slot(0), write)]);
    }

    /// M15: nothing is sent under the lock, or a slow client would stop the whole server.
    #[test]
    fn answers_are_handed_out_after_the_lock_is_released() {
        let harness = Harness::follower_of_three();
        let ((), outputs) = harness.server.update_and_collect(submit_oversized_write);
        assert_eq!(outputs.apply.expect("the refusal").answers.len(), 1);
        assert!(!harness.server.state.is_locked());
    }

    #[test]
    fn only_one_apply_batch_is_in_flight() {
        let harness = Harness::new(leader_of_one());
        let count = Statement::in_first(Action::Query(Query::Count));
        let read = |id| [(ClientId(id), Slot(0), Request::stale_read(count.clone()))];
        harness.server.update(|server| server.submit_requests(read(1)));
        harness.batches.receive(Some(Instant::now())).expect("the first batch");
        harness.server.update(|server| server.submit_requests(read(2)));
        harness.server.report_executed(Executed::default(), None, false);
        assert!(!harness.batches.is_pending(), "the first batch is not complete");
        harness.server.report_executed(Executed::default(), None, true);
        assert_eq!(
            harness.batches.receive(Some(Instant::now())).expect("the second batch").tasks.len(),
            1
        );
    }

    #[test]
    fn a_busy_applier_delays_a_refusal_by_at_most_one_tick() {
        let harness = Harness::follower_of_three();
        harness.server.update(submit_oversized_write); // this batch is never completed
        harness.server.update(submit_oversized_write);
        assert_eq!(harness.server.tick().len(), 1);
    }

    /// Our hash is 1 and the peers report theirs. Returns whether a client is still answered, and
    /// whether the server is told to stop.
    fn after_comparing_hashes(peer_hashes: [u64; 2]) -> (bool, bool) {
        let harness = Harness::follower_of_three();
        harness.server.update(|server| {
            let index = Index(256);
            let hash = Some(StateHash { index, hash: 1 });
            server.report_executed(Executed { hash, ..Executed::default() });
            submit_oversized_write(server);
            for (peer, hash) in [2, 3].into_iter().zip(peer_hashes) {
                let gateway = vec![PeerMessage::StateHash { index, hash }];
                server.receive(ServerId(peer), MessageBatch { gateway, raft: Vec::new() });
            }
        });
        harness.server.update(submit_oversized_write);
        (harness.batches.receive(Some(Instant::now())).is_some(), !harness.shutdown.is_empty())
    }

    #[test]
    fn a_diverged_server_answers_no_client() {
        assert_eq!(after_comparing_hashes([1, 1]), (true, false));
        assert_eq!(after_comparing_hashes([2, 3]), (true, false), "no majority disagrees");
        assert_eq!(after_comparing_hashes([2, 2]), (false, true));
    }

    /// A leader with a full disk retries a pending write at every input. That must not keep waking
    /// the log writer.
    #[test]
    fn the_log_writer_sleeps_while_the_disk_is_full() {
        let harness = Harness::new(leader_of_one());
        let write = Write::Increment { key: b"n".to_vec().into(), delta: 1 };
        let write =
            Request::write(&Proposal::Single(Statement::in_first(Action::Command(write))), 0);
        harness.server.update(|server| server.set_free_space(0));
        harness.server.update(|server| server.submit_requests([(ClientId(1), Slot(0), write)]));
        let mut wakeups = 0;
        // What the log writer does when it cannot reserve any space.
        while harness.log_writer.wait_timeout(Duration::ZERO) {
            assert!(harness.server.take(|server| server.take_write(usize::MAX)).is_none());
            if harness.server.read(|server| server.raft().wants_more_space()) {
                harness.server.update(|server| server.set_free_space(0));
            }
            wakeups += 1;
            assert!(wakeups < 5, "the log writer wakes itself");
        }
    }
}
