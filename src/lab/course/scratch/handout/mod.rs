//! What a student is given. It is compiled in, so writing it needs no checkout.

use std::path::Path;
use std::process::Command;

use crate::lab::course::CourseError;
use crate::lab::course::checkout::{self, File};

pub const NAME: &str = "scratch";
pub const SUMMARY: &str = "Raft from scratch: a whole server of your own design, in any language";

#[derive(Clone, Copy, clap::ValueEnum)]
pub enum Language {
    Python,
    Rust,
    Go,
}

/// From Go 1.22 on, each turn of a loop has its own variable. `go.mod` selects that rule.
const GO_MINOR_WITH_OWN_LOOP_VARIABLES: u32 = 22;

const SHARED_LOOP_VARIABLE_WARNING: &str = "your Go is older than 1.22, so all closures in a loop \
    share its loop variable. Begin such a loop with `peer := peer`, or install a newer Go and \
    raise the version in go.mod";

/// The minor version of the installed Go, such as 24 for `go1.24.4`.
fn installed_go_minor() -> Option<u32> {
    let output = Command::new("go").args(["env", "GOVERSION"]).output().ok()?;
    let version = String::from_utf8(output.stdout).ok()?;
    version.split_once("go1.")?.1.split(|it: char| !it.is_ascii_digit()).next()?.parse().ok()
}

/// Writes the exercise to the new or empty `directory`. Returns a warning for the student, if any.
pub fn write(language: Language, directory: &Path) -> Result<Option<&'static str>, CourseError> {
    let go_minor = matches!(language, Language::Go).then(installed_go_minor).flatten();
    // No higher than needed, because Go refuses a module that names a later version than its own.
    let go_minor = go_minor
        .filter(|&minor| minor < GO_MINOR_WITH_OWN_LOOP_VARIABLES)
        .unwrap_or(GO_MINOR_WITH_OWN_LOOP_VARIABLES);
    let go_module = format!("module server\n\ngo 1.{go_minor}\n");
    let mut texts =
        vec![("EXERCISE.md", include_str!("EXERCISE.md")), (".gitignore", "/data\n/target\n")];
    match language {
        Language::Python => texts.extend([
            ("server.py", include_str!("server.py")),
            ("run", "#!/bin/sh\nexec python3 server.py\n"),
        ]),
        Language::Rust => texts.extend([
            ("server.rs", include_str!("server.rs")),
            ("Cargo.toml", include_str!("manifest.toml")),
            ("build", "#!/bin/sh\nexec cargo build --target-dir target\n"),
            ("run", "#!/bin/sh\nexec target/debug/server\n"),
        ]),
        Language::Go => texts.extend([
            ("server.go", include_str!("server.go")),
            ("go.mod", go_module.as_str()),
            ("build", "#!/bin/sh\nexec go build -buildvcs=false -o target/server\n"),
            ("run", "#!/bin/sh\nexec target/server\n"),
        ]),
    }
    let file = |text: &str| File { bytes: text.into(), is_executable: text.starts_with("#!") };
    let files = texts.into_iter().map(|(name, text)| (name.into(), file(text))).collect();
    let directory = crate::config::real_path(directory);
    let root = checkout::find(&directory).unwrap_or_else(|_| directory.clone());
    checkout::write(&files, &checkout::check_destination(&root, &directory)?)?;
    Ok((go_minor < GO_MINOR_WITH_OWN_LOOP_VARIABLES).then_some(SHARED_LOOP_VARIABLE_WARNING))
}
