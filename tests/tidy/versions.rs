//! A rule that depends on the cluster version has a name, in `kv/cluster/since.rs`. If it
//! decides the result of an entry, a golden test pins the old result.

use crate::source::{assert_none, files, shipped_code};

/// The table of rules, the definition of the versions, and the codecs.
const EXEMPT: [&str; 5] = [
    "src/kv/cluster/since.rs",
    "src/kv/cluster.rs",
    "src/kv/request/encoding",
    "src/kv/request/encoding.rs",
    "src/kv/snapshot",
];

/// The starts of lines that decide nothing at run time: an assertion of the build.
const EXEMPT_LINES: [&str; 1] = ["const _: () = assert!("];

/// The rules that `src/kv` uses, but that cannot change the result of an entry.
const WITHOUT_EFFECT_ON_REPLAY: [(&str, &str); 4] = [
    ("CONFIRMING_WRITES", "it only decides when an entry may be proposed"),
    ("DATABASES", "the other databases are empty at version 1"),
    ("REDELIVERY", "it only rejects a snapshot that no server writes"),
    ("SCRIPTS", "version 1 refuses a script as it refuses every newer proposal"),
];

/// Whether the line tests for a version by its number. Passing a version to a function such as
/// `log_has_version` is a test too. Version 1 and the latest may be used as values: for the start
/// of a log, and for this build.
fn is_bare(line: &str) -> bool {
    let operators = ["<", ">", "<=", ">=", "==", "!=", "=>"];
    let uses =
        line.match_indices("ClusterVersion").map(|(at, it)| (&line[..at], &line[at + it.len()..]));
    let mut uses = uses.filter_map(|(before, rest)| {
        let rest = rest.strip_prefix("::").or_else(|| rest.strip_prefix('('))?;
        let end = rest.find(|it: char| !it.is_alphanumeric() && it != '_').unwrap_or(rest.len());
        Some((before.trim_end_matches("Some("), &rest[..end], &rest[end..]))
    });
    uses.any(|(before, name, after)| match name {
        "V1" | "LATEST" => {
            let previous = before.split_whitespace().next_back().filter(|it| *it != "=>");
            let next = after.trim_start_matches(".0").split_whitespace().next();
            [previous, next].into_iter().flatten().any(|word| operators.contains(&word))
        }
        _ => name.trim_start_matches('V').parse::<u32>().is_ok(),
    })
}

#[test]
fn no_code_tests_a_cluster_version_by_its_number() {
    let mut violations = Vec::new();
    for (file, code) in shipped_code("src") {
        if EXEMPT.iter().any(|exempt| file.starts_with(exempt)) {
            continue;
        }
        for (number, line) in (1..).zip(code.lines()) {
            if is_bare(line) && !EXEMPT_LINES.iter().any(|it| line.starts_with(it)) {
                let file = file.display();
                violations.push(format!("{file}:{number}: name the rule in kv/cluster/since.rs"));
            }
        }
    }
    assert_none(&violations);
}

/// The names that follow `since::`.
fn rules_in(text: &str) -> impl Iterator<Item = &str> {
    let is_separator = |it: char| !it.is_ascii_alphanumeric() && it != '_';
    text.split("since::").skip(1).filter_map(move |rest| rest.split(is_separator).next())
}

/// The simulator does not run the oldest versions, so only the golden tests guard their rules.
#[test]
fn every_rule_of_the_state_machine_is_named_by_a_golden_test() {
    let golden = [files("tests/data/golden", ".txt"), files("tests/storage/golden", ".rs")];
    let pinned: Vec<&str> = golden.iter().flatten().flat_map(|(_, text)| rules_in(text)).collect();
    let mut violations = Vec::new();
    for (file, code) in shipped_code("src/kv") {
        for rule in rules_in(&code) {
            let is_exempt = WITHOUT_EFFECT_ON_REPLAY.iter().any(|(name, _)| *name == rule);
            if !is_exempt && !pinned.contains(&rule) {
                violations.push(format!(
                    "{}: pin the result before since::{rule} in a golden log, and name the rule \
                     in a comment there",
                    file.display()
                ));
            }
        }
    }
    assert_none(&violations);
}

#[test]
fn a_bare_version_is_recognized() {
    for line in [
        "if version >= ClusterVersion::V7 {",
        "self.log_has_version(ClusterVersion::V12)",
        "version < ClusterVersion(8)",
        "version == ClusterVersion::V1",
        "supported >= Some(ClusterVersion::LATEST)",
        "ClusterVersion::V1 => old(),",
        "ClusterVersion::LATEST.0 > found",
    ] {
        assert!(is_bare(line), "{line}");
    }
    for line in [
        "if version >= since::LEASES {",
        "ClusterVersion(report.cluster_version) < since::ROSTER",
        "Action::Query(_) => ClusterVersion::V1,",
        "let version = ClusterVersion::LATEST;",
        "fn since(&self) -> ClusterVersion {",
    ] {
        assert!(!is_bare(line), "{line}");
    }
}
