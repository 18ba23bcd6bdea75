mod access;
mod databases;
mod pipeline;
mod subscriber;

use std::assert_matches;
use std::sync::Arc;

use super::*;
use crate::kv::StateMachine;
use crate::kv::cluster::ClusterVersion;
use crate::kv::reply::Reply;
use crate::kv::request::{self, Query, Statement};
use crate::kv::store::Change;
use crate::node::ext::feed::change_buffer::{Gone, Page};
use crate::node::ext::feed::connection::Pulled;
use crate::node::services::memory::budget::ClientBudget;
use crate::protocol::{self, Introspection};
use crate::server::gateway::answer::Answer;

const READ: DriverAction = DriverAction::Read { deadline: None };

/// A connection, and what it has submitted.
struct Driver {
    connection: Connection,
    requests: Vec<Submission>,
    now: Instant,
}

impl Driver {
    fn new(limits: &LimitsSection) -> Driver {
        let driver = Driver::without_version(limits);
        driver.connection.settings.raise_version(ClusterVersion::OLDEST_SERVED);
        driver
    }

    /// As in a new cluster, before it has a leader.
    fn without_version(limits: &LimitsSection) -> Driver {
        let session = Session::new(1, "test".to_owned(), protocol::Limits::default());
        let budget = ClientBudget::unlimited();
        let now = Instant::now();
        let features = Features::default();
        let replies = ReplyQueue::new(limits, &budget, &Arc::default(), now);
        let connection =
            Connection::new(ClientId(1), session, limits, &Arc::default(), replies, features);
        Driver { connection, requests: Vec::new(), now }
    }

    fn receive(&mut self, text: &str) -> DriverAction {
        self.connection.advance(&mut text.as_bytes().to_vec(), self.now, &mut self.requests)
    }

    fn slots(&self) -> Vec<u64> {
        self.requests.iter().map(|(_, slot, _)| slot.0).collect()
    }

    fn answer(&mut self, slot: u64, number: i64) {
        self.connection.accept_answer(Slot(slot), Answer::Done(Reply::Integer(number)));
    }

    fn push_changes(&mut self, page: Result<Page, Gone>) {
        let decision = self.connection.with_feed(|it, view| it.push(Pulled::Changes(page), view));
        self.connection.close_if(decision.flatten());
    }

    fn send(&mut self) -> String {
        let output = String::from_utf8_lossy(&self.connection.output()).into_owned();
        self.connection.consume(output.len());
        output
    }
}

fn driver() -> Driver {
    Driver::new(&LimitsSection::default())
}

#[test]
fn only_adjacent_sets_and_gets_are_merged() {
    let mut driver = driver();
    assert_eq!(driver.receive("SET a 1\nSET b 2\nGET a\nGET b\nPING\nGET a\n"), READ);
    assert_eq!(driver.slots(), [0, 2, 5]);
}

#[test]
fn a_full_pipeline_stops_the_parsing_until_a_reply_arrives() {
    let mut driver =
        Driver::new(&LimitsSection { pipeline_commands: 2, ..LimitsSection::default() });
    assert_eq!(driver.receive("INCR n\nINCR n\nINCR n\n"), DriverAction::Wait);
    assert_eq!(driver.slots(), [0, 1]);
    driver.answer(0, 1);
    driver.answer(1, 2);
    assert_eq!(driver.receive(""), READ);
    assert_eq!((driver.slots(), driver.send()), (vec![0, 1, 2], ":1\n:2\n".to_owned()));
}

#[test]
fn nothing_is_parsed_until_a_watch_is_answered() {
    let mut driver = driver();
    assert_eq!(driver.receive("WATCH a\nINCR n\n"), DriverAction::Wait);
    assert_eq!(driver.slots(), [0]);
    let watched = Answer::Done(Reply::Watched { seen_at: 1, existed: [true].into() });
    driver.connection.accept_answer(Slot(0), watched);
    assert_eq!(driver.receive(""), READ);
    assert_eq!(driver.slots(), [0, 1]);
}

#[test]
fn a_command_waits_for_earlier_requests_and_blocks_later_ones() {
    let mut driver = driver();
    assert_eq!(driver.receive("INCR n\nSTATUS\nINCR n\n"), DriverAction::Wait);
    driver.answer(0, 1);
    let status = ServerCommand::Introspect(Introspection::Status);
    assert_eq!(driver.receive(""), DriverAction::Execute(Box::new(status)));
    assert_eq!((driver.receive(""), driver.slots()), (DriverAction::Wait, vec![0]));
    driver.connection.complete_command(Reply::Ok);
    assert_eq!((driver.receive(""), driver.slots()), (READ, vec![0, 2]));
    assert_eq!(driver.send(), ":1\n+OK\n");
}

#[test]
fn a_flood_of_immediate_replies_gives_other_connections_a_turn() {
    let mut driver = driver();
    assert_eq!(driver.receive(&"PING\n".repeat(5000)), DriverAction::Continue);
    assert!(driver.send().lines().count() < 2000);
}

#[test]
fn a_request_has_one_deadline_however_slowly_it_arrives() {
    let mut driver = driver();
    let deadline = Some(driver.now + driver.connection.request_timeout);
    assert_eq!(driver.receive("PI"), DriverAction::Read { deadline });
    driver.now += Duration::from_secs(1);
    assert_eq!(driver.receive("N"), DriverAction::Read { deadline });
    driver.connection.read_timed_out();
    assert!(driver.send().starts_with("-ERR the request did not arrive"));
    assert_eq!(driver.receive(""), DriverAction::ShutDownOutput);
}

#[test]
fn requests_before_the_end_of_input_are_answered() {
    let mut driver = driver();
    driver.receive("INCR n\n");
    driver.connection.end_of_input();
    assert_eq!(driver.receive(""), DriverAction::Wait);
    driver.answer(0, 1);
    assert_eq!(driver.receive(""), DriverAction::Wait, "the reply has not been sent");
    assert_eq!(driver.send(), ":1\n");
    assert_eq!(driver.receive(""), DriverAction::Close);
}

#[test]
fn input_after_quit_is_discarded_for_a_limited_time() {
    let mut driver = driver();
    assert_eq!(driver.receive("QUIT\nINCR n\n"), DriverAction::Continue);
    assert_eq!(driver.send(), "+OK\n");
    assert_eq!(driver.receive(""), DriverAction::ShutDownOutput);
    assert_eq!(
        driver.receive("INCR n\n"),
        DriverAction::Read { deadline: Some(driver.now + LINGER) }
    );
    driver.now += LINGER;
    assert_eq!((driver.receive(""), driver.slots()), (DriverAction::Close, vec![]));
}

/// Otherwise a BACKUP BEGIN could open a file for a connection that has already been cleaned up.
#[test]
fn a_connection_is_not_closed_while_its_command_runs() {
    let mut driver = driver();
    assert_matches!(driver.receive("BACKUP BEGIN 1\n"), DriverAction::Execute(_));
    driver.connection.abort();
    assert_eq!(driver.receive(""), DriverAction::Wait);
    driver.connection.complete_command(Reply::Ok);
    assert_eq!(driver.receive(""), DriverAction::Close);
}

/// A slow read holds an old version of the store, which a client must not be able to keep alive.
#[test]
fn a_slow_read_does_not_wait_for_the_client_to_read() {
    let mut driver =
        Driver::new(&LimitsSection { unread_reply_bytes: 0, ..LimitsSection::default() });
    driver.receive("INCR n\nINCR n\nKEYS *\n");
    driver.answer(0, 1);
    driver.answer(1, 2);
    let query = Query::Keys { pattern: Bytes::from("*") };
    let read = Statement::in_first(request::Action::Query(query));
    let deferred = StateMachine::default().read_as_is(&read, 0, 1000).into();
    driver.connection.accept_answer(Slot(2), deferred);
    assert!(driver.connection.needs_slow_read_thread());
    assert!(!driver.connection.needs_slow_read_thread(), "one thread is enough");
    assert_eq!(driver.connection.next_slow_read().map(|query| query.slot), Some(Slot(2)));
}

fn subscribed() -> Driver {
    let mut driver = driver();
    assert_matches!(driver.receive("INCR n\nFEED a\n"), DriverAction::Execute(_));
    driver.connection.complete_command(Reply::Integer(7));
    assert!(!driver.connection.wants_changes(), "the replies come first");
    driver.answer(0, 1);
    assert_eq!(driver.send(), ":1\n:7\n");
    driver
}

#[test]
fn a_feed_pulls_changes_only_as_fast_as_they_are_sent() {
    let mut driver = subscribed();
    assert!(driver.connection.wants_changes());
    let change =
        Change { index: 7, key: Bytes::from("a"), value: Some(vec![b'x'; 1 << 20].into()) }.into();
    driver.push_changes(Ok(Page { changes: vec![change], ..Page::default() }));
    assert!(!driver.connection.wants_changes());
    assert!(driver.connection.is_idle(), "a stopping server does not wait for a feed");
    assert!(driver.send().starts_with(">7 SET a x"));
    assert!(driver.connection.wants_changes());
}

#[test]
fn a_feed_that_has_fallen_behind_gets_an_error_and_is_closed() {
    let mut driver = subscribed();
    driver.push_changes(Err(Gone { complete_from: 9 }));
    assert!(driver.send().starts_with("-ERR this FEED has fallen too far behind"));
    assert!(driver.connection.is_closed());
}

#[test]
fn a_refused_feed_leaves_the_connection_usable() {
    let mut driver = driver();
    assert_matches!(driver.receive("FEED a\nINCR n\n"), DriverAction::Execute(_));
    driver.connection.complete_command(Reply::err("too old"));
    assert_eq!((driver.receive(""), driver.slots()), (READ, vec![1]));
    assert!(!driver.connection.wants_changes());
}

/// A connection at the latest cluster version whose last request went straight to the gateway.
fn ordinary() -> Driver {
    let mut driver = driver();
    driver.connection.settings.raise_version(ClusterVersion::LATEST);
    driver.receive("INCR n\nINCR n\n");
    driver.answer(0, 1);
    driver.answer(1, 2);
    assert_eq!(driver.send(), ":1\n:2\n");
    assert!(driver.connection.is_ordinary());
    driver
}

#[test]
fn an_ordinary_connection_follows_maxmemory_and_then_the_size_of_the_store() {
    let mut driver = ordinary();
    let settings = Arc::clone(&driver.connection.settings);
    settings.set_max_memory_bytes(100);
    driver.receive("INCR n\n");
    driver.answer(2, 3);
    settings.store_bytes.store(100, std::sync::atomic::Ordering::Relaxed);
    driver.receive("INCR n\n");
    assert!(driver.send().starts_with(":3\n-OOM"));
    settings.set_max_memory_bytes(0);
    driver.receive("INCR n\n");
    assert_eq!(driver.slots(), [0, 1, 2, 4]);
}

#[test]
fn a_special_state_applies_to_the_very_next_request_of_an_ordinary_connection() {
    for (requests, output, slots) in [
        ("MULTI\nINCR n\n", "+OK\n+QUEUED\n", vec![0, 1]),
        ("CLIENT REPLY SKIP\nINCR n\nPING\n", "+PONG\n", vec![0, 1, 3]),
    ] {
        let mut driver = ordinary();
        driver.receive(requests);
        assert_eq!(driver.slots(), slots);
        slots[2..].iter().for_each(|slot| driver.answer(*slot, 3));
        assert_eq!(driver.send(), output);
    }
}
