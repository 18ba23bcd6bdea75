//! Runs clusters of real processes. Each link between two servers goes through a proxy, which a
//! test can cut.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicU16, AtomicUsize, Ordering::SeqCst};
use std::sync::{Arc, LazyLock};
use std::time::{Duration, Instant};
use std::{fs, thread};

pub const SERVERS: [usize; 3] = [1, 2, 3];

/// The server, built as `run_cluster.sh` builds it.
pub static BINARY: LazyLock<PathBuf> = LazyLock::new(|| {
    let target = Path::new(env!("CARGO_TARGET_TMPDIR")).parent().expect("the target directory");
    let build = Command::new(env!("CARGO"))
        .args("build --quiet --package raft-mini --example mini --profile mini".split(' '))
        .arg("--target-dir")
        .arg(target)
        .status();
    assert!(build.expect("run cargo").success(), "the small server does not build");
    target.join("mini/examples/mini")
});

/// Polls until `probe` returns something.
pub fn wait_for<T>(what: &str, mut probe: impl FnMut() -> Option<T>) -> T {
    let start = Instant::now();
    loop {
        if let Some(found) = probe() {
            return found;
        }
        assert!(start.elapsed() < Duration::from_secs(60), "timed out waiting for {what}");
        thread::sleep(Duration::from_millis(10));
    }
}

/// A free port below those that the full server's tests use and those that the kernel picks for
/// outgoing connections. Either could otherwise take the port of a stopped server.
fn free_port() -> u16 {
    static NEXT: AtomicU16 = AtomicU16::new(0);
    let first = 8100 + (std::process::id() % 19) as u16 * 100;
    let mut ports = std::iter::repeat_with(|| first + NEXT.fetch_add(1, SeqCst));
    ports.find(|port| TcpStream::connect(("127.0.0.1", *port)).is_err()).expect("a free port")
}

pub struct Cluster {
    machine: &'static str,
    directory: PathBuf,
    pub client_ports: [u16; 3],
    pub peer_ports: [u16; 3],
    /// The port at which one server reaches another.
    links: [[u16; 3]; 3],
    /// The server whose messages the proxies drop, or 0.
    isolated: Arc<AtomicUsize>,
    processes: [Option<Child>; 3],
}

impl Cluster {
    pub fn start(machine: &'static str) -> Cluster {
        // A port that is free now may not be free after a long build.
        LazyLock::force(&BINARY);
        let client_ports = [(); 3].map(|()| free_port());
        let peer_ports = [(); 3].map(|()| free_port());
        let name = format!("mini-{}-{}", std::process::id(), client_ports[0]);
        // Other programs can stall a disk for longer than a request's deadline.
        let memory = Some(PathBuf::from("/dev/shm")).filter(|path| path.is_dir());
        let directory = memory.unwrap_or_else(std::env::temp_dir).join(name);
        fs::create_dir_all(&directory).expect("create the data directory");
        let isolated = Arc::new(AtomicUsize::new(0));
        let link = |from: usize, to: usize| match peer_ports[to - 1] {
            port if from == to => port,
            port => proxy(port, [from, to], isolated.clone()),
        };
        let links = SERVERS.map(|from| SERVERS.map(|to| link(from, to)));
        let processes = [None, None, None];
        let mut cluster =
            Cluster { machine, directory, client_ports, peer_ports, links, isolated, processes };
        for id in SERVERS {
            let mut command = cluster.command(id);
            cluster.spawn(id, command.arg("--init"));
        }
        cluster
    }

    pub fn log(&self, id: usize) -> PathBuf {
        self.directory.join(format!("{id}.log"))
    }

    /// The command for restarting a server.
    pub fn command(&self, id: usize) -> Command {
        let list = |ports: [u16; 3]| ports.map(|port| format!("127.0.0.1:{port}")).join(",");
        let mut command = Command::new(&*BINARY);
        command.args(["--id", &id.to_string(), "--machine", self.machine]);
        command.args(["--clients", &list(self.client_ports), "--peers", &list(self.links[id - 1])]);
        command.arg("--log").arg(self.log(id)).env("RUST_LOG", "error").stdin(Stdio::null());
        command
    }

    pub fn spawn(&mut self, id: usize, command: &mut Command) {
        let process = self.processes[id - 1].insert(command.spawn().expect("start a server"));
        wait_for("a server to listen", || {
            assert_eq!(process.try_wait().expect("wait"), None, "server {id} has exited");
            Client::connect(self.client_ports[id - 1])?.try_ask("STATUS")
        });
    }

    pub fn restart(&mut self, id: usize) {
        self.kill(id);
        self.spawn(id, &mut self.command(id));
    }

    /// `kill -9`.
    pub fn kill(&mut self, id: usize) {
        if let Some(mut process) = self.processes[id - 1].take() {
            process.kill().expect("kill");
            process.wait().expect("wait");
        }
    }

    pub fn process_id(&self, id: usize) -> u32 {
        self.processes[id - 1].as_ref().expect("the server runs").id()
    }

    /// Cuts one server off from the others, or with `None` heals the network.
    pub fn isolate(&self, id: Option<usize>) {
        self.isolated.store(id.unwrap_or(0), SeqCst);
    }

    pub fn client(&self, id: usize) -> Client {
        Client::connect(self.client_ports[id - 1]).expect("connect")
    }

    /// Sends a request to one server after another, until one does not refuse it. Returns that
    /// server and its reply.
    pub fn ask_leader(&self, request: &str) -> (usize, String) {
        let reachable = SERVERS.into_iter().filter(|id| *id != self.isolated.load(SeqCst));
        let mut servers = reachable.cycle();
        wait_for("a leader", || {
            let id = servers.next()?;
            let reply = Client::connect(self.client_ports[id - 1])?.ask(request);
            (!is_refusal(&reply)).then_some((id, reply))
        })
    }

    pub fn ask(&self, request: &str) -> String {
        self.ask_leader(request).1
    }

    /// A field of a server's STATUS.
    pub fn status(&self, id: usize, field: &str) -> String {
        let status = self.client(id).ask("STATUS");
        let value = status.lines().find_map(|line| line.strip_prefix(&format!("+{field}: ")));
        value.expect("the field is in STATUS").to_owned()
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        SERVERS.into_iter().for_each(|id| self.kill(id));
        let _ = fs::remove_dir_all(&self.directory);
    }
}

pub fn is_refusal(reply: &str) -> bool {
    ["-NOTLEADER", "-NOLEADER", "-TRYAGAIN"].iter().any(|code| reply.starts_with(code))
}

/// Forwards connections to `port`. While one of the link's `ends` is isolated, data is dropped and
/// the connection stays open, as in a real partition. Afterwards it is closed.
fn proxy(port: u16, ends: [usize; 2], isolated: Arc<AtomicUsize>) -> u16 {
    let listener = TcpListener::bind("127.0.0.1:0").expect("bind a proxy");
    let own_port = listener.local_addr().expect("its address").port();
    thread::spawn(move || {
        for mut from in listener.incoming().flatten() {
            let Ok(mut to) = TcpStream::connect(("127.0.0.1", port)) else { continue };
            let _maybe_reset = to.set_nodelay(true);
            let isolated = isolated.clone();
            thread::spawn(move || {
                let mut buffer = vec![0; 1 << 16];
                let mut has_dropped = false;
                while let Ok(length @ 1..) = from.read(&mut buffer) {
                    if ends.contains(&isolated.load(SeqCst)) {
                        has_dropped = true;
                    } else if has_dropped || to.write_all(&buffer[..length]).is_err() {
                        break;
                    }
                }
                let _ = to.shutdown(Shutdown::Both);
            });
        }
    });
    own_port
}

pub struct Client(pub BufReader<TcpStream>);

impl Client {
    pub fn connect(port: u16) -> Option<Client> {
        let stream = TcpStream::connect(("127.0.0.1", port)).ok()?;
        // On macOS this fails if the server has just been killed.
        stream.set_read_timeout(Some(Duration::from_secs(60))).ok()?;
        Some(Client(BufReader::new(stream)))
    }

    pub fn send(&mut self, request: &str) -> Option<()> {
        self.0.get_ref().write_all(format!("{request}\n").as_bytes()).ok()
    }

    /// The next reply, or `None` if the connection has ended.
    pub fn reply(&mut self) -> Option<String> {
        let mut reply = String::new();
        self.0.read_line(&mut reply).ok()?;
        for _ in 0..reply.strip_prefix('*').map_or(Ok(0), |count| count.trim().parse()).ok()? {
            self.0.read_line(&mut reply).ok()?;
        }
        reply.strip_suffix('\n').map(str::to_owned)
    }

    pub fn try_ask(&mut self, request: &str) -> Option<String> {
        self.send(request)?;
        self.reply()
    }

    pub fn ask(&mut self, request: &str) -> String {
        self.try_ask(request).expect("a reply")
    }
}
