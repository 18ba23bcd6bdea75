//! Undoing a mistake on a running cluster: `log dump` names the user, and `import --until` brings
//! the keys back.

use std::io::{self, Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::thread;

use rustix::process::Signal;

use crate::support::{Cluster, Connection, LEADER_TIMEOUT, run, says, wait_for};

fn start() -> (Cluster, Connection) {
    let cluster = Cluster::prepare_open(1);
    cluster.set("backup", "directory = \"backups\"\narchive_interval_ms = 20");
    cluster.set("storage", "log_tail_bytes = 0");
    cluster.start_all();
    cluster.wait_for_log(1, "wrote backup=");
    let mut client = Connection::open(&cluster.address(1));
    wait_for("the version rises", LEADER_TIMEOUT, || {
        (client.call("EVAL \"return 1\" 0") == ":1").then_some(())
    });
    (cluster, client)
}

#[track_caller]
fn write(client: &mut Connection, requests: &[&str]) {
    for request in requests {
        let reply = client.call(request);
        assert!(!reply.starts_with('-'), "{request}: {reply}");
    }
}

/// Deletes all keys, waits until the archive has that entry, and returns the index before it.
fn flush(cluster: &Cluster, client: &mut Connection) -> i64 {
    let before = client.integer("LASTINDEX");
    write(client, &["FLUSHALL"]);
    let search = format!("log dump backups --command FLUSHALL --since {}", before + 1);
    wait_for("the archive has the entry", LEADER_TIMEOUT, || {
        run(cluster, &search, 0).contains("FLUSHALL").then_some(before)
    })
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_flushall_is_undone_and_the_later_writes_are_kept() {
    let (cluster, client) = &mut start();
    write(client, &["SET lost old", "RPUSH both old", "SET lease old EX 9000", "SET unwanted old"]);
    write(client, &["SELECT 3", "HSET hash field old", "SELECT 0", "SET brief old PX 500"]);
    let deadline = client.integer("PEXPIRETIME lease");
    let brief = std::time::Instant::now();
    let before = flush(cluster, client);
    write(client, &["RPUSH both new", "SET later new", "SET unwanted new", "DEL unwanted"]);
    wait_for("the deadline passes", LEADER_TIMEOUT, || {
        (brief.elapsed().as_millis() > 1000).then_some(())
    });

    says(cluster, "import backups", 2, "add --until");
    says(cluster, "import redis://127.0.0.1:1 --until 1", 2, "needs a log");
    says(cluster, "import backups --until 999999", 12, "do not reach that point");
    says(cluster, &format!("import backups --until {} --delete", before + 1), 12, "had 0 keys");
    let import = format!("import backups --until {before}");
    says(cluster, &format!("{import} --dry-run"), 12, "\"lost\": the cluster lacks this key");
    assert_eq!(client.integer("DBSIZE"), 2);
    says(cluster, &format!("{import} --match l* --database 0"), 0, "2 keys copied");
    says(cluster, &import, 12, "\"both\": the cluster has this key with other contents");
    for (request, reply) in [
        ("GET lost", "+old"),
        ("GET unwanted", "+old"),
        ("LINDEX both 0", "+new"),
        ("GET later", "+new"),
        ("PEXPIRETIME lease", &format!(":{deadline}")),
        ("DBSIZE", ":5"),
        ("SELECT 3", "+OK"),
        ("HGET hash field", "+old"),
        ("SELECT 0", "+OK"),
    ] {
        assert_eq!(client.call(request), reply, "{request}");
    }
    run(cluster, &format!("{import} --replace"), 0);
    assert_eq!([client.call("LINDEX both 0"), client.call("GET later")], ["+old", "+new"]);
    says(cluster, &format!("{import} --delete"), 0, "1 deleted");
}

#[test]
fn a_queue_that_a_worker_empties_at_once_comes_back_only_once() {
    let (cluster, client) = &mut start();
    write(client, &["RPUSH jobs only"]);
    let before = flush(cluster, client);
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let proxy = listener.local_addr().expect("an address");
    let server = cluster.address(1);
    // With --delete, each pass ends with INFO.
    let worker = thread::spawn(move || {
        let work = || assert_eq!(Connection::open(&server).call("LPOP jobs"), "+only");
        intercept(&listener, &server, b"INFO", work);
    });
    let import = format!("import backups {proxy} --until {before} --replace --delete");
    says(cluster, &import, 12, "another client has changed it");
    worker.join().expect("the worker has got the job");
    assert_eq!(client.integer("LLEN jobs"), 0);
}

/// Forwards one connection to `server`, and calls `before` once, before it forwards `command`.
fn intercept(listener: &TcpListener, server: &str, command: &[u8], before: impl FnOnce()) {
    let (tool, _) = listener.accept().expect("a connection");
    let server = TcpStream::connect(server).expect("the server");
    let mut before = Some(before);
    thread::scope(|scope| {
        scope.spawn(|| io::copy(&mut &server, &mut &tool));
        let mut buffer = vec![0; 1 << 16];
        while let Ok(count @ 1..) = (&tool).read(&mut buffer) {
            let has_command = buffer[..count].windows(command.len()).any(|it| it == command);
            if let Some(before) = before.take_if(|_| has_command) {
                before();
            }
            (&server).write_all(&buffer[..count]).expect("the server reads");
        }
        server.shutdown(Shutdown::Both).expect("an open socket");
    });
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_key_that_a_client_creates_during_the_import_is_not_overwritten() {
    let (cluster, client) = &mut start();
    // Enough for a temporary key.
    let large = "EVAL \"for i = 1, 30 do redis.call('RPUSH', 'raced', ('x'):rep(1e5)) end\" 0";
    for (old, command) in
        [("SET raced old", "WATCH"), ("SET raced old", "MULTI"), (large, "RENAME")]
    {
        write(client, &["DEL raced", old, "SET other old"]);
        let before = flush(cluster, client);
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let proxy = listener.local_addr().expect("an address");
        let server = cluster.address(1);
        let writer = thread::spawn(move || {
            let race = || write(&mut Connection::open(&server), &["SET raced new"]);
            intercept(&listener, &server, command.as_bytes(), race);
        });
        let import = format!("import backups {proxy} --until {before}");
        says(cluster, &import, 12, "\"raced\": another client has written this key");
        writer.join().expect("the proxy ends");
        assert_eq!([client.call("GET raced"), client.call("GET other")], ["+new", "+old"]);
        assert_eq!(client.integer("DBSIZE"), 2);
    }
}

#[cfg(target_os = "linux")]
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_tool_says_so_if_the_keys_do_not_fit_into_its_memory() {
    use std::process::Command;

    use crate::support::{BINARY, output_within, text};

    let (cluster, client) = &mut start();
    for key in 0..128 {
        write(client, &[&format!("EVAL \"redis.call('SET', {key}, ('x'):rep(1e6))\" 0")]);
    }
    let before = flush(cluster, client);
    for tool in ["import backups", "restore backups --replace --id 1 --data copy"] {
        let mut command = Command::new("sh");
        let line = format!("ulimit -d 100000; exec \"$0\" {tool} --until {before}");
        command.args(["-c", &line, BINARY]).current_dir(cluster.path());
        let output = output_within(command, 6 * LEADER_TIMEOUT);
        let is_explained = text(&output).contains("run it again with more memory");
        assert!(output.status.code() == Some(1) && is_explained, "{}", text(&output));
    }
    assert_eq!(client.integer("DBSIZE"), 0);
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn the_log_names_a_user_who_has_since_been_changed_or_deleted() {
    let (cluster, admin) = &mut start();
    let send_as = |user: &str, request: &str| {
        let mut client = Connection::open(&cluster.address(1));
        write(&mut client, &[&format!("AUTH {user} any"), request]);
    };
    write(admin, &["ACL SETUSER ana on nopass ~* +@all", "ACL SETUSER bo on nopass ~* +@all"]);
    send_as("ana", "SET first ana");
    write(admin, &["ACL SETUSER ana -keys"]);
    send_as("ana", "SET second ana");
    write(admin, &["ACL DELUSER ana"]);
    send_as("bo", "SET third bo");
    flush(cluster, admin);
    for source in ["backups", "data-1", "data-1 --full"] {
        let lines = run(cluster, &format!("log dump {source}"), 0);
        for (key, user) in [("first", "ana"), ("second", "ana"), ("third", "bo")] {
            let line = lines.lines().find(|it| it.contains(&format!("SET {key} "))).expect(key);
            assert!(line.ends_with(&format!(") user={user}")), "{source}: {line}");
        }
    }
    says(cluster, "log dump backups --json --key third", 0, r#""user":"bo""#);
    says(cluster, "log dump backups --json --command FLUSHALL", 0, r#""user":"default""#);

    // A restored cluster has no entry that has created the user.
    cluster.signal(1, Signal::TERM);
    cluster.wait_exit(1, LEADER_TIMEOUT);
    run(cluster, "restore backups --replace --id 1 --data data-1", 0);
    cluster.serve(1);
    assert_eq!(cluster.client(1).retry("SET started yes"), "+OK");
    send_as("bo", "SET fourth bo");
    says(cluster, "log dump data-1 --key fourth", 0, ") user=bo");
    wait_for("the archive names the user", 2 * LEADER_TIMEOUT, || {
        run(cluster, "log dump backups --key fourth", 0).contains(") user=bo").then_some(())
    });
}
