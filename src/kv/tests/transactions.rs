//! MULTI, WATCH, and versions.

use super::*;
use crate::config::limits::{TOMBSTONE_SPAN_ENTRIES, TOMBSTONES_MAX, V1_REPLY_BYTES_MAX};

/// Includes every way for a key to change and still look the same.
#[test]
fn modifying_a_watched_key_aborts() {
    for version in versions() {
        let expire = |key: &str, ms| Command::Expire {
            key: bytes(key),
            deadline: Deadline::In(ms),
            condition: ExpireCondition::Always,
        };
        let touches: [(&str, &str, Vec<Command>); 9] = [
            ("written", "k", vec![set("k", "2")]),
            ("written with the same value", "k", vec![set("k", "1")]),
            ("deleted", "k", vec![delete("k")]),
            ("deleted and recreated", "k", vec![delete("k"), set("k", "1")]),
            ("flushed and recreated", "k", vec![Command::Flush, set("k", "1")]),
            ("given a deadline", "k", vec![expire("k", 1000)]),
            ("created", "none", vec![set("none", "1")]),
            ("created and deleted", "none", vec![set("none", "1"), delete("none")]),
            ("created and flushed", "none", vec![set("none", "1"), Command::Flush]),
        ];
        for (what, key, commands) in touches {
            let mut server = Server::at(version);
            server.write(set("k", "1"));
            let watch = server.watch(key);
            assert!(server.clone().exec(&watch));
            commands.into_iter().for_each(|command| drop(server.write(command)));
            assert!(!server.exec(&watch), "{what}");
        }
    }
}

/// As in Redis, removing a key's deadline is a change, but not if the key has none.
#[test]
fn removing_the_deadline_of_a_watched_key_aborts() {
    let persist = || Command::Persist { key: bytes("k") };
    let keep = || Command::GetAndExpire { key: bytes("k"), expiry: Expiry::Never };
    for version in versions() {
        for command in [persist, keep] {
            let mut server = Server::at(version);
            server.write(set_for("k", "1", 1000));
            let watch = server.watch("k");
            server.write(command());
            assert!(!server.exec(&watch));
            let watch = server.watch("k");
            server.write(command());
            assert!(server.exec(&watch));
        }
    }
}

#[test]
fn an_unmodified_watched_key_does_not_abort() {
    for mut server in versions().map(Server::at) {
        server.write(set("k", "1"));
        server.write(set("gone", "1"));
        server.write(delete("gone"));
        let watches = ["k", "gone", "never"].map(|key| server.watch(key));
        server.write(set("other", "2"));
        server.write(delete("other"));
        server.write(delete("never"));
        server.write(Command::CompareAndSet { key: bytes("k"), old: bytes("2"), new: bytes("3") });
        server.write(Command::Persist { key: bytes("k") });
        server.tick(1_000_000);
        assert!(watches.iter().all(|watch| server.exec(watch)));
        server.write(Command::Flush);
        assert!(!server.exec(&watches[0]));
        assert!(server.exec(&watches[1]), "it was not there to be flushed");
        assert!(server.exec(&watches[2]));
    }
}

/// No entry causes expiry, but a client that saw the key must not act as if it still existed.
#[test]
fn expiry_between_watch_and_exec_aborts() {
    for mut server in versions().map(Server::at) {
        server.write(set_for("k", "1", 10)); // at 1: until 11
        let watch = server.watch("k");
        server.tick(10);
        assert!(!server.clone().exec(&watch), "the key expires at EXEC's own entry");
        server.tick(11);
        let absent = server.watch("k");
        assert!(!server.exec(&watch), "expired");
        assert!(server.exec(&absent), "absent before and after");
        server.write(set_for("k", "1", 10));
        assert!(!server.exec(&watch), "expired and recreated");
        server.tick(1000);
        assert!(!server.exec(&absent), "created and expired");
    }
}

/// The key had already expired at WATCH but was still in memory, and a later entry removes it.
#[test]
fn removing_an_already_expired_key_does_not_abort() {
    for version in versions() {
        let mut machine = machine_at(version);
        let mut changes = Vec::new();
        let mut entry = machine.advance_to(1, 1, 0, &mut changes);
        machine.execute(&mut entry, 0, set_for("k", "1", 1).into());
        machine.advance_to(2, 5, 0, &mut changes);
        let mut server = Server { machine, now_ms: 5, changes: Vec::new() };
        let watch = server.watch("k");
        assert!(!watch.existed);
        assert_eq!(server.machine.next_deadline_ms(), Some(2), "it is still there");

        let mut flushed = server.clone();
        let mut entry = flushed.machine.advance_to(3, 6, 0, &mut changes);
        flushed.machine.execute(&mut entry, 0, Command::Flush.into());
        assert_eq!(flushed.machine.next_deadline_ms(), None);
        assert!(flushed.exec(&watch));

        assert!(server.exec(&watch));
        assert_eq!(server.machine.next_deadline_ms(), None, "the entry of EXEC has removed it");
        assert!(server.exec(&watch));
    }
}

/// A pruned tombstone must not be mistaken for an unmodified key.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_watch_from_before_the_horizon_aborts() {
    for mut server in versions().map(Server::at) {
        server.write(set("k", "1"));
        let missing = server.watch("missing");
        let present = server.watch("k");
        server.write(set("missing", "1"));
        server.write(delete("missing"));
        let mut by_age = server.clone();
        for _ in 0..=TOMBSTONE_SPAN_ENTRIES {
            by_age.tick(1);
        }
        let mut by_number = server;
        for number in 0..TOMBSTONES_MAX.div_ceil(1000) {
            let key = |each: usize| bytes(&format!("{number}.{each}"));
            let pairs: Vec<_> = (0..1000).map(|each| (key(each), bytes(""))).collect();
            let keys = (0..1000).map(key).collect();
            by_number.write(Command::SetMany { pairs, if_absent: false });
            by_number.write(Command::Delete { keys });
        }
        for mut server in [by_age, by_number] {
            assert!(!server.exec(&missing));
            assert!(server.exec(&present), "an existing key has its version");
            let recent = server.watch("missing");
            assert!(server.exec(&recent));
        }
    }
}

/// IFVER is a single-key WATCH, and relies on versions never being reused.
#[test]
fn a_version_identifies_one_write() {
    for version in versions() {
        let set_if = |version| Command::set(bytes("k"), bytes("v"), Condition::IfVersion(version));
        let mut server = Server::at(version);
        assert_eq!(server.write(set_if(1)), Reply::Nothing, "it does not exist");
        assert_eq!(server.write(set_if(0)), Reply::Ok); // 2
        assert_eq!(server.write(set_if(0)), Reply::Nothing, "it exists");
        let versioned = Reply::List(vec![value("v"), Reply::Integer(2)]);
        assert_eq!(server.query(Query::GetVersioned { key: bytes("k") }), versioned);
        server.write(delete("k"));
        server.write(set("k", "v")); // 5
        assert_eq!(server.write(set_if(2)), Reply::Nothing);
        assert_eq!(server.write(set_if(5)), Reply::Ok);
        server.write(set_for("k", "v", 5));
        server.tick(100);
        assert_eq!(server.write(set_if(7)), Reply::Nothing, "it has expired");
        assert_eq!(server.write(set_if(0)), Reply::Ok);
    }
}

/// Queries see the effects of earlier commands, and a failing operation does not roll back the
/// others.
#[test]
fn operations_run_in_order_within_one_entry() {
    for mut server in versions().map(Server::at) {
        let operations = vec![
            Statement::from(set("n", "x")),
            Statement::from(increment("n")),
            Statement::from(set("n", "1")),
            Statement::from(increment("n")),
            Statement::from(get("n")),
            Statement::from(Query::Keys { pattern: bytes("*") }),
            Statement::from(Query::AppliedIndex),
        ];
        let outcome = server.write(Proposal::transaction(Vec::new(), operations));
        let expected = vec![
            Reply::Ok,
            Reply::not_integer(),
            Reply::Ok,
            Reply::Integer(2),
            value("2"),
            Reply::List(vec![value("n")]),
            Reply::Integer(1),
        ];
        assert_eq!(outcome, Reply::List(expected));
        let reported = Change { index: 1, key: bytes("n"), value: Some(bytes("2")) };
        assert_eq!(server.changes, [reported], "only the final value is reported");
    }
}

/// S76: a few bytes of queries can request gigabytes. A command whose reply does not fit must not
/// execute, because GETDEL deletes the only copy of the value.
#[test]
fn the_reply_of_a_transaction_is_bounded() {
    let mut server = Server::at(ClusterVersion::V1);
    let large = Bytes::from(vec![b'x'; 1024 * 1024]);
    server.write(Command::set(bytes("k"), large.clone(), Condition::Always));
    let fitting = V1_REPLY_BYTES_MAX / large.len();
    let mut operations = vec![Statement::from(get("k")); fitting + 1];
    let set_and_get = Command::Set {
        key: bytes("k"),
        value: bytes("new"),
        condition: Condition::Always,
        expiry: Expiry::Never,
        answer: SetReply::Old,
    };
    let commands = [Command::GetAndDelete { key: bytes("k") }, set_and_get];
    operations.extend(commands.map(Statement::from));
    operations.push(Statement::from(Query::Length { key: bytes("k") }));
    let transaction = Proposal::transaction(Vec::new(), operations);
    let outcome = server.write(transaction);
    let Reply::List(list) = outcome else { panic!("the transaction commits") };
    let too_big = Reply::reply_too_big(V1_REPLY_BYTES_MAX);
    assert!(list[..fitting].iter().all(|outcome| *outcome == Reply::Value(large.clone())));
    let length = Reply::Integer(large.len() as i64);
    assert_eq!(list[fitting..], [too_big.clone(), too_big.clone(), too_big, length]);
}

/// The applier cannot defer a slow query in the middle of an entry.
#[test]
fn the_work_of_a_transaction_is_bounded() {
    let mut server = Server::at(ClusterVersion::V1);
    for number in 0..6000 {
        server.write(set(&number.to_string(), "v"));
    }
    let keys = || Statement::from(Query::Keys { pattern: bytes("*x") });
    let scan = Query::Scan { cursor: 0, pattern: None, count: 10 };
    let operations = vec![keys(), keys(), keys(), Statement::from(scan)];
    let Reply::List(list) = server.write(Proposal::transaction(Vec::new(), operations)) else {
        panic!("the transaction commits");
    };
    assert_eq!(list[0], Reply::List(Vec::new()));
    assert!(
        list[1..3].iter().all(|outcome| matches!(
            outcome.as_invalid(),
            Some(InvalidRequest::TooManyKeys { .. })
        ))
    );
}
