//! Comparisons with Redis and with the functions that Lua has in C.

use super::{Recorder, escaped, result};
use crate::kv::scripting::lua::RespValue;

#[test]
fn results_and_errors_are_those_recorded_from_redis() {
    let lines = include_str!("recorded.txt").lines();
    let lines: Vec<_> = lines.filter(|line| !line.is_empty() && !line.starts_with("# ")).collect();
    let mut differences = Vec::new();
    for case in lines.chunks(2) {
        let found = result(&format!("return {{{}}}", case[0]));
        if found != case[1].trim_start() {
            differences.push(format!("{}\n{}\n    {found}", case[0], case[1]));
        }
    }
    assert!(lines.len() > 100 && differences.is_empty(), "{}", differences.join("\n"));
}

#[test]
fn string_and_table_functions_agree_with_those_of_lua_on_random_arguments() {
    let script = concat!("local ARGV = {1, 150} ", include_str!("random_calls.lua"));
    let lua = mlua::Lua::new();
    let expected = lua.load(script).set_name("@user_script").call::<Vec<mlua::BString>>(());
    let expected = expected.expect("the script runs in plain Lua");
    let found = Recorder::answering(RespValue::Null).run(script);
    let RespValue::Array(found) = found else { panic!("{}", super::shown(&found)) };
    assert_eq!(found.len(), expected.len());
    for (found, expected) in found.iter().zip(expected) {
        assert_eq!(super::shown(found), format!("'{}'", escaped(&expected)));
    }
}

#[test]
fn the_sign_and_the_payload_of_a_nan_stay_hidden() {
    let script = r#"
        local function forms(nan)
          cjson.encode_invalid_numbers(true)
          return table.concat({
            ('%f %g %e %s %d %x'):format(nan, nan, nan, nan, nan, nan), nan, bit.tobit(nan),
            struct.pack('dfl', nan, nan, nan), cmsgpack.pack(nan), cjson.encode(nan),
          }, ' ')
        end
        local odd = struct.unpack('>d', '\127\249\1\2\3\4\5\6')
        return {forms(odd) == forms(0/0), forms(odd) == forms(-odd), forms(odd):sub(1, 15)}"#;
    assert_eq!(result(script), "[1, 1, 'nan nan nan nan']");
}

#[test]
fn settings_end_with_the_script() {
    let change = "cjson.encode_number_precision(2) redis.setresp(3) return cjson.encode(1.234)";
    assert_eq!(result(change), "'1.2'");
    assert_eq!(result("return {cjson.encode(1.234), true}"), "['1.234', 1]");
}

#[test]
fn an_error_passes_through_a_callback_unchanged() {
    let script = "
        local mine = {}
        local function raise() error(mine) end
        local function passes(...) return select(2, pcall(...)) == mine end
        return {passes(string.gsub, 'a', 'a', raise), passes(table.sort, {1, 2}, raise),
          passes(table.foreach, {1}, raise), passes(table.foreachi, {1}, raise)}";
    assert_eq!(result(script), "[1, 1, 1, 1]");
}
