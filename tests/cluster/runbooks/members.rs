//! Deploying a cluster, and changing its members.

use super::hosts::{Hosts, TIMEOUT};
use super::page::Runbook;
use super::site::{ALL, Site};
use super::{
    ADD_OR_REMOVE, ADD_REPLICA, CHANGE_ADDRESS, CHECK, DEPLOY_BRIEFLY, MOVE_LEADER, PROMOTE,
    REPLACE_DISK,
};
use crate::support::{text, wait_for};

#[test]
#[ignore = "root: creates namespaces"]
fn the_readme_deploys_a_cluster_that_is_closed_to_the_network() {
    let mut hosts = Hosts::new(4, 8);
    let mut runbook = Runbook::open(DEPLOY_BRIEFLY);
    hosts.name = "db";
    runbook.next("cargo install");
    hosts.run_all(1, runbook.until("serve --bootstrap"));
    let site = Site::new(hosts, runbook.next("serve --bootstrap"));
    (2..=3).for_each(|host| site.give_files(host));
    ALL.into_iter().for_each(|host| site.start(host, &site.serve));
    site.run(1, &runbook.next("--wait-ready"));
    site.start_application(Some(site.credentials()));

    let insecure = "redis-cli --tls --insecure -h db1 -p 7001";
    assert_eq!(site.run(1, &format!("REDISCLI_AUTH=$(cat password) {insecure} SET k v")), "OK\n");
    wait_for("the write is in the archive, beside a backup", TIMEOUT, || {
        let line = "raft-server log dump /mnt/backups --key k; ls /mnt/backups/*.snap";
        let output = site.try_run(4, line);
        (output.status.success() && text(&output).contains("SET k v")).then_some(())
    });
    assert!(site.run(4, &format!("{insecure} GET k")).starts_with("NOAUTH"));
    assert!(!text(&site.try_run(4, "redis-cli -h db1 -p 7001 GET k")).starts_with('v'));
    let request = r"GET /api/cluster HTTP/1.1\r\nHost: db1:7201\r\nConnection: close\r\n\r\n";
    let ask = format!("printf '{request}' | openssl s_client -quiet -connect db1:7201");
    let response = text(&site.try_run(4, &ask));
    assert!(response.contains("HTTP/1.1 401") || response.contains("HTTP/1.1 403"), "{response}");
    site.assert_serves(&ALL);
}

#[test]
#[ignore = "root: creates namespaces"]
fn members_are_restarted_replaced_moved_added_and_removed() {
    let site = Site::deploy(6, 9);
    let mut check = Runbook::open(CHECK);
    assert!(site.run(2, &check.next("status")).contains("leader"));
    let list = check.next("member list");
    assert!(site.run(3, &list).contains("host2:7101"));

    site.restart_one_at_a_time();
    site.assert_serves(&ALL);

    site.run(1, &Runbook::open(MOVE_LEADER).next("leader transfer 2"));
    assert!(site.ask(2, "INFO raft").contains("raft_role:leader"));

    change_the_address(&site);
    assert!(site.run(3, &list).contains("new2:7101"));
    replace_disks(&site);
    let members = site.run(1, &list);
    assert!(members.contains("n1002") && members.contains("n1003"), "{members}");
    add_and_remove(&site);
    let members = site.run(4, &list);
    assert!(members.contains("host4:7101") && !members.contains("host3:7101"), "{members}");
    add_and_promote_a_replica(&site, &list);
    replace_a_host(&site);
}

fn change_the_address(site: &Site) {
    // The certificate must have the name that clients will use.
    let mut runbook = Runbook::open(CHANGE_ADDRESS);
    site.run(1, &runbook.inline("certs"));
    site.give_files(2);
    site.processes.wait_for_log(2, &runbook.inline("reloaded"));
    site.run(1, &runbook.next("member update 2"));
    site.application().check(&["new2:7001"]);
    site.stop(2);
    site.start(2, &site.serve);
    site.assert_serves(&ALL);
}

fn replace_disks(site: &Site) {
    site.lose_disk(3);
    site.start(3, &site.serve);
    site.assert_serves(&ALL);

    let mut runbook = Runbook::open(REPLACE_DISK);
    site.lose_disk(2);
    site.run(1, &runbook.next("member replace 2"));
    site.start(2, &runbook.next("serve --join"));
    site.assert_serves(&ALL);
}

/// Host 6 takes the place of host 2.
fn replace_a_host(site: &Site) {
    let mut runbook = Runbook::open(REPLACE_DISK);
    site.lose_disk(2);
    site.run(1, &runbook.inline("certs").replace("new2", "new6"));
    site.give_files_of(2, 6);
    let replace = runbook.next("member replace 2");
    site.run(1, &format!("{replace} --client new6:7001 --peer new6:7101 --http new6:7201"));
    site.start(6, &runbook.next("serve --join"));
    site.assert_serves(&[1, 4, 5, 6]);
    site.run(1, &Runbook::open(MOVE_LEADER).next("leader transfer 2"));
    site.assert_serves(&[6]);
}

fn add_and_remove(site: &Site) {
    let mut runbook = Runbook::open(ADD_OR_REMOVE);
    site.run(1, &runbook.inline("certs --id 4"));
    site.give_files(4);
    site.run(1, &runbook.next("member add 4"));
    site.start(4, &runbook.next("serve --join"));
    site.assert_serves(&[1, 2, 3, 4]);
    site.run(1, &runbook.next("member remove 3"));
    site.stop(3);
    site.assert_serves(&[1, 2, 4]);
}

fn add_and_promote_a_replica(site: &Site, list: &str) {
    let mut runbook = Runbook::open(ADD_REPLICA);
    site.run(1, "raft-server certs --id 5 --host host5");
    site.give_files(5);
    site.run(1, &runbook.next("--learner"));
    let serve = runbook.next("serve --join");
    site.start(5, &serve);
    site.run(1, &runbook.next("--wait-ready"));
    site.assert_serves(&[1, 5]);
    site.lose_disk(5);
    site.run(1, &format!("raft-server {}", runbook.inline("member replace")));
    site.start(5, &serve);
    site.assert_serves(&[1, 5]);
    let members = site.run(1, list);
    assert!(members.contains("n1005") && members.contains("learner"), "{members}");
    site.run(1, &Runbook::open(PROMOTE).next("member promote 5"));
    assert!(!site.run(1, list).contains("learner"));
    site.assert_serves(&[1, 2, 4, 5]);
}
