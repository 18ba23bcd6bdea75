//! Chooses which of the server's two client drivers a test exercises.
//!
//! A server gives each connection its own threads while at most 8 are open, and one polling thread
//! serves them above that. Without fast paths there is no polling thread, and both choices behave
//! alike.

use super::{Cluster, Connection, REPLY_TIMEOUT, fast_paths, wait_for};

/// More than the 8 connections that a server serves with blocking threads.
const IDLE_CONNECTIONS: usize = 12;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Driver {
    Blocking,
    Polling,
}

impl Driver {
    /// Makes all servers use this driver for new connections, until the result is dropped.
    #[must_use]
    pub fn select(self, cluster: &Cluster) -> Vec<Connection> {
        if self == Driver::Blocking {
            return Vec::new();
        }
        let mut idle = Vec::new();
        for id in 1..=cluster.len() {
            idle.extend(open_idle_connections(cluster, id));
            wait_until_all_are_polled(cluster, id);
        }
        idle
    }
}

/// Opens enough connections that every other one moves to the polling thread at its next request.
pub fn open_idle_connections(cluster: &Cluster, id: usize) -> Vec<Connection> {
    let address = cluster.address(id);
    let mut idle: Vec<_> = (0..IDLE_CONNECTIONS).map(|_| Connection::open(&address)).collect();
    // The first pass ensures that all are accepted, and the second moves the earliest ones.
    for _ in 0..2 {
        idle.iter_mut().for_each(|connection| assert_eq!(connection.call("PING"), "+PONG"));
    }
    idle
}

/// Waits until no client has a reader thread. Checks nothing without `/proc` or fast paths.
pub fn wait_until_all_are_polled(cluster: &Cluster, id: usize) {
    if cfg!(target_os = "linux") && fast_paths() {
        wait_for("all connections are polled", REPLY_TIMEOUT, || {
            (reader_threads(cluster, id) == Some(0)).then_some(())
        });
    }
}

/// The number of threads named `client-ID`, or `None` without `/proc`.
pub fn reader_threads(cluster: &Cluster, id: usize) -> Option<usize> {
    let names = thread_names(cluster, id)?.into_iter();
    let is_reader =
        |name: &String| name.strip_prefix("client-").is_some_and(|id| id.parse::<u64>().is_ok());
    Some(names.filter(is_reader).count())
}

/// The names of a server's threads, cut to 15 bytes, or `None` without `/proc`.
pub fn thread_names(cluster: &Cluster, id: usize) -> Option<Vec<String>> {
    let pid = cluster.pid(id).as_raw_nonzero();
    let tasks = std::fs::read_dir(format!("/proc/{pid}/task")).ok()?;
    let names = tasks.flatten().flat_map(|task| std::fs::read_to_string(task.path().join("comm")));
    Some(names.map(|name| name.trim_end().to_owned()).collect())
}
