//! `run_cluster.sh --secure`, over the life of one data directory.

use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::{Child, ChildStdout, Stdio};
use std::sync::Arc;
use std::time::Duration;

use raft_server::internals::cli::client::{Connector, Login};
use raft_server::internals::config::read_password;
use raft_server::internals::transport::tls;
use rustix::process::{Pid, Signal, kill_process};

use crate::cli::program::free_base_port;
use crate::cli::run_cluster::script_in;

/// The script with one server. Dropping it stops both.
struct Running {
    script: Child,
    address: String,
    /// Everything up to the end of the instructions.
    output: String,
    _stdout: BufReader<ChildStdout>,
}

impl Running {
    fn start(directory: &Path, options: &[&str]) -> Running {
        let base_port = free_base_port();
        let mut script = script_in(directory);
        script.args(options).args(["1", "--base-port", &base_port.to_string()]);
        script.env("REDISCLI_AUTH", "of another cluster").stdout(Stdio::piped());
        let mut script = script.spawn().expect("start bash");
        let mut stdout = BufReader::new(script.stdout.take().expect("a pipe"));
        let mut output = String::new();
        while !output.contains("Ctrl-C stops") {
            assert!(stdout.read_line(&mut output).expect("text") > 0, "it has ended: {output}");
        }
        Running { script, address: format!("127.0.0.1:{}", base_port + 1), output, _stdout: stdout }
    }

    /// The first line of the reply, or the error.
    fn call(&self, connector: &Connector, request: &str) -> String {
        let call = || {
            let socket = TcpStream::connect(&self.address)?;
            let mut stream = connector.establish(socket, &self.address, Duration::from_secs(15))?;
            stream.write_all(format!("{request}\n").as_bytes())?;
            BufReader::new(stream).lines().next().unwrap_or(Ok(String::new()))
        };
        // On a busy machine, the slow hash of a password can miss the deadline of the login.
        let mut replies = (0..10).map(|_| call().unwrap_or_else(|error| error.to_string()));
        let is_checked = |reply: &String| !reply.contains("passwords are waiting to be checked");
        replies.find(is_checked).expect("the password is checked")
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        let _ = kill_process(Pid::from_child(&self.script), Signal::TERM);
        let _ = self.script.wait();
    }
}

fn with_tls(data: &Path) -> Connector {
    let mut connector = Connector::default();
    connector.tls = Some(tls::client_config(&data.join("tls/ca.pem"), None).expect("a CA"));
    connector
}

fn with_password(data: &Path) -> Connector {
    let password = read_password(&data.join("password")).expect("a password");
    let mut connector = with_tls(data);
    connector.login = Some(Arc::new(Login::new("default", password, "the file")));
    connector
}

#[test]
fn a_cluster_becomes_secure_with_its_data_and_stays_secure_until_it_is_cleaned() {
    let directory = tempfile::Builder::new().prefix("my checkout").tempdir().expect("a directory");
    let root = directory.path();
    let plain = Connector::default();
    let data = root.join("data/1");
    assert_eq!(Running::start(root, &[]).call(&plain, "SET color blue"), "+OK");

    let running = Running::start(root, &["--teaching", "--secure"]);
    let settings = fs::read_to_string(data.join("cluster.toml")).expect("the generated file");
    assert!(settings.contains("fast_paths = false"), "not the threads of the tour:\n{settings}");
    let password = fs::read_to_string(data.join("password")).expect("a password");
    let mode = fs::metadata(data.join("password")).expect("a file").permissions().mode();
    assert!(mode & 0o777 == 0o600 && password.len() > 32);
    let output = &running.output;
    let command = format!("redis-cli --tls --cacert '{}'", data.join("tls/ca.pem").display());
    assert!(output.contains(&command), "{output}");
    assert!(!output.contains(password.trim()) && !output.contains("WARNING"), "{output}");
    assert!(running.call(&plain, "GET color").contains("TLS"));
    assert!(running.call(&with_tls(&data), "GET color").starts_with("-NOAUTH"));
    assert_eq!(running.call(&with_password(&data), "GET color"), "+blue");
    assert_eq!(running.call(&with_password(&data), "ACL SETUSER default resetpass >new"), "+OK");
    drop(running);

    // Without the option, with an outdated password file, and with an unusable certificate.
    fs::copy(data.join("tls/ca.pem"), data.join("tls/server-1.pem")).expect("a file");
    let running = Running::start(root, &[]);
    for expected in ["stays secure", "renewing the certificates", "has changed the password"] {
        assert!(running.output.contains(expected), "{expected:?} is not in {}", running.output);
    }
    assert_eq!(fs::read_to_string(data.join("password")).expect("a password"), password);
    fs::write(data.join("password"), "new").expect("a file");
    assert_eq!(running.call(&with_password(&data), "GET color"), "+blue");
    drop(running);

    fs::copy(data.join("tls/ca.key"), data.join("tls/ca-old-1.key")).expect("a file"); // a rotation
    assert_eq!(Running::start(root, &["--clean"]).call(&plain, "GET color"), "_");
    assert!(!data.join("password").exists() && !data.join("tls").exists());
}
