//! The README and the manual in `src/docs` stay true to the repository.

use std::path::PathBuf;

use raft_server::lab::Rule;

use crate::source::{assert_none, files, read, root};

fn pages() -> Vec<(PathBuf, String)> {
    let mut pages = files("src/docs", ".md");
    pages.push((PathBuf::from("README.md"), read("README.md")));
    pages
}

/// `tests/cluster/connections.rs` replays the transcript against a real cluster.
#[test]
fn the_readme_has_its_transcript() {
    let readme = read("README.md");
    let start = "```console\n$ nc localhost 7001\n";
    let (_, transcript) = readme.split_once(start).expect("a console block that starts netcat");
    let (transcript, _) = transcript.split_once("\n```").expect("the end of the block");
    assert!(transcript.lines().count() >= 10, "the transcript shows too little");
    for words in ["run_cluster.sh 3", "cargo test", "UNKNOWN"] {
        assert!(readme.contains(words), "the README lacks {words}");
    }
}

#[test]
fn the_readme_stays_short() {
    let lines = read("README.md").lines().count();
    assert!(lines <= 140, "{lines} lines: move details to src/docs");
}

#[test]
fn the_manual_states_the_number_of_mutants() {
    let words = format!("{} mutants", Rule::ALL.len());
    assert!(read("src/docs/lab.md").contains(&words), "src/docs/lab.md lacks \"{words}\"");
}

/// Covers paths in backticks that start with `src/` or `tests/`.
#[test]
fn every_path_in_the_manual_exists() {
    let is_path = |span: &&str| {
        (span.starts_with("src/") || span.starts_with("tests/"))
            && span.chars().all(|it| it.is_ascii_lowercase() || "0123456789_./".contains(it))
    };
    let mut violations = Vec::new();
    for (page, text) in pages() {
        for path in text.split('`').filter(is_path).filter(|path| !root().join(path).exists()) {
            violations.push(format!("{}: {path} does not exist", page.display()));
        }
    }
    assert_none(&violations);
}
