//! Backing up and restoring.

use std::assert_matches;

use super::hosts::TIMEOUT;
use super::page::Runbook;
use super::site::{ALL, Site};
use super::{BACK_UP, PIPES, RECOVER, RESTORE, SCHEDULE, SEARCH, UNDO, UNDO_WITHOUT_BACKUP};
use crate::support::{text, wait_for};

#[test]
#[ignore = "root: creates namespaces"]
fn a_backup_is_taken_and_restored() {
    let site = Site::deploy(4, 10);
    let mut runbook = Runbook::open(BACK_UP);
    let in_backup = site.application().progress();
    site.run(1, &runbook.next("backup --to blue.snap"));
    site.run(1, &runbook.next("snapshot verify"));
    site.run(1, &format!("({}\n) | grep write:0", runbook.next("snapshot dump")));
    let mut pipes = Runbook::open(PIPES);
    site.run(1, &pipes.next("gzip"));
    assert_eq!(site.ask(1, "SET later write"), "OK");
    site.assert_serves(&ALL);

    site.stop_all();
    site.application().allow_lost_writes(in_backup);
    site.application().allow_repeated_jobs(in_backup);
    (2..=3).for_each(|host| site.copy("blue.snap", 1, host));
    let restore = Runbook::open(RESTORE).next("restore blue.snap");
    ALL.into_iter().for_each(|host| site.start(host, &restore));
    site.assert_restored();
    assert_eq!(site.ask(2, "EXISTS later"), "0");

    // Without `--replace`, a restore makes a copy, which needs an id of its own.
    site.configure("[cluster]\nid = 'green'");
    for name in ["cluster.toml", "blue.snap.gz"] {
        site.copy(name, 1, 4);
    }
    site.run(4, &pipes.next("restore -"));
    site.run(4, &format!("raft-server snapshot dump --state {} | grep write:0", Site::data(2)));
}

/// The index before the last FLUSHALL that a search has printed.
fn index_before_mistake(found: &str) -> Option<String> {
    let line = found.lines().rfind(|line| line.contains(" FLUSHALL"))?;
    let (index, _) = line.split_whitespace().find_map(|word| word.split_once("@T"))?;
    Some((index.parse::<u64>().expect("an index") - 1).to_string())
}

/// Sends FLUSHALL, and returns the index before it as soon as the search finds it in the archive.
fn make_mistake(site: &Site, search: &str) -> String {
    let find = || index_before_mistake(&String::from_utf8_lossy(&site.try_run(1, search).stdout));
    let earlier = find();
    assert_eq!(site.ask(2, "FLUSHALL"), "OK");
    wait_for("the archive has the mistake", TIMEOUT, || {
        find().filter(|index| Some(index) != earlier.as_ref())
    })
}

fn recover_deleted_keys(site: &Site) {
    let mut runbook = Runbook::open(RECOVER);
    let search = runbook.next("log dump");
    let import = runbook.next("import");
    assert_eq!(site.ask(1, "SET changed before"), "OK");
    let import = import.replace("20516", &make_mistake(site, &search));
    assert_eq!(site.ask(3, "SET changed after"), "OK");
    // The mistake has freed the lock. The recovery must not take it from its next holder.
    site.application().lock_with_higher_token();
    site.application().while_worker_is_stopped(|| {
        assert_eq!(site.try_run(1, &import).status.code(), Some(12));
        assert_eq!(site.ask(1, "GET changed"), "after");
        let replace = runbook.inline("--replace").replace("KEY", "changed");
        site.run(1, &format!("{import} {replace}"));
    });
    assert_eq!(site.ask(1, "GET changed"), "before");
    site.assert_serves(&ALL);
}

/// Even if the operator does not stop the worker, a single run repeats no job.
fn recover_beside_the_worker(site: &Site) {
    let mut runbook = Runbook::open(RECOVER);
    let index = make_mistake(site, &runbook.next("log dump"));
    let import = runbook.next("import").replace("20516", &index);
    let output = site.try_run(1, &format!("{import} --replace"));
    // The code depends on whether the worker takes a job before the queue is verified.
    assert_matches!(output.status.code(), Some(0 | 12), "{}", text(&output));
    // The lock has come back without its lease, so this waits until it expires.
    site.application().lock_with_higher_token();
    site.assert_serves(&ALL);
}

#[test]
#[ignore = "root: creates namespaces"]
fn a_flushall_is_undone_with_and_without_the_disks() {
    let site = Site::prepare(3, 15);
    site.configure(Runbook::open(SCHEDULE).settings());
    site.launch();
    recover_deleted_keys(&site);
    recover_beside_the_worker(&site);
    roll_back_from_the_archive(&site);
    roll_back_from_the_disks(&site);
}

/// No job may repeat, because the worker has found the queue empty since the mistake.
fn roll_back_from_the_archive(site: &Site) {
    let mut runbook = Runbook::open(UNDO);
    let search = runbook.next("log dump");
    assert_eq!(site.ask(1, "SET user:1 ana"), "OK");
    assert_eq!(site.ask(2, "SET last write"), "OK");
    let before_mistake = site.application().progress();
    let index = make_mistake(site, &search);
    ALL.into_iter().for_each(|host| site.lose_disk(host));
    site.application().allow_lost_writes(before_mistake);
    let found = site.run(1, &Runbook::open(SEARCH).next("--key 'user:*'"));
    assert!(found.contains("SET user:1 ana") && !found.contains("SET last"), "{found}");
    let restore = runbook.next("--until 20516").replace("20516", &index);
    ALL.into_iter().for_each(|host| site.start(host, &restore));
    site.run(1, &runbook.next("--wait-ready"));
    assert_eq!(site.ask(1, "GET last"), "write");
    site.assert_restored();
}

fn roll_back_from_the_disks(site: &Site) {
    let mut runbook = Runbook::open(UNDO_WITHOUT_BACKUP);
    assert_eq!(site.ask(2, "SET last again"), "OK");
    let before_mistake = site.application().progress();
    assert_eq!(site.ask(3, "FLUSHALL"), "OK");
    ALL.into_iter().for_each(|host| assert_eq!(site.ask(host, "EXISTS last"), "0"));
    site.stop_all();
    site.application().allow_lost_writes(before_mistake);
    let index = index_before_mistake(&site.run(1, &runbook.next("log dump"))).expect("the entry");
    let restore = runbook.next("--until 20516").replace("20516", &index);
    for host in ALL {
        let own = restore.replace(&Site::data(1), &Site::data(host));
        site.start(host, &own.replace("--id 1", &format!("--id {host}")));
    }
    site.assert_restored();
    assert_eq!(site.ask(1, "GET last"), "again");
}
