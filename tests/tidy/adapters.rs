//! The adapters in `compat` exist for released programs. The server itself uses none of them.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use crate::source::{assert_none, module, paths_after, shipped_code};

/// The histories that this public checker takes have the released type `Outcome` in their fields.
const CHECKER: &str = "src/sim/linearizability";

fn is_adapter(file: &Path) -> bool {
    file.with_extension("").iter().any(|it| it == "compat") || file.starts_with("src/kv/command")
}

/// The paths at which the adapters are exported, such as `gateway::Answer`.
fn exported_paths(files: &[(PathBuf, String)]) -> BTreeSet<String> {
    let mut paths = BTreeSet::from(["kv::command".to_owned()]);
    for (file, code) in files.iter().filter(|(file, _)| is_adapter(file)) {
        for kind in ["\npub struct ", "\npub enum ", "\npub type ", "\npub fn "] {
            for declaration in code.split(kind).skip(1) {
                let name = declaration.split(|it: char| !it.is_alphanumeric() && it != '_').next();
                paths.insert(format!("{}::{}", module(file), name.unwrap_or_default()));
            }
        }
    }
    paths.remove("protocol::Session"); // the adapter of that name is `protocol::commands::Session`
    paths
}

fn uses_of_adapters(files: &[(PathBuf, String)]) -> Vec<String> {
    let exported = exported_paths(files);
    let mut uses = Vec::new();
    for (file, code) in files.iter().filter(|(it, _)| !is_adapter(it) && !it.starts_with(CHECKER)) {
        let lines: Vec<&str> = code.lines().filter(|it| !it.starts_with("pub use ")).collect();
        for path in paths_after("crate::", &lines.join("\n")) {
            let start = path.split("::").take(2).collect::<Vec<_>>().join("::");
            if exported.contains(&start) || path.split("::").any(|it| it == "compat") {
                uses.push(format!("{} uses the adapter {path}", file.display()));
            }
        }
    }
    uses
}

#[test]
fn only_adapters_use_adapters() {
    let mut code = shipped_code("src");
    // The small server is a package of its own, in which `crate::` means something else.
    code.retain(|(file, _)| module(file) != "mini");
    assert_none(&uses_of_adapters(&code));
}

#[test]
fn a_planted_use_of_an_adapter_is_found() {
    let uses_with = |import: &str| {
        let files = [("src/m/compat.rs", "\npub enum Old {}"), ("src/n/file.rs", import)];
        uses_of_adapters(&files.map(|(file, code)| (PathBuf::from(file), code.to_owned()))).len()
    };
    assert_eq!(uses_with("use crate::m::{New, new::Old};"), 0);
    for import in ["use crate::m::{New, Old};", "crate::m::compat::f()", "use crate::kv::command;"]
    {
        assert_eq!(uses_with(import), 1, "{import}");
    }
}
