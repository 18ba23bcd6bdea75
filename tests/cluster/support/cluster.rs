//! A cluster of real server processes, which a test can kill, pause, restart and inspect.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Output, Stdio};
use std::sync::Mutex;
use std::time::Duration;

use raft_server::internals::protocol::introspect::{
    PeerReport, PeerState, StatusDetails, StatusReport,
};
use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, kill_process, waitid};
use tempfile::TempDir;

use super::access::Access;
use super::client::Client;
use super::connection::{Connection, Protocol};
use super::ports::free_ports;
use super::security::Security;
use super::system::{cluster_directory, output_within, raise_descriptor_limit, text};
use super::turns::wait_for_turn;
use super::{LEADER_TIMEOUT, fast_paths, secure, server_binary, wait_for};

/// Enough for a log line that follows several slow password hashes, or the delays of a bootstrap.
const LOG_TIMEOUT: Duration = Duration::from_secs(30);

/// One server's reply to STATUS.
#[derive(Clone, Debug, Default)]
pub struct Status {
    pub role: String,
    pub term: u64,
    pub commit: u64,
    pub applied: u64,
    pub durable_index: u64,
    pub committed_in_term: bool,
    pub first_index: u64,
    pub snapshot: u64,
    /// The number of voters in this server's configuration.
    pub voters: usize,
    /// It is connected to all its peers, and has applied the newest cluster version.
    pub is_settled: bool,
    #[cfg_attr(not(target_os = "linux"), expect(dead_code, reason = "read only on Linux"))]
    pub is_healthy: bool,
    #[cfg_attr(not(target_os = "linux"), expect(dead_code, reason = "read only on Linux"))]
    pub peers: Vec<PeerReport>,
}

/// One server process, which may be down.
struct Server {
    child: Option<Child>,
    is_paused: bool,
    client_address: String,
    peer_address: String,
    log: PathBuf,
    /// The network namespace to run in, if not the test's.
    namespace: Option<String>,
}

/// Servers with a temporary directory. Dropping it kills them, and prints their logs if the test
/// failed. Server ids start at 1.
pub struct Cluster {
    dir: TempDir,
    pub id: String,
    servers: Mutex<Vec<Server>>,
    /// Each `[[server]]` block as it last stood in cluster.toml.
    blocks: Mutex<BTreeMap<usize, String>>,
    pub(super) security: Security,
}

impl Cluster {
    /// Writes cluster.toml, initializes and starts `count` servers, and waits until they settle.
    pub fn start(count: usize) -> Cluster {
        let cluster = Cluster::prepare(count);
        cluster.start_all();
        cluster
    }

    /// Like `start`, but with long election timeouts, so that a busy machine causes no election.
    pub fn start_with_stable_leader(count: usize) -> Cluster {
        let cluster = Cluster::prepare(count);
        cluster.set("raft", "election_ms = [3000, 4000]");
        cluster.start_all();
        cluster
    }

    /// Initializes and starts all servers, and waits until they have settled.
    pub fn start_all(&self) {
        (1..=self.len()).for_each(|id| self.init(id));
        (1..=self.len()).for_each(|id| self.serve(id));
        self.wait_until_settled();
    }

    /// Waits until the running servers have finished forming a cluster. A leader alone does not
    /// show that: it needs only a majority, and raises the cluster version and stores the first
    /// password and the servers' secret after its election.
    pub fn wait_until_settled(&self) {
        self.leader();
        for id in self.running() {
            wait_for(&format!("server {id} has settled"), self.start_timeout(), || {
                self.status(id).filter(|status| status.is_settled && status.committed_in_term)
            });
        }
        self.wait_for_first_password();
        if self.running().len() == self.len() {
            let has_secret =
                |id| self.log_text(id).contains("every voter has the cluster's secret");
            wait_for("the servers' secret", self.start_timeout(), || {
                (1..=self.len()).all(has_secret).then_some(())
            });
        }
    }

    /// The servers that have been started, and are not paused.
    fn running(&self) -> Vec<usize> {
        let servers = self.servers();
        let runs = |id: &usize| servers[id - 1].child.is_some() && !servers[id - 1].is_paused;
        (1..=servers.len()).filter(runs).collect()
    }

    /// Makes the first start of an initialized server block in recovery, on a segment that is a
    /// named pipe. Opening the returned path for writing lets it go on.
    pub fn block_recovery(&self, id: usize) -> PathBuf {
        let segment = self.data(id).join("journal/00000002.seg");
        let mkfifo = Command::new("mkfifo").args(["-m", "600"]).arg(&segment).status();
        assert!(mkfifo.expect("start mkfifo").success());
        segment
    }

    /// Writes cluster.toml for servers on loopback and starts nothing.
    pub fn prepare(count: usize) -> Cluster {
        let ports = free_ports(2 * count);
        let address = |port: &u16| format!("127.0.0.1:{port}");
        let pair = |two: &[u16]| (address(&two[0]), address(&two[1]), None);
        Cluster::prepare_at(ports.chunks(2).map(pair).collect())
    }

    /// Writes cluster.toml for servers at these client and peer addresses, in these namespaces.
    pub fn prepare_at(places: Vec<(String, String, Option<String>)>) -> Cluster {
        Cluster::prepare_in(cluster_directory(), places)
    }

    /// Like `prepare_at`, in this directory.
    pub fn prepare_in(dir: TempDir, places: Vec<(String, String, Option<String>)>) -> Cluster {
        raise_descriptor_limit();
        wait_for_turn();
        let unique = dir.path().file_name().expect("a file name").to_string_lossy();
        let id = format!("test-{}", unique.trim_start_matches('.').to_lowercase());
        let mut text = format!("[cluster]\nid = \"{id}\"\n");
        if !fast_paths() {
            text += "\n[tuning]\nfast_paths = false\n";
        } else if let Ok(threads) = std::env::var("RAFT_TEST_CLIENT_THREADS") {
            text += &format!("\n[tuning]\nclient_threads = {threads}\n");
        }
        let mut servers = Vec::new();
        for (i, (client_address, peer_address, namespace)) in places.into_iter().enumerate() {
            let number = i + 1;
            text += &format!("\n[[server]]\nid = {number}\nclient = \"{client_address}\"\n");
            text += &format!("peer = \"{peer_address}\"\n");
            let log = dir.path().join(format!("{number}.log"));
            let child = None;
            let is_paused = false;
            servers.push(Server { child, is_paused, client_address, peer_address, log, namespace });
        }
        fs::write(dir.path().join("cluster.toml"), text).expect("a writable directory");
        let security = Security::default();
        let blocks = Mutex::default();
        let cluster = Cluster { dir, id, servers: Mutex::new(servers), blocks, security };
        if secure() {
            cluster.enable_tls("");
            cluster.enable_password("");
        }
        cluster
    }

    fn servers(&self) -> std::sync::MutexGuard<'_, Vec<Server>> {
        self.servers.lock().unwrap_or_else(|poisoned| poisoned.into_inner())
    }

    pub fn len(&self) -> usize {
        self.servers().len()
    }

    /// Adds a `[limits]` section to cluster.toml. Call it before the servers start.
    pub fn limit(&self, settings: &str) {
        self.set("limits", settings);
    }

    /// Adds a section to cluster.toml. Call it before the servers start.
    pub fn set(&self, section: &str, settings: &str) {
        let text = fs::read_to_string(self.config()).expect("read cluster.toml");
        fs::write(self.config(), format!("[{section}]\n{settings}\n\n{text}"))
            .expect("a writable directory");
    }

    /// Makes cluster.toml list exactly these servers, and returns the text that it had before.
    pub fn list_servers(&self, ids: impl IntoIterator<Item = usize>) -> String {
        let before = fs::read_to_string(self.config()).expect("read cluster.toml");
        let mut blocks = self.blocks.lock().expect("no thread has panicked");
        let mut parts = before.split("[[server]]");
        let mut text = parts.next().expect("the other sections").to_owned();
        for block in parts {
            let id = block.lines().find_map(|line| line.strip_prefix("id = ")?.parse().ok());
            blocks.insert(id.expect("a server id"), format!("[[server]]{block}"));
        }
        text.extend(ids.into_iter().map(|id| blocks[&id].as_str()));
        // A server that is starting must not read half a file.
        let temporary = self.path().join("cluster.toml.new");
        fs::write(&temporary, text).expect("a writable directory");
        fs::rename(temporary, self.config()).expect("a writable directory");
        before
    }

    pub fn config(&self) -> PathBuf {
        self.dir.path().join("cluster.toml")
    }

    pub fn data(&self, id: usize) -> PathBuf {
        self.dir.path().join(format!("data-{id}"))
    }

    pub fn path(&self) -> &Path {
        self.dir.path()
    }

    pub fn address(&self, id: usize) -> String {
        self.servers()[id - 1].client_address.clone()
    }

    pub fn peer_address(&self, id: usize) -> String {
        self.servers()[id - 1].peer_address.clone()
    }

    pub fn addresses(&self) -> Vec<String> {
        self.servers().iter().map(|server| server.client_address.clone()).collect()
    }

    /// Builds a `raft-server` command for one server, in that server's network namespace.
    pub fn command(&self, verb: &str, id: usize, data: &Path) -> Command {
        let namespace = self.servers()[id - 1].namespace.clone();
        let mut command = match namespace {
            Some(namespace) => {
                let mut command = Command::new("ip");
                // It execs, so the pid stays.
                command.args(["netns", "exec", &namespace]).arg(server_binary());
                command
            }
            None => Command::new(server_binary()),
        };
        command.arg(verb).arg("--config").arg(self.config());
        command.args(["--id", &id.to_string()]).arg("--data").arg(data);
        command.stdin(Stdio::null());
        command
    }

    pub fn init(&self, id: usize) {
        let output = self.command("init", id, &self.data(id)).output().expect("start the binary");
        assert!(output.status.success(), "init {id}: {}", text(&output));
    }

    /// Starts a server and appends its output to its log file.
    pub fn serve(&self, id: usize) {
        self.spawn(id, self.command("serve", id, &self.data(id)));
    }

    /// Like `serve`, but runs the shell command `first` before it, such as a `ulimit`.
    pub fn serve_after(&self, id: usize, first: &str) {
        let server = self.command("serve", id, &self.data(id));
        let mut shell = Command::new("bash");
        shell.args(["-c", &format!("{first}; exec \"$@\""), "bash"]).arg(server.get_program());
        shell.args(server.get_args()).stdin(Stdio::null());
        self.spawn(id, shell);
    }

    /// Like `serve`, but runs this command.
    pub fn spawn(&self, id: usize, mut command: Command) {
        self.record_access(id);
        let mut servers = self.servers();
        let server = &mut servers[id - 1];
        assert!(server.child.is_none(), "server {id} is already running");
        let log = File::options().create(true).append(true).open(&server.log);
        let log = log.expect("a writable directory");
        let copy = log.try_clone().expect("clone the descriptor");
        let child = command.stdout(copy).stderr(log).spawn().expect("start the binary");
        server.child = Some(child);
        server.is_paused = false;
    }

    /// Runs a `serve` that must refuse to start, and returns its output.
    pub fn serve_refused(&self, id: usize, data: &Path) -> Output {
        output_within(self.command("serve", id, data), Duration::from_secs(10))
    }

    pub fn pid(&self, id: usize) -> Pid {
        let servers = self.servers();
        let child = servers[id - 1].child.as_ref().expect("a started server");
        Pid::from_child(child)
    }

    /// A server's peak resident set size.
    #[cfg(target_os = "linux")]
    pub fn peak_memory_kib(&self, id: usize) -> usize {
        self.proc_status(id, "VmHWM:")
    }

    #[cfg(target_os = "linux")]
    pub fn resident_bytes(&self, id: usize) -> usize {
        self.proc_status(id, "VmRSS:") * 1024
    }

    #[cfg(target_os = "linux")]
    pub fn threads(&self, id: usize) -> usize {
        self.proc_status(id, "Threads:")
    }

    /// The time that a server has spent on a processor, in steps of 10 ms.
    #[cfg(target_os = "linux")]
    pub fn processor_time(&self, id: usize) -> Duration {
        let pid = self.pid(id).as_raw_nonzero();
        let stat = fs::read_to_string(format!("/proc/{pid}/stat")).expect("a running server");
        let fields = stat.rsplit(") ").next().expect("the fields").split(' ');
        let ticks = fields.skip(11).take(2).map(|it| it.parse::<u64>().expect("utime and stime"));
        Duration::from_millis(10 * ticks.sum::<u64>())
    }

    /// Reads a numeric field of `/proc/PID/status`.
    #[cfg(target_os = "linux")]
    fn proc_status(&self, id: usize, name: &str) -> usize {
        let pid = self.pid(id).as_raw_nonzero();
        let status = fs::read_to_string(format!("/proc/{pid}/status")).expect("a running server");
        let value = status.lines().find_map(|line| line.strip_prefix(name));
        let number = value.and_then(|text| text.split_whitespace().next()?.parse().ok());
        number.unwrap_or_else(|| panic!("no number for {name} in {status}"))
    }

    pub fn signal(&self, id: usize, signal: Signal) {
        kill_process(self.pid(id), signal).expect("signal the child");
    }

    /// Sends SIGKILL and waits for the exit.
    pub fn kill(&self, id: usize) {
        self.signal(id, Signal::KILL);
        self.wait_exit(id, Duration::from_secs(10));
    }

    /// Sends SIGSTOP and waits until all threads have stopped, which takes some milliseconds on a
    /// busy machine.
    pub fn pause(&self, id: usize) {
        self.signal(id, Signal::STOP);
        let stopped = waitid(WaitId::Pid(self.pid(id)), WaitIdOptions::STOPPED);
        stopped.expect("wait for the child");
        self.servers()[id - 1].is_paused = true;
    }

    pub fn resume(&self, id: usize) {
        self.signal(id, Signal::CONT);
        self.servers()[id - 1].is_paused = false;
    }

    pub fn restart(&self, id: usize) {
        self.kill(id);
        self.serve(id);
    }

    pub fn wait_exit(&self, id: usize, within: Duration) -> ExitStatus {
        wait_for(&format!("server {id} exits"), within, || self.exited(id))
    }

    /// The exit status, if the server has exited. It can then be started again.
    pub fn exited(&self, id: usize) -> Option<ExitStatus> {
        let mut servers = self.servers();
        let child = servers[id - 1].child.as_mut().expect("a started server");
        let status = child.try_wait().expect("wait for the child")?;
        servers[id - 1].child = None;
        Some(status)
    }

    pub fn log_text(&self, id: usize) -> String {
        fs::read_to_string(&self.servers()[id - 1].log).unwrap_or_default()
    }

    /// A server writes its log on a separate thread, so a line can appear after its effects.
    pub fn wait_for_log(&self, id: usize, words: &str) {
        wait_for(&format!("server {id} logs {words:?}"), LOG_TIMEOUT, || {
            self.log_text(id).contains(words).then_some(())
        });
    }

    /// Returns `None` if the server does not respond.
    pub fn status(&self, id: usize) -> Option<Status> {
        let address = self.address(id);
        let timeout = Duration::from_secs(2);
        let mut connection = Connection::try_open(&address, Protocol::Line, timeout).ok()?;
        connection.try_send("STATUS\n").ok()?;
        let reply = connection.try_reply().ok()?;
        let lines = reply.iter().filter_map(|line| line.strip_prefix('+').map(String::from));
        let lines: Vec<String> = lines.collect();
        let report = StatusReport::parse_lines(&lines).ok()?;
        let details = StatusDetails::parse_lines(&lines).ok()?;
        let voting_peers = report.peers.iter().filter(|peer| peer.votes).count();
        Some(Status {
            role: report.role.to_string(),
            term: report.term,
            commit: report.commit,
            applied: report.applied,
            durable_index: report.durable_index,
            first_index: report.first_index,
            snapshot: report.snapshot,
            voters: usize::from(report.votes) + voting_peers,
            committed_in_term: report.committed_in_term,
            is_settled: details.cluster_version == details.cluster_version_max
                && report.peers.iter().all(|peer| peer.state != PeerState::Down),
            is_healthy: details.health.as_deref() == Some("ok"),
            peers: report.peers,
        })
    }

    /// Waits for a leader that has committed an entry of its term. The highest term wins.
    pub fn leader(&self) -> usize {
        wait_for("a leader that has committed in its term", self.start_timeout(), || {
            let answers = self.running().into_iter().filter_map(|id| Some((id, self.status(id)?)));
            let leads = |s: &Status| s.role == "leader" && s.committed_in_term;
            answers.filter(|(_, s)| leads(s)).max_by_key(|(_, s)| s.term).map(|(id, _)| id)
        })
    }

    pub fn follower(&self) -> usize {
        let leader = self.leader();
        (1..=self.len()).find(|id| *id != leader).expect("more than one server")
    }

    pub fn client(&self, id: usize) -> Client {
        Client::new(vec![self.address(id)])
    }

    /// The total duration of the slow disk writes that the servers have logged.
    pub fn disk_stall_time(&self) -> Duration {
        let mut stall_ms = 0;
        for id in 1..=self.len() {
            let log = self.log_text(id);
            let lines = log.lines().filter(|line| line.contains("slow disk: "));
            let took = lines.filter_map(|line| line.split(" ms=").nth(1)?.split(' ').next());
            stall_ms += took.map(|ms| ms.parse::<u64>().expect("a number")).sum::<u64>();
        }
        Duration::from_millis(stall_ms)
    }

    /// Checks that no client waited for `limit` or longer. Disk stalls since `stalled_before` are
    /// added to the limit, because they are the machine's fault.
    pub fn pause_is_below(
        &self,
        limit: Duration,
        slowest: Duration,
        stalled_before: Duration,
    ) -> Result<(), String> {
        let stalled = self.disk_stall_time() - stalled_before;
        let message = format!("a pause of {slowest:?}, and disks stalled for {stalled:?}");
        if slowest < limit + stalled { Ok(()) } else { Err(message) }
    }

    /// Waits until all `keys` have expired on every server, without writing anything.
    pub fn assert_expired(&self, keys: &BTreeSet<String>) {
        for id in 1..=self.len() {
            let mut client = self.client(id);
            for key in keys {
                let line = format!("GET {key}");
                wait_for(&format!("{key} expires on server {id}"), LEADER_TIMEOUT, || {
                    (client.retry(&line) == "_").then_some(())
                });
            }
        }
    }

    /// Panics unless all servers have the same values for these keys.
    pub fn assert_servers_equal(&self, keys: &[String]) {
        let read = |id: usize| -> Vec<String> {
            let mut client = self.client(id);
            keys.iter().map(|key| client.retry(&format!("GET {key}"))).collect()
        };
        let first = read(1);
        for id in 2..=self.len() {
            assert_eq!(read(id), first, "servers 1 and {id} return different values for {keys:?}");
        }
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        let mut servers = self.servers();
        for server in servers.iter_mut() {
            Access::forget(&server.client_address);
            if let Some(child) = &mut server.child {
                // SIGKILL also ends a stopped process. An error means that it has already exited.
                let _ = child.kill();
                let _ = child.wait();
            }
        }
        if std::thread::panicking() {
            for (i, server) in servers.iter().enumerate() {
                let log = fs::read_to_string(&server.log).unwrap_or_default();
                let lines: Vec<&str> = log.lines().collect();
                let tail = lines[lines.len().saturating_sub(30)..].join("\n  ");
                eprintln!("--- the last lines of server {}:\n  {tail}", i + 1);
            }
        }
    }
}
