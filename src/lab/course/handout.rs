//! Turns the project's files into an exercise.
//!
//! Only the edited functions, `EXERCISE.md` and the exercise's name differ between two copies.
//! Whatever would reveal a solution is left out of all of them alike, so that its absence reveals
//! nothing either.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use super::checkout::{File, Files};
use super::{Exercise, package, source};
use crate::lab::Rule;

/// Checks of the repository, which do not hold for a copy, and the mutants' seeds.
const OMITTED: [&str; 3] = ["tests/tidy", "tests/course/run", MUTANT_SEEDS];

const MUTANT_SEEDS: &str = "tests/lab_seeds.txt";

/// Modules of tests that need the mutants' diffs or the original source.
const EMPTIED: [&str; 3] = ["src/lab/tests.rs", "src/lab/course/tests.rs", "tests/cli/course.rs"];

const BUILD_SCRIPT: &str = r#"//! An exercise lacks the mutants' diffs, and so the `lab` feature.

fn main() {
    println!("cargo::rerun-if-changed=src/lab/build.rs");
    if cfg!(feature = "lab") {
        println!("cargo::error=an exercise has no mutants: run them in a checkout");
    }
}
"#;

/// Shorter lines, such as `return None;`, reveal nothing.
const QUOTATION_BYTES_MIN: usize = 20;

pub(super) fn prepare(
    files: &mut Files,
    exercise: &Exercise,
    mutant: Option<Rule>,
) -> Result<(), String> {
    let (manifest, lock) = (text(files, "Cargo.toml")?, text(files, "Cargo.lock")?);
    for (path, text) in package::files(&manifest, lock, &text(files, MUTANT_SEEDS)?)? {
        put(files, path, text);
    }
    let lints = format!("[lints.rust]\n{}", package::LINTS);
    put(files, "Cargo.toml", manifest.replacen("[lints.rust]\n", &lints, 1));
    put(files, package::EXERCISE_NAME, format!("{}\n", exercise.name));
    put(files, "EXERCISE.md", exercise.instructions());
    remove_solutions(files);

    for function in exercise.functions() {
        let (file, name) = (&function.file, &function.name);
        let edited = source::remove_body(&text(files, file)?, name);
        put(files, file, edited.ok_or_else(|| format!("{file} has no single function `{name}`"))?);
    }
    for edit in mutant.iter().flat_map(|rule| &rule.mutant().edits) {
        let edited = source::apply(&text(files, edit.file)?, edit);
        put(files, edit.file, edited.ok_or("the mutant does not apply to this source")?);
    }
    Ok(())
}

fn remove_solutions(files: &mut Files) {
    files.retain(|path, _| !OMITTED.iter().any(|omitted| path.starts_with(omitted)));
    for path in EMPTIED {
        put(files, path, "//! These tests are left out of an exercise.\n".to_owned());
    }
    put(files, "src/lab/build.rs", BUILD_SCRIPT.to_owned());

    let mut core_lines = BTreeSet::new();
    for (_, file) in files.iter().filter(|(path, _)| path.starts_with("src/raft")) {
        let text = String::from_utf8_lossy(&file.bytes);
        let lines = text.lines().map(code_of).filter(|code| code.len() >= QUOTATION_BYTES_MIN);
        core_lines.extend(lines.map(str::to_owned));
    }
    for (path, file) in files {
        let text = String::from_utf8_lossy(&file.bytes);
        let edited = match path.extension().and_then(|it| it.to_str()) {
            Some("diff") => without_edits(&text),
            Some("md") => without_quotations(&text, "", &core_lines),
            Some("rs") if path.starts_with("src/lab") => {
                without_quotations(&text, "//! ", &core_lines)
            }
            _ => continue,
        };
        file.bytes = edited.into_bytes();
    }
}

/// Keeps only the descriptions in a file of mutant records.
fn without_edits(records: &str) -> String {
    let mut is_edit = false;
    let is_kept = |line: &&str| {
        is_edit = line.starts_with("@@") || (is_edit && !line.starts_with("mutant:"));
        !is_edit || line.trim().is_empty()
    };
    records.split_inclusive('\n').filter(is_kept).collect()
}

/// Replaces each line that quotes the core after `prefix`, also as part of a diff.
fn without_quotations(text: &str, prefix: &str, core_lines: &BTreeSet<String>) -> String {
    let replace = |line: &str| match line.strip_prefix(prefix) {
        Some(rest) if core_lines.contains(code_of(rest.trim_start_matches(['-', '+']))) => {
            format!("{prefix}(left out of the exercise)\n")
        }
        _ => line.to_owned(),
    };
    text.split_inclusive('\n').map(replace).collect()
}

fn code_of(line: &str) -> &str {
    line.split("//").next().unwrap_or_default().trim()
}

fn text(files: &Files, path: &str) -> Result<String, String> {
    let file = files.get(Path::new(path)).ok_or_else(|| format!("{path} is missing"))?;
    String::from_utf8(file.bytes.clone()).map_err(|_| format!("{path} is not UTF-8"))
}

fn put(files: &mut Files, path: &str, text: String) {
    files.insert(PathBuf::from(path), File { bytes: text.into_bytes(), is_executable: false });
}
