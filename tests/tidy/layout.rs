//! The top level stays short, and so do lines and the core's files.

use std::process::Command;

use crate::source::{assert_none, files, root};

/// What the top level may hold besides dot files.
const TOP_LEVEL: [&str; 7] =
    ["Cargo.toml", "Cargo.lock", "src", "tests", "cluster.toml", "run_cluster.sh", "README.md"];

#[test]
fn the_top_level_is_short() {
    let git = Command::new("git").args(["ls-files", "-z"]).current_dir(root()).output();
    let tracked = String::from_utf8(git.expect("start git").stdout).expect("UTF-8");
    assert!(tracked.contains("Cargo.toml"), "this check needs a git checkout");
    for name in tracked.split_terminator('\0').filter_map(|path| path.split('/').next()) {
        let known = name.starts_with('.') || TOP_LEVEL.contains(&name);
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
        let count = text.lines().filter(|line| !line.trim_start().starts_with("//")).count();
        if file.starts_with("src/raft") && !file.ends_with("tests.rs") && count > 330 {
            violations.push(format!("{}: {count} lines of code; is it two files?", file.display()));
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
