//! Log time: timestamps, and entries that carry only a timestamp.

use crate::kv::StateMachine;
use crate::kv::cluster::ClusterVersion;
use crate::raft::types::{self, Index, ServerId, SnapshotId, Term, Timestamp};
use crate::raft::{self, ConnectionId, Recovered};
use crate::server::executed::Executed;
use crate::server::gateway::message::MessageBatch;
use crate::server::gateway::{ClientId, Level, Slot};
use crate::server::{Server, StoreStats};

use super::cluster::{Cluster, Setup};
use super::support::*;

fn report(server: &mut Server, store: StoreStats) {
    let applied = Some((server.executed_index(), store));
    server.report_executed(Executed { applied, ..Executed::default() });
}

/// S63: timestamps in the log decide expiry. An idle leader appends one when a key is due, at most
/// every 100 ms.
#[test]
fn a_leader_appends_a_timestamp_when_a_key_is_due() {
    let (mut leader, mut machine) = single_leader();
    leader.init_log_time(5_000_000); // too late: the log is not empty
    let start = leader.raft().log().last_index();
    leader.tick(1000);
    let next_deadline = Some(Timestamp(1_150));
    report(&mut leader, StoreStats { next_deadline, ..StoreStats::default() });
    leader.tick(1140);
    assert_eq!(leader.raft().log().last_index(), start, "nothing is due");
    leader.tick(1150);
    assert_eq!(leader.raft().log().last_index(), start.next());
    assert_eq!(leader.raft().last_timestamp(), Timestamp(1150));
    let tasks = leader.take_apply_tasks(usize::MAX);
    assert_eq!(tasks, [], "it is not durable yet");
    leader.tick(1240);
    assert_eq!(leader.raft().log().last_index(), start.next(), "the last one is 90 ms old");
    leader.tick(1250);
    assert_eq!(leader.raft().log().last_index(), Index(start.0 + 2));
    drain(&mut leader, &mut machine);
    assert_eq!(machine.clock_ms(), 1250);
    report(&mut leader, StoreStats::default());
    leader.tick(9000);
    assert_eq!(leader.raft().log().last_index(), Index(start.0 + 2), "no key is due");
    assert_eq!(leader.log_time(), Timestamp(9000));
}

#[test]
fn readers_speed_up_the_expiry_of_keys() {
    let (mut leader, mut machine) = single_leader();
    let start = leader.raft().log().last_index();
    for tick in 1..=100 {
        let next_deadline = Some(Timestamp(leader.raft().last_timestamp().0 + 1));
        report(&mut leader, StoreStats { next_deadline, ..StoreStats::default() });
        leader.time.has_readers_until_ms = u64::MAX;
        leader.tick(tick * 10);
        drain(&mut leader, &mut machine);
    }
    assert_eq!(leader.raft().log().last_index().0 - start.0, 100);
}

/// Requests must not queue behind the entries that remove keys, and writes must not displace them.
#[test]
fn the_removal_of_expired_keys_takes_half_of_the_time_with_or_without_writes() {
    for (has_writes, entry_ms, expected) in [
        (false, 30, [10, 70, 130]),
        (true, 30, [10, 70, 130]),
        (false, 70, [10, 110, 210]),
        (false, 120, [10, 140, 270]),
    ] {
        let (mut leader, mut machine) = single_leader();
        let next_deadline = Some(Timestamp(0));
        let backlog = StoreStats { next_deadline, awaits_removal: true, ..StoreStats::default() };
        let mut appended_at_ms = Vec::new();
        for tick in 1..=30 {
            let now_ms = tick * 10;
            report(&mut leader, backlog);
            leader.time.has_readers_until_ms = u64::MAX;
            leader.time.is_timestamp_due = true; // as after a peer has rejoined
            let before = leader.raft().log().last_index();
            leader.tick(now_ms);
            if leader.raft().log().last_index() > before {
                appended_at_ms.push(now_ms);
            }
            if has_writes {
                leader.submit_requests([(ClientId(1), Slot(tick - 1), increment())]);
            }
            let is_removing = appended_at_ms.last().is_some_and(|at_ms| now_ms < at_ms + entry_ms);
            if !is_removing {
                drain(&mut leader, &mut machine);
            }
        }
        assert_eq!(appended_at_ms[..3], expected, "{has_writes} {entry_ms}");
    }
}

#[test]
fn no_entry_is_appended_for_a_deadline_while_the_applier_is_behind() {
    let (mut leader, _) = single_leader();
    let start = leader.raft().log().last_index();
    let next_deadline = Some(Timestamp(1));
    report(&mut leader, StoreStats { next_deadline, ..StoreStats::default() });
    for tick in 1..=90 {
        leader.tick(tick * 10);
        if let Some(write) = leader.take_write(usize::MAX) {
            leader.persisted(write.ticket);
        }
    }
    assert_eq!(leader.raft().log().last_index(), start.next());
}

/// Otherwise a server that is restarted in an idle hour and then leads would be an hour behind.
#[test]
fn an_idle_leader_appends_a_timestamp_every_minute() {
    let (mut leader, mut machine) = single_leader();
    let hour_ms = 3_600_000;
    for now_ms in (0..=hour_ms).step_by(10_000) {
        assert!(leader.ticks_until_due(10) >= 1);
        leader.tick(now_ms);
        drain(&mut leader, &mut machine);
    }
    assert!(leader.raft().last_timestamp() > Timestamp(hour_ms - 60_000));
    let count = leader.raft().log().last_index().0;
    assert!((59..=62).contains(&count), "{count} entries");
}

/// That bounds how late a key or a field expires after a restart with a wrong wall clock.
#[test]
fn an_idle_leader_appends_a_timestamp_every_second_while_anything_has_a_deadline() {
    let (mut leader, mut machine) = single_leader();
    leader.support_version(ClusterVersion::LATEST);
    let next_deadline = Some(Timestamp(3_600_000));
    for now_ms in (0..=10_000).step_by(100) {
        leader.set_time(now_ms);
        leader.set_time_of_day(5_000_000 + now_ms);
        report(&mut leader, StoreStats { next_deadline, ..StoreStats::default() });
        leader.tick(now_ms);
        drain(&mut leader, &mut machine);
        assert!(leader.raft().last_timestamp().0 + 1_000 >= now_ms, "at {now_ms} ms");
    }
}

/// EXAT refers to the Unix epoch.
#[test]
fn log_time_starts_at_the_wall_clock_time() {
    let mut leader = new_server(US, 1);
    leader.init_log_time(5_000_000);
    let mut now_ms = 0;
    while !leader.raft().is_leader() {
        now_ms += 10;
        leader.tick(now_ms);
        drain(&mut leader, &mut StateMachine::default());
    }
    assert_eq!(leader.raft().last_timestamp(), Timestamp(5_000_000 + now_ms));
}

/// A SET that waited in a socket during a process pause can be handled before the first tick. With
/// an old timestamp, its key would expire at that tick.
#[test]
fn a_timestamp_is_not_older_than_its_request() {
    let (mut leader, _) = single_leader();
    leader.tick(1000);
    leader.set_time(9000); // the process was paused
    leader.submit_requests([(ALICE, Slot(0), increment())]);
    assert_eq!(leader.raft().last_timestamp(), Timestamp(9000));
}

/// The new leader's own clock does not matter.
#[test]
fn log_time_continues_from_the_last_timestamp_in_the_log() {
    let entry = |index, timestamp| types::Entry {
        id: types::EntryId::new(Term(1), Index(index)),
        timestamp: Timestamp(timestamp),
        payload: types::Payload::Noop,
    };
    let hard_state = types::HardState { current_term: Term(1), voted_for: None };
    let recovered = Recovered {
        hard_state,
        snapshot: SnapshotId::NONE,
        snapshot_bytes: 0,
        entries: vec![entry(1, 70_000), entry(2, 90_000)],
    };
    let mut server = server_with(US, 1, recovered);
    server.init_log_time(1); // ignored, because the log is not empty
    let mut now_ms = 0;
    while !server.raft().is_leader() {
        now_ms += 10;
        server.tick(now_ms);
        drain(&mut server, &mut StateMachine::default());
    }
    assert_eq!(server.raft().last_timestamp(), Timestamp(90_000 + now_ms));
}

/// The entry would block the next leader's no-op, and all reads would wait for that no-op.
#[test]
fn no_timestamp_is_appended_while_a_majority_is_full() {
    let mut leader = leader_of_three();
    let start = leader.raft().log().last_index();
    for full in [LEADER, NEXT_LEADER] {
        report_space(full, Level::None, &mut leader);
    }
    leader.tick(70_000);
    assert_eq!(leader.raft().log().last_index(), start);
    report_space(NEXT_LEADER, Level::Ample, &mut leader);
    leader.disconnected(NEXT_LEADER, ConnectionId(2));
    leader.tick(70_010);
    assert_eq!(leader.raft().log().last_index(), start, "one is full, and one is down");
    report_space(LEADER, Level::Low, &mut leader);
    leader.tick(70_020);
    assert_eq!(leader.raft().log().last_index(), start.next(), "a majority has space");
}

/// The disks are full for a night, so not even a timestamp is written. A follower that then
/// discards its last entry for lack of space still counts from that entry's timestamp.
#[test]
fn log_time_continues_when_the_last_entry_is_discarded() {
    const NIGHT_MS: u64 = 8 * 3600 * 1000;
    let mut server = follower_of_three();
    let mut append = |index: u64, timestamp| {
        let prev = types::EntryId::new(Term(index - 1), Index(index - 1));
        let id = types::EntryId::new(Term(1), Index(index));
        let append = raft::message::AppendEntries {
            term: Term(1),
            prev,
            leader_commit: Index::ZERO,
            heartbeat_seq: raft::message::HeartbeatSeq(0),
            entries: vec![types::Entry { id, timestamp, payload: types::Payload::Noop }],
        };
        let raft = vec![raft::message::Message::AppendEntries(append)];
        server.receive(LEADER, MessageBatch { raft, gateway: Vec::new() });
        while let Some(write) = server.take_write(usize::MAX) {
            server.set_free_space(0);
            server.persisted(write.ticket);
        }
    };
    append(1, Timestamp(1000));
    append(2, Timestamp(5_000_000));
    assert_eq!(server.log_time(), Timestamp(5_000_000));
    for tick in 0..20 {
        server.tick(NIGHT_MS + tick * 10);
    }
    assert_eq!(server.raft().log().last_index(), Index(1), "it has discarded the second entry");
    assert!(server.log_time() >= Timestamp(5_000_000 + NIGHT_MS), "{:?}", server.log_time());
}

/// The peer can send but not receive, or is rejected and keeps reconnecting. Neither counts as
/// rejoining.
#[test]
fn an_unreachable_or_rejected_peer_causes_no_timestamp_entries() {
    for is_refused in [false, true] {
        let mut cluster = Cluster::new(Setup::default());
        let alone = 2;
        let mut lengths = Vec::new();
        for _ in 0..5 {
            for _ in 0..20 {
                cluster.run_losing(50, |from, to| to == alone || (is_refused && from == alone));
                if is_refused {
                    let connection = ConnectionId(cluster.next_number());
                    cluster.leader().connected(ServerId(alone), connection);
                }
            }
            lengths.push(cluster.leader().raft().log().last_index().0);
        }
        assert!(lengths[4] - lengths[1] <= 3, "{is_refused}: {lengths:?}");
    }
}
