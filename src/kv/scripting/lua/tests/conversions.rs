//! Numbers are read as a correct C library reads them, in every place where Lua reads one.

use super::{Counter, check, measure, measure_at_version_6, run};
use crate::config::limits::SCRIPT_STEPS_MAX;
use crate::kv::scripting::lua::conversions::read;

/// Each with the bits of the nearest double. glibc before 2.41 misreads the first two.
const NUMERALS: [(&str, u64); 12] = [
    ("0x1.00000000000008p-1075", 1),
    ("0x30000002222225p-1077", 0x6_0000_0044_4445),
    ("0x1p-1075", 0),
    ("0x1.8p-1074", 2),
    ("0x20000000000001", 0x4340 << 48),
    ("0x1.fffffffffffff8p1023", 0x7ff0 << 48),
    ("2.4703282292062328e-324", 1),
    ("2.2250738585072011e-308", 0xf_ffff_ffff_ffff),
    ("9007199254740993", 0x4340 << 48),
    ("1e23", 0x44b5_2d02_c7e1_4af6),
    ("1.7976931348623157e308", 0x7fef_ffff_ffff_ffff),
    ("1e999", 0x7ff0 << 48),
];

/// The bits of an expression, in which `s` is the string `numeral`.
fn bits(expression: &str, numeral: &str) -> Option<u64> {
    let halves = format!("struct.unpack('>II', struct.pack('>d', {expression}))");
    let text = run(&format!("local s = '{numeral}' return ('%08x%08x'):format({halves})"));
    u64::from_str_radix(&text, 16).ok()
}

#[test]
fn every_conversion_rounds_correctly() {
    let forms = "tonumber(s) | s | s + 0 | 0 + s | s - 0 | s * 1 | s / 1 | 0 - -s | s ^ 1 \
        | math.abs(s) | cjson.decode(s) | (function() for i = s, 0, 0 do return i end end)()";
    for (numeral, expected) in NUMERALS {
        let is_literal = !numeral.starts_with("0x") || !numeral.contains(['.', '-']);
        for form in forms.split('|').chain(is_literal.then_some(numeral)) {
            assert_eq!(bits(form, numeral), Some(expected), "{form} of {numeral}");
        }
    }
    let zeros = "0".repeat(700_000);
    assert_eq!(read(format!("0.{zeros}1e700001").as_bytes()), Some(1.0));
    assert_eq!(read(format!("9007199254740993.{zeros}1").as_bytes()), Some(9007199254740994.0));
}

#[test]
fn every_double_can_be_written_in_a_script() {
    let mut random = fastrand::Rng::with_seed(1);
    for _ in 0..300 {
        let expected = random.u64(..0x7ff0 << 48) >> (random.u32(..4) * 6);
        let literal = format!("{:e}", f64::from_bits(expected));
        assert_eq!(bits(&literal, ""), Some(expected), "{literal}");
    }
}

#[test]
fn the_same_strings_are_numbers_as_in_plain_lua() {
    const PARTS: &str = "0|1|25|.|e|E|p|x|0x|f|+|-| |\t|\x0b|\0|inf|inity|NaN|nan|(|)|_";
    let lua = mlua::Lua::new();
    let parts = Vec::from_iter(PARTS.split('|'));
    let mut random = fastrand::Rng::with_seed(1);
    lua.set_app_data(crate::kv::scripting::lua::Conversions::Portable);
    crate::kv::scripting::lua::meter::install(&lua).expect("a meter");
    for _ in 0..30_000 {
        let text: String =
            (0..random.usize(..6)).map(|_| parts[random.usize(..parts.len())]).collect();
        let string = lua.create_string(&text).expect("a string");
        let found =
            crate::kv::scripting::lua::conversions::to_number(&lua, &string).expect("no limit");
        if found.is_some()
            || !crate::kv::scripting::lua::conversions::may_libc_accept(&lua, text.as_bytes())
        {
            let expected = lua.coerce_number(mlua::Value::String(string)).expect("no error");
            assert_eq!(format!("{found:?}"), format!("{expected:?}"), "{text:?}");
        }
    }
}

#[test]
fn syntax_errors_and_metamethods_are_as_with_the_c_library() {
    let scripts = "
        local f = type f 0.5 | local x = 0.5 (error)('next') | return 0.5 'x' | return 1.5.5
        | return 0x | return 'a'..5 ..5.5 ..1e1..2 | return.5 .. -2.5 ^ 2 .. 7 % 2.5 | 1e3 = 1
        | local s, t = '0.5', {} return s + t | local s, x = '0.5', 'x' return s * x
        | local s, x = '0.5', 'x' return -x | for i = '0.5', 'x' do end | for i = {}, '0.5' do end
        | return '0.5' + setmetatable({}, { __add = function(a) return type(a) end })
        | local s = '0.5' return -setmetatable({}, { __unm = function() return s end })
        | error(0.5) | error('x', 0) | return error('x') | error('x', {}) | error(true, 2)
        | local function f() error('x', 2) end \n f() | return { pcall(error, 'x') }
        | local function f() return error('x', 2) end \n f() | error('x', 1e9)
        | loadstring('error(1)', 'name')()";
    for script in scripts.split('|') {
        assert_eq!(measure(script).0, measure_at_version_6(script).0, "{script}");
    }
    check("return 1\0-- 0.1 => user_script:1: '<eof>' expected");
}

#[test]
fn numbers_in_the_text_and_integers_in_strings_cost_no_further_steps() {
    let script = "local x = 0 for i = 1, 1000 do x = x * -0.1 + 1e-320 + ARGV[1] end";
    let mut host = Counter { has_old_charges: true, ..Counter::default() };
    assert_eq!(host.run(SCRIPT_STEPS_MAX, 0, script), measure_at_version_6(script));
}
