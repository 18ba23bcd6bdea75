//! `raft-server bench` against real and fake servers: its report must match what they did.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{Shutdown, TcpListener};
use std::panic::{self, AssertUnwindSafe};
use std::process::{Command, Output, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;

use crate::support::{
    BINARY, Cluster, Connection, LEADER_TIMEOUT, authorize, free_ports, output_within,
    retry_if_slow, text, wait_for,
};

/// Enough for some hundred writes on a slow disk.
const LOAD_TIMEOUT: Duration = Duration::from_secs(60);

fn bench(addresses: &[String], options: &str) -> Output {
    let mut command = Command::new(BINARY);
    authorize(command.arg("bench").args(addresses).args(options.split_whitespace()));
    output_within(command, Duration::from_secs(60))
}

/// Runs the load generator with `--json`, and checks what must hold of every report.
fn report(addresses: &[String], options: &str) -> Value {
    checked_report(&bench(addresses, &format!("{options} --json")))
}

/// Like `report`, but the load runs until `during` returns.
fn report_during(cluster: &Cluster, options: &str, during: impl FnOnce()) -> Value {
    let mut command = Command::new(BINARY);
    authorize(command.arg("bench").args(cluster.addresses())).args(options.split_whitespace());
    command.args(["--seconds", "120", "--warmup", "0", "--json"]);
    let child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn();
    let child = child.expect("start the binary");
    let result = panic::catch_unwind(AssertUnwindSafe(during));
    kill_process(Pid::from_child(&child), Signal::INT).expect("signal the child");
    let output = child.wait_with_output().expect("wait for the child");
    result.unwrap_or_else(|panic| panic::resume_unwind(panic));
    checked_report(&output)
}

fn checked_report(output: &Output) -> Value {
    assert!(output.status.success(), "{}", text(output));
    let stderr = String::from_utf8_lossy(&output.stderr);
    let is_quiet = stderr.lines().all(|line| line.contains("unoptimized build"));
    assert!(is_quiet, "no progress without a terminal: {}", text(output));
    let json: Value = serde_json::from_slice(&output.stdout).expect("stdout is one JSON object");
    check(&json);
    json
}

fn number(json: &Value, pointer: &str) -> u64 {
    json.pointer(pointer).and_then(Value::as_u64).unwrap_or_else(|| panic!("{pointer}: {json}"))
}

fn real(json: &Value, pointer: &str) -> f64 {
    json.pointer(pointer).and_then(Value::as_f64).unwrap_or_else(|| panic!("{pointer}: {json}"))
}

/// Asserts that the counts add up and the percentiles are ordered.
fn check(json: &Value) {
    let errors: u64 = ["refused", "unknown", "lost", "wrong", "nonsense"]
        .iter()
        .map(|family| number(json, &format!("/errors/{family}")))
        .sum();
    let done = number(json, "/done");
    assert_eq!(number(json, "/requests"), done + errors, "{json}");
    assert_eq!(number(json, "/latency_ms/count"), done, "{json}");
    let kinds = ["writes", "reads"].iter().filter(|kind| !json[**kind].is_null());
    let count: u64 = kinds.map(|kind| number(json, &format!("/{kind}/count"))).sum();
    assert_eq!(count, done, "{json}");
    let throughput = done as f64 / real(json, "/seconds");
    assert!((throughput / real(json, "/throughput") - 1.0).abs() < 1e-6, "{json}");
    let percentiles = ["p50", "p90", "p99", "p99_9", "max"];
    let percentiles = percentiles.map(|name| real(json, &format!("/latency_ms/{name}")));
    assert!(percentiles.is_sorted() && percentiles[0] > 0.0, "{json}");
    assert!(real(json, "/latency_ms/mean") <= percentiles[4], "{json}");
}

fn request(cluster: &Cluster, id: usize, line: &str) -> String {
    cluster.client(id).retry(line)
}

fn last_index(cluster: &Cluster, id: usize) -> u64 {
    let answer = request(cluster, id, "LASTINDEX");
    answer.trim_start_matches(':').parse().unwrap_or_else(|_| panic!("LASTINDEX: {answer}"))
}

fn term(cluster: &Cluster, id: usize) -> u64 {
    cluster.status(id).expect("a running server").term
}

/// Counts the keys set by the entries after index `from`. Counting entries would not do:
/// consecutive SETs may share one, and no-op and clock entries set none.
fn sets_since(cluster: &Cluster, id: usize, from: u64) -> usize {
    let to = last_index(cluster, id);
    let mut client = Connection::open(&cluster.address(id));
    let mut sets = 0;
    for first in (from + 1..=to).step_by(100) {
        let entries = client.request(&format!("LOG {first} {}", 100.min(to + 1 - first)));
        sets += entries.iter().map(|entry| entry.matches(" bench:").count()).sum::<usize>();
    }
    sets
}

/// Whether any server has logged a slow disk write.
fn has_stalled(cluster: &Cluster) -> bool {
    (1..=cluster.len()).any(|id| cluster.log_text(id).contains("slow disk"))
}

/// This holds for both protocols, whichever server gets the requests.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn reported_writes_match_the_log() {
    let cluster = Cluster::start(3);
    let leader = cluster.leader();
    let all = cluster.addresses();
    let follower = vec![cluster.address(cluster.follower())];
    let modes = [
        ("resp", "leader", &all),
        ("line", "leader", &all),
        ("resp", "spread", &all),
        ("line", "spread", &follower),
    ];
    for (protocol, to, addresses) in modes {
        let before = last_index(&cluster, leader);
        let term = term(&cluster, leader);
        let options = format!(
            "--protocol {protocol} --to {to} --requests 500 --clients 7 --pipeline 3 --keys 50"
        );
        let json = report(addresses, &options);
        assert_eq!(number(&json, "/writes/count"), 500, "{json}");
        let sets = sets_since(&cluster, leader, before);
        assert!(sets >= 500, "{protocol} to {to}: {sets}");
        // A slow write is forwarded again, and then appears twice in the log.
        let was_stable = term == self::term(&cluster, leader) && !has_stalled(&cluster);
        assert!(sets == 500 || !was_stable, "{protocol} to {to}: {sets}");
        assert_eq!(json["protocol"], protocol);
        assert_eq!(json["to"], to);
    }
    assert_eq!(request(&cluster, leader, "DBSIZE"), ":50");
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn fill_writes_every_key_that_is_read() {
    let cluster = Cluster::start(3);
    for protocol in ["resp", "line"] {
        let options = format!(
            "--protocol {protocol} --fill --keys 300 --value-bytes 40 --reads 60 --clients 5 \
             --pipeline 8 --requests 3000 --to spread"
        );
        let json = report(&cluster.addresses(), &options);
        assert_eq!(number(&json, "/reads_absent"), 0, "--fill wrote every key");
        let reads = number(&json, "/reads/count");
        assert!((1500..2100).contains(&reads), "{reads} reads of 3000 are not 60 %");
    }
    assert_eq!(request(&cluster, 1, "DBSIZE"), ":300");
    let json = report(&cluster.addresses(), "--value-bytes 41 --reads 100 --requests 100");
    assert_eq!(number(&json, "/reads_absent"), 100, "values of another length have other keys");
    assert!(json["writes"].is_null());
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_timed_run_prints_progress_and_does_not_stop_early() {
    let seconds = a_timed_run(&Cluster::start(1));
    assert!(seconds >= 1.5, "{seconds}");
}

#[test]
#[ignore = "speed: limits the length of a run"]
fn a_timed_run_stops_on_time() {
    let cluster = Cluster::start(1);
    retry_if_slow(|| {
        let seconds = a_timed_run(&cluster);
        if seconds < 1.6 { Ok(()) } else { Err(format!("it took {seconds} s")) }
    });
}

/// Runs for 1.5 s, and returns the duration that the report states, in seconds.
fn a_timed_run(cluster: &Cluster) -> f64 {
    let options = "--seconds 1.5 --warmup 0.5 --clients 4 --progress";
    let output = bench(&cluster.addresses(), options);
    assert!(output.status.success(), "{}", text(&output));
    let table = String::from_utf8_lossy(&output.stdout);
    let progress = String::from_utf8_lossy(&output.stderr);
    for word in ["machine", "throughput", "writes", "p99.9", "refused 0"] {
        assert!(table.contains(word), "{word:?} is not in {table}");
    }
    assert!(progress.contains("requests/s, 4 connected"), "{progress}");
    let seconds = table.split(" in ").find_map(|rest| rest.split_once(" s")?.0.parse().ok());
    seconds.unwrap_or_else(|| panic!("no time in {table}"))
}

/// Writes resume after the leader is killed, and the report shows the outage. A key would be
/// missing if the tool counted a lost request as done, or if a server lost a write.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn an_outage_is_survived_and_nothing_acknowledged_is_lost() {
    kill_the_leader_under_load();
}

#[test]
#[ignore = "speed: limits a pause"]
fn writes_resume_soon_after_an_outage() {
    retry_if_slow(|| {
        let longest_ms = kill_the_leader_under_load();
        if longest_ms < 2000.0 { Ok(()) } else { Err(format!("no writes for {longest_ms} ms")) }
    });
}

/// Returns the longest time without a successful write, in milliseconds.
fn kill_the_leader_under_load() -> f64 {
    let cluster = Cluster::start(3);
    let leader = cluster.leader();
    // With this many keys, almost every write creates a new one.
    let json = report_during(&cluster, "--outage --keys 1000000000 --value-bytes 20", || {
        wait_for_more_keys(&cluster, 300);
        cluster.kill(leader);
        wait_for_more_keys(&cluster, 300);
    });
    let done = number(&json, "/done");
    let lost = number(&json, "/errors/lost");
    let uncertain = lost + number(&json, "/errors/unknown") + number(&json, "/unfinished");
    let keys = keys(&cluster);
    assert!((done - 20..=done + uncertain).contains(&keys), "{keys} keys: {json}");
    assert!(number(&json, "/connections/cut") >= 1, "{json}");
    let longest = real(&json, "/outage/longest/length_ms");
    let end = real(&json, "/outage/longest/start_s") + longest / 1e3;
    assert!(end <= real(&json, "/seconds") + 0.001, "{json}");
    longest
}

fn keys(cluster: &Cluster) -> u64 {
    let answer = cluster.client(cluster.leader()).retry("DBSIZE");
    answer.trim_start_matches(':').parse().unwrap_or_else(|_| panic!("DBSIZE: {answer}"))
}

fn wait_for_more_keys(cluster: &Cluster, count: u64) {
    let wanted = keys(cluster) + count;
    wait_for("the load writes", LOAD_TIMEOUT, || (keys(cluster) > wanted).then_some(()));
}

/// A majority is stopped for a known time. Stopped servers neither refuse requests nor close
/// connections, but the report must still show exactly this outage.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn an_outage_is_reported_with_its_start_and_length() {
    retry_if_slow(|| {
        let (json, late) = freeze_a_majority_under_load();
        let gaps = json["outage"]["gaps"].as_array().expect("--outage reports gaps");
        assert!(gaps.contains(&json["outage"]["longest"]), "{json}");
        let length = real(&gaps[0], "/length_ms");
        let is_right = gaps.len() == 1
            && (-200.0..300.0).contains(&late)
            && (1200.0..3500.0).contains(&length);
        if is_right { Ok(()) } else { Err(format!("it began {late} ms after the freeze: {json}")) }
    });
}

/// Freezes for 1.5 s. Returns the report, and the milliseconds from the freeze to the first gap.
fn freeze_a_majority_under_load() -> (Value, f64) {
    let cluster = Cluster::start(3);

    let frozen = Duration::from_millis(1500);
    let unix_ms = || SystemTime::now().duration_since(UNIX_EPOCH).expect("after 1970").as_millis();
    let mut began = 0.0;
    let json = report_during(&cluster, "--outage --gap-ms 1000 --keys 1000000000", || {
        wait_for_more_keys(&cluster, 100);
        began = unix_ms() as f64;
        cluster.pause(1);
        cluster.pause(2);
        thread::sleep(frozen); // the outage itself
        cluster.resume(1);
        cluster.resume(2);
        wait_for_more_keys(&cluster, 100);
    });
    assert!(number(&json, "/errors/lost") > 0, "the frozen servers' clients gave up: {json}");
    let late = real(&json, "/outage/gaps/0/start_unix_ms") - began;
    (json, late)
}

/// On Ctrl-C the tool reports what it has measured, or fails if that is nothing.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_signal_ends_the_run_with_a_report() {
    let cluster = Cluster::start(1);
    let run = |options: &str, signal| {
        let mut command = Command::new(BINARY);
        authorize(command.arg("bench").args(cluster.addresses())).args(options.split_whitespace());
        command.args(["--json", "--progress", "--clients", "4", "--rate", "200"]);
        command.stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = command.spawn().expect("start the binary");
        let mut progress = BufReader::new(child.stderr.take().expect("a pipe"));
        let mut text = String::new();
        progress.read_line(&mut text).expect("UTF-8"); // after a second of load
        kill_process(Pid::from_child(&child), signal).expect("a running server");
        progress.read_to_string(&mut text).expect("text");
        (child.wait_with_output().expect("wait for the child"), text)
    };
    for signal in [Signal::INT, Signal::TERM] {
        let (output, text) = run("--seconds 600 --warmup 0", signal);
        assert!(output.status.success(), "{text}");
        let json: Value = serde_json::from_slice(&output.stdout).expect("JSON");
        check(&json);
        assert_eq!(json["interrupted"], true);
        assert!(number(&json, "/done") > 0 && real(&json, "/seconds") < 60.0, "{json}");
    }
    let (output, text) = run("--seconds 600 --warmup 600", Signal::INT);
    assert_eq!(output.status.code(), Some(1), "{text}");
    assert!(text.contains("stopped before anything was measured"), "{text}");
}

/// The run continues, and reports the lost requests and the server that closed the connections.
/// The server is a fake that closes its listener first. A killed process closes it last, so that a
/// client can connect again and lose a second connection.
#[test]
fn a_cluster_that_dies_midway_is_in_the_report() {
    let address = format!("127.0.0.1:{}", free_ports(1)[0]);
    let listener = TcpListener::bind(&address).expect("a free port");
    listener.set_nonblocking(true).expect("an open socket");
    let options = "--to spread --protocol line --seconds 2 --warmup 0 --clients 5 --pipeline 2";
    let json = thread::scope(|scope| {
        let load = scope.spawn(|| report(std::slice::from_ref(&address), options));
        let answer_one_write = || {
            let (mut socket, _) = listener.accept().ok()?;
            socket.set_nonblocking(false).expect("an open socket");
            BufReader::new(&socket).lines().next()?.ok()?;
            socket.write_all(b"+OK\n").expect("an open socket");
            Some(socket)
        };
        let sockets = [(); 5].map(|()| wait_for("a client", LEADER_TIMEOUT, answer_one_write));
        drop(listener);
        sockets.iter().for_each(|it| it.shutdown(Shutdown::Write).expect("an open socket"));
        load.join().expect("join the load thread")
    });
    assert_eq!(number(&json, "/connections/cut"), 5, "{json}");
    assert!((5..=10).contains(&number(&json, "/errors/lost")), "{json}");
    assert!(number(&json, "/connections/not_made") > 0 && json["outage"].is_null(), "{json}");
    let cut = json["examples"]["cut"].as_str().expect("a string");
    assert!(cut.contains(&address), "{cut}");
}

/// With `--to leader`, the clients move to each new leader.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn the_load_follows_the_leader() {
    let cluster = Cluster::start(3);
    let all_are_at = |server| {
        wait_for("all clients are connected", Duration::from_secs(3), || {
            let status = request(&cluster, server, "STATUS");
            let count = status.lines().find_map(|line| line.strip_prefix("+connections: "));
            // The nine clients, the search for the leader, and this one.
            (count.and_then(|count| count.parse().ok()).unwrap_or(0) >= 11).then_some(())
        });
    };
    report_during(&cluster, "--to leader --clients 9", || {
        wait_for_more_keys(&cluster, 100);
        let leader = cluster.leader();
        all_are_at(leader);
        cluster.kill(leader);
        all_are_at(cluster.leader());
    });
}

#[test]
fn wrong_usage_is_exit_2() {
    let here = ["127.0.0.1:1".to_owned()];
    for options in [
        "--clients 0",
        "--clients 20001",
        "--clients 5000 --pipeline 1000",
        "--clients 1000 --fill --value-bytes 100000",
        "--pipeline 0",
        "--pipeline 10001",
        "--reads 101",
        "--keys 0",
        "--value-bytes 0",
        "--value-bytes 4194305",
        "--timeout-ms 0",
        "--timeout-ms 120001",
        "--gap-ms 5",
        "--seconds 0",
        "--seconds -1",
        "--seconds x",
        "--seconds 1 --requests 1",
        "--outage --reads 5",
        "--to nobody",
        "--protocol http",
        "localhost",
    ] {
        let output = bench(&here, options);
        assert_eq!(output.status.code(), Some(2), "{options}: {}", text(&output));
    }
    assert_eq!(bench(&[], "").status.code(), Some(2));
}

#[test]
fn no_reachable_server_is_exit_1() {
    let address = format!("127.0.0.1:{}", free_ports(1)[0]);
    let output = bench(&[address], "--requests 10");
    assert_eq!(output.status.code(), Some(1), "{}", text(&output));
    assert!(text(&output).contains("can be reached"), "{}", text(&output));
}

/// A wrong port is a common mistake. It must fail quickly and show what replied.
#[test]
fn a_foreign_service_is_exit_1_with_its_reply() {
    let cases = [
        ("-ERR unknown command 'STATUS'\r\n", "refused: ERR unknown command 'STATUS'"),
        ("HTTP/1.1 400 Bad Request\r\n", "it replied \"HTTP/1.1 400 Bad Request\""),
        ("", "connected, but no answer"),
    ];
    for (answer, message) in cases {
        let address = fake_server_replying(answer);
        let began = Instant::now();
        let output = bench(std::slice::from_ref(&address), "");
        assert!(began.elapsed() < Duration::from_secs(5), "{answer}");
        assert_eq!(output.status.code(), Some(1), "{}", text(&output));
        for part in [&address, message, "--to spread"] {
            assert!(text(&output).contains(part), "{part}: {}", text(&output));
        }
    }
}

/// Starts a server that replies to every read, on every connection, with the result of `answer`.
fn fake_server(answer: impl Fn(&[u8]) -> String + Send + Sync + 'static) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let address = listener.local_addr().expect("a local address").to_string();
    let answer = Arc::new(answer);
    thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            let answer = Arc::clone(&answer);
            thread::spawn(move || {
                let mut request = [0; 4096];
                while let Ok(count @ 1..) = stream.read(&mut request) {
                    if stream.write_all(answer(&request[..count]).as_bytes()).is_err() {
                        break;
                    }
                }
            });
        }
    });
    address
}

fn fake_server_replying(answer: &'static str) -> String {
    fake_server(move |_| answer.to_owned())
}

const LEADER_STATUS: &str = "*23\n+server: 1\n+cluster: c\n+version: 0\n+role: leader\n+term: 7\n\
    +leader: 1\n+voted_for: 1\n+commit: 3\n+applied: 3\n+last_index: 3\n+durable_index: 3\n\
    +committed_in_term: yes\n+connections: 1\n+pending: 0\n+pending_bytes: 0\n+votes: yes\n\
    +first_index: 1\n+snapshot: 0\n+snapshot_bytes: 0\n+disk_full: no\n+memory_full: no\n\
    +cluster_version: 9\n+cluster_version_max: 9\n";

/// After one refusal the clients must return to the leader. Otherwise they would drift to the
/// followers while the report still says "leader".
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn clients_go_back_to_a_leader_that_has_refused() {
    let writes = Arc::new(AtomicU64::new(0));
    let observed = Arc::clone(&writes);
    let leader = fake_server(move |request| match request {
        b"STATUS\n" => LEADER_STATUS.to_owned(),
        _ if observed.fetch_add(1, Ordering::Relaxed) == 0 => "-TRYAGAIN busy\r\n".to_owned(),
        _ => "+OK\r\n".to_owned(),
    });
    let follower = fake_server_replying("+OK\r\n");
    let json = report(&[follower, leader], "--seconds 1.5 --warmup 0 --clients 1");
    assert_eq!(number(&json, "/errors/refused"), 1, "{json}");
    assert!(writes.load(Ordering::Relaxed) > 1, "the leader was not retried: {json}");
}

#[test]
fn errors_are_classified_and_invalid_replies_fail_the_run() {
    let cases = [
        ("-CLUSTERDOWN No leader\r\n", "refused 3,"),
        ("-UNKNOWN too late\r\n", "unknown 3,"),
        ("", "lost 3,"),
        ("-ERR unknown command\r\n", "wrong 3,"),
        ("$5\r\nother\r\n", "nonsense 3;"),
        ("HTTP/1.1 400 Bad Request\r\n", "nonsense 3;"),
    ];
    for (answer, count) in cases {
        let address = fake_server_replying(answer);
        let timeout = if answer.is_empty() { "--timeout-ms 200" } else { "" };
        let output = bench(&[address], &format!("--to spread --requests 3 --clients 1 {timeout}"));
        assert_eq!(output.status.code(), Some(1), "{answer}: {}", text(&output));
        assert!(text(&output).contains(count), "{answer}: {}", text(&output));
        assert!(text(&output).contains("no request succeeded"), "{}", text(&output));
    }
    // Writes succeed, but reads return values that nobody wrote.
    let address = fake_server_replying("+OK\r\n");
    let output = bench(&[address], "--to spread --requests 100 --clients 1 --reads 50");
    assert_eq!(output.status.code(), Some(1), "{}", text(&output));
    assert!(text(&output).contains("replies were invalid"), "{}", text(&output));
}

/// The reads validate what the fill has written, and the writes after it.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn every_workload_writes_its_type_and_reads_it_back() {
    let cluster = Cluster::start(1);
    let address = [cluster.address(cluster.leader())];
    let mut client = Connection::open(&address[0]);
    wait_for("version 6", LEADER_TIMEOUT, || (client.call("XLEN x") == ":0").then_some(()));
    for (workload, key, kind) in
        [("queue", "queue:7", "list"), ("hash", "hash:1", "hash"), ("script", "7", "string")]
    {
        for (value_bytes, more) in [(20, "--protocol resp"), (21, "--protocol line --rate 5000")] {
            let options = format!(
                "--workload {workload} --value-bytes {value_bytes} {more} --fill --keys 150 \
                 --reads 30 --requests 300 --clients 1 --pipeline 8"
            );
            let json = report(&address, &options);
            assert_eq!(
                (number(&json, "/done"), number(&json, "/reads_absent")),
                (300, 0),
                "{json}"
            );
            assert_eq!(client.call(&format!("TYPE bench:{value_bytes}:{key}")), format!("+{kind}"));
        }
    }
}

#[test]
fn only_an_unoptimized_server_gets_a_warning() {
    let cluster = Cluster::start(1);
    let is_optimized = Connection::open(&cluster.address(1)).info("raft_server_optimized") == 1;
    if std::env::var_os("RAFT_CLUSTER_BINARY").is_none() {
        assert_eq!(is_optimized, !cfg!(unoptimized));
    }
    let output = text(&bench(&cluster.addresses(), "--clients 1 --requests 1"));
    assert_eq!(output.contains("unoptimized build"), !is_optimized, "{output}");
}
