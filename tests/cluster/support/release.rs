//! The binary of the last release, which `.ci/soak old-builds` builds.

use std::path::{Path, PathBuf};

pub fn last_release() -> PathBuf {
    let line = include_str!("../../data/releases.txt").lines().last().expect("a release");
    let (commit, _) = line.split_once(' ').expect("a commit and a name");
    let binary = Path::new(env!("CARGO_TARGET_TMPDIR")).with_file_name("released").join(commit);
    assert!(binary.exists(), "{} is missing: run .ci/soak old-builds", binary.display());
    binary
}
