//! Clients that send more than the server can parse at once: a whole pipeline before the first
//! read, or requests behind a blocking command.

use std::thread;
use std::time::Duration;

use crate::support::{Cluster, Connection, Driver, Protocol, REPLY_TIMEOUT, wait_for};

const MIB: usize = 1024 * 1024;

/// A test that has not finished sending by then has stalled.
const TIMEOUT: Duration = Duration::from_secs(60);

/// Runs `test` on both drivers, with a server whose clients may hold `budget_mib`.
fn on_both_drivers(budget_mib: usize, test: impl Fn(&Cluster, &mut Connection)) {
    let cluster = Cluster::prepare(1);
    cluster.limit(&format!("client_memory_bytes = {}", budget_mib * MIB));
    cluster.start_all();
    for driver in [Driver::Blocking, Driver::Polling] {
        let _idle = driver.select(&cluster);
        let mut other = open(&cluster, Protocol::Line);
        wait_for("blocking commands", REPLY_TIMEOUT, || {
            (other.call("BLPOP nothing 0.001") == "_").then_some(())
        });
        assert_eq!(other.call("FLUSHALL"), "+OK");
        test(&cluster, &mut other);
        wait_for_info(&mut other, "client_memory_used:0");
    }
}

fn open(cluster: &Cluster, protocol: Protocol) -> Connection {
    let client = Connection::try_open(&cluster.address(1), protocol, TIMEOUT).expect("connect");
    client.socket().set_write_timeout(Some(TIMEOUT)).expect("set a socket option");
    client
}

fn wait_for_info(client: &mut Connection, line: &str) {
    wait_for(line, REPLY_TIMEOUT, || {
        client.request("INFO").iter().any(|it| it.ends_with(line)).then_some(())
    });
}

/// Sends `count` rounds of a large write, a read and a transaction, and only then reads.
fn send_then_read(cluster: &Cluster, key: &str, count: usize) {
    let mut client = open(cluster, Protocol::Resp);
    let padding = "x".repeat(100_000);
    for number in 0..count {
        let echo = format!("ECHO {number}{padding}");
        for request in [&echo, "MULTI", &format!("INCR {key}"), "EXEC", &format!("GET {key}")] {
            client.send(&Protocol::Resp.encode(request));
        }
    }
    for number in 0..count {
        assert!(client.reply() == [format!("+{number}{padding}")], "reply {number}");
        let replies = [(); 4].map(|()| client.reply().join(" ")).join(" ");
        assert_eq!(replies, format!("+OK +QUEUED *1 :{0} +{0}", number + 1));
    }
}

/// The replies exceed `limits.unread_reply_bytes`, and the remaining requests TCP's buffers.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_pipeline_beyond_the_limit_on_unread_replies_is_answered() {
    on_both_drivers(256, |cluster, _| send_then_read(cluster, "n", 500));
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn pipelines_that_together_exceed_the_budget_are_all_answered() {
    on_both_drivers(32, |cluster, other| {
        thread::scope(|scope| {
            for key in ["a", "b", "c", "d"] {
                scope.spawn(move || send_then_read(cluster, key, 240));
            }
        });
        wait_for_info(other, "evicted_clients:0");
    });
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_pipeline_beyond_the_limit_ends_with_an_error_and_its_rest_is_not_executed() {
    const ROUNDS: usize = 600;
    on_both_drivers(8, |cluster, other| {
        let mut client = open(cluster, Protocol::Line);
        let round = format!("INCR n\nECHO {}\n", "x".repeat(100_000));
        (0..ROUNDS).for_each(|_| client.send(&round));
        let replies = client.read_to_end();
        let last = replies.lines().last().expect("a reply");
        assert!(last.starts_with("-TOOBIG") && last.contains("client_memory_bytes"), "{last:.99}");
        let executed = replies.lines().filter(|line| line.starts_with(':')).count();
        assert!((1..ROUNDS).contains(&executed));
        assert_eq!(other.call("GET n"), format!("+{executed}"));
    });
}

/// What `limits.request_arrival_ms` is set to in a lasting shortage.
#[cfg(target_os = "linux")]
const PAUSE_MAX: Duration = Duration::from_secs(6);

#[cfg(target_os = "linux")]
const ROUNDS: usize = 600;

/// Runs `test` on both drivers, while another thread sends a pipeline whose unread replies fill the
/// budget. The memory for an entry is never free, so no connection gets the overdraft. The last
/// argument of `test` tells whether the pipeline has been sent.
#[cfg(target_os = "linux")]
fn in_a_lasting_shortage(
    limits: &str,
    test: impl Fn(&Cluster, Connection, &(dyn Fn() -> bool + Sync)) + Sync,
) {
    use std::io::Write;

    let run = |driver: Driver| {
        let cluster = Cluster::prepare(1);
        let arrival = format!("request_arrival_ms = {}", PAUSE_MAX.as_millis());
        cluster.limit(&format!("entry_memory_bytes = '250MiB'\n{arrival}\n{limits}"));
        cluster.init(1);
        cluster.serve_after(1, &format!("ulimit -d {}", 320 * 1024));
        cluster.wait_until_settled();
        let _idle = driver.select(&cluster);
        let client = open(&cluster, Protocol::Line);
        let mut stream = client.clone_stream();
        let pipeline = format!("INCR n\nECHO {}\n", "x".repeat(100_000)).repeat(ROUNDS);
        let sender = thread::spawn(move || stream.write_all(pipeline.as_bytes()));
        test(&cluster, client, &|| sender.is_finished());
        sender.join().expect("the sender").expect("send the whole pipeline");
        wait_for_info(&mut open(&cluster, Protocol::Line), "client_memory_used:0");
    };
    thread::scope(|scope| {
        scope.spawn(|| run(Driver::Polling));
        run(Driver::Blocking);
    });
}

#[test]
#[cfg(target_os = "linux")]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_reader_may_pause_in_a_lasting_shortage_if_no_other_request_is_refused() {
    let limits =
        "client_memory_bytes = '8MiB'\nend_stuck_pipelines = true\nrequest_deadline_ms = 30000";
    in_a_lasting_shortage(limits, |cluster, mut client, is_sent| {
        // This request waits for more than half of the 24 s after which it would be refused.
        let start = std::time::Instant::now();
        let mut waiting = open(cluster, Protocol::Resp);
        let large = thread::spawn(move || {
            thread::sleep(PAUSE_MAX / 2);
            waiting.call(&format!("SET large {}", "y".repeat(1_000_000)))
        });
        let mut other = open(cluster, Protocol::Line);
        while start.elapsed() < PAUSE_MAX * 3 {
            assert_eq!(other.call("SET small value"), "+OK");
            thread::sleep(PAUSE_MAX / 10);
        }
        assert!(!is_sent(), "the pipeline was ended, or there was memory for all of it");
        read_all_rounds(&mut client);
        assert_eq!(large.join().expect("the large request"), "+OK");
    });
}

#[test]
#[cfg(target_os = "linux")]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn by_default_a_paused_reader_keeps_its_pipeline_although_another_request_is_refused() {
    in_a_lasting_shortage("client_memory_bytes = '8MiB'", |cluster, mut client, is_sent| {
        thread::sleep(PAUSE_MAX * 2);
        let large = format!("ECHO {}", "y".repeat(MIB * 3 / 2));
        let mut other = open(cluster, Protocol::Resp);
        other.send(&Protocol::Resp.encode(&large));
        let reply = other.reply().join(" ");
        assert!(reply.starts_with("-TRYAGAIN"), "{reply:.99}");
        thread::sleep(PAUSE_MAX / 2);
        assert!(!is_sent(), "the pipeline was ended");
        read_all_rounds(&mut client);
    });
}

#[cfg(target_os = "linux")]
fn read_all_rounds(client: &mut Connection) {
    for number in 1..=ROUNDS {
        assert_eq!(client.line(), format!(":{number}"));
        assert_eq!(client.line().len(), 100_001);
    }
}

/// If it could, it would take the memory that its own overdraft requires. Here it would also read
/// ahead up to the limit, and be refused.
#[test]
#[cfg(target_os = "linux")]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn an_unfinished_pipeline_borrows_no_more_than_a_socket_would_hold() {
    in_a_lasting_shortage("", |cluster, mut client, _| {
        thread::sleep(PAUSE_MAX * 2);
        let info = open(cluster, Protocol::Line).request("INFO");
        let used = info.iter().find_map(|line| line.split_once("client_memory_used:"));
        let used_bytes: usize = used.expect("the field").1.parse().expect("a number");
        // Of the default budget of 32 MiB, a large connection may take 28. A socket holds 4.
        assert!((27 * MIB..33 * MIB).contains(&used_bytes), "{used_bytes}");
        read_all_rounds(&mut client);
    });
}

#[test]
#[cfg(target_os = "linux")]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_pipeline_that_keeps_others_from_memory_ends_with_an_error_and_loses_no_reply() {
    in_a_lasting_shortage(
        "client_memory_bytes = '8MiB'\nend_stuck_pipelines = true",
        |cluster, mut client, is_sent| {
            let large = Protocol::Resp.encode(&format!("ECHO {}", "y".repeat(3 * MIB / 2)));
            let replies = thread::scope(|scope| {
                // The first requests may be served before the pipeline has filled the budget.
                scope.spawn(|| {
                    wait_for("a large request is served after the pipeline", TIMEOUT, || {
                        let mut bystander = open(cluster, Protocol::Resp);
                        bystander.try_send(&large).ok()?;
                        bystander
                            .try_reply()
                            .ok()
                            .filter(|reply| reply[0].starts_with("+y") && is_sent())
                    })
                });
                wait_for("the server discards the rest", TIMEOUT, || is_sent().then_some(()));
                client.read_to_end()
            });
            let mut other = open(cluster, Protocol::Line);
            let last = replies.lines().last().expect("a reply");
            assert!(last.starts_with("-TRYAGAIN") && last.contains("pipeline"), "{last:.99}");
            let executed = replies.lines().filter(|line| line.starts_with(':')).count();
            assert_eq!(other.call("GET n"), format!("+{executed}"));
        },
    );
}

fn assert_job_stays(other: &mut Connection) {
    assert_eq!(other.integer("RPUSH jobs a"), 1);
    wait_for_info(other, "blocked_clients:0");
    assert_job_is_available(other);
}

/// A job that was popped for a closed client returns after a moment.
fn assert_job_is_available(other: &mut Connection) {
    assert_eq!(other.request("BLPOP jobs 30"), ["*2", "+jobs", "+a"]);
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_closed_client_loses_no_job_however_much_it_has_queued() {
    on_both_drivers(8, |cluster, other| {
        for &protocol in Protocol::WITH_PROMPT_DISCONNECT {
            let request = protocol.encode(&format!("ECHO {}", "x".repeat(1000)));
            // The second amount is above the limit, and its end stays in the client's kernel.
            for bytes in [MIB, 6 * MIB + MIB / 2] {
                let mut client = open(cluster, protocol);
                client.send(&protocol.encode("BLPOP jobs 0"));
                wait_for_info(other, "blocked_clients:1");
                client.send(&request.repeat(bytes / request.len()));
                drop(client);
                // The close follows the requests, which may still be in transit.
                wait_for("the server reads to the end or to its limit", REPLY_TIMEOUT, || {
                    let has_read = other.info("blocked_clients") == 0
                        || other.info("client_memory_used") >= 6 * MIB;
                    has_read.then_some(())
                });
                assert_job_stays(other);
                // The next round would take this connection's memory for its own.
                wait_for_info(other, "client_memory_used:0");
            }
        }
    });
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_closed_client_loses_no_job_with_a_command_that_is_still_queued() {
    on_both_drivers(8, |cluster, other| {
        for (protocol, command) in [
            (Protocol::Line, "BLPOP jobs 0"),
            (Protocol::Resp, "BLPOP jobs 0"),
            (Protocol::Resp, "BLMOVE jobs taken LEFT LEFT 0"),
        ] {
            assert_eq!(other.integer("RPUSH jobs a"), 1);
            let mut client = open(cluster, protocol);
            let id = client.integer("CLIENT ID");
            let requests = ["WAITINDEX 99999999999 300", command];
            client.send(&requests.map(|it| protocol.encode(it)).concat());
            drop(client);
            wait_for("the connection is closed", REPLY_TIMEOUT, || {
                let list = other.request(&format!("CLIENT LIST ID {id}")).concat();
                (!list.contains("id=")).then_some(())
            });
            assert_job_is_available(other);
        }
    });
}

#[test]
fn a_half_closed_line_client_gets_its_jobs_and_the_replies_behind_them() {
    on_both_drivers(8, |cluster, other| {
        let mut netcat = open(cluster, Protocol::Line);
        let echo = format!("ECHO {}\n", "x".repeat(1000));
        netcat.send(&format!("BLPOP jobs 0\n{}BLPOP jobs 0\n", echo.repeat(1000)));
        netcat.half_close();
        wait_for_info(other, "blocked_clients:1");
        assert_eq!(other.integer("RPUSH jobs a b"), 2);
        let echoes = echo.replace("ECHO ", "+").repeat(1000);
        assert!(netcat.read_to_end() == format!("*2\n+jobs\n+a\n{echoes}*2\n+jobs\n+b\n"));
        // The client keeps its place until its pops are settled.
        wait_for("the connection is gone", REPLY_TIMEOUT, || {
            (!other.request("CLIENT LIST").concat().contains("cmd=blpop")).then_some(())
        });
        assert_eq!(other.call("BLPOP jobs 0.5"), "_", "a received job does not return");
    });
}

/// The probe at the end of the input finds this client alive, like any netcat on another host.
#[test]
fn a_line_client_that_closes_unnoticed_loses_no_job() {
    on_both_drivers(8, |cluster, other| {
        let mut netcat = open(cluster, Protocol::Line);
        netcat.send("BLPOP jobs 0\n");
        netcat.half_close();
        wait_for_info(other, "blocked_clients:1");
        // Reading discards the probe. If it were unread, the close would reset the connection.
        netcat.socket().set_read_timeout(Some(Duration::from_millis(200))).expect("set an option");
        assert!(netcat.try_reply().is_err());
        drop(netcat);
        assert_job_stays(other);
    });
}
