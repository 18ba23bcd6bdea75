//! The Cargo package that the grader builds, in `tests/course/` of a copy.
//!
//! Building the whole server after each edit would take too long. This package has three programs,
//! and each compiles only the modules that it needs, straight from the copy's `src/`: `paper` is
//! the core with the paper's tests, `simulate` is the simulator, and `grade` is the grader itself,
//! for a student who has only Cargo.

use std::collections::BTreeSet;

use crate::limits::GRADER_SEEDS;

pub(super) const MANIFEST: &str = "tests/course/Cargo.toml";

/// Says which exercise a copy is. A checkout has no such file.
pub(super) const EXERCISE_NAME: &str = "tests/course/exercise.txt";

/// The seeds to simulate, one per line.
pub(super) const SEEDS: &str = "tests/course/seeds.txt";

/// Never shared between copies: Cargo would take one copy's build for another's.
pub(super) const TARGET: &str = "target/grader";

pub(super) const LINTS: &str = "\
# A function without a body leaves its arguments and its helpers unused.
dead_code = \"allow\"
unused_imports = \"allow\"
unused_variables = \"allow\"
";

/// The crates that the three programs use. Their versions and features are the project's.
const DEPENDENCIES: [&str; 18] = [
    "byteview",
    "crc32fast",
    "equivalent",
    "getrandom",
    "hashbrown",
    "imbl",
    "libm",
    "log",
    "memchr",
    "mlua",
    "postcard",
    "rustc_apfloat",
    "rustix",
    "serde",
    "serde_json",
    "sha1_smol",
    "thiserror",
    "triomphe",
];

const MANIFEST_START: &str = r#"# The grader of this exercise. See src/lab/course/package.rs.

[package]
name = "raft-server"
version = "0.1.0"
edition = "2024"

[workspace]

[[bin]]
name = "grade"
path = "grade.rs"

[[bin]]
name = "paper"
path = "paper.rs"

[[bin]]
name = "simulate"
path = "simulate.rs"

[features]
lab = []

[profile.dev]
debug = false
debug-assertions = false
overflow-checks = true
lto = "off"
"#;

/// The simulator's seeds from here on all have empty disks or leases, which no exercise is about.
const BOOTSTRAP_SEEDS_START: u64 = 1_000_000_000_000_000;

/// The package's generated files, from the project's manifest, lock file and mutants' seeds.
pub(super) fn files(
    project: &str,
    lock: String,
    mutant_seeds: &str,
) -> Result<[(&'static str, String); 4], String> {
    let mut manifest = format!("{MANIFEST_START}\n[lints.rust]\n{LINTS}\n[dependencies]\n");
    for name in DEPENDENCIES {
        let line = project.lines().find(|line| line.starts_with(&format!("{name} = ")));
        manifest += line.ok_or_else(|| format!("Cargo.toml has no dependency `{name}`"))?;
        manifest += "\n";
    }
    let run = format!("run --manifest-path {MANIFEST} --target-dir {TARGET} --bin grade --");
    Ok([
        (MANIFEST, manifest),
        ("tests/course/Cargo.lock", lock),
        (SEEDS, seeds(mutant_seeds)),
        (".cargo/config.toml", format!("[alias]\ngrade = \"{run}\"\n")),
    ])
}

/// The first seeds, and each that exposes a mutant. Some mistakes show in one seed of hundreds.
fn seeds(mutant_seeds: &str) -> String {
    let pinned = mutant_seeds.split_whitespace().filter_map(|word| word.parse().ok());
    let seeds: BTreeSet<u64> = (0..GRADER_SEEDS).chain(pinned).collect();
    seeds.range(..BOOTSTRAP_SEEDS_START).map(|seed| format!("{seed}\n")).collect()
}
