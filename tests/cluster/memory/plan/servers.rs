//! Real servers, each under a cap of its own, which fail the test as soon as one of them dies.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;
use std::{env, fs, io, thread};

use tempfile::TempDir;

use super::MIB;
use super::cap::Cap;
use super::client::{Client, Outcome, Reply, Request, request};
use crate::support::{Cluster, fast_paths, free_ports, info_number, wait_for};

/// Enough to replay a log of slow entries, or to install the largest snapshot, on a busy machine.
pub const TIMEOUT: Duration = Duration::from_secs(120);

const SAMPLE_INTERVAL: Duration = Duration::from_millis(100);

/// A process closes its sockets a moment before its parent can see that it has exited.
const EXIT_DELAY: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    Down,
    Paused,
    Running,
}

pub struct Servers {
    /// Declared before `caps`, so that the processes end first.
    pub cluster: Cluster,
    caps: Vec<Cap>,
    pub cap_bytes: usize,
    states: Mutex<Vec<State>>,
    /// Each server's latest `INFO memory`.
    samples: Vec<Arc<Mutex<String>>>,
}

impl Servers {
    /// Starts servers with these additional sections in cluster.toml.
    pub fn start(count: usize, cap_mib: usize, sections: &[(&str, &str)]) -> Servers {
        let cluster = prepare(count);
        sections.iter().for_each(|(section, settings)| cluster.set(section, settings));
        let cap_bytes = cap_mib * MIB;
        let servers = Servers {
            caps: (0..count).map(|_| Cap::new(cap_bytes)).collect(),
            cap_bytes,
            states: Mutex::new(vec![State::Down; count]),
            samples: cluster.addresses().into_iter().map(start_sampling).collect(),
            cluster,
        };
        (1..=count).for_each(|id| servers.cluster.init(id));
        (1..=count).for_each(|id| servers.serve(id));
        for id in 1..=count {
            let is_settled = || servers.cluster.status(id).filter(|it| it.is_settled);
            servers.wait_for("the cluster has formed", is_settled);
            let store_bytes = servers.call(id, "CONFIG GET maxmemory").items()[1].number();
            let expected_bytes = if cap_mib < 2048 { cap_bytes / 3 } else { cap_bytes / 2 };
            assert!(
                store_bytes.abs_diff(expected_bytes) < MIB
                    || sections.iter().any(|it| it.1.contains("store_bytes")),
                "the store of server {id} has {store_bytes} bytes, not {expected_bytes}"
            );
        }
        servers.call(1, "DEL nothing");
        servers
    }

    pub fn serve(&self, id: usize) {
        self.serve_after(id, "true");
    }

    /// Like `serve`, but runs the shell command `first` before it.
    pub fn serve_after(&self, id: usize, first: &str) {
        self.cluster.serve_after(id, &format!("{}; {first}", self.caps[id - 1].shell_command()));
        lock(&self.states)[id - 1] = State::Running;
    }

    pub fn kill(&self, id: usize) {
        self.assert_alive();
        lock(&self.states)[id - 1] = State::Down;
        self.cluster.kill(id);
    }

    pub fn pause(&self, id: usize) {
        self.assert_alive();
        lock(&self.states)[id - 1] = State::Paused;
        self.cluster.pause(id);
    }

    /// Undoes `kill` or `pause`, and waits until the server answers.
    pub fn bring_back(&self, id: usize) {
        let state = std::mem::replace(&mut lock(&self.states)[id - 1], State::Running);
        match state {
            State::Paused => self.cluster.resume(id),
            _ => self.serve(id),
        }
        self.wait_for("the server answers", || self.cluster.status(id));
    }

    /// Kills and restarts all servers, and checks that each applies its whole log again.
    pub fn assert_survive_a_restart(&self) {
        let ids = 1..=self.cluster.len();
        // A full store accepts a deletion. The reads wait until each server has applied it.
        self.call(self.leader(), "DEL nothing");
        ids.clone().for_each(|id| drop(self.call(id, "DBSIZE")));
        let commit = self.wait_for("a status", || self.cluster.status(self.leader())).commit;
        ids.clone().for_each(|id| self.kill(id));
        ids.clone().for_each(|id| self.serve(id));
        for id in ids {
            let has_replayed = || self.cluster.status(id).filter(|it| it.applied > commit);
            self.wait_for(&format!("server {id} replays its log"), has_replayed);
            self.call(id, "DBSIZE");
        }
        self.assert_alive();
    }

    pub fn running(&self) -> Vec<usize> {
        let states = lock(&self.states);
        (1..=states.len()).filter(|id| states[id - 1] == State::Running).collect()
    }

    pub fn leader(&self) -> usize {
        let leads = |id: &usize| self.cluster.status(*id).is_some_and(|it| it.role == "leader");
        self.wait_for("a leader", || self.running().into_iter().find(leads))
    }

    pub fn assert_alive(&self) {
        let mut states = lock(&self.states);
        for (id, state) in (1..).zip(states.iter_mut()).filter(|(_, it)| **it != State::Down) {
            if let Some(status) = self.cluster.exited(id) {
                *state = State::Down;
                panic!("server {id} has died: {status}");
            }
        }
    }

    pub fn wait_for<T>(&self, what: &str, mut poll: impl FnMut() -> Option<T>) -> T {
        wait_for(what, TIMEOUT, || {
            self.assert_alive();
            poll()
        })
    }

    /// Fails the test if a client has got no answer. If a server has died, the failure says that.
    pub fn answered<T>(&self, id: usize, result: io::Result<T>) -> T {
        result.unwrap_or_else(|error| {
            thread::sleep(EXIT_DELAY);
            self.assert_alive();
            panic!("server {id} has neither answered nor refused a request: {error}")
        })
    }

    pub fn connect(&self, id: usize) -> Client {
        self.answered(id, Client::open(&self.cluster.address(id)))
    }

    /// Sends a request on a new connection until it is not refused.
    pub fn call(&self, id: usize, text: &str) -> Reply {
        self.wait_for(&format!("{text} is done"), || {
            let reply = self.answered(id, self.connect(id).call(&request(text)));
            match reply.outcome() {
                Outcome::Done => Some(reply),
                Outcome::Refused(_) => None,
                Outcome::Invalid(error) => panic!("{text}: {error}"),
            }
        })
    }

    /// Sends the requests on a new connection, and returns the first outcome that is not `Done`.
    pub fn pipeline(&self, id: usize, requests: Vec<Request>) -> Outcome {
        let count = requests.len();
        let outcomes = self.answered(id, self.connect(id).pipeline(requests.into_iter(), count));
        outcomes.into_iter().find(|it| *it != Outcome::Done).unwrap_or(Outcome::Done)
    }

    pub fn installed_snapshots(&self, id: usize) -> usize {
        self.cluster.log_text(id).matches("installed snapshot=").count()
    }

    /// A number in `INFO`.
    pub fn info(&self, id: usize, name: &str) -> usize {
        info_number(&self.call(id, "INFO").text(), name)
    }
}

impl Drop for Servers {
    fn drop(&mut self) {
        if !thread::panicking() {
            return;
        }
        for (id, (cap, sample)) in (1..).zip(self.caps.iter().zip(&self.samples)) {
            let sample = lock(sample).replace("\r\n", "\n  ");
            let cap = format!("{} MiB by {}", self.cap_bytes / MIB, cap.describe());
            eprintln!("--- the last INFO memory of server {id}, capped at {cap}:\n  {sample}");
        }
    }
}

/// The `[tuning]` for this many polling threads, unless the environment has chosen the threads.
pub fn client_threads(count: usize) -> Option<String> {
    let is_free = fast_paths() && env::var_os("RAFT_TEST_CLIENT_THREADS").is_none();
    is_free.then(|| format!("client_threads = {count}"))
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

fn prepare(count: usize) -> Cluster {
    // Files in /dev/shm, and in a /tmp that is in memory, would count toward a cgroup's limit.
    let on_disk = env!("CARGO_TARGET_TMPDIR");
    fs::create_dir_all(on_disk).expect("a writable directory");
    // Servers with the same host would divide each cgroup's limit among them.
    let place = |id: usize| {
        let ports = free_ports(2);
        (format!("127.0.0.{id}:{}", ports[0]), format!("127.0.0.{id}:{}", ports[1]), None)
    };
    let directory = TempDir::new_in(on_disk).expect("a temporary directory");
    let cluster = Cluster::prepare_in(directory, (1..=count).map(place).collect());
    cluster.set("raft", "election_ms = [1500, 2500]");
    cluster.enable_http();
    cluster
}

/// The thread ends when the result is dropped.
fn start_sampling(address: String) -> Arc<Mutex<String>> {
    let sample = Arc::new(Mutex::new(String::new()));
    let shared: Weak<Mutex<String>> = Arc::downgrade(&sample);
    thread::spawn(move || {
        while let Some(sample) = shared.upgrade() {
            let reply = Client::open(&address).and_then(|mut it| it.call(&request("INFO memory")));
            if let Ok(reply @ Reply::Text(_)) = reply {
                *lock(&sample) = reply.text();
            }
            drop(sample);
            thread::sleep(SAMPLE_INTERVAL);
        }
    });
    sample
}
