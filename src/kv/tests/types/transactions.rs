//! Transactions with calls and several databases, and the budget of an entry.

use super::{Client, render, unescape};
use crate::config::limits::{ENTRY_REPLY_BYTES_MAX, TRANSACTION_COMMANDS_MAX};
use crate::kv::budget::EntryBudget;
use crate::kv::cluster::ClusterVersion;
use crate::kv::commands::Budget;
use crate::kv::tests::prelude::*;
use crate::kv::tests::{Server, bytes};
use crate::kv::transaction::may_exceed_budget;

pub(super) const MIB: usize = 1024 * 1024;

impl Client {
    /// A command line, after its database if that is not 0. The word `MIB` stands for 1 MiB.
    pub(super) fn statement(&self, line: &str) -> Statement {
        let word = |word| if word == "MIB" { vec![b'x'; MIB].into() } else { unescape(word) };
        let mut words: Vec<Bytes> = line.split_whitespace().map(word).collect();
        let database = parse_integer(&words[0]).and_then(Database::new);
        words.drain(..usize::from(database.is_some()));
        let key = || words[1].clone();
        let other = || words[2].clone();
        let action = match (&words[0][..], words.len()) {
            (b"COPY", 3) => {
                Action::Command(Command::Copy { key: key(), new_key: other(), replace: true })
            }
            (b"RENAME", 3) => {
                Action::Command(Command::Rename { key: key(), new_key: other(), if_absent: false })
            }
            (b"GETDEL", 2) => Action::Command(Command::GetAndDelete { key: key() }),
            (b"KEYS", 2) => Action::Query(Query::Keys { pattern: key() }),
            _ => self.action(&words),
        };
        Statement { database: database.unwrap_or_default(), action }
    }

    /// Command lines separated by semicolons, each of which may start with a count: `3× LPOP k`.
    pub(super) fn statements(&self, lines: &str) -> Vec<Statement> {
        let repeated = lines.split(';').flat_map(|line| {
            let (count, line) = line.split_once('×').unwrap_or(("1", line));
            vec![self.statement(line); count.trim().parse().expect("a count")]
        });
        repeated.collect()
    }

    pub(super) fn exec(&mut self, lines: &str) -> Reply {
        let statements = self.statements(lines);
        self.propose(Proposal::Transaction { watches: Vec::new(), statements })
    }

    /// Runs each line as an entry of its own.
    pub(super) fn each(&mut self, lines: &str) -> Vec<Reply> {
        self.statements(lines).into_iter().map(|it| self.propose(Proposal::Single(it))).collect()
    }
}

#[test]
fn a_transaction_mixes_commands_queries_and_calls_in_several_databases() {
    let lines =
        "SET k v; 9 RPUSH k a b; LPOP k; 9 GET k; 9 LPOP k; 9 MOVE k 1; 1 LRANGE k 0 -1; GET k";
    let outcome = Client::new().exec(lines);
    assert_eq!(render(&outcome), "[OK :2 -WRONGTYPE -WRONGTYPE a :1 [b] v]");
}

#[test]
fn a_watch_sees_the_writes_to_its_key_in_its_database_only() {
    let cases = [
        ("9 SADD k b", true),
        ("9 SADD k a", false),
        ("SADD k b", false),
        ("9 SREM k a; 9 SADD k a", true),
        ("9 PEXPIRE k 1000", true),
        ("9 MOVE k 0", true),
        ("9 FLUSHDB", true),
        ("FLUSHDB", false),
        ("FLUSHALL", true),
        ("SWAPDB 9 1; SWAPDB 9 1", true),
        ("SWAPDB 0 1", false),
    ];
    for (lines, aborts) in cases {
        let mut client = Client::new();
        client.each("9 SADD k a");
        let seen_at = client.server.machine.applied_index();
        let watch = Watch { key: bytes("k"), seen_at, existed: true };
        client.each(lines);
        let watches = vec![(Database::new(9).expect("it exists"), watch)];
        let outcome = client.propose(Proposal::Transaction { watches, statements: Vec::new() });
        assert_eq!(outcome == Reply::NullList, aborts, "{lines}");
    }
}

#[test]
fn a_proposal_below_version_6_is_refused() {
    let mut client = Client { server: Server::at(ClusterVersion::V1), ..Client::new() };
    let refusal = Reply::error("ERR this command needs cluster version 6");
    assert_eq!(client.each("SADD k a; 1 SET k v"), [refusal.clone(), refusal.clone()]);
    assert_eq!(client.exec("SET k v; SADD s a"), refusal);
    assert_eq!(client.server.machine.key_count(), 0);
}

#[test]
fn a_carried_statement_in_the_log_is_not_executed() {
    let mut client = Client::new();
    client.each("SADD k a");
    // The released library marks a statement like this, to pass it through an empty range.
    let from = postcard::serialize_with_flavor(&client.statement("SPOP k"), vec![0xff])
        .expect("it fits")
        .into();
    let to = Some(Bytes::default());
    let limit = RangeLimit::First(0);
    let action = Action::Query(Query::Range { from, to, limit });
    let statements = vec![Statement { database: Database::FIRST, action }];
    let outcome = client.propose(Proposal::Transaction { watches: Vec::new(), statements });
    assert_eq!((render(&outcome), client.run("SCARD k")), ("[[]]".into(), ":1".into()));
}

#[test]
fn random_choices_depend_on_the_entry_alone() {
    let mut one = Client::new();
    let members: String = (0..100).map(|number| format!(" {number}")).collect();
    one.each(&format!("SADD k {members}"));
    let mut other = one.clone();
    other.run("SRANDMEMBER k");
    let chosen = one.exec("9× SRANDMEMBER k; SPOP k 3");
    assert_eq!(other.exec("9× SRANDMEMBER k; SPOP k 3"), chosen);
    assert_ne!(one.exec("9× SRANDMEMBER k"), one.exec("9× SRANDMEMBER k"));
}

/// In most cases the data that is too large gets to its key only during the transaction.
#[test]
fn a_transaction_over_its_budget_executes_nothing() {
    let sources = " string".repeat(5000);
    let fields = " f".repeat(65);
    let cases = [
        ("400× COPY list copy", "take"),
        ("400× COPY list copy DB 1 REPLACE", "take"),
        ("65× COPY string copy", "create"),
        (&format!("BITOP AND copy {sources}"), "take"),
        ("65× LRANGE list 0 -1; DEL list", "return"),
        ("RPUSH new MIB; 65× LINDEX new 0", "return"),
        ("RENAME list new; 65× LINDEX new 0", "return"),
        ("RPOPLPUSH list new; 65× LINDEX new 0", "return"),
        (&format!("HSET new f MIB; HMGET new {fields}"), "return"),
        ("64× GET string; LPOP list", "return"),
    ];
    let mut full = Client::new();
    full.each("RPUSH list MIB; SET string MIB; SET kept v");
    full.events.clear();
    for (lines, verb) in cases {
        let mut client = full.clone();
        let mut idle = full.clone();
        let outcome = client.exec(&format!("DEL kept; 7 SADD other a; {lines}"));
        let text = outcome.as_coded_error().map(|_| render(&outcome));
        let expected = format!("-TOOBIG the transaction would {verb} more than");
        assert!(text.is_some_and(|text| text.starts_with(&expected)), "{lines:.40}");
        idle.exec("TYPE kept");
        assert!(client.server.machine == idle.server.machine, "{lines:.40}");
        assert_eq!(client.events, []);
    }
}

/// Without it, every lookup would be a search of the key order until the next restart.
#[test]
fn a_rollback_keeps_the_hash_index() {
    let sets = |prefix: &str| (0..50).map(|it| format!("SET {prefix}{it} v;")).collect::<String>();
    let deletions: String = (0..40).map(|number| format!("DEL old{number};")).collect();
    let mut client = Client::new();
    client.each(&format!("{} 1 SET other v; 2 RPUSH list MIB", sets("old")));
    for lines in [&sets("new"), &deletions, "DEL old0; SET new v;", "FLUSHDB;", "SWAPDB 0 1;"] {
        let outcome = client.exec(&format!("{lines} 65× 2 LINDEX list 0"));
        assert!(outcome.as_coded_error().is_some(), "it is refused: {lines:.20}");
        for (_, store) in client.server.machine.databases() {
            assert!(store.is_indexed(), "{lines:.20}");
            store.check();
        }
    }
}

#[test]
fn a_write_whose_reply_does_not_fit_removes_nothing() {
    let mut client = Client::new();
    client.each("65× RPUSH list MIB; SET string MIB");
    let popped = render(&client.each("LPOP list 65")[0]);
    assert!(popped.starts_with("-TOOBIG the command would return more than 67108864 bytes"));

    let Reply::List(list) = client.exec("64× GET string; GETDEL string; LLEN list") else {
        panic!("a value that does not fit fails alone")
    };
    let too_big = Reply::reply_too_big(ENTRY_REPLY_BYTES_MAX);
    assert_eq!((list[63].bytes(), &list[64..]), (MIB, &[too_big, Reply::Integer(65)][..]));
    client.check("EXISTS string => :1");
}

#[test]
fn the_transactions_of_job_queues_need_no_checkpoint() {
    let mut client = Client::new();
    client.exec("1000× RPUSH queue job; ZADD retries 1 job");
    let job = "SADD queues q; HSET job data payload; PEXPIRE job 500; RPUSH queue job";
    let finish =
        "LREM queue 1 job; ZREMRANGEBYSCORE retries 0 5; LRANGE queue 0 9; GET k; LPOP queue";
    for lines in [[job; 2000].join(";"), [finish; 20].join(";")] {
        let statements = client.statements(&lines);
        let budget = Budget::of_entry(EntryBudget::default());
        assert!(!may_exceed_budget(&client.server.machine.databases, &statements, &budget));
    }
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn the_longest_transaction_is_executed() {
    let mut client = Client::new();
    let count = TRANSACTION_COMMANDS_MAX - 2;
    let Reply::List(list) = client.exec(&format!("{count}× HINCRBY k n 1; HGET k n; KEYS *"))
    else {
        panic!("it is a transaction")
    };
    assert_eq!(render(&Reply::List(list[count..].to_vec())), format!("[{count} [k]]"));
    assert_eq!(client.events.len(), 1);
}
