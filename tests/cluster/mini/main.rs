//! The small server and `tests/core` are packages of their own. This makes `cargo test` run their
//! tests too.

#[cfg(all(target_os = "linux", target_env = "gnu"))]
mod failed_sync;
mod tutorial;

use std::path::Path;
use std::process::Command;
use std::sync::Mutex;

/// A build may replace the small server's binary while another test is about to start it.
static BUILDS: Mutex<()> = Mutex::new(());

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

fn target() -> &'static Path {
    Path::new(env!("CARGO_TARGET_TMPDIR")).parent().expect("the target directory")
}

/// All builds share one profile and one directory, so that they share their dependencies.
fn cargo(subcommand: &str) -> Command {
    let mut command = Command::new(env!("CARGO"));
    command.args([subcommand, "--profile", "mini", "--target-dir"]).arg(target());
    command
}

fn succeed(command: &mut Command) {
    let output = command.output().expect("start the program");
    let text = [output.stdout, output.stderr].concat();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&text));
}

#[test]
fn the_tests_of_the_packages_that_include_the_core_pass() {
    let _builds = BUILDS.lock();
    // `core-tests` is another build of tests that run anyway.
    let core_tests = cfg!(full_tests).then_some("--package=core-tests");
    succeed(cargo("test").arg("--package=raft-mini").args(core_tests));
}
