//! Checks the records against the source, and the weaver on small examples.

use std::fs;
use std::path::Path;

use super::tokens::{Token, tokenize};
use super::weave::{MODULES, weave_all};
use super::{Rule, mutants, record};

#[test]
fn every_record_is_complete_and_has_a_name_of_its_own() {
    for rule in Rule::all() {
        let lesson = rule.lesson();
        assert_eq!(Rule::named(lesson.name), Some(rule), "two records have this name");
        assert!(!lesson.rule.is_empty() && !lesson.source.is_empty(), "{rule:?}");
        assert!(!lesson.properties.is_empty(), "{rule:?}");
    }
}

/// A mutant without an edit could only be "detected" through some other bug.
#[test]
fn every_mutant_has_an_edit() {
    for mutant in mutants::all() {
        assert!(!mutant.edits.is_empty(), "{} has no edit", mutant.name);
    }
}

#[test]
fn the_mutated_modules_do_not_refer_to_the_lab() {
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    let mut paths = MODULES.map(|module| source.join(module)).to_vec();
    while let Some(path) = paths.pop() {
        if path.is_dir() {
            let entries = fs::read_dir(path).expect("the source can be listed");
            paths.extend(entries.map(|entry| entry.expect("the source can be listed").path()));
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            let text = fs::read_to_string(&path).expect("the source is UTF-8");
            let is_lab = |pair: &[Token]| pair[0].text == "lab" && pair[1].text == ":";
            let has_switch = tokenize(&text).windows(2).any(is_lab);
            assert!(!has_switch, "{}: write the mutant as a record instead", path.display());
        }
    }
}

/// If this fails after a change to the server, update the record in `src/lab/mutants`.
#[test]
fn every_edit_matches_the_source_exactly_once() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let woven = weave_all(&mutants::all(), |file| fs::read_to_string(root.join(file)).ok());
    if let Err(errors) = woven {
        panic!("{}", errors.join("\n"));
    }
}

/// Weaves `records` into `source`, which stands for `src/raft/a.rs`.
fn weave(records: &'static str, source: &str) -> Result<String, String> {
    let woven = weave_all(&record::parse(records)?, |_| Some(source.to_owned()));
    let woven = woven.map_err(|errors| errors.join("\n"))?;
    Ok(woven["src/raft/a.rs"].replace("crate::lab::", ""))
}

#[test]
fn overlapping_mutants_get_separate_bodies_on_the_first_line() {
    let records = "mutant: a\n@@ src/raft/a.rs\n-x && y\n+x\n\
                   mutant: b\n@@ src/raft/a.rs\n-y\n+true\n";
    let woven = weave(records, "fn f() -> bool {\n    x && y // why\n}\nfn g() {}\n");
    let expected = "fn f() -> bool { if is_active(0) { return { x }; } \
                    if is_active(1) { return { x && true }; }\n    \
                    x && y // why\n}\nfn g() {}\n";
    assert_eq!(woven.as_deref(), Ok(expected));
}

#[test]
fn matching_ignores_layout_comments_and_unit_tests() {
    let records = "mutant: a\n@@ src/raft/a.rs\n-g(a, b);\n";
    let source = "fn f() {\n    g(\n        a, // g(a, b);\n        b,\n    );\n    gg(a, b);\n}\n\
                  #[cfg(test)]\nmod tests {\n    fn t() { g(a, b); }\n}\n";
    assert!(weave(records, source).expect("one match").contains("return { gg(a, b); };"));
}

#[test]
fn brackets_in_literals_do_not_end_a_function() {
    let records = "mutant: a\n@@ src/raft/a.rs\n-x\n+y\n";
    let source = r##"fn f<'a>(_: [&'a u8; 1]) { g('}', b'\'', "\"} //", r#""}"#, x) }"##;
    let body = r##"return { g('}', b'\'', "\"} //", r#""}"#, y) };"##;
    assert!(weave(records, source).expect("one match").contains(body));
}

#[test]
fn an_edit_that_does_not_apply_is_reported() {
    let error = |source| weave("mutant: a\n@@ src/raft/a.rs\n-x\n+y\n", source).expect_err(source);
    assert!(error("fn f() { z }").contains("0 matches"));
    assert!(error("fn f() { x + x }").contains("2 matches"));
    assert!(error("fn f(x: u8) {}").contains("outside a function body"));
    let unchanged = weave("mutant: a\n@@ src/raft/a.rs\n x\n", "fn f() { x }");
    assert!(unchanged.is_err_and(|error| error.contains("change nothing")));
    assert!(record::parse("mutant: a\nrules: typo\n").is_err());
}
