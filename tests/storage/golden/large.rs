//! The rules of old cluster versions that take more data to reach than a golden log can hold.

use std::assert_matches;

use raft_server::internals::kv::StateMachine;
use raft_server::internals::kv::bytes::Bytes;
use raft_server::internals::kv::cluster::{ClusterVersion, Control};
use raft_server::internals::kv::database::Database;
use raft_server::internals::kv::reply::{Error, InvalidRequest, Reply};
use raft_server::internals::kv::request::{
    Action, Command, Proposal, Query, RequestId, ScriptAction, Statement, encoding,
};

use super::writes;

const MIB: usize = 1 << 20;

/// A state machine, and the number of events of its last entry.
#[derive(Default)]
struct Log {
    machine: StateMachine,
    event_count: usize,
}

impl Log {
    fn at(version: ClusterVersion) -> Log {
        let mut log = Log::default();
        if version != ClusterVersion::V1 {
            let control = Control::RaiseVersion(version);
            log.machine.apply_leader_entry(1, 0, Some(&control), &mut Vec::new());
        }
        log
    }

    fn apply(&mut self, proposal: &Proposal) -> Reply {
        let index = self.machine.applied_index() + 1;
        let request = RequestId { server: 1, incarnation: 1, sequence: index };
        let mut command = encoding::encode(proposal, 0);
        encoding::tag(&mut command, request, index);
        let body = encoding::decode(&command).expect("a valid entry");
        let mut events = Vec::new();
        let applied = self.machine.apply_body(index, 0, body, &mut events);
        self.event_count = events.len();
        applied.and_then(|it| it.reply).expect("a reply")
    }

    /// Sets this many keys of 1 KiB, the longest that cluster version 1 accepts.
    fn fill(&mut self, count: usize) {
        let pair = |key: usize| (Bytes::from(format!("{key:01024}")), Bytes::from(""));
        let pairs: Vec<_> = (0..count).map(pair).collect();
        for pairs in pairs.chunks(1000) {
            let command = Command::SetMany { pairs: pairs.to_vec(), if_absent: false };
            assert_eq!(self.apply(&writes::single(command)), Reply::Ok);
        }
    }

    /// Runs a query in a transaction, because only then is it part of the log.
    fn query(&mut self, query: Query) -> Reply {
        let statements = vec![in_first(Action::Query(query))];
        let reply = self.apply(&Proposal::Transaction { watches: Vec::new(), statements });
        items(&reply)[0].clone()
    }

    fn state_hash(&self) -> String {
        format!("{:016x}", self.machine.state_hash())
    }
}

fn in_first(action: Action) -> Statement {
    Statement { database: Database::FIRST, action }
}

fn items(reply: &Reply) -> &[Reply] {
    match reply {
        Reply::List(items) => items,
        other => panic!("{other:?} is not a list"),
    }
}

/// Pins `since::LARGE_LISTINGS`.
#[test]
fn scan_and_keys_return_more_than_1000_keys_only_from_version_6() {
    let listings = |version| {
        let mut log = Log::at(version);
        log.fill(1001);
        let page = log.query(Query::Scan { cursor: 0, pattern: None, count: 2000 });
        (items(&items(&page)[1]).len(), log.query(Query::Keys { pattern: "*".into() }))
    };
    let (scanned, keys) = listings(ClusterVersion::V1);
    assert_eq!(scanned, 1000);
    let Reply::Error(error) = keys else { panic!("KEYS has returned more than 1000 keys") };
    assert_matches!(*error, Error::Invalid(InvalidRequest::TooManyKeys { .. }));

    let (scanned, keys) = listings(ClusterVersion::V6);
    assert_eq!((scanned, items(&keys).len()), (1001, 1001));
}

/// Pins `since::LISTED_BYTES_LIMIT` by the events. The state hash covers the tombstones, and so
/// pins `since::LARGE_FLUSHES` and `since::TOMBSTONE_BYTES_LIMIT`.
#[test]
fn a_flush_at_version_1_lists_every_key_and_leaves_every_tombstone() {
    let flush = |version| {
        let mut log = Log::at(version);
        log.fill(17_000);
        assert_eq!(log.apply(&writes::single(Command::Flush)), Reply::Ok);
        (log.event_count, log.state_hash())
    };
    assert_eq!(flush(ClusterVersion::V1), (17_000, "c8ebef019fe489e0".to_owned()));
    // 16 MiB of keys, and a gap.
    assert_eq!(flush(ClusterVersion::V6), (16_385, "d0728dd903e80a30".to_owned()));
}

/// Pins `since::LARGE_ONCE_REPLIES`.
#[test]
fn large_replies_evict_a_small_client_of_once_only_at_version_1() {
    let retry = |version| {
        let mut log = Log::at(version);
        let increment = Command::Increment { key: "n".into(), delta: 1 };
        let increment = writes::once("small".into(), 1, increment);
        log.apply(&increment);
        let value = Bytes::from("x".repeat(MIB));
        for client in 0..64 {
            let pairs = vec![("large".into(), value.clone())];
            log.apply(&writes::single(Command::SetMany { pairs, if_absent: false }));
            let take = Command::GetAndDelete { key: "large".into() };
            log.apply(&writes::once(client.to_string().into(), 1, take));
        }
        log.apply(&increment)
    };
    assert_eq!(retry(ClusterVersion::V1), Reply::Integer(2), "the retry executes again");
    assert_eq!(retry(ClusterVersion::V6), Reply::Integer(1), "the reply is cached");
}

/// Pins `since::SCRIPT_EVICTION`.
#[test]
fn a_full_table_of_scripts_refuses_a_load_only_at_version_6() {
    let loaded = |version| {
        let mut log = Log::at(version);
        let mut count = 0;
        for number in 0..17 {
            let text = format!("return {number} --{}", "x".repeat(MIB - 1000));
            let action = Action::Script(ScriptAction::load(text.into()));
            let reply = log.apply(&Proposal::Single(in_first(action)));
            count += usize::from(matches!(reply, Reply::Value(_)));
        }
        count
    };
    assert_eq!((loaded(ClusterVersion::V6), loaded(ClusterVersion::V7)), (16, 17));
}
