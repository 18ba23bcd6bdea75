//! Builds a program of the grader's package from the student's source.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use serde_json::Value;

use super::{Report, Submission, from_root};
use crate::lab::course::{CourseError, checkout, package};
use crate::limits::GRADER_FAILURES_SHOWN_MAX;

/// How Cargo builds a program.
pub(super) struct Target {
    description: &'static str,
    subcommand: &'static str,
    arguments: &'static [&'static str],
}

pub(super) const PAPER: Target = Target {
    description: "the core and the paper's tests",
    subcommand: "test",
    arguments: &["--bin", "paper", "--no-run"],
};

/// Optimized, or the simulation would take several times as long.
pub(super) const SIMULATOR: Target = Target {
    description: "the simulator",
    subcommand: "rustc",
    arguments: &["--bin", "simulate", "--", "-C", "opt-level=1"],
};

/// Returns the program's path, or `None` after reporting that the source does not compile.
pub(super) fn build(
    submission: &Submission,
    target: Target,
    report: &mut Report,
) -> Result<Option<PathBuf>, CourseError> {
    let _ = writeln!(io::stderr(), "(building {}; slow the first time)", target.description);
    let cargo = std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
    let output = Command::new(&cargo)
        .current_dir(submission.directory)
        .env("RAFT_SOURCE_HASH", source_hash(submission.directory)?.to_string())
        .args([target.subcommand, "--quiet", "--message-format=json"])
        .args(["--manifest-path", package::MANIFEST, "--target-dir", package::TARGET])
        .args(target.arguments)
        .stdin(Stdio::null())
        .output()
        .map_err(|error| CourseError::io("run", Path::new(&cargo), &error))?;
    let stdout = String::from_utf8_lossy(&output.stdout);
    let records: Vec<Value> = stdout.lines().flat_map(serde_json::from_str).collect();
    let program = records.iter().find_map(|record| record["executable"].as_str());
    if let Some(program) = program.filter(|_| output.status.success()) {
        return Ok(Some(PathBuf::from(program)));
    }

    let messages = records.iter().map(|record| &record["message"]);
    let errors = messages.filter(|message| message["level"] == "error");
    let errors: Vec<&str> = errors.filter_map(|error| error["rendered"].as_str()).collect();
    if errors.is_empty() {
        let stderr = String::from_utf8_lossy(&output.stderr);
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

/// Cargo notices only files that are newer than its last build, and would grade the old code after
/// a file is replaced by an older one. The programs read this hash, so any change rebuilds them.
fn source_hash(directory: &Path) -> Result<u64, CourseError> {
    let mut hasher = DefaultHasher::new();
    for (path, file) in checkout::read(directory)? {
        if path.extension().is_some_and(|extension| extension == "rs") {
            file.bytes.hash(&mut hasher);
        }
    }
    Ok(hasher.finish())
}
