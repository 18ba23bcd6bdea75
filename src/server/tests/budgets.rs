//! The budget of an entry and the limits on the state follow the smallest member.

use super::cluster::{Cluster, Host, Setup};
use super::support::{ALICE, execute, increment, write};
use crate::kv::budget::{EntryBudget, StateLimits};
use crate::kv::bytes::Bytes;
use crate::kv::cluster::ClusterVersion;
use crate::kv::request::{Command, Condition};
use crate::raft::SnapshotWork;
use crate::raft::types::ServerId;
use crate::server::LocalHandoff;
use crate::server::gateway::{Answer, Refusal, Slot};

fn budget(time_ms: u32, memory_mib: u64) -> EntryBudget {
    EntryBudget::new(time_ms, memory_mib << 20)
}

fn new_cluster() -> Cluster {
    Cluster::new(Setup { version: ClusterVersion::LATEST, has_latency: true, ..Setup::default() })
}

/// A cluster whose servers have declared different budgets. Server 1 leads.
fn settled() -> Cluster {
    let mut cluster = new_cluster();
    for (id, own) in (1..).zip([budget(1000, 256), budget(500, 128), budget(2000, 64)]) {
        cluster.server(id).set_own_budget(own);
    }
    cluster.run(30);
    cluster
}

fn in_force(cluster: &mut Cluster) -> EntryBudget {
    cluster.leader().cluster().entry_budget()
}

fn assert_stays(cluster: &mut Cluster, expected: EntryBudget, ticks: usize) {
    for _ in 0..ticks {
        cluster.run(1);
        if cluster.leader_id().is_some() {
            assert_eq!(in_force(cluster), expected);
        }
    }
}

#[test]
fn entries_get_the_least_time_and_the_least_memory() {
    let mut cluster = settled();
    assert_stays(&mut cluster, budget(500, 64), 30);
    for id in 1..=3 {
        assert_eq!(cluster.machine(id).cluster().entry_budget(), budget(500, 64));
    }
}

#[test]
fn once_the_budgets_are_recorded_nothing_is_sent_or_appended() {
    let mut cluster = settled();
    let last_index = cluster.leader().raft().log().last_index();
    cluster.run(200);
    assert_eq!(cluster.leader().raft().log().last_index(), last_index);
    let leader = cluster.leader();
    while !leader.has_messages(ServerId(2)) {
        leader.tick(2500);
    }
    let heartbeat = leader.take_outgoing(ServerId(2));
    assert!(!heartbeat.raft.is_empty() && heartbeat.gateway.is_empty(), "{heartbeat:?}");
}

#[test]
fn a_member_that_is_down_still_counts_for_a_new_leader() {
    let mut cluster = settled();
    cluster.stop(3);
    cluster.leader().transfer_leadership(Some(ServerId(2))).expect("it is ready");
    cluster.run_until("it leads", |it| it.leader_id() == Some(2));
    assert_stays(&mut cluster, budget(500, 64), 500);
}

#[test]
fn a_restart_changes_the_budget_in_either_direction_and_a_removal_raises_it() {
    let mut cluster = settled();
    for (own, expected) in [(budget(900, 32), budget(500, 32)), (budget(90, 300), budget(90, 128))]
    {
        cluster.stop(3);
        cluster.restart(3);
        cluster.server(3).set_own_budget(own);
        cluster.run_until("the budget changes", |it| in_force(it) == expected);
        assert_stays(&mut cluster, expected, 30);
    }
    cluster.leader().remove_server(ServerId(3)).expect("it is a voter");
    cluster.run_until("the budget rises", |it| in_force(it) == budget(500, 128));
}

#[test]
fn a_smaller_server_lowers_the_budget_before_it_votes() {
    let mut cluster = settled();
    cluster.join(4, 4, ClusterVersion::LATEST);
    cluster.server(4).set_own_budget(budget(1000, 20));
    cluster.leader().add_server(ServerId(4)).expect("no change is under way");
    cluster.run_until("it votes", |it| it.leader().raft().membership().contains(ServerId(4)));
    let promoted_at = cluster.leader().raft().log().membership_index().0;
    cluster.run_until("that is applied", |it| it.machine(1).applied_index() >= promoted_at);
    assert_eq!(in_force(&mut cluster), budget(500, 20));
}

#[test]
fn a_server_that_returns_votes_only_when_its_budget_is_recorded_again() {
    let mut cluster = settled();
    cluster.stalled.insert(3);
    cluster.leader().remove_server(ServerId(3)).expect("it is a voter");
    cluster.run_until("the budget rises", |it| in_force(it) == budget(500, 128));
    // The leader forgets the report that the server made at its start.
    cluster.stop(3);
    cluster.reconnect(3);
    cluster.leader().add_server(ServerId(3)).expect("no change is under way");
    cluster.run(50);
    // It has caught up, but the last record that it has applied is its old one.
    assert_eq!(in_force(&mut cluster), budget(500, 128));
    assert_eq!(cluster.leader().raft().learner(), Some(ServerId(3)));

    cluster.stalled.clear();
    cluster.run_until("it votes", |it| it.leader().raft().membership().contains(ServerId(3)));
    let promoted_at = cluster.leader().raft().log().membership_index().0;
    cluster.run_until("that is applied", |it| it.machine(1).applied_index() >= promoted_at);
    assert_eq!(in_force(&mut cluster), budget(500, 64));
}

fn submit_write(cluster: &mut Cluster, id: u32) {
    let slot = Slot(cluster.next_number());
    cluster.server(id).submit_requests([(ALICE, slot, increment())]);
    cluster.run(10);
}

#[test]
fn a_leader_that_has_not_loaded_its_snapshot_keeps_the_records_in_it() {
    const SNAPSHOT_BYTES: u64 = 10;
    let mut cluster = new_cluster();
    cluster.stalled.insert(2);
    for (id, memory_mib) in [(1, 256), (2, 128), (3, 64)] {
        cluster.server(id).set_own_budget(budget(1000, memory_mib));
    }
    cluster.run(30);
    cluster.stop(2);
    submit_write(&mut cluster, 1);
    let Host { server, machine, .. } = cluster.host(1);
    let mut handoff = LocalHandoff::default();
    server.request_snapshot();
    execute(server, machine, &mut handoff);
    let (snapshot, state) = handoff.frozen.expect("a snapshot was requested");
    server.snapshot_saved(snapshot, SNAPSHOT_BYTES);

    cluster.reconnect(2);
    cluster.run_until("it installs the snapshot", |cluster| {
        let server = cluster.server(2);
        match server.take_snapshot_work() {
            Some(SnapshotWork::Store { transfer, .. }) => {
                server.snapshot_stored(transfer, SNAPSHOT_BYTES);
                false
            }
            Some(SnapshotWork::Install { transfer, snapshot }) => {
                let membership = server.raft().membership().clone();
                server.snapshot_installed(transfer, snapshot, membership, SNAPSHOT_BYTES)
            }
            None => false,
        }
    });
    cluster.run(5);
    cluster.stop(3);
    cluster.leader().transfer_leadership(Some(ServerId(2))).expect("it is ready");
    cluster.run_until("it leads", |it| it.leader_id() == Some(2));
    submit_write(&mut cluster, 2);
    assert_eq!(cluster.machine(1).cluster().entry_budget(), budget(1000, 64));

    let waited_at = cluster.leader().raft().log().last_index();
    let Host { server, machine, .. } = cluster.host(2);
    execute(server, machine, &mut LocalHandoff { frozen: None, restored: vec![(snapshot, state)] });
    cluster.stalled.clear();
    assert_stays(&mut cluster, budget(1000, 64), 30);
    assert!(cluster.leader().raft().log().last_index() > waited_at, "the write is appended now");
}

/// As in a new or restored cluster that has started without it.
#[test]
fn a_voter_that_has_never_reported_does_not_limit_the_budget() {
    let mut cluster = new_cluster();
    cluster.stop(3);
    (1..=2).for_each(|id| cluster.server(id).set_own_budget(budget(1000, 256)));
    cluster.server(3).set_own_budget(budget(1000, 64));
    cluster.run(30);
    assert_eq!(in_force(&mut cluster), budget(1000, 256));
    cluster.reconnect(3);
    cluster.run_until("it has reported", |it| in_force(it) == budget(1000, 64));
}

fn declare(cluster: &mut Cluster, id: u32, store_bytes: u64) {
    cluster.server(id).set_own_budget(budget(1000, 256));
    let limits = StateLimits { store_bytes, once_bytes: u64::MAX, tombstone_bytes: u64::MAX };
    cluster.server(id).set_own_limits(limits);
}

fn store_limits(cluster: &mut Cluster) -> [u64; 3] {
    [1, 2, 3].map(|id| cluster.server(id).gateway().options().store_bytes_max)
}

#[test]
fn a_voter_that_has_never_reported_does_not_limit_the_store() {
    let mut cluster = new_cluster();
    cluster.stop(3);
    [(1, 9000), (2, 7000), (3, 5000)].into_iter().for_each(|it| declare(&mut cluster, it.0, it.1));
    cluster.run(30);
    assert_eq!(store_limits(&mut cluster), [7000, 7000, 5000]);
    cluster.reconnect(3);
    cluster.run_until("it has reported", |it| store_limits(it) == [5000; 3]);
}

/// Returns false if the leader refuses the command because the store is full.
fn is_admitted(cluster: &mut Cluster, command: Command) -> bool {
    let slot = Slot(cluster.next_number());
    cluster.leader().submit_requests([(ALICE, slot, write(command))]);
    cluster.run(10);
    match cluster.leader().drain_answers().pop().expect("it is answered").answer {
        Answer::Done(_) => true,
        Answer::Refused(Refusal::StoreFull { .. }) => false,
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_capped_store_refuses_growth_but_not_deletions_until_the_cap_ends() {
    let set = |key: &str| Command::set(Bytes::from(key), Bytes::from(&[0; 100]), Condition::Always);
    let mut cluster = new_cluster();
    (1..=3).for_each(|id| declare(&mut cluster, id, 1 << 30));
    cluster.run(30);
    assert!(is_admitted(&mut cluster, set("a")));

    cluster.leader().cap_store(true);
    for _ in 0..2 {
        assert!(!is_admitted(&mut cluster, set("b")), "the cap holds at once, and after ticks");
    }
    assert_eq!(store_limits(&mut cluster)[1..], [1 << 30; 2], "the cap is not replicated");
    cluster.leader().cap_store(false);
    assert!(is_admitted(&mut cluster, set("b")));

    cluster.leader().cap_store(true);
    assert!(cluster.leader().gateway().store_is_full());
    assert!(is_admitted(&mut cluster, Command::Delete { keys: vec![Bytes::from("a")] }));
    assert_eq!(cluster.machine(1).key_count(), 1);
}
