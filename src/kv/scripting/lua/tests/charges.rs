//! The steps of a script decide whether its entry is undone, so they are part of the log format.

use super::{Counter, measure, measure_at_version_6};
use crate::kv::scripting::lua::compile_steps;

/// Each statement with the steps of running it 1,000 times. Instructions are counted in thousands,
/// so a single further one shows.
const STATEMENTS: [(&str, u64); 12] = [
    ("local x = i * 2 % 7 + i ^ 2", 44_100),
    ("t[i], t['k' .. i] = {}, i t['k' .. i] = nil", 500_198),
    ("local s = ('x'):rep(100) .. i .. 0.5 local x = s < s", 354_452),
    ("('a b'):gsub('%a', '%0%0'):gsub('%a+', string.upper)", 671_107),
    ("table.sort({ 3, i, 2, 1 })", 153_102),
    ("cjson.decode(cjson.encode({ a = { i, 'x', 0.5 } }))", 518_517),
    ("cmsgpack.unpack(cmsgpack.pack({ a = { i, 'x', 0.5 } }))", 464_239),
    ("struct.unpack('>i4s', struct.pack('>i4s', bit.bnot(i), ('%5d'):format(i)))", 227_236),
    ("for _, v in pairs({ 1, 2, a = 3 }) do assert(v) end", 218_111),
    ("redis.call('GET', KEYS[1], i) pcall(redis.call, 'FAIL')", 2_957_109),
    ("coroutine.wrap(function(...) return ... end)(unpack(t, 1, 20))", 43_675_842),
    ("loadstring('return 1 + 1')", 585_093),
];

const AT_VERSION_7: [u64; 12] = [
    29_727, 517_017, 234_785, 611_489, 120_928, 577_861, 531_813, 250_650, 151_130, 921_350,
    717_731, 586_126,
];

fn steps_of_statements(measure: fn(&str) -> (String, u64)) -> [u64; 12] {
    STATEMENTS.map(|(statement, _)| {
        let text = format!("local t = {{}} for i = 1, 1000 do {statement} end return 0");
        let (result, steps) = measure(&text);
        assert_eq!(result, "0", "{statement}");
        steps
    })
}

#[test]
fn scripts_cost_the_steps_of_cluster_version_7() {
    assert_eq!(steps_of_statements(measure), AT_VERSION_7);
}

/// If this fails, old entries may replay differently. The change needs a new cluster version.
#[test]
fn scripts_cost_the_steps_of_cluster_version_6() {
    let measured = steps_of_statements(measure_at_version_6);
    let compiled = compile_steps(STATEMENTS.map(|(statement, _)| statement).join(" ").as_bytes());
    assert_eq!((measured, compiled), (STATEMENTS.map(|(_, steps)| steps), 15_776));
}

/// Lua's hash skips the digits, so the strings of each length share a chain.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn many_long_chains_cost_more_from_cluster_version_8_on() {
    let steps = |strings: u32, charges_cache_misses| {
        let text = format!(
            "local t = {{}} for i = 1, {strings} do
               t[i] = ('%05d'):format(i) .. ('x'):rep(224 + i % 50 * 8) end return 0"
        );
        let mut counter = Counter { charges_cache_misses, ..Counter::default() };
        let (result, steps) = counter.run(1 << 30, 0, &text);
        assert_eq!(result, "0");
        steps
    };
    assert_eq!(steps(5_000, true), steps(5_000, false));
    assert!(steps(40_000, true) > steps(40_000, false) / 5 * 6);
}
