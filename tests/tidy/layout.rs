//! The top level stays short, and so do `src`, its modules, lines and the core's files.

use std::collections::BTreeMap;
use std::fs;

use crate::source::{assert_none, code, files, is_for_tests, module, root};

/// What the top level may hold besides dot files. Building and running create `target` and `data`.
const TOP_LEVEL: [&str; 9] = [
    "Cargo.toml",
    "Cargo.lock",
    "src",
    "tests",
    "cluster.toml",
    "run_cluster.sh",
    "README.md",
    "target",
    "data",
];

/// The most lines of code in each entry of `src`, without tests, comments and blank lines. Each is
/// just above the module's size. To raise one, say in the commit why the module must grow.
const CODE_LINES_MAX: [(&str, usize); 17] = [
    ("cli", 14_900),
    ("compat", 3_700),
    ("config", 2_600),
    ("dashboard", 900),
    ("docs", 70),
    ("kv", 32_350),
    ("lab", 4_000),
    ("lib", 40),
    ("main", 50),
    ("mini", 2_600),
    ("node", 27_450),
    ("protocol", 8_900),
    ("raft", 4_100),
    ("server", 7_800),
    ("sim", 17_300),
    ("storage", 6_500),
    ("transport", 3_800),
];

#[test]
fn the_top_level_is_short() {
    for entry in fs::read_dir(root()).expect("the repository") {
        let name = entry.expect("a directory entry").file_name();
        let name = name.to_string_lossy();
        let known = name.starts_with('.') || TOP_LEVEL.contains(&name.as_ref());
        assert!(known, "{name} does not belong at the top level");
    }
}

#[test]
fn each_entry_of_src_stays_within_its_limit() {
    let mut sizes: BTreeMap<String, usize> = BTreeMap::new();
    for (file, text) in files("src", ".rs").into_iter().filter(|(file, _)| !is_for_tests(file)) {
        let lines = code(&text).lines().filter(|line| !line.trim().is_empty()).count();
        *sizes.entry(module(&file)).or_default() += lines;
    }
    let limits = BTreeMap::from(CODE_LINES_MAX);
    let violation = |(name, lines): (&String, &usize)| match limits.get(name.as_str()) {
        None => Some(format!("src/{name} has no limit; does it belong in another module?")),
        Some(limit) => (lines > limit).then(|| format!("src/{name}: {lines} lines, over {limit}")),
    };
    assert_none(&Vec::from_iter(sizes.iter().filter_map(violation)));
}

#[test]
fn lines_and_files_stay_readable() {
    let mut violations = Vec::new();
    for (file, text) in files("src", ".rs").into_iter().chain(files("tests", ".rs")) {
        for (number, line) in text.lines().enumerate() {
            if line.chars().count() > 100 {
                violations.push(format!("{}:{}: over 100 columns", file.display(), number + 1));
            }
        }
        let count = text.lines().count();
        if file.starts_with("src/raft") && !file.ends_with("tests.rs") && count > 450 {
            violations.push(format!("{}: {count} lines; is it two files?", file.display()));
        }
    }
    assert_none(&violations);
}
