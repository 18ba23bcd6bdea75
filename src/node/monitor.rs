//! The one mutex. Every thread that touches the server's state does so through a method of
//! [`Monitor`]. Under the mutex there is no I/O, no logging and no waiting (except FAULT PAUSE,
//! with which a teacher asks for it).
//!
//! A thread that leaves the mutex carries out what its input made possible, so that little waits
//! for a wake-up: it delivers the answers that became known, it *takes and sends* to every peer
//! whose link is idle, and it executes small tasks. On the path of a single write that saves a
//! hand-over between threads (about 25 µs each) at the leader's proposal, the follower's
//! acknowledgement, and when the leader learns that the write is committed.
//!
//! # Who may send to a peer
//!
//! At most one thread at a time has the *right to send* to a peer; a link is idle when no thread
//! has it. Rights are taken and given back under the mutex, and before a thread gives one back, it
//! looks whether more has become due. So a thread that finds messages due and the link not idle
//! need not do or ring anything: the holder will see them. The holder is either a *passing thread*,
//! on its way out of the mutex, which never blocks, or the link's own worker, which may: it
//! connects, reads parts of snapshots from the disk, and sends what a full socket did not take.
//!
//! # Who applies
//!
//! The same rule, with the state machine in place of a right: it rests behind the mutex while there
//! is nothing to apply. Who takes it out executes the tasks, or hands it to the thread `applier`
//! (see `applier`) or to `client-read` (see `tray`).
//!
//! # What time it is
//!
//! A thread that enters with an input first tells the server the ticks that have passed. So the
//! ticker can sleep until a tick may do something (see `ticker`).

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use crossbeam_channel::Sender;
use parking_lot::{Condvar, Mutex, MutexGuard};

use crate::gateway::{Answered, ClientId, Request, Slot};
use crate::raft::durability::Write;
use crate::raft::event::Event;
use crate::raft::types::ServerId;
use crate::server::divergence::Difference;
use crate::server::{Messages, Server};

use super::applier::{Applier, Mailbox};
use super::doorbell::Button;
use super::forwards::Forwards;
use super::links::Links;
use super::ticker::Ticks;
use super::tray::Tray;

/// How often in a row a passing thread sends to the same peers before it leaves the rest to their
/// workers.
const SENDS_MAX: usize = 4;

/// The server's state behind its mutex, and the bells of its workers.
pub struct Monitor {
    state: Mutex<State>,
    started: Instant,
    /// Wakes the ticker.
    alarm: Condvar,
    /// How many forwarded writes wait for the next round.
    forwarded: AtomicUsize,
    workers: Workers,
    links: Arc<Links>,
    deliver: Arc<dyn Deliver>,
}

/// How to wake the server's workers.
pub struct Workers {
    /// Rung for writes to the log.
    pub log_writer: Button,
    /// Takes tasks to be applied.
    pub applier: Mailbox,
    /// Takes answers from the applier, if nothing else is being sent there.
    pub replier: Sender<Vec<Answered>>,
    /// Takes tasks that `client-read` is to execute.
    pub tray: Tray,
    /// Rung for snapshots.
    pub snapshotter: Button,
}

/// Takes answers for clients, and what the server has to report.
pub trait Deliver: Send + Sync {
    /// Answers for clients, in the order in which they became known.
    fn answers(&self, answers: Vec<Answered>);
    /// What happened in the core.
    fn events(&self, events: Vec<Event>);
    /// Our state differs from another server's.
    fn difference(&self, difference: Difference);
}

/// What a peer's messages have led to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Heard {
    /// Other threads here have something to do now.
    pub others_have_work: bool,
    /// The first forwarded writes wait for the next round: `client-read` must be woken.
    pub calls_for_a_round: bool,
    /// The state machine lies in the tray: `client-read` must be woken.
    pub has_filled_tray: bool,
}

struct State {
    server: Server,
    /// Whether the log writer waits at its bell. Only then must others ring: while it is at work
    /// (under load always) it looks for more itself before it waits.
    log_writer_waits: bool,
    /// The state machine, while there is nothing to apply.
    applier: Option<Box<Applier>>,
    /// The peers to which no thread has the right to send. Until it is first given back, the link's
    /// worker has it.
    idle: BTreeSet<ServerId>,
    /// Writes that peers forward, until the next round.
    forwards: Forwards,
    /// The ticks that the server has been told.
    ticks: Ticks,
    /// Our state is wrong, and the process about to end.
    is_wrong: bool,
}

impl State {
    /// Takes the state machine, if it rests and there are tasks for it.
    fn take_applier(&mut self) -> Option<Box<Applier>> {
        if !self.server.has_tasks() {
            return None;
        }
        let mut applier = self.applier.take()?;
        if applier.take_tasks(&mut self.server) {
            return Some(applier);
        }
        self.applier = Some(applier);
        None
    }
}

impl Monitor {
    /// Puts `server` behind the mutex. All workers start awake, and the worker of each link has the
    /// right to send; the state machine comes with the first `apply`.
    pub fn new(
        server: Server,
        tick: Duration,
        workers: Workers,
        links: Arc<Links>,
        deliver: Arc<dyn Deliver>,
    ) -> Monitor {
        let (idle, forwards, ticks) = (BTreeSet::new(), Forwards::default(), Ticks::new(tick));
        let (log_writer_waits, applier, is_wrong) = (false, None, false);
        let state = State { server, log_writer_waits, applier, idle, forwards, ticks, is_wrong };
        let (state, alarm, started) = (Mutex::new(state), Condvar::new(), Instant::now());
        let forwarded = AtomicUsize::new(0);
        Monitor { state, started, alarm, forwarded, workers, links, deliver }
    }

    /// Enters, calls `act` with the server, leaves, and does what that made possible.
    pub fn with<R>(&self, act: impl FnOnce(&mut Server) -> R) -> R {
        let mut state = self.enter();
        let result = act(&mut state.server);
        self.leave(state);
        result
    }

    /// For the thread that reads from a peer: gives the server its messages, except writes that are
    /// to enter with the next round (see `forwards`).
    pub fn step(&self, from: ServerId, incoming: Messages) -> Heard {
        let mut state = self.enter();
        let State { server, forwards, .. } = &mut *state;
        let waited = forwards.writes();
        forwards.step(server, from, incoming);
        let calls_for_a_round = waited == 0 && forwards.writes() > 0;
        self.forwarded.store(forwards.writes(), Ordering::Relaxed);
        let raft = server.raft();
        let others_have_work = raft.is_leader() || raft.durable().index() < raft.log().last_index();
        let (answers, applier) = self.leave_unanswered(state);
        self.answer(answers);
        let offered = applier.map(|applier| self.workers.tray.offer(applier));
        let has_filled_tray = matches!(offered, Some(Ok(())));
        if let Some(Err(applier)) = offered {
            self.apply_passing(applier);
        }
        Heard { others_have_work, calls_for_a_round, has_filled_tray }
    }

    /// Where the state machine waits for `client-read`.
    pub fn tray(&self) -> &Tray {
        &self.workers.tray
    }

    /// For `client-read`: executes and answers the GETs in the tray, if there are any.
    pub fn empty_tray(&self) {
        if let Some(applier) = self.workers.tray.take() {
            self.answer_gets(applier);
        }
    }

    /// The same, and the tray takes nothing more until it is opened.
    pub fn close_tray(&self) {
        if let Some(applier) = self.workers.tray.close() {
            self.answer_gets(applier);
        }
    }

    fn answer_gets(&self, mut applier: Box<Applier>) {
        applier.execute_gets();
        self.finish_passing(applier);
    }

    /// How many writes of other servers' clients wait for the next round.
    pub fn forwarded(&self) -> usize {
        self.forwarded.load(Ordering::Relaxed)
    }

    /// Enters with a round, and with the writes that peers have forwarded. Empties `requests`.
    pub fn submit(&self, requests: &mut Vec<(ClientId, Slot, Request)>) {
        let writes = |(_, _, request): &&_| matches!(request, Request::Write(_));
        let own_writes = requests.iter().filter(writes).count();
        let mut state = self.enter();
        let State { server, forwards, .. } = &mut *state;
        server.submit(requests.drain(..));
        forwards.enter(server, own_writes);
        self.forwarded.store(0, Ordering::Relaxed);
        self.leave(state);
    }

    /// For the log writer: takes a write. If there is none, notes that the log writer is about to
    /// wait at its bell.
    pub fn take_write_or_wait(&self, bytes_max: usize) -> Option<Write> {
        let mut state = self.enter();
        let write = state.server.take_write(bytes_max);
        state.log_writer_waits = write.is_none();
        self.leave(state);
        write
    }

    /// For the ticker: tells the ticks that have passed, and sleeps until one may do something.
    pub fn tick_and_sleep(&self) {
        let mut state = self.enter();
        let State { server, ticks, .. } = &mut *state;
        ticks.set_alarm(server.ticks_until_due(ticks.tick_ms()));
        self.leave(state);
        let mut state = self.state.lock();
        let sleep = state.ticks.until_alarm(self.now_ms());
        if !sleep.is_zero() {
            self.alarm.wait_for(&mut state, sleep);
        }
    }

    /// For the thread that has the state machine: executes its tasks and those that become due
    /// meanwhile, and puts it back.
    pub fn apply(&self, mut applier: Box<Applier>) {
        loop {
            if applier.can_wait() {
                thread::yield_now();
            }
            applier.execute();
            let mut state = self.enter();
            applier.tell(&mut state.server);
            if !applier.take_tasks(&mut state.server) {
                state.applier = Some(applier);
                return self.leave(state);
            }
            let (answers, _) = self.leave_unanswered(state);
            // To send them takes longer than to find them: the thread `replier` does it if it can.
            if !answers.is_empty()
                && let Err(busy) = self.workers.replier.try_send(answers)
            {
                self.answer(busy.into_inner());
            }
        }
    }

    /// The body of the thread `applier`: gets the state machine whenever there is too much to do
    /// for a passing thread.
    pub fn apply_what_is_left(&self) {
        loop {
            self.apply(self.workers.applier.take());
        }
    }

    /// As `apply`, for a passing thread that has done all else: it hands over what is too much for
    /// it.
    fn apply_passing(&self, mut applier: Box<Applier>) {
        if !applier.is_quickly_done() {
            return self.workers.applier.put(applier);
        }
        applier.execute_passing();
        self.finish_passing(applier);
    }

    /// Reports the tasks that a passing thread has executed, and sends their answers. If there are
    /// more, the thread `applier` gets the state machine first.
    fn finish_passing(&self, mut applier: Box<Applier>) {
        let mut state = self.enter();
        applier.tell(&mut state.server);
        if !applier.take_tasks(&mut state.server) {
            state.applier = Some(applier);
            return self.leave(state);
        }
        let (answers, _) = self.leave_unanswered(state);
        self.workers.applier.put(applier);
        self.answer(answers);
    }

    fn enter(&self) -> MutexGuard<'_, State> {
        let mut guard = self.state.lock();
        let now_ms = self.now_ms();
        let State { server, ticks, .. } = &mut *guard;
        server.set_time(now_ms);
        for _ in 0..ticks.take(now_ms) {
            server.tick(now_ms);
        }
        guard
    }

    /// The monotonic clock, in milliseconds since the start. Read under the lock: the process may
    /// be paused while a thread waits for the lock.
    fn now_ms(&self) -> u64 {
        u64::try_from(self.started.elapsed().as_millis()).unwrap_or(u64::MAX)
    }

    /// Looks without changing anything.
    pub fn look<R>(&self, ask: impl FnOnce(&Server) -> R) -> R {
        ask(&self.state.lock().server)
    }

    /// For a link's worker, which has the right to send: the messages due, or `None` after
    /// returning the right.
    pub fn take_messages_or_release(&self, to: ServerId) -> Option<Messages> {
        let mut state = self.state.lock();
        if state.server.has_messages(to) {
            let outgoing = state.server.take_messages(to);
            self.leave(state);
            return Some(outgoing);
        }
        state.idle.insert(to);
        None
    }

    /// For a link's worker: takes the right to send if no thread has it.
    pub fn try_acquire(&self, to: ServerId) -> bool {
        self.state.lock().idle.remove(&to)
    }

    /// Takes what `state.server` now wants done, unlocks, and does it: it sets our disk to work,
    /// then the peers' disks, then answers clients, and at last executes tasks itself.
    fn leave(&self, state: MutexGuard<'_, State>) {
        let (answers, applier) = self.leave_unanswered(state);
        self.answer(answers);
        if let Some(applier) = applier {
            self.apply_passing(applier);
        }
    }

    fn answer(&self, answers: Vec<Answered>) {
        if !answers.is_empty() {
            self.deliver.answers(answers);
        }
    }

    /// As `leave`, but returns the answers for clients, and the state machine if there are tasks
    /// for it and no thread has it.
    fn leave_unanswered(
        &self,
        mut state: MutexGuard<'_, State>,
    ) -> (Vec<Answered>, Option<Box<Applier>>) {
        // Before the messages: taking tasks can add messages.
        let applier = state.take_applier();
        let work = state.server.work();
        let wants_log_writer = work.write || state.server.raft().asks_for_room();
        let ring_log_writer = wants_log_writer && std::mem::take(&mut state.log_writer_waits);
        let (mut outgoing, mut for_workers) = (Vec::new(), Vec::new());
        for peer in work.send {
            if state.idle.remove(&peer) {
                if state.server.raft().has_snapshot_part(peer) {
                    for_workers.push(peer); // it is read from disk, which blocks
                } else {
                    outgoing.push((peer, state.server.take_messages(peer)));
                }
            }
        }
        let mut answers = if work.answers { state.server.take_answers() } else { Vec::new() };
        let events = state.server.take_events();
        let difference = state.server.take_difference();
        state.is_wrong |= matches!(difference, Some(Difference::Ours { .. }));
        if state.is_wrong {
            answers.clear(); // a server whose state is wrong answers no client
        }
        let State { server, ticks, .. } = &mut *state;
        let wake_ticker = ticks.set_alarm_earlier(|tick_ms| server.ticks_until_due(tick_ms));
        drop(state);

        if !events.is_empty() {
            self.deliver.events(events); // before an answer to our messages makes more of them
        }
        if ring_log_writer {
            self.workers.log_writer.ring();
        }
        for peer in for_workers {
            self.links.leave_to_worker(peer);
        }
        self.send(outgoing);
        if work.snapshot {
            self.workers.snapshotter.ring();
        }
        if wake_ticker {
            self.alarm.notify_one();
        }
        if let Some(difference) = difference {
            self.deliver.difference(difference);
        }
        (answers, applier)
    }

    /// With the rights to send to these peers: sends without blocking, looks whether more has
    /// become due, and so on. Each right is given back when nothing is due, or left to the link's
    /// worker: if the link is down or full, if the disk must be read, or after `SENDS_MAX` sends.
    fn send(&self, mut outgoing: Vec<(ServerId, Messages)>) {
        for sends in 1.. {
            outgoing.retain_mut(|(peer, due)| self.links.send(*peer, std::mem::take(due)));
            if outgoing.is_empty() {
                return;
            }
            let mut state = self.state.lock();
            let mut for_workers = Vec::new();
            outgoing.retain_mut(|(peer, messages)| {
                if sends == SENDS_MAX || state.server.raft().has_snapshot_part(*peer) {
                    for_workers.push(*peer);
                    return false;
                }
                if !state.server.has_messages(*peer) {
                    state.idle.insert(*peer);
                    return false;
                }
                *messages = state.server.take_messages(*peer);
                true
            });
            drop(state);
            for peer in for_workers {
                self.links.leave_to_worker(peer);
            }
        }
    }
}

#[cfg(test)]
pub(super) mod testing {
    use crossbeam_channel::bounded;

    use super::*;

    use crate::gateway;
    use crate::node::doorbell::doorbell;
    use crate::raft::quorum::Membership;
    use crate::raft::{self, Recovered};

    /// Drops all that is delivered.
    pub struct Nobody;

    impl Deliver for Nobody {
        fn answers(&self, _: Vec<Answered>) {}
        fn events(&self, _: Vec<Event>) {}
        fn difference(&self, _: Difference) {}
    }

    /// Server `id` of this many, with what it found on its disk.
    pub fn server(id: u32, of: u32, recovered: Recovered) -> Server {
        server_with(id, of, recovered, raft::SnapshotOptions::NEVER)
    }

    /// The same, which takes snapshots of itself.
    pub fn server_with(
        id: u32,
        of: u32,
        recovered: Recovered,
        snapshots: raft::SnapshotOptions,
    ) -> Server {
        let raft_options = raft::Options {
            heartbeat_ticks: 2,
            election_min_ticks: 10,
            election_max_ticks: 20,
            append_bytes_max: 1000,
            window_bytes_max: 1000,
            quick_commits: u32::MAX,
            backlog_bytes_max: 100_000,
            snapshots,
        };
        let gateway_options = gateway::Options {
            pending_bytes_max: 20_000,
            deadline_ticks: 500,
            resend_ticks: 20,
            backoff_ticks: 2,
            forward_bytes_max: 1000,
            store_bytes_max: u64::MAX,
        };
        let membership = Membership::new((1..=of).map(ServerId));
        Server::new(ServerId(id), membership, raft_options, gateway_options, recovered, 1, 1)
    }

    impl Monitor {
        /// Of a server without workers, whose links to these peers are down.
        pub fn around(server: Server, peers: &[u32], deliver: Arc<dyn Deliver>) -> Monitor {
            Monitor::around_with(server, Duration::from_millis(10), peers, deliver)
        }

        /// The same, with ticks of another length.
        pub fn around_with(
            server: Server,
            tick: Duration,
            peers: &[u32],
            deliver: Arc<dyn Deliver>,
        ) -> Monitor {
            let workers = Workers {
                log_writer: doorbell().0,
                applier: Mailbox::default(),
                replier: bounded(0).0,
                tray: Tray::new(1),
                snapshotter: doorbell().0,
            };
            let links = Arc::new(Links::new(Arc::default()));
            peers.iter().for_each(|peer| links.add(ServerId(*peer), doorbell().0));
            Monitor::new(server, tick, workers, links, deliver)
        }

        /// Of a server of three that hears no other, so that requests stay pending.
        pub fn of_three(deliver: Arc<dyn Deliver>) -> Monitor {
            Monitor::around(server(1, 3, Recovered::default()), &[], deliver)
        }
    }
}

#[cfg(test)]
mod tests {
    use crossbeam_channel::bounded;

    use super::testing::{Nobody, server};
    use super::*;

    use crate::gateway::message::GatewayMessage;
    use crate::kv::StateMachine;
    use crate::kv::command::Query;
    use crate::node::doorbell::doorbell;
    use crate::node::history::History;
    use crate::node::snapshotter::SharedShelf;
    use crate::raft::Recovered;
    use crate::raft::types::{Command, EntryId, HardState, Index, SnapshotId, Stamp, Term};
    use crate::server::StoreFacts;
    use crate::server::divergence::StateHash;

    /// What was delivered, in its order.
    #[derive(Default)]
    struct Heard(Mutex<Vec<&'static str>>);

    impl Deliver for Heard {
        fn answers(&self, _: Vec<Answered>) {
            self.0.lock().push("answers");
        }
        fn events(&self, _: Vec<Event>) {}
        fn difference(&self, _: Difference) {
            self.0.lock().push("difference");
        }
    }

    /// Checks at each delivery that the lock is free.
    #[derive(Default)]
    struct Unlocked {
        monitor: std::sync::OnceLock<std::sync::Weak<Monitor>>,
        answers: std::sync::atomic::AtomicUsize,
    }

    impl Deliver for Unlocked {
        fn answers(&self, answers: Vec<Answered>) {
            let monitor = self.monitor.get().and_then(std::sync::Weak::upgrade);
            let is_free = monitor.expect("it is there").state.try_lock().is_some();
            assert!(is_free, "a client that reads slowly would stop the whole server");
            self.answers.fetch_add(answers.len(), std::sync::atomic::Ordering::Relaxed);
        }
        fn events(&self, _: Vec<Event>) {}
        fn difference(&self, _: Difference) {}
    }

    /// L15: nothing is sent under the lock.
    #[test]
    fn answers_leave_without_the_lock() {
        let unlocked = Arc::new(Unlocked::default());
        let monitor = Arc::new(Monitor::of_three(unlocked.clone()));
        unlocked.monitor.set(Arc::downgrade(&monitor)).expect("once");
        monitor.with(ask_too_much);
        assert_eq!(unlocked.answers.load(std::sync::atomic::Ordering::Relaxed), 1);
    }

    /// Submits a write that is refused at once, with the others' hashes; then submits it again.
    fn asked_and_told(others: [u64; 2]) -> Vec<&'static str> {
        let heard = Arc::new(Heard::default());
        let monitor = Monitor::of_three(heard.clone());
        monitor.with(|server| {
            let (index, hash) = (Index(256), 1);
            server.finished(Vec::new(), StoreFacts::default(), Some(StateHash { index, hash }));
            ask_too_much(server);
            for (peer, hash) in [2, 3].into_iter().zip(others) {
                let gateway = vec![GatewayMessage::StateHash { index, hash }];
                server.step(ServerId(peer), Messages { gateway, ..Messages::default() });
            }
        });
        monitor.with(ask_too_much);
        std::mem::take(&mut *heard.0.lock())
    }

    /// Submits a write that is refused at once.
    fn ask_too_much(server: &mut Server) {
        let too_much = Request::Write(Command::from(&[0; 20_000][..]));
        server.submit([(ClientId(1), Slot(0), too_much)]);
    }

    #[test]
    fn a_server_whose_state_is_wrong_answers_nobody() {
        assert_eq!(asked_and_told([1, 1]), ["answers", "answers"]);
        assert_eq!(asked_and_told([2, 3]), ["difference", "answers", "answers"], "who is wrong?");
        assert_eq!(asked_and_told([2, 2]), ["difference"]);
    }

    /// The client of each answer, in order.
    #[derive(Default)]
    struct Answers(Mutex<Vec<ClientId>>);

    impl Deliver for Answers {
        fn answers(&self, answers: Vec<Answered>) {
            self.0.lock().extend(answers.into_iter().map(|answered| answered.client));
        }
        fn events(&self, _: Vec<Event>) {}
        fn difference(&self, _: Difference) {}
    }

    /// Gives a server that is alone its state machine, and time until it leads.
    fn lead(monitor: &Monitor) {
        let history = Arc::new(History::new(0, 1000));
        let shelf = SharedShelf::new(doorbell().0);
        monitor.apply(Box::new(Applier::new(StateMachine::default(), history, 1000, shelf)));
        for now_ms in 1..1000 {
            monitor.with(|server| {
                server.tick(now_ms);
                while let Some(write) = server.take_write(usize::MAX) {
                    server.persisted(write.ticket);
                }
            });
        }
    }

    /// Most of a read is to send its answer, and two threads do that faster than one.
    #[test]
    fn who_passes_by_answers_some_readers_and_hands_over_the_others() {
        let alone = server(1, 1, Recovered::default());
        let answers = Arc::new(Answers::default());
        let monitor = Monitor::around(alone, &[], answers.clone());
        lead(&monitor);
        let ask = |clients: std::ops::Range<u64>| {
            let read = || Request::Read(Query::AppliedIndex);
            monitor.with(|server| server.submit(clients.map(|id| (ClientId(id), Slot(0), read()))));
        };
        ask(0..14);
        assert_eq!(answers.0.lock().len(), 14);
        let taken = || monitor.workers.applier.left.lock().take();
        assert!(taken().is_none(), "there was nothing left");
        ask(14..34);
        assert_eq!(answers.0.lock().len(), 30, "16 of them");
        monitor.apply(taken().expect("it was handed over"));
        assert_eq!(*answers.0.lock(), (0..34).map(ClientId).collect::<Vec<_>>());
    }

    /// The failing schedule: many clients ask. The thread that sends the first their answers keeps
    /// the state machine meanwhile, and a processor has nothing to do.
    #[test]
    fn the_applier_leaves_answers_to_another_thread_while_it_has_tasks() {
        let answers = Arc::new(Answers::default());
        let mut monitor = Monitor::around(server(1, 1, Recovered::default()), &[], answers.clone());
        let (replier, replies) = bounded(1);
        monitor.workers.replier = replier;
        lead(&monitor);
        let read = |id| (ClientId(id), Slot(0), Request::Read(Query::AppliedIndex));
        monitor.with(|server| server.submit((0..100).map(read)));
        monitor.apply(monitor.workers.applier.take());
        let left = replies.try_recv().expect("the applier had more to do");
        assert_eq!((left.len(), answers.0.lock().len()), (64, 16 + 20));
    }

    /// Until now only the election timeout mattered; a request must be checked with each tick.
    #[test]
    fn the_ticker_is_woken_by_who_makes_a_tick_matter_earlier() {
        let hour = Duration::from_secs(3600);
        let of_three = server(1, 3, Recovered::default());
        let monitor = Arc::new(Monitor::around_with(of_three, hour, &[], Arc::new(Nobody)));
        let (awake, is_awake) = crossbeam_channel::bounded(1);
        let ticker = Arc::clone(&monitor);
        std::thread::spawn(move || {
            ticker.tick_and_sleep();
            awake.send(()).expect("the test waits");
        });
        while monitor.state.lock().ticks.until_alarm(0) <= hour {
            std::thread::yield_now();
        }
        monitor.with(|server| server.step(ServerId(2), Messages::default()));
        assert!(is_awake.is_empty(), "nothing has changed");
        let request = Request::Wait { index: Index(9), ticks: 100 };
        monitor.with(|server| server.submit([(ClientId(1), Slot(0), request)]));
        is_awake.recv_timeout(Duration::from_secs(60)).expect("it was woken");
        assert_eq!(monitor.state.lock().ticks.until_alarm(0), hour);
    }

    /// Else a heartbeat would reset a timer that is then told the ticks before it.
    #[test]
    fn whoever_enters_tells_first_what_time_it_is() {
        let tick = Duration::from_millis(1);
        let of_three = server(1, 3, Recovered::default());
        let monitor = Monitor::around_with(of_three, tick, &[], Arc::new(Nobody));
        let request = Request::Wait { index: Index(9), ticks: 1 };
        monitor.with(|server| server.submit([(ClientId(1), Slot(0), request)]));
        let since = Instant::now();
        while monitor.with(|server| server.gateway().pending_requests()) > 0 {
            assert!(since.elapsed() < Duration::from_secs(60), "time does not go on");
            std::thread::yield_now();
        }
    }

    /// A passing thread must not wait for the disk, so the worker sends parts of snapshots.
    #[test]
    fn who_passes_by_leaves_parts_of_snapshots_to_the_worker() {
        let last = EntryId::new(Term(1), Index(10));
        let recovered = Recovered {
            hard_state: HardState { current_term: Term(1), voted_for: None },
            snapshot: SnapshotId { last, stamp: Stamp(5) },
            snapshot_bytes: 900, // one part
            entries: Vec::new(),
        };
        let (us, peer) = (ServerId(1), ServerId(2));
        let monitor = Monitor::around(server(1, 2, recovered), &[2], Arc::new(Nobody));
        let mut other = server(2, 2, Recovered::default());
        let write = |server: &mut Server| {
            while let Some(write) = server.take_write(usize::MAX) {
                server.persisted(write.ticket);
            }
        };
        for now_ms in 1..1000 {
            monitor.try_acquire(peer);
            monitor.with(|server| {
                server.tick(now_ms);
                write(server);
            });
            loop {
                // As the link's worker: sends all there is, and gives the right back.
                monitor.try_acquire(peer);
                while let Some(outgoing) = monitor.take_messages_or_release(peer) {
                    other.step(us, outgoing);
                    write(&mut other);
                }
                if !other.has_messages(us) {
                    break;
                }
                let incoming = other.take_messages(us);
                monitor.with(|server| {
                    server.step(peer, incoming);
                    write(server);
                });
                if monitor.look(|server| server.raft().has_snapshot_part(peer)) {
                    assert!(!monitor.try_acquire(peer), "the worker has the right to send it");
                    return;
                }
            }
        }
        panic!("no part of a snapshot is left to the worker");
    }

    /// A leader without room refuses a waiting write again and again. The log writer has told it so
    /// once, and must not be woken each time.
    #[test]
    fn the_log_writer_sleeps_when_there_is_no_room() {
        let (log_writer, bell) = doorbell();
        let workers = Workers {
            log_writer,
            applier: Mailbox::default(),
            replier: bounded(0).0,
            tray: Tray::new(1),
            snapshotter: doorbell().0,
        };
        let links = Arc::new(Links::new(Arc::default()));
        let alone = server(1, 1, Recovered::default());
        let monitor =
            Monitor::new(alone, Duration::from_millis(10), workers, links, Arc::new(Nobody));
        lead(&monitor);
        let write = crate::kv::command::Command::Increment { key: b"n".to_vec().into(), delta: 1 };
        let write = Request::Write(Command(crate::kv::encoding::encode(&write.into())));
        monitor.with(|server| server.set_room(0));
        bell.take_ring();
        monitor.with(|server| server.submit([(ClientId(1), Slot(0), write)]));
        let mut rounds = 0;
        for _ in 0..1000 {
            // As `log_writer::run` and `Keeper::tend`, when nothing can be reserved.
            assert!(monitor.take_write_or_wait(usize::MAX).is_none());
            if monitor.look(|server| server.raft().asks_for_room()) {
                monitor.with(|server| server.set_room(0));
            }
            if !bell.take_ring() {
                break; // it would sleep
            }
            rounds += 1;
        }
        assert!(rounds < 5, "{rounds} rounds without a pause");
    }
}
