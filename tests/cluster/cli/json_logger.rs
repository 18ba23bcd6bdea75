//! The JSON logger in a child process, for the lines that a healthy server never writes.

use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};
use std::thread;
use std::time::Duration;

use raft_server::internals::config::limits::LOG_LINES_MAX;
use raft_server::internals::node::logging::logger;

/// Set in the child.
const CHILD: &str = "JSON_LOGGER_TEST_CHILD";

fn child() {
    logger::use_json();
    assert!(thread::spawn(|| panic!("two\nlines")).join().is_err());
    let logger = logger::install().expect("the first logger of this process");
    let runner = logger.clone();
    thread::spawn(move || runner.run());
    while !logger.is_running() {
        thread::yield_now();
    }
    // More than the pipe and the queue hold.
    (0..LOG_LINES_MAX + 2000).for_each(|line| log::info!("line={line}"));
    println!("flooded");
    logger.flush(Duration::from_secs(20));
}

#[test]
fn a_panic_and_the_report_of_dropped_lines_are_json() {
    if std::env::var_os(CHILD).is_some() {
        return child();
    }
    let name = "cli::json_logger::a_panic_and_the_report_of_dropped_lines_are_json";
    let mut process = Command::new(std::env::current_exe().expect("the test binary has a path"))
        .args(["--exact", name, "--nocapture"])
        .envs([(CHILD, "1"), ("RUST_LOG", "info")])
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("the test binary starts");
    let mut stdout = BufReader::new(process.stdout.take().expect("it is piped")).lines();
    assert!(stdout.any(|line| line.is_ok_and(|line| line.contains("flooded"))));
    let output = process.wait_with_output().expect("the process is our child");
    let mut notices = Vec::new();
    for line in String::from_utf8_lossy(&output.stderr).lines() {
        let object: serde_json::Value = serde_json::from_str(line).expect(line);
        if object["level"] != "info" {
            notices.push(object["message"].as_str().expect(line).to_owned());
        }
    }
    assert!(notices[0].ends_with("two\nlines"), "{notices:?}");
    assert!(notices[1].contains("log lines were dropped"), "{notices:?}");
}
