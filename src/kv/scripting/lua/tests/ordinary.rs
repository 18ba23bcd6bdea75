//! The charges of cluster version 7 do not refuse what Redis runs quickly.

use super::{Counter, forget_history, measure, measure_at_version_6};
use crate::kv::scripting::lua::STEPS_PER_MS;

const DEFAULT_STEPS: u64 = 1000 * STEPS_PER_MS;

fn steps(text: &str) -> u64 {
    let (result, steps) = measure(&format!("{text} return 0"));
    assert_eq!(result, "0", "{text}");
    steps
}

/// Jobs of 2 kB whose ids, at `offset`, are not among the bytes that Lua hashes.
fn jobs(offset: usize, count: usize, statement: &str) -> String {
    format!(
        "local head, tail, all = ('x'):rep({offset}), ('x'):rep(2000 - {offset}), {{}}
        for i = 1, {count} do local job = head .. 100000 + i .. tail {statement} end"
    )
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn similar_jobs_cost_what_comparing_them_takes() {
    let [early, late] = [3, 1900].map(|offset| steps(&jobs(offset, 5000, "all[i] = job")));
    let comparisons = 5000 * 5000 / 2;
    assert!((comparisons / 4..DEFAULT_STEPS / 4).contains(&early), "{early}");
    assert!((2 * comparisons..DEFAULT_STEPS).contains(&late), "{late}");
}

#[test]
fn similar_jobs_that_a_script_has_dropped_do_not_slow_it_down() {
    let steps = steps(&jobs(3, 50_000, ""));
    assert!(steps < DEFAULT_STEPS * 2 / 3, "{steps}");
}

#[test]
fn similar_jobs_that_survive_a_collection_still_count() {
    let kept = jobs(3, 2000, "all[i] = job");
    let collected = format!("{kept} for i = 1, 100 do local _ = ('y'):rep(1e6 + i) end");
    let more = "for i = 1, 100 do local _ = head .. 200000 + i .. tail end";
    assert!(steps(&format!("{collected} {more}")) - steps(&collected) > 100 * 2000 / 4);
}

/// Each takes a few milliseconds in Redis.
#[test]
fn common_idioms_are_far_cheaper_than_at_version_6() {
    for text in [
        "local queue, head = {}, 1 for i = 1, 3000 do queue[i] = i end
        for i = 3001, 9000 do queue[head], head = nil, head + 1 queue[i] = i end",
        "local stack = {} for i = 1, 3000 do stack[i] = i end for i = 1, 3000 do
        table.remove(stack) table.remove(stack) table.insert(stack, 1) table.insert(stack, 2) end",
        "local keys = {} for i = 1, 1000 do keys[i] = ('k'):rep(200 + i % 50) .. i * 7 % 1000 end
        table.sort(keys)",
        "local sum = coroutine.wrap(function() for i = 1, 2e5 do end end) sum() pcall(sum)",
        "for i = 1, 1000 do pcall(redis.call, 'FAIL') end",
        "local job = { text = ('x'):rep(4000) }
        for i = 1, 500 do cjson.decode(cjson.encode(job)) end",
    ] {
        let old = measure_at_version_6(text).1;
        let new = steps(text);
        assert!(new < old / 3, "{old} and {new} steps: {text}");
    }
}

/// The limit is reached after the same command, whatever the interpreter has run before.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn the_limit_on_memory_does_not_depend_on_earlier_scripts() {
    let deep = "local function f(n) if n > 0 then f(n - 1) end return 0 end return f(9000)";
    let strings =
        "local t = {} for i = 1, 3000 do t[i] = ('x'):rep(200 + i % 500) .. i end return 0";
    for text in [
        "local t = {}
        for i = 1, 1e9 do t[i] = ('x'):rep(200 + i % 500) .. i redis.call('INCR') end",
        "local function f(...) redis.call('INCR') f(...) end f(unpack({}, 1, 500))",
    ] {
        let outcome = || {
            let mut host = Counter { entry_bytes: Some(16 << 20), ..Counter::default() };
            (host.run(DEFAULT_STEPS, 0, text), host.calls)
        };
        forget_history();
        let expected = outcome();
        assert_eq!(expected.0.0, "Memory", "{text}");
        for earlier in [deep, strings] {
            assert_eq!(measure(earlier).0, "0");
            assert_eq!(outcome(), expected, "{text} after {earlier}");
        }
    }
}

#[test]
fn a_long_script_moves_to_a_new_interpreter_early_and_a_short_one_stays() {
    for (iterations, restarts) in [("1e5", 0), ("1e7", 1)] {
        let mut host = Counter::default();
        host.run(DEFAULT_STEPS, 0, &format!("for i = 1, {iterations} do end"));
        assert_eq!(host.restarts, restarts);
    }
}
