//! The roster in the state machine and in snapshots.

use super::snapshot::{items, restore, round_trip};
use crate::kv::StateMachine;
use crate::kv::cluster::{ClusterVersion, Control, IdUse};
use crate::kv::request::RequestId;
use crate::kv::request::{Command, encoding};
use crate::kv::roster::{Addresses, RosterChange, State};

fn apply(machine: &mut StateMachine, control: Control) {
    machine.apply_next_control(0, &control);
}

fn at(version: ClusterVersion) -> StateMachine {
    let mut machine = StateMachine::default();
    apply(&mut machine, Control::RaiseVersion(version));
    machine
}

fn admit(server: u32, directory: Option<u64>, peer: &str) -> Control {
    let addresses = Addresses { client: "a:1".to_owned(), peer: peer.to_owned(), http: None };
    Control::Roster(vec![RosterChange::Admit { server, addresses, is_pinned: true, directory }])
}

#[test]
fn an_id_is_admitted_once_and_the_id_of_a_place_never_decreases() {
    let mut machine = at(ClusterVersion::V6);
    apply(&mut machine, Control::RecordDirectories(vec![(3002, 9)]));
    apply(&mut machine, admit(1002, Some(7), "a:2"));
    apply(&mut machine, Control::Roster(vec![RosterChange::Remove(1002)]));
    let before = machine.cluster().clone();
    for ignored in [
        admit(1002, Some(8), "a:2"),
        admit(1002, None, "a:2"),
        admit(2, Some(8), "a:2"),
        admit(3002, Some(8), "a:2"),
        admit(2002, Some(8), "line\nbreak"),
        admit(1000, Some(8), "a:2"),
        Control::Roster(vec![RosterChange::Promote(2), RosterChange::Promote(5)]),
    ] {
        apply(&mut machine, ignored.clone());
        assert_eq!(*machine.cluster(), before, "{ignored}");
    }
    apply(&mut machine, admit(1002, Some(7), "a:2"));
    assert_eq!(machine.cluster().roster().get(2).map(|it| it.state), Some(State::Admitted));
    assert_eq!(machine.cluster().id_use(1002), IdUse::Directory(7));
}

#[test]
fn the_roster_is_hashed_and_saved_but_not_restored_into_a_new_cluster() {
    let [mut machine, mut other] = [ClusterVersion::V6; 2].map(at);
    apply(&mut machine, admit(2, None, "a:2"));
    apply(&mut other, admit(2, None, "b:2"));
    assert_ne!(machine.state_hash(), other.state_hash());
    assert_eq!(round_trip(&machine), machine);

    let mut item = items(&machine).concat();
    let at = item.windows(3).position(|it| it == b"a:2").expect("the address is in the snapshot");
    item[at] = b'\n';
    let error = restore(&[item]).expect_err("the address is invalid").to_string();
    assert!(error.contains("a record of the roster is invalid"), "{error}");

    machine
        .reset_for_new_cluster(machine.applied_index() + crate::config::limits::RESTORE_INDEX_GAP);
    assert!(round_trip(&machine).cluster().roster().is_empty());
}

#[test]
fn there_is_no_roster_at_version_1() {
    let mut machine = at(ClusterVersion::V1);
    apply(&mut machine, admit(2, None, "a:2"));
    assert!(machine.cluster().roster().is_empty());
}

/// A retired id keeps its directory and its session. Without the session, a write that the server
/// had forwarded twice could execute twice.
#[test]
fn a_thousand_replacements_leave_a_few_bytes_each() {
    let mut machine = at(ClusterVersion::V6);
    for server in (2..).step_by(1000).take(1000) {
        apply(&mut machine, admit(server, Some(u64::MAX - u64::from(server)), "a:2"));
        let mut write = encoding::encode(&Command::Delete { keys: Vec::new() }.into(), 0);
        encoding::tag(&mut write, RequestId { server, incarnation: 9, sequence: 1 << 40 }, 1 << 39);
        machine.apply_encoded(machine.applied_index() + 1, 0, &write, &mut Vec::new());
    }
    assert_eq!(machine.cluster().roster().get(2).map(|it| it.server), Some(999_002));
    assert!(items(&machine).concat().len() < 1000 * 48);
    assert_eq!(round_trip(&machine), machine);
}
