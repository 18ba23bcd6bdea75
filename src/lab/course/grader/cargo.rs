//! Builds a program from the student's source.

use std::fs;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process::Stdio;

use super::limits::GRADER_FAILURES_SHOWN_MAX;
use super::{CourseError, Report, Submission, from_root};
use crate::config::user_command;

/// The build directory inside each copy. Copies never share it, because Cargo would mistake the
/// build of one copy for the build of another.
pub(crate) const TARGET_DIRECTORY: &str = "target/grader";

/// The environment variable for `source_hash`.
pub(super) const SOURCE_HASH: &str = "RAFT_SOURCE_HASH";

/// How Cargo builds a program of the small server's package.
pub(super) struct Target {
    pub description: &'static str,
    pub arguments: &'static [&'static str],
}

/// Returns the program's path, or `None` after reporting that the source does not compile.
pub(super) fn build(
    submission: &Submission,
    target: &Target,
    report: &mut Report,
) -> Result<Option<PathBuf>, CourseError> {
    let _ = writeln!(io::stderr(), "(building {})", target.description);
    let cargo = std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
    let output = user_command(&cargo)
        .current_dir(submission.directory)
        .env(SOURCE_HASH, submission.source_hash.to_string())
        .arg("build")
        .args(target.arguments)
        .args(["--quiet", "--color=never", "--message-format=json-render-diagnostics"])
        .args(["--package", "raft-mini", "--target-dir", TARGET_DIRECTORY])
        .stdin(Stdio::null())
        .output()
        .map_err(|error| CourseError::io("run", Path::new(&cargo), &error))?;
    let program = last_executable(&String::from_utf8_lossy(&output.stdout));
    if program.is_some() && output.status.success() {
        return Ok(program);
    }

    let stderr = String::from_utf8_lossy(&output.stderr);
    let is_error = |message: &&str| message.starts_with("error") && message.contains("--> ");
    let errors: Vec<&str> = stderr.split("\n\n").filter(is_error).collect();
    if errors.is_empty() {
        return Err(CourseError::Failed(format!("cargo has failed: {}", stderr.trim())));
    }
    report.heading("The code does not compile");
    for error in errors.iter().take(GRADER_FAILURES_SHOWN_MAX) {
        report.heading(from_root(error).trim_end());
    }
    if errors.len() > GRADER_FAILURES_SHOWN_MAX {
        report.heading(&format!("`cargo check` shows all {} errors.", errors.len()));
    }
    Ok(None)
}

/// The last program in Cargo's JSON messages. A JSON library would double the first build's time.
fn last_executable(messages: &str) -> Option<PathBuf> {
    let mut characters = messages.rsplit_once(r#""executable":""#)?.1.chars();
    let mut path = String::new();
    loop {
        match characters.next()? {
            '"' => return Some(path.into()),
            '\\' => path.push(characters.next()?),
            character => path.push(character),
        }
    }
}

/// Cargo notices only files that are newer than its last build, and would grade the old code after
/// a file is replaced by an older one. The library reads this hash, so any change rebuilds it.
pub(super) fn source_hash(directory: &Path) -> Result<u64, CourseError> {
    let mut hasher = DefaultHasher::new();
    let mut pending = vec![directory.join("src"), directory.join("tests")];
    while let Some(path) = pending.pop() {
        let failed = |error| CourseError::io("read", &path, &error);
        if path.is_dir() && !path.is_symlink() {
            for entry in fs::read_dir(&path).map_err(failed)? {
                pending.push(entry.map_err(failed)?.path());
            }
            pending.sort();
        } else if path.is_file() && path.extension().is_some_and(|it| it == "rs") {
            fs::read(&path).map_err(failed)?.hash(&mut hasher);
        }
    }
    Ok(hasher.finish())
}
