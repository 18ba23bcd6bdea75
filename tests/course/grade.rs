//! `cargo grade` in an exercise: the grader of `raft-server lab grade`, without the server.
//!
//! `raft-server lab exercise` merges the modules below into this file, and writes its manifest.

#[path = "../../src/config/user_environment.rs"]
mod config;
#[path = "../../src/lab/course/grader/mod.rs"]
mod grader;
#[path = "../../src/lab/tokens.rs"]
mod tokens;

use std::io::{self, Write};
use std::path::Path;
use std::process::ExitCode;

use grader::{CourseError, Scope, grade};

const USAGE: &str = "usage: cargo grade [--test NAME | --seed N | --seeds N]; see EXERCISE.md";

fn main() -> ExitCode {
    // Read at run time, because the build may have been copied from another exercise.
    let Some(package) = std::env::var_os("CARGO_MANIFEST_DIR") else {
        let _ = writeln!(io::stderr(), "{USAGE}");
        return ExitCode::from(2);
    };
    let directory = Path::new(&package).join("../..");
    let scope = scope().ok_or_else(|| CourseError::Usage(USAGE.to_owned()));
    match scope.and_then(|scope| grade(&directory, &scope, "cargo grade", &mut io::stdout())) {
        Ok(has_passed) => ExitCode::from(u8::from(!has_passed)),
        Err(error) => {
            let _ = writeln!(io::stderr(), "{error}");
            ExitCode::from(if matches!(error, CourseError::Usage(_)) { 2 } else { 1 })
        }
    }
}

fn scope() -> Option<Scope> {
    let arguments: Vec<_> = std::env::args_os().skip(1).collect();
    let arguments: Option<Vec<&str>> = arguments.iter().map(|it| it.to_str()).collect();
    match arguments?[..] {
        [] => Some(Scope::Usual),
        ["--test", name] => Some(Scope::Test(name.to_owned())),
        ["--seed", seed] => seed.parse().ok().map(Scope::Seed),
        ["--seeds", count] => count.parse().ok().map(Scope::Seeds),
        _ => None,
    }
}
