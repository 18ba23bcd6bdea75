//! The cluster version: when a leader raises it, and whom it then leaves out.

use crate::kv::cluster::{ClusterVersion, Control};
use crate::kv::request::{self, Annotations, RequestId, encoding};
use crate::kv::{StateMachine, snapshot};
use crate::raft::message::{AppendEntries, AppendEntriesReply, HeartbeatSeq, Message};
use crate::raft::quorum::Membership;
use crate::raft::types::{
    Command, Entry, EntryId, Index, Payload, ServerId, SnapshotId, Term, Timestamp,
};
use crate::raft::{ConnectionId, Recovered, SnapshotTransferId};
use crate::server::Server;
use crate::server::gateway::Slot;
use crate::server::gateway::message::{MessageBatch, PeerMessage};

use super::support::{
    ALICE, LEADER, NEXT_LEADER, US, drain, follower_of_three, increment, leader_of_three, options,
    raft_options, server_with, single_leader,
};

const V1: ClusterVersion = ClusterVersion::V1;
const OLD: ClusterVersion = ClusterVersion::OLDEST_SERVED;
const NEW: ClusterVersion = ClusterVersion::LATEST;

/// The number of entries in the log that raise the version.
fn raises(server: &Server) -> usize {
    let entries = server.raft().log().slice(Index(1), usize::MAX);
    let is_raise = |payload: &Payload| {
        matches!(payload, Payload::Command(command)
            if encoding::decode_control(&command.0) == Some(Control::RaiseVersion(NEW)))
    };
    entries.iter().filter(|entry| is_raise(&entry.payload)).count()
}

fn connect(server: &mut Server, peer: ServerId, connection: u64, version: ClusterVersion) {
    server.report_version(peer, version);
    server.connected(peer, ConnectionId(connection));
}

/// The commands in the log. `None` is a client's write.
fn commands(server: &Server) -> Vec<Option<Control>> {
    let entries = server.raft().log().slice(Index(1), usize::MAX);
    let command = |entry: Entry| match entry.payload {
        Payload::Command(command) => Some(encoding::decode_control(&command.0)),
        _ => None,
    };
    entries.into_iter().filter_map(command).collect()
}

fn submit(leader: &mut Server, slot: u64) {
    leader.submit_requests([(ALICE, Slot(slot), increment())]);
}

/// Stores the leader's new entries at itself and at one follower.
fn acknowledge_all(leader: &mut Server) {
    let write = leader.take_write(usize::MAX).expect("a new entry");
    leader.persisted(write.ticket);
    let reply = AppendEntriesReply {
        term: leader.raft().current_term(),
        heartbeat_seq: HeartbeatSeq(0),
        match_index: leader.raft().log().last_index(),
        mismatch: None,
    };
    let raft = vec![Message::AppendEntriesReply(reply)];
    leader.receive(LEADER, MessageBatch { raft, gateway: Vec::new() });
}

/// A leader that supports the new version, and has applied the old one.
fn upgraded_leader_of_three() -> Server {
    let mut leader = leader_of_three();
    leader.support_version(OLD);
    leader.tick(0);
    acknowledge_all(&mut leader);
    drain(&mut leader, &mut StateMachine::default());
    assert_eq!(leader.cluster().version(), OLD);
    leader.support_version(NEW);
    leader
}

#[test]
fn a_new_cluster_starts_at_the_highest_version_of_the_servers_that_have_met() {
    for (peer, expected) in [(NEW, NEW), (OLD, OLD), (ClusterVersion::V8, NEW)] {
        let mut leader = leader_of_three();
        leader.report_version(LEADER, peer);
        leader.support_version(NEW);
        submit(&mut leader, 0);
        assert_eq!(commands(&leader), [Some(Control::RaiseVersion(expected)), None]);
    }
}

/// The absent voter may return with the last release.
#[test]
fn an_older_log_is_raised_to_the_last_release_before_the_next_write() {
    let mut leader = leader_of_three();
    submit(&mut leader, 0);
    leader.report_version(LEADER, NEW);
    leader.support_version(NEW);
    submit(&mut leader, 1);
    assert_eq!(commands(&leader), [None, Some(Control::RaiseVersion(OLD)), None]);
}

#[test]
fn a_leader_holds_back_a_write_that_needs_the_next_version() {
    let mut leader = upgraded_leader_of_three();
    let annotations = Annotations { confirmed: vec![1], ..Annotations::default() };
    let mut command = encoding::encode_annotated(&request::Command::Flush.into(), 0, &annotations);
    encoding::tag(&mut command, RequestId { server: LEADER.0, incarnation: 1, sequence: 1 }, 1);
    let commands = vec![Command(command)];
    let forward = PeerMessage::Forward { incarnation: 1, attempt: 1, part: 0, commands };
    let last_index = leader.raft().log().last_index();
    leader.receive(LEADER, MessageBatch { raft: Vec::new(), gateway: vec![forward] });
    assert_eq!(leader.raft().log().last_index(), last_index);
}

#[test]
fn a_majority_is_not_enough_to_raise_the_version() {
    let mut leader = upgraded_leader_of_three();
    connect(&mut leader, LEADER, 10, NEW);
    assert_eq!(raises(&leader), 0, "one member has not reported");
    connect(&mut leader, NEXT_LEADER, 11, OLD);
    assert_eq!((raises(&leader), leader.required_version()), (0, OLD));
    connect(&mut leader, NEXT_LEADER, 12, NEW);
    leader.tick(0);
    assert_eq!((raises(&leader), leader.required_version()), (1, NEW));
}

/// A leader of an earlier build may have appended the entry.
#[test]
#[should_panic(expected = "does not support cluster version 5")]
fn no_entry_is_executed_at_an_unreleased_version() {
    let raise = Control::RaiseVersion(ClusterVersion(5));
    StateMachine::default().apply_next_control(1, &raise);
}

/// It may have been stopped to be rolled back.
#[test]
fn a_member_that_is_down_keeps_the_version_from_rising() {
    let mut leader = upgraded_leader_of_three();
    connect(&mut leader, LEADER, 10, NEW);
    leader.disconnected(LEADER, ConnectionId(10));
    connect(&mut leader, NEXT_LEADER, 11, NEW);
    assert_eq!(raises(&leader), 0);
    connect(&mut leader, LEADER, 12, NEW);
    assert_eq!(raises(&leader), 1);
}

/// The removed server is a voter again if the entry is overwritten, and could then lead.
#[test]
fn an_uncommitted_removal_does_not_raise_the_version() {
    let mut leader = upgraded_leader_of_three();
    connect(&mut leader, LEADER, 10, NEW);
    connect(&mut leader, NEXT_LEADER, 11, OLD);
    leader.remove_server(NEXT_LEADER).expect("the no-op is committed");
    assert_eq!(raises(&leader), 0);
    acknowledge_all(&mut leader);
    assert_eq!(raises(&leader), 1);
}

#[test]
fn an_old_server_that_is_connected_already_is_sent_nothing() {
    let (mut leader, mut machine) = single_leader();
    connect(&mut leader, LEADER, 1, OLD);
    leader.support_version(NEW);
    for _ in 0..2 {
        leader.tick(0);
        drain(&mut leader, &mut machine);
    }
    assert_eq!(machine.cluster().version(), NEW, "a server that is not a member does not count");
    leader.add_server(LEADER).expect("no other change is under way");
    (0..5).for_each(|_| leader.tick(0));
    assert!(!leader.has_messages(LEADER) && leader.take_outgoing(LEADER).is_empty());
    connect(&mut leader, LEADER, 2, NEW);
    assert!(!leader.take_outgoing(LEADER).is_empty());
}

#[test]
fn a_restarted_server_requires_the_version_before_it_has_applied_its_log() {
    let (mut leader, mut machine) = single_leader();
    leader.support_version(NEW);
    leader.tick(0);
    drain(&mut leader, &mut machine);
    let mut recovered = Recovered::default();
    recovered.hard_state.current_term = leader.raft().current_term();
    recovered.entries = leader.raft().log().slice(Index(1), usize::MAX);

    let mut restarted = server_with(US, 1, recovered);
    let mut machine = StateMachine::default();
    restarted.support_version(NEW);
    assert_eq!((restarted.cluster().version(), restarted.required_version()), (V1, NEW));
    while !restarted.raft().is_leader() {
        restarted.tick(0);
        drain(&mut restarted, &mut machine);
    }
    assert_eq!(raises(&restarted), 1, "the entry is not appended again");
}

#[test]
fn a_raise_that_is_compacted_before_the_applier_reports_it_still_counts() {
    let members = Membership::new([US]);
    let mut raft = raft_options();
    raft.snapshots.fully_replicated_tail_bytes = 0;
    let mut leader = Server::new(US, members, raft, options(), Recovered::default(), 1, 1);
    leader.support_version(NEW);
    for _ in 0..100 {
        leader.tick(0);
        if let Some(write) = leader.take_write(usize::MAX) {
            leader.persisted(write.ticket);
        }
        // The applier takes the entries, and reports nothing.
        drop(leader.take_apply_tasks(usize::MAX));
    }
    assert_eq!(leader.cluster().version(), V1);
    assert_eq!(leader.raft().log().base().index, Index(2), "the no-op and one raise are compacted");
    assert!(leader.log_has_version(NEW));
}

/// The second entry arrives in a request that fails the consistency check.
#[test]
fn a_raise_that_is_not_stored_does_not_hide_the_one_in_the_log() {
    let mut follower = follower_of_three();
    follower.support_version(NEW);
    for (term, prev) in [(1, EntryId::ZERO), (2, EntryId::new(Term(2), Index(5)))] {
        let payload =
            Payload::Command(Command(encoding::encode_control(&Control::RaiseVersion(NEW))));
        let id = EntryId::new(Term(term), prev.index.next());
        let entries = vec![Entry { id, timestamp: Timestamp(1), payload }];
        let term = id.term;
        let leader_commit = Index::ZERO;
        let heartbeat_seq = HeartbeatSeq(0);
        let request = AppendEntries { term, prev, leader_commit, heartbeat_seq, entries };
        let raft = vec![Message::AppendEntries(request)];
        follower.receive(LEADER, MessageBatch { raft, gateway: Vec::new() });
        assert!(follower.log_has_version(NEW), "in term {term}");
    }
}

/// The next leader's snapshot covers the entry's index, and is still at the old version.
#[test]
fn a_raise_that_a_snapshot_has_replaced_is_not_in_the_log() {
    let mut follower = follower_of_three();
    follower.support_version(NEW);
    let append = |term, entries| {
        let prev = EntryId::ZERO;
        let leader_commit = Index::ZERO;
        let heartbeat_seq = HeartbeatSeq(0);
        let request =
            AppendEntries { term: Term(term), prev, leader_commit, heartbeat_seq, entries };
        MessageBatch { raft: vec![Message::AppendEntries(request)], gateway: Vec::new() }
    };
    let payload = Payload::Command(Command(encoding::encode_control(&Control::RaiseVersion(NEW))));
    let raise = Entry { id: EntryId::new(Term(1), Index(1)), timestamp: Timestamp(1), payload };
    follower.receive(LEADER, append(1, vec![raise]));
    follower.receive(NEXT_LEADER, append(2, Vec::new()));
    assert!(follower.log_has_version(NEW));

    let snapshot = SnapshotId { last: EntryId::new(Term(2), Index(5)), timestamp: Timestamp(5) };
    let members = follower.raft().membership().clone();
    assert!(follower.snapshot_installed(SnapshotTransferId(0), snapshot, members, 100));
    assert!(!follower.log_has_version(NEW));
}

#[test]
fn a_snapshot_keeps_the_version_and_names_it_as_its_encoding() {
    for version in [V1, NEW] {
        let mut machine = StateMachine::default();
        machine.apply_next_control(1, &Control::RaiseVersion(version));
        let mut restore = snapshot::Restore::default();
        let mut first = None;
        snapshot::write(&machine, &mut |item: &[u8]| {
            first.get_or_insert([item[0], item[1]]);
            restore.item(item)
        })
        .expect("the items are valid");
        assert_eq!(first, Some([0, version.0 as u8]));
        assert_eq!(restore.finish().expect("it is complete").cluster().version(), version);
    }
}

/// A peer could otherwise raise the version by forwarding the entry as a client's write.
#[test]
fn a_control_entry_is_not_a_valid_request() {
    assert!(encoding::check(&encoding::encode_control(&Control::RaiseVersion(NEW))).is_err());
}
