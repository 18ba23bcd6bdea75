//! FEED over time: progress, resuming elsewhere, servers in trouble, and many watchers.

mod initial;

use rustix::process::Signal;

use crate::support::{Cluster, Connection, Driver, Protocol, REPLY_TIMEOUT, wait_for};

/// Feeds end after 1.5 s of trouble, which is three election timeouts.
pub fn cluster_with_faults() -> Cluster {
    let cluster = Cluster::prepare(3);
    cluster.set("teaching", "faults = true");
    cluster.limit("request_deadline_ms = 1500");
    cluster.start_all();
    cluster
}

/// Repeats `request` until the server accepts it.
pub fn watch(cluster: &Cluster, id: usize, request: &str) -> Connection {
    let mut watcher = Connection::open(&cluster.address(id));
    wait_for(request, REPLY_TIMEOUT, || {
        let reply = watcher.call(request);
        assert!(reply.starts_with(':') || reply.starts_with("-TRYAGAIN"), "{request}: {reply}");
        reply.starts_with(':').then_some(())
    });
    watcher
}

/// Splits `>15 SET a 1` into 15 and the rest.
pub fn push(line: &str) -> (i64, &str) {
    let parts = line.strip_prefix('>').and_then(|rest| rest.split_once(' '));
    let (index, text) = parts.unwrap_or_else(|| panic!("expected a push, got {line:?}"));
    (index.parse().expect("an index"), text)
}

/// Reads to the end, which must be an error with `reason`. Returns the index to resume from.
fn expect_end(watcher: &mut Connection, reason: &str) -> i64 {
    let rest = watcher.read_to_end();
    let last = rest.lines().last().unwrap_or_default();
    assert!(last.starts_with("-ERR this FEED has ended") && last.contains(reason), "{last:.200}");
    last.rsplit(' ').next().and_then(|index| index.parse().ok()).expect("an index")
}

pub fn fault(cluster: &Cluster, id: usize, fault: &str) {
    let reply = Connection::open(&cluster.address(id)).request(&format!("FAULT {fault}"));
    assert!(!reply[0].starts_with('-'), "{reply:?}");
}

fn connections(operator: &mut Connection) -> usize {
    let status = operator.request("STATUS");
    let count = status.iter().find_map(|line| line.strip_prefix("+connections: ")?.parse().ok());
    count.expect("a line of STATUS")
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_quiet_feed_resumes_on_every_server_after_snapshots_and_restarts() {
    let cluster = Cluster::start(3);
    let mut writer = cluster.client(2);
    let mut watcher = watch(&cluster, 1, "FEED config");
    writer.retry("SET config 1");
    writer.retry("SET other 1");
    watcher.send("LASTINDEX\n");
    assert_eq!(push(&watcher.line()).1, "SET config 1", "earlier writes precede the reply");
    let learned = wait_for("the reply", REPLY_TIMEOUT, || {
        watcher.line().strip_prefix(':')?.parse::<i64>().ok()
    });
    for id in 1..=3 {
        cluster.client(id).retry("LASTINDEX");
        cluster.client(id).retry("RAFT SNAPSHOT");
        wait_for("a snapshot", REPLY_TIMEOUT, || cluster.status(id).filter(|it| it.snapshot > 0));
    }
    // An election on a busy machine appends an entry, which the snapshots may cover.
    let resume_from = watcher.integer("LASTINDEX");
    assert!(resume_from >= learned);
    for id in 1..=3 {
        cluster.signal(id, Signal::TERM);
        assert!(cluster.wait_exit(id, REPLY_TIMEOUT).success());
        cluster.serve(id);
        cluster.client(id).retry("LASTINDEX");
    }
    assert!(expect_end(&mut watcher, "is stopping") >= resume_from);
    cluster.client(2).retry("SET config 2");
    for id in 1..=3 {
        let mut resumed = watch(&cluster, id, &format!("FEED config FROM {resume_from}"));
        assert_eq!(push(&resumed.line()).1, "SET config 2");
    }
}

#[test]
fn progress_is_pushed_in_both_protocols_and_only_on_request() {
    let cluster = Cluster::start(1);
    let mut plain = watch(&cluster, 1, "FEED a");
    let mut line = watch(&cluster, 1, "FEED a PROGRESS 100");
    let mut resp = Connection::open(&cluster.address(1));
    resp.send("HELLO 3\r\nFEED a PROGRESS 100 FROM 1\r\n");
    let mut writer = Connection::open(&cluster.address(1));
    assert_eq!(writer.call("SET other 1"), "+OK");
    let written = writer.integer("LASTINDEX");
    wait_for("progress", REPLY_TIMEOUT, || {
        let message = line.line();
        assert_eq!(push(&message).1, "PROGRESS");
        (push(&message).0 > written).then_some(())
    });
    while resp.line() != ">2" {}
    assert_eq!([resp.line(), resp.line()], ["$8", "progress"]);
    assert!(resp.read_integer() >= 1);
    assert_eq!(plain.call("PING"), "+PONG");
    for bad in ["PROGRESS 99", "PROGRESS", "PROGRESS x", "PROGRESS 100 PROGRESS 100"] {
        assert!(!writer.call(&format!("FEED a {bad}")).starts_with(':'), "{bad}");
    }
}

/// The second write fills several pages of the change buffer, and ends with another prefix.
#[test]
fn marks_follow_whole_entries_and_only_those_with_changes() {
    let cluster = Cluster::start(1);
    let mut writer = cluster.client(1);
    writer.retry("MSET a1 x a2 x");
    let mut watcher = watch(&cluster, 1, "FEED a INITIAL MARKS");
    let pairs: String = (0..2500).map(|number| format!(" a{number} y")).collect();
    for write in [&format!("MSET{pairs} b y"), "SET b z", "DEL a1 a2"] {
        writer.retry(write);
    }
    for (count, change, mark) in [(2, "SET", "READY"), (2500, "SET", "END"), (2, "DEL", "END")] {
        let lines: Vec<String> = (0..=count).map(|_| watcher.line()).collect();
        assert!(lines[..count].iter().all(|line| push(line).1.starts_with(change)));
        assert_eq!(push(&lines[count]).1, mark);
        assert!(mark == "READY" || push(&lines[count]).0 == push(&lines[0]).0);
    }
}

/// The next message of a feed's channel, without its index.
fn feed_message(subscriber: &mut Connection) -> String {
    let reply = subscriber.reply();
    assert_eq!(reply[1], "+message", "{reply:?}");
    let mut fields: serde_json::Value = serde_json::from_str(&reply[3][1..]).expect("JSON");
    fields.as_object_mut().expect("an object").remove("index");
    fields.to_string().replace('"', "")
}

#[test]
fn a_subscriber_gets_the_same_feed_in_resp2() {
    let cluster = Cluster::start(1);
    let mut writer = cluster.client(1);
    writer.retry("SET a:1 old");
    let subscriber = Connection::try_open(&cluster.address(1), Protocol::Resp, REPLY_TIMEOUT);
    let subscriber = &mut subscriber.expect("connect");
    for bad in ["__feed__:a", "__feed__:SOON:a", "news __feed__::a"] {
        assert!(subscriber.call(&format!("SUBSCRIBE {bad}")).starts_with("-ERR"), "{bad}");
    }
    let confirmation = subscriber.request("SUBSCRIBE __feed__:INITIAL:a:");
    assert_eq!(confirmation, ["*3", "+subscribe", "+__feed__:INITIAL:a:", ":1"]);
    for write in [r#"SET a:1 "\xff""#, "SET b 1", "DEL a:1", "RPUSH a:2 x"] {
        writer.retry(write);
    }
    for expected in [
        "{type:start}",
        "{key:a:1,type:set,value:old}",
        "{type:ready}",
        "{key:a:1,type:set,value_base64:/w==}",
        "{key:a:1,type:del}",
        "{key:a:2,type:modified,value:list}",
    ] {
        assert_eq!(feed_message(subscriber), expected);
    }
    assert_eq!(subscriber.request("PING")[1], "+pong");
    assert!(subscriber.call("SUBSCRIBE news").contains("of its own"));
    assert_eq!(subscriber.request("UNSUBSCRIBE")[2..], ["+__feed__:INITIAL:a:", ":0"]);
    assert_eq!(subscriber.call("SET a:1 unseen"), "+OK");

    assert_eq!(subscriber.request("SUBSCRIBE __feed__::a")[1], "+subscribe");
    assert_eq!(feed_message(subscriber), "{type:start}");
    cluster.signal(1, Signal::TERM);
    let last = feed_message(subscriber);
    assert!(last.contains("resume at another server FROM") && last.ends_with("type:error}"));
    assert_eq!(subscriber.read_to_end(), "");
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_subscriber_needs_the_rights_of_the_feed_and_none_to_its_channel() {
    let cluster = Cluster::prepare_open(1);
    cluster.enable_password("");
    cluster.start_all();
    let mut admin = cluster.client(1);
    admin.retry("ACL SETUSER ann on >a-long-password ~a* resetchannels +subscribe");
    let ann = &mut Connection::open_with(&cluster.address(1), &cluster.access(1));
    assert_eq!(ann.call("AUTH ann a-long-password"), "+OK");
    assert!(ann.call("SUBSCRIBE __feed__::a").starts_with("-NOPERM"));
    admin.retry("ACL SETUSER ann +feed");
    assert!(ann.call("SUBSCRIBE __feed__::").starts_with("-NOPERM"));
    assert_eq!(ann.request("SUBSCRIBE __feed__::a")[1], "+subscribe");
    assert_eq!(feed_message(ann), "{type:start}");
    admin.retry("ACL SETUSER ann resetkeys");
    admin.retry("SET a secret");
    assert!(feed_message(ann).starts_with("{message:NOPERM"));
    assert_eq!(ann.read_to_end(), "");
}

/// The watchers at the majority sit through an election, and through a transfer.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_feed_ends_where_the_server_is_cut_off_and_nowhere_else() {
    let cluster = cluster_with_faults();
    let old = cluster.leader();
    let mut watchers: Vec<_> = (1..=3).map(|id| watch(&cluster, id, "FEED a")).collect();
    let mut cut_off = watchers.remove(old - 1);
    let other = old % 3 + 1;
    fault(&cluster, old, &format!("PARTITION {old}"));
    cluster.client(other).retry("SET a 1");
    let resume_from = expect_end(&mut cut_off, "cut off");
    let request = format!("FEED a FROM {resume_from}");
    let refused = Connection::open(&cluster.address(old)).call(&request);
    assert!(refused.starts_with("-TRYAGAIN") && refused.contains("cut off"), "{refused}");
    assert!(cluster.client(old).retry("STATUS").contains("health: cut-off"));

    fault(&cluster, old, "HEAL");
    watchers.push(watch(&cluster, old, &request));
    cluster.client(cluster.leader()).request("RAFT TRANSFER");
    cluster.client(other).retry("SET a 2");
    for watcher in &mut watchers {
        assert_eq!(push(&watcher.line()).1, "SET a 1");
        wait_for("the next change", REPLY_TIMEOUT, || {
            (push(&watcher.line()).1 == "SET a 2").then_some(())
        });
    }
}

/// The follower hears every heartbeat. It gets no more entries once its window is full.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_feed_ends_where_the_server_is_stuck_behind() {
    let cluster = cluster_with_faults();
    let stuck = cluster.follower();
    let mut watcher = watch(&cluster, stuck, "FEED a");
    fault(&cluster, stuck, "DISK 60000");
    let mut writer = cluster.client(cluster.leader());
    let write = format!("SET other {}", "x".repeat(60_000));
    for _ in 0..raft_server::internals::config::limits::WINDOW_BYTES_MAX / 60_000 + 40 {
        writer.retry(&write);
    }
    expect_end(&mut watcher, "fallen behind the leader");
    let refused = Connection::open(&cluster.address(stuck)).call("FEED a");
    assert!(refused.starts_with("-TRYAGAIN") && refused.contains("behind"), "{refused}");
    fault(&cluster, stuck, "HEAL");
    watch(&cluster, stuck, "FEED a");
}

#[test]
fn a_feed_outlives_its_input_but_not_its_client() {
    check_half_close(Driver::Blocking);
}

#[test]
fn a_feed_outlives_its_input_but_not_its_client_when_polled() {
    check_half_close(Driver::Polling);
}

fn check_half_close(driver: Driver) {
    let cluster = Cluster::start(1);
    let idle = driver.select(&cluster);
    let mut writer = Connection::open(&cluster.address(1));
    let wait_until_freed = |writer: &mut Connection| {
        wait_for("the watcher is freed", REPLY_TIMEOUT, || {
            assert_eq!(writer.call("SET a 1"), "+OK");
            (connections(writer) == idle.len() + 1).then_some(())
        });
    };
    let mut netcat = Connection::open(&cluster.address(1));
    netcat.send("FEED a\n");
    netcat.half_close();
    netcat.read_integer();
    for number in 0..3 {
        assert_eq!(writer.call(&format!("SET a {number}")), "+OK");
        assert_eq!(push(&netcat.line()).1, format!("SET a {number}"));
    }
    drop(netcat);
    wait_until_freed(&mut writer);

    // Elsewhere this takes until a keepalive probe fails.
    if cfg!(target_os = "linux") {
        drop(watch(&cluster, 1, "FEED never-written"));
        wait_until_freed(&mut writer);
    }

    let mut quitter = Connection::open(&cluster.address(1));
    quitter.send("FEED b\nLASTINDEX\nQUIT\n");
    quitter.half_close();
    let replies = quitter.read_to_end();
    assert!(replies.lines().map(|line| &line[..1]).eq([":", ":", "+"]), "{replies}");
}

#[cfg(target_os = "linux")]
#[test]
#[ignore = "speed: limits the time of a write; needs 10,000 descriptors"]
fn ten_thousand_watchers_cost_no_threads_little_memory_and_nothing_per_write() {
    use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

    const WATCHERS: usize = 10_000;
    let hard = getrlimit(Resource::Nofile).maximum;
    setrlimit(Resource::Nofile, Rlimit { current: hard, maximum: hard }).expect("setrlimit");
    assert!(crate::support::fast_paths(), "without fast paths every client has its threads");
    let cluster = Cluster::start(1);
    let mut writer = Connection::open(&cluster.address(1));
    let mut time_of_writes = || {
        let before = cluster.processor_time(1);
        (0..3000).for_each(|_| assert_eq!(writer.call("SET written 1"), "+OK"));
        cluster.processor_time(1) - before
    };
    let alone = time_of_writes();
    let memory_kib = cluster.peak_memory_kib(1);

    // The prefixes have hundreds of lengths.
    let key = |number: usize| format!("w{number}:{}", "x".repeat(number % 500));
    let watch = |number| watch(&cluster, 1, &format!("FEED {}", key(number)));
    let mut watchers: Vec<Connection> = (0..WATCHERS).map(watch).collect();
    let beside = time_of_writes();
    let grown_kib = cluster.peak_memory_kib(1) - memory_kib;
    println!("{alone:?} alone, {beside:?} beside the watchers, which take {grown_kib} KiB");
    assert!(beside <= 2 * alone + std::time::Duration::from_millis(50));
    assert!(grown_kib < WATCHERS * 8);
    assert!(cluster.threads(1) < 50);

    let mut newcomer = Connection::open(&cluster.address(1));
    for (number, watcher) in watchers.iter_mut().enumerate().step_by(10) {
        assert_eq!(newcomer.call(&format!("SET {} 1", key(number))), "+OK");
        assert_eq!(push(&watcher.line()).1, format!("SET {} 1", key(number)));
    }
    cluster.signal(1, Signal::TERM);
    for watcher in &mut watchers {
        expect_end(watcher, "is stopping");
    }
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn an_idle_server_drops_the_changes_of_compacted_entries() {
    let cluster = Cluster::prepare(1);
    cluster.set("storage", "log_tail_bytes = 0");
    cluster.start_all();
    cluster.client(1).retry("SET k v");
    // The server's own entries each drop a few thousand changes, so there must be many more.
    let mut writer = Connection::open(&cluster.address(1));
    for _ in 0..100 {
        writer.send(&String::from_iter((0..1000).map(|key| format!("SET {key} v\n"))));
        (0..1000).for_each(|_| assert_eq!(writer.line(), "+OK"));
    }
    let mut watcher = watch(&cluster, 1, "FEED k");
    assert_eq!(writer.call("SET k last"), "+OK");
    let index = push(&watcher.line()).0;
    let feed = || Connection::open(&cluster.address(1)).call(&format!("FEED k FROM {index}"));
    assert_eq!(feed(), format!(":{index}"));

    writer.request("RAFT SNAPSHOT");
    wait_for("the change has been dropped", REPLY_TIMEOUT, || {
        feed().contains("no longer kept").then_some(())
    });
}
