//! A script sees no address, no collector, no other script and nothing of the machine.

use super::{Counter, check, forget_history, measure, run};
use crate::config::limits::{SCRIPT_COLLECTION_BYTES, SCRIPT_MEMORY_BYTES_MAX, SCRIPT_STEPS_MAX};
use crate::kv::scripting::lua::Conversions::Portable;

#[test]
fn addresses_and_the_sign_of_nan_are_hidden() {
    check(
        "local t = {} return tostring(t) .. tostring(type) .. tostring(t) \
            => table: 0x00000001function: 0x00000002table: 0x00000001
        error(type) => ERR function: 0x00000001 script
        local t = {} t[{}] = 1 => a table cannot be a table key
        return { [type] = 1 } => a function cannot be a table key
        rawset({}, coroutine.create(function() end), 1) => a thread cannot be a table key
        setmetatable({}, { __newindex = {} })[{}] = 1 => a table cannot be a table key
        local nan = 0 / 0 return '<' .. nan .. -nan .. tostring(nan) => <nannannan
        local nan = 0 / 0 return select(2, pcall(error, nan)) .. select(2, pcall(error, -nan)) \
            :sub(1, 1) == 'nann' and 'same' => same
        return collectgarbage('count') .. '/' .. gcinfo() => 0/0",
    );
    let raise =
        |name| measure(&format!("local a = 0 / 0 local b = -a return {{ pcall(error, {name}) }}"));
    assert_eq!(raise("a"), raise("b"));
}

#[test]
fn files_the_system_and_bytecode_are_out_of_reach() {
    for name in "os io debug package require dofile loadfile load print newproxy".split(' ') {
        assert!(run(&format!("return {name}")).contains("nonexistent global variable"), "{name}");
    }
    let bytecode = mlua::Lua::new().load("return 1").into_function().expect("valid").dump(true);
    let escaped: String = bytecode.iter().map(|byte| format!("\\{byte:03}")).collect();
    check(&format!("return {{ select(2, loadstring('{escaped}')) }} => attempt to load a binary"));
    assert!(crate::kv::scripting::lua::check(&[0; 20], &bytecode, Portable).is_err());
}

#[test]
fn shared_tables_cannot_be_changed() {
    let tables = "_G string table math redis cjson coroutine getfenv() getmetatable(_G) \
        getmetatable('') getmetatable('').__index getmetatable(getmetatable(bit))";
    for table in tables.split_whitespace() {
        check(&format!(
            "{table}.type = 1 => Attempt to modify a readonly table
            rawset({table}, 'x', 1) => Attempt to modify a readonly table
            setmetatable({table}, nil) => Attempt to modify a readonly table
            table.insert({table}, 1) => Attempt to modify a readonly table
            setmetatable({{}}, {{ __newindex = {table} }}).x = 1 => Attempt to modify a readonly"
        ));
    }
    check(
        "type = 1 => user_script:1: Attempt to modify a readonly table
        loadstring('x = 1')() => Attempt to modify a readonly table
        setfenv(1, {}) => cannot change environment
        return _G['(assign)'] => nonexistent global variable",
    );
}

#[test]
fn the_result_and_the_steps_do_not_depend_on_earlier_scripts() {
    let probe = "
        local depth, seen = 0, {}
        local function descend() depth = depth + 1 descend() end
        for name in pairs(_G) do seen[#seen + 1] = name end
        for i = 1, 900 do seen[i % 50] = tostring({}) .. i + 1 end
        if ARGV[1] == '7' then pcall(descend) end
        return { depth, math.random(1e6), table.concat(seen) }";
    forget_history();
    let expected = measure(probe);
    for earlier in [
        "for i = 1, 123 do end math.randomseed(1) ARGV[1] = 0 return tostring({})",
        "local function f() f() end pcall(f)",
        "local s = ('1'):rep(100) setmetatable({}, {}) for i = 1, 900 do s = tostring(i) end",
    ] {
        run(earlier);
        assert_eq!(measure(probe), expected, "after {earlier}");
    }
    let random = |seed| Counter::default().run(SCRIPT_STEPS_MAX, seed, "return math.random(1e9)");
    assert_eq!(random(1), random(1));
    assert_ne!(random(1), random(2));
}

/// A collection marks the slots of removed keys as dead, and such a key then gets another slot.
#[test]
fn collections_happen_at_the_same_points_and_clear_no_weak_table() {
    let probe = |bytes: usize| {
        format!(
            "local t, weak, order = {{}}, setmetatable({{ {{}} }}, {{ __mode = 'v' }}), {{}}
            for i = 1, 40 do t['k' .. i] = i end
            for i = 1, 40, 2 do t['k' .. i] = nil end
            local block = ('x'):rep({bytes} / 64)
            for i = 1, 64 do local _ = i .. block end
            for i = 39, 1, -2 do t['k' .. i] = i end
            for _, i in pairs(t) do order[#order + 1] = i end
            return {{ type(weak[1]), getmetatable(weak).__mode, order }}"
        )
    };
    let small = probe(1 << 20);
    let large = probe(SCRIPT_COLLECTION_BYTES);
    forget_history();
    let without_collection = run(&small);
    let with_collection = run(&large);
    assert!(with_collection.starts_with("table v "), "{with_collection}");
    assert_ne!(without_collection, with_collection, "the order shows a collection");
    // Lua's own collector would start later in this larger heap.
    crate::kv::scripting::lua::check(
        &[1; 20],
        format!("return '{}'", "x".repeat(1 << 20)).as_bytes(),
        Portable,
    )
    .expect("ok");
    assert_eq!(run(&small), without_collection);
    assert_eq!(run(&small), run(&probe(64)));
}

#[test]
fn at_version_6_a_script_near_the_memory_limit_is_decided_in_a_new_interpreter() {
    let hold = |bytes: usize| {
        let mut host = Counter { is_version_6: true, ..Counter::default() };
        let text = format!(
            "local block, t = ('x'):rep(2 ^ 22), {{}}
            for i = 1, {bytes} / 2 ^ 22 do t[i] = block:sub(i) end
            return redis.call('INCR')"
        );
        (host.run(SCRIPT_STEPS_MAX, 0, &text).0, host.restarts)
    };
    assert_eq!(hold(SCRIPT_MEMORY_BYTES_MAX), ("1".to_owned(), 1));
    assert_eq!(hold(SCRIPT_MEMORY_BYTES_MAX + SCRIPT_COLLECTION_BYTES), ("Memory".to_owned(), 1));
}

#[test]
fn a_script_sees_nothing_of_the_previous_arguments() {
    let probe = "return { #KEYS, KEYS[1], #ARGV, ARGV[1], tostring(ARGV.left) }";
    forget_history();
    let expected = measure(probe);
    assert_eq!(expected.0, "1 key 1 7 nil");
    run("KEYS[2] = 'x' ARGV[1] = 'y' setmetatable(ARGV, { __index = { left = 1 } })");
    assert_eq!(measure(probe), expected);
}
