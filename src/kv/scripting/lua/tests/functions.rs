//! A function has one result and one charge, whatever the interpreter has cached.

use super::{Counter, ENTRY_BYTES, forget_history, render, run};
use crate::config::limits::{LIBRARIES_BYTES_MAX, SCRIPT_STEPS_MAX};
use crate::kv::bytes::Bytes;
use crate::kv::library::Library;
use crate::kv::scripting::lua::{self, Conversions, Invocation, Program, Reset};

/// A library with the function `f`, which has `body`.
fn load(top_level: &str, body: &str, reset: Reset) -> Result<Library, String> {
    let text = format!("#!lua\n{top_level}\nredis.register_function('f', function() {body} end)");
    let name = Bytes::from("l");
    let text = Bytes::from(text);
    let outcome = lua::load_library(&name, &text, Conversions::Portable, reset);
    match outcome.error {
        Some(error) => Err(String::from_utf8_lossy(&error).into_owned()),
        None => Ok(Library { name, text, functions: outcome.functions }),
    }
}

/// The result of `f`, and its steps.
fn call(library: &Library, reset: Reset) -> (String, u64) {
    let invocation = Invocation {
        program: Program::Function { library, position: library.functions.len() - 1, reset },
        keys: &[b"key"],
        arguments: &[b"7"],
        seed: 0,
        conversions: Conversions::Portable,
        entry_bytes: Some(ENTRY_BYTES),
        charges_cache_misses: true,
    };
    let mut steps_left = SCRIPT_STEPS_MAX;
    let result = lua::run(&invocation, &mut steps_left, &mut Counter::default());
    let result = result.map_or_else(|limit| format!("{limit:?}"), |it| render(&it));
    (result, SCRIPT_STEPS_MAX - steps_left)
}

#[test]
fn every_call_finds_its_library_as_it_was_after_loading() {
    let large = format!("local t = {{{}}}", "7,".repeat(300));
    let factory = "local function make() local n = 0
        return function() return function() n = n + 1 return n end end end local g = make()";
    let cases = [
        ("local n = 0", "n = n + 1 return n", "1"),
        (
            "local n = 0",
            "n = n + 1 error({err = 'E ' .. n})",
            "E 1 script: f, on @user_function:3.",
        ),
        ("local n = 0", "coroutine.wrap(function() n = n + 1 end)() return n", "1"),
        (factory, "return g()()", "1"),
        ("local t = {{n = 0}}", "t[1].n = t[1].n + 1 return t[1].n", "1"),
        ("local t = {}", "table.insert(t, 1) return #t", "1"),
        ("local t = {1, 2, 3}", "return table.remove(t)", "3"),
        ("local t = {}", "rawset(t, #t + 1, 1) return #t", "1"),
        ("local t = {2, 1}", "local first = t[1] table.sort(t) return first", "2"),
        ("local t = {}", "local x = t.x setmetatable(t, {__index = {x = 5}}) return x or 0", "0"),
        ("local t = {}", "setmetatable({}, {__newindex = t})[#t + 1] = 1 return #t", "1"),
        ("local t = (function(...) return arg end)(1)", "t.n = t.n + 1 return t.n", "2"),
        ("local word = ('a b'):gmatch('%a')", "return word()", "a"),
        ("local t = {a = 1, b = 2} t.a = nil", "t.a = 3 return t.a + t.b", "5"),
        (&large, "t[1] = t[1] + 1 return t[1] + #t", "308"),
        ("local s = ('1'):rep(20)", "return tostring(s + 0)", "1.1111111111111e+19"),
        (
            "",
            "return tostring(_G.KEYS) .. tostring(pcall(function() return ARGV end))",
            "falsefalse",
        ),
        ("local n = 0", "n = n + 1 for i = 1, 6e6 do end return n", "1"),
        ("local n = 0", "for i = 1, 5 do n = n + i end return n", "15"),
        ("local n = 0", "for i = 1, 5000 do n = n + 1 end return n", "5000"),
        ("local n", "local old = n n = {} return type(old)", "nil"),
        ("local n = 0", "pcall(function() n = n + 1 error() end) return n", "1"),
        ("local n = 0", "n = n + 1 if n == 1 then while true do end end", "Steps"),
        ("local t = {1}", "t[1] = t[1] + 1 t = {t[1]} t[1] = t[1] + 1 return t[1]", "3"),
        ("local t = {1, 2, 3}", "table.remove(t, 1) return t[1] .. t[2]", "23"),
        ("local t = {1, 2, 3}", "table.insert(t, 1, table.remove(t)) return t[1] .. t[3]", "32"),
        (
            "local t = {a = 1, b = 2, c = 3}",
            "local s = '' for k, v in pairs(t) do s = s .. k .. v t[k] = nil end return s",
            "a1c3b2",
        ),
    ];
    for reset in [Reset::Reload, Reset::Undo] {
        for (top_level, body, expected) in cases {
            let library = load(top_level, body, reset).expect(body);
            let first = call(&library, reset);
            assert_eq!(first.0, expected, "{body}");
            assert_eq!(call(&library, reset), first, "again: {body}");
            let script = "return #('x'):rep(1e6) .. KEYS[1] .. type(pairs)";
            assert_eq!(run(script), "1000000keyfunction");
            assert_eq!(call(&library, reset), first, "after a script and a collection: {body}");
            forget_history();
            assert_eq!(call(&library, reset), first, "in a new interpreter: {body}");
        }
    }
}

#[test]
fn only_a_change_that_is_not_undone_pays_for_loading_the_library() {
    let top_level = "local calls, t = 0, {} for i = 1, 2000 do t[i] = {} end";
    let pays = |body, reset| call(&load(top_level, body, reset).expect(body), reset).1 > 10_000;
    for (body, pays_without_undo, pays_with_undo) in [
        ("local n, u = calls, {} ;(function() n = n + 1 end)() u[1] = t[n]", false, false),
        ("calls = calls + 1", true, false),
        ("t[1] = 1 table.remove(t)", true, false),
        ("t[1].x = 1", true, true),
    ] {
        assert_eq!(pays(body, Reset::Reload), pays_without_undo, "{body}");
        assert_eq!(pays(body, Reset::Undo), pays_with_undo, "{body}");
    }
}

#[test]
fn undoing_adds_little_to_a_call_that_rewrites_a_large_table() {
    let top_level = "local t = {} for i = 1, 10000 do t[i] = 0 end";
    let [reloading, undoing] = [Reset::Reload, Reset::Undo].map(|reset| {
        let library = load(top_level, "for i = 1, #t do t[i] = i end", reset).expect("it loads");
        call(&library, reset).1
    });
    assert!(undoing < reloading + reloading / 10, "{undoing} steps against {reloading}");
}

#[test]
fn a_library_that_has_barely_loaded_still_loads_when_its_changes_are_undone() {
    let top_level = "local n = 0 local function g() n = n + 1 end for i = 1, 185000 do g() end";
    for reset in [Reset::Reload, Reset::Undo] {
        let library = load(top_level, "return n", reset).expect("it is within the limit");
        assert_eq!(call(&library, reset).0, "185000");
    }
}

/// The cache still has the library of the old version when the cluster version is raised.
#[test]
fn a_call_pays_the_same_whichever_version_has_loaded_its_library() {
    let calls = [Reset::Reload, Reset::Undo].map(|loaded_with| {
        let body = "if n > 0 then return end local m = 0 ;(function() m = 1 end)() n = 1";
        call(&load("local n = 0", body, loaded_with).expect(body), Reset::Undo)
    });
    assert_eq!(calls[0], calls[1]);
}

#[test]
fn loading_has_limits_and_leaves_the_sandbox_intact() {
    for (top_level, problem) in [
        ("while true do end", "FUNCTION LOAD timeout"),
        ("local s = ('x'):rep(1e7)", "too much memory"),
        // A stack overflow is charged for a new interpreter.
        ("local function f() return 1 + f() end f()", "FUNCTION LOAD timeout"),
        ("redis.call('PING')", "nonexistent global variable 'call'"),
        ("local random = math.random", "nonexistent global variable 'math'"),
    ] {
        let error = load(top_level, "", Reset::Undo).expect_err(top_level);
        assert!(error.contains(problem), "{top_level}: {error}");
        assert_eq!(run("return math.floor(redis.call('PING')) .. KEYS[1]"), "1key");
    }
}

#[test]
fn all_libraries_within_their_limit_stay_compiled() {
    let function = "do local function run(keys) local job = redis.call('HGETALL', keys[1]) \
        local out = {} for n = 1, #job, 2 do out[job[n]] = job[n + 1] end return out end end\n";
    let text = function.repeat(LIBRARIES_BYTES_MAX / 16 / function.len());
    forget_history();
    let mut cached_bytes = 0;
    for number in 0..16 {
        let name = Bytes::from(format!("l{number}"));
        let text = Bytes::from(format!("#!lua\n{text}"));
        let outcome = lua::load_library(&name, &text, Conversions::Portable, Reset::Undo);
        assert_eq!(outcome.error, None);
        assert!(lua::script_cache_bytes() > cached_bytes, "the cache was emptied at {number}");
        cached_bytes = lua::script_cache_bytes();
    }
}
