//! No library function does unbounded work, allocates without bound, or overflows the stack.

use super::{Recorder, result};
use crate::config::limits::LUA_RESULT_DEPTH_MAX;
use crate::kv::scripting::lua::{Limit, RespValue};

/// Enough for `PRELUDE`, and for the instructions of each script below.
const STEPS: u64 = 150_000;

const PRELUDE: &str = "
    local long, list, shared = ('a'):rep(50000), {('a'):rep(1000):byte(1, -1)}, {}
    for _ = 1, 14 do shared = {shared, shared} end
    local function often(call) for _ = 1, 200 do call() end end ";

fn run(script: &str) -> Result<RespValue, Limit> {
    Recorder::answering(RespValue::Null).run_within(STEPS, &format!("{PRELUDE}{script}"))
}

#[test]
fn work_within_a_library_function_is_charged() {
    assert_eq!(run("often(function() return long:sub(1, 2) end)"), Ok(RespValue::Null));
    let scripts = [
        "string.find(('a'):rep(16), ('a*'):rep(7) .. 'b')",
        "string.match(long:sub(1, 1000), '.-b')",
        "for _ in long:sub(1, 1000):gmatch('%bab') do end",
        "long:gsub('', '')",
        "long:gsub('a', type)",
        "often(function() long:find('b', 1, true) end)",
        "often(function() long:upper() end)",
        "often(function() long:byte(1, 5000) end)",
        "often(function() ('%s'):format(long) end)",
        "often(function() ('%.99f'):format(1e300) end)",
        "often(function() table.concat(list) end)",
        "often(function() table.insert(list, 1, 0) end)",
        "often(function() table.remove(list, 1) list[1000] = 0 end)",
        "often(function() table.maxn(list) end)",
        "table.insert({}, -100000, 0)",
        "for _ = 1, 10 do table.sort(list) end",
        "often(function() table.sort({long, long}) end)",
        "often(function() redis.sha1hex(long) end)",
        "often(function() redis.call('x', long) end)",
        "often(function() redis.log(0, long) end)",
        "often(function() struct.size(long) end)",
        "long = ('1'):rep(5000) often(function() bit.tobit(long) end)",
        "long = (' '):rep(20000) .. 1 often(function() cjson.decode(long) end)",
        "cjson.encode_sparse_array(false, 0) cjson.encode({[100000] = 1})",
        "cjson.encode(shared)",
        "cmsgpack.pack(shared)",
        "return shared",
    ];
    let unmetered: Vec<_> = scripts.iter().filter(|it| run(it) != Err(Limit::Steps)).collect();
    assert!(unmetered.is_empty(), "{unmetered:#?}");
}

#[test]
fn a_huge_string_is_refused_before_it_is_allocated() {
    assert_eq!(run("return long:rep(2^31 - 1)"), Err(Limit::Memory));
    assert_eq!(run("return struct.size('c2147483647')"), Ok(RespValue::Integer(i32::MAX.into())));
    assert_eq!(run("return (''):rep(2^31 - 1)"), Ok(RespValue::Bulk("".into())));
}

#[test]
fn nesting_ends_with_an_error_on_a_small_stack() {
    let cases = [
        ("local t = {} t.t = t return cjson.encode(t)", "excessive nesting (1001)"),
        ("return cjson.decode(('['):rep(5000))", "too many nested data structures (1001)"),
        ("return cmsgpack.unpack(('\\145'):rep(5000))", "stack overflow"),
        ("return cmsgpack.unpack(('\\160'):rep(9000))", "use unpack_one"),
        ("return struct.unpack(('c'):rep(9000), ('a'):rep(9000))", "too many results"),
        ("return string.find('', ('a-'):rep(5000))", "pattern too complex"),
    ];
    let check = move || {
        for (script, error) in cases {
            let raise = "cjson.encode_max_depth(1e9) cjson.decode_max_depth(1e9)";
            let found = result(&format!("{raise} {script}"));
            assert!(found.starts_with("-ERR") && found.contains(error), "{script}: {found}");
        }
        let open = "[".repeat(LUA_RESULT_DEPTH_MAX);
        let close = "]".repeat(LUA_RESULT_DEPTH_MAX);
        let cycle = result("local t = {} t[1] = t return t");
        assert_eq!(cycle, format!("{open}-ERR reached lua stack limit{close}"));
    };
    let thread = std::thread::Builder::new().stack_size(600 << 10).spawn(check);
    thread.expect("a thread starts").join().expect("every case ends with its error");
}
