//! An operator adds and removes servers, and changes their addresses.

use std::assert_matches;

use crate::kv::roster::State;
use crate::raft::Refused;
use crate::raft::types::ServerId;
use crate::server::gateway::Level;
use crate::server::{Admission, AdmissionError, AdmissionStep};

use super::{Cluster, SILENCE_TICKS, add, addresses, cluster_of, join, replace};

fn remove(cluster: &mut Cluster, id: u32) {
    cluster.run_until("it is removed", |it| it.leader().remove_server(ServerId(id)).is_ok());
    cluster.run(SILENCE_TICKS);
    assert!(!cluster.voters().contains(&id));
    assert_eq!(cluster.state(id % 1000), (id, State::Removed));
}

#[test]
fn a_single_server_grows_by_one_that_waits_for_its_admission() {
    let mut cluster = cluster_of(1);
    let mut claim = join(9, 90);
    claim.is_claim_only = true;
    assert_eq!(cluster.leader().admit(claim.clone()), Ok(AdmissionStep::NotAdmitted));
    for _ in 0..2 {
        assert_eq!(cluster.admit(&add(9, "nine")), Ok(9));
    }
    claim.addresses = Some(addresses("outdated"));
    assert_eq!(cluster.admit(&claim), Ok(9));
    cluster.start_empty(9, 90);
    cluster.await_member(9);
    let record = cluster.record(9);
    assert_eq!((record.addresses, record.is_pinned), (addresses("nine"), true));
}

#[test]
fn a_bad_request_is_refused_before_anything_is_removed() {
    let mut cluster = cluster_of(3);
    cluster.stop(3);
    cluster.run(SILENCE_TICKS);
    let mut moved = replace(3);
    moved.addresses = Some(addresses("HOST2"));
    let mut twice = add(6, "six");
    twice.addresses.as_mut().expect("they are given").http = Some("six:1".to_owned());
    for (request, words) in [
        (moved, "HOST2:1 belongs to n2"),
        (twice, "six:1 is given twice"),
        (add(6, "line\nbreak"), "without spaces"),
        (add(6, &"x".repeat(300)), "1 to 300"),
        (add(3, "other"), "taken by n3"),
        (add(0, "zero"), "0 is not a place"),
        (add(1003, "id"), "1003 is not a place"),
        (Admission::new(6), "no addresses are known"),
        (replace(4_294_967_004), "no ids left"),
    ] {
        let error = cluster.admit(&request).expect_err(words).to_string();
        assert!(error.contains(words), "{error}");
    }
    let not_leader = AdmissionError::NotLeader { hint: Some(ServerId(1)) };
    assert_eq!(cluster.server(2).admit(replace(3)), Err(not_leader));
}

/// The core alone would count on server 3 for another election timeout.
#[test]
fn a_removal_is_refused_if_a_needed_voter_has_just_failed() {
    let fail: [fn(&mut Cluster); 2] = [|it| it.stop(3), |it| it.set_disk(3, Level::None)];
    for fail in fail {
        let mut cluster = cluster_of(3);
        fail(&mut cluster);
        cluster.run(2);
        let before = cluster.leader().clone();
        assert_eq!(cluster.leader().remove_server(ServerId(2)), Err(Refused::NoMajorityLeft));
        assert!(*cluster.leader() == before, "a refusal changes nothing");
        let unavailable = vec![ServerId(3)];
        let reason = AdmissionError::NoMajority { needed: 2, working: 1, unavailable };
        assert_eq!(cluster.leader().check_removal(ServerId(2)), Err(reason));
        remove(&mut cluster, 3);
    }
}

#[test]
fn a_server_that_is_removed_at_any_step_of_joining_is_not_added_again() {
    let mut start = cluster_of(3);
    assert_eq!(start.admit(&add(4, "host4")), Ok(4));
    start.start_empty(4, 40);
    for ticks in 0.. {
        let mut cluster = start.clone();
        cluster.run(ticks);
        let was_member = cluster.is_member(4);
        remove(&mut cluster, 4);
        if was_member {
            break;
        }
    }
    // It is a voter, but the leader, which waits for its applier, has not recorded that yet.
    start.run_until("it is the learner", |it| it.leader().raft().learner().is_some());
    start.stalled.insert(1);
    assert_eq!(start.leader().admit(add(5, "host5")), Ok(AdmissionStep::Committing));
    start.run(SILENCE_TICKS);
    start.leader().remove_server(ServerId(4)).expect("the promotion is committed");
    start.stalled.clear();
    start.run(SILENCE_TICKS);
    assert_eq!(start.state(4), (4, State::Removed));
}

#[test]
fn a_removed_place_returns_with_its_directory_or_under_a_new_id() {
    let mut cluster = cluster_of(3);
    remove(&mut cluster, 3);
    cluster.leader().add_server(ServerId(3)).expect("it has its original directory");
    cluster.await_member(3);

    remove(&mut cluster, 3);
    assert_eq!(cluster.admit(&Admission::new(3)), Ok(3));
    cluster.await_member(3);

    remove(&mut cluster, 3);
    cluster.destroy(3);
    assert_eq!(cluster.admit(&Admission::new(3)), Ok(1003));
    cluster.start_empty(1003, 30);
    cluster.await_member(1003);
}

#[test]
fn a_server_that_was_added_without_an_admission_is_recorded_and_can_be_replaced() {
    let mut cluster = cluster_of(3);
    cluster.start_empty(4, 40);
    cluster.leader().add_server(ServerId(4)).expect("no change is in progress");
    cluster.await_member(4);
    cluster.run(5);
    assert_eq!(cluster.leader().add_server(ServerId(1004)), Err(Refused::ChangeUnderWay));
    cluster.destroy(4);
    assert_eq!(cluster.admit(&join(4, 41)), Ok(1004));
    let record = cluster.record(4);
    assert_eq!((record.addresses, record.is_pinned), (addresses("host4"), false));
}

#[test]
fn the_leaders_file_updates_only_unpinned_addresses_of_servers_that_respond() {
    let mut cluster = cluster_of(5);
    let pin = |it: &mut Cluster| it.leader().set_addresses(2, addresses("pinned")) == Ok(true);
    cluster.run_until("the addresses are committed", pin);
    cluster.stop(4);
    for id in 2..=4 {
        cluster.leader().report_addresses(ServerId(id), addresses(&format!("edited{id}")));
    }
    cluster.run(10);
    let recorded = [2, 3, 4].map(|place| cluster.record(place).addresses);
    assert_eq!(recorded, ["pinned", "edited3", "host4"].map(addresses));
    let last_index = cluster.leader().raft().log().last_index();
    cluster.run(10);
    assert_eq!(cluster.leader().raft().log().last_index(), last_index, "the roster has settled");
}

#[test]
fn a_voter_that_the_majority_needs_keeps_its_peer_address() {
    let mut cluster = cluster_of(3);
    cluster.stop(3);
    let refused = cluster.leader().set_addresses(2, addresses("moved"));
    assert_matches!(refused, Err(AdmissionError::NoMajority { .. }));
    assert_eq!(
        cluster.leader().set_addresses(7, addresses("moved")),
        Err(AdmissionError::Vacant(7))
    );
    cluster.run_until("the stopped one is moved", |cluster| {
        cluster.leader().set_addresses(3, addresses("moved")) == Ok(true)
    });
}
