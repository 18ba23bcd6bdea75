//! The Cargo workspace of a copy. It has two packages: the small server, which includes the core,
//! and the grader, which must still build when the student's code does not.

use std::collections::BTreeSet;

use super::grader::TARGET_DIRECTORY;

const WORKSPACE: &str = r#"[workspace]
members = ["src/mini", "tests/course"]
default-members = ["src/mini"]
resolver = "3"

[profile.dev]
# Debug info is a large part of the build time. For a debugger, set CARGO_PROFILE_DEV_DEBUG=true.
debug = false
"#;

pub(super) const GRADER_MANIFEST: &str = r#"[package]
name = "grade"
edition = "2024"

[[bin]]
name = "grade"
path = "grade.rs"
test = false

[lints.rust]
# Only `raft-server lab exercise` uses some of its items.
unused = "allow"
"#;

const LINTS: &str = r#"[lints.rust]
# A `todo!()` leaves arguments and helpers unused, and the code after it unreachable.
unused = "allow"
"#;

const PAPER_TESTS: &str = r#"
[[test]]
name = "raft"
path = "../../tests/raft/main.rs"
"#;

/// The manifest at the top, with the project's profile for the small server.
pub(super) fn workspace_manifest(project: &str) -> Result<String, String> {
    let profile = project.split("\n\n").find(|table| table.starts_with("[profile.mini]"));
    Ok(format!("{WORKSPACE}\n{}\n", profile.ok_or("Cargo.toml has no profile `mini`")?))
}

/// The small server's manifest, with the paper's tests.
pub(super) fn server_manifest(original: &str) -> String {
    original.replacen("[lints.rust]\n", LINTS, 1) + PAPER_TESTS
}

pub(super) fn cargo_config() -> String {
    let run = format!("run --quiet --package grade --target-dir {TARGET_DIRECTORY} --");
    format!("[alias]\ngrade = \"{run}\"\n")
}

/// The part of the project's lock file that the small server depends on.
pub(super) fn lock_file(project: &str) -> String {
    let mut tables = project.trim_end().split("\n\n");
    let header = tables.next().unwrap_or_default();
    let packages: Vec<&str> = tables.collect();
    let mut kept = BTreeSet::new();
    let mut pending = vec!["raft-mini"];
    while let Some(dependency) = pending.pop() {
        // The version is given only if the project uses several.
        let (name, version) = dependency.split_once(' ').unwrap_or((dependency, ""));
        let start = format!("[[package]]\nname = \"{name}\"\nversion = \"{version}");
        let Some(package) = packages.iter().find(|it| it.starts_with(&start)) else { continue };
        if kept.insert(*package) {
            pending.extend(
                package.lines().filter_map(|line| line.strip_prefix(" \"")?.strip_suffix("\",")),
            );
        }
    }
    kept.insert("[[package]]\nname = \"grade\"\nversion = \"0.0.0\"");
    format!("{header}\n\n{}\n", Vec::from_iter(kept).join("\n\n"))
}
