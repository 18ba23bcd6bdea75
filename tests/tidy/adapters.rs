//! The adapters in `compat` exist for released programs. Neither the server nor its unit tests use
//! them.

use std::path::PathBuf;

use crate::names::Names;
use crate::source::{assert_none, code, crate_paths, files, is_within, module, paths_after};

const EXCEPTIONS: [&str; 4] = [
    "src/compat",
    // A package of its own, in which `crate::` means something else.
    "src/mini",
    // The histories that this public checker takes have the released `Outcome` in their fields.
    "src/sim/linearizability",
    // The serialization of the released types defines the format that it tests.
    "src/kv/request/encoding/tests.rs",
];

fn uses_of_adapters(names: &Names, files: &[(PathBuf, String)]) -> Vec<String> {
    let is_adapter = |path: &str| {
        let declaration = names.resolve("", path);
        declaration.is_some_and(|declaration| is_within(&declaration, "compat"))
    };
    let mut uses = Vec::new();
    for (file, text) in files {
        if EXCEPTIONS.iter().any(|it| file.starts_with(it)) || module(file) == "lib" {
            continue;
        }
        let text = text.replace("pub use crate::compat::", "");
        let (_, tests) = text.split_once("\n#[cfg(test)]\nmod tests {").unwrap_or_default();
        for path in [crate_paths(file, &code(&text)), paths_after("crate::", &code(tests))].concat()
        {
            let mut prefixes = path.match_indices("::").map(|(end, _)| &path[..end]);
            if prefixes.any(is_adapter) || is_adapter(&path) {
                uses.push(format!("{} uses the adapter {path}", file.display()));
            }
        }
    }
    uses
}

#[test]
fn only_adapters_use_adapters() {
    assert_none(&uses_of_adapters(&Names::of_library(), &files("src", ".rs")));
}

#[test]
fn a_planted_use_of_an_adapter_is_found() {
    let uses_with = |import: &str| {
        let files = [
            ("src/lib.rs", "mod compat;\npub mod m;"),
            ("src/compat/m.rs", "pub enum Old {}\npub mod old {\n    pub use crate::m::New;\n}"),
            ("src/compat/mod.rs", "pub(crate) mod m;"),
            ("src/m/mod.rs", "pub use crate::compat::m::*;\npub struct New;\nmod new;"),
            ("src/m/new.rs", "pub enum Old {}"),
            ("src/m/file.rs", import),
        ];
        let files = files.map(|(file, code)| (PathBuf::from(file), code.to_owned()));
        uses_of_adapters(&Names::of(&files), &files).len()
    };
    assert_eq!(uses_with("use crate::m::{New, new::Old};"), 0);
    for import in [
        "use crate::m::{New, Old};",
        "let x = super::Old::Variant;",
        "use crate::m::old::New;",
        "crate::compat::f()",
        "\n#[cfg(test)]\nmod tests {\n    use crate::m::Old;\n}",
    ] {
        assert_eq!(uses_with(import), 1, "{import}");
    }
}
