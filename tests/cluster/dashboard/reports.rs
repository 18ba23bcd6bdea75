//! `/api/cluster`: what one server reports about all of them.

use std::fs;
use std::net::TcpListener;
use std::time::{Duration, Instant};

use serde_json::Value;

use super::api::Api;
use crate::support::{Cluster, Connection, LEADER_TIMEOUT, retry_if_slow, wait_for};

/// Polls as the page does.
struct Viewer {
    api: Api,
    cursor: String,
    /// The entries of all answers so far.
    seen: Vec<Value>,
}

impl Viewer {
    fn new(api: Api) -> Viewer {
        Viewer { api, cursor: String::new(), seen: Vec::new() }
    }

    /// Returns the entry of the server in this place.
    fn poll(&mut self, place: usize) -> Value {
        let answer = self.api.get(&format!("/api/cluster?after={}&history=1", self.cursor));
        self.cursor = answer["cursor"].as_str().expect("a cursor").to_owned();
        self.seen.extend_from_slice(items(&answer["servers"]));
        answer["servers"][place - 1].clone()
    }

    fn until(&mut self, place: usize, what: &str, holds: impl Fn(&Value) -> bool) -> Value {
        let what = format!("place {place} {what}");
        wait_for(&what, LEADER_TIMEOUT, || Some(self.poll(place)).filter(&holds))
    }

    fn until_condition(&mut self, place: usize, condition: &str) -> Value {
        self.until(place, condition, |it| it["condition"] == condition)
    }

    /// Waits until the server's entries include one with this text.
    fn until_entry(&mut self, place: usize, text: &str) -> Value {
        self.until(place, text, |it| has_entry(it, text))
    }

    /// Waits until one of the server's lists has had such an item.
    fn until_item(&mut self, id: usize, list: &str, holds: impl Fn(&Value) -> bool) {
        wait_for(&format!("an item in the {list} of n{id}"), LEADER_TIMEOUT, || {
            self.poll(id);
            self.all(id, list).any(&holds).then_some(())
        });
    }

    fn reports(&self, id: usize) -> impl Iterator<Item = &Value> {
        self.seen.iter().filter(move |it| it["id"] == id).map(|it| &it["report"])
    }

    fn all(&self, id: usize, list: &str) -> impl Iterator<Item = &Value> {
        self.reports(id).flat_map(move |report| items(&report[list]))
    }
}

fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

fn has_entry(server: &Value, text: &str) -> bool {
    let entries = items(&server["report"]["state"]["entries"]);
    entries.iter().any(|it| it["text"].as_str().is_some_and(|it| it.starts_with(text)))
}

fn has_no_contents(api: &Api) -> bool {
    let answer = api.get("/api/cluster");
    assert!(answer["servers"][0]["report"]["state"]["last_index"].as_u64() > Some(0));
    items(&answer["servers"]).iter().all(|it| items(&it["report"]["state"]["entries"]).is_empty())
}

fn fault(cluster: &Cluster, words: &str) {
    let reply = Connection::open(&cluster.address(2)).request(&format!("FAULT {words}"));
    assert!(!reply.iter().any(|line| line.starts_with('-')), "{reply:?}");
}

fn start(cluster: Cluster) -> Cluster {
    cluster.enable_http();
    cluster.set("teaching", "faults = true");
    cluster.start_all();
    cluster
}

#[test]
fn clock_entries_have_their_own_name_and_are_reported_as_one_run() {
    let cluster = start(Cluster::prepare_open(1));
    assert_eq!(cluster.client(1).retry("SET lock me EX 600"), "+OK");
    let server = Viewer::new(cluster.api(1)).until(1, "has a run of clock entries", |server| {
        let is_run = |it: &Value| it["first"].is_u64() && it["first"] != it["index"];
        items(&server["report"]["state"]["entries"]).iter().any(is_run)
    });
    assert!(has_entry(&server, "clock") && has_entry(&server, "SET lock me"), "{server}");
    let log = Connection::open(&cluster.address(1)).request("LOG 1 100").join("\n");
    assert!(log.matches("(no-op)").count() == 1 && log.matches("(clock)").count() >= 2, "{log}");
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn one_server_reports_on_all_through_writes_and_failures() {
    let cluster = start(Cluster::prepare_open(3));
    assert_eq!(cluster.client(2).retry("SET early 1"), "+OK");
    let mut viewer = Viewer::new(cluster.api(1));
    for id in 1..=3 {
        let server = viewer.until_entry(id, "SET early 1");
        assert_eq!(server["http"], cluster.http_address(id));
        assert!(!items(&server["report"]["why"]).is_empty());
    }
    let leader = cluster.leader();
    viewer.until_item(leader, "events", |it| it["tag"] == "C2");
    assert!(!viewer.all(leader, "messages").any(|it| it["kind"] == "Forward"), "no viewer then");
    assert!(has_no_contents(&cluster.api(1).with("X-Forwarded-For", "192.0.2.1")));
    for query in ["after=1.2", "after=x", "history=yes", "other=1"] {
        assert_eq!(cluster.api(1).send(&format!("GET /api/cluster?{query}"), "").status, 400);
    }
    assert_eq!(items(&cluster.api(2).get("/api/cluster?local=1")["servers"]).len(), 1);

    writes_are_shown_and_sampled(&cluster, &mut viewer);
    // The cursor is valid at any server.
    viewer.api = cluster.api(2);
    a_partition_does_not_stop_reports(&cluster, &mut viewer);
    for (id, list) in (1..=3).flat_map(|id| ["events", "messages", "samples"].map(|it| (id, it))) {
        let sequences: Vec<_> = viewer.all(id, list).map(|it| it["sequence"].as_u64()).collect();
        assert!(sequences.is_sorted_by(|a, b| a < b), "n{id} repeats {list}: {sequences:?}");
    }
    assert!(!cluster.log_text(3).contains("peer port"));
    absent_servers_are_marked(&cluster, &mut viewer);
}

fn writes_are_shown_and_sampled(cluster: &Cluster, viewer: &mut Viewer) {
    let leader = cluster.leader();
    let follower = cluster.follower();
    viewer.until_condition(leader, "up");
    let large = format!("SET large {}", "x".repeat(60_000));
    assert_eq!(cluster.client(follower).retry(&large), "+OK");
    let server = viewer.until_entry(follower, "SET large ");
    assert!(server["report"]["state"].to_string().len() < 2000);
    viewer.until_entry(3, "SET large ");
    viewer.until_item(leader, "messages", |it| it["kind"] == "Forward" && it["from"] == follower);
    viewer.until_item(leader, "events", |it| it["tag"] == "L4");
    viewer.until_item(follower, "samples", |sample| {
        sample["writes_per_s"] != 0
            && sample["request_p99_us"].is_u64()
            && sample["disk_bytes"] != 0
    });

    let mut client = cluster.client(follower);
    wait_for("messages are skipped", LEADER_TIMEOUT, || {
        (0..50).for_each(|_| drop(client.retry("GET early")));
        viewer.poll(leader);
        viewer.reports(leader).any(|it| it["messages_skipped"].as_u64() > Some(0)).then_some(())
    });
}

fn a_partition_does_not_stop_reports(cluster: &Cluster, viewer: &mut Viewer) {
    fault(cluster, "PARTITION 3");
    viewer.until_item(3, "events", |it| it["section"] == "diss. §9.6");
    viewer.until_item(1, "messages", |it| it["from"] == 3 && it["is_lost"] == true);
    let server = viewer.until_condition(3, "up");
    assert_eq!(server["report"]["faults"]["cut_off"].to_string(), "[1,2]");
}

fn absent_servers_are_marked(cluster: &Cluster, viewer: &mut Viewer) {
    fault(cluster, "ON 3 PAUSE");
    viewer.until_condition(3, "paused");
    let local = cluster.api(3).get("/api/cluster?local=1")["servers"][0].take();
    assert!(local["condition"] == "paused" && has_entry(&local, "SET large "), "{local}");
    fault(cluster, "CRASH 3");
    viewer.until_condition(3, "crashed");
    fault(cluster, "RESTART 3");
    let server = viewer.until_condition(3, "up");
    assert_eq!(server["report"]["events"][0]["sequence"], 1, "the cursor begins again");

    cluster.pause(3);
    retry_if_slow(|| {
        let start = Instant::now();
        (0..3).for_each(|_| drop(viewer.poll(3)));
        let elapsed = start.elapsed();
        (elapsed < Duration::from_secs(1)).then_some(()).ok_or(format!("it took {elapsed:?}"))
    });
    viewer.until(3, "is not up", |it| it["condition"] != "up");

    cluster.kill(3);
    let server = viewer.until(3, "is gone", |it| it["problem"] == "the connection was refused");
    assert!(server["condition"] == "unreachable" && server["report"].is_null());

    fs::remove_dir_all(cluster.data(3)).expect("a data directory");
    let mut command = cluster.command("serve", 3, &cluster.data(3));
    command.arg("--join");
    cluster.spawn(3, command);
    viewer.until_condition(3, "starting");
}

/// The viewer's server is cut off before a write, so only a peer can tell it the contents.
fn sees_contents_of_a_peer(cluster: &Cluster) -> bool {
    cluster.wait_for_first_password();
    let mut viewer = Viewer::new(cluster.api(1));
    let mut client = cluster.client(2);
    assert_eq!(client.retry("ACL SETUSER ops on >a-long-secret-of-ops +status"), "+OK");
    let entries =
        viewer.until_entry(2, "ACL SETUSER ops")["report"]["state"]["entries"].to_string();
    assert!(!entries.contains("a-long-secret") && !entries.contains('$'), "{entries}");
    viewer.until_entry(1, "ACL SETUSER ops");
    let operator =
        cluster.api(1).with_access(cluster.access(1).as_user("ops", "a-long-secret-of-ops"));
    wait_for("the user is in force", LEADER_TIMEOUT, || {
        (operator.send("GET /api/cluster", "").status == 200).then_some(())
    });
    assert!(has_no_contents(&operator));

    fault(cluster, "PARTITION 1");
    sees_write_on_server_2(cluster, &mut viewer, "SET private 1")
}

fn sees_write_on_server_2(cluster: &Cluster, viewer: &mut Viewer, write: &str) -> bool {
    assert_eq!(cluster.client(2).retry(write), "+OK");
    let written = cluster.status(2).expect("it runs").commit;
    let last_index = |it: &Value| it["report"]["state"]["last_index"].as_u64();
    has_entry(&viewer.until(2, "has the write", |it| last_index(it) >= Some(written)), write)
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn contents_reach_a_peer_with_a_certificate_and_a_user_who_may_read_the_log() {
    let cluster = Cluster::prepare_open(3);
    cluster.enable_tls("");
    cluster.enable_password("");
    let cluster = start(cluster);
    assert!(sees_contents_of_a_peer(&cluster));

    // Server 1 is still cut off, and does not learn of this.
    assert_eq!(cluster.client(2).retry("ACL SETUSER default -log"), "+OK");
    let mut viewer = Viewer::new(cluster.api(1));
    assert!(!sees_write_on_server_2(&cluster, &mut viewer, "SET revoked 1"));
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn with_passwords_a_plain_peer_port_gives_out_no_contents() {
    let cluster = Cluster::prepare_open(3);
    cluster.enable_password("");
    assert!(!sees_contents_of_a_peer(&start(cluster)));
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_plain_peer_port_follows_the_rights_of_the_default_user_and_the_dashboard_setting() {
    let cluster = start(Cluster::prepare_open(3));
    assert_eq!(cluster.client(1).retry("ACL SETUSER reader on nopass ~* +@all"), "+OK");
    assert_eq!(cluster.client(1).retry("ACL SETUSER default -log"), "+OK");
    let reader = cluster.access(1).as_user("reader", "any");
    let mut viewer = Viewer::new(cluster.api(1).with_access(reader));
    fault(&cluster, "PARTITION 1");
    assert!(!sees_write_on_server_2(&cluster, &mut viewer, "SET private 1"));

    cluster.set("dashboard", "enabled = false");
    cluster.restart(3);
    viewer.until(3, "refuses", |it| it["problem"] == "it refuses to report: its dashboard is off");
}

#[test]
fn many_viewers_cause_few_requests_to_a_peer() {
    let cluster = Cluster::prepare_open(2);
    cluster.enable_http();
    let peer = TcpListener::bind(cluster.peer_address(2)).expect("the port of an unstarted server");
    peer.set_nonblocking(true).expect("an open socket");
    cluster.init(1);
    cluster.serve(1);
    cluster.wait_for_probe(1, "/status", 200);
    let start = Instant::now();
    let problems: Vec<Value> =
        (0..30).map(|_| Viewer::new(cluster.api(1)).poll(2)["problem"].take()).collect();
    assert_eq!(problems[0], "it has not answered yet");
    // Raft's sender connects too. Each of the two waits two seconds for an answer.
    let connections = peer.incoming().take_while(Result::is_ok).count() as u64;
    assert!(connections <= 4 + start.elapsed().as_secs(), "{connections}");
}
