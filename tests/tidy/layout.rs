//! The top level stays short, and so do lines and the core's files.

use std::fs;

use crate::source::{assert_none, files, root};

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

/// CI selects ignored tests by these words, so a test with another reason would never run.
#[test]
fn every_ignored_cluster_test_says_what_it_needs() {
    let words = ["slow: ", "speed: ", "root: ", "tools: ", "release: "];
    let mut violations = Vec::new();
    for (file, text) in files("tests/cluster", ".rs") {
        for line in text.lines().filter(|line| line.trim_start().starts_with("#[ignore")) {
            if !words.iter().any(|word| line.contains(&format!("\"{word}"))) {
                violations.push(format!("{}: {line} needs one of {words:?}", file.display()));
            }
        }
    }
    assert_none(&violations);
}
