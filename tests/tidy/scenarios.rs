//! `tests/scenarios.md` matches the code: each scenario number has a row, and each row's tests
//! exist.

use std::fs;
use std::path::Path;

use crate::source::{files, read, root};

/// The rows that `prose` names: `S1`, `M10`, or three in `S1–S3`. `[L1]` is no row but a rule of
/// Figure 2.
fn rows_named(prose: &str) -> Vec<String> {
    let mut rows: Vec<(char, u32)> = Vec::new();
    let mut range_from = None;
    for piece in prose.split_inclusive(|letter: char| !letter.is_alphanumeric() && letter != '[') {
        let word = piece.trim_end_matches(|letter: char| !letter.is_alphanumeric());
        let number = word.get(1..).filter(|digits| matches!(digits.len(), 1 | 2));
        let number = number.and_then(|digits| digits.parse::<u32>().ok());
        let row = word.chars().next().filter(|kind| "SM".contains(*kind)).zip(number);
        match (row, range_from.take()) {
            (Some((kind, last)), Some((same, first))) if kind == same => {
                rows.extend((first + 1..=last).map(|number| (kind, number)));
            }
            (Some(row), _) => rows.push(row),
            (None, _) => {}
        }
        range_from = row.filter(|_| piece.ends_with('–'));
    }
    rows.into_iter().map(|(kind, number)| format!("{kind}{number}")).collect()
}

#[test]
fn every_scenario_that_is_named_has_a_row() {
    assert_eq!(rows_named("(M3, S8), S1–S3: [L4], `M5`"), ["M3", "S8", "S1", "S2", "S3", "M5"]);
    let table = read("tests/scenarios.md");
    let known: Vec<String> = table
        .lines()
        .filter_map(|line| line.strip_prefix("| "))
        .flat_map(|row| rows_named(row.split('|').next().unwrap_or_default()))
        .collect();
    let mut violations = Vec::new();
    let sources = [("src", ".rs", "//"), ("tests", ".rs", "//"), ("tests", ".txt", "#")];
    for (directory, suffix, comment) in sources {
        for (file, text) in files(directory, suffix) {
            // This file has made-up numbers as examples.
            if file == Path::new("tests/tidy/scenarios.rs") {
                continue;
            }
            for (number, line) in text.lines().enumerate() {
                let prose = line.split_once(comment).map_or("", |(_, prose)| prose);
                for row in rows_named(prose).iter().filter(|row| !known.contains(*row)) {
                    violations.push(format!("{}:{}: no row {row}", file.display(), number + 1));
                }
            }
        }
    }
    assert!(violations.is_empty(), "tests/scenarios.md lacks rows:\n{}", violations.join("\n"));
}

#[test]
fn every_test_that_the_scenarios_name_exists() {
    let mut violations = Vec::new();
    let mut count = 0;
    let table = read("tests/scenarios.md");
    let rows = table.lines().filter(|line| line.starts_with("| ") || line.starts_with("- "));
    for name in rows.flat_map(|row| row.split('`').skip(1).step_by(2)) {
        let (file, test) = name.split_once("::").unwrap_or((name, ""));
        if !file.ends_with(".rs") && !file.ends_with(".txt") {
            continue; // code, not a test
        }
        let below = if file.starts_with("src/") { "" } else { "tests/" };
        let text = fs::read_to_string(root().join(below).join(file)).unwrap_or_default();
        let is_there = match test {
            "" => !text.is_empty(),
            test => text.contains(&format!("fn {test}(")),
        };
        if !is_there {
            violations.push(name.to_owned());
        }
        count += 1;
    }
    assert!(violations.is_empty(), "tests/scenarios.md names missing tests: {violations:?}");
    assert!(count > 100, "only {count} names were found: has the table's format changed?");
}
