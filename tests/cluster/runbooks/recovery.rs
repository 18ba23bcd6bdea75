//! The ways out when a cluster cannot recover by itself.

use super::page::Runbook;
use super::site::{ALL, Site};
use super::{LOST_MAJORITY, SKIP_ENTRY};

#[test]
#[ignore = "root: creates namespaces"]
fn an_entry_is_skipped_and_a_lost_majority_is_rebuilt() {
    let site = Site::deploy(3, 11);
    skip_an_entry(&site);
    rebuild_from_a_survivor(&site);
}

/// `fatal_entry` has an entry that really kills the servers. This one is harmless.
fn skip_an_entry(site: &Site) {
    let mut runbook = Runbook::open(SKIP_ENTRY);
    assert_eq!(site.ask(1, "SET fatal write"), "OK");
    ALL.into_iter().for_each(|host| assert_eq!(site.ask(host, "GET fatal"), "write"));
    // Each server has synced the entry once it has applied a later one and is ready.
    site.assert_serves(&ALL);
    site.kill_all();
    let dump = runbook.inline("log dump").replace("DIR", &Site::data(1));
    let line = site.run(1, &format!("{dump} | grep 'SET fatal'"));
    let entry = line.split_whitespace().find(|word| word.contains("@T")).expect("its id");
    let skip = runbook.next("skip-entry").replace("1234@T7", entry);
    for host in ALL {
        let skip = skip.replace(&Site::data(1), &Site::data(host));
        assert!(site.run(host, &format!("{skip} --force")).contains("SET fatal"));
    }
    site.start_all();
    assert_eq!(site.ask(2, "EXISTS fatal"), "0");
    site.assert_serves(&ALL);
}

fn rebuild_from_a_survivor(site: &Site) {
    let mut runbook = Runbook::open(LOST_MAJORITY);
    let on_survivor = site.application().progress();
    // A read makes the survivor catch up with all writes so far.
    assert_eq!(site.ask(1, "GET write:0"), "0");
    (2..=3).for_each(|host| site.lose_disk(host));
    site.application().allow_last_jobs_to_return(|| site.stop(1));
    site.application().allow_lost_writes(on_survivor);
    site.application().allow_repeated_jobs(on_survivor);
    let verify = runbook.inline("log verify").replace("DIR", &Site::data(1));
    assert!(site.run(1, &verify).contains("last entry"));
    site.start(1, &runbook.next("--alone"));
    site.application().check(&["host1:7001"]);
    (2..=3).for_each(|host| site.start(host, &runbook.inline("raft-server serve --bootstrap")));
    site.assert_restored();
}
