//! What well-behaved clients see while others use up the budget.

use std::io::Read;
use std::net::Shutdown;
use std::thread;
use std::time::Duration;

use super::{BUDGET_BYTES, MIB, Server, large_request, open, resp};
use crate::support::{Cluster, Connection, Driver, REPLY_TIMEOUT, wait_for};

const VALUES: usize = 24;

/// Longer than a connection may stall while its memory is needed.
const PAUSE: Duration = Duration::from_millis(1500);

/// Runs `test` on both drivers, each with [`VALUES`] different values of 1 MiB.
fn on_both_drivers(limits: &str, test: impl Fn(&mut Server) + Sync) {
    let run = |driver: Driver| {
        let mut server = Server::with_limits(limits);
        server.client.half_close(); // it has a thread of its own
        let _idle = driver.select(&server.cluster);
        server.client = open(&server.cluster);
        (0..VALUES).for_each(|number| server.create(&format!("k{number}")));
        test(&mut server);
    };
    thread::scope(|scope| {
        scope.spawn(|| run(Driver::Polling));
        run(Driver::Blocking);
    });
}

impl Server {
    /// Gives `key` a new value of 1 MiB, with a short request.
    fn create(&mut self, key: &str) {
        assert_eq!(self.client.integer(&format!("SETRANGE {key} {} x", MIB - 1)), MIB as i64);
    }

    /// Runs `test` while a client that reads slowly but steadily holds three times the budget, and
    /// the overdraft.
    fn with_slow_reader(&mut self, test: impl FnOnce(&mut Server)) {
        let mut reader = open(&self.cluster);
        let mut socket = reader.socket().try_clone().expect("an open socket");
        let request = |first| resp(&format!("MGET k{first} k{} k{}", first + 1, first + 2));
        reader.send(&(0..VALUES).step_by(3).map(request).collect::<String>());
        let reading = thread::spawn(move || {
            while socket.read_exact(&mut [0; 16 * 1024]).is_ok() {
                thread::sleep(Duration::from_millis(15));
            }
        });
        self.wait_until("client_memory_used", |bytes| bytes > 2 * BUDGET_BYTES);
        reader.send(&resp("SET overdraft 1"));
        wait_for("the overdraft", REPLY_TIMEOUT, || {
            (self.client.integer("EXISTS overdraft") == 1).then_some(())
        });
        test(self);
        assert_eq!(self.info("evicted_clients"), 0);
        reader.socket().shutdown(Shutdown::Both).expect("an open socket");
        reading.join().expect("the reader ends with its socket");
    }
}

/// The next message of a feed that is not a progress report.
fn next_change(feed: &mut Connection) -> String {
    wait_for("a change", REPLY_TIMEOUT, || Some(feed.line()).filter(|it| !it.ends_with("PROGRESS")))
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn small_requests_and_feeds_go_on_while_the_budget_is_exceeded() {
    on_both_drivers("unread_reply_bytes = 67108864", |server| {
        let mut feed = Connection::open(&server.cluster.address(1));
        let reply = feed.call("FEED w PROGRESS 100");
        assert!(!reply.starts_with('-'), "{reply}");
        server.with_slow_reader(|server| {
            let value = "v".repeat(10_000);
            for request in [
                format!("SET w1 {value} EX 100"),
                "APPEND a x".to_owned(),
                "PREFIX a".to_owned(),
                format!("MGET{}", " a".repeat(26)),
                "MULTI".to_owned(),
                format!("SET b {value}"),
                "EXEC".to_owned(),
            ] {
                let reply = server.client.request(&request);
                assert!(!reply[0].starts_with('-'), "{request:.20}: {reply:?}");
            }
            assert!(next_change(&mut feed).contains("w1"));

            // A large change waits. Progress reports go on, and do not pass it.
            server.create("w2");
            let index = server.client.integer("LASTINDEX");
            server.wait_until("clients_waiting_for_memory", |clients| clients == 1);
            for _ in 0..5 {
                let report = feed.line();
                let resume_from = report[1..].strip_suffix(" PROGRESS").expect("a report");
                assert!(resume_from.parse::<i64>().expect("an index") <= index, "{report}");
            }
            assert!(server.info("client_memory_used") > BUDGET_BYTES);
        });
        assert!(next_change(&mut feed).contains("w2"));
    });
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_request_that_gets_no_memory_is_refused_by_its_deadline_and_evicts_no_bystander() {
    on_both_drivers("unread_reply_bytes = 67108864\nrequest_deadline_ms = 2000", |server| {
        let [mut idle, mut parsed, mut partial] = [(); 3].map(|()| open(&server.cluster));
        assert_eq!(idle.call("MULTI"), "+OK");
        assert_eq!(idle.call(&format!("SET t {}", "v".repeat(8000))), "+QUEUED");
        server.with_slow_reader(|server| {
            parsed.send(&(resp("GETRANGE k0 1 -1") + &resp("SET later 1")));
            partial.send(&large_request()[..20_000]);
            for client in [&mut parsed, &mut partial] {
                let reply = client.line();
                assert!(reply.starts_with("-TRYAGAIN"), "{reply:.100}");
                assert!(reply.contains("limits.client_memory_bytes"), "{reply}");
            }
            assert!(parsed.line().starts_with("-TRYAGAIN"), "the rest of the pipeline");
            assert_eq!(parsed.integer("EXISTS later"), 0);
            assert_eq!(partial.read_to_end(), "");
            assert_eq!(server.info("clients_waiting_for_memory"), 0);
        });
        assert_eq!(idle.request("EXEC"), ["*1", "+OK"]);
    });
}

#[test]
fn a_blocked_client_is_not_evicted_while_it_waits_for_the_log() {
    let cluster = Cluster::prepare(1);
    cluster.set("teaching", "faults = true");
    let mut server = Server::start_in(cluster, "request_deadline_ms = 60000");
    server.set("lock", 1);
    let [(mut leaving, id), (mut idle, _)] = [2 * MIB, MIB].map(|bytes| {
        let mut client = open(&server.cluster);
        let id = client.integer("CLIENT ID");
        let lease = client.integer("LEASE GRANT 600000");
        client.send(&resp(&format!("LOCK lock {} LEASE {lease} WAIT 0", "v".repeat(bytes))));
        (client, id)
    });
    server.wait_until("blocked_clients", |clients| clients == 2);
    // The larger client gives up its place, and that entry cannot be committed yet.
    assert!(!server.client.request("FAULT DISK 60000")[0].starts_with('-'));
    assert_eq!(server.client.integer(&format!("CLIENT UNBLOCK {id}")), 1);

    let request = large_request();
    let mut others: Vec<_> = (0..40).map(|_| open(&server.cluster)).collect();
    others.iter_mut().for_each(|client| client.send(&request[..20_000]));
    assert_eq!(idle.read_to_end(), "");
    thread::sleep(PAUSE);

    assert!(!server.client.request("FAULT HEAL")[0].starts_with('-'));
    assert_eq!(leaving.reply(), ["_"]);
    server.cluster.wait_for_log(1, "is blocked on a key");
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_lone_pipeline_of_long_values_stays_near_the_budget_and_may_pause() {
    on_both_drivers("", |server| {
        let mut client = open(&server.cluster);
        client.send(&(0..VALUES).map(|it| resp(&format!("GET k{it}"))).collect::<String>());
        server.wait_until("client_memory_used", |bytes| bytes > BUDGET_BYTES / 2);
        thread::sleep(PAUSE);
        let used_bytes = server.info("client_memory_used");
        assert_eq!(server.info("evicted_clients"), 0);
        assert!(used_bytes < BUDGET_BYTES + 3 * MIB, "{used_bytes}");
        (0..VALUES).for_each(|_| assert_eq!(client.reply()[0].len(), 1 + MIB));
    });
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn unread_replies_with_overwritten_values_share_one_budget() {
    let mut server = Server::start();
    let request = resp("GET big").repeat(32);
    let stall = |_| {
        server.create("big");
        let mut client = open(&server.cluster);
        client.send(&request);
        assert_eq!(client.line(), format!("${MIB}"));
        client
    };
    let _clients: Vec<Connection> = (0..24).map(stall).collect();
    server.wait_until("evicted_clients", |clients| clients > 0);
    server.wait_until("client_memory_used", |bytes| bytes < BUDGET_BYTES + 3 * MIB);
    server.assert_bounded();
}
