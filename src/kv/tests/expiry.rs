//! Keys with deadlines.

use super::*;
use crate::config::limits::{EXPIRED_PER_CLOCK_ENTRY_MAX, EXPIRED_PER_ENTRY_MAX};

fn ttl(server: &mut Server, key: &str, now_ms: u64, format: DeadlineFormat) -> Reply {
    let query = Query::TimeToLive { key: bytes(key), format };
    server.machine.read_as_is(&query.into(), now_ms, V1_REPLY_BYTES_MAX).into_reply()
}

/// Expiry follows log time, including the timestamp of the entry being applied.
#[test]
fn a_key_is_absent_from_its_deadline_on() {
    for mut server in versions().map(Server::at) {
        server.write(set_for("k", "v", 100)); // at 1: until 101
        server.tick(100);
        assert_eq!(server.query(get("k")), value("v"));
        server.tick(101);
        assert_eq!(server.query(get("k")), Reply::Nothing);
        assert_eq!(server.query(Query::Count), Reply::Integer(0));
        let gone = Change { index: 3, key: bytes("k"), value: None };
        assert_eq!(server.changes.last(), Some(&gone));
    }
}

/// A leader with a slow clock must neither revive keys nor extend their lifetime.
#[test]
fn log_time_never_decreases() {
    for mut server in versions().map(Server::at) {
        server.tick(1000);
        server.now_ms = 10;
        server.write(set_for("k", "v", 5)); // counts from 1000, not from 11
        assert_eq!(server.machine.clock_ms(), 1000);
        assert_eq!(server.machine.next_deadline_ms(), Some(1005));
        server.tick(500);
        assert_eq!(server.query(get("k")), value("v"));
        server.tick(1005);
        assert_eq!(server.query(get("k")), Reply::Nothing);
    }
}

/// A million keys with the same deadline must not stall the server.
#[test]
fn expired_keys_are_absent_at_once_and_removed_a_few_at_a_time() {
    for mut server in versions().map(Server::at) {
        let count = EXPIRED_PER_CLOCK_ENTRY_MAX + EXPIRED_PER_ENTRY_MAX + 10;
        let set_at = |key: String| Command::Set {
            key: bytes(&key),
            value: bytes("v"),
            condition: Condition::Always,
            expiry: Expiry::Set(Deadline::At(1_000_000)),
            answer: SetReply::Done,
        };
        for number in 0..count {
            server.write(set_at(format!("k{number:05}")));
        }
        server.write(set("z", "stays"));
        server.changes.clear();
        server.tick(1_000_000);
        assert_eq!(server.changes.len(), EXPIRED_PER_CLOCK_ENTRY_MAX);
        assert_eq!(server.query(Query::Count), Reply::Integer(1));
        assert_eq!(server.machine.next_deadline_ms(), Some(1_000_000), "there is more to remove");

        // An expired key that is still in memory is invisible to every command.
        let last = format!("k{:05}", count - 1);
        assert_eq!(server.query(get(&last)), Reply::Nothing);
        assert_eq!(server.query(Query::Exists { keys: vec![bytes(&last)] }), Reply::Integer(0));
        let range = Query::Range { from: bytes("k"), to: None, limit: RangeLimit::First(5) };
        assert_eq!(server.query(range), Reply::List(vec![value("z"), value("stays")]));
        assert_eq!(
            server.query(Query::Keys { pattern: bytes("*") }),
            Reply::List(vec![value("z")])
        );

        server.changes.clear();
        assert_eq!(server.write(delete(&last)), Reply::Integer(0));
        assert_eq!(server.changes.len(), EXPIRED_PER_ENTRY_MAX);
        server.write(increment(&last));
        assert_eq!(server.query(get(&last)), value("1"), "the expired value is not reused");
        assert_eq!(ttl(&mut server, &last, 0, DeadlineFormat::Seconds), Reply::Integer(-1));
        assert_eq!(server.machine.next_deadline_ms(), None);
        assert_eq!(server.query(Query::Count), Reply::Integer(2));
        server.machine.store().check();
    }
}

/// Like Redis, TTL rounds to the nearest second, so a key set for 10 s shows 10 and not 9.
#[test]
fn ttl_counts_from_now_and_stops_at_zero() {
    for mut server in versions().map(Server::at) {
        server.tick(999);
        server.write(set_for("k", "v", 10_000)); // at 1000: until 11000
        for (now_ms, seconds, ms) in
            [(1000, 10, 10_000), (1500, 10, 9500), (1501, 9, 9499), (10_999, 0, 1), (99_999, 0, 0)]
        {
            let mut shown = |format| ttl(&mut server, "k", now_ms, format);
            assert_eq!(shown(DeadlineFormat::Seconds), Reply::Integer(seconds), "at {now_ms}");
            assert_eq!(shown(DeadlineFormat::Milliseconds), Reply::Integer(ms));
            assert_eq!(shown(DeadlineFormat::UnixSeconds), Reply::Integer(11));
            assert_eq!(shown(DeadlineFormat::UnixMilliseconds), Reply::Integer(11_000));
        }
        let before_the_clock = ttl(&mut server, "k", 0, DeadlineFormat::Milliseconds);
        assert_eq!(before_the_clock, Reply::Integer(10_000), "a stale estimate is ignored");
        assert_eq!(ttl(&mut server, "none", 0, DeadlineFormat::Seconds), Reply::Integer(-2));
    }
}

/// As in Redis: a deadline in the past deletes the key at once.
#[test]
fn a_deadline_in_the_past_deletes_the_key() {
    let expire = |deadline| Command::Expire {
        key: bytes("k"),
        deadline,
        condition: ExpireCondition::Always,
    };
    for version in versions() {
        for past in [Deadline::In(0), Deadline::In(-1), Deadline::In(i64::MIN), Deadline::At(50)] {
            let mut server = Server::at(version);
            server.tick(100);
            server.write(set("k", "v"));
            assert_eq!(server.write(expire(Deadline::In(i64::MAX))), Reply::bad_deadline());
            let version = server.machine.store().get(&bytes("k")).map(|found| found.version);
            assert_eq!(version, Some(2), "a refused command changes nothing");
            assert_eq!(server.write(expire(past)), Reply::Integer(1));
            assert_eq!(server.query(get("k")), Reply::Nothing);
            let index = server.machine.applied_index();
            assert_eq!(
                server.changes.last(),
                Some(&Change { index, key: bytes("k"), value: None })
            );
            assert_eq!(server.write(set_for("k", "v", 0)), Reply::Ok);
            assert_eq!(server.query(get("k")), Reply::Nothing);
        }
    }
}

/// Commands that replace the value remove the deadline. Commands that modify it keep the deadline.
#[test]
fn modifying_a_value_keeps_its_deadline_and_replacing_it_does_not() {
    for version in versions() {
        let key = || bytes("k");
        let keeping: [Command; 4] = [
            increment("k"),
            Command::Append { key: key(), value: bytes("1"), value_bytes_max: 9 },
            Command::CompareAndSet { key: key(), old: bytes("1"), new: bytes("2") },
            Command::Set {
                key: key(),
                value: bytes("2"),
                condition: Condition::Always,
                expiry: Expiry::Keep,
                answer: SetReply::Done,
            },
        ];
        let clearing = [
            set("k", "1"),
            Command::SetMany { pairs: vec![(key(), bytes("2"))], if_absent: false },
            Command::Persist { key: key() },
            Command::GetAndExpire { key: key(), expiry: Expiry::Never },
        ];
        for (commands, deadline) in [(keeping, Some(101)), (clearing, None)] {
            for command in commands {
                let mut server = Server::at(version);
                server.write(set_for("k", "1", 100));
                server.write(command.clone());
                assert_eq!(server.machine.next_deadline_ms(), deadline, "{command}");
            }
        }
    }
}
