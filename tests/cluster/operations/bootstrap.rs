//! `serve --bootstrap` and `serve --join`. This file has the founding, and the shared steps.

mod damage;
mod joining;
mod lost_data;
mod lost_majority;
mod rejoining;
mod rollback;

use std::assert_matches;
use std::collections::BTreeSet;
use std::fs;
use std::process::Command;
use std::time::Duration;

use raft_server::internals::storage::directory::read_identity;
use rustix::process::Signal;

use crate::support::{
    Answer, BINARY, Client, Cluster, LEADER_TIMEOUT, Protocol, output_within, text, wait_for,
};

/// Enough for the rule's own delays, an election and a catch-up.
const TIMEOUT: Duration = Duration::from_secs(30);

fn command(cluster: &Cluster, place: usize, flag: &str) -> Command {
    let mut command = cluster.command("serve", place, &cluster.data(place));
    command.arg(flag);
    command
}

fn bootstrap(cluster: &Cluster, place: usize) {
    cluster.spawn(place, command(cluster, place, "--bootstrap"));
}

/// Kills the server, and deletes its data directory.
fn wipe(cluster: &Cluster, place: usize) {
    cluster.kill(place);
    fs::remove_dir_all(cluster.data(place)).expect("a data directory");
}

/// `None` while the data directory is not initialized.
fn server_id(cluster: &Cluster, place: usize) -> Option<u32> {
    read_identity(&cluster.data(place)).ok().map(|identity| identity.server_id.0)
}

/// Waits until the first places have these servers, and each has exactly them as its voters.
fn wait_for_voters(cluster: &Cluster, servers: &[u32]) {
    let sorted: BTreeSet<&u32> = servers.iter().collect();
    let names: Vec<String> = sorted.iter().map(|id| format!("n{id}")).collect();
    for (place, server) in (1..).zip(servers) {
        wait_for(&format!("n{server} is one of the voters {servers:?}"), TIMEOUT, || {
            (server_id(cluster, place)? == *server).then_some(())?;
            let log = cluster.log_text(place);
            let latest = log.rsplit_once("the members are ")?.1.lines().next()?;
            latest.split(' ').filter(|word| !word.contains('=')).eq(&names).then_some(())?;
            cluster.status(place).filter(|it| it.voters == servers.len() && it.committed_in_term)
        });
    }
}

/// Writes a new key, and checks that each of the first `places` has all keys so far.
fn write_and_check(cluster: &Cluster, places: usize, keys: &mut Vec<String>) {
    let client = |place| Client::with_protocol(Protocol::Resp, vec![cluster.address(place)]);
    let key = format!("key-{}", keys.len());
    assert_eq!(client(1).retry(&format!("SET {key} value")), "+OK");
    keys.push(key);
    for place in 1..=places {
        let found = client(place).retry(&format!("EXISTS {}", keys.join(" ")));
        assert_eq!(found, format!(":{}", keys.len()), "place {place}");
    }
}

/// Starts a server whose file is `text`, while the others keep theirs.
fn start_with_file(cluster: &Cluster, place: usize, text: &str, flag: &str) {
    let file = cluster.path().join(format!("cluster-{place}.toml"));
    fs::write(&file, text).expect("a writable directory");
    let mut command = Command::new(BINARY);
    command.args(["serve", flag, "--id", &place.to_string(), "--config"]).arg(file);
    command.arg("--data").arg(cluster.data(place));
    cluster.spawn(place, command);
}

fn assert_no_warning(log: &str) {
    assert!(super::quiet::warnings_in(log).is_empty(), "{log}");
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn one_command_founds_restarts_and_replaces_a_wiped_leader_under_tls_and_a_password() {
    let cluster = Cluster::prepare(3);
    cluster.enable_http();
    cluster.enable_tls("");
    cluster.enable_password("");
    let start = |place: usize| {
        let mut command = Command::new(BINARY);
        command.args(["serve", "--bootstrap", "--config"]).arg(cluster.config());
        command.arg("--data").arg(cluster.data(place));
        command.env("HOSTNAME", format!("raft-{}", place - 1));
        cluster.spawn(place, command);
    };
    fs::create_dir_all(cluster.data(3).join("lost+found")).expect("a writable directory");
    [3, 1].into_iter().for_each(start);
    cluster.wait_for_log(3, "waiting for an answer from place 2");
    cluster.wait_for_probe(3, "/livez", 200);
    assert!(cluster.wait_for_probe(3, "/readyz", 503).contains("waiting for the other servers"));
    cluster.signal(1, Signal::TERM);
    assert!(cluster.wait_exit(1, LEADER_TIMEOUT).success());
    [1, 2].into_iter().for_each(start);

    wait_for_voters(&cluster, &[1, 2, 3]);
    let mut keys = Vec::new();
    write_and_check(&cluster, 3, &mut keys);
    assert_no_warning(&cluster.log_text(2));

    let leader = cluster.leader();
    let follower = cluster.follower();
    let identity = || read_identity(&cluster.data(follower)).expect("an identity").journal_id;
    let before = identity();
    cluster.kill(follower);
    start(follower);
    wipe(&cluster, leader);
    let logged = cluster.log_text(leader).len();
    start(leader);
    let mut servers = [1, 2, 3];
    servers[leader - 1] += 1000;
    wait_for_voters(&cluster, &servers);
    write_and_check(&cluster, 3, &mut keys);
    assert_eq!(identity(), before);
    assert_no_warning(&cluster.log_text(leader)[logged..]);
}

#[test]
fn a_directory_that_is_not_wholly_empty_is_refused_and_left_alone() {
    let cluster = Cluster::prepare(1);
    let data = cluster.data(1);
    let refusal = |flag| {
        let listing = || fs::read_dir(&data).into_iter().flatten().count();
        let before = listing();
        let output = output_within(command(&cluster, 1, flag), LEADER_TIMEOUT);
        assert_eq!(listing(), before);
        (output.status.code(), text(&output))
    };
    let plain = text(&cluster.serve_refused(1, &data));
    assert!(plain.contains("status: 4") && plain.contains("serve --bootstrap"), "{plain}");
    assert!(!data.exists());

    cluster.init(1);
    let identity = data.join("identity.json");
    let aside = cluster.path().join("aside");
    fs::rename(&identity, &aside).expect("an identity");
    for flag in ["--bootstrap", "--join"] {
        let (code, message) = refusal(flag);
        assert!(code == Some(4) && message.contains("has no identity.json"), "{message}");
    }
    fs::rename(&aside, &identity).expect("an identity");
    fs::remove_dir_all(data.join("journal")).expect("a journal");
    assert_eq!(refusal("--bootstrap").0, Some(5));

    let mut nameless = Command::new(BINARY);
    nameless.args(["serve", "--bootstrap", "--config"]).arg(cluster.config());
    nameless.env("HOSTNAME", "laptop");
    let nameless = text(&output_within(nameless, LEADER_TIMEOUT));
    assert!(nameless.contains("status: 2") && nameless.contains("give --id"), "{nameless}");
}

#[test]
#[ignore = "slow: waits for the reminder in the log"]
fn a_majority_of_empty_servers_waits_for_the_rest_and_says_for_whom() {
    let cluster = Cluster::prepare(3);
    bootstrap(&cluster, 2);
    bootstrap(&cluster, 3);
    wait_for("a reminder", TIMEOUT, || {
        (cluster.log_text(2).matches("waiting for an answer from place 1 ").count() > 1)
            .then_some(())
    });
    let answer = Client::with_protocol(Protocol::Resp, vec![cluster.address(2)]).request("GET a");
    assert_matches!(&answer, Answer::Refused(it) if it.contains("LOADING"));
    assert_eq!([2, 3].map(|place| server_id(&cluster, place)), [None, None]);
    bootstrap(&cluster, 1);
    wait_for_voters(&cluster, &[1, 2, 3]);
    (1..=3).for_each(|place| assert_no_warning(&cluster.log_text(place)));
}

#[test]
#[ignore = "slow: each start waits before founding"]
fn a_founding_survives_kill_9_at_every_stage() {
    let cluster = Cluster::prepare(3);
    let has_logged = |words| (1..=3).any(|place| cluster.log_text(place).contains(words));
    for stage in ["directory is empty", "before founding", "to confirm that", "founded cluster"] {
        (1..=3).for_each(|place| bootstrap(&cluster, place));
        wait_for(stage, TIMEOUT, || has_logged(stage).then_some(()));
        (1..=3).for_each(|place| cluster.signal(place, Signal::KILL));
        (1..=3).for_each(|place| assert!(!cluster.wait_exit(place, TIMEOUT).success()));
    }
    (1..=3).for_each(|place| bootstrap(&cluster, place));
    wait_for_voters(&cluster, &[1, 2, 3]);
    write_and_check(&cluster, 3, &mut Vec::new());
}

/// A directory in the place of a temporary file makes place 2 fail as it begins to found.
#[test]
#[ignore = "slow: each start waits before founding"]
fn a_server_that_failed_to_found_follows_the_record_of_the_others() {
    let cluster = Cluster::prepare(3);
    (1..=3).for_each(|place| bootstrap(&cluster, place));
    cluster.wait_for_log(2, "directory is empty");
    let obstacle = cluster.data(2).join("founders.json.new");
    fs::create_dir(&obstacle).expect("a writable directory");
    // If it is the first to decide, the others may miss its answer and need it once more.
    while cluster.wait_exit(2, TIMEOUT).code() == Some(7) && server_id(&cluster, 1).is_none() {
        bootstrap(&cluster, 2);
    }
    assert_eq!([1, 2].map(|place| server_id(&cluster, place)), [Some(1), None]);
    fs::remove_dir(&obstacle).expect("it is there");
    bootstrap(&cluster, 2);
    wait_for_voters(&cluster, &[1, 2, 3]);
}

#[test]
fn a_server_inside_a_data_directory_founds_no_cluster_but_may_join_one() {
    let cluster = Cluster::start(3);
    assert_eq!(cluster.client(1).retry("INCR visits"), ":1");
    (1..=3).for_each(|place| cluster.kill(place));
    let nested = |verb, place| {
        let mut command = cluster.command(verb, place, &cluster.data(place).join("a/b"));
        command.args((verb == "serve").then_some("--bootstrap"));
        command
    };
    for verb in ["init", "serve"] {
        (1..=3).for_each(|place| cluster.spawn(place, nested(verb, place)));
        (1..=3).for_each(|place| assert_eq!(cluster.wait_exit(place, TIMEOUT).code(), Some(4)));
    }
    cluster.wait_for_log(1, "give its directory with --data");

    // While the members are down, it waits for them.
    let earlier = cluster.log_text(3).len();
    cluster.spawn(3, nested("serve", 3));
    wait_for("a round without answers", TIMEOUT, || {
        cluster.log_text(3)[earlier..].contains("rounds waiting ").then_some(())
    });
    (1..=2).for_each(|place| bootstrap(&cluster, place));
    assert_eq!(cluster.client(1).retry("INCR visits"), ":2");
    assert_eq!(cluster.client(3).retry("GET visits"), "+2");
}
