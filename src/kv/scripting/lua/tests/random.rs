//! Generates scripts that use every kind of instruction, and return a trace of what they computed.

/// In a template, `$` stands for an expression and `@` for a statement.
const STATEMENTS: &str = "
    a = $ | b, a = $, $ | note($, $) | t[key($)] = $ | u[key($)] = nil | u.x = $ | t[#t + 1] = $
    | o.y = $ | if $ then @ else @ end | for i = 1, 3 do a = i @ end | for i = $, 2 do break end
    | for k, v in pairs(u) do note(k, v) end | for k, v in ipairs(t) do note(k, v) end
    | for k in pairs(t) do t[k] = nil end | do local a = $ @ @ end | repeat local z = $ @ until true
    | while true do @ if $ then break end break end | do return $, f($, ...) end
    | do return g($) end | do return ... end | note(pcall(function(...) @ @ end, $)) | error($)
    | rawset(u, key($), $) | table.insert(t, $) | table.remove(t)";

const EXPRESSIONS: &str = "
    ($ + $) | ($ - $) | ($ * 2) | ($ / 4) | ($ % 3) | (($ % 5) ^ 2) | (- $) | (not $) | (# $)
    | ($ .. $) | ($ .. $ .. $) | ($ < $) | ($ <= $) | ($ == $) | ($ and $) | ($ or $) | t[$] | u[$]
    | ($).x | f($, $) | g($, ...) | { $, $, x = $ } | { $, f($, ...) } | o:method($) | ($):upper()
    | (function(...) return a, $ end) | select('#', $, ...) | select(2, $, $)
    | unpack(t, 1, 2)";

const LEAVES: &str = "
    a | b | t | u | o | i | 1 | 2 | 3 | 0.5 | 10 | '4' | 'x' | 'y' | nil | true | long | t[1]
    | u.x";

/// What plain Lua would answer differently from one process to the next, or refuse.
const HOSTILE_STATEMENTS: &str = "
    u[$] = $ | string.x = $ | rawset(_G, 'x', $) | getmetatable('').__index = $ | x = $
    | setmetatable(u, { __mode = 'kv' }) | collectgarbage() | cjson.encode_max_depth(1)
    | KEYS[1] = $ | math.randomseed(7) | redis.setresp(3) | for k in pairs(_G) do note(k) end
    | redis.call('RPUSH', 'list', tostring($)) | redis.call('SADD', 'set', tostring($))
    | for i = 1, 300 do u['k' .. i] = i % 2 == 0 or nil end | table.sort(t) | setfenv(1, u)";

const HOSTILE_EXPRESSIONS: &str = "
    tostring($) | math.random(1000) | collectgarbage('count') | gcinfo() | (0 / 0) | ($ ^ 0.3)
    | math.sin($) | cjson.encode($) | cmsgpack.pack($) | string.format('%s', tostring($))
    | redis.call('SPOP', 'set') | redis.pcall('INCR', $) | coroutine.wrap(f)($) | next(u)
    | loadstring('return ...')($) | coroutine.create(f) | KEYS[1] | getfenv()";

const START: &str = "
    local a, b, i, t, u, trace, long = 1, '2', 0, { 1, 2, 3 }, {}, {}, ('1'):rep(70)
    local function f(...) return ... end
    local function g(x, ...) return x, f(...) end
    local function key(x) return (type(x) == 'table' or type(x) == 'function') and type(x) or x end
    local o = setmetatable({ method = g }, { __index = t, __newindex = u, __add = g, __mod = f })
    local function note(...)
        for n = 1, select('#', ...) do trace[#trace + 1] = tostring(key((select(n, ...)))) end
    end";

/// A script that is not hostile gives the same result in plain Lua.
pub(crate) fn script(seed: u64, is_hostile: bool) -> String {
    let mut generator = Generator { random: fastrand::Rng::with_seed(seed), is_hostile };
    let mut text = START.to_owned();
    for _ in 0..12 {
        text += &generator.expand("\nnote(pcall(function(...) @ end, 5, 'v'))", 4);
    }
    text + "\nreturn table.concat(trace, ' ')"
}

struct Generator {
    random: fastrand::Rng,
    is_hostile: bool,
}

impl Generator {
    fn expand(&mut self, template: &str, depth: u32) -> String {
        let mut text = String::new();
        for symbol in template.chars() {
            let is_hostile = self.is_hostile && self.random.u8(..3) == 0;
            let choices = match symbol {
                '@' if depth == 0 => "a = b",
                '@' if is_hostile => HOSTILE_STATEMENTS,
                '@' => STATEMENTS,
                '$' if depth == 0 || self.random.bool() => LEAVES,
                '$' if is_hostile => HOSTILE_EXPRESSIONS,
                '$' => EXPRESSIONS,
                _ => {
                    text.push(symbol);
                    continue;
                }
            };
            let choices: Vec<&str> = choices.split('|').map(str::trim).collect();
            let choice = choices[self.random.usize(..choices.len())];
            text += &self.expand(choice, depth.saturating_sub(1));
            text += if symbol == '@' { ";" } else { "" };
        }
        text
    }
}
