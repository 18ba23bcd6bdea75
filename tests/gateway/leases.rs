//! Lease reads. The simulator's runs with leases cover drifting clocks.

use raft_server::gateway::{ClientId, Slot};
use raft_server::kv::cluster::{ClusterVersion, Control};
use raft_server::kv::encoding;
use raft_server::limits::{LEASE_IDLE_MS, LEASE_MS, LEASE_WAIT_MS};
use raft_server::raft::message::{AppendEntries, HeartbeatSeq, Message, TimeoutNow};
use raft_server::raft::types::{
    Command, Entry, EntryId, HardState, Index, Payload, ServerId, Timestamp,
};
use raft_server::raft::{ConnectionId, Recovered, Role};
use raft_server::server::{Messages, Server, Task};

use crate::cluster::{Cluster, exchange};
use crate::support::*;

fn id(at: usize) -> ServerId {
    ServerId(at as u32 + 1)
}

/// A cluster whose leader, at the returned position, has just appended a lease.
fn with_lease() -> (Cluster, usize) {
    let mut cluster = Cluster::losing(usize::MAX);
    let leader = cluster.servers.iter().position(|(it, _)| it.raft().is_leader()).expect("leader");
    for (server, _) in &mut cluster.servers {
        server.support_version(ClusterVersion::V6);
        for peer in (0..3).map(id).filter(|peer| *peer != server.raft().id()).collect::<Vec<_>>() {
            server.report_version(peer, ClusterVersion::V6);
            server.connected(peer, ConnectionId(1));
        }
    }
    cluster.servers[leader].0.enable_lease_reads();
    cluster.tick();
    assert!(!reads_alone(&mut cluster, leader, 0), "the first read finds no lease");
    cluster.submitted.insert((leader, ClientId(cluster.ticks << 16)), cluster.ticks);
    cluster.tick();
    (cluster, leader)
}

/// Whether a read, `later_ms` after the last tick, is answered without any message.
fn reads_alone(cluster: &mut Cluster, at: usize, later_ms: u64) -> bool {
    let (server, machine) = &mut cluster.servers[at];
    server.set_time(10 * cluster.ticks + later_ms);
    server.submit([(ClientId(cluster.ticks << 16 | later_ms), Slot(0), count())]);
    drain(server, machine);
    !server.take_answers().is_empty()
}

fn take_snapshot(cluster: &mut Cluster, at: usize) {
    let (server, _) = &mut cluster.servers[at];
    server.request_snapshot();
    let [Task::Freeze(snapshot)] = server.take_tasks(usize::MAX)[..] else { panic!("a snapshot") };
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
    let (mut cluster, leader) = with_lease();
    assert!(reads_alone(&mut cluster, leader, LEASE_MS - 1));
    assert!(!reads_alone(&mut cluster, leader, LEASE_MS));
}

#[test]
fn a_lease_is_renewed_without_gaps_until_reads_cease() {
    let (mut cluster, leader) = with_lease();
    for _ in 0..100 {
        assert!(reads_alone(&mut cluster, leader, 0));
        cluster.tick();
    }
    (0..LEASE_IDLE_MS / 10 + LEASE_MS / 10).for_each(|_| cluster.tick());
    assert!(!reads_alone(&mut cluster, leader, 0));
}

/// The follower does not take leases itself.
#[test]
fn a_follower_waits_for_the_lease_when_the_connection_closes_or_it_is_told_to_campaign() {
    let (mut cluster, leader) = with_lease();
    let (follower, _) = &mut cluster.servers[(leader + 1) % 3];
    let raft = vec![Message::TimeoutNow(TimeoutNow { term: follower.raft().current_term() })];
    follower.step(id(leader), Messages { raft, gateway: Vec::new() });
    follower.disconnected(id(leader), ConnectionId(1));
    let waited_ms = ms_until_campaign(follower, 10 * cluster.ticks);
    assert!((LEASE_WAIT_MS..LEASE_WAIT_MS + 40).contains(&waited_ms), "{waited_ms}");
}

#[test]
fn a_transfer_ends_the_lease_and_does_not_wait_for_it() {
    let (mut cluster, leader) = with_lease();
    let successor = (leader + 1) % 3;
    cluster.servers[leader].0.transfer_leadership(Some(id(successor))).expect("it is ready");
    assert!(!reads_alone(&mut cluster, leader, 0));
    while exchange(&mut cluster, &|_, _| false) {}
    assert!(cluster.servers[successor].0.raft().is_leader());
}

#[test]
fn a_snapshot_that_covers_a_lease_ends_it() {
    let (mut cluster, leader) = with_lease();
    assert!(reads_alone(&mut cluster, leader, 0));
    take_snapshot(&mut cluster, leader);
    assert!(!reads_alone(&mut cluster, leader, 1));
}

/// A follower that starts from the leader's snapshot. Its election timeout is shorter than a lease.
fn restarted(knows_of_lease: bool) -> (Server, ServerId) {
    let (mut cluster, leader) = with_lease();
    take_snapshot(&mut cluster, leader);
    let (server, machine) = &cluster.servers[leader];
    let recovered = Recovered {
        hard_state: HardState { current_term: server.raft().current_term(), voted_for: None },
        snapshot: server.raft().snapshots().newest(),
        ..Recovered::default()
    };
    let mut restarted = server_with(id((leader + 1) % 3), 3, recovered);
    if knows_of_lease {
        restarted.observe_cluster(machine.cluster());
    }
    restarted.set_time(5000);
    (restarted, id(leader))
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
        entries: vec![Entry { id: EntryId::new(term, Index(2)), stamp: Timestamp(1), payload }],
        leader_commit: Index::ZERO,
        round: HeartbeatSeq(0),
    };
    let raft = vec![Message::AppendEntries(repeated)];
    server.step(leader, Messages { raft, gateway: Vec::new() });
    assert!(ms_until_campaign(&mut server, 5000) >= LEASE_WAIT_MS);
}
