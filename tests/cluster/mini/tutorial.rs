//! The programs of `learn/state-machine.md`, each built as a crate outside the checkout.

use std::io::{BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::time::{Duration, Instant};
use std::{fs, thread};

use crate::{cargo, root, succeed, target};

const PAGE: &str = include_str!("../../../src/docs/learn/state-machine.md");
const TIMEOUT: Duration = Duration::from_secs(60);

/// The first code block of this language below the heading.
fn block(heading: &str, language: &str) -> &'static str {
    let (_, section) = PAGE.split_once(&format!("## {heading}\n")).expect("the heading");
    let (_, rest) = section.split_once(&format!("```{language}\n")).expect("a code block");
    rest.split_once("```").expect("the end of the block").0
}

/// Builds the program below the heading as a crate in `directory`, and returns its binary.
fn build(directory: &Path, name: &str, heading: &str) -> PathBuf {
    let dependencies =
        block("Write it", "toml").replace("../raft-server", env!("CARGO_MANIFEST_DIR"));
    let manifest = format!(
        "package = {{ name = {name:?}, edition = '2024' }}\n\
         profile.mini = {{ inherits = 'dev', debug = false }}\n\
         lints.rust.warnings = 'deny'\n\
         [workspace]\n\
         {dependencies}"
    );
    fs::create_dir(directory.join("src")).expect("a directory");
    fs::write(directory.join("Cargo.toml"), manifest).expect("write");
    fs::write(directory.join("src/main.rs"), block(heading, "rust,ignore")).expect("write");
    fs::copy(root().join("Cargo.lock"), directory.join("Cargo.lock")).expect("copy");
    succeed(cargo("build").arg("--offline").current_dir(directory));

    let packages = fs::read_to_string(directory.join("Cargo.lock")).expect("read");
    assert!(!packages.contains("raft-server"), "the crate depends on the full server");
    target().join("mini").join(name)
}

/// A process that is killed when it is dropped.
struct Server(Child);

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Sends the request to one server after another, until one does not refuse it. Returns that
/// server's position and its reply.
fn ask_leader(addresses: &[String], request: &str) -> (usize, String) {
    let start = Instant::now();
    let mut position = 0;
    loop {
        if let Ok(mut socket) = TcpStream::connect(&addresses[position]) {
            socket.set_read_timeout(Some(TIMEOUT)).expect("set a timeout");
            writeln!(socket, "{request}").expect("send");
            let reply = BufReader::new(socket).lines().next().expect("a reply").expect("read");
            if !["-NOTLEADER", "-NOLEADER", "-TRYAGAIN"].iter().any(|it| reply.starts_with(it)) {
                return (position, reply);
            }
        }
        assert!(start.elapsed() < TIMEOUT, "no server answers {request}");
        position = (position + 1) % addresses.len();
        thread::sleep(Duration::from_millis(20));
    }
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn the_ticket_counter_continues_after_a_failover() {
    let directory = tempfile::tempdir().expect("a directory");
    let binary = build(directory.path(), "tickets", "Write it");
    let listeners = [(); 6].map(|()| TcpListener::bind("127.0.0.1:0").expect("a free port"));
    let addresses = listeners.map(|it| it.local_addr().expect("an address").to_string());
    let (clients, peers) = addresses.split_at(3);
    let start = |id: &str| {
        let mut command = Command::new(&binary);
        command.args(["--id", id, "--log", id, "--init"]).current_dir(directory.path());
        command.args(["--clients", &clients.join(","), "--peers", &peers.join(",")]);
        Server(command.env("RUST_LOG", "error").spawn().expect("start a server"))
    };

    let mut servers = Vec::from(["1", "2", "3"].map(start));
    let (leader, first) = ask_leader(clients, "TAKE ana");
    assert_eq!(first, ":1");
    servers.remove(leader);
    assert_eq!(ask_leader(clients, "LAST").1, "+ana");
    assert_eq!(ask_leader(clients, "TAKE 'Bo Li'").1, ":2");
    assert_eq!(ask_leader(clients, "LAST").1, "+Bo Li");
    assert!(ask_leader(clients, "TAKE").1.ends_with("usage: TAKE owner"));
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn another_crate_runs_the_core_alone() {
    let directory = tempfile::tempdir().expect("a directory");
    let binary = build(directory.path(), "uses-the-core", "The core in your own crate");
    succeed(&mut Command::new(binary));
}
