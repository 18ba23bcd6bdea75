//! Whatever takes time or memory is charged, and nothing catches a limit.

use super::{Counter, check, measure, measure_at_version_6, run};
use crate::kv::scripting::lua::compile_steps;

#[test]
fn an_endless_script_is_stopped_whatever_surrounds_it() {
    for text in [
        "while true do end",
        "local function f() return f() end f()",
        "pcall(function() while true do end end) return 1",
        "local function f() while true do end end xpcall(f, f) return 1",
        "coroutine.resume(coroutine.create(function() while true do end end)) return 1",
        "loadstring('while true do end')()",
        "table.sort({ 1, 2 }, function() while true do end end)",
        "pcall(function() while true do end end) redis.call('SET')",
    ] {
        let mut host = Counter::default();
        assert_eq!(host.run(100_000, 0, text), ("Steps".to_owned(), 100_000), "{text}");
        assert_eq!(host.calls, 0);
    }
}

/// Each case has a setup, and a statement that takes a few instructions but much time.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn an_instruction_is_charged_by_its_operands() {
    let long = "local s = ('0'):rep(1e5) local z = s .. '1'";
    let list = "local t = {} for i = 1, 7000 do t[i] = i end";
    let emptied = &format!("{list} for i = 1, 7000 do t[i] = nil end");
    let colliding = "local t = {} for i = 1, 1000 do t[2 ^ 52 + i * 1023] = i end";
    let chained = "local t = {} for i = 1, 99 do t = setmetatable({}, { __index = t }) end";
    let similar = "local s, t = ('x'):rep(200), {} for i = 1000, 1999 do t[s .. i .. s] = 1 end";
    let cases = [
        (long, "x = s .. z", 10_000),
        (long, "x = s < z", 10_000),
        (long, "x = s + 1", 10_000),
        (long, "x = -s", 10_000),
        (long, "x = s % 2", 10_000),
        (long, "for i = z, 1 do end", 10_000),
        (long, "select(z, 1)", 10_000),
        (long, "tonumber(s, 2)", 10_000),
        (long, "pcall(error, 'x', z)", 10_000),
        (long, "pcall(error, 'x' .. z)", 10_000),
        ("local s = '1e-300'", "x = s + 1", 20),
        (list, "unpack(t)", 7_000),
        (list, "(function(...) for i = 1, 9 do type(...) end end)(unpack(t))", 70_000),
        (
            &format!(
                "{list} local function f(n) if n > 0 then return 1, f(n - 1) end \
                return unpack(t) end"
            ),
            "f(9)",
            70_000,
        ),
        (
            &format!(
                "{list} local function f(n) if n > 0 then return assert(f(n - 1)) end \
                return unpack(t) end"
            ),
            "f(9)",
            70_000,
        ),
        (emptied, "next(t)", 500),
        ("local t = {} for i = 1, 4097 do t[i] = i end", "next(t, 4097)", 500),
        ("local t = {} for i = 4096, 8192 do t[i] = i end", "next(t)", 500),
        ("local t = (function(...) return arg end)(unpack({}, 1, 7000))", "next(t)", 500),
        ("local t = { unpack({}, 1, 7000) }", "for _ in pairs(t) do end", 500),
        (list, "t[-1] = 1 t[-1] = nil t[-2] = 1 t[-2] = nil", 3_000),
        (&format!("{list} t[2 ^ 30] = 1"), "x = #t", 3_000),
        (colliding, "x = t[2 ^ 52]", 200),
        (colliding, "rawget(t, 2 ^ 52)", 200),
        (chained, "x = t.x", 1_000),
        (similar, "x = s .. 2000 .. s", 300),
        (similar, "x = t.x", 50),
        ("", "coroutine.wrap(function() end)", 1_000),
    ];
    // From version 7 on, a step stands for up to four times as much of this work.
    type Measure = fn(&str) -> (String, u64);
    let versions: [(Measure, u64); 2] = [(measure_at_version_6, 1), (measure, 4)];
    let cases = versions.iter().flat_map(|version| cases.map(|case| (version, case)));
    for ((measure, divisor), (setup, statement, steps_min)) in cases {
        let steps = |times: u32| {
            let text = format!("local x {setup} for _ = 1, {times} do {statement} end return 0");
            let (result, steps) = measure(&text);
            assert_eq!(result, "0", "{text}");
            steps
        };
        let steps = (steps(21) - steps(1)) / 20;
        assert!(steps >= steps_min / divisor, "{statement} costs {steps} steps after {setup}");
    }
}

#[test]
fn one_traversal_pays_once_for_empty_slots() {
    let text = "local t, n = {}, 0 for i = 1, 4000 do t[-i] = i end
        for i = 1, 4000, 2 do t[-i] = nil end";
    let steps = measure(&format!("{text} for _ in pairs(t) do n = n + 1 end")).1 - measure(text).1;
    assert!(steps < 2000 * 100, "{steps}");
}

#[test]
fn large_indexes_do_not_make_a_traversal_quadratic() {
    for (fill, entries) in [
        ("for i = 1, 8000 do t[i * 1000], t['k' .. i] = i, i end", 16_000),
        ("for i = 0, 29 do t[2 ^ i] = i end", 30),
    ] {
        let text = format!("local t = {{}} {fill}");
        let steps = measure(&format!("{text} for _ in pairs(t) do end")).1 - measure(&text).1;
        assert!(steps < entries * 200, "{steps} after {fill}");
    }
}

#[test]
fn the_traceback_of_a_caught_error_counts_as_memory() {
    let name = "f".repeat(10_000);
    let steps = |depth: u32| {
        let body = format!("if n == 0 then math.abs() end {name}(n - 1)");
        measure(&format!("local function {name}(n) {body} end pcall({name}, {depth})")).1
    };
    assert!(steps(20) - steps(0) > 20 * 10 * name.len() as u64 / 16);
}

#[test]
fn memory_is_counted_before_it_is_allocated() {
    let operands = ["s"; 30].join(" .. ");
    assert_eq!(
        run(&format!("local s = ('x'):rep(5e6) pcall(function() return {operands} end)")),
        "Memory"
    );
    let steps = |statement: &str| measure(&format!("for i = 1, 1000 do {statement} end")).1;
    let unfilled = format!("pcall(function() return {{ error(), {} }} end)", "1,".repeat(4000));
    assert!(steps(&unfilled) - steps(&unfilled.replace("{ error()", "error(), { 1")) > 3_000_000);
    assert!(steps("local f = function() end") > 10_000);
}

/// The thread has the default stack of 2 MiB, like the applier.
#[test]
fn deep_recursion_is_an_error_of_the_script() {
    let recursions = || {
        check(&format!(
            "local function f() return (assert(pcall(f))) end f() => stack overflow
            local function f() ('x'):gsub('x', f) end f() => stack overflow
            local function f() table.sort({{ 1, 2 }}, f) end f() => stack overflow
            local function f() coroutine.wrap(f)() end f() => stack overflow
            local t = setmetatable({{}}, {{ __index = function(t, k) return t[k] .. 1 end }}) \
                return t.x => stack overflow
            local function f() local _, e = pcall(f) if e:find('overflow') then \
                pcall(string.find, ('a'):rep(300), ('a?'):rep(300)) \
                pcall(cjson.encode, cjson.decode(('['):rep(999) .. (']'):rep(999))) \
                loadstring(('('):rep(300)) return 'survived' end return e end \
                return f() => survived
            return {} => too many syntax levels",
            "(".repeat(300)
        ));
    };
    let thread = std::thread::Builder::new().stack_size(2 << 20).spawn(recursions);
    thread.expect("a thread").join().expect("no check fails");
}

#[test]
fn text_that_is_slow_to_compile_costs_more() {
    let steps = |part: &dyn Fn(usize) -> String| {
        compile_steps((1000..4000).map(part).collect::<String>().as_bytes())
    };
    assert!(steps(&|_| "a and ".into()) > 3 * steps(&|_| "a + ".into()));
    assert!(steps(&|_| "do break end ".into()) > 3 * steps(&|_| "do a end ".into()));
    // Lua's hash reads every second byte of these, from the end.
    let padding = "x".repeat(32);
    let spaced = |n: usize| format!("{}x{}x{}x{}", n / 1000, n / 100 % 10, n / 10 % 10, n % 10);
    let colliding = steps(&|n| format!("'{padding}{}\\120',", spaced(n)));
    assert!(colliding > 3 * steps(&|n| format!("'{padding}\\120{}',", spaced(n))));
}
