//! Turns the project's files into an exercise: the core, the small server, their tests, the grader.
//!
//! Two copies with different hidden mutants differ only in the mutated code.

use std::path::Path;

use super::checkout::{File, Files, put, text};
use super::grader::{DEBUG, DESCRIPTION, FORWARDING, PLAYER, RECORDING_ELEMENT};
use super::merge::merge;
use super::{Exercise, package, source};
use crate::dashboard::Recording;
use crate::lab::Rule;

/// What a copy is made from.
pub(super) const SOURCES: [&str; 14] = [
    ".gitignore",
    ".rustfmt.toml",
    "Cargo.lock",
    "Cargo.toml",
    "src/config/user_environment.rs",
    "src/lab/course/engine",
    "src/lab/course/grader",
    "src/lab/tokens.rs",
    "src/mini",
    "src/raft",
    FORWARDING_TESTS,
    GRADER,
    "tests/raft/paper",
    "tests/raft/support.rs",
];

const GRADER: &str = "tests/course/grade.rs";

const GRADER_HEADER: &str = "\
//! `cargo grade`. Generated from `src/lab/course/grader/` of raft-server, which has the comments.
#![cfg_attr(rustfmt, rustfmt::skip)]
";

const FORWARDING_TESTS: &str = "tests/course/forwarding/tests.rs";

const EXTENSIONS: &str = "src/raft/ext/mod.rs";

/// Modules below `tests/raft/paper` that test what no student writes.
const OMITTED_TESTS: [&str; 8] = [
    "membership",
    "memory",
    "read_fanout",
    "snapshots/fully_replicated",
    "snapshots/schedule",
    "snapshots/sending",
    "thrifty",
    "transfer",
];

const TESTS_MAIN: &str = "\
//! Tests of the Raft core, without threads, sockets or disks.

// The tests name the core as the users of the full server do.
extern crate raft_mini as raft_server;

mod paper;
mod support;
";

const SOURCE_HASH: &str = r#"
/// Makes Cargo rebuild whenever the grader has seen a change.
const _: Option<&str> = option_env!("RAFT_SOURCE_HASH");
"#;

const RUN_CLUSTER: &str = r#"#!/bin/sh
# Runs your Raft as a real cluster of the small server.
exec "$(dirname -- "$0")/src/mini/run_cluster.sh" "$@"
"#;

pub(super) fn prepare(
    files: &mut Files,
    exercise: &Exercise,
    mutant: Option<Rule>,
    has_hints: bool,
) -> Result<(), String> {
    add_workspace(files)?;
    for (function, skeleton) in exercise.functions() {
        let file = &function.file;
        let name = &function.name;
        let edited = source::replace_body(&text(files, file)?, name, skeleton);
        put(files, file, edited.ok_or_else(|| format!("{file} has no single function `{name}`"))?);
    }
    for edit in mutant.iter().flat_map(|rule| &rule.mutant().edits) {
        let edited = source::apply(&text(files, edit.file)?, edit);
        put(files, edit.file, edited.ok_or("the mutant does not apply to this source")?);
    }
    choose_server_tests(files, exercise)?;
    shorten(files, exercise)?;
    put(files, "EXERCISE.md", exercise.instructions(has_hints));
    put(files, DESCRIPTION, description(exercise));
    put(files, PLAYER, player()?);
    Ok(())
}

fn add_workspace(files: &mut Files) -> Result<(), String> {
    let lock = package::lock_file(&text(files, "Cargo.lock")?);
    let workspace = package::workspace_manifest(&text(files, "Cargo.toml")?)?;
    let server = package::server_manifest(&text(files, "src/mini/Cargo.toml")?);
    let library = text(files, "src/mini/lib.rs")? + SOURCE_HASH;
    put(files, "Cargo.lock", lock);
    put(files, "Cargo.toml", workspace);
    put(files, ".cargo/config.toml", package::cargo_config());
    put(files, "src/mini/Cargo.toml", server);
    put(files, "src/mini/lib.rs", library);
    put(files, "tests/course/Cargo.toml", package::GRADER_MANIFEST.to_owned());
    put(files, "tests/raft/main.rs", TESTS_MAIN.to_owned());
    files.insert("run_cluster.sh".into(), File { bytes: RUN_CLUSTER.into(), is_executable: true });
    Ok(())
}

/// The small server's own tests expect a follower to refuse a write, so `forwarding` replaces them.
fn choose_server_tests(files: &mut Files, exercise: &Exercise) -> Result<(), String> {
    let tests = text(files, FORWARDING_TESTS)?;
    files.remove(Path::new(FORWARDING_TESTS));
    if exercise.name == FORWARDING {
        files.retain(|path, _| !path.starts_with("src/mini/tests") || path.ends_with("cluster.rs"));
        put(files, "src/mini/tests/mini/main.rs", tests);
    }
    Ok(())
}

/// Leaves out or merges what a student need not read.
fn shorten(files: &mut Files, exercise: &Exercise) -> Result<(), String> {
    // No other exercise changes how snapshots work, and that one does not change reads.
    let unrelated = if exercise.name == "snapshots" { "reads" } else { "snapshots" };
    for module in OMITTED_TESTS.iter().chain([&unrelated]) {
        let path = Path::new("tests/raft/paper").join(module);
        let parent = path.with_file_name("mod.rs");
        let name = path.file_name().unwrap_or_default();
        let edited = text(files, &parent)?.replace(&format!("mod {};\n", name.display()), "");
        put(files, parent, edited);
        files.retain(|file, _| !file.with_extension("").starts_with(&path));
    }
    for (_, file) in files.iter_mut().filter(|(path, _)| path.starts_with("src/raft")) {
        file.bytes = without_mutant_names(&String::from_utf8_lossy(&file.bytes)).into_bytes();
    }
    let extensions = merge(files, Path::new(EXTENSIONS))?;
    put(files, EXTENSIONS, extensions);
    let grader = merge(files, Path::new(GRADER))?;
    let is_code = |line: &&str| !line.trim().is_empty() && !line.trim_start().starts_with("//");
    let code = grader.split_inclusive('\n').filter(is_code);
    put(files, GRADER, [GRADER_HEADER].into_iter().chain(code).collect());
    Ok(())
}

/// The names would show where `debug` can hide its bug, and a mutant's diff is part of a solution.
pub(super) fn without_mutant_names(source: &str) -> String {
    let is_kept = |line: &&str| !line.trim_start().starts_with("// Mutant: ");
    source.split_inclusive('\n').filter(is_kept).collect()
}

/// What the grader knows about the exercise. A hidden mutant can be in any exercise's function.
fn description(exercise: &Exercise) -> String {
    let is_included = |it: &&Exercise| exercise.name == DEBUG || it.name == exercise.name;
    let parts = exercise.parts().map(|part| format!("\t{} {}", part.name, part.functions().len()));
    let mut lines = vec![format!("{}{}\n", exercise.name, String::from_iter(parts))];
    for (function, _) in Exercise::ALL.iter().filter(is_included).flat_map(Exercise::functions) {
        if !lines.contains(&function.to_line()) {
            lines.push(function.to_line());
        }
    }
    lines.concat()
}

/// The dashboard's replay page without a recording, as one line.
pub(super) fn player() -> Result<String, String> {
    let mut recording = Recording::default();
    recording.title = "Replay".to_owned();
    let page = recording.to_html();
    let parts = page.split_once(RECORDING_ELEMENT);
    let parts = parts.and_then(|(start, rest)| Some((start, &rest[rest.find("</script>")?..])));
    let (start, end) = parts.ok_or("the replay page has no recording")?;
    Ok(format!("{start}{RECORDING_ELEMENT}{end}").replace('\n', " ") + "\n")
}
