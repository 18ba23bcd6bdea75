//! Instrumented scripts mean what they mean in Lua, and fail with the words of Redis.

use super::{check, random, run};

fn run_in_plain_lua(text: &str) -> String {
    let lua = mlua::Lua::new();
    lua.load(text).set_name("@user_script").call(()).unwrap_or_else(|error| panic!("{text}{error}"))
}

#[test]
fn random_scripts_give_the_results_and_messages_of_plain_lua() {
    let count = if std::env::var_os("RAFT_TEST_WIDE").is_some() { 20_000 } else { 150 };
    for seed in 0..count {
        let text = random::script(seed, false);
        assert_eq!(run(&text), run_in_plain_lua(&text), "seed {seed}: {text}");
    }
}

#[test]
fn large_functions_are_instrumented() {
    let numbers = |count: usize, separator: &str| {
        (1..=count).map(|number| number.to_string()).collect::<Vec<_>>().join(separator)
    };
    for text in [
        // The last `SETLIST` has its operand in a word of its own.
        format!("local t = {{{}, unpack({{7, 8}})}} return #t .. t[#t]", "1,".repeat(26_000) + "2"),
        // The constants do not fit into operands.
        format!("local t, x = {{{}}}, 9 return x ^ 0.5 .. x % 7 .. t[300]", numbers(300, ",")),
        format!("return {}", numbers(150, " .. ")),
    ] {
        assert_eq!(run(&text), run_in_plain_lua(&text));
    }
    let text = format!("return select('#', {}, ARGV[1] % 2)", numbers(245, ","));
    assert!(run(&text).ends_with("function or expression too complex"));
}

#[test]
fn errors_are_worded_as_in_redis() {
    let at = |line| format!(" script: {}, on @user_script:{line}.", "ab".repeat(20));
    assert_eq!(run("\nerror('x')"), format!("ERR user_script:2: x{}", at(2)));
    assert_eq!(run("\n\nreturn redis.call('FAIL', tostring(1))"), format!("NO luck{}", at(3)));
    assert_eq!(run("error({ err = 'MY own' })"), format!("MY own{}", at(1)));
    check(
        "return + => ERR Error compiling script (new function): user_script:1: unexpected symbol
        error({}) => ERR unknown error script:
        error() => ERR nil script:
        assert(false) => ERR user_script:1: assertion failed! script:
        return assert(nil, 'why') => ERR user_script:1: why script:
        assert() => user_script:1: bad argument #1 to 'assert' (value expected)
        return { select(2, pcall(assert, false, 1.5)), assert(7, 8) } => 1.5 7 8
        return x => user_script:1: Script attempted to access nonexistent global variable 'x'
        for _ in ipairs(nil) do end => user_script:1: bad argument #1 to 'ipairs' (table expected
        return { pcall(redis.call, 'FAIL') } => Null NO luck
        return { xpcall(function() redis.call('FAIL') end, function(e) return #e.err end) } => 7
        return { xpcall(error, error) } => Null error in error handling
        local function f() return 1 + f() end f() => user_script:1: stack overflow",
    );
}

#[test]
fn base_functions_and_math_give_the_results_of_redis() {
    check(
        "return { KEYS[1], ARGV[1] + 1, _G.KEYS[1], 10 / 2 .. '' } => key 8 key 5
        return { tonumber('0x10'), tonumber('ff', 16), tonumber('8', 8) or 'no' } => 16 255 no
        return { select(-2, 'a', 'b', 'c') } => b c
        local t = {} for i = 1, 7999 do t[i] = i end return select('#', unpack(t)) => 7999
        return unpack({}, 1, 2 ^ 31 - 1) => too many results to unpack
        return tostring(setmetatable({}, { __tostring = function() return 'mine' end })) => mine
        local f = coroutine.wrap(function(x) return 2 * coroutine.yield(x) end) \
            return { f(1), f(4) } => 1 8
        return { coroutine.resume(coroutine.create(function() math.abs() end)) } => number expected
        local o = setmetatable({}, { __concat = function(a, b) return type(a) .. b end }) \
            return 1 .. 2 .. o .. 3 .. 4 => 12table34
        return {} .. setmetatable({}, { __concat = type }) .. 1 => 1: attempt to concatenate a table
        return loadstring('return 1 + ...')(2) => 3
        local function f(n) return n == 0 and 'done' or nil, n end \
            local function g(n) if f(n) then return 'done' end return g(n - 1) end \
            return g(20000) => done
        return { math.floor(-0.5), math.max(1, 3, 2), math.fmod(-7, 3), -7 % 3 } => -1 3 -1 2
        return math.log(10) .. ' ' .. 2 ^ 0.5 => 2.302585092994 1.4142135623731
        return tostring(10 ^ -5 == 1e-5 and math.pow(10, -22) == 1e-22) => true
        math.randomseed(10) return { math.random(1000), math.random(5, 50) } => 879 41
        return type(rawget(_G, 'redis')) .. type(next(string)) => tablestring",
    );
}
