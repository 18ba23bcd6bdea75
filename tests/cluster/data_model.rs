//! Expiry, transactions, versions, feeds and introspection commands. `tests/clients` covers the
//! Redis commands with real clients.

use std::time::{Duration, Instant};

use crate::support::{Cluster, Connection, Driver, REPLY_TIMEOUT, wait_for, wide};

fn connect_to_all(cluster: &Cluster) -> Vec<Connection> {
    cluster.addresses().iter().map(|address| Connection::open(address)).collect()
}

/// Whether a line of LOG is this command. With a password, the user's revision follows it.
fn shows(entry: &str, command: &str) -> bool {
    entry.split(" (user revision ").next().is_some_and(|entry| entry.ends_with(command))
}

/// S63: the log decides whether a key exists. An expired key is gone on all servers without any
/// client write, and no later leader brings it back.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn expiry_is_consistent_across_servers_and_leaders() {
    let cluster = Cluster::start(3);
    let mut all = connect_to_all(&cluster);
    assert_eq!(all[0].call("SET kept v EX 1000"), "+OK");
    assert_eq!(all[0].call("SET short v PX 300"), "+OK");
    assert!(all[1].integer("PTTL short") <= 300, "negative if a slow disk let it expire");
    assert!((1..=1_000_000).contains(&all[1].integer("PTTL kept")));
    let first = all[2].integer("PTTL kept");
    // Time must advance without any write.
    wait_for("the remaining time shrinks", REPLY_TIMEOUT, || {
        (all[2].integer("PTTL kept") < first).then_some(())
    });
    let since = Instant::now();
    wait_for("the key expires", REPLY_TIMEOUT, || (all[1].call("GET short") == "_").then_some(()));
    assert!(since.elapsed() < Duration::from_secs(2), "{:?}", since.elapsed());
    assert_eq!(all[0].call("EXISTS short"), ":0", "a later read on another server");
    assert_eq!(all[2].call("DBSIZE"), ":1");

    let leader = cluster.leader();
    cluster.kill(leader);
    let mut other = Connection::open(&cluster.address(leader % 3 + 1));
    assert_eq!(other.call("GET short"), "_");
    let rest = other.integer("TTL kept");
    assert!((990..=1000).contains(&rest), "{rest} s of 1000 remain");
    assert_eq!(other.call("PERSIST kept"), ":1");
    assert_eq!(other.call("TTL kept"), ":-1");
}

/// After a restart or a pause, a follower receives old entries late. Its clock lags until the
/// leader appends an entry with the current time.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_returning_follower_reports_the_right_ttl() {
    let cluster = Cluster::start(3);
    let follower = cluster.follower();
    let mut client = Connection::open(&cluster.address(cluster.leader()));
    let recoveries: [&dyn Fn(); 2] = [&|| cluster.restart(follower), &|| cluster.resume(follower)];
    for (key, recover) in recoveries.into_iter().enumerate() {
        if key == 1 {
            cluster.pause(follower);
        }
        let set = Instant::now();
        assert_eq!(client.call(&format!("SET {key} v PX 100000")), "+OK");
        std::thread::sleep(Duration::from_secs(2)); // time passes without writes
        recover();
        wait_for("the follower reports the right TTL", REPLY_TIMEOUT, || {
            let passed_ms = i64::try_from(set.elapsed().as_millis()).expect("seconds");
            let mut other = cluster.client(follower);
            let left = other.retry(&format!("PTTL {key}"));
            let left_ms: i64 = left.strip_prefix(':')?.parse().ok()?;
            (left_ms < 100_000 - passed_ms + 500).then_some(())
        });
    }
}

/// The TTL counts from when the server reads the SET, even if the SET waited in the socket of a
/// stopped process.
#[test]
fn a_server_pause_does_not_shorten_a_ttl() {
    let cluster = Cluster::start(1);
    let mut client = Connection::open(&cluster.address(1));
    for round in 0..if wide() { 5 } else { 2 } {
        cluster.pause(1);
        client.send(&format!("SET k{round} v PX 1000\n"));
        std::thread::sleep(Duration::from_millis(800)); // the pause itself
        let resumed = Instant::now();
        cluster.resume(1);
        assert_eq!(client.line(), "+OK");
        wait_for("the key expires", REPLY_TIMEOUT, || {
            (client.call(&format!("GET k{round}")) == "_").then_some(())
        });
        let lived = resumed.elapsed();
        assert!(lived >= Duration::from_millis(900), "it lived for {lived:?} of 1 s");
    }
}

/// Caches renew TTLs constantly. The state hash covers each value, but rehashing a large one for
/// every EXPIRE would block all other clients.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn expire_does_not_rehash_the_value() {
    const EACH: usize = 3000;
    let cluster = Cluster::start(1);
    let mut client = Connection::open(&cluster.address(cluster.leader()));
    assert_eq!(client.call("SET short x"), "+OK");
    assert_eq!(client.call("SETRANGE long 1000000 x"), ":1000001");
    let mut fastest = |key: &str| {
        let round = || {
            let since = Instant::now();
            client.send(&format!("EXPIRE {key} 1000\n").repeat(EACH));
            (0..EACH).for_each(|_| assert_eq!(client.line(), ":1"));
            since.elapsed()
        };
        std::iter::repeat_with(round).take(3).min().expect("three items")
    };
    let short = fastest("short");
    let long = fastest("long");
    assert!(long < 4 * short + Duration::from_millis(100), "{long:?} instead of {short:?}");
}

/// Each change arrives once, in log order, on any server. A client can resume from an index without
/// a gap.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_feed_delivers_every_change_in_order() {
    check_feed(Driver::Blocking);
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_feed_delivers_every_change_in_order_when_polled() {
    check_feed(Driver::Polling);
}

fn check_feed(driver: Driver) {
    let cluster = Cluster::start(3);
    let _idle = driver.select(&cluster);
    let mut all = connect_to_all(&cluster);
    let mut feed = Connection::open(&cluster.address(cluster.follower()));
    let from = feed.integer("FEED user:");
    assert_eq!(all[0].call("SET user:1 ann"), "+OK");
    assert_eq!(all[1].call("SET other x"), "+OK");
    assert_eq!(all[1].call("MSET user:2 bob user:1 \"ann b\""), "+OK");
    assert_eq!(all[2].call("DEL user:2 nothing"), ":1");
    assert_eq!(all[2].call("SET user:1 x NX"), "_");
    assert_eq!(all[2].call("SET user:3 v PX 50"), "+OK");
    let lines: Vec<String> = (0..6).map(|_| feed.line()).collect();
    let (indexes, changes): (Vec<i64>, Vec<&str>) = lines
        .iter()
        .map(|line| line.strip_prefix('>').and_then(|rest| rest.split_once(' ')).expect("a push"))
        .map(|(index, change)| (index.parse::<i64>().expect("an index"), change))
        .unzip();
    assert!(indexes.is_sorted() && indexes[0] >= from, "{indexes:?} from {from}");
    assert_eq!(changes[0], "SET user:1 ann");
    // The changes of one entry share an index, and follow the order of its keys.
    assert_eq!(indexes[1], indexes[2]);
    assert_eq!(changes[1..3], ["SET user:2 bob", "SET user:1 \"ann b\""]);
    assert_eq!(changes[3..], ["DEL user:2", "SET user:3 v", "DEL user:3"]);

    // A connection with a feed accepts only PING and QUIT.
    assert!(feed.call("GET user:1").starts_with("-ERR"));
    assert_eq!(feed.call("PING"), "+PONG");
    assert_eq!(feed.call("QUIT"), "+OK");
    assert_eq!(feed.line(), "", "closed");

    // A feed from a future index delivers nothing older.
    let mut ahead = Connection::open(&cluster.address(cluster.follower()));
    let future = indexes[5] + 3;
    assert_eq!(ahead.integer(&format!("FEED user: FROM {future}")), future);
    for number in 0..4 {
        assert_eq!(all[0].call(&format!("SET user:9 {number}")), "+OK");
    }
    let first = ahead.line();
    let index: i64 = first[1..].split(' ').next().and_then(|it| it.parse().ok()).expect("an index");
    assert!(index >= future, "{first}");

    let mut again = Connection::open(&cluster.address(cluster.leader()));
    assert_eq!(again.integer(&format!("FEED user: FROM {}", indexes[1])), indexes[1]);
    let rest: Vec<String> = (1..6).map(|_| again.line()).collect();
    assert_eq!(rest, lines[1..], "another server delivers the same changes");
}

/// A feed never skips changes silently, and the server does not buffer without bound. A client that
/// reads too slowly or resumes too late gets an error.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_feed_that_falls_behind_gets_an_error() {
    let cluster = Cluster::prepare(1);
    cluster.limit("feed_history_bytes = 100000");
    cluster.start_all();
    let mut writer = Connection::open(&cluster.address(1));
    let mut feed = Connection::open(&cluster.address(1));
    let from = feed.integer("FEED k");
    #[cfg(target_os = "linux")]
    let before = cluster.peak_memory_kib(1);
    let value = "x".repeat(20_000);
    for _ in 0..1000 {
        assert_eq!(writer.call(&format!("SET k {value}")), "+OK");
    }
    #[cfg(target_os = "linux")]
    {
        let grown = cluster.peak_memory_kib(1) - before;
        assert!(grown < 120 * 1024, "memory grew by {grown} KiB for 20 MB");
    }
    let mut last = String::new();
    loop {
        let line = feed.line();
        if line.is_empty() {
            break;
        }
        last = line;
    }
    assert!(last.starts_with("-ERR") && last.contains("fallen too far behind"), "{last:.80}");
    let mut late = Connection::open(&cluster.address(1));
    let refused = late.call(&format!("FEED k FROM {from}"));
    assert!(refused.contains("no longer kept"), "{refused}");
    assert_eq!(late.call("STRLEN k"), ":20000", "the connection stays usable");
    late.send(&format!("FEED k FROM {from}\nFEED other\nGET k\n"));
    assert!(late.line().contains("no longer kept"));
    assert!(late.line().starts_with(':'), "the second FEED succeeds");
    assert!(late.line().contains("only PING and QUIT"), "the feed is active");
}

/// A server restarts from a snapshot of the current term and has not heard from a leader. A feed
/// started now would deliver old changes as new ones.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn feed_is_refused_until_the_commit_index_is_known() {
    let cluster = Cluster::prepare(3);
    cluster.set("storage", "snapshot_entries = 40");
    cluster.start_all();
    let follower = cluster.follower();
    let mut writer = Connection::open(&cluster.address(follower));
    wait_for("a snapshot", REPLY_TIMEOUT, || {
        assert_eq!(writer.call("SET k v"), "+OK");
        cluster.status(follower).filter(|status| status.snapshot > 0)
    });
    (1..=3).for_each(|id| cluster.kill(id));
    cluster.serve(follower);
    wait_for("the server is up", REPLY_TIMEOUT, || cluster.status(follower));
    let refused = Connection::open(&cluster.address(follower)).call("FEED k");
    assert!(refused.contains("does not know yet what is committed"), "{refused}");
}

/// STALE is the only read that is not linearizable. WAITINDEX makes it see another connection's
/// write.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_stale_read_needs_no_majority() {
    let cluster = Cluster::start(3);
    let leader = cluster.leader();
    let others: Vec<usize> = (1..=3).filter(|id| *id != leader).collect();
    let mut writer = Connection::open(&cluster.address(leader));
    assert_eq!(writer.call("SET color blue"), "+OK");
    let index = writer.integer("LASTINDEX");
    let mut reader = Connection::open(&cluster.address(others[0]));
    assert!(reader.integer(&format!("WAITINDEX {index} 5000")) >= index);
    assert_eq!(reader.call("GET color STALE"), "+blue");
    let early = reader.integer(&format!("WAITINDEX {} 50", index + 1000));
    assert!(early < index + 1000, "WAITINDEX timed out: {early}");
    cluster.kill(leader);
    cluster.kill(others[1]);
    assert_eq!(reader.call("GET color STALE"), "+blue");
    assert!(reader.call("GET color").starts_with("-NOLEADER"));
    assert_eq!(reader.call("GET color STALE"), "+blue", "even while others are refused at once");
}

/// WATCH also notices a key that was deleted and then set to the same value.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_transaction_is_atomic() {
    let cluster = Cluster::start(3);
    let mut all = connect_to_all(&cluster);
    let [ann, bob, _] = &mut all[..] else { panic!("three servers") };
    assert_eq!(ann.call("SET stock 3"), "+OK");
    // Even in one pipeline, WATCH must complete before EXEC is parsed.
    ann.send("WATCH stock\nGET stock\nMULTI\nDECR stock\nAPPEND sold x\nEXEC\n");
    let replies: Vec<Vec<String>> = (0..6).map(|_| ann.reply()).collect();
    assert_eq!(replies.concat(), ["+OK", "+3", "+OK", "+QUEUED", "+QUEUED", "*2", ":2", ":1"]);
    assert_eq!(ann.call("WATCH stock"), "+OK");
    assert_eq!(bob.call("DEL stock"), ":1");
    assert_eq!(bob.call("SET stock 2"), "+OK");
    ann.send("MULTI\nDECR stock\nEXEC\n");
    assert_eq!([ann.line(), ann.line(), ann.line()], ["+OK", "+QUEUED", "_"]);
    assert_eq!(ann.call("GET stock"), "+2");

    let version = bob.request("GETV stock")[2].trim_start_matches(':').to_owned();
    assert_eq!(bob.call(&format!("SET stock 5 IFVER {version}")), "+OK");
    assert_eq!(ann.call(&format!("SET stock 9 IFVER {version}")), "_");
}

/// The retry goes to another server after a leader change.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_retry_with_once_is_applied_once() {
    let cluster = Cluster::start(3);
    let mut all = connect_to_all(&cluster);
    assert_eq!(all[0].call("ONCE till-7 1 INCR sales"), ":1");
    let leader = cluster.leader();
    cluster.kill(leader);
    let survivors: Vec<usize> = (1..=3).filter(|id| *id != leader).collect();
    for id in &survivors {
        let mut other = Connection::open(&cluster.address(*id));
        assert_eq!(other.call("ONCE till-7 1 INCR sales"), ":1", "the cached reply");
    }
    let mut other = Connection::open(&cluster.address(survivors[0]));
    assert_eq!(other.call("ONCE till-7 2 INCR sales"), ":2");
    assert!(other.call("ONCE till-7 9 INCR sales").starts_with("-ERR"));
    assert!(other.call("ONCE unknown 2 INCR sales").starts_with("-UNKNOWN"));
    assert_eq!(other.call("GET sales"), "+2");
}

/// KEYS runs on a copy-on-write view while other requests proceed, but replies stay in order.
#[test]
fn a_full_scan_keeps_its_place_in_the_pipeline() {
    let cluster = Cluster::start(1);
    let mut client = Connection::open(&cluster.address(1));
    for first in (0..900).step_by(100) {
        let pairs: Vec<String> = (first..first + 100).map(|n| format!("k{n} v")).collect();
        assert_eq!(client.call(&format!("MSET {}", pairs.join(" "))), "+OK");
    }
    client.send("KEYS k1*\nPING\nKEYS k[23]5?\nDBSIZE\n");
    assert_eq!(client.reply().len(), 1 + 111);
    assert_eq!(client.line(), "+PONG");
    assert_eq!(client.reply().len(), 1 + 20);
    assert_eq!(client.line(), ":900");
    // SCAN returns every key across its pages.
    let mut cursor = "0".to_owned();
    let mut keys = std::collections::BTreeSet::new();
    loop {
        let page = client.request(&format!("SCAN {cursor} COUNT 70"));
        keys.extend(page[3..].iter().cloned());
        cursor = page[1].trim_start_matches('+').to_owned();
        if cursor == "0" {
            break;
        }
    }
    assert_eq!(keys.len(), 900);
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn introspection_commands_report_the_servers_state() {
    let cluster = Cluster::start(3);
    let leader = cluster.leader();
    let mut client = Connection::open(&cluster.address(leader));
    assert_eq!(client.call("SET color blue"), "+OK");
    assert_eq!(client.call("CLIENT SETNAME painter"), "+OK");
    let info = client.request("INFO");
    for line in ["+role:master", "+loading:0", "+raft_role:leader", "+# Server", "+# Raft"] {
        assert!(info.iter().any(|it| it == line), "{line} in {info:?}");
    }
    // What `redis-cli --stat` shows.
    let number = |name: &str| {
        let text = info.iter().find_map(|line| line.strip_prefix(name)?.strip_prefix(':'));
        text.and_then(|text| text.parse::<u64>().ok()).unwrap_or_else(|| panic!("{name} {info:?}"))
    };
    assert!(info.iter().any(|line| line == "+db0:keys=1,expires=0,avg_ttl=0"), "{info:?}");
    if cfg!(target_os = "linux") {
        assert!(number("+used_memory_rss") > 1 << 20); // it is 0 without /proc
    }
    assert!(number("+total_commands_processed") >= 2 && number("+total_connections_received") > 0);
    let only = client.request("INFO replication");
    assert!(only.iter().all(|line| !line.contains("raft")), "{only:?}");
    // The SET follows the leader's own entries and those that set the first password.
    let log = client.request("LOG 1 100");
    let set =
        log.iter().position(|entry| shows(entry, "SET color blue")).expect("an existing entry");
    assert!(log[set].starts_with(&format!("+{set} T")), "{log:?}");
    assert_eq!(
        client.request("CONFIG GET append*"),
        ["*4", "+appendfsync", "+always", "+appendonly", "+yes"]
    );
    assert_eq!(
        client.request("CONFIG GET limits.key_bytes"),
        ["*2", "+limits.key_bytes", "+65536"]
    );
    let clients = client.request("CLIENT LIST");
    assert!(clients.iter().any(|line| line.contains("name=painter")), "{clients:?}");
    client.half_close();
}

#[test]
fn introspection_sees_earlier_pipelined_commands() {
    let cluster = Cluster::start(1);
    let mut client = Connection::open(&cluster.address(cluster.leader()));
    assert_eq!(client.call("SET t 0"), "+OK");
    for _ in 0..20 {
        let next = client.integer("LASTINDEX") + 1;
        // The leader may put entries of its own first, such as the roster of a new cluster.
        client.send(&format!("SET t {next}\nLOG {next} 10\nGET t\n"));
        assert_eq!(client.line(), "+OK");
        let log = client.reply();
        assert!(log.iter().any(|line| shows(line, &format!("SET t {next}"))), "{log:?}");
        assert_eq!(client.line(), format!("+{next}"));
    }
    client.send("CLIENT SETNAME painter\nCLIENT LIST\n");
    assert_eq!(client.line(), "+OK");
    let clients = client.reply();
    assert!(clients.iter().any(|line| line.contains(" name=painter ")), "{clients:?}");
}

/// A request at a limit is accepted, one above it is refused, and the connection stays open.
#[test]
fn request_size_limits_are_configurable() {
    let cluster = Cluster::prepare(1);
    cluster.limit("key_bytes = 10\nvalue_bytes = 100\narguments = 9\ntransaction_commands = 2");
    cluster.start_all();
    let mut client = Connection::open(&cluster.address(1));
    let key = "k".repeat(10);
    let value = "v".repeat(100);
    assert_eq!(client.call(&format!("SET {key} {value}")), "+OK");
    for wrong in [
        format!("SET {key}k {value}"),
        format!("SET {key} {value}v"),
        format!("APPEND {key} v"),
        "DEL 1 2 3 4 5 6 7 8 9".to_owned(),
    ] {
        assert!(client.call(&wrong).starts_with("-TOOBIG"), "{wrong}");
    }
    assert_eq!(client.call("DEL 1 2 3 4 5 6 7 8"), ":0");
    assert_eq!(client.call(&format!("STRLEN {key}")), ":100");
    client.send("MULTI\nINCR a\nINCR a\nEXEC\nMULTI\nINCR a\nINCR a\nINCR a\nEXEC\n");
    let replies: Vec<String> = (0..9).flat_map(|_| client.reply()).collect();
    assert_eq!(replies[..6], ["+OK", "+QUEUED", "+QUEUED", "*2", ":1", ":2"]);
    assert_eq!(replies[6..9], ["+OK", "+QUEUED", "+QUEUED"]);
    assert!(replies[9].starts_with("-TOOBIG") && replies[10].starts_with("-EXECABORT"));
}
