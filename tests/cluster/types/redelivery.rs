//! `redeliver_pops = true`: which popped elements return to their keys, and which do not.

use std::net::Shutdown;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;
use std::thread;
use std::time::Duration;

use rustix::process::Signal;
use socket2::SockRef;

use crate::support::{Cluster, Connection, Driver, Protocol, REPLY_TIMEOUT, wait_for};

fn start(count: usize) -> Cluster {
    let cluster = Cluster::prepare(count);
    cluster.set("redis", "redeliver_pops = true");
    cluster.enable_http();
    cluster.start_all();
    for id in 1..=count {
        let mut client = open(&cluster, id);
        wait_for("cluster version 7", REPLY_TIMEOUT, || {
            (client.call("DUMP nothing") == "_").then_some(())
        });
    }
    cluster
}

pub(super) fn open(cluster: &Cluster, id: usize) -> Connection {
    Connection::open(&cluster.address(id))
}

pub(super) fn text(client: &mut Connection, request: &str) -> String {
    client.request(request).join(" ")
}

pub(super) fn wait_for_reply(cluster: &Cluster, id: usize, request: &str, expected: &str) {
    wait_for(&format!("{request} returns {expected}"), REPLY_TIMEOUT, || {
        (text(&mut open(cluster, id), request) == expected).then_some(())
    });
}

/// Held elements count as data, and this figure is current at every reply.
pub(super) fn dataset(client: &mut Connection) -> String {
    let fields = client.request("INFO memory");
    fields.into_iter().find(|it| it.contains("used_memory_dataset:")).expect("INFO has the field")
}

pub(super) fn wait_for_dataset(client: &mut Connection, expected: &str) {
    wait_for(expected, REPLY_TIMEOUT, || (dataset(client) == expected).then_some(()));
}

/// Closes the connection as Jedis does.
pub(super) fn reset(client: Connection) {
    SockRef::from(client.socket()).set_linger(Some(Duration::ZERO)).expect("it is open");
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn an_element_never_returns_after_another_request_or_an_orderly_close() {
    for driver in [Driver::Blocking, Driver::Polling] {
        let cluster = start(1);
        let _idle = driver.select(&cluster);
        let mut operator = open(&cluster, 1);
        let empty = dataset(&mut operator);
        let mut connect = || {
            assert_eq!(operator.integer("RPUSH q job"), 1, "an earlier job has returned");
            open(&cluster, 1)
        };
        for _ in 0..10 {
            assert_eq!(connect().call("LPOP q"), "+job");

            let mut jedis = connect();
            assert_eq!(text(&mut jedis, "BRPOP q 0"), "*2 +q +job");
            jedis.send("PING\n");
            reset(jedis);

            let mut hurried = connect();
            assert_eq!(hurried.call("LPOP q"), "+job");
            hurried.send("QUIT\n");
            drop(hurried);

            let mut netcat = connect();
            netcat.send("RPOP q\n");
            netcat.half_close();
            assert_eq!(netcat.line(), "+job");
            drop(netcat);

            let mut quitting = connect();
            quitting.send("LPOP q\nQUIT\n");
            assert_eq!([quitting.line(), quitting.line()], ["+job", "+OK"]);
        }
        let mut silent = connect();
        assert_eq!(silent.call("LPOP q"), "+job");
        wait_for_dataset(&mut operator, &empty);
        assert_eq!(cluster.metrics(1).get("pops_returned_total"), 0.0);
    }
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_reset_returns_the_element_despite_requests_from_before_the_reply() {
    for driver in [Driver::Blocking, Driver::Polling] {
        let cluster = start(1);
        let _idle = driver.select(&cluster);
        let mut operator = open(&cluster, 1);
        // The last pipeline takes several reads, and waits in the socket when the pop is answered.
        let long = format!("LPOP q\nSET padding {}\n", "x".repeat(30_000));
        let pipelines = ["LPOP q\n", "BLPOP q 0\nPING\n", "MULTI\nLPOP q\nEXEC\nQUIT\n", &long];
        for (job, pipeline) in pipelines.into_iter().enumerate() {
            assert_eq!(operator.integer(&format!("RPUSH q {job}")), 1);
            let mut client = open(&cluster, 1);
            assert_eq!(client.call("PING"), "+PONG");
            cluster.pause(1);
            client.send(pipeline);
            cluster.resume(1);
            assert!((0..4).any(|_| client.line() == format!("+{job}")), "{pipeline:.20}");
            reset(client);
            wait_for_reply(&cluster, 1, "LLEN q", ":1");
            assert_eq!(operator.integer("DEL q"), 1);
        }
    }
}

/// The server reads nothing behind an unanswered WATCH, and each WAITINDEX holds up the requests
/// behind it. So the operator's writes decide when the pop is answered and when the rest is read.
#[test]
fn a_request_that_arrives_before_the_reply_but_is_read_after_it_is_no_receipt() {
    const ENTRIES_PER_STEP: usize = 50;
    for driver in [Driver::Blocking, Driver::Polling] {
        let cluster = start(1);
        let _idle = driver.select(&cluster);
        let mut operator = open(&cluster, 1);
        let mut client = open(&cluster, 1);
        assert_eq!(operator.integer("RPUSH q job"), 1);
        let index = client.integer("LASTINDEX") as usize;
        let [first, second, third] =
            [1, 2, 3].map(|step| format!("WAITINDEX {} 60000", index + step * ENTRIES_PER_STEP));
        let mut end_next_wait = || {
            operator.send(&"INCR n\n".repeat(ENTRIES_PER_STEP));
            (0..ENTRIES_PER_STEP).for_each(|_| assert!(operator.read_integer() > 0));
        };
        client.send(&format!("PING\n{first}\nLPOP q\n{second}\nWATCH q\n"));
        assert_eq!(client.line(), "+PONG");
        client.send(&format!("PING\n{third}\nWATCH q\n"));
        client.half_close(); // the socket stays readable, whenever the settler inspects it

        end_next_wait();
        client.read_integer();
        assert_eq!(client.line(), "+job");

        end_next_wait();
        client.read_integer();
        assert_eq!([client.line(), client.line()], ["+OK", "+PONG"]);

        reset(client);
        end_next_wait();
        wait_for_reply(&cluster, 1, "LRANGE q 0 -1", "*1 +job");
    }
}

#[test]
fn a_client_that_always_resets_gets_a_job_three_times_and_the_log_names_it() {
    let cluster = start(1);
    let mut operator = open(&cluster, 1);
    let empty = dataset(&mut operator);
    assert_eq!(operator.integer("RPUSH q resize"), 1);
    for _ in 0..3 {
        let mut jedis = open(&cluster, 1);
        assert_eq!(text(&mut jedis, "BRPOP q 0"), "*2 +q +resize");
        reset(jedis);
    }
    cluster.wait_for_log(1, r#"key="q" elements=1 first="resize""#);
    wait_for_dataset(&mut operator, &empty);
    assert_eq!(cluster.metrics(1).get("pops_dropped_total"), 1.0);
}

#[test]
fn the_resets_of_a_finished_job_do_not_count_against_an_equal_job() {
    let cluster = start(1);
    let mut worker = open(&cluster, 1);
    let empty = dataset(&mut worker);
    for _ in 0..3 {
        assert_eq!(worker.integer("RPUSH q tick"), 1);
        let mut failing = open(&cluster, 1);
        assert_eq!(failing.call("LPOP q"), "+tick");
        reset(failing);
        wait_for_reply(&cluster, 1, "LLEN q", ":1");
        assert_eq!(worker.call("LPOP q"), "+tick");
        wait_for_dataset(&mut worker, &empty);
        // The settler sets this gauge after it has seen that the key is gone.
        let is_checked = || cluster.metrics(1).get("pops_held") == 0.0;
        wait_for("the settler's next check", REPLY_TIMEOUT, || is_checked().then_some(()));
    }
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_close_during_a_transfer_of_leadership_is_a_receipt() {
    const WORKERS: usize = 30;
    let cluster = start(3);
    let mut operator = open(&cluster, 1);
    let empty = dataset(&mut operator);
    for _ in 0..5 {
        let push = format!("RPUSH q{}", " job".repeat(WORKERS));
        assert_eq!(operator.integer(&push), WORKERS as i64, "a job has returned");
        let mut workers: Vec<_> = (0..WORKERS).map(|it| open(&cluster, it % 3 + 1)).collect();
        workers.iter_mut().for_each(|worker| worker.send("LPOP q\n"));
        workers.iter_mut().for_each(|worker| assert_eq!(worker.line(), "+job"));
        operator.send("RAFT TRANSFER RELAY\n");
        for worker in workers {
            std::thread::sleep(Duration::from_micros(300)); // spreads the closes over the transfer
            drop(worker);
        }
        operator.reply();
    }
    wait_for_dataset(&mut operator, &empty);
}

#[test]
fn an_element_returns_if_its_client_has_left_before_the_reply() {
    for driver in [Driver::Blocking, Driver::Polling] {
        let cluster = start(1);
        let _idle = driver.select(&cluster);
        let mut operator = open(&cluster, 1);
        assert_eq!(operator.integer("RPUSH q a b c"), 3);
        let mut client = open(&cluster, 1);
        assert_eq!(client.call("PING"), "+PONG");
        cluster.pause(1);
        client.send("RPOP q 2\n");
        drop(client);
        cluster.resume(1);
        wait_for("the elements return", REPLY_TIMEOUT, || {
            (cluster.metrics(1).get("pops_returned_total") == 2.0).then_some(())
        });
        assert_eq!(text(&mut operator, "LRANGE q 0 -1"), "*3 +a +b +c");
    }
}

/// The client's window is closed, so the reply stays in the server's kernel.
#[cfg(target_os = "linux")]
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_later_request_does_not_confirm_a_reply_that_has_not_arrived() {
    use crate::support::Protocol;

    let cluster = start(1);
    let address = cluster.address(1);
    let mut operator =
        Connection::try_open(&address, Protocol::Resp, REPLY_TIMEOUT).expect("connect");
    assert_eq!(operator.integer(&format!("RPUSH large {}", "x".repeat(400_000))), 1);
    assert_eq!(operator.integer("RPUSH q a b c"), 3);
    let mut client = open(&cluster, 1);
    SockRef::from(client.socket()).set_recv_buffer_size(4096).expect("it is open");
    client.send("LPOP large\n");
    wait_for_reply(&cluster, 1, "LLEN large", ":0");
    for left in (0..3).rev() {
        client.send("LPOP q\n"); // its entry would carry the confirmations
        wait_for_reply(&cluster, 1, "LLEN q", &format!(":{left}"));
    }
    cluster.kill(1);
    cluster.serve(1);
    cluster.leader();
    wait_for_reply(&cluster, 1, "LLEN large", ":1");
    wait_for_reply(&cluster, 1, "LRANGE q 0 -1", "*3 +a +b +c");

    // Nor does the reset with which such a client closes.
    let mut client = open(&cluster, 1);
    SockRef::from(client.socket()).set_recv_buffer_size(4096).expect("it is open");
    client.send("LPOP large\n");
    wait_for_reply(&cluster, 1, "LLEN large", ":0");
    std::thread::sleep(Duration::from_secs(2)); // a stall is defined by its length
    drop(client);
    wait_for_reply(&cluster, 1, "LLEN large", ":1");
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn the_unconfirmed_pops_of_a_dead_server_go_to_other_workers() {
    let cluster = start(3);
    let leader = cluster.leader();
    let follower = cluster.follower();
    let mut worker = open(&cluster, leader);
    assert_eq!(worker.integer("RPUSH q a b c"), 3);
    assert_eq!(worker.integer("ZADD z 1.5 low 2 high"), 2);
    assert_eq!(worker.integer(&format!("RPUSH done{}", " x".repeat(20))), 20);
    for _ in 0..20 {
        assert_eq!(text(&mut worker, "BLPOP done 0"), "*2 +done +x");
    }
    worker.send("MULTI\nLPOP q\nRPOP q\nZPOPMIN z 2\nEXEC\n");
    let replies = [(); 5].map(|()| worker.reply().join(" "));
    assert!(replies[4].starts_with("*3 +a +c "), "{replies:?}");
    cluster.kill(leader);
    let mut other = open(&cluster, follower);
    assert_eq!(text(&mut other, "BZPOPMIN z 0"), "*3 +z +low +1.5");
    assert_eq!(text(&mut other, "LRANGE q 0 -1"), "*3 +a +b +c");
    assert_eq!(other.integer("LLEN done"), 0, "each pop is confirmed by the next");
}

/// The server is back before the leader has missed it, and returns the pops itself.
#[cfg(target_os = "linux")]
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_restarted_server_returns_a_long_pipeline_of_pops_in_its_order() {
    const JOBS: usize = 60_000;
    /// The replies that fit into the worker's receive buffer need not return.
    const ARRIVED_MAX: usize = 100;
    let cluster = Cluster::prepare(3);
    cluster.set("redis", "redeliver_pops = true");
    cluster.set("raft", "election_ms = [2000, 3000]");
    cluster.start_all();
    let leader = cluster.leader();
    let own = cluster.follower();
    let mut operator = open(&cluster, leader);
    for first in (0..JOBS).step_by(100) {
        let jobs: String = (first..first + 100).map(|job| format!(" {job:0300}")).collect();
        operator.integer(&format!("RPUSH q{jobs}"));
    }
    let mut worker = open(&cluster, own);
    SockRef::from(worker.socket()).set_recv_buffer_size(4096).expect("it is open");
    worker.send(&"LPOP q\n".repeat(JOBS));
    let mut wait_for_length = |what, is_reached: fn(usize) -> bool| {
        wait_for(what, Duration::from_secs(60), || {
            is_reached(operator.integer("LLEN q") as usize).then_some(())
        });
    };
    wait_for_length("the jobs are popped", |length| length < JOBS / 2);
    cluster.restart(own);
    wait_for_length("the jobs return", |length| length >= JOBS - ARRIVED_MAX);
    let mut jobs = Vec::new();
    for first in (0..JOBS).step_by(1000) {
        jobs.extend(operator.request(&format!("LRANGE q {first} {}", first + 999)).split_off(1));
    }
    assert_eq!(jobs.windows(2).position(|pair| pair[0] > pair[1]), None);
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_pop_that_commits_after_its_client_got_unknown_is_undone() {
    let cluster = start(2);
    let leader = cluster.leader();
    let follower = cluster.follower();
    let mut worker = open(&cluster, leader);
    assert_eq!(worker.integer("RPUSH q a"), 1);
    cluster.pause(follower);
    assert!(worker.call("LPOP q").starts_with("-UNKNOWN"));
    cluster.resume(follower);
    wait_for("the element returns", REPLY_TIMEOUT, || {
        let returned = [1, 2].map(|id| cluster.metrics(id).get("pops_returned_total"));
        returned.contains(&1.0).then_some(())
    });
    wait_for_reply(&cluster, follower, "LRANGE q 0 -1", "*1 +a");
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_graceful_stop_confirms_what_its_clients_have_received() {
    let cluster = start(3);
    let leader = cluster.leader();
    let follower = cluster.follower();
    let mut worker = open(&cluster, leader);
    let mut other = open(&cluster, follower);
    let empty = dataset(&mut other);
    assert_eq!(worker.integer("RPUSH q a"), 1);
    assert_eq!(text(&mut worker, "BRPOP q 0"), "*2 +q +a");
    cluster.signal(leader, Signal::TERM);
    assert!(cluster.wait_exit(leader, REPLY_TIMEOUT).success());
    assert_eq!(other.integer("LLEN q"), 0);
    assert_eq!(dataset(&mut other), empty, "the element is still held");
}

#[test]
fn a_removal_confirms_a_job_in_progress_and_the_server_can_pop_when_it_is_added_again() {
    let cluster = start(3);
    let mut operator = open(&cluster, cluster.leader());
    let own = cluster.follower();
    let empty = dataset(&mut operator);
    assert_eq!(operator.integer("RPUSH q job"), 1);
    let mut worker = open(&cluster, own);
    assert_eq!(worker.call("LPOP q"), "+job");
    assert_eq!(operator.integer("LLEN q"), 0);
    assert!(operator.call(&format!("RAFT REMOVE {own}")).starts_with('+'));
    assert_eq!(operator.call("BLPOP q 1"), "_");
    wait_for_dataset(&mut operator, &empty);
    assert!(operator.call(&format!("RAFT ADD {own}")).starts_with('+'));
    assert_eq!(operator.integer("RPUSH q next"), 1);
    assert_eq!(cluster.client(own).retry("LLEN q"), ":1");
    assert_eq!(open(&cluster, own).call("LPOP q"), "+next");
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_graceful_stop_repeats_no_job_of_a_netcat_worker() {
    const JOBS: usize = 5000;
    let cluster = &Cluster::start_with_stable_leader(3);
    let mut producer = open(cluster, cluster.leader());
    let own = cluster.follower();
    producer.integer(&format!("RPUSH jobs{}", " job".repeat(JOBS)));
    let received = AtomicUsize::new(0);
    let take_job = || {
        let mut worker =
            Connection::try_open(&cluster.address(own), Protocol::Line, REPLY_TIMEOUT).ok()?;
        worker.try_send("BLPOP jobs 1\n").ok()?;
        worker.socket().shutdown(Shutdown::Write).ok()?;
        (worker.try_reply().ok()?.len() == 3).then(|| received.fetch_add(1, Relaxed))
    };
    for _ in 0..3 {
        let enough = received.load(Relaxed) + 50;
        thread::scope(|scope| {
            (0..8).for_each(|_| _ = scope.spawn(|| while take_job().is_some() {}));
            wait_for("some jobs", REPLY_TIMEOUT, || {
                (received.load(Relaxed) > enough).then_some(())
            });
            cluster.signal(own, Signal::TERM);
        });
        assert!(cluster.wait_exit(own, REPLY_TIMEOUT).success());
        cluster.serve(own);
        cluster.wait_until_settled();
    }
    let received = received.into_inner();
    let left = producer.integer("LLEN jobs") as usize;
    assert!(received + left <= JOBS, "{received} jobs were received, and {left} are left");
}
