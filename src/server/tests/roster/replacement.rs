//! A server with an empty disk takes the place of a lost one.

use crate::kv::roster::State;
use crate::raft::types::ServerId;
use crate::server::gateway::Level;
use crate::server::{AdmissionError, AdmissionStep, Contact};

use super::{Cluster, SILENCE_TICKS, add, cluster_of, join, replace};

/// A cluster whose lost servers have been silent for long enough to be replaced.
fn without(size: u32, lost: &[u32]) -> Cluster {
    let mut cluster = cluster_of(size);
    lost.iter().for_each(|&id| cluster.destroy(id));
    cluster.run(SILENCE_TICKS);
    cluster
}

/// The leader is cut off, so it loses what it has appended last, and is then asked again.
#[test]
fn a_replacement_completes_whenever_the_leader_changes() {
    let start = without(5, &[5]);
    for interrupted_at in 0.. {
        let mut cluster = start.clone();
        let mut admitted = None;
        let mut tick = 0;
        cluster.run_until("the replacement is a member", |cluster| {
            if admitted.is_none()
                && let Ok(AdmissionStep::Admitted(id)) = cluster.leader().admit(join(5, 50))
            {
                cluster.start_empty(id.0, 50);
                admitted = Some(id.0);
            }
            if tick == interrupted_at {
                cluster.isolated.insert(1);
            }
            tick += 1;
            cluster.is_member(1005)
        });
        assert_eq!((admitted, cluster.voters()), (Some(1005), vec![1, 2, 3, 4, 1005]));
        if cluster.leader_id() == Some(1) {
            return assert!(interrupted_at > 10, "every step takes a round trip");
        }
    }
}

#[test]
fn a_server_is_replaced_only_after_the_leader_has_missed_it_for_a_while() {
    let mut cluster = cluster_of(3);
    for id in [1, 3] {
        assert_eq!(cluster.admit(&join(id, 30)), Err(AdmissionError::Responding(ServerId(id))));
    }
    cluster.stop(3);
    cluster.run(SILENCE_TICKS);
    cluster.transfer(2);
    cluster.run(SILENCE_TICKS / 2);
    assert_eq!(cluster.leader().admit(join(3, 30)), Ok(AdmissionStep::Listening(ServerId(3))));
    cluster.reconnect(3);
    assert_eq!(cluster.admit(&join(3, 30)), Err(AdmissionError::Responding(ServerId(3))));

    cluster.frozen.insert(3);
    cluster.run(SILENCE_TICKS / 2);
    assert_eq!(cluster.admit(&join(3, 30)), Ok(1003));
    assert_eq!(cluster.admit(&join(3, 30)), Ok(1003), "the request can be repeated");
}

#[test]
fn two_directories_never_get_the_same_id() {
    for is_admitted_by_operator in [false, true] {
        let mut cluster = without(3, &[3]);
        if is_admitted_by_operator {
            assert_eq!(cluster.admit(&replace(3)), Ok(1003));
        }
        let mut winners = Vec::new();
        cluster.run_until("one is admitted", |cluster| {
            let admitted = Ok(AdmissionStep::Admitted(ServerId(1003)));
            winners = vec![31, 32];
            winners.retain(|&directory| cluster.leader().admit(join(3, directory)) == admitted);
            !winners.is_empty()
        });
        let [winner] = winners[..] else { panic!("both have the id") };
        let loser = if winner == 31 { 32 } else { 31 };
        cluster.start_empty(1003, winner);
        assert_eq!(cluster.admit(&join(3, loser)), Err(AdmissionError::Responding(ServerId(1003))));
        cluster.await_member(1003);
    }
}

/// The next leader has not applied its predecessor's admission when it is asked.
#[test]
fn a_leader_decides_only_after_it_has_applied_what_it_has_inherited() {
    let mut cluster = without(3, &[3]);
    assert_eq!(cluster.admit(&replace(3)), Ok(1003));
    cluster.start_empty(1003, 31);
    cluster.run_until("it is the learner", |cluster| cluster.leader().raft().learner().is_some());
    cluster.stalled.insert(2);
    cluster.leader().remove_server(ServerId(1003)).expect("it is the learner");
    cluster.run(5);
    cluster.transfer(2);
    cluster.run(SILENCE_TICKS);
    assert_eq!(cluster.voters(), [1, 2]);
    assert_eq!(cluster.leader().admit(join(3, 31)), Ok(AdmissionStep::Committing));
}

#[test]
fn a_directory_that_has_lost_the_claim_to_its_id_gets_no_entries() {
    let mut cluster = without(3, &[3]);
    assert_eq!(cluster.admit(&replace(3)), Ok(1003));
    // It was made with `init --join`, and connects while another directory claims the id.
    cluster.start_empty(1003, 32);
    assert_eq!(cluster.admit(&join(3, 31)), Ok(1003));
    cluster.run(SILENCE_TICKS);
    assert_eq!(cluster.server(1003).raft().log().last_index().0, 0);
}

#[test]
fn a_server_that_is_catching_up_cannot_lose_its_id_to_another_directory() {
    let mut cluster = without(3, &[3]);
    assert_eq!(cluster.admit(&replace(3)), Ok(1003));
    cluster.start_empty(1003, 32);
    cluster.run_until("it is the learner", |cluster| cluster.leader().raft().learner().is_some());
    assert!(cluster.leader().is_other_directory(ServerId(1003), 31), "its claim is committed");
}

#[test]
fn two_places_are_replaced_at_once() {
    let mut cluster = without(5, &[4, 5]);
    let mut waiting = vec![4, 5];
    cluster.run_until("both are members", |cluster| {
        waiting.retain(|&place| {
            let directory = u64::from(10 * place);
            let step = cluster.leader().admit(join(place, directory)).expect("no refusal");
            let AdmissionStep::Admitted(id) = step else { return true };
            cluster.start_empty(id.0, directory);
            false
        });
        cluster.is_member(1004) && cluster.is_member(1005)
    });
    assert_eq!(cluster.voters(), [1, 2, 3, 1004, 1005]);
}

#[test]
fn a_joiner_that_dies_at_any_step_is_replaced_in_turn() {
    let mut start = without(3, &[3]);
    assert_eq!(start.admit(&join(3, 31)), Ok(1003));
    start.start_empty(1003, 31);
    for lifetime_ticks in 0.. {
        let mut cluster = start.clone();
        cluster.run(lifetime_ticks);
        let was_member = cluster.is_member(1003);
        cluster.destroy(1003);
        assert_eq!(cluster.admit(&join(3, 32)), Ok(2003));
        cluster.start_empty(2003, 32);
        cluster.await_member(2003);
        assert_eq!(cluster.voters(), [1, 2, 2003]);
        if was_member {
            return;
        }
    }
}

#[test]
fn a_directory_that_has_voted_is_not_given_its_id_again() {
    let mut cluster = without(3, &[3]);
    assert_eq!(cluster.admit(&join(3, 3)), Err(AdmissionError::DirectoryUsed(ServerId(3))));
}

#[test]
fn a_delayed_request_does_not_remove_a_later_server() {
    let mut cluster = without(3, &[3]);
    assert_eq!(cluster.admit(&join(3, 32)), Ok(1003));
    cluster.run(SILENCE_TICKS);
    let mut delayed = replace(3);
    assert_eq!(cluster.admit(&delayed), Ok(1003));
    delayed.directory = Some(31);
    assert_eq!(cluster.admit(&delayed), Err(AdmissionError::Occupied(ServerId(1003))));
}

#[test]
fn a_learner_that_is_frozen_or_full_yields_to_the_next_and_is_retried() {
    for is_frozen in [true, false] {
        let mut cluster = cluster_of(3);
        for id in [4, 5] {
            assert_eq!(cluster.admit(&join(id, u64::from(id))), Ok(id));
        }
        cluster.start_empty(4, 4);
        cluster.run_until("it is the learner", |it| it.leader().raft().learner().is_some());
        if is_frozen {
            cluster.frozen.insert(4);
        } else {
            cluster.set_disk(4, Level::None);
        }
        cluster.start_empty(5, 5);
        cluster.await_member(5);
        assert_eq!(cluster.state(4), (4, State::Admitted));
        assert_eq!(cluster.leader().removal_notice(ServerId(4)), None);
        cluster.frozen.clear();
        cluster.set_disk(4, Level::Ample);
        cluster.await_member(4);
    }
}

#[test]
fn nothing_is_removed_while_a_needed_disk_is_full() {
    let mut cluster = without(5, &[5]);
    cluster.set_disk(4, Level::None);
    cluster.set_disk(3, Level::None);
    cluster.run(3);
    assert_eq!(cluster.admit(&join(5, 50)), Err(AdmissionError::DiskFull));
    assert_eq!(cluster.admit(&add(6, "six")), Err(AdmissionError::DiskFull));
    cluster.set_disk(3, Level::Ample);
    cluster.run(3);
    assert_eq!(cluster.admit(&join(5, 50)), Ok(1005));
}

#[test]
fn a_former_server_that_comes_back_stays_out() {
    let mut cluster = cluster_of(3);
    cluster.stop(3);
    cluster.stalled.insert(1);
    cluster.run(SILENCE_TICKS);
    assert_eq!(cluster.leader().admit(replace(3)), Ok(AdmissionStep::Removing(ServerId(3))));
    cluster.run(5);
    assert_eq!(cluster.leader().admit(replace(3)), Ok(AdmissionStep::Committing));
    cluster.stalled.clear();
    cluster.run(5);
    cluster.stalled.insert(1);
    assert_eq!(cluster.leader().admit(replace(3)), Ok(AdmissionStep::Committing));
    cluster.reconnect(3);
    assert!(cluster.leader().add_server(ServerId(3)).is_err(), "its successor is in the log");
    cluster.stalled.clear();
    assert_eq!(cluster.admit(&replace(3)), Ok(1003));

    cluster.leader().remove_server(ServerId(1003)).expect("the admission can be cancelled");
    cluster.run(SILENCE_TICKS);
    assert!(cluster.leader().is_retired(ServerId(3)));
    assert!(cluster.leader().removal_notice(ServerId(3)).is_some());
    assert_eq!(cluster.admit(&add(3, "host3")), Ok(2003));
    assert_eq!((cluster.leader_id(), cluster.voters()), (Some(1), vec![1, 2]));
}

#[test]
fn a_place_is_replaced_repeatedly_and_its_latest_server_can_lead() {
    let mut cluster = cluster_of(3);
    for id in [3, 1003, 2003] {
        cluster.destroy(id);
        assert_eq!(cluster.admit(&join(3, u64::from(id + 1))), Ok(id + 1000));
        cluster.start_empty(id + 1000, u64::from(id + 1));
        cluster.await_member(id + 1000);
    }
    cluster.transfer(3003);
    cluster.run(20);
    assert_eq!(cluster.voters(), [1, 2, 3003]);
    assert_eq!(cluster.machine(3003).state_hash(), cluster.machine(1).state_hash());
}

/// It would otherwise return the pops of that server, whose clients may have received them.
#[test]
fn a_new_leader_takes_a_server_without_a_vote_for_running_before_it_is_a_peer() {
    let mut cluster = without(3, &[3]);
    assert_eq!(cluster.admit(&replace(3)), Ok(1003));
    cluster.transfer(2);
    let leader = cluster.leader();
    assert!(leader.raft().peers().all(|peer| peer != ServerId(1003)));
    assert_eq!(leader.contact(ServerId(1003)), Some(Contact::Uncertain));
}
