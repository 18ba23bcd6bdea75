//! The released binaries, which `.ci/soak old-builds` builds.

use std::path::{Path, PathBuf};

pub struct Release {
    pub name: &'static str,
    pub cluster_version: u64,
    pub binary: PathBuf,
}

/// Oldest first.
pub fn releases() -> Vec<Release> {
    let release = |line: &'static str| {
        let [commit, name, version] = Vec::from_iter(line.split(' '))[..] else {
            panic!("not a release: {line}")
        };
        let binary = Path::new(env!("CARGO_TARGET_TMPDIR")).with_file_name("released").join(commit);
        assert!(binary.exists(), "{} is missing: run .ci/soak old-builds", binary.display());
        Release { name, cluster_version: version.parse().expect("a number"), binary }
    };
    let lines = include_str!("../../data/releases.txt").lines();
    lines.filter(|line| !line.starts_with('#')).map(release).collect()
}
