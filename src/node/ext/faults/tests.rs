use std::thread;

use super::*;

const FIVE: [ServerId; 5] = [ServerId(1), ServerId(2), ServerId(3), ServerId(4), ServerId(5)];
const HEAL: FaultAction = FaultAction::Basic(Fault::Heal);
const TIMEOUT: Duration = Duration::from_secs(20);

fn inject(faults: &Faults, action: &FaultAction, id: u32) {
    let peers: Vec<ServerId> = FIVE.into_iter().filter(|peer| peer.0 != id).collect();
    faults.inject(action, ServerId(id), &peers).expect("the server runs");
}

/// The servers whose messages server `id` drops after these actions.
fn cut_off(actions: &[FaultAction], id: u32) -> Vec<u32> {
    let faults = Faults::default();
    actions.iter().for_each(|action| inject(&faults, action, id));
    (1..=5).filter(|peer| faults.drops_message_from(ServerId(*peer))).collect()
}

fn partition(groups: &[&[u32]]) -> FaultAction {
    let groups = groups.iter().map(|group| group.iter().copied().collect()).collect();
    FaultAction::Basic(Fault::Partition { groups })
}

#[test]
fn a_partition_is_symmetric() {
    let actions = [partition(&[&[1, 2], &[3, 4, 5]])];
    assert_eq!(cut_off(&actions, 1), [3, 4, 5]);
    assert_eq!(cut_off(&actions, 4), [1, 2]);
}

#[test]
fn servers_in_no_group_stay_connected_to_each_other() {
    assert_eq!(cut_off(&[partition(&[&[3]])], 3), [1, 2, 4, 5]);
    assert_eq!(cut_off(&[partition(&[&[3]])], 1), [3]);
}

#[test]
fn cuts_add_up_and_single_links_reopen() {
    use FaultAction::{Connect, Cut, Isolate, Reconnect};
    let all = |actions: &[FaultAction]| [1, 2, 3].map(|id| cut_off(actions, id));
    let cuts = [Cut { link: [1, 2] }, Cut { link: [3, 1] }];
    assert_eq!(all(&cuts), [vec![2, 3], vec![1], vec![1]]);
    let reopened = [partition(&[&[1]]), Connect { link: [2, 1] }];
    assert_eq!(all(&reopened), [vec![3, 4, 5], vec![], vec![1]]);
    let isolated = [Cut { link: [2, 3] }, Isolate { server: 1 }, Reconnect { server: 1 }];
    assert_eq!(all(&isolated[..2]), [vec![2, 3, 4, 5], vec![1, 3], vec![1, 2]]);
    assert_eq!(all(&isolated), [vec![], vec![3], vec![2]]);
}

#[test]
fn messages_are_dropped_at_the_requested_rate_until_healed() {
    let faults = Faults::default();
    inject(&faults, &FaultAction::Basic(Fault::Drop { percent: 30 }), 1);
    let is_dropped = |_: &u32| faults.drops_message_from(ServerId(2));
    let dropped = (0..10_000).filter(is_dropped).count();
    assert!((2_500..3_500).contains(&dropped), "{dropped} of 10000");
    inject(&faults, &HEAL, 1);
    assert_eq!((0..1000).filter(is_dropped).count(), 0);
}

#[test]
fn slow_motion_outlasts_a_heal_but_not_a_shutdown() {
    let faults = Faults::new(&RaftSection::default());
    let times_ms = || (faults.tick_length().as_millis(), faults.message_delay().as_millis());
    inject(&faults, &FaultAction::Delay { ms: 7 }, 1);
    assert_eq!(times_ms(), (10, 7));
    inject(&faults, &FaultAction::Slow { factor: 20 }, 1);
    assert_eq!(times_ms(), (200, 307));
    inject(&faults, &HEAL, 1);
    assert_eq!(times_ms(), (200, 300));
    faults.stop();
    assert!(faults.inject(&FaultAction::Pause, ServerId(1), &[]).is_err());
    assert_eq!((times_ms(), faults.is_paused()), ((10, 0), false));
}

#[test]
fn work_that_needs_the_server_is_skipped_during_a_pause() {
    let faults = Faults::default();
    inject(&faults, &FaultAction::Pause, 1);
    thread::scope(|scope| {
        scope.spawn(|| faults.hold(|wait| wait()));
        faults.wait_for_pause(TIMEOUT);
        let during = (faults.unless_paused(|| ()), faults.wait_for_resume(Duration::ZERO));
        inject(&faults, &FaultAction::Resume, 1);
        assert_eq!(during, (None, false));
    });
    assert_eq!(faults.unless_paused(|| ()), Some(()));
}

#[test]
fn a_restarted_server_adopts_the_faults_of_its_peers_unless_it_has_newer_ones() {
    let peer = Faults::default();
    inject(&peer, &FaultAction::Cut { link: [1, 2] }, 2);
    inject(&peer, &FaultAction::Slow { factor: 5 }, 2);
    let after = |newer: &[FaultAction]| {
        let faults = Faults::default();
        assert!(faults.begin_recall(ServerId(2)) && !faults.begin_recall(ServerId(2)));
        newer.iter().for_each(|action| inject(&faults, action, 1));
        faults.finish_recall(ServerId(2), &peer.answer_recall(ServerId(1)));
        faults.report(ServerId(1))
    };
    assert_eq!(after(&[]), "server 1 does not hear 2, runs 5 times slower");
    assert_eq!(after(&[HEAL, FaultAction::Slow { factor: 1 }]), "server 1 is well");
}

/// Servers of different versions exchange these bytes.
#[test]
fn actions_keep_their_bytes_and_are_checked_on_arrival() {
    let pins: [(FaultAction, &[u8]); 13] = [
        (FaultAction::Basic(Fault::Pause { ms: 9 }), &[0, 2, 9]),
        (FaultAction::Basic(Fault::Disk { ms: 9 }), &[0, 3, 9]),
        (FaultAction::Basic(Fault::Drop { percent: 9 }), &[0, 4, 9]),
        (FaultAction::Cut { link: [7, 9] }, &[1, 7, 9]),
        (FaultAction::Connect { link: [7, 9] }, &[2, 7, 9]),
        (FaultAction::Isolate { server: 9 }, &[3, 9]),
        (FaultAction::Reconnect { server: 9 }, &[4, 9]),
        (FaultAction::Delay { ms: 9 }, &[5, 9]),
        (FaultAction::Pause, &[6]),
        (FaultAction::Resume, &[7]),
        (FaultAction::Crash { ms: Some(9) }, &[8, 1, 9]),
        (FaultAction::Restart, &[9]),
        (FaultAction::Slow { factor: 9 }, &[10, 9]),
    ];
    for (action, bytes) in pins {
        assert_eq!(encode(&action), ClusterFault::Action(bytes.to_vec()));
        assert_eq!(decode(encode(&action)), Ok(action));
    }
    for action in [FaultAction::Slow { factor: 0 }, FaultAction::Delay { ms: u64::MAX }] {
        assert!(decode(encode(&action)).is_err());
    }
    assert!(decode(ClusterFault::Action(vec![99])).is_err());
}
