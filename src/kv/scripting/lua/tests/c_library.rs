//! A script reaches only the C functions that are documented, and none of them decides a result.
//!
//! The tests use `cc` and `nm`, which are there wherever the interpreter can be built.

use std::collections::BTreeSet;

use mlua::{Lua, LuaOptions, StdLib, Table, Value};

use crate::kv::scripting::lua::globals::Globals;
use crate::kv::scripting::lua::{Conversions, meter};

/// None of these converts an argument to a number or to text.
#[test]
fn scripts_see_only_harmless_functions_of_lua_itself() -> mlua::Result<()> {
    let lua = Lua::new_with(StdLib::STRING | StdLib::TABLE, LuaOptions::new())?;
    lua.set_app_data(Conversions::Portable);
    let globals = Globals::new(&lua)?;
    let proxies = meter::shared(&lua).proxies.clone();
    let mut tables = vec![globals.environment];
    proxies.for_each(|_: Value, table: Table| {
        tables.push(table);
        Ok(())
    })?;
    let mut native = BTreeSet::new();
    for table in tables {
        table.for_each(|name: String, value: Value| {
            // A function in Rust has its closure as an upvalue.
            let info = value.as_function().map(|function| function.info());
            native.extend(info.filter(|it| it.what == "C" && it.num_upvalues == 0).map(|_| name));
            Ok(())
        })?;
    }
    let expected = ["getmetatable", "rawequal", "running", "setn", "status", "type", "yield"];
    assert_eq!(Vec::from_iter(native), expected);
    Ok(())
}

#[cfg(all(target_os = "linux", target_env = "gnu"))]
mod with_glibc {
    use std::path::{Path, PathBuf};
    use std::process::Command;
    use std::{env, fs};

    use crate::kv::scripting::lua::tests::{measure, measure_at_version_6, random};

    /// The object files of the libraries that are never opened.
    const UNOPENED: [&str; 6] = ["ldblib", "linit", "liolib", "lmathlib", "loadlib", "loslib"];

    /// The results of these depend on the C library at cluster version 6.
    const SENSITIVE: &str = "
        0.1 | 1e3 | 0xff | 12345678901234567 | 1 .. 2.5 | 1 ..2.5 | loadstring('return .5')()
        | '0.1' + 0 | 1 - '0.1' | '.5' * 2 | 1 / '0x2' | -'1e1' | '2.5' % 2 | '1.5' ^ 2
        | (1 / 2 .. '') + 0 | ('x0.25'):sub(2) + 0 | ' 0.5 ' + 0 | '0.5\\0x' + 0
        | ('1'):rep(20) + 0 | tonumber('0.1') | math.abs('0.1') | ('%g'):format('0.1')
        | ('x'):rep('2.5') | cjson.decode('0x10') | select('2.5', 1, 2, 3)
        | struct.unpack('c3c0', '2.5abc') | struct.pack('d', '0.1') | bit.tobit('8.0')
        | (function() for i = '0.5', 9 do return i end end)()
        | (function() local n for i = 1, '4.5' do n = i end return n end)()
        | (function() local n for i = 1, 7, '2.5' do n = i end return n end)()
        | select(2, pcall(error, 1 / 3)) | select(2, pcall(error, '1.5', 0)) + 0
        | select(2, pcall(function() error('x', '1.5') end))
        | tonumber('nan(a b)') | pcall(function() return 'nan(a b)' + 1 end)
        | pcall(function() return 'nan(-)' % 1 end)
        | pcall(function() for _ = 1, 'nan(-)' do end end)";

    fn output(command: &mut Command) -> String {
        let output = command.output().unwrap_or_else(|error| panic!("{command:?}: {error}"));
        assert!(output.status.success(), "{command:?}: {output:?}");
        String::from_utf8_lossy(&output.stdout).into_owned()
    }

    fn find_archives(directory: &Path, found: &mut Vec<PathBuf>) {
        for path in fs::read_dir(directory).into_iter().flatten().flatten().map(|it| it.path()) {
            if path.ends_with("liblua5.1.a") {
                found.push(path);
            } else if path.to_string_lossy().contains("/mlua-sys") {
                find_archives(&path, found);
            }
        }
    }

    /// Undoes the renaming by glibc's headers, as in `__isoc23_strtoul` and `__sprintf_chk`.
    fn name_in_c(symbol: &str) -> &str {
        let name = symbol.trim_start_matches('_').trim_start_matches("isoc23_");
        name.split('_').next().unwrap_or(name).trim_end_matches("64")
    }

    #[test]
    fn the_documentation_lists_every_function_that_the_interpreter_imports() {
        let table = include_str!("../c_library.rs");
        let listed: Vec<&str> = (table.lines().filter_map(|row| row.split('|').nth(1)))
            .flat_map(|cell| cell.split('`').skip(1).step_by(2))
            .collect();
        let mut archives = Vec::new();
        for directory in env::current_exe().expect("this program").ancestors().take(6) {
            if archives.is_empty() {
                find_archives(&directory.join("build"), &mut archives);
            }
        }
        let symbols = output(Command::new("nm").args(["-A", "-u"]).args(&archives));
        assert!(symbols.contains(" strtod"), "no interpreter in {archives:?}");
        let is_unlisted = |line: &&str| {
            let symbol = line.rsplit(' ').next().unwrap_or(line);
            let is_of_compiler = ["_GLOBAL_OFFSET", "__stack_chk", "__assert"]
                .iter()
                .any(|start| symbol.starts_with(start));
            let is_unopened = UNOPENED.iter().any(|file| line.contains(&format!("{file}.o:")));
            let is_known = symbol.starts_with("lua") || listed.contains(&name_in_c(symbol));
            line.contains(" U ") && !(is_unopened || is_of_compiler || is_known)
        };
        assert_eq!(symbols.lines().filter(is_unlisted).collect::<Vec<_>>(), [""; 0]);
    }

    /// For each script, a line with its result and steps at the latest version, and one at 6.
    fn results() -> Vec<String> {
        let sensitive = SENSITIVE.split('|').map(|it| format!("return tostring(({}))", it.trim()));
        let scripts = sensitive.chain((0..20).map(|seed| random::script(seed, true)));
        let scripts: Vec<String> = scripts.collect();
        let run = |name: &str, measure: fn(&str) -> (String, u64)| -> Vec<String> {
            scripts.iter().map(|text| format!("{name} {:?} of {text:?}", measure(text))).collect()
        };
        [run("latest:", measure), run("released:", measure_at_version_6)].concat()
    }

    /// The test runs itself with `wrong_libc.c` preloaded.
    #[test]
    fn a_wrong_c_library_changes_no_result() {
        const CHILD: &str = "RAFT_TEST_WRONG_LIBC";
        if env::var_os(CHILD).is_some() {
            return println!("\n{}", results().join("\n"));
        }
        let directory = tempfile::tempdir().expect("a directory");
        let [source, library] = ["wrong.c", "wrong.so"].map(|name| directory.path().join(name));
        fs::write(&source, include_str!("wrong_libc.c")).expect("the source is written");
        let options = ["-shared", "-fPIC", "-fno-builtin", "-o"];
        output(Command::new("cc").args(options).args([&library, &source]).arg("-ldl"));
        let printed = output(
            Command::new(env::current_exe().expect("this program"))
                .args(["a_wrong_c_library_changes_no_result", "--nocapture"])
                .env(CHILD, "1")
                .env("LD_PRELOAD", &library),
        );
        let results = results();
        let (latest, released) = results.split_at(results.len() / 2);
        let is_same = |result: &&String| printed.lines().any(|line| line == *result);
        let changed: Vec<_> = latest.iter().filter(|it| !is_same(it)).collect();
        assert!(changed.is_empty(), "{changed:#?}");
        let sensitive = &released[..SENSITIVE.split('|').count()];
        let unchanged: Vec<_> = sensitive.iter().filter(is_same).collect();
        assert!(unchanged.is_empty(), "these do not test the C library: {unchanged:#?}");
    }
}
