//! Lua programs that never end: they loop, grow strings and tables, and call commands.

use crate::kv::commands::Random;

/// `@` stands for the statements that are repeated.
const LOOPS: &str = "
    while true do i = i + 1 @ end | while true do i = i + 1 @ end
    | while true do i = i + 1 pcall(function() @ end) end
    | local function again() i = i + 1 @ return again() end again()
    | local function deeper() i = i + 1 @ deeper() end while true do pcall(deeper) end
    | coroutine.wrap(function() while true do i = i + 1 @ end end)()
    | while true do ('x'):rep(100):gsub('.', function() i = i + 1 @ end) end
    | while true do table.sort({ 3, 1, 2 }, function(a, b) i = i + 1 @ return a < b end) end
    | for _ = 1, 3000 do i = i + 1 @ end return { s, t, t, t }";

/// `$` stands for a value.
const STATEMENTS: &str = "
    s = s .. s | s = s .. i | s = s:rep(3) | t[i] = $ | t[i] = $ | t['k' .. i] = $ | t[i * 0.37] = $
    | t = { t, $ } | t = { t, t } | table.insert(t, 1, $) | t[i], t[i - 1] = $, nil | local _ = $
    | local _ = $ | for _ in pairs(t) do end | t = setmetatable({}, { __index = t })
    | pcall(error, $) | pcall(table.concat, t, s) | pcall(cjson.encode, t) | pcall(cmsgpack.pack, t)
    | redis.pcall('SET', 'k' .. i, s) | redis.pcall('RPUSH', 'list', s) | redis.log(0, s)
    | redis.pcall('XADD', 'k' .. i, '*', i, s) | redis.pcall('ZADD', 'zset-long', -i, i .. s)
    | redis.pcall('DEL', 'list') | redis.pcall('RENAME', 'list', 'k' .. i) | redis.pcall('FLUSHDB')
    | redis.pcall('RPOPLPUSH', 'list', 'list-long')";

const VALUES: &str = "
    i | s .. i | {} | { i, s, x = i } | function() return i end | coroutine.create(function() end)
    | tostring({}) | ('x'):rep(i) | s:upper() | s:gsub('.', '%0%0') | s:find('.-.-x') | s < s .. 'x'
    | ('%q%99.99f'):format(s, 1e308 / i) | tonumber(s) | '0x1.8p-1070' * i | i ^ 0.3 % 7
    | { s:byte(1, 7000) } | { unpack(t, 1, 5000) } | loadstring('return ' .. i .. ' + 1e-300')
    | cjson.decode('[' .. ('[0.1],'):rep(i) .. '1]') | struct.pack('c0d', s, i) | redis.sha1hex(s)
    | redis.pcall('LRANGE', 'list-long', 0, -1) | redis.pcall('GET', 'string-wide')";

fn choose<'a>(random: &Random, choices: &'a str) -> &'a str {
    let choices: Vec<&str> = choices.split('|').collect();
    choices[random.below(choices.len())].trim()
}

fn repeating(random: &Random, statements: &str) -> String {
    let start = choose(random, "'1' | 'ab' | ('1'):rep(1000) | ('a'):rep(100000)");
    let repeated = choose(random, LOOPS).replace('@', statements);
    format!("local i, s, t = 0, {start}, {{}} {repeated}")
}

/// Repeats a few statements that take time or memory.
pub(super) fn growing(random: &Random) -> String {
    let statement = |_| choose(random, STATEMENTS).replace('$', choose(random, VALUES)) + "; ";
    repeating(random, &(0..=random.below(3)).map(statement).collect::<String>())
}

/// Repeats a script that uses every kind of instruction.
pub(super) fn arbitrary(random: &Random) -> String {
    let script =
        crate::kv::scripting::lua::tests::random::script(random.below(1 << 30) as u64, true);
    repeating(random, &format!("t[i] = (function() {script} end)();"))
}

/// Repeats the command in `ARGV`. It may keep every reply, and may vary the first or the last
/// argument.
pub(super) fn calling(random: &Random) -> String {
    let before = choose(random, "| | | ARGV[2] = 'k' .. i | ARGV[#ARGV] = i");
    let target = choose(random, "local _ | t[i]");
    repeating(random, &format!("{before} {target} = redis.pcall(unpack(ARGV));"))
}
