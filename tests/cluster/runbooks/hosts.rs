//! Hosts on which the manual's commands run as printed.
//!
//! Each host has its own network, name, `/etc`, `/var/lib`, `/usr/local/bin` and working directory,
//! and all of them share `/mnt`. As on Debian, a host's own name resolves to loopback.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::process::{Command, Output, Stdio};
use std::time::Duration;

use rustix::process::Signal;

use crate::partitions::Network;
use crate::support::{BINARY, Cluster, output_within, text};

/// Longer than any `--wait-ready` or `--timeout` in the manual.
pub const TIMEOUT: Duration = Duration::from_secs(90);

/// Mounts a host's directories and runs a command there. `/mnt` and `/etc` come last, because the
/// other steps may need the real ones.
const ENTER: &str = r#"set -e
name=$1 root=$2 shared=$3 binary=$4 command=$5
hostname "$name"
mount --bind "$binary" "$root/srv/cargo/raft-server"
mount --bind "$root/bin" /usr/local/bin
mount --bind "$root/lib" /var/lib
mount -t tmpfs none /var/log
mount --rbind "$root/srv" /srv
mount --bind "$shared" /mnt
mount --bind "$root/etc" /etc
cd /srv/work
exec env -i HOME=/srv/work PATH=/srv/cargo:/usr/local/bin:/usr/bin:/usr/sbin:/bin:/sbin \
    bash -e -o pipefail -c "$command"
"#;

/// Hosts are numbered from 1, and host 2 is reached as `host2`, `db2` and `new2`.
pub struct Hosts {
    /// Holds each host's server process, its log, and the temporary directory.
    pub processes: Cluster,
    network: Network,
    /// What a host calls itself, without its number.
    pub name: &'static str,
}

impl Hosts {
    /// `number` tells the networks of concurrent tests apart.
    pub fn new(count: usize, number: u32) -> Hosts {
        let network = Network::new(count, number);
        let hosts = Hosts { processes: Cluster::prepare_open(count), network, name: "host" };
        fs::create_dir(hosts.shared()).expect("a writable directory");
        (1..=count).for_each(|host| hosts.install(host));
        hosts
    }

    fn install(&self, host: usize) {
        let root = self.root(host);
        for directory in ["bin", "lib", "srv/cargo", "srv/work"] {
            fs::create_dir_all(root.join(directory)).expect("a writable directory");
        }
        fs::write(root.join("srv/cargo/raft-server"), "").expect("a writable directory");
        let copy = Command::new("cp").args(["-a", "/etc"]).arg(&root).status();
        assert!(copy.expect("start cp").success());
        let mut names = String::from("127.0.0.1 localhost\n");
        for other in 1..=self.processes.len() {
            let ip = if other == host { "127.0.1.1".to_owned() } else { self.ip(other) };
            names += &format!("{ip} host{other} db{other} new{other}\n");
        }
        for (file, content) in [("hosts", names.as_str()), ("nsswitch.conf", "hosts: files\n")] {
            // The copy may be a link to a file of the real machine.
            let path = root.join("etc").join(file);
            let _ = fs::remove_file(&path);
            fs::write(path, content).expect("a writable directory");
        }
    }

    pub fn subnet(&self) -> &str {
        &self.network.subnet
    }

    fn ip(&self, host: usize) -> String {
        format!("{}.{host}", self.network.subnet)
    }

    fn root(&self, host: usize) -> PathBuf {
        self.processes.path().join(format!("host{host}"))
    }

    /// What every host sees as `/mnt`.
    fn shared(&self) -> PathBuf {
        self.processes.path().join("mnt")
    }

    /// A file in a host's working directory.
    pub fn file(&self, host: usize, name: &str) -> PathBuf {
        self.root(host).join("srv/work").join(name)
    }

    /// Puts a program on a host's `PATH`, in place of the machine's program of that name.
    pub fn provide(&self, host: usize, name: &str, script: &str) {
        let path = self.root(host).join("srv/cargo").join(name);
        fs::write(&path, script).expect("a writable directory");
        fs::set_permissions(path, fs::Permissions::from_mode(0o755)).expect("our own file");
    }

    /// Copies a file from one working directory to another, with its mode.
    pub fn copy(&self, name: &str, from: usize, to: usize) {
        let target = self.file(to, name);
        fs::create_dir_all(target.parent().expect("a parent")).expect("a writable directory");
        fs::copy(self.file(from, name), target).unwrap_or_else(|error| panic!("{name}: {error}"));
    }

    fn shell(&self, host: usize, line: &str) -> Command {
        let mut command = Command::new("ip");
        command.args(["netns", "exec", &self.network.namespace(host)]);
        command.args(["unshare", "--mount", "--uts", "sh", "-c", ENTER, "enter"]);
        command.arg(format!("{}{host}", self.name)).args([self.root(host), self.shared()]);
        command.args([BINARY, line]).stdin(Stdio::null());
        command
    }

    pub fn try_run(&self, host: usize, line: &str) -> Output {
        println!("host{host}$ {line}");
        output_within(self.shell(host, line), TIMEOUT)
    }

    /// Runs a command that must succeed, and returns its standard output.
    pub fn run(&self, host: usize, line: &str) -> String {
        let output = self.try_run(host, line);
        assert!(output.status.success(), "host{host}$ {line}\n{}", text(&output));
        String::from_utf8_lossy(&output.stdout).into_owned()
    }

    pub fn run_all(&self, host: usize, lines: Vec<String>) {
        for line in lines {
            self.run(host, &line);
        }
    }

    /// Starts a command that runs a server.
    pub fn start(&self, host: usize, line: &str) {
        println!("host{host}$ {line} &");
        self.processes.spawn(host, self.shell(host, &format!("exec {line}")));
    }

    pub fn stop(&self, host: usize) {
        self.processes.signal(host, Signal::TERM);
        assert!(self.processes.wait_exit(host, TIMEOUT).success(), "host{host} stops cleanly");
    }

    /// Kills a host's server, and deletes its data.
    pub fn lose_disk(&self, host: usize) {
        self.processes.kill(host);
        fs::remove_dir_all(self.root(host).join("lib/raft-server")).expect("a data directory");
    }
}
