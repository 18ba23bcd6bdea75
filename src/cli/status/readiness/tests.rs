use crate::cli::status::tests::answered;
use crate::protocol::introspect::{PeerReport, Problem, RoleName, StatusDetails};

use super::*;

/// The reports of a healthy cluster that server 1 leads, all at `index`.
fn cluster(size: u32, index: u64) -> Vec<StatusReport> {
    let peer = |id| PeerReport {
        id,
        votes: true,
        match_index: Some(index),
        next_index: Some(index + 1),
        last_contact_ms: Some(9),
        state: PeerState::Stream,
    };
    let report = |server| StatusReport {
        server,
        cluster: "c".to_owned(),
        version: String::new(),
        role: if server == 1 { RoleName::Leader } else { RoleName::Follower },
        votes: true,
        term: 2,
        leader: Some(1),
        voted_for: None,
        commit: index,
        applied: index,
        last_index: index,
        durable_index: index,
        first_index: 1,
        snapshot: 0,
        snapshot_bytes: 0,
        disk_full: false,
        memory_full: false,
        committed_in_term: true,
        connections: 1,
        pending: 0,
        pending_bytes: 0,
        peers: (1..=size).filter(|id| *id != server).map(peer).collect(),
    };
    (1..=size).map(report).collect()
}

fn probe(report: &StatusReport) -> Probe {
    answered(report.clone(), StatusDetails::default())
}

/// The servers in `given` are named by the operator, and the leader is found.
fn check_at(readiness: &mut Readiness, ms: u64, all: &[StatusReport], given: &[u32]) -> bool {
    let found = (!given.contains(&1)).then(|| probe(&all[0]));
    let given: Vec<Probe> = given.iter().map(|id| probe(&all[*id as usize - 1])).collect();
    readiness.check_reports(&given, found.as_ref(), Duration::from_millis(ms)).is_ok()
}

fn is_ready(all: &[StatusReport], given: &[u32]) -> bool {
    check_at(&mut Readiness::default(), 0, all, given)
}

/// A restarted server follows the leader at once, but lacks the entries that it missed. The next
/// restart must wait until it has those, and the ones written meanwhile.
#[test]
fn all_are_ready_when_none_is_far_behind() {
    let mut readiness = Readiness::default();
    let mut ready_after = |ms, commit, applied, leader| {
        let mut all = cluster(2, commit);
        all[1] = StatusReport { leader, ..cluster(2, applied).remove(1) };
        check_at(&mut readiness, ms, &all, &[2])
    };
    assert!(!ready_after(0, 9, 9, None), "no leader");
    assert!(!ready_after(10, 1000, 3, Some(1)));
    assert!(!ready_after(1000, 2000, 999, Some(1)));
    assert!(!ready_after(2000, 3000, 1500, Some(1)), "it has missed more");
    assert!(ready_after(2100, 3100, 2900, Some(1)), "within the allowed lag");
    assert!(!ready_after(2500, 4000, 4000, None));
    assert!(!ready_after(60_000, 9000, 3900, Some(1)), "it was down");
}

/// Otherwise another server is restarted, and nothing commits any more.
#[test]
fn a_server_that_cannot_join_a_majority_is_noticed_with_or_without_its_leader() {
    let defects: [fn(&mut [StatusReport]); 9] = [
        |all| all[1].applied = 2,
        |all| all[1].durable_index = 2,
        |all| all[1].disk_full = true,
        |all| all[1].votes = false,
        |all| all[1].term = 1,
        |all| all[1].leader = None,
        |all| all[0].peers[0].state = PeerState::Down,
        |all| all[0].peers[0].state = PeerState::Snapshot,
        |all| all[0].committed_in_term = false,
    ];
    for given in [&[1, 2, 3][..], &[2], &[1, 2], &[3, 2], &[2, 2, 2]] {
        assert!(is_ready(&cluster(3, 7), given), "{given:?}");
        for (number, defect) in defects.iter().enumerate() {
            let mut all = cluster(3, 7);
            defect(&mut all);
            assert!(!is_ready(&all, given), "defect {number}, given {given:?}");
        }
    }
}

#[test]
fn a_server_that_was_not_given_does_not_matter() {
    let mut all = cluster(3, 7);
    all[0].peers[1].state = PeerState::Down;
    assert!(is_ready(&all, &[1]) && is_ready(&all, &[2]) && !is_ready(&all, &[2, 3]));
}

#[test]
fn servers_of_two_clusters_are_not_ready() {
    let mut all = cluster(3, 7);
    all[1].cluster = "other".to_owned();
    assert!(!is_ready(&all, &[1, 2]) && !is_ready(&all, &[3, 2]));
}

#[test]
fn a_removed_server_is_not_ready_although_it_believes_that_it_votes() {
    let mut all = cluster(3, 7);
    all[0].peers[1].votes = false;
    assert!(!is_ready(&all, &[3]));
    assert!(is_ready(&all, &[1, 2]));
}

#[test]
fn an_unhealthy_server_is_not_ready() {
    let mut stopping = probe(&cluster(1, 7)[0]);
    stopping.status.as_mut().expect("it has answered").details.health = Some("stopping".to_owned());
    let checked = Readiness::default().check_reports(&[stopping], None, Duration::ZERO);
    assert_eq!(checked, Err("a:1 reports the health stopping".to_owned()));
}

#[test]
fn without_the_leaders_report_the_read_must_be_as_quick_as_the_allowed_lag() {
    let all = cluster(3, 7);
    let read_timeout = |found: Option<&Probe>| {
        Readiness::default().check_reports(&[probe(&all[1])], found, Duration::ZERO)
    };
    assert_eq!(read_timeout(Some(&probe(&all[0]))), Ok(READ_TIMEOUT));
    assert_eq!(read_timeout(None), Ok(LAG_MAX));
    let foreign = StatusReport { cluster: "other".to_owned(), ..all[0].clone() };
    assert_eq!(read_timeout(Some(&probe(&foreign))), Ok(LAG_MAX));
}

/// The verdict on the whole cluster if its first `ready` servers are ready.
fn gate(all: &[Probe], ready: usize) -> Result<Option<String>, String> {
    Voters::of(&all[0]).check(&all[..ready])
}

fn probes(size: u32) -> Vec<Probe> {
    cluster(size, 7).iter().map(probe).collect()
}

#[test]
fn the_whole_cluster_needs_a_voter_to_spare_unless_it_is_too_small_to_have_one() {
    for (size, needed) in [(1, 1), (2, 2), (3, 3), (4, 4), (5, 4), (6, 5), (7, 5)] {
        let all = probes(size);
        assert_eq!(gate(&all, needed).map(|warning| warning.is_some()), Ok(size < 3), "{size}");
        let why = gate(&all, needed - 1).expect_err("too few are ready");
        assert!(why.contains(&format!("n{size}")), "{why}");
    }
}

#[test]
fn a_damaged_voter_does_not_count_toward_the_majority() {
    for (size, damaged, is_ready) in [(1, 1, false), (3, 1, false), (5, 1, true), (5, 2, false)] {
        let mut all = probes(size);
        for status in all.iter_mut().flat_map(|probe| &mut probe.status).take(damaged) {
            status.problems.push(Problem::error("damaged-journal", "", ""));
        }
        match gate(&all, size as usize) {
            Ok(_) => assert!(is_ready, "{damaged} of {size}"),
            Err(why) => assert!(!is_ready && why.contains("n1 has damaged files"), "{why}"),
        }
    }
}

#[test]
fn the_whole_cluster_is_not_ready_at_any_step_of_a_replacement() {
    let steps: [fn(&mut StatusReport, &mut StatusDetails); 4] = [
        |_, details| details.member_change_pending = true,
        |_, details| details.vacated = vec![9],
        |_, details| details.admitted = vec![1009],
        |report, _| {
            report.peers.push(PeerReport { id: 9, votes: false, ..report.peers[0].clone() })
        },
    ];
    for (size, step) in [2, 4].into_iter().flat_map(|size| steps.map(|step| (size, step))) {
        let mut all = probes(size);
        let ServerStatus { report, details, .. } = all[0].status.as_mut().expect("it has answered");
        step(report, details);
        assert!(gate(&all, size as usize).is_err());
    }
}

#[test]
fn a_small_cluster_waits_for_the_listed_places_that_it_has_never_had() {
    let check = |size, removed: &[u32], read_replicas: &[u32]| {
        let mut leader = probes(size).remove(0);
        let details = &mut leader.status.as_mut().expect("it has answered").details;
        details.removed = removed.to_vec();
        details.read_replicas = read_replicas.to_vec();
        Voters::of(&leader).check_none_expected(&[1, 2, 3, 4])
    };
    assert!(check(1, &[], &[]).is_err_and(|why| why.contains("server 2")));
    assert!(check(2, &[1003], &[]).is_err_and(|why| why.contains("server 4")));
    assert_eq!([check(2, &[1003], &[4]), check(3, &[], &[])], [Ok(()), Ok(())]);
}

#[test]
fn two_addresses_are_the_whole_cluster_only_if_they_are_all_voters_or_all_listed() {
    let is_whole = |size, given: usize, listed: &[u32]| {
        let all = probes(size);
        let listed = Some(listed.iter().copied().collect());
        Scope::Given { listed }.is_whole_cluster(&all[..given], &Voters::of(&all[0]))
    };
    assert!(!is_whole(1, 1, &[1]) && !is_whole(3, 2, &[1, 2, 3]));
    assert!(is_whole(2, 2, &[]) && is_whole(3, 2, &[1, 2]) && is_whole(5, 3, &[]));
}
