//! `raft-server import` and `export`. A second cluster stands in for Redis, and
//! `tests/external/redis/importing.py` repeats the round trips with a real one.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::process::Command;
use std::time::Duration;

use serde_json::{Value, json};

use crate::support::{BINARY, Cluster, Connection, authorize, output_within, text};

const TIMEOUT: Duration = Duration::from_secs(60);

/// Keys of every type, as `export` writes them, apart from the times in the stream.
const KEYS: &str = r#"{"database":0,"key":"list","type":"list","value":["b","","b"]}
{"database":0,"key":"set","type":"set","value":["\r\n","1"]}
{"database":0,"key":{"base64":"/w=="},"type":"string","expires_at_ms":4000000000123,"value":"é"}
{"database":7,"key":"hash","type":"hash","value":[["a",{"base64":"/gA="}]]}
{"database":7,"key":"zset","type":"zset","value":[["a","-inf"],["b","0.1"]]}
"#;

const STREAM: [&str; 6] = [
    "SELECT 15",
    "XADD events 1-1 a 1",
    "XADD events 2-1 b 2",
    "XGROUP CREATE events workers 0",
    "XREADGROUP GROUP workers ana STREAMS events >",
    "XDEL events 2-1",
];

/// Runs a subcommand on the cluster, in its directory. Returns the exit code and the report, or
/// the message if there is no report.
fn run(cluster: &Cluster, arguments: &[&str]) -> (i32, Value) {
    let mut command = Command::new(BINARY);
    command.current_dir(cluster.path()).args(arguments).arg("--json");
    if !arguments.contains(&"--from") {
        authorize(command.arg(cluster.address(1)));
    }
    let output = output_within(command, TIMEOUT);
    let report = serde_json::from_slice(&output.stdout).unwrap_or_else(|_| text(&output).into());
    (output.status.code().expect("an exit code"), report)
}

fn succeed(cluster: &Cluster, arguments: &[&str]) -> Value {
    let (code, report) = run(cluster, arguments);
    assert_eq!((code, &report["verified"]), (0, &json!(true)), "{arguments:?}: {report}");
    report
}

fn fail(cluster: &Cluster, arguments: &[&str], expected_code: i32, words: &str) {
    let (code, message) = run(cluster, arguments);
    assert!(code == expected_code && message.to_string().contains(words), "{code}: {message}");
}

/// The keys that one of the report's lists names. The exit code must be 12.
fn listed(cluster: &Cluster, arguments: &[&str], list: &str) -> Value {
    let (code, report) = run(cluster, arguments);
    assert_eq!((code, &report["verified"]), (12, &json!(false)), "{arguments:?}: {report}");
    report[list].as_array().expect("a list").iter().map(|it| it["key"].clone()).collect()
}

/// Returns the last reply.
fn send(cluster: &Cluster, requests: &[&str]) -> String {
    let mut connection = Connection::open(&cluster.address(1));
    let replies = requests.iter().map(|request| connection.request(request).join(" "));
    let replies = replies.inspect(|reply| assert!(!reply.starts_with('-'), "{reply}"));
    Vec::from_iter(replies).pop().expect("a request")
}

fn put(cluster: &Cluster, name: &str, contents: impl AsRef<[u8]>) {
    fs::write(cluster.path().join(name), contents).expect("file access");
}

fn get(cluster: &Cluster, name: &str) -> Vec<u8> {
    fs::read(cluster.path().join(name)).expect("file access")
}

fn filled(cluster: Cluster) -> Cluster {
    cluster.wait_until_settled();
    put(&cluster, "keys.jsonl", KEYS);
    succeed(&cluster, &["import", "keys.jsonl"]);
    cluster
}

/// A cluster without TLS and a password, and its URL.
fn stand_in_for_redis() -> (Cluster, String) {
    let cluster = Cluster::prepare_open(1);
    cluster.start_all();
    cluster.wait_until_settled();
    let url = format!("redis://{}", cluster.address(1));
    (cluster, url)
}

#[test]
fn every_type_survives_every_way_out_and_in() {
    let cluster = filled(Cluster::start(1));
    let (redis, url) = stand_in_for_redis();
    send(&cluster, &STREAM);
    let describe = ["SELECT 15", "XPENDING events workers"];
    let pending = send(&cluster, &describe);
    let backup = cluster.path().join("keys.snap");
    assert_eq!(run(&cluster, &["backup", "--to", backup.to_str().expect("UTF-8")]).0, 0);
    succeed(&cluster, &["export", "--to", "out.rdb"]);
    succeed(&cluster, &["export", "--from", "keys.snap", "--to", "out.jsonl"]);
    succeed(&cluster, &["export", "--to", &url]);
    assert_eq!(send(&redis, &describe), pending);
    for source in ["out.rdb", "out.jsonl", "keys.snap", &url] {
        send(&cluster, &["FLUSHALL"]);
        assert_eq!(succeed(&cluster, &["import", source])["keys"], 6);
        assert_eq!(send(&cluster, &describe), pending);
        send(&cluster, &["SELECT 15", "DEL events"]);
        succeed(&cluster, &["export", "--to", "again.jsonl", "--force"]);
        assert_eq!(String::from_utf8(get(&cluster, "again.jsonl")).as_deref(), Ok(KEYS));
    }
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_difference_is_listed_and_is_corrected_only_if_a_flag_asks() {
    let cluster = filled(Cluster::start(1));
    send(&cluster, &["PEXPIRE list 9999999", "DEL set", "SET ours 1", "SELECT 3", "SET far 1"]);
    let import = |flags: &[&'static str]| [&["import", "keys.jsonl"], flags].concat();
    let dry_run = import(&["--dry-run", "--replace", "--delete"]);
    assert_eq!(listed(&cluster, &dry_run, "not_copied"), json!(["list", "set"]));
    assert_eq!(listed(&cluster, &import(&[]), "not_copied"), json!(["list"]));
    assert_eq!(listed(&cluster, &import(&["--replace"]), "extra"), json!(["ours", "far"]));
    succeed(&cluster, &import(&["--merge"]));
    succeed(&cluster, &import(&["--delete", "--match", "[ls]*"]));
    assert_eq!(succeed(&cluster, &import(&["--delete", "--database", "3"]))["deleted"], 1);
    assert_eq!(listed(&cluster, &import(&[]), "extra"), json!(["ours"]));
    succeed(&cluster, &import(&["--delete"]));
    assert_eq!(send(&cluster, &["EXISTS ours"]), ":0");
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn nothing_is_deleted_if_the_source_may_be_incomplete() {
    let cluster = filled(Cluster::start(1));
    let (redis, url) = stand_in_for_redis();
    succeed(&cluster, &["export", "--to", "set.rdb", "--match", "set"]);
    put(&cluster, "aof", [&get(&cluster, "set.rdb")[..], b"*1\r\n$5\r\nMULTI\r\n"].concat());
    assert_eq!(listed(&cluster, &["import", "aof", "--delete"], "not_checked"), json!([null]));
    put(&cluster, "empty", "");
    fail(&cluster, &["import", "empty", "--delete"], 2, "no keys");
    succeed(&cluster, &["export", "--to", "none.rdb", "--match", "none"]);
    fail(&cluster, &["import", "none.rdb", "--delete"], 2, "--delete is refused");

    succeed(&cluster, &["export", "--to", &url]);
    send(&redis, &["ACL SETUSER narrow on nopass +@all ~s*"]);
    let import = ["import", &url, "--source-user", "narrow", "--delete"];
    assert_eq!(listed(&cluster, &import, "not_checked"), json!([null, null]));
    succeed(&cluster, &[&import[..], &["--match", "s*"]].concat());
    succeed(&cluster, &["import", "keys.jsonl", "--dry-run"]);
}

#[test]
fn a_damaged_file_writes_nothing_and_what_cannot_be_imported_is_listed() {
    let cluster = filled(Cluster::start(1));
    succeed(&cluster, &["export", "--to", "out.rdb"]);
    send(&cluster, &["FLUSHALL"]);
    let rdb = get(&cluster, "out.rdb");
    let twice = KEYS.repeat(2);
    // More than one batch precedes the damage.
    let line =
        |key| format!("{}\n", json!({"key": format!("{key}"), "type": "string", "value": ""}));
    let long = String::from_iter((0..600).map(line));
    let mut flipped = rdb.clone();
    flipped[rdb.len() - 2] ^= 1;
    let files = [
        (&rdb[..rdb.len() - 1], "ends too early"),
        (&flipped, "checksum"),
        (&long.as_bytes()[..long.len() - 3], "line 600"),
        (twice.as_bytes(), "twice"),
    ];
    for (contents, words) in files {
        put(&cluster, "damaged", contents);
        fail(&cluster, &["import", "damaged"], 5, words);
        assert_eq!(send(&cluster, &["DBSIZE"]), ":0");
    }
    let lines = [
        "\u{feff}",
        r#"{"key":"profile","type":"ReJSON-RL","value":{}}"#,
        r#"{"database":16,"key":"far","type":"string","value":""}"#,
        r#"{"key":"old","type":"string","value":"","expires_at_ms":1500000000000}"#,
        r#"{"value":"","key":"fine","type":"string"}"#,
    ];
    put(&cluster, "mixed", lines.join("\r\n"));
    assert_eq!(listed(&cluster, &["import", "mixed"], "not_copied"), json!([null, "profile"]));
    assert_eq!(send(&cluster, &["KEYS *"]), "*1 +fine");
}

#[test]
fn an_export_replaces_a_file_only_if_it_is_forced_and_succeeds() {
    let cluster = filled(Cluster::start(1));
    put(&cluster, "out.rdb", "precious");
    fail(&cluster, &["export", "--to", "out.rdb"], 1, "--force");
    fail(&cluster, &["export", "--to", "cache:6379"], 2, "redis://");
    let from_no_backup = ["export", "--from", "keys.jsonl", "--to", "out.rdb", "--force"];
    fail(&cluster, &from_no_backup, 5, "keys.jsonl");
    assert_eq!(get(&cluster, "out.rdb"), b"precious");
    assert!(!cluster.path().join("out.rdb.new").exists());
    succeed(&cluster, &["export", "--to", "out.rdb", "--force"]);
    assert!(get(&cluster, "out.rdb").starts_with(b"REDIS0009"));
    let metadata = cluster.path().join("out.rdb").metadata().expect("the file");
    assert_eq!(metadata.permissions().mode() & 0o777, 0o600);
}

/// An RDB file without a checksum.
fn rdb_file(version: &str, items: &[u8]) -> Vec<u8> {
    [version.as_bytes(), items, b"\xff\0\0\0\0\0\0\0\0"].concat()
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_file_that_other_tools_have_reformatted_or_padded_is_imported() {
    let cluster = filled(Cluster::start(1));
    let keys: Vec<Value> = KEYS.lines().map(|it| it.parse().expect("JSON")).collect();
    let indented = String::from_iter(keys.iter().map(|it| format!("{it:#}\r\n")));
    succeed(&cluster, &["export", "--to", "out.rdb"]);
    let rdb = |end: &[u8]| [&get(&cluster, "out.rdb"), end].concat();
    let files = [
        format!("\u{feff}{indented}").into_bytes(),
        json!(keys).to_string().into(),
        format!("{:#}\n", json!(keys)).into(),
        rdb(&[0; 512]),
        rdb(b"\r\n"),
        rdb(&[b'a'; 40]),
    ];
    for contents in files {
        put(&cluster, "file", contents);
        assert_eq!(succeed(&cluster, &["import", "file", "--dry-run"])["keys"], 5);
    }
    // These objects cross the end of the reader's buffer, and the last is longer than the buffer.
    let long = |bytes: usize| {
        let key = bytes.to_string();
        let value = "}".repeat(bytes);
        json!({"key": key, "type": "string", "value": value})
    };
    put(&cluster, "file", json!([40_000, 50_000, 300_000].map(long)).to_string());
    assert_eq!(succeed(&cluster, &["import", "file", "--merge"])["keys"], 3);
    assert_eq!(send(&cluster, &["STRLEN 300000"]), ":300000");
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_file_that_cannot_be_imported_is_named_and_is_not_called_damaged() {
    let cluster = Cluster::start(1);
    let tar = [&[b'x'; 257][..], b"ustar"].concat();
    let base = rdb_file("REDIS0010", b"\xfa\x08aof-base\xc0\x01\x00\x01k\x01v");
    let files: [(&[u8], i32, &str); 19] = [
        (b"", 2, "empty"),
        (b"\xef\xbb\xbf\r\n", 2, "empty"),
        (b"[]", 2, "empty"),
        (br#"[{"key":"k","type":"string","value":""},"#, 5, "array is not closed"),
        (b"\x1f\x8b", 5, "gzip"),
        (b"\x28\xb5\x2f\xfd", 5, "zstd"),
        (b"BZh9", 5, "bzip2"),
        (b"\x04\x22\x4d\x18", 5, "lz4"),
        (b"VCS\x01", 5, "CONFIG SET rdbcompression yes"),
        (b"PK\x03\x04", 5, "zip archive"),
        (&tar, 5, "tar archive"),
        (b"{\0\"\0", 5, "UTF-16LE"),
        (b"key,value\nk,v\n", 5, "CSV"),
        (b"#TS:1700000000\r\n*1\r\n", 5, "append-only"),
        (&base, 5, "only the base file"),
        (&rdb_file("REDIS0018", b""), 5, "RDB version 18"),
        (&rdb_file("VALKEY082", b""), 5, "RDB version 82"),
        (&rdb_file("REDIS0015", b"\xe6\xf0"), 5, "type 230"),
        (&rdb_file("REDIS0002", b"\x09\x01k\x07\x01\x01f\x01\x00v\xff"), 5, "before 2.6"),
    ];
    for (contents, expected_code, words) in files {
        put(&cluster, "file", contents);
        let (code, message) = run(&cluster, &["import", "file"]);
        let message = message.to_string();
        let is_named = message.contains(words) && !message.contains("damaged");
        assert!(code == expected_code && is_named, "{words}: {code}: {message}");
    }
    for (contents, words) in [(&b"\x1f\x8b"[..], "gzip"), (&base, "RDB file"), (b"{}", "JSON,")] {
        put(&cluster, "file", contents);
        fail(&cluster, &["export", "--from", "file", "--to", "out.rdb"], 5, words);
    }
}

#[test]
fn a_key_with_an_implausible_deadline_is_listed_and_is_not_deleted() {
    let cluster = filled(Cluster::start(1));
    for at_ms in [-1, 0, 60_000, 4_102_444_800_i64] {
        let line = json!({"key": "set", "type": "string", "value": "", "expires_at_ms": at_ms});
        put(&cluster, "file", line.to_string());
        let import = ["import", "file", "--replace", "--delete"];
        assert_eq!(listed(&cluster, &import, "not_copied"), json!(["set"]));
        assert_eq!(send(&cluster, &["SCARD set"]), ":2");
    }
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_lock_from_a_running_cluster_gets_a_deadline_or_the_report_warns() {
    let cluster = Cluster::start(1);
    let (source, url) = stand_in_for_redis();
    cluster.wait_until_settled();
    let lease = send(&source, &["LEASE GRANT 600000"]).replace(':', "");
    let lock = format!("LOCK job a LEASE {lease}");
    let set = format!("SET short a LEASE {lease}");
    send(&source, &[&lock, &set, "EXPIRE short 300", "SET plain a"]);
    // A tick of lease time during the last pass counts as a write, so the exit code may be 12.
    for flag in ["--replace", "--dry-run"] {
        let (_, report) = run(&cluster, &["import", &url, flag]);
        assert_eq!((&report["keys"], &report["not_copied"]), (&json!(3), &json!([])), "{report}");
    }
    let mut target = Connection::open(&cluster.address(1));
    assert!((301..=601).contains(&target.integer("TTL job")));
    assert!((1..=301).contains(&target.integer("TTL short")));
    assert_eq!(target.integer("TTL plain"), -1);

    send(&source, &["ACL SETUSER narrow on nopass ~* +@all -lease"]);
    fail(&cluster, &["import", &url, "--source-user", "narrow"], 12, "under a lease");
}

#[test]
fn a_file_of_keydb_keeps_its_deadlines_and_lists_those_of_members() {
    let cluster = Cluster::start(1);
    let string = |text: &str| [&[text.len() as u8], text.as_bytes()].concat();
    let field = |name, value| [&[0xfa], &string(name)[..], &string(value)].concat();
    let expiring = |at_ms: i64, key: &str| {
        let stamp = field("mvcc-tstamp", "1");
        [&[0xfc], &at_ms.to_le_bytes()[..], &stamp, &[0], &string(key), &string("v")].concat()
    };
    let keys =
        [expiring(4_000_000_000_123, "session"), expiring(1000, "lock"), expiring(-1, "kept")];
    put(&cluster, "dump.rdb", rdb_file("REDIS0009", &keys.concat()));
    assert_eq!(succeed(&cluster, &["import", "dump.rdb"])["expired"], 1);
    let deadlines = ["session", "lock", "kept"].map(|it| format!("PEXPIRETIME {it}"));
    assert_eq!(deadlines.map(|it| send(&cluster, &[&it])), [":4000000000123", ":-2", ":-1"]);

    // The set is the last key of a batch.
    let mut items: Vec<u8> = (0..499).flat_map(|it| expiring(-1, &it.to_string())).collect();
    items.extend([&[2], &string("tags")[..], &[1], &string("new")].concat());
    items
        .extend([field("keydb-subexpire-key", "new"), field("keydb-subexpire-when", "5")].concat());
    items.extend(field("search-index", "books"));
    put(&cluster, "dump.rdb", rdb_file("REDIS0009", &items));
    let arguments = ["import", "dump.rdb", "--merge"];
    assert_eq!(listed(&cluster, &arguments, "not_copied"), json!([null, "tags"]));
    assert_eq!(send(&cluster, &["SISMEMBER tags new"]), ":1");
}

#[test]
fn a_file_that_is_outdated_or_that_a_server_would_misread_is_not_verified() {
    let cluster = Cluster::start(1);
    assert_eq!(cluster.client(1).retry("SET balance 100"), "+OK");
    succeed(&cluster, &["export", "--to", "dump.rdb"]);
    succeed(&cluster, &["import", "dump.rdb"]);
    fs::write(cluster.path().join("appendonly.aof"), "*1\r\n$4\r\nPING\r\n").expect("a file");
    assert_eq!(listed(&cluster, &["import", "dump.rdb"], "not_checked"), json!([null]));

    let add = format!("XADD events 1-1 body {}", "v".repeat(16_378));
    assert_eq!(cluster.client(1).retry(&add), "+1-1");
    assert_eq!(listed(&cluster, &["export", "--to", "new.rdb"], "not_checked"), json!(["events"]));
}
