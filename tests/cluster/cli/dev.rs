//! `raft-server dev` in an empty directory, and a server under a service manager. The tests of
//! `run_cluster.sh` cover the rest of `dev`.

use std::fs;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::os::unix::net::UnixDatagram;
use std::process::{Child, ChildStdout, Stdio};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};

use crate::cli::program::{free_base_port, raft_server};

/// Dropping it stops the process.
struct Process(Child);

impl Process {
    fn stop(&mut self) -> Option<i32> {
        if self.0.try_wait().expect("a child").is_none() {
            kill_process(Pid::from_child(&self.0), Signal::TERM).expect("a child");
        }
        self.0.wait().expect("a child").code()
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.stop();
    }
}

fn read_until(stdout: &mut BufReader<ChildStdout>, words: &str) -> String {
    let mut text = String::new();
    while !text.contains(words) {
        assert!(stdout.read_line(&mut text).expect("text") > 0, "no {words:?} in {text}");
    }
    text
}

fn first_line(port: u16, request: &str) -> String {
    let mut socket = TcpStream::connect(("127.0.0.1", port)).expect("a server");
    socket.write_all(request.as_bytes()).expect("a connection");
    BufReader::new(socket).lines().next().expect("a reply").expect("text")
}

#[test]
fn a_local_cluster_needs_no_files_reports_a_killed_server_and_keeps_its_data() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let base_port = free_base_port();
    let start = || {
        let mut dev = raft_server(&["dev", "3", "--base-port", &base_port.to_string()]);
        dev.current_dir(directory.path()).stdout(Stdio::piped());
        let mut dev = Process(dev.spawn().expect("start the program"));
        let mut stdout = BufReader::new(dev.0.stdout.take().expect("a pipe"));
        let text = read_until(&mut stdout, "Ctrl-C stops");
        (dev, stdout, text)
    };

    let (mut dev, mut stdout, text) = start();
    assert_eq!(first_line(base_port + 2, "SET color blue\n"), "+OK");
    assert!(first_line(base_port + 203, "GET /livez HTTP/1.0\r\n\r\n").contains(" 200 "));
    assert!(text.contains(&format!("Sentinels:  localhost:{} ", base_port + 301)), "{text}");
    assert!(first_line(base_port + 302, "GET color\n").contains("on a Sentinel port"));
    let (_, process) = text.split_once("kill -9 ").expect("how to kill a server");
    let process = process.lines().next().and_then(|it| Pid::from_raw(it.parse().ok()?));
    kill_process(process.expect("a process id"), Signal::KILL).expect("a server");
    read_until(&mut stdout, "server 1 exited with code 137");
    assert_eq!(first_line(base_port + 3, "GET color\n"), "+blue");
    assert_eq!(dev.stop(), Some(0));
    assert!(TcpStream::connect(("127.0.0.1", base_port + 2)).is_err(), "the servers have stopped");

    let (mut dev, mut stdout, mut text) = start();
    assert_eq!(first_line(base_port + 1, "GET color\n"), "+blue");
    assert_eq!(dev.stop(), Some(0));
    stdout.read_to_string(&mut text).expect("text");
    let (_, after_signal) = text.split_once("Stopping the servers.").expect("one line says so");
    assert!(!after_signal.contains("transfer") && !after_signal.contains("stopped"), "{text}");
    assert_eq!(text.contains("For benchmarks, use run_cluster.sh --release"), cfg!(unoptimized));
    let of_load = ["problem slow-", "problem peer-silent", "problem behind"];
    let mut lines = text.lines().filter(|line| !of_load.iter().any(|it| line.contains(it)));
    assert!(!lines.any(|line| line.contains("WARN") || line.contains("ERROR")), "{text}");
    let log = fs::read_to_string(directory.path().join("data/3/2.log")).expect("a log");
    assert!(log.trim_end().ends_with("stopped"), "{log}");
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_local_cluster_waits_for_a_late_leader_and_says_so() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let settings = "[cluster]\nid = 'late'\n[raft]\nelection_ms = [20000, 24000]\n\
                    [limits]\nrequest_deadline_ms = 60000\n\
                    [[server]]\nid = 1\nclient = '127.0.0.1:1'\npeer = '127.0.0.1:2'\n";
    fs::write(directory.path().join("cluster.toml"), settings).expect("a file");
    let mut dev = raft_server(&["dev", "2", "--base-port", &free_base_port().to_string()]);
    dev.current_dir(directory.path()).stdout(Stdio::piped());
    let mut dev = Process(dev.spawn().expect("start the program"));
    let mut stdout = BufReader::new(dev.0.stdout.take().expect("a pipe"));
    let text = read_until(&mut stdout, "The cluster is up");
    assert_eq!(text.matches("No leader yet. Waiting").count(), 1, "{text}");
    assert_eq!(dev.stop(), Some(0));
}

#[test]
fn the_command_of_the_unit_reports_when_it_serves_and_when_it_stops() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let (config, socket) = (directory.path().join("cluster.toml"), directory.path().join("notify"));
    let port = free_base_port() + 1;
    let addresses = format!("client = '127.0.0.1:{port}'\npeer = '127.0.0.1:{}'", port + 100);
    fs::write(&config, format!("[cluster]\nid = 'unit'\n[[server]]\nid = 1\n{addresses}\n"))
        .expect("a file");
    let unit = raft_server(&["generate", "systemd", "--id", "1", "--config"]).arg(&config).output();
    let unit = String::from_utf8(unit.expect("start the program").stdout).expect("text");
    let command = unit.lines().find(|line| line.starts_with("ExecStart=")).expect("ExecStart");
    let arguments = command.split_once(" serve ").expect("its arguments").1.split(' ');

    let manager = UnixDatagram::bind(&socket).expect("a socket");
    manager.set_read_timeout(Some(Duration::from_secs(30))).expect("a socket");
    let receive = || {
        let mut bytes = [0; 256];
        let length = manager.recv(&mut bytes).expect("a notification");
        String::from_utf8_lossy(&bytes[..length]).into_owned()
    };
    let mut serve = raft_server(&["serve"]);
    serve.args(arguments).env("NOTIFY_SOCKET", &socket).stderr(Stdio::null());
    let mut server = Process(serve.spawn().expect("start the program"));
    assert!(receive().starts_with("READY=1\n"));
    assert_eq!(first_line(port, "SET color blue\n"), "+OK");
    assert_eq!(server.stop(), Some(0));
    assert!(receive().starts_with("STOPPING=1\n"));
}
