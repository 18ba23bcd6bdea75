//! What follows a refusal, and where the refused pipeline ends.

use std::assert_matches;

use super::*;
use crate::kv::request::{Proposal, RequestId, encoding};
use crate::node::client::connection::pipeline::{PAUSE, WITHHOLD_MAX};
use crate::server::gateway::Refusal;

impl Driver {
    pub(super) fn refuse(&mut self, slot: u64) {
        self.connection.accept_answer(Slot(slot), Answer::Refused(Refusal::NotInTime));
    }

    /// Lets the input pause. Returns whether the pipeline has ended.
    pub(super) fn pause(&mut self) -> bool {
        let DriverAction::Read { deadline: Some(deadline) } = self.receive("") else {
            panic!("the connection does not wait for a pause")
        };
        self.now = self.now.max(deadline);
        self.connection.read_timed_out();
        self.receive("") == DriverAction::EndPipeline
    }

    /// The first word of each reply that is sent now.
    pub(super) fn send_words(&mut self) -> Vec<String> {
        let first_word = |line: &str| line.split(' ').next().unwrap_or_default().to_owned();
        self.send().lines().map(first_word).collect()
    }

    pub(super) fn watch(&mut self, slot: u64) {
        self.receive("WATCH a\n");
        let watched = Answer::Done(Reply::Watched { seen_at: 7, existed: [true].into() });
        self.connection.accept_answer(Slot(slot), watched);
    }

    /// The indexes at which the last submitted transaction watches its keys.
    pub(super) fn watched_at(&self) -> Vec<u64> {
        let Some(gateway::request::RequestKind::Write(command)) =
            self.requests.last().map(|it| &it.2.kind)
        else {
            panic!("the last request is no write: {:?}", self.requests)
        };
        let mut command = byteview::ByteView::new(&command.0);
        encoding::tag(&mut command, RequestId { server: 1, incarnation: 1, sequence: 1 }, 1);
        let Some(Proposal::Transaction { watches, .. }) = encoding::decode_untagged(&command)
        else {
            panic!("the last write is no transaction")
        };
        watches.iter().map(|(_, watch)| watch.seen_at).collect()
    }
}

/// A connection whose first request has just been refused.
fn refused() -> Driver {
    let mut driver = driver();
    driver.receive("INCR n\n");
    driver.refuse(0);
    driver
}

#[test]
fn a_later_segment_is_refused_and_the_retry_is_served() {
    let mut driver = refused();
    driver.now += PAUSE / 2;
    assert_eq!(
        driver.receive("INCR m\n"),
        DriverAction::Read { deadline: Some(driver.now + PAUSE) }
    );
    assert_eq!(driver.send(), "", "the client must not see the refusal yet");
    assert!(!driver.connection.is_idle(), "a stopping server waits for it");
    assert!(driver.pause());
    assert_eq!(driver.send_words(), ["-TRYAGAIN"; 2]);
    assert_eq!((driver.receive("INCR n\n"), driver.slots()), (READ, vec![0, 2]));
}

#[test]
fn requests_that_were_not_parsed_yet_are_refused() {
    let mut driver =
        Driver::new(&LimitsSection { pipeline_commands: 1, ..LimitsSection::default() });
    assert_eq!(driver.receive("GET a\nINCR n\nGET a STALE\nWAITINDEX 1 1\n"), DriverAction::Wait);
    driver.refuse(0);
    assert!(driver.pause());
    assert_eq!((driver.send_words(), driver.slots()), (vec!["-TRYAGAIN".to_owned(); 4], vec![0]));
}

#[test]
fn a_pause_within_a_request_or_a_transaction_does_not_end_the_pipeline() {
    for (before, after) in [("INC", "R m\n"), ("MULTI\nINCR m\n", "EXEC\n")] {
        let mut driver = refused();
        driver.receive(before);
        assert!(!driver.pause());
        assert_eq!(driver.send_words()[0], "-TRYAGAIN");
        driver.receive(after);
        driver.receive("INCR o\n");
        assert!(driver.pause());
        assert_eq!(driver.send_words(), ["-TRYAGAIN"; 2]);
        assert_eq!(driver.slots(), [0]);
    }
}

#[test]
fn the_pipeline_lasts_until_earlier_requests_are_answered() {
    let mut driver = driver();
    driver.receive("INCR n\nINCR m\n");
    driver.refuse(1);
    driver.now += 2 * WITHHOLD_MAX;
    assert_eq!(driver.receive("INCR o\n"), READ);
    driver.answer(0, 1);
    assert!(driver.pause());
    assert_eq!(driver.send_words(), [":1", "-TRYAGAIN", "-TRYAGAIN"]);
}

#[test]
fn admin_commands_and_feeds_are_refused_but_session_commands_are_answered() {
    let mut driver = driver();
    assert_eq!(driver.receive("INCR n\nRAFT STEPDOWN\nFEED a\nPING\n"), DriverAction::Wait);
    driver.refuse(0);
    assert_eq!(driver.receive(""), DriverAction::Continue);
    assert!(driver.pause());
    assert_eq!(driver.send_words(), ["-TRYAGAIN", "-TRYAGAIN", "-TRYAGAIN", "+PONG"]);
    assert_eq!((driver.receive("INCR n\n"), driver.slots()), (READ, vec![0, 4]));
}

#[test]
fn a_refused_command_refuses_the_rest_of_its_pipeline() {
    for command in ["RAFT TRANSFER", "FEED a"] {
        let mut driver = driver();
        assert_matches!(driver.receive(&format!("{command}\nINCR n\n")), DriverAction::Execute(_));
        driver.connection.complete_command(Reply::busy("not now"));
        assert!(driver.pause());
        assert_eq!(driver.send_words(), ["-TRYAGAIN"; 2]);
        assert_eq!((driver.receive("INCR n\n"), driver.slots()), (READ, vec![2]));
    }
}

#[test]
fn a_lack_of_space_refuses_only_its_own_request() {
    let mut driver = driver();
    driver.receive("SET a 1\n");
    let full = Refusal::StoreFull { database: None, used_bytes: 2, limit_bytes: 1 };
    driver.connection.accept_answer(Slot(0), Answer::Refused(full));
    assert_eq!((driver.receive("DEL b\n"), driver.slots()), (READ, vec![0, 1]));
    assert_eq!(driver.send_words(), ["-NOSPACE"]);
}

#[test]
fn a_client_that_never_pauses_gets_its_replies_and_is_disconnected() {
    let mut driver = refused();
    let start = driver.now;
    let mut sent = 2;
    while driver.receive("INCR n\n") != DriverAction::Continue {
        assert!(driver.now < start + WITHHOLD_MAX);
        driver.now += PAUSE / 2;
        sent += 1;
    }
    assert_eq!(driver.send_words(), vec!["-TRYAGAIN"; sent]);
    assert_eq!((driver.receive(""), driver.slots()), (DriverAction::ShutDownOutput, vec![0]));
}

#[test]
fn replies_are_not_withheld_when_they_stop_the_parsing_or_the_input_has_ended() {
    let mut driver =
        Driver::new(&LimitsSection { unread_reply_bytes: 0, ..LimitsSection::default() });
    driver.receive("INCR n\n");
    driver.refuse(0);
    assert_eq!(driver.receive("INCR n\nINCR n\n"), DriverAction::Wait);
    assert_eq!((driver.send_words(), driver.slots()), (vec!["-TRYAGAIN".to_owned()], vec![0]));

    let mut driver = refused();
    driver.connection.end_of_input();
    assert_eq!(driver.send_words(), ["-TRYAGAIN"]);
}

#[test]
fn a_refused_watch_aborts_its_transaction_unless_it_is_retried() {
    let mut driver = driver();
    driver.receive("WATCH a\nMULTI\nINCR n\nEXEC\nWATCH a\n");
    driver.refuse(0);
    assert!(driver.pause());
    assert_eq!(driver.send_words(), ["-TRYAGAIN", "+OK", "+QUEUED", "-EXECABORT", "-TRYAGAIN"]);
    driver.watch(5);
    driver.receive("MULTI\nINCR n\nEXEC\n");
    assert_eq!(driver.watched_at(), [7]);
}

/// go-redis sends MULTI … EXEC again, but not the WATCH before it.
#[test]
fn the_retry_of_a_refused_transaction_is_still_guarded() {
    let mut driver = driver();
    driver.watch(0);
    driver.receive("MULTI\nINCR n\nEXEC\n");
    driver.refuse(3);
    driver.receive("MULTI\nINCR n\nEXEC\n"); // refused by the connection
    assert!(driver.pause());
    driver.receive("MULTI\nINCR n\nEXEC\n");
    assert_eq!((driver.slots(), driver.watched_at()), (vec![0, 3, 9], vec![7]));
    driver.answer(9, 1);
    driver.receive("MULTI\nINCR n\nEXEC\n");
    assert_eq!(driver.watched_at(), [0; 0], "an executed transaction ends the watch");
}
