//! Every writing command against a full store: none grows it beyond the reserve, and those that
//! drain it keep working.

use super::{Client, render, unescape};
use crate::kv::bytes::Bytes;
use crate::kv::cluster::ClusterVersion;
use crate::kv::commands::{self, ParseLimits, TABLE};
use crate::kv::database::Database;
use crate::kv::request::encoding;
use crate::kv::request::{
    Action, Annotations, Call, Cost, Proposal, RequestId, ScriptAction, ScriptCall, ScriptLimits,
    Statement, StoreLimit,
};
use crate::kv::tests::snapshot::round_trip;

const RESERVE_BYTES: u64 = 16 * 1024;

/// The number of elements in each collection, and of repetitions of a command.
const ROUNDS: usize = 24;

/// The writes that a full store refuses. `#` is the number of the round, and `NEW` a name that is
/// longer in each round.
const REFUSED: &str = "
    SET NEW v, SET 0 NEW IFNE x, SETNX NEW v, SETEX NEW 9 v, PSETEX NEW 9000 v, GETSET NEW v,
    MSET NEW v, MSETNX NEW v, CAS # v NEW, APPEND # NEW, SETRANGE # 0 NEW, INCR NEW, DECR NEW,
    INCRBY NEW 1, DECRBY NEW 1, INCRBYFLOAT NEW 1, COPY list NEW, COPY list NEW DB 1,
    SETBIT NEW 0 1, BITOP NOT NEW 0, BITFIELD NEW SET u8 0 1, SORT list ALPHA STORE NEW,
    HSET hash NEW v, HMSET hash NEW v, HSETNX hash NEW v, HINCRBY hash NEW 1,
    HINCRBYFLOAT hash NEW 1, LPUSH list NEW, RPUSH list NEW, LPUSHX list NEW, RPUSHX list NEW,
    LSET list # NEW, LINSERT list AFTER # NEW, SADD set NEW, SINTERSTORE NEW set,
    SUNIONSTORE NEW set, SDIFFSTORE NEW set, ZADD zset 1 NEW, ZINCRBY zset 1 NEW,
    ZRANGESTORE NEW zset 0 -1, ZUNIONSTORE NEW 1 zset, ZINTERSTORE NEW 1 zset,
    ZDIFFSTORE NEW 1 zset, XADD stream * f NEW, XSETID stream 99, XGROUP CREATE stream NEW 0,
    XGROUP CREATECONSUMER stream group NEW, RESTORE NEW 0 PAYLOAD, PFADD NEW v, PFMERGE NEW,
    GEOADD zset 1 1 NEW, GEORADIUS zset 0 0 inf M STORE NEW, MSETEX 1 NEW v EX 9,
    GEORADIUSBYMEMBER zset 0 1 KM STOREDIST NEW, GEOSEARCHSTORE NEW zset FROMMEMBER 0 BYBOX 1 1 KM,
    HSETEX hash EX 9 FIELDS 1 NEW v,
    LEASE GRANT 9000, SET NEW v LEASE 2, SETLEASED NEW v LEASE 2, INCREX NEW EX 9";

/// Those that it accepts, at least in the first round.
const ACCEPTED: &str = "
    DEL #, UNLINK #, GETDEL #, DELEX # IFNE NEW, GETEX # EX 99, EXPIRE # 99, PEXPIRE # 99000,
    EXPIREAT # 99999999999, PEXPIREAT # 99999999999000, PERSIST #, SET # v IFEQ v EX 99,
    RENAME # NEW, RENAMENX # NEW, MOVE # 1, SWAPDB 0 1, FLUSHDB, FLUSHALL, SORT list ALPHA,
    DELIFEQ # v, GEORADIUS zset 0 0 inf M, GEORADIUSBYMEMBER zset 0 1 KM,
    HGETDEL hash FIELDS 1 #, HPERSIST hash FIELDS 1 #,
    HGETEX hash EX 9 FIELDS 1 #, HEXPIRE hash 9 FIELDS 1 #, HPEXPIRE hash 9000 FIELDS 1 #,
    HEXPIREAT hash 9999 FIELDS 1 #, HPEXPIREAT hash 9999 FIELDS 1 #,
    HDEL hash #, LPOP list, RPOP list, LMPOP 1 list LEFT, BLPOP list 0, BRPOP list 0,
    BLMPOP 0 1 list LEFT, LREM list 0 #, LTRIM list 1 -1, LMOVE list NEW LEFT LEFT,
    RPOPLPUSH list NEW, BLMOVE list NEW LEFT LEFT 0, BRPOPLPUSH list NEW 0, SREM set #, SPOP set,
    SMOVE set NEW #, ZREM zset #, ZREMRANGEBYRANK zset 0 0, ZREMRANGEBYSCORE zset # #,
    ZREMRANGEBYLEX zset - [#, ZPOPMIN zset, ZPOPMAX zset, ZMPOP 1 zset MIN, BZPOPMIN zset 0,
    BZPOPMAX zset 0, BZMPOP 0 1 zset MIN, XDEL stream 1-#, XTRIM stream MAXLEN 1,
    XACK stream group 1-#, XREADGROUP GROUP group NEW STREAMS stream 0,
    XCLAIM stream group NEW 0 9-9, XDELEX stream IDS 1 1-#, XACKDEL stream group IDS 1 1-#,
    XREADGROUP GROUP group NEW COUNT 1 STREAMS stream >, XREADGROUP GROUP g# old STREAMS stream >,
    XCLAIM stream group NEW 0 1-0, XAUTOCLAIM stream group NEW 0 0,
    XCLAIM stream g# old 0 1-0 1-1 1-2 1-3 1-4 FORCE, XGROUP SETID stream group 0,
    XGROUP DELCONSUMER stream group old, XGROUP DESTROY stream g#, PUBLISH NEW NEW,
    SPUBLISH NEW NEW, SUBSCRIPTIONS 1 1 ADD 1 # CHANNEL NEW, CONFIG SET NOTIFY-KEYSPACE-EVENTS KEA,
    SETTLEPOPS RETURN 1 1 #, LEASE RENEW 2, LEASE TTL 2, LEASE LIST, LEASE REVOKE 2,
    LOCK NEW v LEASE 2, LOCKQUEUE # NEW LEASE 2 WAIT 0, LOCKLEAVE # 2 2, UNLOCK # 2";

fn draining(limit: StoreLimit) -> Annotations {
    Annotations { limit: Some(limit), ..Annotations::default() }
}

fn cases(list: &str) -> impl Iterator<Item = &str> {
    list.split(',').map(str::trim)
}

fn in_round(case: &str, round: usize) -> String {
    let case = case.replace("PAYLOAD", super::dump::STRING);
    let name = "n".repeat(1 + round * 100);
    case.replace('#', &round.to_string()).replace(" NEW", &format!(" {name}"))
}

fn words(line: &str) -> Vec<Bytes> {
    line.split_whitespace().map(unescape).collect()
}

/// A command line as a server parses it.
pub(super) fn parsed(line: &str) -> Statement {
    let words = words(line);
    let cluster_version = ClusterVersion::LATEST;
    let limits = ParseLimits { key_bytes: 1 << 16, value_bytes: 1 << 24, cluster_version };
    let action = match commands::find(&words[0]) {
        Some(row) => commands::parse(row, limits, &words[1..]).expect("the syntax is valid"),
        None => Action::Call(Call::new(&words[0], words[1..].to_vec(), 0).expect("a call")),
    };
    Statement { database: Database::FIRST, action }
}

/// A store that is far beyond its limit, as it may be after one large write.
#[derive(Clone)]
struct FullStore {
    client: Client,
    limit: StoreLimit,
}

impl FullStore {
    fn new() -> FullStore {
        let mut client = Client::new();
        client.check("LEASE GRANT 9000 => :2");
        let each = "SET # v; HSET hash # v; RPUSH list #; SADD set #; ZADD zset # #; \
                    XADD stream 1-# f v; XGROUP CREATE stream g# 0; \
                    XGROUP CREATECONSUMER stream g# old";
        (0..ROUNDS).for_each(|round| drop(client.each(&in_round(each, round))));
        client.check("XGROUP CREATE stream group 0");
        client.check("XREADGROUP GROUP group old COUNT 1 STREAMS stream >");
        FullStore { client, limit: StoreLimit { bytes_max: 1, reserve_bytes: RESERVE_BYTES } }
    }

    fn memory_bytes(&self) -> u64 {
        self.client.server.machine.memory_bytes()
    }

    /// Admits a proposal as a server with a full store does, and applies it.
    fn propose(&mut self, proposal: Proposal) -> String {
        let mut bytes = match proposal.drains() {
            true => encoding::encode_annotated(&proposal, 0, &draining(self.limit)),
            false if Cost::of(&proposal).needs_space() => return "-NOSPACE".into(),
            false => encoding::encode(&proposal, 0),
        };
        let machine = &mut self.client.server.machine;
        let index = machine.applied_index() + 1;
        encoding::tag(&mut bytes, RequestId { server: 1, incarnation: 1, sequence: index }, 1);
        let applied = machine.apply_encoded(index, machine.clock_ms(), &bytes, &mut Vec::new());
        render(&applied.reply.expect("each request is new"))
    }

    fn run(&mut self, line: &str) -> String {
        self.propose(Proposal::Single(parsed(line)))
    }

    fn exec(&mut self, lines: &str) -> String {
        let statements = lines.split(';').map(parsed).collect();
        self.propose(Proposal::Transaction { watches: Vec::new(), statements })
    }

    fn once(&mut self, sequence: u64, line: &str) -> String {
        self.propose(Proposal::Once { client: "c".into(), sequence, statement: parsed(line) })
    }

    fn script(&mut self, action: ScriptAction) -> String {
        self.propose(Proposal::Single(Statement::in_first(Action::Script(action))))
    }

    fn eval(&mut self, text: &str, arguments: Vec<Bytes>) -> String {
        let call = ScriptCall::of_text(text.into(), Vec::new(), arguments);
        let StoreLimit { bytes_max: store_bytes_max, reserve_bytes } = self.limit;
        let limits = ScriptLimits { store_bytes_max, reserve_bytes, ..call.limits };
        self.script(ScriptAction::Run(Box::new(ScriptCall { limits, ..call })))
    }

    /// Runs a line in a script that starts with a removal, and so may use the reserve.
    fn in_script(&mut self, line: &str) -> String {
        self.eval("redis.call('DEL', 'none') return redis.pcall(unpack(ARGV))", words(line))
    }

    /// Repeats a command until it is refused, which must be soon.
    fn until_refused(&mut self, line: impl Fn(usize) -> String) {
        assert!((0..200).any(|round| self.run(&line(round)).starts_with("-NOSPACE")));
    }
}

#[test]
fn every_writing_command_has_a_case() {
    let all: Vec<_> = cases(REFUSED).chain(cases(ACCEPTED)).map(|it| format!("{it} ")).collect();
    let is_covered = |name: &str| all.iter().any(|case| case.starts_with(&format!("{name} ")));
    for spec in TABLE.iter().map(|row| &row.spec).filter(|spec| spec.writes) {
        assert!(is_covered(spec.name), "add {} to REFUSED or ACCEPTED", spec.name);
        for subcommand in spec.subcommands.iter().filter(|it| it.name != "HELP") {
            let is_read = subcommand.flags.contains(commands::Flag::IsLocalRead);
            assert!(is_read || is_covered(subcommand.full_name), "add {}", subcommand.full_name);
        }
    }
}

#[test]
fn a_full_store_refuses_what_adds_data_and_accepts_what_drains_it() {
    let full = FullStore::new();
    for line in cases(REFUSED).map(|case| in_round(case, 0)) {
        assert_eq!(full.clone().run(&line), "-NOSPACE", "{line}");
        assert_eq!(full.clone().exec(&format!("RPOPLPUSH list a; {line}")), "-NOSPACE", "{line}");
    }
    for line in cases(ACCEPTED).map(|case| in_round(case, 0)) {
        let in_transaction = full.clone().exec(&line);
        assert!(in_transaction.starts_with('[') && !in_transaction.starts_with("[-"), "{line}");
        for reply in [full.clone().run(&line), full.clone().once(1, &line)] {
            assert!(!reply.starts_with('-'), "{line}: {reply}");
        }
        assert!(!full.clone().in_script(&line).starts_with("-NOSPACE"), "{line}");
    }
}

#[test]
fn no_command_grows_a_full_store_beyond_the_reserve() {
    type Way = fn(&mut FullStore, &str) -> String;
    let ways: [Way; 3] = [FullStore::run, FullStore::exec, FullStore::in_script];
    let full = FullStore::new();
    for case in cases(REFUSED).chain(cases(ACCEPTED)) {
        for (number, way) in ways.into_iter().enumerate() {
            let mut store = full.clone();
            (0..ROUNDS).for_each(|round| drop(way(&mut store, &in_round(case, round))));
            let added_bytes = store.memory_bytes().saturating_sub(full.memory_bytes());
            assert!(added_bytes <= RESERVE_BYTES, "{case} adds {added_bytes} in way {number}");
        }
    }
}

#[test]
fn the_texts_of_scripts_stay_within_the_reserve_and_eval_still_runs() {
    let mut store = FullStore::new();
    let before = store.memory_bytes();
    let text = |number: usize| format!("return {number} -- {}", "x".repeat(200));
    for number in 0..100 {
        assert_eq!(store.eval(&text(number), Vec::new()), format!(":{number}"));
    }
    let mut load = |number| store.script(ScriptAction::load(text(number).into()));
    assert!((100..200).any(|number| load(number).starts_with("-NOSPACE")));
    assert!(store.memory_bytes() - before <= RESERVE_BYTES);
}

#[test]
fn the_once_table_of_a_full_store_evicts_instead_of_growing() {
    let mut store = FullStore::new();
    for number in 0..100 {
        let client = format!("{number:0>1000}").into();
        let statement = parsed("DEL none");
        assert_eq!(store.propose(Proposal::Once { client, sequence: 1, statement }), ":0");
    }
    let clients = store.client.server.machine.once.clients().count() as u64;
    assert!((8..=RESERVE_BYTES / 1000).contains(&clients), "{clients}");
}

#[test]
fn a_flood_of_long_names_leaves_space_for_the_workers() {
    let mut store = FullStore::new();
    let name = |round: usize| format!("{round:0>300}");
    store.until_refused(|it| format!("XREADGROUP GROUP group {} STREAMS stream 0", name(it)));
    assert_eq!(store.run("BLMOVE list active LEFT LEFT 0"), "0");
    let read = store.run("XREADGROUP GROUP group restarted COUNT 1 STREAMS stream >");
    assert_eq!(read, "Keyed[stream [[1-1 [f v]]]]");
}

#[test]
fn a_consumer_drains_its_stream_after_others_have_used_up_the_reserve() {
    let mut store = FullStore::new();
    store.until_refused(|it| format!("XREADGROUP GROUP group c{it} STREAMS stream 0"));
    store.until_refused(|it| format!("XREADGROUP GROUP g{} old STREAMS stream >", 1 + it / 9));
    for id in (0..ROUNDS).map(|round| format!("1-{round}")) {
        let read = store.run("XREADGROUP GROUP g0 old STREAMS stream >");
        assert_eq!(read, format!("Keyed[stream [[{id} [f v]]]]"));
        assert_eq!(store.run(&format!("XACK stream g0 {id}")), ":1");
    }
}

#[test]
fn a_refused_move_changes_nothing_and_succeeds_once_space_is_freed() {
    let mut store = FullStore::new();
    store.until_refused(|it| format!("XREADGROUP GROUP group c{it} STREAMS stream 0"));
    let line = format!("RPOPLPUSH list {}", "n".repeat(500));
    let refusal = store.exec(&format!("LPOP list; {line}"));
    assert!(refusal.starts_with("-NOSPACE") && refusal.contains("limits.store_bytes"));
    assert!(store.once(1, &line).starts_with("-NOSPACE"));
    store.client.check(&format!("LLEN list => :{ROUNDS}"));

    let machine = &store.client.server.machine;
    assert!(machine.databases.reserve.used_bytes > 0);
    assert_eq!(round_trip(machine).databases.reserve, machine.databases.reserve);

    assert_eq!(store.run("DEL stream"), ":1");
    assert_eq!(store.once(1, &line), (ROUNDS - 1).to_string());
}

#[test]
fn a_draining_entry_has_its_write() {
    let proposal = Proposal::Single(parsed("RENAME a b"));
    let limit = FullStore::new().limit;
    for revision in [0, 300] {
        let bytes = encoding::encode_annotated(&proposal, revision, &draining(limit));
        assert_eq!(encoding::decode_untagged(&bytes), Some(proposal.clone()));
    }
}

#[test]
fn a_holder_repeats_its_lock_without_any_reserve() {
    let mut store = FullStore::new();
    let token = store.run("LOCK job v LEASE 2");
    store.limit = StoreLimit { bytes_max: 0, reserve_bytes: 0 };
    assert_eq!(store.run("LOCK job v LEASE 2"), token);
    assert_eq!(store.run("LOCKQUEUE job v LEASE 2 WAIT 0"), token);
    assert!(store.run("LOCK other v LEASE 2").starts_with("-NOSPACE"));
}

#[test]
fn a_field_is_renewed_without_any_reserve_and_gets_its_first_deadline_from_the_reserve() {
    let mut store = FullStore::new();
    assert_eq!(store.run("HEXPIRE hash 9 FIELDS 1 0"), "[:1]");
    let in_script = "return redis.call('HEXPIRE', 'hash', 9, 'FIELDS', 1, 1)";
    assert_eq!(store.eval(in_script, Vec::new()), "[:1]");
    store.limit.reserve_bytes = 0;
    assert_eq!(store.run("HEXPIRE hash 99 FIELDS 2 0 1"), "[:1 :1]");
    assert_eq!(store.run("HGETEX hash PX 12345 FIELDS 1 0"), "[v]");
    assert!(store.run("HEXPIRE hash 9 FIELDS 1 2").starts_with("-NOSPACE"));
    store.client.check("HTTL hash FIELDS 1 2 => [:-1]");
}
