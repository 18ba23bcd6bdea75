//! Expiry, transactions, versions, feeds, and the commands that tell about a server, with real
//! processes. Redis' own commands are tried with real clients in `tests/clients/`.

use std::net::Shutdown;
use std::time::{Duration, Instant};

use crate::support::typist::{REPLY_WITHIN, Typist};
use crate::support::{Cluster, wait_for};

fn typists(cluster: &Cluster) -> Vec<Typist> {
    cluster.addresses().iter().map(|address| Typist::at(address)).collect()
}

/// S63: the log decides whether a key exists. An expired key is gone at once on all servers, though
/// nobody writes, and no later leader brings it back.
#[test]
fn a_key_expires_for_all_and_for_ever() {
    let cluster = Cluster::start(3);
    let mut all = typists(&cluster);
    assert_eq!(all[0].one("SET kept v EX 1000"), "+OK");
    assert_eq!(all[0].one("SET short v PX 300"), "+OK");
    assert!(all[1].number("PTTL short") <= 300, "or it is gone, if the disk was slow");
    assert!((1..=1_000_000).contains(&all[1].number("PTTL kept")));
    let first = all[2].number("PTTL kept");
    // Nobody writes: time passes all the same.
    wait_for("the remaining time shrinks", REPLY_WITHIN, || {
        (all[2].number("PTTL kept") < first).then_some(())
    });
    let since = Instant::now();
    wait_for("the key expires", REPLY_WITHIN, || (all[1].one("GET short") == "_").then_some(()));
    assert!(since.elapsed() < Duration::from_secs(2), "{:?}", since.elapsed());
    assert_eq!(all[0].one("EXISTS short"), ":0", "a later read on another server");
    assert_eq!(all[2].one("DBSIZE"), ":1");

    let leader = cluster.leader();
    cluster.kill(leader);
    let mut other = Typist::at(&cluster.address(leader % 3 + 1));
    assert_eq!(other.one("GET short"), "_");
    let rest = other.number("TTL kept");
    assert!((990..=1000).contains(&rest), "{rest} s of 1000 are left after a few");
    assert_eq!(other.one("PERSIST kept"), ":1");
    assert_eq!(other.one("TTL kept"), ":-1");
}

/// A server that reads an old entry only now, after a restart or a pause, takes it for new until
/// the leader tells the time.
#[test]
fn who_is_back_knows_how_long_a_key_has_left() {
    let cluster = Cluster::start(3);
    let follower = cluster.follower();
    let mut client = Typist::at(&cluster.address(cluster.leader()));
    let come_backs: [&dyn Fn(); 2] = [&|| cluster.restart(follower), &|| cluster.resume(follower)];
    for (key, come_back) in come_backs.into_iter().enumerate() {
        if key == 1 {
            cluster.pause(follower);
        }
        let set = Instant::now();
        assert_eq!(client.one(&format!("SET {key} v PX 100000")), "+OK");
        std::thread::sleep(Duration::from_secs(2)); // nobody writes
        come_back();
        wait_for("it knows", REPLY_WITHIN, || {
            let passed_ms = i64::try_from(set.elapsed().as_millis()).expect("seconds");
            let mut other = cluster.client(follower);
            let left = other.ask_until_answered(&format!("PTTL {key}"));
            let left_ms: i64 = left.strip_prefix(':')?.parse().ok()?;
            (left_ms < 100_000 - passed_ms + 500).then_some(())
        });
    }
}

/// A key lives as long as it was told to, from when the server reads its SET, though the server's
/// process was paused with the SET in its socket.
#[test]
fn a_pause_does_not_shorten_a_life() {
    let cluster = Cluster::start(1);
    let mut client = Typist::at(&cluster.address(1));
    for round in 0..5 {
        cluster.pause(1);
        client.type_in(&format!("SET k{round} v PX 1000\n"));
        std::thread::sleep(Duration::from_millis(800)); // the pause itself
        let resumed = Instant::now();
        cluster.resume(1);
        assert_eq!(client.line(), "+OK");
        wait_for("it expires", REPLY_WITHIN, || {
            (client.one(&format!("GET k{round}")) == "_").then_some(())
        });
        let lived = resumed.elapsed();
        assert!(lived >= Duration::from_millis(900), "it lived for {lived:?} of 1 s");
    }
}

/// Caches renew the deadlines of what is used, however long it is. The hash of a value is part of
/// the state's, and must not be computed again for that, while all others wait.
#[test]
fn a_new_deadline_costs_no_more_if_the_value_is_long() {
    const EACH: usize = 3000;
    let cluster = Cluster::start(1);
    let mut client = Typist::at(&cluster.address(cluster.leader()));
    assert_eq!(client.one("SET short x"), "+OK");
    assert_eq!(client.one("SETRANGE long 1000000 x"), ":1000001");
    let mut fastest = |key: &str| {
        let round = || {
            let since = Instant::now();
            client.type_in(&format!("EXPIRE {key} 1000\n").repeat(EACH));
            (0..EACH).for_each(|_| assert_eq!(client.line(), ":1"));
            since.elapsed()
        };
        std::iter::repeat_with(round).take(3).min().expect("there are three")
    };
    let (short, long) = (fastest("short"), fastest("long"));
    assert!(long < 4 * short + Duration::from_millis(100), "{long:?} instead of {short:?}");
}

/// FEED tells each change once, in the order of the log, on any server; and a client that comes
/// back with the index goes on without a gap.
#[test]
fn a_feed_tells_every_change_in_order() {
    let cluster = Cluster::start(3);
    let mut all = typists(&cluster);
    let mut feed = Typist::at(&cluster.address(cluster.follower()));
    let from = feed.number("FEED user:");
    assert_eq!(all[0].one("SET user:1 ann"), "+OK");
    assert_eq!(all[1].one("SET other x"), "+OK");
    assert_eq!(all[1].one("MSET user:2 bob user:1 \"ann b\""), "+OK");
    assert_eq!(all[2].one("DEL user:2 nothing"), ":1");
    assert_eq!(all[2].one("SET user:1 x NX"), "_");
    assert_eq!(all[2].one("SET user:3 v PX 50"), "+OK");
    let told: Vec<String> = (0..6).map(|_| feed.line()).collect();
    let (indexes, changes): (Vec<i64>, Vec<&str>) = told
        .iter()
        .map(|line| line.strip_prefix('>').and_then(|rest| rest.split_once(' ')).expect("a push"))
        .map(|(index, change)| (index.parse::<i64>().expect("an index"), change))
        .unzip();
    assert!(indexes.is_sorted() && indexes[0] >= from, "{indexes:?} from {from}");
    assert_eq!(changes[0], "SET user:1 ann");
    // One entry: its changes belong together, in the order in which it first names the keys.
    assert_eq!(indexes[1], indexes[2]);
    assert_eq!(changes[1..3], ["SET user:2 bob", "SET user:1 \"ann b\""]);
    assert_eq!(changes[3..], ["DEL user:2", "SET user:3 v", "DEL user:3"]);

    // While feeding, only PING and QUIT.
    assert!(feed.one("GET user:1").starts_with("-ERR"));
    assert_eq!(feed.one("PING"), "+PONG");
    assert_eq!(feed.one("QUIT"), "+OK");
    assert_eq!(feed.line(), "", "closed");

    // From an index that is still to come: nothing older is told.
    let mut ahead = Typist::at(&cluster.address(cluster.follower()));
    let future = indexes[5] + 3;
    assert_eq!(ahead.number(&format!("FEED user: FROM {future}")), future);
    for number in 0..4 {
        assert_eq!(all[0].one(&format!("SET user:9 {number}")), "+OK");
    }
    let first = ahead.line();
    let index: i64 = first[1..].split(' ').next().and_then(|it| it.parse().ok()).expect("an index");
    assert!(index >= future, "{first}");

    let mut again = Typist::at(&cluster.address(cluster.leader()));
    assert_eq!(again.number(&format!("FEED user: FROM {}", indexes[1])), indexes[1]);
    let rest: Vec<String> = (1..6).map(|_| again.line()).collect();
    assert_eq!(rest, told[1..], "another server tells the same");
}

/// A feed skips no change in silence: a client that comes back too late or reads too slowly is told
/// that changes are no longer kept. The server does not buffer for it.
#[test]
fn a_feed_that_falls_behind_is_told_so() {
    let cluster = Cluster::prepare(1);
    cluster.limit("feed_history_bytes = 100000");
    cluster.init(1);
    cluster.serve(1);
    cluster.leader();
    let mut writer = Typist::at(&cluster.address(1));
    let mut feed = Typist::at(&cluster.address(1));
    let from = feed.number("FEED k");
    let before = cluster.peak_memory_kib(1);
    let value = "x".repeat(20_000);
    for _ in 0..1000 {
        assert_eq!(writer.one(&format!("SET k {value}")), "+OK");
    }
    let grown = cluster.peak_memory_kib(1) - before;
    assert!(grown < 120 * 1024, "the log and little else: {grown} KiB for 20 MB");
    let mut last = String::new();
    loop {
        let line = feed.line();
        if line.is_empty() {
            break;
        }
        last = line;
    }
    assert!(last.starts_with("-ERR") && last.contains("fallen too far behind"), "{last:.80}");
    let mut late = Typist::at(&cluster.address(1));
    let refused = late.one(&format!("FEED k FROM {from}"));
    assert!(refused.contains("no longer kept"), "{refused}");
    assert_eq!(late.one("STRLEN k"), ":20000", "and may ask on");
    late.type_in(&format!("FEED k FROM {from}\nFEED other\nGET k\n"));
    assert!(late.line().contains("no longer kept"));
    assert!(late.line().starts_with(':'), "this one feeds");
    assert!(late.line().contains("only PING and QUIT"), "and that holds");
}

/// The failing schedule: a server starts from a snapshot of the present term, and a client asks for
/// a feed before the server has heard a leader. It is told old changes as if they were new.
#[test]
fn a_server_that_has_only_started_feeds_nobody() {
    let cluster = Cluster::prepare(3);
    cluster.set("storage", "snapshot_entries = 40");
    cluster.start_all();
    let follower = cluster.follower();
    let mut writer = Typist::at(&cluster.address(follower));
    wait_for("a snapshot", REPLY_WITHIN, || {
        assert_eq!(writer.one("SET k v"), "+OK");
        cluster.status(follower).filter(|status| status.snapshot > 0)
    });
    (1..=3).for_each(|id| cluster.kill(id));
    cluster.serve(follower);
    wait_for("it has started", REPLY_WITHIN, || cluster.status(follower));
    let refused = Typist::at(&cluster.address(follower)).one("FEED k");
    assert!(refused.contains("does not know yet what is committed"), "{refused}");
}

/// STALE marks the one weaker read, which works without a majority. With WAITINDEX, one connection
/// sees what another has written.
#[test]
fn a_stale_read_needs_no_majority() {
    let cluster = Cluster::start(3);
    let leader = cluster.leader();
    let others: Vec<usize> = (1..=3).filter(|id| *id != leader).collect();
    let mut writer = Typist::at(&cluster.address(leader));
    assert_eq!(writer.one("SET color blue"), "+OK");
    let index = writer.number("LASTINDEX");
    let mut reader = Typist::at(&cluster.address(others[0]));
    assert!(reader.number(&format!("WAITINDEX {index} 5000")) >= index);
    assert_eq!(reader.one("GET color STALE"), "+blue");
    let early = reader.number(&format!("WAITINDEX {} 50", index + 1000));
    assert!(early < index + 1000, "its time is over: {early}");
    cluster.kill(leader);
    cluster.kill(others[1]);
    assert_eq!(reader.one("GET color STALE"), "+blue");
    assert!(reader.one("GET color").starts_with("-NOLEADER"));
    assert_eq!(reader.one("GET color STALE"), "+blue", "even while others are refused at once");
}

/// EXEC is one step for everybody, and WATCH is not fooled by a key that was deleted and made anew.
#[test]
fn a_transaction_is_one_step_or_none() {
    let cluster = Cluster::start(3);
    let mut all = typists(&cluster);
    let [ann, bob, _] = &mut all[..] else { panic!("three servers") };
    assert_eq!(ann.one("SET stock 3"), "+OK");
    // All in one write: the result of WATCH is known before EXEC is parsed.
    ann.type_in("WATCH stock\nGET stock\nMULTI\nDECR stock\nAPPEND sold x\nEXEC\n");
    let replies: Vec<Vec<String>> = (0..6).map(|_| ann.reply()).collect();
    assert_eq!(replies.concat(), ["+OK", "+3", "+OK", "+QUEUED", "+QUEUED", "*2", ":2", ":1"]);
    assert_eq!(ann.one("WATCH stock"), "+OK");
    assert_eq!(bob.one("DEL stock"), ":1");
    assert_eq!(bob.one("SET stock 2"), "+OK");
    ann.type_in("MULTI\nDECR stock\nEXEC\n");
    assert_eq!([ann.line(), ann.line(), ann.line()], ["+OK", "+QUEUED", "_"]);
    assert_eq!(ann.one("GET stock"), "+2");

    let version = bob.ask("GETV stock")[2].trim_start_matches(':').to_owned();
    assert_eq!(bob.one(&format!("SET stock 5 IFVER {version}")), "+OK");
    assert_eq!(ann.one(&format!("SET stock 9 IFVER {version}")), "_");
}

/// A client that does not know whether its INCR was executed sends it again, to another server,
/// under the same number; it counts once.
#[test]
fn a_command_sent_again_under_its_number_counts_once() {
    let cluster = Cluster::start(3);
    let mut all = typists(&cluster);
    assert_eq!(all[0].one("ONCE till-7 1 INCR sales"), ":1");
    let leader = cluster.leader();
    cluster.kill(leader);
    let survivors: Vec<usize> = (1..=3).filter(|id| *id != leader).collect();
    for id in &survivors {
        let mut other = Typist::at(&cluster.address(*id));
        assert_eq!(other.one("ONCE till-7 1 INCR sales"), ":1", "the answer of then");
    }
    let mut other = Typist::at(&cluster.address(survivors[0]));
    assert_eq!(other.one("ONCE till-7 2 INCR sales"), ":2");
    assert!(other.one("ONCE till-7 9 INCR sales").starts_with("-ERR"));
    assert!(other.one("ONCE unknown 2 INCR sales").starts_with("-UNKNOWN"));
    assert_eq!(other.one("GET sales"), "+2");
}

/// A question about all keys is answered from a frozen view, in its turn, while others go on.
#[test]
fn a_long_question_keeps_its_turn() {
    let cluster = Cluster::start(1);
    let mut client = Typist::at(&cluster.address(1));
    for first in (0..900).step_by(100) {
        let pairs: Vec<String> = (first..first + 100).map(|n| format!("k{n} v")).collect();
        assert_eq!(client.one(&format!("MSET {}", pairs.join(" "))), "+OK");
    }
    client.type_in("KEYS k1*\nPING\nKEYS k[23]5?\nDBSIZE\n");
    assert_eq!(client.reply().len(), 1 + 111);
    assert_eq!(client.line(), "+PONG");
    assert_eq!(client.reply().len(), 1 + 20);
    assert_eq!(client.line(), ":900");
    // SCAN meets every key, whatever the pages.
    let (mut cursor, mut met) = ("0".to_owned(), std::collections::BTreeSet::new());
    loop {
        let page = client.ask(&format!("SCAN {cursor} COUNT 70"));
        met.extend(page[3..].iter().cloned());
        cursor = page[1].trim_start_matches('+').to_owned();
        if cursor == "0" {
            break;
        }
    }
    assert_eq!(met.len(), 900);
}

/// Short requests may have long answers, which wait for earlier answers. They count towards a
/// limit, and the server reads on only when there is room (S76).
#[test]
fn long_answers_that_wait_take_bounded_memory() {
    let cluster = Cluster::start(1);
    let mut client = Typist::at(&cluster.address(1));
    let before = cluster.peak_memory_kib(1);
    client.type_in("WAITINDEX 99999999 1500\n");
    client.type_in(&"COMMAND DOCS\n".repeat(1000));
    assert!(client.number_of_reply() > 0);
    for _ in 0..1000 {
        assert!(client.reply().len() > 100);
    }
    let grown = cluster.peak_memory_kib(1) - before;
    assert!(grown < 100 * 1024, "{grown} KiB for a thousand answers");
}

/// Each server tells about itself in words that people and Redis' clients understand.
#[test]
fn a_server_tells_about_itself() {
    let cluster = Cluster::start(3);
    let leader = cluster.leader();
    let mut client = Typist::at(&cluster.address(leader));
    assert_eq!(client.one("SET color blue"), "+OK");
    assert_eq!(client.one("CLIENT SETNAME painter"), "+OK");
    let info = client.ask("INFO");
    for line in ["+role:master", "+loading:0", "+raft_role:leader", "+# Server", "+# Raft"] {
        assert!(info.iter().any(|it| it == line), "{line} in {info:?}");
    }
    // What `redis-cli --stat` shows.
    let number = |name: &str| {
        let text = info.iter().find_map(|line| line.strip_prefix(name)?.strip_prefix(':'));
        text.and_then(|text| text.parse::<u64>().ok()).unwrap_or_else(|| panic!("{name} {info:?}"))
    };
    assert!(info.iter().any(|line| line == "+db0:keys=1,expires=0,avg_ttl=0"), "{info:?}");
    assert!(number("+used_memory") > 1 << 20);
    assert!(number("+total_commands_processed") >= 2 && number("+total_connections_received") > 0);
    let only = client.ask("INFO replication");
    assert!(only.iter().all(|line| !line.contains("raft")), "{only:?}");
    // After the leader's first entry, and perhaps one that tells the time to a late server.
    let log = client.ask("LOG 1");
    let set = log.iter().position(|entry| entry.ends_with("SET color blue")).expect("it is there");
    assert!(log[set].starts_with(&format!("+{set} T")), "{log:?}");
    assert_eq!(
        client.ask("CONFIG GET append*"),
        ["*4", "+appendfsync", "+always", "+appendonly", "+yes"]
    );
    assert_eq!(client.ask("CONFIG GET limits.key_bytes"), ["*2", "+limits.key_bytes", "+1024"]);
    let clients = client.ask("CLIENT LIST");
    assert!(clients.iter().any(|line| line.contains("name=painter")), "{clients:?}");
    client.0.get_ref().shutdown(Shutdown::Write).expect("it is open");
}

/// LOG and CLIENT LIST see the commands that came before them in the same write.
#[test]
fn what_a_server_tells_is_not_older_than_the_commands_before() {
    let cluster = Cluster::start(1);
    let mut client = Typist::at(&cluster.address(cluster.leader()));
    assert_eq!(client.one("SET t 0"), "+OK");
    for _ in 0..20 {
        let next = client.number("LASTINDEX") + 1;
        client.type_in(&format!("SET t {next}\nLOG {next} 1\nGET t\n"));
        assert_eq!(client.line(), "+OK");
        let log = client.reply();
        assert!(log.len() == 2 && log[1].ends_with(&format!("SET t {next}")), "{log:?}");
        assert_eq!(client.line(), format!("+{next}"));
    }
    client.type_in("CLIENT SETNAME painter\nCLIENT LIST\n");
    assert_eq!(client.line(), "+OK");
    let clients = client.reply();
    assert!(clients.iter().any(|line| line.ends_with("name=painter")), "{clients:?}");
}

/// Limits are settings: a request at a limit is accepted, one above it is refused, and the
/// connection stays.
#[test]
fn limits_are_settings() {
    let cluster = Cluster::prepare(1);
    cluster.limit("key_bytes = 10\nvalue_bytes = 100\narguments = 9\ntransaction_commands = 2");
    cluster.init(1);
    cluster.serve(1);
    cluster.leader();
    let mut client = Typist::at(&cluster.address(1));
    let (key, value) = ("k".repeat(10), "v".repeat(100));
    assert_eq!(client.one(&format!("SET {key} {value}")), "+OK");
    for wrong in [
        format!("SET {key}k {value}"),
        format!("SET {key} {value}v"),
        format!("APPEND {key} v"),
        "DEL 1 2 3 4 5 6 7 8 9".to_owned(),
    ] {
        assert!(client.one(&wrong).starts_with("-TOOBIG"), "{wrong}");
    }
    assert_eq!(client.one("DEL 1 2 3 4 5 6 7 8"), ":0");
    assert_eq!(client.one(&format!("STRLEN {key}")), ":100");
    client.type_in("MULTI\nINCR a\nINCR a\nEXEC\nMULTI\nINCR a\nINCR a\nINCR a\nEXEC\n");
    let replies: Vec<String> = (0..9).flat_map(|_| client.reply()).collect();
    assert_eq!(replies[..6], ["+OK", "+QUEUED", "+QUEUED", "*2", ":1", ":2"]);
    assert_eq!(replies[6..9], ["+OK", "+QUEUED", "+QUEUED"]);
    assert!(replies[9].starts_with("-TOOBIG") && replies[10].starts_with("-EXECABORT"));
}
