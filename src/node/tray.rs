//! The tray: on a machine with few cores, the thread that has read many GETs also answers them.
//!
//! A `peer-recv` thread learns that reads are confirmed (diss. §6.4), and takes out the state
//! machine with these reads as its tasks (the one `Applier`). If they are many GETs, it leaves the
//! machine in the tray and wakes `client-read`, which executes them and sends the answers.
//!
//! **Why.** Most of a GET's time goes into two system calls, one to receive it and one to answer.
//! If different threads make them, Linux spreads these over all cores. Where there are only two,
//! one of the threads then shares its core with whatever else is busy, such as a client, and each
//! waits for the other. One busy thread gets a core of its own, and finds each client's socket in
//! its caches ([`performance`](super::performance) tells what that brings). With more cores,
//! several threads can send at once without being in each other's way, so the tray is not used.
//!
//! **Nothing is applied while the machine lies here.** So `client-read` empties the tray before it
//! waits for clients. And it closes the tray as soon as it reads a write: writes can take long to
//! read, and their round may rest (see "Rhythm" in `node`).

use parking_lot::Mutex;

use super::applier::Applier;

/// With more cores than this, the tray stays closed.
const CORES_MAX: usize = 2;

/// Where the state machine waits for `client-read`. Closed at first.
pub struct Tray {
    has_few_cores: bool,
    /// A leaf lock.
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    is_open: bool,
    /// There is one `Applier`, so there is always room for it.
    left: Option<Box<Applier>>,
}

impl Tray {
    /// For a process that may use so many cores.
    pub fn new(cores: usize) -> Tray {
        Tray { has_few_cores: cores <= CORES_MAX, state: Mutex::default() }
    }

    /// For `client-read`: it takes the state machine from now on, if there are few cores.
    pub fn open(&self) {
        self.state.lock().is_open = self.has_few_cores;
    }

    /// For `client-read`: it takes nothing more. Returns the state machine, if it lies here.
    pub fn close(&self) -> Option<Box<Applier>> {
        std::mem::take(&mut *self.state.lock()).left
    }

    /// Leaves the state machine here; the caller must then wake `client-read`. Gives it back if the
    /// tray is closed, or if its tasks are not for `client-read`.
    pub fn offer(&self, applier: Box<Applier>) -> Result<(), Box<Applier>> {
        if !applier.has_many_gets() {
            return Err(applier);
        }
        let mut state = self.state.lock();
        if !state.is_open {
            return Err(applier);
        }
        state.left = Some(applier);
        Ok(())
    }

    /// Whether the state machine does not lie here.
    pub fn is_empty(&self) -> bool {
        self.state.lock().left.is_none()
    }

    /// Takes the state machine, if it lies here.
    pub fn take(&self) -> Option<Box<Applier>> {
        self.state.lock().left.take()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering};

    use super::*;

    use crate::gateway::{Answered, ClientId, Request, Slot};
    use crate::kv::StateMachine;
    use crate::kv::command::{Bytes, Query};
    use crate::node::doorbell::doorbell;
    use crate::node::history::History;
    use crate::node::monitor::testing::server;
    use crate::node::monitor::{Deliver, Monitor};
    use crate::node::snapshotter::SharedShelf;
    use crate::raft::Recovered;
    use crate::raft::event::Event;
    use crate::raft::types::ServerId;
    use crate::server::Server;
    use crate::server::divergence::Difference;

    /// Counts answers.
    impl Deliver for AtomicUsize {
        fn answers(&self, answers: Vec<Answered>) {
            self.fetch_add(answers.len(), Ordering::Relaxed);
        }
        fn events(&self, _: Vec<Event>) {}
        fn difference(&self, _: Difference) {}
    }

    /// Two servers. The one that leads has a monitor, and its tray is open.
    struct Pair {
        leader: Monitor,
        follower: Server,
        answers: Arc<AtomicUsize>,
    }

    impl Pair {
        fn new() -> Pair {
            let answers = Arc::new(AtomicUsize::new(0));
            let leader = Monitor::around(server(1, 2, Recovered::default()), &[2], answers.clone());
            let history = Arc::new(History::new(0, 1000));
            let shelf = SharedShelf::new(doorbell().0);
            leader.apply(Box::new(Applier::new(StateMachine::default(), history, 1000, shelf)));
            leader.tray().open();
            let mut pair = Pair { leader, follower: server(2, 2, Recovered::default()), answers };
            for now_ms in 1..100 {
                pair.leader.with(|server| server.tick(now_ms));
                pair.exchange();
            }
            assert!(pair.leader.look(|server| server.raft().status().committed_in_term));
            pair
        }

        /// A message there and one back. Returns whether the second has filled the tray.
        fn exchange(&mut self) -> bool {
            let write = |server: &mut Server| {
                while let Some(write) = server.take_write(usize::MAX) {
                    server.persisted(write.ticket);
                }
            };
            self.leader.with(write);
            let there = self.leader.with(|server| server.take_messages(ServerId(2)));
            self.follower.step(ServerId(1), there);
            write(&mut self.follower);
            self.leader.step(ServerId(2), self.follower.take_messages(ServerId(1))).has_filled_tray
        }

        /// Each of so many clients asks this, and the follower echoes. Returns as `exchange`.
        fn ask(&mut self, clients: u64, query: &Query) -> bool {
            let slot = Slot(self.answered() as u64); // each client's slots rise
            let read = |id| (ClientId(id), slot, Request::Read(query.clone()));
            self.leader.submit(&mut (0..clients).map(read).collect());
            self.exchange()
        }

        fn answered(&self) -> usize {
            self.answers.load(Ordering::Relaxed)
        }
    }

    fn get() -> Query {
        Query::Get { key: Bytes::from("color") }
    }

    #[test]
    fn many_gets_are_answered_by_who_empties_the_tray() {
        let mut pair = Pair::new();
        assert!(pair.ask(40, &get()));
        assert_eq!(pair.answered(), 0);
        pair.leader.empty_tray();
        assert_eq!(pair.answered(), 40);
        assert!(!pair.ask(1, &get()));
        assert_eq!(pair.answered(), 41, "the state machine is back");
    }

    /// Once it has closed the tray, `client-read` may sleep: no answer waits for it.
    #[test]
    fn a_closed_tray_holds_nothing() {
        let mut pair = Pair::new();
        assert!(pair.ask(10, &get()));
        pair.leader.close_tray();
        assert_eq!(pair.answered(), 10);
        assert!(!pair.ask(10, &get()));
        assert_eq!(pair.answered(), 20);
    }

    /// A single GET is answered sooner without a hand-over, and other queries may take long.
    #[test]
    fn few_gets_and_other_queries_are_not_for_the_tray() {
        let run = Query::GetEach { keys: vec![Bytes::from("a"), Bytes::from("b")] };
        for (clients, query) in [(1, get()), (10, run)] {
            let mut pair = Pair::new();
            assert!(!pair.ask(clients, &query), "{query:?}");
            assert_eq!(pair.answered() as u64, clients);
        }
    }

    #[test]
    fn with_more_cores_it_never_opens() {
        let opens = |cores| {
            let tray = Tray::new(cores);
            tray.open();
            tray.state.lock().is_open
        };
        assert_eq!([1, 2, 3, 64].map(opens), [true, true, false, false]);
    }
}
