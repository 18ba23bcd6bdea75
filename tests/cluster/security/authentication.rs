//! AUTH, the password file, and what a client can cost before it has authenticated.
//!
//! Each new password, and each wrong one, costs a slow hash. Users that need none are `nopass`.

mod replication;

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use crate::support::{
    Cluster, Connection, Driver, PASSWORD, StopOnDrop, output_within, text, wait_for,
};

/// Longer than several slow hashes take on a busy machine.
const TIMEOUT: Duration = Duration::from_secs(30);

fn cluster_with_password(servers: usize, settings: &str) -> Cluster {
    let cluster = Cluster::prepare(servers);
    cluster.enable_password(settings);
    cluster
}

/// The reply to AUTH with these arguments on a new connection.
fn auth(cluster: &Cluster, id: usize, arguments: &str) -> String {
    wait_for("a verdict", TIMEOUT, || {
        let reply = cluster.connect_unauthenticated(id).call(&format!("AUTH {arguments}"));
        (!reply.starts_with("-TRYAGAIN") && !reply.starts_with("-LOADING")).then_some(reply)
    })
}

/// Waits for the end of a connection, and fails if a reply comes instead.
#[track_caller]
fn assert_closed(connection: &mut Connection) {
    let error = connection.try_reply().expect_err("no further reply");
    assert_ne!(error.kind(), std::io::ErrorKind::WouldBlock, "the connection is still open");
}

/// The contents of all files under `directory`.
fn contents(directory: &Path) -> Vec<u8> {
    let entries = fs::read_dir(directory).expect("a directory");
    let paths = entries.map(|entry| entry.expect("an entry").path());
    let read = |path: &Path| fs::read(path).unwrap_or_default();
    let files = paths.map(|path| if path.is_dir() { contents(&path) } else { read(&path) });
    files.collect::<Vec<_>>().concat()
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn passwords_are_checked_and_appear_nowhere() {
    let cluster = cluster_with_password(1, "");
    cluster.init(1);
    cluster.serve_after(1, "export RUST_LOG=trace");
    cluster.wait_until_settled();
    let mut client = cluster.connect_unauthenticated(1);
    assert_eq!(client.call("RAFT SNAPSHOT"), "-NOAUTH Authentication required.");
    client.send(&format!("GET a\nAUTH {PASSWORD}\nINCR a\nACL WHOAMI\n"));
    let replies = [(); 4].map(|()| client.line());
    assert_eq!(replies, ["-NOAUTH Authentication required.", "+OK", ":1", "+default"]);

    // The hash is the SHA-256 of `secret`.
    let hash = "2bb80d537b1da3e38bd30361aa855686bde0eacd7162fef6a25fe97bf527a25b";
    assert_eq!(client.call(&format!("ACL SETUSER alice on #{hash} >hunter2-a ~* +@all")), "+OK");
    let mut alice = cluster.connect_as(1, "alice", "secret");
    assert_eq!(alice.call("ACL SETUSER alice <secret"), "+OK");
    assert_eq!(auth(&cluster, 1, "alice hunter2-a"), "+OK");
    let wrong = auth(&cluster, 1, "alice secret");
    assert!(wrong.starts_with("-WRONGPASS"), "{wrong}");
    assert_eq!(alice.call("ACL SETUSER alice off"), "+OK");
    assert_eq!(auth(&cluster, 1, "alice hunter2-a"), wrong);
    assert_eq!(alice.call("AUTH hunter2-as-name hunter2-b"), wrong);
    assert_eq!(alice.call("ACL WHOAMI"), "+alice", "a failed AUTH changes nothing");
    cluster.wait_for_log(1, "authentication failed for user=\"alice\" client=127.0.0.1:");
    assert!(client.call("AUTH hunter2-as-name x").starts_with("-WRONGPASS"));
    cluster.wait_for_log(1, "authentication failed for an unknown user");

    let requests =
        ["ACL LOG", "ACL LIST", "CLIENT LIST", "STATUS", "INFO", "LOG 1", "CONFIG GET *"];
    let shown = requests.map(|request| client.request(request).join("\n")).join("\n");
    for words in ["(unknown)", "user=alice", "authentication: on", "auth_required:1"] {
        assert!(shown.contains(words), "{words}: {shown}");
    }
    client.call("RAFT SNAPSHOT");
    wait_for("a snapshot", TIMEOUT, || cluster.status(1).filter(|status| status.snapshot > 0));
    let mut check = cluster.command("serve", 1, &cluster.data(1));
    check.arg("--check-config");
    let texts = [shown, cluster.log_text(1), text(&output_within(check, TIMEOUT))];
    let everything = [texts.concat().into_bytes(), contents(&cluster.data(1))].concat();
    let digest: Vec<u8> =
        (0..32).map(|at| u8::from_str_radix(&hash[2 * at..][..2], 16).expect("hex")).collect();
    for secret in [PASSWORD.as_bytes(), b"hunter2", hash.as_bytes(), &digest] {
        assert_eq!(memchr::memmem::find(&everything, secret), None, "{}", secret.escape_ascii());
    }
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn the_password_file_matters_only_at_first_and_a_lost_password_can_be_reset() {
    let cluster = cluster_with_password(1, "");
    cluster.init(1);
    fs::write(cluster.password_file(), "\n").expect("a writable directory");
    let refused = cluster.serve_refused(1, &cluster.data(1));
    assert_eq!(refused.status.code(), Some(3), "{}", text(&refused));
    assert!(text(&refused).contains("the password file is empty"), "{}", text(&refused));

    cluster.enable_password("");
    cluster.serve(1);
    cluster.wait_for_log(1, "the user default has its first password");
    let mut admin = Connection::open(&cluster.address(1));
    assert_eq!(admin.call("ACL SETUSER default off -@all"), "+OK");
    fs::remove_file(cluster.password_file()).expect("the file exists");
    cluster.restart(1);
    cluster.wait_for_log(1, "[auth] password_file is ignored");

    let new = cluster.path().join("new");
    let reset = cluster.data(1).join("reset-password.json");
    fs::write(&new, "a-new-password\n").expect("a writable directory");
    let mut command = cluster.command("reset-password", 1, &cluster.data(1));
    command.arg("--password-file").arg(new);
    let output = output_within(command, TIMEOUT);
    assert!(output.status.success(), "{}", text(&output));
    assert_eq!(reset.metadata().expect("the file").permissions().mode() & 0o777, 0o600);
    assert!(!fs::read_to_string(&reset).expect("the file").contains("a-new-password"));
    assert_eq!(cluster.connect_unauthenticated(1).call("PING"), "-NOAUTH Authentication required.");
    cluster.reload(1);
    cluster.wait_for_log(1, "the user default has been reset");
    assert!(!reset.exists());
    assert_eq!(cluster.connect_as(1, "default", "a-new-password").call("INCR a"), ":1");
    assert!(auth(&cluster, 1, PASSWORD).starts_with("-WRONGPASS"));
}

#[test]
fn turning_authentication_on_spares_only_the_connection_that_does_it() {
    for driver in [Driver::Blocking, Driver::Polling] {
        let cluster = Cluster::prepare(1);
        cluster.disable_password();
        cluster.replace_section("auth", Some("timeout_ms = 200"));
        cluster.start_all();
        let _idle = driver.select(&cluster);
        let [mut admin, mut idle, mut feed] = [(); 3].map(|()| cluster.connect_unauthenticated(1));
        assert_eq!(idle.call("PING"), "+PONG");
        feed.integer("FEED a");
        assert_eq!(admin.call("ACL SETUSER default off"), "+OK");
        assert_eq!(admin.call("INCR a"), ":1");
        assert_eq!(feed.line(), "-NOAUTH Authentication required.");
        assert_eq!(idle.line(), "-NOAUTH not authenticated within 200 ms (auth.timeout_ms)");
        assert_closed(&mut idle);
        assert_eq!(admin.call("ACL SETUSER default on"), "+OK");
        assert_eq!(cluster.connect_unauthenticated(1).call("GET a"), "+1");
    }
}

#[test]
fn a_person_has_a_minute_to_type_the_password() {
    let cluster = cluster_with_password(1, "");
    cluster.start_all();
    cluster.leader();
    let setting = Connection::open(&cluster.address(1)).request("CONFIG GET auth.timeout_ms");
    assert_eq!(setting.last().map(String::as_str), Some("+60000"), "{setting:?}");
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn connections_that_do_not_authenticate_keep_no_user_out() {
    let cluster = cluster_with_password(1, "timeout_ms = 600000");
    cluster.limit("connections = 16");
    cluster.start_all();
    let mut admin = Connection::open(&cluster.address(1));
    assert_eq!(admin.call("ACL SETUSER reader on nopass +ping"), "+OK");
    wait_for("only this connection is open", TIMEOUT, || {
        admin.request("STATUS").contains(&"+connections: 1".to_owned()).then_some(())
    });
    let mut silent: Vec<_> = (0..40).map(|_| cluster.connect_unauthenticated(1)).collect();
    let mut readers: Vec<_> = (0..11).map(|_| cluster.connect_as(1, "reader", "x")).collect();
    assert_closed(&mut silent[0]);

    // The last four places are for administrators, and being local does not get one.
    assert_eq!(auth(&cluster, 1, "reader x"), "-ERR max number of clients reached");
    assert_eq!(auth(&cluster, 1, PASSWORD), "+OK");
    for connection in readers.iter_mut().chain([&mut admin]) {
        assert_eq!(connection.call("PING"), "+PONG");
    }
}

#[test]
#[ignore = "slow: opens 15,000 connections"]
fn connections_that_do_not_authenticate_keep_no_user_out_of_a_small_server() {
    use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
    let cluster = cluster_with_password(1, "timeout_ms = 600000");
    cluster.init(1);
    cluster.serve_after(1, "ulimit -d 196608");
    cluster.leader();
    let maximum = getrlimit(Resource::Nofile).maximum;
    setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum }).expect("setrlimit");
    let unfinished = format!("*2\r\n$4\r\nAUTH\r\n$3000\r\n{}", "x".repeat(2500));
    let connect = |_| {
        let mut socket = std::net::TcpStream::connect(cluster.address(1)).expect("a connection");
        let _may_be_closed = std::io::Write::write_all(&mut socket, unfinished.as_bytes());
        socket
    };
    let _silent = Vec::from_iter((0..15_000).map(connect));
    cluster.wait_for_log(1, "the pool connections has refused clients");
    assert_eq!(auth(&cluster, 1, PASSWORD), "+OK");
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_flood_of_guesses_is_throttled_and_locks_nobody_out() {
    const GUESSERS: usize = 32;
    let cluster = cluster_with_password(1, "");
    cluster.limit("request_deadline_ms = 14000"); // for two slow hashes on a busy machine
    cluster.start_all();
    let mut admin = Connection::open(&cluster.address(1));
    assert_eq!(admin.call("ACL SETUSER alice on >secret +ping"), "+OK");
    cluster.restart(1); // so that her password has not been verified
    cluster.leader();

    let stop = AtomicBool::new(false);
    let guesses = AtomicUsize::new(0);
    let start = Instant::now();
    thread::scope(|scope| {
        let _stop = StopOnDrop(&stop);
        for guesser in 0..GUESSERS {
            let cluster = &cluster;
            let stop = &stop;
            let guesses = &guesses;
            scope.spawn(move || {
                for number in (0..).take_while(|_| !stop.load(Ordering::Relaxed)) {
                    let user = ["default", "nobody"][guesser % 2];
                    let reply = auth(cluster, 1, &format!("{user} guess-{guesser}-{number}"));
                    assert!(reply.starts_with("-WRONGPASS"), "{reply}");
                    guesses.fetch_add(1, Ordering::Relaxed);
                }
            });
        }
        cluster.wait_for_log(1, "times=32");
        // With a slow hash each, these would take far longer than their deadline.
        let mut pool: Vec<_> = (0..200).map(|_| cluster.connect_unauthenticated(1)).collect();
        pool.iter_mut().for_each(|connection| connection.send("AUTH alice secret\n"));
        pool.iter_mut().for_each(|connection| assert_eq!(connection.line(), "+OK"));
        let asked = Instant::now();
        assert_eq!(auth(&cluster, 1, PASSWORD), "+OK");
        assert!(asked.elapsed() >= Duration::from_millis(250), "silence must not mean wrong");
    });
    // Apart from the first few, each takes a second.
    let guesses_max = GUESSERS * (start.elapsed().as_secs() as usize + 1) + 8;
    assert!(guesses.load(Ordering::Relaxed) <= guesses_max, "{guesses:?} guesses");
    assert!(cluster.log_text(1).matches("authentication failed").count() < 12);
}

#[test]
fn a_cluster_without_users_neither_counts_nor_throttles_failures() {
    let cluster = Cluster::prepare(1);
    cluster.disable_password();
    cluster.start_all();
    let mut client = cluster.connect_unauthenticated(1);
    for _ in 0..20 {
        assert!(client.call("AUTH bob x").starts_with("-WRONGPASS"));
    }
    assert_eq!(client.call("PING"), "+PONG");
    assert!(!cluster.log_text(1).contains("authentication failed"));
}
