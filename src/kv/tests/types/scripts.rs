//! Scripts in the state machine: what is undone, what is stored, and what a full store allows.

use super::{Client, render};
use crate::config::limits::{
    ENTRY_TIME_MS, REMOVED_SCRIPT_KEPT_MS, SCRIPT_RESULT_DEPTH_MAX, SCRIPT_TEXT_BYTES_MAX,
    STORED_SCRIPTS_MAX,
};
use crate::kv::cluster::{ClusterVersion, Control};
use crate::kv::request::{ScriptLimits, ScriptSource};
use crate::kv::scripting::lua;
use crate::kv::store::ScriptTable;
use crate::kv::tests::Server;
use crate::kv::tests::prelude::*;
use crate::kv::tests::snapshot::round_trip;

/// Runs each argument as a command line, and returns the last reply. `STOP` reaches a limit.
const RUN_LINES: &str = "
    local reply
    for _, line in ipairs(ARGV) do
        if line == 'STOP' then string.rep('x', 2^30) end
        local words = {}
        for word in line:gmatch('%S+') do words[#words + 1] = word end
        reply = redis.call(unpack(words))
    end
    return reply";

const OVER_MEMORY: &str = "limits.entry_memory_bytes";

fn eval(text: &str) -> ScriptCall {
    ScriptCall::of_text(text.into(), Vec::new(), Vec::new())
}

/// A call that runs these command lines, which are separated by commas.
fn lines(lines: &str) -> ScriptCall {
    ScriptCall {
        arguments: lines.split_terminator(',').map(Bytes::from).collect(),
        ..eval(RUN_LINES)
    }
}

fn from(source: ScriptSource, call: ScriptCall) -> ScriptCall {
    ScriptCall { source, ..call }
}

fn statement(action: ScriptAction) -> Statement {
    Statement { database: Database::FIRST, action: Action::Script(action) }
}

fn running(call: ScriptCall) -> Statement {
    statement(ScriptAction::Run(Box::new(call)))
}

impl Client {
    fn script(&mut self, action: ScriptAction) -> String {
        render(&self.propose(Proposal::Single(statement(action))))
    }

    fn call(&mut self, call: ScriptCall) -> String {
        render(&self.propose(Proposal::Single(running(call))))
    }

    fn call_once(&mut self, sequence: u64, call: ScriptCall) -> Reply {
        self.propose(Proposal::Once { client: "c".into(), sequence, statement: running(call) })
    }

    fn exec_all(&mut self, statements: Vec<Statement>) -> String {
        render(&self.propose(Proposal::Transaction { watches: Vec::new(), statements }))
    }
}

#[test]
fn a_script_that_reaches_a_limit_leaves_no_trace() {
    let mut start = Client::new();
    let long = "x".repeat(500);
    let setup = format!(
        "SET s 1,SET long {long} PX 9000,SET gone 1,DEL gone,RPUSH l a b,HSET h f v,SADD set a,\
         ZADD z 1 a,XADD x 1 f v,XGROUP CREATE x g 0,SELECT 1,SET s 1"
    );
    assert_eq!(start.call(lines(&setup)), "OK");
    // An entry removes only some of these when they expire, in the order of their names.
    let expiring = "for i = 100, 399 do redis.call('SET', 'e' .. i, 1, 'PX', 1) end";
    assert_eq!(start.call(eval(expiring)), "_");
    let many_keys: String = (0..40).map(|number| format!("SET k{number} v,DEL s,")).collect();
    let writes = [
        "SET s 2,INCR s,SET new 1,DEL s,SET gone 2",
        &format!("SET long {},PERSIST long,APPEND long y", "y".repeat(500)),
        "SET e399 2,DEL e398,RPUSH e397 a",
        "LPOP l 2,HSET h g w,PEXPIRE h 5,SMOVE set other a,ZUNIONSTORE s 1 z,SORT z ALPHA STORE d",
        "XGROUP CREATE x other 0,XREADGROUP GROUP g c STREAMS x >,XADD x * f v",
        "BLMOVE l m LEFT LEFT 0,BZPOPMIN none z 0",
        "RENAME h s,MSET a 1 l 2,COPY z z2",
        "SET s 2,COPY z z DB 1",
        "SET s 2,MOVE h 1",
        "SET s 2,SELECT 1,SET s 3",
        "SELECT 7,SET s 3",
        "SET s 2,SWAPDB 0 1,SET s 3",
        "SET s 2,FLUSHALL,SET s 3",
        "SET s 2,PUBLISH channel message",
        &many_keys,
    ];
    let mut unchanged = start.clone();
    unchanged.call(lines(""));
    for writes in writes {
        let mut client = start.clone();
        let reply = client.call(lines(&format!("{},STOP", writes.trim_end_matches(','))));
        assert!(reply.starts_with("-TOOBIG") && reply.contains(OVER_MEMORY), "{writes}: {reply}");
        assert!(client.server.machine == unchanged.server.machine, "{writes}");
        assert_eq!(client.events, unchanged.events, "{writes}");
        client.server.machine.databases().for_each(|(_, store)| store.check());
    }
}

#[test]
fn an_error_keeps_earlier_writes_and_a_limit_undoes_the_whole_transaction() {
    let mut client = Client::new();
    assert!(client.call(lines("SET a 1,LPUSH a x,SET b 1")).starts_with("-WRONGTYPE"));
    let reply = client.call(lines("SET a 2,SADD s x,SRANDMEMBER s -100000000"));
    assert!(reply.starts_with("-TOOBIG the script would return"), "{reply}");
    let reply = client.exec_all(vec![running(lines("SET a 3")), running(lines("SET b 3,STOP"))]);
    assert!(reply.starts_with("-TOOBIG the transaction") && reply.contains(OVER_MEMORY), "{reply}");
    client.check("GET a => 1\nEXISTS b s => :0");

    // The statements of a transaction share its steps.
    let text = Bytes::from(format!("#!\n{}", " ".repeat(SCRIPT_TEXT_BYTES_MAX - 3)));
    let steps = lua::light_steps(lua::compile_steps(&text));
    let fitting = (u64::from(ENTRY_TIME_MS) * lua::STEPS_PER_MS / steps) as usize;
    let load = statement(ScriptAction::Load { digest: [0; 20], text });
    assert!(client.exec_all(vec![load.clone(); fitting]).starts_with("[-ERR Unexpected engine"));
    assert!(client.exec_all(vec![load; fitting + 1]).contains("limits.entry_time_ms"));
}

#[test]
fn a_script_sees_what_a_client_would_and_nothing_that_differs_between_servers() {
    let mut client = Client::new();
    client.server.machine.apply_next_control(0, &Control::SetTimeOffset(7000));
    assert_eq!(client.call(lines("TIME")), "[7 1000]");
    let micros = "local last = redis.call('TIME')[2] + 0
        for i = 1, 1200 do
            local now = redis.call('TIME')[2] + 0
            if now ~= last + 1 then return {i, now % 1000} end
            last = now
        end";
    assert_eq!(client.call(eval(micros)), "[:1000 :999]", "distinct for a millisecond");
    client.check("HSET h f v\nZADD z 1.5 a\nSADD s a\nSADD letters c a b");
    let resp3 = |words| eval(&format!("redis.setresp(3) return redis.call({words})"));
    let read_only = |call| ScriptCall { is_read_only: true, ..call };
    let cases = [
        (lines("HGETALL h"), "[f v]"),
        (resp3("'HGETALL', 'h'"), "Map[f v]"),
        (resp3("'SMEMBERS', 's'"), "Set[a]"),
        (lines("ZRANGE z 0 0 WITHSCORES"), "[a 1.5]"),
        (resp3("'ZRANGE', 'z', 0, 0, 'WITHSCORES'"), "[[a Double[1.5]]]"),
        (lines("TYPE h"), "Status[hash]"),
        (lines("PING"), "Status[PONG]"),
        (lines("BLPOP none 0"), "_"),
        (lines("XREAD BLOCK 0 STREAMS x 0"), "_"),
        (lines("WAIT 1 0"), ":0"),
        (lines("SORT letters BY nosort"), "[a b c]"),
        (lines("SELECT 3,SET k 3,GET k"), "3"),
        (lines("GET k"), "_"),
        (lines("SELECT 16"), "-ERR DB index is out of range"),
        (lines("SET k x,INCR k"), "-ERR value is not an integer or out of range"),
        (lines("SET k 12345,MEMORY USAGE k SAMPLES 0"), ":106"),
        (lines("MEMORY USAGE none"), "_"),
        (lines("MEMORY USAGE"), "-ERR Wrong number of args calling Redis command from script"),
        (lines("MEMORY STATS"), "-ERR This Redis command is not allowed from script"),
        (lines("INFO cpu"), "\"\""),
        (eval("return redis.call('INFO'):match('redis_version:(%S+)')"), "7.4.0"),
        (
            eval("return redis.call('INFO', 'keyspace'):match('db3:(%S+)')"),
            "keys=1,expires=0,avg_ttl=0",
        ),
        (lines("ROLE"), "-ERR This Redis command is not allowed from script"),
        (lines("GET"), "-ERR Wrong number of args calling Redis command from script"),
        (read_only(lines("HGET h f")), "v"),
        (read_only(lines("DEL h")), "-ERR Write commands are not allowed from read-only scripts"),
        (eval("#!lua flags=no-writes\nredis.call('DEL', 'h')"), "-ERR Write commands are not"),
        (read_only(eval("#!lua\nreturn 1")), "-ERR Can not execute a script with write flag"),
        (eval("#!lua flags=fast\nreturn 1"), "-ERR Unexpected flag in script shebang: fast"),
    ];
    for (call, expected) in cases {
        let reply = client.call(call);
        assert!(
            reply == expected || expected.starts_with('-') && reply.starts_with(expected),
            "{expected}: {reply}"
        );
    }
}

#[test]
fn an_eval_without_its_text_outlives_a_flush_and_is_then_refused_whole() {
    let mut client = Client::new();
    let increment = lines("INCR n");
    let omitted = from(ScriptSource::Omitted, increment.clone());
    let by_digest = from(ScriptSource::Table, increment.clone());
    assert_eq!(client.call(increment.clone()), ":1");
    assert_eq!(client.script(ScriptAction::Flush), "OK");
    assert!(client.call(by_digest.clone()).starts_with("-NOSCRIPT"));
    client.server.machine = round_trip(&client.server.machine);
    assert_eq!(client.call(omitted.clone()), ":2");
    assert_eq!(client.call(by_digest.clone()), ":3");

    client.script(ScriptAction::Flush);
    client.server.now_ms += REMOVED_SCRIPT_KEPT_MS;
    let other = running(eval("redis.call('INCR', 'n')"));
    assert!(client.exec_all(vec![other, running(omitted.clone())]).starts_with("-TRYAGAIN"));
    assert_eq!(client.server.machine.scripts().state_hash(), None);
    // Neither error uses up the sequence number.
    assert!(render(&client.call_once(1, omitted)).starts_with("-TRYAGAIN"));
    assert!(render(&client.call_once(1, by_digest)).starts_with("-NOSCRIPT"));
    assert_eq!([(); 2].map(|()| render(&client.call_once(1, increment.clone()))), [":4", ":4"]);
}

#[test]
fn at_version_6_only_scripts_from_eval_are_evicted_and_the_least_recently_used_first() {
    let mut table = ScriptTable::default();
    let digest = |number: usize| std::array::from_fn(|at| (number >> (8 * at.min(7))) as u8);
    assert!(table.add_loaded(digest(0), "loaded".into(), 0, ClusterVersion::V6));
    for number in 1..=STORED_SCRIPTS_MAX {
        table.add_evaluated(digest(number), "text".into(), number as u64);
    }
    table.use_script(&digest(1), 20_000, ClusterVersion::V6);
    table.add_evaluated(digest(STORED_SCRIPTS_MAX + 1), "text".into(), 20_000);
    assert_eq!([0, 1, 2, 3].map(|it| table.contains(&digest(it))), [true, true, false, true]);
    assert!(table.kept_text(&digest(2)).is_some());
    let too_long = vec![0; crate::config::limits::STORED_SCRIPT_BYTES_MAX].into();
    assert!(!table.add_loaded(digest(2), too_long, 20_000, ClusterVersion::V6));
}

#[test]
fn from_version_7_a_loaded_script_displaces_the_least_recently_used() {
    let mut table = ScriptTable::default();
    let version = ClusterVersion::V7;
    let digest = |number: usize| std::array::from_fn(|at| (number >> (8 * at.min(7))) as u8);
    let load = |table: &mut ScriptTable, number, now_ms| {
        assert!(table.add_loaded(digest(number), "text".into(), now_ms, version));
    };
    (0..STORED_SCRIPTS_MAX).for_each(|number| load(&mut table, number, number as u64));
    table.use_script(&digest(0), 20_000, version);
    load(&mut table, 1, 20_000);
    load(&mut table, STORED_SCRIPTS_MAX, 20_000);
    assert_eq!([0, 1, 2, 3].map(|it| table.contains(&digest(it))), [true, true, false, true]);
    assert_eq!(table.len(), STORED_SCRIPTS_MAX);
}

#[test]
fn a_snapshot_holds_the_scripts_and_any_cached_result() {
    let mut client = Client::new();
    client.script(ScriptAction::load("return 1".into()));
    let shapes = "redis.setresp(3)
        return {{ok = 'a'}, {err = 'B c'}, true, {big_number = '1'}, {double = 0/0},
                {map = {a = 1}}, {set = {a = true}},
                {verbatim_string = {format = 'txt', string = 'a'}}}";
    let deep = "local list = {ok = 'a'} for _ = 1, ARGV[1] do list = {list} end return list";
    let nested =
        |depth: usize| ScriptCall { arguments: vec![depth.to_string().into()], ..eval(deep) };
    let calls = [eval(shapes), nested(SCRIPT_RESULT_DEPTH_MAX - 1), nested(5000)];
    let results: Vec<_> =
        (1..).zip(&calls).map(|(at, it)| client.call_once(at, it.clone())).collect();
    assert_eq!(
        render(&results[0]),
        "[Status[a] -B c Boolean[:1] BigNumber[1] Double[nan] Map[a :1] Set[a] Verbatim[txt a]]"
    );
    assert!(render(&results[1]).contains("Status[a]"));
    assert!(render(&results[2]).contains("reached lua stack limit"));

    client.server.machine = round_trip(&client.server.machine);
    assert!((1..).zip(results).all(|(at, result)| client.call_once(at, eval("")) == result));
    assert_eq!(client.call(from(ScriptSource::Table, eval("return 1"))), ":1");

    let [mut one, mut other] = [client.clone(), client];
    assert_eq!(one.call(eval("return 2")), other.call(eval("return 1 + 1")));
    assert_ne!(one.server.machine.state_hash(), other.server.machine.state_hash());
}

#[test]
fn a_full_store_refuses_producers_and_lets_consumers_use_a_reserve_at_version_6() {
    let mut client = Client { server: Server::at(ClusterVersion::V1), ..Client::new() };
    let raise = Control::RaiseVersion(crate::kv::cluster::ClusterVersion::V6);
    client.server.machine.apply_next_control(0, &raise);
    client.check("RPUSH jobs a b c d\nSET lock 1");
    let store_bytes_max = client.server.machine.nominal_bytes();
    let full = |text| {
        let call = lines(text);
        ScriptCall {
            limits: ScriptLimits { store_bytes_max, reserve_bytes: 200, ..call.limits },
            ..call
        }
    };
    assert!(client.call(full("RPUSH jobs e")).starts_with("-NOSPACE"));
    assert!(render(&client.call_once(1, full("RPUSH jobs e"))).starts_with("-NOSPACE"));
    assert_eq!(client.call(full("SET lock 2 PX 9000")), "OK");
    assert_eq!(client.call(full("RPOPLPUSH jobs active,SET lock:d 1")), "OK");
    assert!(client.call(full("RPOPLPUSH jobs active,SET lock:c 1")).starts_with("-NOSPACE"));
    assert_eq!(client.call(full("DEL lock:d active,RPOP jobs")), "c");
    assert_eq!(render(&client.call_once(1, full("RPUSH jobs e"))), ":3");

    let at_max_memory = |call: ScriptCall| ScriptCall {
        limits: ScriptLimits { is_at_max_memory: true, ..call.limits },
        ..call
    };
    assert!(client.call(at_max_memory(lines("GET lock,SET lock 3"))).starts_with("-OOM"));
    assert!(client.call(at_max_memory(eval("#!lua\nreturn 1"))).starts_with("-OOM"));
    assert_eq!(client.call(at_max_memory(lines("DEL lock,SET lock 3"))), "OK");
}

#[test]
fn below_version_6_a_script_changes_nothing() {
    let mut client = Client { server: Server::at(ClusterVersion::V1), ..Client::new() };
    assert_eq!(client.call(lines("SET k v")), "-ERR this command needs cluster version 6");
    assert_eq!(client.server.machine.scripts().state_hash(), None);
}

/// One thread runs all of these, and so one cached interpreter.
#[test]
fn a_script_sees_the_redis_version_of_its_entry() {
    let text = "local info = redis.call('INFO'):match('redis_version:(%S+)')
        return {redis.REDIS_VERSION, redis.REDIS_VERSION_NUM, info}";
    let old = "[7.2.0 :459264 7.2.0]";
    let new = "[7.4.0 :459776 7.4.0]";
    for (version, expected) in [(8, old), (9, new), (8, old), (7, old), (9, new)] {
        let server = Server::raised_to(ClusterVersion(version));
        assert_eq!(Client { server, ..Client::new() }.call(eval(text)), expected);
    }
}
