//! Empty servers never found a second cluster beside a server that has data.

use super::{
    TIMEOUT, bootstrap, server_id, start_with_file, wait_for_voters, wipe, write_and_check,
};
use crate::support::{Cluster, output_within, text};

#[test]
fn a_wiped_majority_stops_founds_nothing_and_says_what_to_do() {
    let cluster = Cluster::start(3);
    lose_majority(&cluster);
}

#[test]
#[ignore = "slow: waits for the verdict, and then for two admissions"]
fn the_advice_after_a_lost_majority_brings_the_data_back() {
    let cluster = Cluster::start(3);
    let mut keys = Vec::new();
    write_and_check(&cluster, 3, &mut keys);
    lose_majority(&cluster);
    cluster.kill(1);
    let mut restore = cluster.command("restore", 1, &cluster.data(1));
    restore.arg(cluster.data(1)).args(["--replace", "--alone"]);
    let output = output_within(restore, TIMEOUT);
    assert!(output.status.success(), "{}", text(&output));
    (1..=3).for_each(|place| bootstrap(&cluster, place));
    wait_for_voters(&cluster, &[1, 2, 3]);
    write_and_check(&cluster, 3, &mut keys);
}

fn lose_majority(cluster: &Cluster) {
    [2, 3].into_iter().for_each(|place| wipe(cluster, place));
    [2, 3].into_iter().for_each(|place| bootstrap(cluster, place));
    for place in [2, 3] {
        assert_eq!(cluster.wait_exit(place, TIMEOUT).code(), Some(4));
        assert_eq!(server_id(cluster, place), None);
        let log = cluster.log_text(place);
        let last = log.lines().last().expect("a last line");
        let parts = ["majority is lost", "places 2, 3", "(n1)", "restore BACKUP --replace"];
        assert!(parts.iter().all(|words| last.contains(words)), "{last}");
    }
}

#[test]
#[ignore = "slow: waits before founding, and for the verdict"]
fn a_member_outside_the_file_keeps_all_the_wiped_servers_from_founding() {
    let cluster = Cluster::prepare(4);
    let longer = cluster.list_servers(1..=3);
    (1..=3).for_each(|place| bootstrap(&cluster, place));
    start_with_file(&cluster, 4, &longer, "--bootstrap");
    wait_for_voters(&cluster, &[1, 2, 3, 4]);
    (1..=3).for_each(|place| wipe(&cluster, place));
    (1..=3).for_each(|place| bootstrap(&cluster, place));
    for place in 1..=3 {
        assert_eq!(cluster.wait_exit(place, TIMEOUT).code(), Some(4));
        assert_eq!(server_id(&cluster, place), None);
        let log = cluster.log_text(place);
        assert!(log.contains("majority is lost") && log.contains("(n4)"), "{log}");
    }
}
