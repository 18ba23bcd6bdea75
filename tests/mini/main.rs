//! The small server and `tests/core` are packages of their own. This makes `cargo test` run their
//! tests too.

use std::fs;
use std::path::Path;
use std::process::Command;

const LINES_MAX: usize = 1500;

#[test]
fn the_tests_of_the_packages_that_include_the_core_pass() {
    let target = Path::new(env!("CARGO_TARGET_TMPDIR")).parent().expect("the target directory");
    let output = Command::new(env!("CARGO"))
        .args(["test", "--package", "raft-mini", "--package", "core-tests"])
        .args(["--profile", "mini", "--target-dir"])
        .arg(target)
        .output()
        .expect("run cargo");
    let text = [output.stdout, output.stderr].concat();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&text));
}

#[test]
fn the_small_server_can_be_read_in_an_evening() {
    let mut lines = 0;
    let mut directories = vec![Path::new(env!("CARGO_MANIFEST_DIR")).join("src/mini")];
    while let Some(directory) = directories.pop() {
        for entry in fs::read_dir(directory).expect("list the directory") {
            let path = entry.expect("a directory entry").path();
            if path.is_dir() && !path.ends_with("sim") && !path.ends_with("tests") {
                directories.push(path);
            } else if path.extension().is_some_and(|extension| extension == "rs") {
                let text = fs::read_to_string(path).expect("read the file");
                lines += text.lines().take_while(|line| *line != "#[cfg(test)]").count();
            }
        }
    }
    assert!((1..=LINES_MAX).contains(&lines), "the small server has {lines} lines");
}
