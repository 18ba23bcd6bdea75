//! Checks the exercises against the source. `tests/course/run` builds and grades them.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use super::exercises::HIDDEN;
use super::grader::{Body, Function};
use super::{Exercise, handout, source};
use crate::lab::Rule;
use crate::lab::record::Edit;
use crate::lab::tokens::tokenize;

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

fn read(path: &str) -> String {
    fs::read_to_string(root().join(path)).expect("a file of the project")
}

fn words(code: &str) -> Vec<&str> {
    tokenize(code).iter().map(|token| token.text).collect()
}

/// The text of all files below a directory.
fn read_all(directory: &Path) -> String {
    let paths = fs::read_dir(directory).expect("a directory").map(|it| it.expect("a file").path());
    paths.map(|it| fs::read_to_string(&it).unwrap_or_else(|_| read_all(&it))).collect()
}

#[test]
fn every_function_of_an_exercise_exists_and_is_documented() {
    for (function, _) in Exercise::ALL.iter().flat_map(Exercise::functions) {
        let text = read(&function.file);
        let name = &function.name;
        let Some(body) = Body::find(&text, name) else {
            panic!("{} has no `{name}`: update src/lab/course/exercises", function.file);
        };
        let line_above = text.lines().nth(body.lines.start - 2).unwrap_or_default();
        assert!(line_above.trim_start().starts_with("///"), "`{name}` has no documentation");
    }
}

/// Otherwise the real code would not be a solution that keeps the skeleton.
#[test]
fn each_line_of_a_skeleton_is_in_the_real_function() {
    for (Function { name, file, .. }, skeleton) in
        Exercise::ALL.iter().flat_map(Exercise::functions)
    {
        let source = read(&file);
        let body = Body::find(&source, &name).expect("the function");
        assert!(skeleton.contains("todo!("), "`{name}` leaves nothing to write");
        for line in skeleton.lines() {
            let given = words(line.split("todo!(").next().unwrap_or_default());
            assert!(given.is_empty() || body.contains(&given), "`{name}` has no `{line}`");
        }
    }
}

#[test]
fn a_skeleton_makes_every_call_to_an_extension() {
    let names = |code: &str| -> Vec<String> {
        words(code).windows(2).filter(|it| it[0] == "fn").map(|it| it[1].to_owned()).collect()
    };
    let core = names(&read_all(&root().join("src/raft")));
    let extensions = names(&read_all(&root().join("src/raft/ext")));
    let count = |names: &[String], name| names.iter().filter(|it| *it == name).count();
    let is_hook = |name| count(&extensions, name) == count(&core, name);
    let mut calls = 0;
    for (function, skeleton) in Exercise::ALL.iter().flat_map(Exercise::functions) {
        let source = read(&function.file);
        let body = Body::find(&source, &function.name).expect("the function");
        for hook in extensions.iter().filter(|it| is_hook(*it) && body.contains(&[".", it, "("])) {
            assert!(words(skeleton).contains(&hook.as_str()), "{}: {hook}", function.name);
            calls += 1;
        }
    }
    assert!(calls > 10, "only {calls} calls were found");
}

#[test]
fn the_instructions_name_only_what_the_core_has() {
    let core = read_all(&root().join("src/raft"));
    let words: BTreeSet<&str> = tokenize(&core).iter().map(|token| token.text).collect();
    for exercise in Exercise::ALL.iter().filter(|it| !it.functions().is_empty()) {
        let text = exercise.instructions(true);
        let (text, _) = text.split_once("## Grading").expect("the last section");
        for code in text.split('`').skip(1).step_by(2).filter(|code| *code != "todo!()") {
            let is_known =
                |word: &str| !word.starts_with(char::is_alphabetic) || words.contains(word);
            let exists = match code.starts_with("src/") {
                true => root().join(code).exists(),
                false => tokenize(code).iter().all(|token| is_known(token.text)),
            };
            assert!(exists, "the exercise {} names `{code}`", exercise.name);
        }
    }
}

#[test]
fn every_function_upholds_properties_that_the_simulator_checks() {
    let checkers = read_all(&root().join("src/mini/sim"));
    for (function, _) in Exercise::ALL.iter().flat_map(Exercise::functions) {
        for property in function.properties {
            assert!(checkers.contains(&format!("{property:?}")), "{}: {property}", function.name);
        }
    }
}

/// `tests/course/run` shows that it passes the exercise's tests.
#[test]
fn the_solution_of_forwarding_applies_to_the_small_server() {
    let diff = read("tests/course/forwarding/solution.diff");
    let files = Vec::from_iter(diff.split("--- a/").skip(1));
    assert!(!files.is_empty());
    for file in files {
        let (path, hunks) = file.split_once('\n').expect("a path");
        let hunks = hunks.split("\n--- /dev/null").next().unwrap_or_default();
        for hunk in hunks.split("\n@@ ").skip(1) {
            let old = hunk.lines().skip(1).filter_map(|line| line.strip_prefix([' ', '-']));
            let old = Vec::from_iter(old).join("\n");
            assert!(read(path).contains(&old), "update the solution: {path} has no\n{old}");
        }
    }
}

#[test]
fn only_the_body_of_the_named_function_is_replaced() {
    let source = "impl A {\n    /// `fn b() {}`\n    fn a() {\n        b(\"}\");\n    }\n    \
                  /// B.\n    fn b(_: [u8; 1]) -> u8 {\n        // Why.\n        { 1 }\n    }\n}\n";
    let edited = source::replace_body(source, "b", "c();\ntodo!()").expect("one function");
    assert_eq!(edited, source.replace("// Why.\n        { 1 }", "c();\n        todo!()"));
    assert_eq!(source::replace_body(source, "c", ""), None);
    assert_eq!(source::replace_body(&source.repeat(2), "b", ""), None);
}

#[test]
fn a_hunk_keeps_the_indentation_and_the_comments_around_it() {
    let source =
        "fn a() {\n    // Why.\n    if x {\n        y(); // [L4]\n        z();\n    }\n}\n";
    let apply =
        |lines: &[&'static str]| source::apply(source, &Edit { file: "", lines: lines.into() });
    assert_eq!(apply(&["-if x {", "+if w {", "     y();"]), Some(source.replace("if x", "if w")));
    assert_eq!(apply(&[" y();", "-z();"]), Some(source.replace("        z();\n", "")));
    let inserted = source.replace("z();", "w();\n        z();");
    assert_eq!(apply(&["+// The bug.", "+w();", " z();"]), Some(inserted));
    assert_eq!(apply(&["-v();"]), None);
    assert_eq!(apply(&["-();"]), None);
}

#[test]
fn every_mutant_that_can_be_hidden_changes_the_core() {
    for rule in HIDDEN.map(|name| Rule::named(name).expect(name)) {
        for edit in &rule.mutant().edits {
            let original = read(edit.file);
            let edited = source::apply(&original, edit).expect("the hunk applies");
            assert!(edit.file.starts_with("src/raft/") && edited != original, "{rule:?}");
        }
    }
}

#[test]
fn a_handout_names_no_mutant_that_can_be_hidden() {
    let core = handout::without_mutant_names(&read_all(&root().join("src/raft")));
    for name in HIDDEN {
        assert!(!core.contains(&format!("`{name}`")), "{name}");
    }
}
