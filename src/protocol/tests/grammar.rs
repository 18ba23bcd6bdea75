//! The request that each command parses into. Lines and arrays give the same result.

use std::assert_matches;

use crate::kv::commands::Section;
use crate::kv::reply::Reply;
use crate::kv::request::{Action, Command, Query};
use crate::protocol::session::Step;
use crate::protocol::types::{ClientRequest, ServerCommand};
use crate::protocol::{AdminCommand, Introspection, Route};

use super::server::{specs, steps, words};

/// The command, and the rendering of its request.
const REQUESTS: &[(&str, &str)] = &[
    ("GET k", "GET k"),
    ("get k stale", "stale GET k"),
    ("GETV k", "GETV k"),
    ("SET k v", "SET k v"),
    ("SET k v GET NX PX 5", "SET k v NX PX 5 GET"),
    ("SET k v PX 5 nx get", "SET k v NX PX 5 GET"),
    ("SET k v XX KEEPTTL", "SET k v XX KEEPTTL"),
    ("SET k v IFEQ old EX 10", "SET k v IFEQ old PX 10000"),
    ("SET k v IFVER 0", "SET k v IFVER 0"),
    ("SET k v EXAT 10", "SET k v PXAT 10000"),
    ("SET k v PXAT 10", "SET k v PXAT 10"),
    ("SET k v NX NX EX 1 EX 2", "SET k v NX PX 2000"),
    ("SETEX k 10 v", "SET k v PX 10000"),
    ("PSETEX k 10 v", "SET k v PX 10"),
    ("GETSET k v", "SET k v GET"),
    ("GETDEL k", "GETDEL k"),
    ("GETEX k", "GET k"),
    ("GETEX k EX 1", "GETEX k PX 1000"),
    ("GETRANGE k 0 -1", "GETRANGE k 0 -1"),
    ("SUBSTR k 0 -1", "GETRANGE k 0 -1"),
    ("MGET a b", "MGET a b"),
    ("MSET a 1 b 2", "MSET a 1 b 2"),
    ("MSETNX a 1 b 2", "MSETNX a 1 b 2"),
    ("STRLEN k", "STRLEN k"),
    ("TYPE k", "TYPE k"),
    ("SETRANGE k 5 v", "SETRANGE k 5 v"),
    ("RENAME a b", "RENAME a b"),
    ("RENAMENX a b", "RENAMENX a b"),
    ("COPY a b", "COPY a b"),
    ("COPY a b db 0 replace", "COPY a b DB 0 REPLACE"),
    ("SCAN 7 TYPE list", "SCAN 7 TYPE list COUNT 10"),
    ("EXISTS a b", "EXISTS a b"),
    ("TOUCH a b", "EXISTS a b"),
    ("DEL a b", "DEL a b"),
    ("UNLINK a b", "DEL a b"),
    ("FLUSHALL", "FLUSHALL"),
    ("FLUSHDB async", "FLUSHDB"),
    ("FLUSHALL SYNC", "FLUSHALL"),
    ("CAS k a b", "CAS k a b"),
    ("DELEX k IFEQ v", "DELEX k IFEQ v"),
    ("EXPIRE k 10", "PEXPIRE k 10000"),
    ("EXPIRE k -1 NX", "PEXPIRE k -1000 NX"),
    ("PEXPIRE k 10 XX GT", "PEXPIRE k 10 GT"),
    ("EXPIREAT k 10 LT", "PEXPIREAT k 10000 LT"),
    ("PEXPIREAT k 0", "PEXPIREAT k 0"),
    ("PERSIST k", "PERSIST k"),
    ("TTL k", "TTL k"),
    ("PTTL k", "PTTL k"),
    ("EXPIRETIME k", "EXPIRETIME k"),
    ("PEXPIRETIME k", "PEXPIRETIME k"),
    ("RANGE a b LIMIT 5", "RANGE a b LIMIT 5"),
    ("PREFIX ca", "RANGE ca cb"),
    ("RANGE a LIMIT 5", "RANGE a LIMIT 5"),
    ("PREFIX ca CURSOR k6361", "RANGE \"ca\\x00\" cb LIMIT 1000 CURSOR 0"),
    ("SCAN 0", "SCAN 0 COUNT 10"),
    (
        "SCAN 18446744073709551615 COUNT 9999999 MATCH a*",
        "SCAN 18446744073709551615 MATCH a* COUNT 1000000",
    ),
    ("KEYS a*", "KEYS a*"),
    ("DBSIZE", "DBSIZE"),
    ("LASTINDEX", "LASTINDEX"),
    ("ONCE me 1 INCR k", "ONCE me 1 INCRBY k 1"),
    ("ONCE me 9223372036854775807 SET k v NX", "ONCE me 9223372036854775807 SET k v NX"),
    ("DECRBY k 5", "INCRBY k -5"),
];

fn rendered(input: &Step) -> String {
    match input {
        Step::Execute(ClientRequest::Write(write)) => write.to_string(),
        Step::Execute(ClientRequest::Read(query)) => query.to_string(),
        Step::Execute(ClientRequest::StaleRead(query)) => format!("stale {query}"),
        other => panic!("neither read nor write: {other:?}"),
    }
}

#[test]
fn every_command_parses_into_the_expected_request() {
    for (typed, expected) in REQUESTS {
        let by_line = steps(format!("{typed}\n"));
        assert_eq!(rendered(&by_line[0]), *expected, "{typed}");
        assert_eq!(steps(words(typed)), by_line, "{typed}");
        assert_eq!(steps(format!("{}\n", typed.to_lowercase()))[0].clone(), {
            steps(words(&typed.to_lowercase()))[0].clone()
        });
    }
}

/// Covers the fields that the rendering omits.
#[test]
fn limits_and_open_bounds_are_part_of_the_request() {
    let action = |line| match &steps(line)[..] {
        [Step::Execute(request)] => request.statements()[0].action.clone(),
        other => panic!("{other:?}"),
    };
    let Action::Command(Command::Append { value_bytes_max, .. }) = action("APPEND k v\n") else {
        panic!("an APPEND")
    };
    assert_eq!(value_bytes_max, super::server::VALUE_BYTES_MAX as u64);
    let range = action("PREFIX \"\\xff\\xff\"\n");
    assert_matches!(range, Action::Query(Query::Range { to: None, .. }));
}

#[test]
fn server_commands_parse_into_the_expected_request() {
    let introspect =
        |introspect| Step::Execute(ClientRequest::Server(ServerCommand::Introspect(introspect)));
    let admin = |admin| Step::Execute(ClientRequest::Server(ServerCommand::Admin(admin)));
    let list = |words: &[&str]| words.iter().map(|word| word.as_bytes().to_vec().into()).collect();
    for (typed, expected) in [
        ("STATUS", introspect(Introspection::Status)),
        ("why", introspect(Introspection::Why)),
        (
            "EXPLAIN set k v",
            introspect(Introspection::Explain { command: "SET", route: Route::Write }),
        ),
        (
            "EXPLAIN EXEC",
            introspect(Introspection::Explain { command: "EXEC", route: Route::Write }),
        ),
        (
            "EXPLAIN ONCE a 1 DEL k",
            introspect(Introspection::Explain { command: "ONCE", route: Route::Write }),
        ),
        (
            "EXPLAIN GET k",
            introspect(Introspection::Explain { command: "GET", route: Route::Read }),
        ),
        (
            "EXPLAIN GET k STALE",
            introspect(Introspection::Explain { command: "GET", route: Route::StaleRead }),
        ),
        (
            "EXPLAIN FEED k",
            introspect(Introspection::Explain { command: "FEED", route: Route::AppliedLog }),
        ),
        (
            "EXPLAIN RAFT SNAPSHOT",
            introspect(Introspection::Explain { command: "RAFT", route: Route::Admin }),
        ),
        (
            "EXPLAIN PING",
            introspect(Introspection::Explain { command: "PING", route: Route::Local }),
        ),
        (
            "EXPLAIN EXPLAIN x",
            introspect(Introspection::Explain { command: "EXPLAIN", route: Route::Local }),
        ),
        ("INFO", introspect(Introspection::Info { sections: vec![] })),
        (
            "INFO server raft",
            introspect(Introspection::Info { sections: list(&["server", "raft"]) }),
        ),
        ("LOG 5", introspect(Introspection::Log { from: 5, count: 10 })),
        ("LOG 5 100", introspect(Introspection::Log { from: 5, count: 100 })),
        (
            "CONFIG GET save app*",
            introspect(Introspection::ConfigGet { patterns: list(&["save", "app*"]) }),
        ),
        ("CLIENT LIST", introspect(Introspection::ClientList)),
        ("RAFT TRANSFER", admin(AdminCommand::Transfer { to: None })),
        ("RAFT TRANSFER 2", admin(AdminCommand::Transfer { to: Some(2) })),
        ("RAFT STEPDOWN", admin(AdminCommand::StepDown)),
        ("RAFT SNAPSHOT", admin(AdminCommand::Snapshot)),
        (
            "WAITINDEX 5 60000",
            Step::Execute(ClientRequest::WaitIndex { index: 5, wait_ms: 60_000 }),
        ),
        ("QUIT", Step::Execute(ClientRequest::Quit)),
        ("PING", Step::Reply(Reply::Text("PONG"))),
        ("ECHO x", Step::Reply(Reply::Value(b"x".to_vec().into()))),
    ] {
        assert_eq!(steps(words(typed)), [expected], "{typed}");
    }
}

#[test]
fn faults_round_trip_through_their_syntax() {
    for typed in ["PARTITION 1,2 | 3", "PARTITION 3", "HEAL", "PAUSE 20", "DISK 0", "DROP 100"] {
        for (here, expected) in [("", false), ("HERE ", true)] {
            let found = steps(words(&format!("FAULT {here}{typed}")));
            let [
                Step::Execute(ClientRequest::Server(ServerCommand::Admin(AdminCommand::Fault {
                    fault,
                    local_only,
                }))),
            ] = &found[..]
            else {
                panic!("{typed}: {found:?}")
            };
            assert_eq!((fault.to_string().as_str(), *local_only), (typed, expected));
        }
    }
}

/// A row's usage string agrees with its arity, and no name appears twice.
#[test]
fn rows_are_consistent() {
    for spec in specs() {
        // Every second part is inside brackets.
        let required: String = spec.usage.split(['[', ']']).step_by(2).collect();
        if !spec.usage.contains('|') || !required.contains('|') {
            // The fewest options of a search are `FROMMEMBER member BYRADIUS radius unit`.
            let options = if spec.name.starts_with("GEOSEARCH") { 5 } else { 0 };
            // CONFIG GET without a pattern is an error of the subcommand.
            let count = required.split_whitespace().count() + options;
            assert!(count == spec.arity.min || spec.name == "CONFIG", "{}", spec.name);
        }
        let is_fixed = spec.arity.max == Some(spec.arity.min);
        // The alternatives of a list command are single words.
        let has_choice = spec.usage.contains('|') && spec.section != Section::List;
        assert_eq!(is_fixed, !spec.usage.contains('[') && !has_choice, "{}", spec.name);
        let same = specs().filter(|other| other.name == spec.name);
        assert_eq!(same.count(), 1, "{}", spec.name);
        assert!(spec.summary.len() < 80 && !spec.summary.ends_with('.'), "{}", spec.name);
    }
}
