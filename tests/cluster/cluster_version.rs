//! The cluster version with real processes, and the data directories that it has left behind. The
//! upgrade from the released binary is in `upgrade`.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use raft_server::internals::storage::directory::read_identity;

use crate::support::{
    Cluster, Connection, REPLY_TIMEOUT, finish, says, succeed, text, tool, wait_for,
};

fn last_status_line(cluster: &Cluster, id: usize) -> String {
    let output = finish(&mut tool(&["status", &cluster.address(id)]));
    let output = String::from_utf8(output.stdout).expect("text");
    output.lines().last().unwrap_or_default().to_owned()
}

fn wait_for_version(cluster: &Cluster, id: usize, line: &str) {
    wait_for(line, REPLY_TIMEOUT, || (last_status_line(cluster, id) == line).then_some(()));
}

fn directory_format(cluster: &Cluster, id: usize) -> u32 {
    read_identity(&cluster.data(id)).expect("an intact directory").format
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_new_cluster_has_every_command_as_soon_as_a_majority_runs() {
    let cluster = Cluster::prepare(3);
    (1..=3).for_each(|id| cluster.init(id));
    (1..=2).for_each(|id| cluster.serve(id));
    let mut client = Connection::open(&cluster.address(3 - cluster.leader()));
    assert_eq!(client.call("HSET hash field value"), ":1");
    assert_eq!(client.call("EVAL \"return 7\" 0"), ":7");
    assert_eq!(client.call("SETRANGE large 14000000 x"), ":14000001");
    for id in 1..=2 {
        wait_for_version(&cluster, id, "cluster version 10");
        assert_eq!(directory_format(&cluster, id), 11, "older binaries are kept out");
    }
    cluster.serve(3);
    assert_eq!(cluster.client(3).retry("HGET hash field"), "+value");
}

/// The server that is down may come back with the last release, so version 10 waits for it.
#[test]
fn a_cluster_of_version_1_is_raised_and_served_while_one_of_its_servers_is_down() {
    let cluster = named_like_the_fixtures(3);
    (1..=3).for_each(|id| copy(&fixture(&format!("cluster-1/data-{id}")), &cluster.data(id)));
    fs::create_dir(cluster.data(3).join("snapshots")).expect("git keeps no empty directory");
    (1..=2).for_each(|id| cluster.serve(id));
    let leader = cluster.leader();
    let mut client = Connection::open(&cluster.address(3 - leader));
    assert_eq!(client.call("HSET hash field value"), ":1");
    assert_eq!(client.request("MGET before after count"), ["*3", "+snapshot", "+log", "+6"]);
    wait_for_version(&cluster, leader, "cluster version 9; 10 waits for n3 (older, or down)");
    assert_eq!(directory_format(&cluster, leader), 10, "the last release may still open it");

    cluster.serve(3);
    (1..=3).for_each(|id| wait_for_version(&cluster, id, "cluster version 10"));
    assert_eq!(cluster.client(3).retry("GET count"), "+6");
}

fn copy(from: &Path, to: &Path) {
    fs::create_dir(to).expect("a writable directory");
    for entry in fs::read_dir(from).expect("the fixture") {
        let path = entry.expect("a directory entry").path();
        let copied = to.join(path.file_name().expect("a name"));
        if path.is_dir() {
            copy(&path, &copied);
        } else {
            fs::copy(&path, &copied).expect("a writable directory");
        }
    }
}

fn fixture(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data/formats").join(name)
}

fn named_like_the_fixtures(servers: usize) -> Cluster {
    let cluster = Cluster::prepare(servers);
    let config = fs::read_to_string(cluster.config()).expect("read cluster.toml");
    fs::write(cluster.config(), config.replace(&cluster.id, "formats")).expect("write it");
    cluster
}

/// A stopped server with a copy of the fixture. `tests/data/formats/README` lists what filled it.
fn with_fixture(name: &str) -> Cluster {
    let cluster = named_like_the_fixtures(1);
    copy(&fixture(name), &cluster.data(1));
    cluster
}

/// The contents of every file but the lock, which holds the id of the last process.
fn contents(directory: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut files = BTreeMap::new();
    for entry in fs::read_dir(directory).expect("a directory") {
        let path = entry.expect("a directory entry").path();
        if path.is_dir() {
            files.extend(contents(&path));
        } else if !path.ends_with("LOCK") {
            files.insert(path.clone(), fs::read(path).expect("a file"));
        }
    }
    files
}

/// Release 0.1.1 raises the directory's format as soon as it raises the version. Until it takes a
/// snapshot, only the old snapshot, or the log if there is none, shows the earlier version.
#[test]
fn a_directory_of_an_unreleased_version_is_refused_and_not_changed() {
    for (is_raised, has_snapshot) in [(false, true), (true, true), (true, false)] {
        let cluster = with_fixture("cluster-2");
        let data = cluster.data(1);
        if is_raised {
            let raised = fixture("cluster-2-raised-identity.json");
            fs::copy(raised, data.join("identity.json")).expect("a writable directory");
        }
        if !has_snapshot {
            fs::remove_dir_all(data.join("snapshots")).expect("a writable directory");
            fs::create_dir(data.join("snapshots")).expect("a writable directory");
        }
        let before = contents(&data);
        let served = cluster.command("serve", 1, &data).output().expect("start the binary");
        let printed = text(&served);
        assert_eq!(served.status.code(), Some(4), "{printed}");
        for part in ["data of cluster version 2", "raft-server 0.1.1", "RAFT SNAPSHOT"] {
            assert!(printed.contains(part), "{printed}");
        }
        let other = Cluster::prepare(1);
        let restored = other.command("restore", 1, &other.data(1)).arg(&data).output();
        let restored = restored.expect("start the binary");
        let printed = text(&restored);
        assert!(!restored.status.success() && printed.contains("raft-server 0.1.1"), "{printed}");
        assert!(contents(&data) == before, "{is_raised} {has_snapshot}");
    }
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_directory_of_cluster_version_6_is_served_and_restored_with_its_users() {
    let cluster = with_fixture("cluster-6-users");
    let restored = Cluster::prepare(1);
    let output = restored.command("restore", 1, &restored.data(1)).arg(cluster.data(1)).output();
    let printed = text(&output.expect("start the binary"));
    assert!(printed.contains("with their passwords: users=3"), "{printed}");
    for cluster in [&cluster, &restored] {
        cluster.disable_password();
        cluster.log_in_as("default", "admin-secret");
        cluster.serve(1);
    }
    for cluster in [&cluster, &restored] {
        let mut admin = Connection::open(&cluster.address(cluster.leader()));
        assert_eq!(admin.request("ACL USERS"), ["*3", "+ana", "+bob", "+default"]);
        let mut ana = cluster.connect_as(1, "ana", "ana-secret");
        assert_eq!(ana.request("MGET shared ana:1"), ["*2", "+snapshot", "+log"]);
        assert_eq!(ana.call("SET ana:2 new"), "+OK");
        for forbidden in ["SET shared new", "KEYS ana:*"] {
            assert!(ana.call(forbidden).starts_with("-NOPERM"), "{forbidden}");
        }
    }
}

#[test]
fn dumps_show_the_users_without_their_hashes() {
    let cluster = with_fixture("cluster-6-users");
    let run = |arguments: &[&str]| succeed(tool(arguments).arg(cluster.data(1)));
    let journal = run(&["log", "dump"]);
    for end in [
        " ACL SETUSER ana on >(hidden) ~ana:* %R~shared &news +@read +set -keys",
        " ACL DELUSER gone (user revision 8) user=default",
        " SET ana:1 log (user revision 6) user=ana",
    ] {
        assert!(journal.lines().any(|line| line.ends_with(end)), "{end}: {journal}");
    }
    let snapshot = run(&["snapshot", "dump", "--state"]);
    assert!(snapshot.contains(" users=3, verified"), "{snapshot}");
    assert_eq!(snapshot.lines().count(), 2, "one key and the summary: {snapshot}");
    assert!(run(&["snapshot", "verify", "--json"]).contains(r#""users":3"#));
}

/// The server runs at other addresses than those in its roster.
#[test]
fn a_directory_of_cluster_version_6_is_dumped_and_served_with_its_roster() {
    let cluster = with_fixture("cluster-6-roster");
    let run = |arguments: &[&str]| succeed(tool(arguments).arg(cluster.data(1)));
    let snapshot = run(&["snapshot", "dump"]);
    let admitted = " roster n2 admitted client=127.0.0.1:12793 peer=127.0.0.1:12794 pinned\n";
    assert!(snapshot.contains(admitted), "{snapshot}");
    let json = run(&["snapshot", "verify", "--json"]);
    assert!(json.contains(r#""roster":[{"server":1,"state":"member","client":"#), "{json}");
    let journal = run(&["log", "dump"]);
    assert!(journal.contains(" roster: n2 is removed\n"), "{journal}");

    cluster.serve(1);
    let mut client = Connection::open(&cluster.address(cluster.leader()));
    assert_eq!(client.request("MGET before after"), ["*2", "+snapshot", "+log"]);
    let members = client.request("RAFT MEMBERS").concat();
    assert!(members.contains("127.0.0.1:12795"), "{members}");
}

#[test]
fn a_directory_of_cluster_version_6_is_served_with_every_type_and_database() {
    let cluster = with_fixture("cluster-6-types");
    // Otherwise the age of the fixture counts as downtime, and ONCE forgets a client after a day.
    fs::remove_file(cluster.data(1).join("clock.json")).expect("remove the clock's offset");
    cluster.serve(1);
    let mut client = Connection::open(&cluster.address(cluster.leader()));
    // Replaying SPOP takes the members that it took then.
    let popped = client.request("LRANGE popped 0 -1");
    assert_eq!(client.request("ONCE till 2 SPOP big-set 3")[1..], popped[1..]);
    for (command, reply) in [
        ("ONCE till 1 LPOP list 2", "*2 +a +b"),
        ("LRANGE list 0 -1", "*2 +c +log"),
        ("HKEYS hash", "*2 +b +a"),
        ("SMEMBERS integers", "*3 +-1 +5 +70000"),
        ("SMEMBERS set", "*2 +b +a"),
        ("ZRANGE zset 0 -1", "*3 +c +a +b"),
        ("ZSCORE zset b", "+inf"),
        ("EXPIRETIME hash", ":4102444800"),
        ("LINDEX big-list -1", "+e600"),
        ("HGET big-hash f300", "+v300"),
        ("SCARD big-set", ":597"),
        ("ZRANK big-zset e600", ":599"),
        ("EXISTS gone", ":0"),
        ("SELECT 9", "+OK"),
        ("MGET before after", "*2 +snapshot +log"),
        ("DBSIZE", ":2"),
    ] {
        assert_eq!(client.request(command).join(" "), reply, "{command}");
    }
}

#[test]
fn an_entry_of_cluster_version_6_can_be_skipped() {
    let cluster = with_fixture("cluster-6-types");
    says(&cluster, "skip-entry data-1 20@T1 --force", 0, "DEL gone");
    cluster.serve(1);
    assert_eq!(cluster.client(cluster.leader()).retry("GET gone"), "+soon");
}

#[test]
fn a_directory_of_cluster_version_6_is_served_with_its_streams_and_scripts() {
    let cluster = with_fixture("cluster-6");
    cluster.serve(1);
    let mut client = Connection::open(&cluster.address(cluster.leader()));
    // Replaying a script draws the number that it drew then.
    assert_eq!(client.request("GET drawn"), client.request("GET returned"));
    for (command, reply) in [
        ("EXISTS drawn", ":1"),
        ("XLEN jobs", ":249"),
        ("XREVRANGE jobs + - COUNT 1", "*1 *2 +250-0 *2 +n +250"),
        ("XPENDING jobs workers", "*4 :1 +3-0 +3-0 *1 *2 +ana +1"),
        ("EVALSHA 61636018f4e6b5817b89791bbed242f93fa089e3 1 visits", ":2"),
        ("LRANGE list 0 -1", "*1 +b"),
        ("CONFIG GET notify-keyspace-events", "*2 +notify-keyspace-events +xE"),
    ] {
        assert_eq!(client.request(command).join(" "), reply, "{command}");
    }
}

/// This server allows more time than the one that wrote the directory.
#[test]
fn a_directory_of_cluster_version_7_is_replayed_with_its_budget_and_without_its_skipped_entry() {
    let cluster = with_fixture("cluster-7");
    cluster.serve(1);
    let mut client = Connection::open(&cluster.address(cluster.leader()));
    for (command, reply) in [
        ("MGET before after undone", "*3 +snapshot +log _"),
        ("LRANGE jobs 0 -1", "*1 +b"),
        ("LRANGE active 0 -1", "*1 +a"),
    ] {
        assert_eq!(client.request(command).join(" "), reply, "{command}");
    }
}

#[test]
fn a_directory_of_cluster_version_9_is_served_and_returns_its_held_pop() {
    let cluster = with_fixture("cluster-9");
    cluster.serve(1);
    let mut client = Connection::open(&cluster.address(cluster.leader()));
    assert_eq!(client.request("MGET before after"), ["*2", "+snapshot", "+log"]);
    let has_returned = || (client.integer("SISMEMBER jobs a") == 1).then_some(());
    wait_for("the member returns", REPLY_TIMEOUT, has_returned);
}

#[test]
fn a_directory_of_cluster_version_10_returns_only_the_pop_that_no_write_has_confirmed() {
    let cluster = with_fixture("cluster-10");
    cluster.serve(1);
    let mut client = Connection::open(&cluster.address(cluster.leader()));
    assert_eq!(client.request("MGET before after"), ["*2", "+snapshot", "+log"]);
    wait_for("a job returns", REPLY_TIMEOUT, || (client.integer("LLEN jobs") > 0).then_some(()));
    assert_eq!(client.request("LRANGE jobs 0 -1"), ["*1", "+unconfirmed"]);
}

#[test]
fn a_directory_of_cluster_version_8_is_dumped_and_served_with_its_limits() {
    let cluster = with_fixture("cluster-8");
    says(&cluster, "log dump data-1", 0, ", and a store of 5000000 bytes");
    cluster.serve(1);
    let mut client = Connection::open(&cluster.address(cluster.leader()));
    assert_eq!(client.request("MGET before after"), ["*2", "+snapshot", "+log"]);
}
