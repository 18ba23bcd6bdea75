//! `restore --replace`, with cluster.toml and the certificates unchanged.

use std::fs;
use std::path::Path;

use raft_server::storage::directory::read_identity;

use super::member::{run, says, serve_with};
use crate::support::{Cluster, LEADER_TIMEOUT, wait_for};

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
