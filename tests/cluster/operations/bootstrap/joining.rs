//! `serve --join` takes only an id that an operator has had admitted.

use std::fs;

use super::{command, server_id, start_with_file, wait_for_voters, wipe, write_and_check};
use crate::support::{Cluster, run};

#[test]
#[ignore = "slow: waits for the former server to be silent"]
fn a_joiner_waits_for_the_operator_and_then_listens_where_the_cluster_expects_it() {
    let cluster = Cluster::prepare(4);
    let mut keys = Vec::new();
    cluster.list_servers(1..=3);
    for place in 1..=3 {
        cluster.init(place);
        cluster.serve(place);
    }
    write_and_check(&cluster, 3, &mut keys);
    wipe(&cluster, 2);

    // Its file has the addresses that this test keeps for a fourth server.
    let file = fs::read_to_string(cluster.config()).expect("read cluster.toml");
    let stale = (file.replace(&cluster.address(2), &cluster.address(4)))
        .replace(&cluster.peer_address(2), &cluster.peer_address(4));
    start_with_file(&cluster, 2, &stale, "--join");
    cluster.wait_for_log(2, "waiting for admission");
    assert_eq!(server_id(&cluster, 2), None);
    let addresses =
        |at| format!("--client {} --peer {}", cluster.address(at), cluster.peer_address(at));
    run(&cluster, &format!("member replace 2 {}", addresses(2)), 0);
    cluster.wait_for_log(2, "restarting to listen on them");
    wait_for_voters(&cluster, &[1, 1002, 3]);

    // No file has a block for place 4.
    cluster.spawn(4, command(&cluster, 4, "--join"));
    cluster.wait_for_log(4, "waiting for admission");
    run(&cluster, &format!("member add 4 {}", addresses(4)), 0);
    wait_for_voters(&cluster, &[1, 1002, 3, 4]);
    cluster.restart(4);
    write_and_check(&cluster, 4, &mut keys);
}
