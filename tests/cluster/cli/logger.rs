//! The logger in a child process whose stderr is a pipe that is not being read (S69).

use std::io::{BufRead, BufReader, Read};
use std::process::{Command, Stdio};
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use raft_server::internals::config::limits::LOG_LINES_MAX;
use raft_server::internals::node::logging::logger;

/// Set in the child.
const CHILD: &str = "LOGGER_TEST_CHILD";
/// Generous even on a loaded machine.
const TIMEOUT: Duration = Duration::from_secs(20);
/// More than the pipe and the queue hold.
const LINES: usize = 3 * LOG_LINES_MAX;

fn child() {
    let logger = logger::install().expect("the first logger of this process");
    let runner = logger.clone();
    thread::spawn(move || runner.run());
    while !logger.is_running() {
        thread::yield_now();
    }
    logger::set_context(3, 7, b'L');
    for line in 0..LINES {
        log::info!(target: "logger", "line={line} forged=\"\nERROR\" {}", "x".repeat(100));
    }
    logger.flush(Duration::from_millis(100));
    println!("alive");
    // The parent starts reading now, so every queued line arrives.
    logger.flush(TIMEOUT);
}

/// Logging and flushing continue while the pipe is full, and a later line reports how many lines
/// were dropped. Each line shows its server, term and role.
#[test]
fn a_blocked_stderr_does_not_block_logging() {
    if std::env::var_os(CHILD).is_some() {
        return child();
    }
    let this = std::env::current_exe().expect("the test binary has a path");
    let mut process = Command::new(this)
        .args(["--exact", "cli::logger::a_blocked_stderr_does_not_block_logging", "--nocapture"])
        .env(CHILD, "1")
        .env("RUST_LOG", "") // same as unset
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("the test binary starts");
    let stdout = BufReader::new(process.stdout.take().expect("it is piped"));
    let (alive, is_alive) = mpsc::channel();
    thread::spawn(move || {
        // Read to the end, because the child's test runner fails if it cannot print.
        for line in stdout.lines().map_while(Result::ok) {
            if line.contains("alive") {
                let _receiver_may_be_gone = alive.send(());
            }
        }
    });
    let reported = is_alive.recv_timeout(TIMEOUT);
    if reported.is_err() {
        process.kill().expect("the process is our child");
    }
    let mut text = String::new();
    process.stderr.take().expect("it is piped").read_to_string(&mut text).expect("text");
    assert!(
        process.wait().expect("the process is our child").success() && reported.is_ok(),
        "the child hangs"
    );
    let kept = text.lines().filter(|line| line.contains(" n3 T7 L logger line=")).count();
    let report = text.lines().find(|line| line.contains("dropped")).expect("lines were dropped");
    let dropped: usize = report.split(' ').next().and_then(|n| n.parse().ok()).expect("a count");
    assert_eq!(kept + dropped, LINES, "{report}");
    assert!(kept >= LOG_LINES_MAX, "{kept}");
    assert!(!text.lines().any(|line| line.starts_with("ERROR")), "a forged line");
}
