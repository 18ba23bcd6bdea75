//! A cluster whose servers each run the released binary or the one under test.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::atomic::Ordering;
use std::time::Duration;

use rustix::process::Signal;
use serde_json::Value;

use super::counter::Counter;
use crate::support::{BINARY, Cluster, finish, output_within, succeed, text, tool, wait_for};

/// Generous, because the released binary is barely optimized and the cluster is under load.
pub const TIMEOUT: Duration = Duration::from_secs(60);

/// The initial members. `cluster.toml` also names [`JOINER`].
pub const MEMBERS: [usize; 3] = [1, 2, 3];
pub const JOINER: usize = 4;

#[derive(Clone, Copy, Debug)]
pub enum Build {
    Old,
    New,
}

pub struct MixedCluster {
    pub cluster: Cluster,
    pub counter: Counter,
    old_binary: PathBuf,
}

impl MixedCluster {
    /// Initializes the members with the old binary. They compact their logs several times a second.
    pub fn prepare(old_binary: PathBuf) -> MixedCluster {
        let cluster = Cluster::prepare(JOINER);
        let often = "segment_bytes = 65536\nsnapshot_entries = 200\nlog_tail_bytes = 16384";
        cluster.set("storage", often);
        let mixed = MixedCluster { cluster, counter: Counter::default(), old_binary };
        mixed.cluster.list_servers(MEMBERS);
        MEMBERS.into_iter().for_each(|id| mixed.init_old(id, &[]));
        mixed.cluster.list_servers(1..=JOINER);
        mixed
    }

    pub fn start(old_binary: PathBuf) -> MixedCluster {
        let mixed = MixedCluster::prepare(old_binary);
        MEMBERS.into_iter().for_each(|id| mixed.serve(id, Build::Old));
        mixed.wait_until("the old version", &MEMBERS, || {
            MEMBERS.iter().all(|id| mixed.number(*id, "cluster_version") == 9)
        });
        mixed
    }

    pub fn member_addresses(&self) -> Vec<String> {
        MEMBERS.map(|id| self.cluster.address(id)).to_vec()
    }

    pub fn command(&self, verb: &str, id: usize, build: Build) -> Command {
        let mut command = match build {
            Build::Old => Command::new(&self.old_binary),
            Build::New => Command::new(BINARY),
        };
        command.args(self.cluster.command(verb, id, &self.cluster.data(id)).get_args());
        command.stdin(Stdio::null());
        command
    }

    pub fn init_old(&self, id: usize, options: &[&str]) {
        let mut command = self.command("init", id, Build::Old);
        command.args(options);
        let output = output_within(command, TIMEOUT);
        assert!(output.status.success(), "init {id}: {}", text(&output));
    }

    pub fn serve(&self, id: usize, build: Build) {
        println!("server {id} starts: {build:?}");
        self.cluster.spawn(id, self.command("serve", id, build));
        self.wait_until(&format!("server {id} answers"), &[id], || self.status(id).is_object());
    }

    /// Stops a server, which must have been running until now.
    pub fn stop(&self, id: usize) {
        self.assert_running(&[id]);
        self.cluster.signal(id, Signal::TERM);
        assert_eq!(self.cluster.wait_exit(id, TIMEOUT).code(), Some(0), "server {id}");
    }

    /// Restarts a member as the manual says.
    pub fn restart(&self, id: usize, build: Build) {
        self.stop(id);
        self.serve(id, build);
        self.wait_until_ready();
    }

    pub fn wait_until_ready(&self) {
        succeed(tool(&["status", "--wait-ready", "50"]).args(self.member_addresses()));
        self.wait_for_progress(&MEMBERS);
    }

    /// Kills member `id`, and restarts it once `leader` has compacted the entries that it needs.
    pub fn restart_from_snapshot(&self, id: usize, build: Build, leader: usize) {
        let installs = || self.cluster.log_text(id).matches("installed snapshot=").count();
        let sends = || self.cluster.log_text(leader).matches("sends snapshot=").count();
        // An election may intervene, after which another server sends the snapshot.
        wait_for(&format!("server {leader} sends server {id} a snapshot"), 3 * TIMEOUT, || {
            self.make_leader(leader);
            self.assert_running(&[id]);
            self.cluster.kill(id);
            let installed = installs();
            let sent = sends();
            self.wait_for_compaction(leader);
            self.serve(id, build);
            self.wait_until_ready();
            (installs() > installed && sends() > sent).then_some(())
        });
    }

    /// Waits until server `id` has compacted every entry that is in its log now.
    pub fn wait_for_compaction(&self, id: usize) {
        let last_index = self.number(id, "last_index");
        self.wait_until("a compaction", &[id], || self.number(id, "first_index") > last_index + 1);
    }

    /// Transfers the leadership to `id`, and lets it serve the load for a while.
    pub fn make_leader(&self, id: usize) {
        self.wait_until(&format!("server {id} leads"), &[id], || {
            let leader = self.cluster.leader();
            if leader != id {
                self.cluster.client(leader).request(&format!("RAFT TRANSFER {id}"));
            }
            leader == id
        });
        self.wait_for_progress(&[id]);
    }

    /// Waits until more increments have been acknowledged and pushed by FEED.
    pub fn wait_for_progress(&self, running: &[usize]) {
        let Counter { acknowledged, pushed, .. } = &self.counter;
        let target = acknowledged.load(Ordering::Relaxed) + 20;
        self.wait_until("the count rises", running, || {
            [acknowledged, pushed].iter().all(|count| count.load(Ordering::Relaxed) >= target)
        });
    }

    /// Waits for a condition, and fails at once if one of the `running` servers exits.
    pub fn wait_until(&self, what: &str, running: &[usize], mut holds: impl FnMut() -> bool) {
        wait_for(what, TIMEOUT, || {
            self.assert_running(running);
            holds().then_some(())
        });
    }

    pub fn assert_running(&self, servers: &[usize]) {
        for &id in servers {
            assert_eq!(self.cluster.exited(id), None, "server {id} has exited");
        }
    }

    /// What `raft-server status --json` prints for a server; null if it does not answer.
    pub fn status(&self, id: usize) -> Value {
        let output = finish(&mut tool(&["status", &self.cluster.address(id), "--json"]));
        let json: Value = serde_json::from_slice(&output.stdout).unwrap_or_default();
        let json = json.get(0).unwrap_or(&json);
        if json["role"].is_string() { json.clone() } else { Value::Null }
    }

    /// A numeric field of a running server's status.
    pub fn number(&self, id: usize, field: &str) -> u64 {
        wait_for(&format!("{field} of server {id}"), TIMEOUT, || self.status(id)[field].as_u64())
    }

    /// What `raft-server status` prints for the members.
    pub fn status_table(&self) -> String {
        text(&finish(tool(&["status"]).args(self.member_addresses())))
    }
}

/// The content of every file under `directory`, except the lock file, which holds a process id.
pub fn files_in(directory: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut files = BTreeMap::new();
    for entry in fs::read_dir(directory).expect("list the directory") {
        let path = entry.expect("a directory entry").path();
        if path.is_dir() {
            files.extend(files_in(&path));
        } else if !path.ends_with("LOCK") {
            files.insert(path.clone(), fs::read(path).expect("read the file"));
        }
    }
    files
}
