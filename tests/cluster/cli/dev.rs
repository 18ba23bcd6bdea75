//! `raft-server dev` in an empty directory, and a server under a service manager. The tests of
//! `run_cluster.sh` cover the rest of `dev`.

use std::fs;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::os::unix::net::UnixDatagram;
use std::path::Path;
use std::process::{Child, ChildStdout, Command, Stdio};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};

use crate::cli::program::{free_base_port, raft_server};
use crate::support::{BINARY, LEADER_TIMEOUT, wait_for};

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

/// Starts one server through the shell command `wrapper`, and returns once it is up.
fn start_with(
    wrapper: &str,
    directory: &Path,
    base_port: u16,
) -> (Process, BufReader<ChildStdout>) {
    let mut shell = Command::new("sh");
    shell.args(["-c", &format!("{wrapper} \"$0\" dev 1 --base-port {base_port}"), BINARY]);
    shell.current_dir(directory).stdin(Stdio::null()).stdout(Stdio::piped());
    let mut dev = Process(shell.spawn().expect("start the program"));
    let mut stdout = BufReader::new(dev.0.stdout.take().expect("a pipe"));
    read_until(&mut stdout, "Ctrl-C stops");
    (dev, stdout)
}

/// Makes the cluster print a line, and checks that it still serves some time later.
fn assert_serves_after_printing(directory: &Path, base_port: u16) {
    let log = || fs::read_to_string(directory.join("data/1/1.log")).unwrap_or_default();
    let port = base_port + 1;
    wait_for("a server", LEADER_TIMEOUT, || {
        let is_up = TcpStream::connect(("127.0.0.1", port)).is_ok();
        (is_up && first_line(port, "SET color blue\n") == "+OK").then_some(())
    });
    let server = fs::read_to_string(directory.join("data/1/1/LOCK")).expect("a file");
    let server = server.trim().parse().ok().and_then(Pid::from_raw).expect("a process id");
    kill_process(server, Signal::HUP).expect("a server");
    wait_for("a log line", LEADER_TIMEOUT, || log().contains("the server goes on").then_some(()));
    // A cluster that stops would end this request before its timeout.
    assert_eq!(first_line(port, "BLPOP nothing 0.5\n"), "_");
}

#[test]
fn under_nohup_a_local_cluster_outlives_a_hangup_and_its_reader() {
    let directory = tempfile::tempdir().expect("a directory");
    let base_port = free_base_port();
    let (mut dev, stdout) = start_with("exec nohup", directory.path(), base_port);
    drop(stdout);
    kill_process(Pid::from_child(&dev.0), Signal::HUP).expect("a child");
    assert_serves_after_printing(directory.path(), base_port);
    assert_eq!(dev.stop(), Some(0));
}

/// After `disown`, the terminal closes without a signal.
#[test]
#[cfg(target_os = "linux")]
fn a_local_cluster_outlives_its_terminal() {
    use rustix::pty::{OpenptFlags, ioctl_tiocgptpeer, openpt, unlockpt};
    let directory = tempfile::tempdir().expect("a directory");
    let base_port = free_base_port();
    let flags = OpenptFlags::RDWR | OpenptFlags::NOCTTY | OpenptFlags::CLOEXEC;
    let terminal = openpt(flags).expect("a terminal");
    let output = unlockpt(&terminal).and_then(|()| ioctl_tiocgptpeer(&terminal, flags));
    drop(terminal);
    let mut dev = raft_server(&["dev", "1", "--base-port", &base_port.to_string()]);
    dev.current_dir(directory.path()).stdout(output.expect("a terminal"));
    let mut dev = Process(dev.spawn().expect("start the program"));
    assert_serves_after_printing(directory.path(), base_port);
    assert_eq!(dev.stop(), Some(0));
}

#[test]
fn a_local_cluster_listens_on_both_addresses_of_localhost() {
    let directory = tempfile::tempdir().expect("a directory");
    let base_port = free_base_port();
    let _dev = start_with("exec", directory.path(), base_port);
    for host in ["127.0.0.1", "::1"].into_iter().filter(|it| TcpListener::bind((*it, 0)).is_ok()) {
        for offset in [1, 201, 301] {
            TcpStream::connect((host, base_port + offset)).expect(host);
        }
    }
}

#[test]
#[cfg(target_os = "linux")]
fn a_local_cluster_starts_twice_in_a_folder_that_refuses_chmod() {
    let directory = tempfile::tempdir().expect("a directory");
    let base_port = free_base_port();
    let source = "#include <errno.h>
        int chmod() { errno = EPERM; return -1; }
        int fchmod() { errno = EPERM; return -1; }";
    let library = crate::support::build_library(directory.path(), source);
    for umask in ["022", "022", "077"] {
        let wrapper = format!("umask {umask}; LD_PRELOAD={library:?} exec");
        assert_eq!(start_with(&wrapper, directory.path(), base_port).0.stop(), Some(0));
    }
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
    let config = directory.path().join("cluster.toml");
    let socket = directory.path().join("notify");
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
