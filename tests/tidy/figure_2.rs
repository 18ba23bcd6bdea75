//! Every rule of the paper's Figures 2 and 13 is tagged in the code and on a test, and every
//! mutant that the core names exists.

use crate::source::{assert_none, files, read};

/// The rules of Figure 2 and Figure 13, in the figures' order.
const TAGS: [&str; 27] = [
    "[AE1]", "[AE2]", "[AE3]", "[AE4]", "[AE5]", "[RV1]", "[RV2]", "[ALL1]", "[ALL2]", "[F1]",
    "[F2]", "[C1]", "[C2]", "[C3]", "[C4]", "[L1]", "[L2]", "[L3]", "[L4]", "[IS1]", "[IS2]",
    "[IS3]", "[IS4]", "[IS5]", "[IS6]", "[IS7]", "[IS8]",
];

/// A reader with the paper open finds every rule of Figure 2 in the code.
#[test]
fn every_rule_of_figure_2_is_in_the_code() {
    let raft: String = files("src/raft", ".rs").into_iter().map(|(_, text)| text).collect();
    let missing: Vec<_> = TAGS.iter().filter(|tag| !raft.contains(**tag)).collect();
    assert!(missing.is_empty(), "not in src/raft: {missing:?}");
}

/// The tests follow the figures' order.
#[test]
fn every_rule_of_figure_2_has_a_test() {
    let paper = read("tests/raft/paper/mod.rs") + &read("tests/raft/paper/snapshots/install.rs");
    let lines: Vec<&str> = paper.lines().collect();
    let mut last = 0;
    for tag in TAGS {
        let is_tag_of_test =
            |line: &&str| line.trim_start().starts_with("///") && line.contains(tag);
        let position = lines.iter().position(is_tag_of_test);
        let position = position.unwrap_or_else(|| panic!("no test of tests/raft/paper has {tag}"));
        assert!(position >= last, "{tag} is out of order in tests/raft/paper");
        let mut after = lines[position..].iter().map(|line| line.trim_start());
        let code = after.find(|line| !line.starts_with("///")).unwrap_or_default();
        assert!(code.starts_with("#["), "{tag} in tests/raft/paper is not on a test");
        last = position;
    }
}

/// The form is fixed, because the course removes these lines from its handouts.
#[test]
fn every_mutant_that_the_core_names_exists() {
    let records: String = files("src/lab/mutants", ".diff").into_iter().map(|it| it.1).collect();
    let names = records.lines().filter_map(|line| line.strip_prefix("mutant:"));
    let names: Vec<_> = names.map(|name| format!("`{}`", name.trim())).collect();
    let names_a_mutant =
        |line: &&str| line.contains("Mutant") || names.iter().any(|name| line.contains(name));
    let mut violations = Vec::new();
    for (file, text) in files("src/raft", ".rs") {
        for line in text.lines().map(str::trim).filter(names_a_mutant) {
            if !names.iter().any(|name| line.strip_prefix("// Mutant: ") == Some(name)) {
                let expected = "// Mutant: `NAME`, with a name from src/lab/mutants";
                violations.push(format!("{}: {line}: expected {expected}", file.display()));
            }
        }
    }
    assert_none(&violations);
}
