//! Adding, replacing and removing servers through the roster.

mod operator;
mod replacement;
mod versions;

use super::cluster::{Cluster, Setup, addresses};
use crate::config::naming::place;
use crate::kv::cluster::ClusterVersion;
use crate::kv::roster::{Record, State};
use crate::raft::types::ServerId;
use crate::server::gateway::{Level, Space};
use crate::server::{Admission, AdmissionError, AdmissionStep};

/// Longer than a server must be silent to be replaced, which is 60 ticks.
const SILENCE_TICKS: usize = 65;

/// The request of `serve --bootstrap`.
fn join(place: u32, directory: u64) -> Admission {
    let mut request = Admission::new(place);
    request.directory = Some(directory);
    request
}

/// The request of `member replace`.
fn replace(server: u32) -> Admission {
    let mut request = Admission::new(place(server));
    request.replaces = Some(ServerId(server));
    request
}

/// The request of `member add`.
fn add(place: u32, host: &str) -> Admission {
    let mut request = Admission::new(place);
    request.addresses = Some(addresses(host));
    request
}

fn cluster_of(size: u32) -> Cluster {
    cluster_at(size, ClusterVersion::LATEST)
}

fn cluster_at(size: u32, version: ClusterVersion) -> Cluster {
    let has_latency = true;
    let has_directories = true;
    Cluster::new(Setup { size, version, has_latency, has_directories, ..Setup::default() })
}

impl Cluster {
    /// Starts a server that supports the roster in a new directory.
    fn start_empty(&mut self, id: u32, directory: u64) {
        self.join(id, directory, ClusterVersion::LATEST);
    }

    fn set_disk(&mut self, id: u32, level: Level) {
        self.server(id).set_free_space(if level == Level::None { 0 } else { u64::MAX });
        self.server(id).set_space(Space { level, used_bytes: 9, limit_bytes: 10 });
    }

    fn voters(&mut self) -> Vec<u32> {
        self.leader().raft().membership().servers().map(|server| server.0).collect()
    }

    fn record(&mut self, place: u32) -> Record {
        self.leader().roster().get(place).expect("the place has a record").clone()
    }

    fn state(&mut self, place: u32) -> (u32, State) {
        let record = self.record(place);
        (record.server, record.state)
    }

    /// Polls the leader until it admits or refuses. A refusal must leave it exactly as it was.
    fn admit(&mut self, request: &Admission) -> Result<u32, AdmissionError> {
        let mut result = None;
        self.run_until("the admission ends", |cluster| {
            let before = cluster.leader().clone();
            result = match cluster.leader().admit(request.clone()) {
                Ok(AdmissionStep::Admitted(server)) => Some(Ok(server.0)),
                Ok(_) => None,
                Err(error) => {
                    assert!(*cluster.leader() == before, "{error}, but something has changed");
                    Some(Err(error))
                }
            };
            result.is_some()
        });
        result.expect("the admission has ended")
    }

    fn is_member(&mut self, id: u32) -> bool {
        let record = self.leader().roster().of_server(id);
        record.is_some_and(|it| it.state == State::Member) && self.voters().contains(&id)
    }

    fn await_member(&mut self, id: u32) {
        self.run_until("it becomes a member", |cluster| cluster.is_member(id));
    }

    fn transfer(&mut self, to: u32) {
        self.leader().transfer_leadership(Some(ServerId(to))).expect("it is ready");
        self.run_until("it leads", |cluster| cluster.leader_id() == Some(to));
    }
}
