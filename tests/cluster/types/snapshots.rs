//! Collections and databases in snapshots and backups, and the pauses that a large one causes.

use std::path::Path;
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use crate::support::{
    BINARY, Cluster, Connection, LEADER_TIMEOUT, StopOnDrop, authorize, retry_if_slow, succeed,
    wait_for,
};

/// Longer than a snapshot of a million elements takes on a busy machine.
const TIMEOUT: Duration = Duration::from_secs(120);

fn connect(cluster: &Cluster) -> Connection {
    let mut client = Connection::open(&cluster.address(cluster.leader()));
    wait_for("cluster version 6", LEADER_TIMEOUT, || (client.call("XLEN a") == ":0").then_some(()));
    client
}

/// The output of a subcommand that must succeed.
fn run(arguments: &[&str], file: &Path) -> String {
    succeed(authorize(Command::new(BINARY).args(arguments).arg(file)))
}

#[test]
fn a_backup_of_every_type_is_dumped_verified_and_restored() {
    let cluster = Cluster::start(1);
    let restored = Cluster::prepare(1);
    let mut client = connect(&cluster);
    let members: String = (0..2000).map(|number| format!(" member:{number}")).collect();
    for command in [
        r#"HSET hash "a\"\n" "\xff""#,
        "RPUSH list a b",
        "ZADD zset -inf a 10 b",
        "SELECT 9",
        &format!("SADD set{members}"),
        "SET string value",
        r#"XADD x 1 a "\xff""#,
        "XGROUP CREATE x g 0",
        "XREADGROUP GROUP g c STREAMS x >",
    ] {
        assert!(!client.request(command)[0].starts_with('-'), "{command}");
    }
    let file = cluster.path().join("backup");
    run(&["backup", &cluster.address(1), "--to"], &file);
    assert!(run(&["snapshot", "verify"], &file).contains(" keys=6 "));

    let dump = run(&["snapshot", "dump", "--state"], &file);
    for part in [
        "\"hash\" = hash length=1 version=",
        "\n  \"a\\\"\\n\" = \"\\xff\"\n\"list\" = list length=2 ",
        "\n  \"a\" score=-inf\n  \"b\" score=10\n",
        " database=9\n  \"member:",
        "\n  1-0 \"a\" = \"\\xff\"\n  group=\"g\" last_id=1-0 entries_read=1\n  consumer=\"c\" ",
    ] {
        assert!(dump.contains(part), "{part}: {dump}");
    }
    let dump = run(&["snapshot", "dump", "--state", "--json"], &file);
    let keys: Vec<Value> = dump.lines().map(|it| serde_json::from_str(it).expect(it)).collect();
    assert_eq!(keys[0]["elements"], json!([{"field": "a\"\n", "value_hex": "ff"}]));
    assert_eq!(keys[1]["elements"], json!([{"value": "a"}, {"value": "b"}]));
    assert_eq!(keys[2]["elements"][0], json!({"value": "a", "score": "-inf"}));
    assert_eq!(keys[3]["elements"].as_array().map(Vec::len), Some(2000));
    assert_eq!([&keys[2]["database"], &keys[4]["database"]], [&Value::Null, &json!(9)]);
    let stream = &keys[5]["elements"];
    assert_eq!(stream[0], json!({"id": "1-0", "fields": [{"field": "a", "value_hex": "ff"}]}));
    assert_eq!([&stream[3]["pending"], &stream[4]["entries_added"]], [&json!("1-0"), &json!(1)]);

    let output = restored.command("restore", 1, &restored.data(1)).arg(&file).output();
    assert!(output.expect("start the binary").status.success());
    restored.serve(1);
    let mut other = connect(&restored);
    assert_eq!(other.request("LRANGE list 0 -1"), ["*2", "+a", "+b"]);
    assert_eq!(other.call("SELECT 9"), "+OK");
    for query in ["SMEMBERS set", "GET string", "XINFO STREAM x FULL", "DBSIZE"] {
        assert_eq!(other.request(query), client.request(query), "{query}");
    }
}

/// The longest that a client waits for this write, which it repeats while `action` runs. Each
/// time, `#` stands for another negative number.
fn longest_wait(cluster: &Cluster, write: &str, action: impl FnOnce()) -> Duration {
    let mut client = connect(cluster);
    let stop = AtomicBool::new(false);
    thread::scope(|scope| {
        let writer = scope.spawn(|| {
            // Continues for a while afterwards, because memory may be freed after the reply.
            let mut longest = Duration::ZERO;
            let mut number = 0;
            let mut writes_left = 100;
            while writes_left > 0 {
                number -= 1;
                let start = Instant::now();
                client.integer(&write.replace('#', &number.to_string()));
                longest = longest.max(start.elapsed());
                writes_left -= u32::from(stop.load(Ordering::Relaxed));
            }
            longest
        });
        let guard = StopOnDrop(&stop);
        action();
        drop(guard);
        writer.join().expect("the writes succeed")
    })
}

/// Fills the key `big` with a million elements. `#` in `element` stands for a number.
fn fill(client: &mut Connection, add: &str, element: &str) {
    for first in (0..1_000_000).step_by(2000) {
        let one = |number: usize| element.replace('#', &number.to_string());
        let elements: Vec<String> = (first..first + 2000).map(one).collect();
        client.integer(&format!("{add} big {}", elements.join(" ")));
    }
}

#[test]
#[ignore = "speed: limits a pause"]
fn a_snapshot_deletion_or_expiry_of_a_million_elements_pauses_no_client() {
    let cluster = Cluster::start(1);
    let mut client = connect(&cluster);
    let check = |what: &str, write: &str, action: &mut dyn FnMut()| {
        let stalled = cluster.disk_stall_time();
        let longest = longest_wait(&cluster, write, action);
        println!("{what}: the longest wait was {longest:?}");
        cluster.pause_is_below(Duration::from_millis(50), longest, stalled)
    };
    for (add, element) in [("RPUSH", "e#"), ("SADD", "e#"), ("HSET", "f# v#"), ("ZADD", "# e#")] {
        for remove in ["DEL big", "PEXPIRE big 20"] {
            retry_if_slow(|| {
                fill(&mut client, add, element);
                // This write has to copy what it shares with the snapshot.
                let write = format!("{add} big {element}");
                let snapshot = check(&format!("{add}, snapshot"), &write, &mut || {
                    let file = cluster.path().join("backup");
                    run(&["backup", &cluster.address(1), "--to"], &file);
                    std::fs::remove_file(file).expect("the backup exists");
                    let index = cluster.status(1).expect("a running server").applied;
                    wait_for("the snapshot", TIMEOUT, || {
                        client.call("RAFT SNAPSHOT");
                        cluster.status(1).filter(|status| status.snapshot >= index)
                    });
                });
                let removal = check(&format!("{add}, {remove}"), "INCR other", &mut || {
                    assert_eq!(client.integer(remove), 1);
                    let is_gone = || (client.integer("EXISTS big") == 0).then_some(());
                    wait_for("the key is gone", TIMEOUT, is_gone);
                });
                snapshot.and(removal)
            });
        }
    }
}
