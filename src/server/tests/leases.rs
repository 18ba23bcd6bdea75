//! Lease reads. The simulator's runs with leases cover drifting clocks.

use crate::config::limits::{LEASE_IDLE_MS, LEASE_MS, LEASE_WAIT_MS};
use crate::kv::cluster::{ClusterVersion, Control};
use crate::kv::request::encoding;
use crate::raft::message::{AppendEntries, HeartbeatSeq, Message, TimeoutNow};
use crate::raft::types::{Command, Entry, EntryId, HardState, Index, Payload, ServerId, Timestamp};
use crate::raft::{Recovered, Role};
use crate::server::Server;
use crate::server::apply::Task;
use crate::server::gateway::message::MessageBatch;
use crate::server::gateway::{ClientId, Slot};

use super::cluster::{Cluster, Host, Setup};
use super::support::*;

/// A cluster whose leader, server 1, has just appended a lease.
fn with_lease() -> Cluster {
    let mut cluster = Cluster::new(Setup { version: ClusterVersion::LATEST, ..Setup::default() });
    cluster.leader().enable_lease_reads();
    cluster.run(1);
    assert!(!reads_alone(&mut cluster, 0), "the first read finds no lease");
    cluster.run(1);
    assert_eq!(cluster.leader().drain_answers().len(), 1);
    cluster
}

/// Whether a read at server 1, `later_ms` after the last tick, is answered without any message.
fn reads_alone(cluster: &mut Cluster, later_ms: u64) -> bool {
    let client = ClientId(cluster.next_number());
    let now_ms = cluster.monotonic_ms(1);
    let Host { server, machine, .. } = cluster.host(1);
    server.set_time(now_ms + later_ms);
    server.submit_requests([(client, Slot(0), count())]);
    drain(server, machine);
    !server.drain_answers().is_empty()
}

fn take_snapshot(server: &mut Server) {
    server.request_snapshot();
    let [Task::Freeze(snapshot)] = server.take_apply_tasks(usize::MAX)[..] else {
        panic!("a snapshot")
    };
    server.snapshot_saved(snapshot, 100);
}

/// Ticks one server alone from `from_ms` on, and returns the time until it campaigns.
fn ms_until_campaign(server: &mut Server, from_ms: u64) -> u64 {
    let campaigns = |elapsed_ms: &u64| {
        server.tick(from_ms + elapsed_ms);
        !matches!(server.raft().role(), Role::Follower(_))
    };
    (10..2000).step_by(10).find(campaigns).expect("it campaigns")
}

#[test]
fn a_paused_leader_finds_that_its_lease_has_expired() {
    let mut cluster = with_lease();
    assert!(reads_alone(&mut cluster, LEASE_MS - 1));
    assert!(!reads_alone(&mut cluster, LEASE_MS));
}

#[test]
fn a_lease_is_renewed_without_gaps_until_reads_cease() {
    let mut cluster = with_lease();
    for _ in 0..100 {
        assert!(reads_alone(&mut cluster, 0));
        cluster.run(1);
    }
    cluster.run((LEASE_IDLE_MS + LEASE_MS) as usize / 10);
    assert!(!reads_alone(&mut cluster, 0));
}

/// The follower does not take leases itself.
#[test]
fn a_follower_waits_for_the_lease_when_the_connection_closes_or_it_is_told_to_campaign() {
    let mut cluster = with_lease();
    let now_ms = cluster.monotonic_ms(2);
    let follower = cluster.server(2);
    let raft = vec![Message::TimeoutNow(TimeoutNow { term: follower.raft().current_term() })];
    follower.receive(ServerId(1), MessageBatch { raft, gateway: Vec::new() });
    cluster.stop(1);
    let waited_ms = ms_until_campaign(cluster.server(2), now_ms);
    assert!((LEASE_WAIT_MS..LEASE_WAIT_MS + 40).contains(&waited_ms), "{waited_ms}");
}

#[test]
fn a_transfer_ends_the_lease_and_does_not_wait_for_it() {
    let mut cluster = with_lease();
    cluster.leader().transfer_leadership(Some(ServerId(2))).expect("it is ready");
    assert!(!reads_alone(&mut cluster, 0));
    cluster.settle();
    assert!(cluster.server(2).raft().is_leader());
}

#[test]
fn a_snapshot_that_covers_a_lease_ends_it() {
    let mut cluster = with_lease();
    assert!(reads_alone(&mut cluster, 0));
    take_snapshot(cluster.leader());
    assert!(!reads_alone(&mut cluster, 1));
}

/// A follower that starts from the leader's snapshot. Its election timeout is shorter than a lease.
fn restarted(knows_of_lease: bool) -> (Server, ServerId) {
    let mut cluster = with_lease();
    take_snapshot(cluster.leader());
    let Host { server, machine, .. } = cluster.host(1);
    let recovered = Recovered {
        hard_state: HardState { current_term: server.raft().current_term(), voted_for: None },
        snapshot: server.raft().snapshots().newest(),
        ..Recovered::default()
    };
    let mut restarted = server_with(ServerId(2), 3, recovered);
    if knows_of_lease {
        restarted.observe_cluster(machine.cluster());
    }
    restarted.set_time(5000);
    (restarted, ServerId(1))
}

#[test]
fn a_restarted_server_waits_for_a_lease_that_its_snapshot_may_hide() {
    assert!(ms_until_campaign(&mut restarted(false).0, 5000) < LEASE_MS);
    assert!(ms_until_campaign(&mut restarted(true).0, 5000) >= LEASE_WAIT_MS);
}

#[test]
fn the_end_of_an_earlier_lease_does_not_end_the_wait_after_a_restart() {
    let (mut server, leader) = restarted(true);
    let term = server.raft().current_term();
    let payload = Payload::Command(Command(encoding::encode_control(&Control::EndLease)));
    let repeated = AppendEntries {
        term,
        prev: EntryId::new(term, Index(1)),
        entries: vec![Entry { id: EntryId::new(term, Index(2)), timestamp: Timestamp(1), payload }],
        leader_commit: Index::ZERO,
        heartbeat_seq: HeartbeatSeq(0),
    };
    let raft = vec![Message::AppendEntries(repeated)];
    server.receive(leader, MessageBatch { raft, gateway: Vec::new() });
    assert!(ms_until_campaign(&mut server, 5000) >= LEASE_WAIT_MS);
}
