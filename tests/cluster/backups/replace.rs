//! `restore --replace`, with cluster.toml and the certificates unchanged.

use std::fs;
use std::path::Path;

use raft_server::internals::storage::directory::read_identity;

use crate::operations::member::{addresses, serve_with, start};
use crate::support::{Cluster, LEADER_TIMEOUT, free_ports, run, says, wait_for};

fn cluster_of(directory: &Path) -> String {
    read_identity(directory).expect("a data directory").cluster_id
}

#[test]
fn a_cluster_is_restored_in_place_under_an_id_that_has_never_served() {
    let cluster = &Cluster::start(3);
    assert_eq!(cluster.client(1).retry("SET k saved"), "+OK");
    run(cluster, "backup --to backup", 0);
    assert_eq!(cluster.client(1).retry("SET k later"), "+OK");
    let restore = |id: usize| format!("restore backup --replace --id {id} --data data-{id}");
    says(cluster, &restore(1), 4, "in use");

    // Server 3 keeps running, as a part of the old cluster.
    cluster.kill(1);
    cluster.kill(2);
    fs::write(cluster.path().join("damaged"), "not a backup").expect("a writable directory");
    run(cluster, "restore damaged --replace --id 1 --data data-1", 5);
    says(cluster, "restore backup --replace --id 1 --data data-2", 4, "server id");
    run(cluster, &format!("{} --name a/b", restore(1)), 2);
    assert_eq!([1, 2].map(|id| cluster_of(&cluster.data(id))), [cluster.id.as_str(); 2]);

    says(cluster, &restore(1), 0, "data-1/.replaced-1");
    says(cluster, &restore(1), 0, "already restored");
    assert_eq!(cluster_of(&cluster.data(1).join(".replaced-1")), cluster.id);
    cluster.serve(1);
    let mut command = cluster.command("restore", 2, &cluster.data(2));
    command.arg(cluster.path().join("backup")).args(["--replace", "--serve"]);
    cluster.spawn(2, command);
    assert_eq!(cluster.client(2).retry("GET k"), "+saved");
    let restored = cluster_of(&cluster.data(1));
    assert!(restored.starts_with(&format!("{}~", cluster.id)), "{restored}");
    wait_for("the old server is refused", LEADER_TIMEOUT, || {
        cluster.log_text(3).contains(&restored).then_some(())
    });
    says(cluster, "leader transfer 3", 10, "n3 is not responding");

    // Neither the current contents nor earlier ones may have had the id.
    cluster.kill(1);
    says(cluster, &restore(1), 3, "--name");
    says(cluster, &format!("{} --name second", restore(1)), 0, ".replaced-2");
    says(cluster, &restore(1), 3, "--name");
    assert_eq!(cluster_of(&cluster.data(1)), format!("{}~second", cluster.id));
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_survivor_restores_itself_and_the_others_join_it_empty() {
    let cluster = &Cluster::start(2);
    assert_eq!(cluster.client(1).retry("SET k v"), "+OK");
    cluster.kill(1);
    cluster.kill(2);
    fs::remove_dir_all(cluster.data(2)).expect("remove the directory");
    let restore = "restore data-1 --replace --id 1 --data data-1";
    says(cluster, restore, 2, "--alone");
    says(cluster, &format!("{restore} --alone"), 0, "keys=1");
    says(cluster, &format!("{restore} --alone"), 0, "already restored");
    serve_with(cluster, 1, "--bootstrap");
    serve_with(cluster, 2, "--bootstrap");
    wait_for("two voters", 2 * LEADER_TIMEOUT, || cluster.status(2).filter(|it| it.voters == 2));
    assert_eq!(cluster.client(2).retry("GET k"), "+v");
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_file_that_has_not_followed_the_members_is_noticed_before_anything_is_moved() {
    let cluster = &Cluster::prepare(2);
    let restore = |backup, id| format!("restore {backup} --replace --id {id} --data data-{id}");
    let addresses = format!("--client {} --peer {}", cluster.address(2), cluster.peer_address(2));
    cluster.list_servers(1..=1);
    cluster.init(1);
    cluster.serve(1);
    run(cluster, "status --wait-ready 30", 0);
    serve_with(cluster, 2, "--join");
    run(cluster, &format!("member add 2 {addresses} --wait"), 0);
    run(cluster, "backup --to grown", 0);
    cluster.kill(2);
    says(cluster, &restore("grown", 2), 3, "is not in the restored cluster");
    cluster.serve(2);
    run(cluster, "status --wait-ready 30", 0);
    run(cluster, "member remove 2", 0);
    run(cluster, "backup --to shrunk", 0);
    cluster.kill(1);

    // The file lists the removed server, without which there would be no majority.
    cluster.list_servers(1..=2);
    says(cluster, &restore("shrunk", 1), 3, "server 2 was no voter");
    assert!([1, 2].iter().all(|id| !cluster.data(*id).join(".replaced-1").exists()));
    says(cluster, &format!("{} --new-members", restore("shrunk", 1)), 0, "was no voter");
    cluster.list_servers(1..=1);
    says(cluster, &restore("grown", 1), 0, "member add 2");
}

#[test]
fn a_read_replica_with_a_block_is_not_made_a_voter_unasked() {
    let cluster = &start(1, 1, 2);
    serve_with(cluster, 2, "--join");
    run(cluster, &format!("member add --learner {} --wait", addresses(cluster, 2)), 0);
    run(cluster, "backup --to backup", 0);
    (1..=2).for_each(|id| cluster.kill(id));
    let file = fs::read_to_string(cluster.config()).expect("read cluster.toml");
    let block = |id: u32, client: &str, peer: &str| {
        format!("[[server]]\nid = {id}\nclient = '{client}'\npeer = '{peer}'\ndata = 'data-{id}'\n")
    };
    // With a third block, the others have a majority, so only the replica is a reason to refuse.
    let [client, peer] = [0, 1].map(|_| format!("127.0.0.1:{}", free_ports(1)[0]));
    let blocks =
        block(2, &cluster.address(2), &cluster.peer_address(2)) + &block(3, &client, &peer);
    fs::write(cluster.config(), format!("{file}\n{blocks}")).expect("a writable directory");
    let restore = "restore backup --replace --id 1 --data data-1";
    says(cluster, restore, 3, "server 2 was no voter");
    assert!(!cluster.data(1).join(".replaced-1").exists());
    says(cluster, &format!("{restore} --new-members"), 0, "server 2 was no voter");
    fs::write(cluster.config(), file).expect("a writable directory");
    says(cluster, restore, 0, "member add 2 --learner");
}

#[test]
fn a_server_that_has_moved_is_not_restored_at_its_old_address() {
    let cluster = &Cluster::start(1);
    let file = fs::read_to_string(cluster.config()).expect("read cluster.toml");
    let old = cluster.address(1);
    let new = format!("127.0.0.1:{}", free_ports(1)[0]);
    run(cluster, "backup --to backup", 0);
    run(cluster, &format!("member update 1 --client {new}"), 0);
    wait_for("the address is stored", LEADER_TIMEOUT, || {
        let stored = fs::read_to_string(cluster.data(1).join("addresses.json")).ok()?;
        stored.contains(&new).then_some(())
    });
    cluster.kill(1);
    let restore = "restore backup --replace --id 1 --data data-1";
    says(cluster, restore, 3, &format!("client={new}"));
    fs::write(cluster.config(), file.replace(&old, &new)).expect("a writable directory");
    run(cluster, restore, 0);
}
