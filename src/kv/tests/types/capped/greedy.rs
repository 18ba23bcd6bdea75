//! The entries that allocate the most for their charges stay within their memory.

use std::env;
use std::process::Command;

use super::{Replica, START, TOO_LARGE, TOO_SLOW, eval, lines, transaction};
use crate::kv::budget::EntryBudget;
use crate::kv::request::{Action, Proposal, Query, Statement};

const BUDGET: EntryBudget = EntryBudget { time_ms: 1000, memory_bytes: 16 << 20 };

/// Each is repeated with a growing `i`. At first `s` has 100 kB, and `t` is empty.
const STATEMENTS: &str = r"
    s = s .. s
    s = s .. s:sub(1, #s / 8) pcall(error, s) pcall(assert, false, s)
    s = s .. s:sub(1, #s / 8) cjson.decode(cjson.encode(s))
    s = s .. s:sub(1, #s / 8) redis.call('ECHO', s)
    s = s .. s:sub(1, #s / 8) redis.call('PUBLISH', 'c', s)
    s = s .. s:sub(1, #s / 8) redis.call('XADD', 'k', 'MAXLEN', 0, '*', 'f', s)
    redis.call('ZADD', 'zset-long', -i, i .. s) s = s .. s
    redis.call('APPEND', 'k' .. i % 3, s)
    t[i] = s .. i
    t[i] = 'k' .. i
    t[i] = { x = i }
    t[i] = function() return i end
    t[i + 0.5] = i
    t[1e6 + i] = i
    t[i] = { unpack(t, 1, 4097) }
    t[i] = coroutine.create(function() end)
    t[i] = coroutine.wrap(function(...) coroutine.yield() end) t[i](unpack(t, 1, 7000))
    local function f(...) f(...) end f(unpack(t, 1, 7000))
    local function f() local LOCALS f() end f()
    local function f() local LOCALS f() end coroutine.wrap(f)()
    t[i] = loadstring(('a.b = {} '):rep(1000))
    loadstring(('a = 1 '):rep(1.7e5))
    loadstring(('local function F(n) F(n > 0 and n - 1 or math.abs()) end F(30)'):gsub('F', s))()
    t = { t, t } if i == 30 then return t end
    t[i] = s if i == 1000 then return t end
    t[i] = redis.call('LRANGE', 'list-long', 0, -1)
    redis.call('SET', 'k' .. i, i)
    redis.call('SET', i .. s:sub(1, 500 + i % 400), i)
    redis.call('SET', 'k' .. i, s)
    redis.call('MSET', 'k' .. i, s:sub(1, 400), 'j' .. i, s:sub(1, 2000))
    redis.call('HSET', 'k' .. i, 'f', i)
    redis.call('XADD', 'k' .. i, '*', 'f', i)
    redis.call('RPUSH', 'k', s)
    redis.call('RPUSH', 'k', s) redis.call('DEL', 'k')
    redis.call('SET', 'k', s) redis.call('FLUSHDB')
    redis.call('XADD', i, '*', 'f', s) redis.call('SET', i, s)
    redis.call('SET', 'k', s) redis.call('COPY', 'k', i)
    redis.call('SET', 'k', s) redis.call('RENAME', 'k', i)
    redis.call('SET', 'k', s:sub(1, 400)) redis.call('RENAME', 'k', i)
    redis.call('RPUSH', 'k', s) redis.call('RENAME', 'k', i)
    redis.call('RPUSH', 'k', s) redis.call('RPOPLPUSH', 'k', 'j')
    redis.call('SADD', 'k', i .. s) redis.call('SMOVE', 'k', 'j', i .. s)
    redis.call('SET', 'k', s:rep(20)) redis.call('MOVE', 'k', 1 + i % 15)
    redis.call('SET', 'k', s:rep(20)) redis.call('SWAPDB', 0, 1 + i % 15)
    redis.call('SET', 'k', s) redis.call('RENAME', 'k', i) redis.call('FLUSHDB')
    redis.call('SADD', 'k', i .. s:sub(1, 250))
    redis.call('ZADD', 'k', i, i .. s:sub(1, 58))
    s = s .. s:sub(1, #s / 8) redis.call('SET', 'k', s) redis.call('DUMP', 'k')
    for j = 1, i do redis.call('XADD', 'k', '*', s:sub(1, 3000), j) end redis.call('DUMP', 'k')
    t[1] = t[1] or redis.call('DUMP', 'list-long') redis.call('RESTORE', i, 0, t[1])
    t[1] = t[1] or redis.call('DUMP', 'set-long') redis.call('RESTORE', i, 0, t[1])
    t[1] = t[1] or redis.call('DUMP', 'zset-long') redis.call('RESTORE', i, 0, t[1])
    t[1] = t[1] or redis.call('DUMP', 'hash-wide') redis.call('RESTORE', i, 0, t[1])
    t[1] = t[1] or redis.call('DUMP', 'stream-long') redis.call('RESTORE', i, 0, t[1])
    t[1] = t[1] or redis.call('DUMP', 'stream') redis.call('RESTORE', i, 0, t[1])";

/// A transaction repeats GETRANGE with each: nearly all of a string, and less than half.
const RANGES: [(i64, i64); 2] = [(2, -1), (0, 900_000)];

fn be_replica() {
    let mut replica = Replica::new(10_000, false);
    let locals = Vec::from_iter((0..190).map(|number| format!("v{number}"))).join(", ");
    for statement in STATEMENTS.trim().lines().map(str::trim) {
        let body = statement.replace("LOCALS", &locals);
        let text = format!("local s, t = ('x'):rep(1e5), {{}} for i = 1, 1e9 do {body} end");
        replica.reset(BUDGET);
        replica.apply(statement, &Proposal::Single(eval(&text, Vec::new())));
    }
    for (start, end) in RANGES {
        let query = Query::GetRange { key: "string-wide".into(), start, end };
        let statements = vec![Statement::in_first(Action::Query(query)); 100];
        replica.reset(BUDGET);
        replica.apply(&format!("GETRANGE {start} {end}"), &transaction(statements));
    }
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn greedy_entries_are_stopped_within_their_memory() {
    if env::var(START).is_ok() {
        return be_replica();
    }
    check(TOO_LARGE);
}

#[test]
#[ignore = "speed: limits the time of each entry"]
fn greedy_entries_end_in_time() {
    check(TOO_SLOW);
}

fn check(excess: &str) {
    let mut command = Command::new(env::current_exe().expect("this program"));
    command.args(["greedy_entries_are_stopped", "--include-ignored", "--nocapture"]);
    let output = command.env(START, "log").output().expect("it runs");
    let printed = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success() && lines(&output, excess).count() == 0, "{printed}");
    let stopped = lines(&output, "result: stopped").count();
    assert_eq!(stopped, STATEMENTS.trim().lines().count() + RANGES.len(), "{printed}");
}
