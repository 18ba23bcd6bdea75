//! Backing up and restoring.

use super::hosts::TIMEOUT;
use super::page::Runbook;
use super::site::{ALL, Site};
use super::{BACK_UP, PIPES, RECOVER, RESTORE, SCHEDULE, SEARCH, UNDO, UNDO_WITHOUT_BACKUP};
use crate::support::wait_for;

#[test]
#[ignore = "needs root"]
fn a_backup_is_taken_and_restored() {
    let site = Site::deploy(4, 10);
    let mut runbook = Runbook::open(BACK_UP);
    site.run(1, &runbook.next("backup --to blue.snap"));
    site.run(1, &runbook.next("snapshot verify"));
    assert!(site.run(1, &runbook.next("snapshot dump")).contains("first"));
    let mut pipes = Runbook::open(PIPES);
    site.run(1, &pipes.next("gzip"));
    assert_eq!(site.ask(1, "SET later write"), "OK");

    site.stop_all();
    (2..=3).for_each(|host| site.copy("blue.snap", 1, host));
    let restore = Runbook::open(RESTORE).next("restore blue.snap");
    ALL.into_iter().for_each(|host| site.start(host, &restore));
    site.assert_serves(&ALL);
    assert_eq!(site.ask(2, "EXISTS later"), "0");

    // Without `--replace`, a restore makes a copy, which needs an id of its own.
    site.configure("[cluster]\nid = 'green'");
    for name in ["cluster.toml", "blue.snap.gz"] {
        site.copy(name, 1, 4);
    }
    site.run(4, &pipes.next("restore -"));
    let state = site.run(4, "raft-server snapshot dump --state /var/lib/raft-server/server-2");
    assert!(state.contains("first"), "{state}");
}

/// The index before the last FLUSHALL that a search has printed.
fn index_before_mistake(found: &str) -> Option<String> {
    let line = found.lines().rfind(|line| line.contains(" FLUSHALL"))?;
    let (index, _) = line.split_whitespace().find_map(|word| word.split_once("@T"))?;
    Some((index.parse::<u64>().expect("an index") - 1).to_string())
}

/// Undoes a FLUSHALL and keeps the later writes. Returns the index before that FLUSHALL.
fn recover_deleted_keys(site: &Site) -> String {
    let mut runbook = Runbook::open(RECOVER);
    let search = runbook.next("log dump");
    assert_eq!(site.ask(1, "SET changed before"), "OK");
    assert_eq!(site.ask(2, "FLUSHALL"), "OK");
    assert_eq!(site.ask(3, "MSET changed after later write"), "OK");
    let index = wait_for("the archive has the mistake", TIMEOUT, || {
        index_before_mistake(&String::from_utf8_lossy(&site.try_run(1, &search).stdout))
    });
    let import = runbook.next("import").replace("20516", &index);
    assert_eq!(site.try_run(1, &import).status.code(), Some(12));
    assert_eq!(site.ask(1, "GET changed"), "after");
    site.run(1, &format!("{import} {}", runbook.inline("--replace")));
    assert_eq!(site.ask(1, "GET changed"), "before");
    assert_eq!(site.ask(1, "GET later"), "write");
    site.assert_serves(&ALL);
    index
}

#[test]
#[ignore = "needs root"]
fn a_flushall_is_undone_with_and_without_the_disks() {
    let site = Site::prepare(3, 15);
    site.configure(Runbook::open(SCHEDULE).settings());
    site.launch();
    let earlier = recover_deleted_keys(&site);

    let mut runbook = Runbook::open(UNDO);
    let search = runbook.next("log dump");
    assert_eq!(site.ask(1, "SET user:1 ana"), "OK");
    assert_eq!(site.ask(2, "SET last write"), "OK");
    assert_eq!(site.ask(3, "FLUSHALL"), "OK");
    let index = wait_for("the archive has the mistake", TIMEOUT, || {
        index_before_mistake(&String::from_utf8_lossy(&site.try_run(1, &search).stdout))
            .filter(|index| *index != earlier)
    });
    ALL.into_iter().for_each(|host| site.lose_disk(host));
    let found = site.run(1, &Runbook::open(SEARCH).next("--key 'user:*'"));
    assert!(found.contains("SET user:1 ana") && !found.contains("SET last"), "{found}");
    let restore = runbook.next("--until 20516").replace("20516", &index);
    ALL.into_iter().for_each(|host| site.start(host, &restore));
    site.run(1, &runbook.next("--wait-ready"));
    assert_eq!(site.ask(1, "GET last"), "write");
    site.assert_serves(&ALL);

    let mut runbook = Runbook::open(UNDO_WITHOUT_BACKUP);
    assert_eq!(site.ask(2, "SET last again"), "OK");
    assert_eq!(site.ask(3, "FLUSHALL"), "OK");
    ALL.into_iter().for_each(|host| assert_eq!(site.ask(host, "DBSIZE"), "0"));
    site.stop_all();
    let index = index_before_mistake(&site.run(1, &runbook.next("log dump"))).expect("the entry");
    let restore = runbook.next("--until 20516").replace("20516", &index);
    for host in ALL {
        let own = restore.replace(&Site::data(1), &Site::data(host));
        site.start(host, &own.replace("--id 1", &format!("--id {host}")));
    }
    site.assert_serves(&ALL);
    assert_eq!(site.ask(1, "GET last"), "again");
}
