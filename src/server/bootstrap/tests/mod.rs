//! Situations that the simulator does not produce: bad files, restores, and exact orders of events.

use std::assert_matches;

use super::*;
use crate::config::limits::MAJORITY_LOST_DELAY_MS;
use crate::raft::quorum::Membership;
use crate::raft::types::{EntryId, Index, Term};

mod admission;

/// Longer than any delay of the rule.
const ROUND_MS: u64 = FOUNDING_DELAY_MS + MAJORITY_LOST_DELAY_MS;

fn addresses(place: u32) -> Addresses {
    Addresses { client: format!("host{place}:1"), peer: format!("host{place}:2"), http: None }
}

fn empty(place: u32, places: u32) -> Bootstrap {
    let file = (1..=places).map(|place| (place, addresses(place))).collect();
    let mode = Mode::Bootstrap;
    let token = 100 + u64::from(place);
    Bootstrap::new(
        Setup { mode, cluster: "blue".to_owned(), place, token, file, is_damaged: false },
        0,
    )
}

fn answer_of(server: &Bootstrap) -> (u32, Answer) {
    (server.setup.place, server.answer(&server.round().0))
}

fn follower(server: u32, voters: &[u32], last_index: u64) -> Initialized {
    let places = voters.iter().map(|voter| naming::place(*voter));
    Initialized {
        cluster: "blue".to_owned(),
        server: ServerId(server),
        founding: None,
        term: Term(1),
        is_leader: false,
        last_entry: EntryId::new(Term(1), Index(last_index)),
        voters: Membership::new(voters.iter().copied().map(ServerId)),
        peer_addresses: places.map(|place| (place, addresses(place).peer)).collect(),
        occupant: None,
        admission: None,
    }
}

fn running(server: Initialized) -> (u32, Answer) {
    (naming::place(server.server.0), Answer::Initialized(Box::new(server)))
}

/// Runs round number `round`, in which those of `answers` arrive that the server has asked for.
fn decide(server: &mut Bootstrap, answers: &[(u32, Answer)], round: u64) -> Decision {
    let answer = |target: Target| {
        let (_, answer) = answers.iter().find(|(place, _)| *place == target.place)?;
        Some((target, answer.clone()))
    };
    let answers = server.round().1.into_iter().filter_map(answer).collect();
    server.decide(answers, round * ROUND_MS)
}

/// The decision after enough rounds with the same answers.
fn settle(server: &mut Bootstrap, answers: &[(u32, Answer)]) -> Decision {
    (1..4).for_each(|round| drop(decide(server, answers, round)));
    decide(server, answers, 4)
}

/// Runs a round on every server, with the answers from before any of them.
fn exchange(servers: &mut [Bootstrap], round: u64) -> Vec<Decision> {
    let answers: Vec<_> = servers.iter().map(answer_of).collect();
    servers.iter_mut().map(|server| decide(server, &answers, round)).collect()
}

#[test]
fn empty_servers_found_the_same_cluster_in_their_second_round_after_listening() {
    for count in [1, 3] {
        let mut servers: Vec<_> = (1..=count).map(|place| empty(place, count)).collect();
        assert_eq!(exchange(&mut servers, 0)[0], Decision::Wait(Wait::Listening));
        let pending = (1..=count).collect();
        assert_eq!(exchange(&mut servers, 1)[0], Decision::Wait(Wait::Agreement(pending)));
        let tokens = (1..=count).map(|place| (place, 100 + u64::from(place))).collect();
        let found = Decision::Found(FoundingRecord { tokens });
        assert_eq!(exchange(&mut servers, 2), vec![found; servers.len()]);
    }
}

#[test]
fn answers_from_before_and_after_a_founding_do_not_found_a_second_time() {
    let mut servers = [empty(1, 3), empty(2, 3), empty(3, 3)];
    exchange(&mut servers, 1);
    // Place 1 starts a round, and place 2 answers at once.
    let early = answer_of(&servers[1]);
    let answers: Vec<_> = servers.iter().map(answer_of).collect();
    for founder in &mut servers[1..] {
        assert_matches!(decide(founder, &answers, 2), Decision::Found(_));
    }
    // Place 3 votes as n3 and loses its disk before the inquiry arrives.
    let mut wiped = empty(3, 3);
    wiped.setup.token = 7;
    let decision = decide(&mut servers[0], &[early, answer_of(&wiped)], 2);
    assert_eq!(decision, Decision::Wait(Wait::Agreement(vec![1, 2, 3])));
}

#[test]
fn a_second_server_in_the_same_place_does_not_found() {
    let mut servers = [empty(1, 2), empty(2, 2)];
    let mut twin = empty(2, 2);
    twin.setup.token = 7;
    exchange(&mut servers, 1);
    let decision = settle(&mut twin, &[answer_of(&servers[0])]);
    assert_eq!(decision, Decision::Wait(Wait::Agreement(vec![1])));
}

#[test]
fn founding_waits_for_each_place_and_says_why() {
    let mut joiner = empty(2, 2);
    joiner.setup.mode = Mode::Join;
    assert_eq!(settle(&mut joiner, &[answer_of(&empty(1, 2))]), Decision::Wait(Wait::NoCluster));
    let mut other_cluster = empty(2, 2);
    other_cluster.setup.cluster = "green".to_owned();
    let refused = |reason: &str| Wait::Refused { place: 2, reason: reason.to_owned() };
    let invalid = Initialized { cluster: "green".to_owned(), ..follower(2, &[2], 1) };
    let cases = [
        (None, Wait::Unreachable(vec![2])),
        (Some(answer_of(&joiner).1), Wait::OnlyJoins(2)),
        (Some(answer_of(&empty(2, 3)).1), Wait::OtherFile { place: 2, places: vec![1, 2, 3] }),
        (Some(answer_of(&empty(1, 2)).1), refused("place 1 answers there")),
        (Some(other_cluster.answer(&joiner.round().0)), refused("it belongs to the cluster green")),
        (Some(running(invalid).1), refused("its answer is invalid")),
    ];
    for (answer, wait) in cases {
        let answers = Vec::from_iter(answer.map(|answer| (2, answer)));
        assert_eq!(settle(&mut empty(1, 2), &answers), Decision::Wait(wait));
    }
    assert!(!refused("one\ntwo").to_string().contains('\n'));
}

#[test]
fn a_member_outside_the_file_blocks_founding_everywhere() {
    let mut servers = [empty(1, 2), empty(2, 2)];
    for round in 1..5 {
        servers[0].observe_dial(ServerId(3), None, round * ROUND_MS - 1);
        let decisions = exchange(&mut servers, round);
        assert_eq!(decisions[0], Decision::Wait(Wait::Dialled(ServerId(3))));
        assert_matches!(decisions[1], Decision::Wait(Wait::Agreement(_)));
    }

    let mut server = empty(1, 2);
    decide(&mut server, &[running(follower(2, &[1, 2, 3], 1))], 0);
    let decision = settle(&mut server, &[answer_of(&empty(2, 2))]);
    assert_eq!(decision, Decision::Wait(Wait::Unreachable(vec![3])));
}

#[test]
fn a_member_that_has_dialled_once_blocks_founding_and_is_asked() {
    let mut server = empty(1, 1);
    server.observe_dial(ServerId(1002), Some(addresses(2).peer), 0);
    assert_eq!(settle(&mut server, &[]), Decision::Wait(Wait::Unreachable(vec![2])));
    let leader = running(Initialized { is_leader: true, ..follower(1002, &[1, 3, 1002], 1) });
    let ask = Decision::Ask { leader: ServerId(1002), progress: None };
    assert_eq!(decide(&mut server, &[leader], 5), ask);
}

#[test]
fn a_cluster_id_that_no_restore_can_produce_is_not_adopted() {
    for suffix in ["x".repeat(200), "one\ntwo".to_owned()] {
        let cluster = format!("blue~{suffix}");
        let leader = running(Initialized { cluster, is_leader: true, ..follower(2, &[2], 1) });
        let refused = Wait::Refused { place: 2, reason: "its answer is invalid".to_owned() };
        assert_eq!(decide(&mut empty(1, 2), &[leader], 1), Decision::Wait(refused));
    }
}

#[test]
fn a_place_outside_the_file_finds_a_leader_outside_the_file_and_learns_its_addresses() {
    let mut server = empty(5, 1);
    let mut leader = Initialized { is_leader: true, ..follower(4, &[1, 4], 1) };
    let answers = [running(follower(1, &[1, 4], 1)), running(leader.clone())];
    assert_eq!(decide(&mut server, &answers, 1), Decision::Wait(Wait::Leader(vec![4])));
    let ask = Decision::Ask { leader: ServerId(4), progress: None };
    assert_eq!(decide(&mut server, &answers, 2), ask);
    let (inquiry, targets) = server.round();
    assert_eq!((inquiry.admission.map(|it| it.addresses), targets.len()), (Some(None), 1));

    let id = ServerId(1005);
    let addresses = addresses(5);
    leader.admission = Some(AdmissionReply::Admitted { server: id, addresses: addresses.clone() });
    let join = Decision::Join { cluster: "blue".to_owned(), server: id, addresses };
    assert_eq!(decide(&mut server, &[running(leader)], 3), join);
}

#[test]
fn a_restored_cluster_is_joined_only_if_it_alone_has_a_leader() {
    let restored = Initialized { cluster: "blue~x".to_owned(), ..follower(1, &[1, 2, 3], 1) };
    // The stale server's record has the token of place 3.
    let founding = Some(FoundingRecord { tokens: [(1, 1), (2, 2), (3, 103)].into() });
    let stale = Initialized { founding, ..follower(2, &[1, 2, 3], 9) };
    let decision = |[one, other]: [bool; 2]| {
        let restored = Initialized { is_leader: one, ..restored.clone() };
        let stale = Initialized { is_leader: other, ..stale.clone() };
        decide(&mut empty(3, 3), &[running(restored), running(stale)], 1)
    };
    assert_eq!(decision([true, false]), Decision::Ask { leader: ServerId(1), progress: None });
    for leaders in [[false, false], [true, true]] {
        assert_matches!(decision(leaders), Decision::Wait(Wait::TwoClusters(_)));
    }
}

#[test]
fn a_lost_majority_is_reported_even_if_another_empty_server_stops_first() {
    let mut server = empty(3, 3);
    let answers = [running(follower(1, &[1, 2, 3], 1)), answer_of(&empty(2, 3))];
    // The empty places may have answered before they became voters.
    assert_eq!(decide(&mut server, &answers, 1), Decision::Wait(Wait::Leader(vec![])));
    assert_matches!(decide(&mut server, &answers, 2), Decision::Wait(_));
    let lost = Decision::MajorityLost { empty: vec![2, 3], running: vec![ServerId(1)] };
    assert_eq!(decide(&mut server, &answers[..1], 3), lost);
}

#[test]
fn no_majority_is_reported_lost_while_a_leader_may_yet_be_elected() {
    let [two, three, four] = [2, 3, 4].map(|place| answer_of(&empty(place, 5)));
    let lagging = running(follower(1, &[1, 2, 3, 4, 5], 1));
    let in_doubt = Wait::MajorityInDoubt { empty: vec![3, 4, 5], silent: vec![2] };
    let mut answers = vec![lagging, three, four];
    assert_eq!(settle(&mut empty(5, 5), &answers), Decision::Wait(in_doubt));
    // The server that was silent has removed two of the lost voters.
    answers.push(running(follower(2, &[1, 2, 5], 9)));
    assert_eq!(settle(&mut empty(5, 5), &answers), Decision::Wait(Wait::Leader(vec![])));

    // Place 2 has yet to hear that it is a founder.
    let founding = Some(FoundingRecord { tokens: [(1, 101), (2, 102), (3, 7)].into() });
    let founder = running(Initialized { founding, ..follower(1, &[1, 2, 3], 0) });
    assert_eq!(settle(&mut empty(3, 3), &[founder, two]), Decision::Wait(Wait::Leader(vec![])));
}
