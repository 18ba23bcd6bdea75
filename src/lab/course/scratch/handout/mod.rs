//! What a student is given. It is compiled in, so writing it needs no checkout.

use std::path::Path;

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

/// Writes the exercise to the new or empty `directory`.
pub fn write(language: Language, directory: &Path) -> Result<(), CourseError> {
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
            ("go.mod", "module server\n\ngo 1.18\n"),
            ("build", "#!/bin/sh\nexec go build -buildvcs=false -o target/server\n"),
            ("run", "#!/bin/sh\nexec target/server\n"),
        ]),
    }
    let file = |text: &str| File { bytes: text.into(), is_executable: text.starts_with("#!") };
    let files = texts.into_iter().map(|(name, text)| (name.into(), file(text))).collect();
    let directory = crate::config::real_path(directory);
    let root = checkout::find(&directory).unwrap_or_else(|_| directory.clone());
    checkout::write(&files, &checkout::check_destination(&root, &directory)?)
}
