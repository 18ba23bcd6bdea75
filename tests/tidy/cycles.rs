//! The folders of a large module depend on each other in one direction only, so that they can be
//! read bottom up.
//!
//! A *part* is a folder or file directly inside the module, or `mod.rs` itself. A name that
//! `mod.rs` re-exports counts as a use of the part that defines it.
//!
//! A module and its folders `ext` and `services` use each other by design, so uses of those two are
//! left out. The features in `node/ext` are checked like the parts of a module.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::path::PathBuf;

use crate::features::folders;
use crate::source::{assert_none, crate_paths, is_within, paths_after, shipped_code};

const MODULES: [&str; 5] = ["node", "node::ext", "sim", "storage", "kv"];

const ROOT: &str = "mod.rs";

/// For each part, the parts that it uses, each with one file that does so.
type Graph = BTreeMap<String, BTreeMap<String, PathBuf>>;

/// A file's module path below `module`: `[a, b]` for `src/kv/a/b.rs` in `kv`.
fn module_path(module: &str, file: &std::path::Path) -> Vec<String> {
    let names = file.with_extension("");
    let depth = module.split("::").count();
    let names = names.iter().skip(1 + depth).map(|name| name.to_string_lossy().into_owned());
    names.filter(|name| name != "mod").collect()
}

/// The first segment of every path in `code` that resolves to a child of `module`.
fn names_used(module: &str, path: &[String], code: &str) -> Vec<String> {
    let absolute = paths_after("crate::", code);
    let absolute = absolute.iter().filter_map(|it| it.strip_prefix(module)?.strip_prefix("::"));
    // A relative path leaves the file's own part only if it climbs all the way up.
    let relative = paths_after("super::", code);
    let remaining = "super::".repeat(path.len().saturating_sub(1));
    let relative = relative.iter().filter_map(|it| it.strip_prefix(&remaining));
    let first = |path: &str| path.split("::").next().unwrap_or_default().to_owned();
    absolute.chain(relative).map(first).filter(|name| name != "super").collect()
}

fn graph(module: &str, files: &[(PathBuf, String)]) -> Graph {
    let files: Vec<_> =
        files.iter().map(|(file, code)| (file, module_path(module, file), code)).collect();
    let parts: BTreeSet<&String> = files.iter().filter_map(|(_, path, _)| path.first()).collect();
    let (root_file, _, root_code) =
        files.iter().find(|(_, path, _)| path.is_empty()).expect("a mod.rs");
    let root_code = root_code.replace("self::", "").replace(&format!("crate::{module}::"), "");

    let mut graph = Graph::new();
    let mut defined_in = BTreeMap::new();
    for part in parts {
        defined_in.insert(part.clone(), part.clone());
        for path in paths_after(&format!("{part}::"), &root_code) {
            let name = path.rsplit("::").next().unwrap_or_default();
            defined_in.entry(name.to_owned()).or_insert(part.clone());
            graph.entry(ROOT.to_owned()).or_default().insert(part.clone(), (*root_file).clone());
        }
    }
    for (file, path, code) in &files {
        let Some(from) = path.first() else { continue };
        for name in names_used(module, path, code) {
            // Anything else is defined in `mod.rs`.
            let to = defined_in.get(&name).map_or(ROOT, String::as_str);
            if to != from && !["ext", "services"].contains(&to) {
                graph.entry(from.clone()).or_default().insert(to.to_owned(), (*file).clone());
            }
        }
    }
    graph
}

/// A shortest cycle through `start`, with the file behind each step.
fn cycle_through(graph: &Graph, start: &str) -> Option<String> {
    let mut queue = VecDeque::from([(start, start.to_owned())]);
    let mut visited = BTreeSet::new();
    while let Some((part, trail)) = queue.pop_front() {
        for (next, file) in graph.get(part).into_iter().flatten() {
            let trail = format!("{trail} -> {next} (in {})", file.display());
            if next == start {
                return Some(trail);
            }
            if visited.insert(next) {
                queue.push_back((next, trail));
            }
        }
    }
    None
}

/// One cycle for each folder that is on any.
fn cycles(module: &str, files: &[(PathBuf, String)]) -> Vec<String> {
    let graph = graph(module, files);
    let depth = module.split("::").count();
    let in_folders = files.iter().filter(|(file, _)| file.iter().count() > 2 + depth);
    let folders: BTreeSet<String> =
        in_folders.map(|(file, _)| module_path(module, file).remove(0)).collect();
    if folders.len() < 2 {
        return vec![format!("src/{module} is not divided into folders")];
    }
    folders.iter().filter_map(|folder| cycle_through(&graph, folder)).collect()
}

/// Adds an import for each feature whose field of `Node` the code uses.
fn with_fields_as_imports(code: &str, features: &[String]) -> String {
    let joined = code.split('.').map(str::trim).collect::<Vec<_>>().join(".");
    let is_word = |it: char| it.is_alphanumeric() || it == '_';
    let fields = joined.split("node.").skip(1).filter_map(|it| it.split(|it| !is_word(it)).next());
    let used = fields.filter(|field| features.iter().any(|feature| feature == field));
    used.fold(code.to_owned(), |code, name| code + &format!("\nuse crate::node::ext::{name};"))
}

fn code_of(module: &str) -> Vec<(PathBuf, String)> {
    let files = shipped_code(&format!("src/{}", module.replace("::", "/")));
    let features = folders("ext");
    files.into_iter().map(|(file, code)| (file, with_fields_as_imports(&code, &features))).collect()
}

#[test]
fn no_folder_is_on_an_import_cycle() {
    let of_module = |module: &&str| cycles(module, &code_of(module));
    assert_none(&MODULES.iter().flat_map(of_module).collect::<Vec<_>>());
}

#[test]
fn a_planted_cycle_is_found_however_it_is_imported() {
    let cycles_with = |import: &str| {
        let files = [
            ("src/m/mod.rs", "pub use high::High; pub struct Shared;"),
            ("src/m/high/mod.rs", "use super::low::Low;"),
            ("src/m/helper.rs", "use super::high::High;"),
            ("src/m/low/file.rs", import),
        ];
        cycles("m", &files.map(|(file, code)| (PathBuf::from(file), code.to_owned()))).len()
    };
    for import in ["use super::high;", "use crate::other::high;", "use crate::m::low::Low;"] {
        assert_eq!(cycles_with(import), 0, "{import}");
    }
    for import in [
        "use crate::m::high::High;",
        "use crate::{kv, m::{low::Low, high}};",
        "let x = super::super::high::f();",
        "use crate::m::High;",
        "use crate::m::Shared;",
        "use crate::m::helper;",
    ] {
        assert_eq!(cycles_with(import), 2, "{import}");
    }
}

#[test]
fn a_planted_cycle_through_a_field_of_node_is_found() {
    for (access, count) in [("node.high.f()", 2), ("node\n    .high", 2), ("node.higher", 0)] {
        let files = [
            ("src/node/ext/mod.rs", String::new()),
            ("src/node/ext/high/mod.rs", "use crate::node::ext::low;".to_owned()),
            ("src/node/ext/low/mod.rs", with_fields_as_imports(access, &["high".to_owned()])),
        ];
        let found = cycles("node::ext", &files.map(|(file, code)| (PathBuf::from(file), code)));
        assert_eq!(found.len(), count, "{access}");
    }
}

#[test]
fn services_and_features_use_nothing_above_them() {
    let mut violations = Vec::new();
    for (module, above) in [
        ("node::services", &["node::ext", "node::events", "node::start", "node::run"][..]),
        ("node::ext", &["node::start", "node::run"]),
    ] {
        for (file, code) in code_of(module) {
            let paths = crate_paths(&file, &code).into_iter();
            let upward = paths.filter(|path| above.iter().any(|it| is_within(path, it)));
            violations.extend(upward.map(|path| format!("{}: {path}", file.display())));
        }
    }
    assert_none(&violations);
}
