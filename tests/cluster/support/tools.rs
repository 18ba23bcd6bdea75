//! Runs the subcommands of `raft-server`.

use std::process::{Command, Output};
use std::time::Duration;

use serde_json::Value;

use super::{BINARY, Cluster, authorize, output_within, text};

/// `raft-server` with these arguments, and with the CA and the login for an address among them.
pub fn tool(arguments: &[&str]) -> Command {
    let mut command = Command::new(BINARY);
    authorize(command.args(arguments));
    command
}

/// Runs a command to its end, and fails the test if it hangs.
pub fn finish(command: &mut Command) -> Output {
    output_within(command, Duration::from_secs(90))
}

/// The standard output of a command that must succeed.
#[track_caller]
pub fn succeed(command: &mut Command) -> String {
    let output = finish(command);
    assert!(output.status.success(), "{command:?}: {}", text(&output));
    String::from_utf8(output.stdout).expect("text")
}

/// Runs a command line in the cluster's directory, checks its exit code, and returns all output.
#[track_caller]
pub fn run(cluster: &Cluster, line: &str, code: i32) -> String {
    let output = finish(Command::new(BINARY).args(line.split(' ')).current_dir(cluster.path()));
    assert_eq!(output.status.code(), Some(code), "{line}: {}", text(&output));
    text(&output)
}

#[track_caller]
pub fn says(cluster: &Cluster, line: &str, code: i32, expected: &str) {
    let output = run(cluster, line, code);
    assert!(output.contains(expected), "{line}: no {expected:?} in {output}");
}

#[track_caller]
pub fn json(cluster: &Cluster, line: &str, code: i32) -> Value {
    let output = run(cluster, line, code);
    let (_status, stdout) = output.split_once('\n').expect("a status line");
    let mut values = serde_json::Deserializer::from_str(stdout).into_iter();
    values.next().expect("some output").expect("JSON")
}
