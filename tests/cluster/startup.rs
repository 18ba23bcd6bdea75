//! Starting a server: slow recovery, and the data directories, ports and peers that it must refuse.

mod volumes;

use std::fs;
use std::net::TcpListener;

use crate::support::{
    Access, Cluster, Connection, LEADER_TIMEOUT, PASSWORD, Protocol, REPLY_TIMEOUT, copy_dir,
    finish, says, text, tool, wait_for,
};

/// During a slow recovery a request is refused, so that its client can try another server. Every
/// connection is served afterwards.
#[test]
fn a_recovering_server_replies_loading() {
    let cluster = Cluster::prepare(1);
    cluster.init(1);
    let segment = cluster.block_recovery(1);
    cluster.serve(1);
    let connect = || Connection::try_open(&cluster.address(1), Protocol::Line, REPLY_TIMEOUT).ok();
    let mut idle = wait_for("the server listens", LEADER_TIMEOUT, connect);
    let mut eager = Connection::open(&cluster.address(1));
    eager.send("*1\r\n$4\r\nPING\r\n");
    let message = eager.line();
    assert!(
        message.starts_with("-LOADING this server is starting, reading the journal, "),
        "{message}"
    );
    let status = text(&finish(&mut tool(&["status", &cluster.address(1)])));
    assert!(status.contains("LOADING"), "{status}");
    drop(fs::OpenOptions::new().write(true).open(&segment).expect("open the pipe"));
    // The rest of the recovery syncs files, which a busy disk can make slow as well.
    cluster.leader();
    idle.send("SET a 1\nGET a\n");
    assert_eq!([idle.line(), idle.line()], ["+OK", "+1"]);
    assert_eq!(eager.call("GET a"), "+1");
}

/// S44: a server that lost its disk must not vote again under its old id.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_wiped_data_directory_is_refused_with_instructions() {
    let cluster = Cluster::start(3);
    let victim = cluster.follower();
    cluster.kill(victim);
    fs::remove_dir_all(cluster.data(victim)).expect("a writable directory");
    let output = cluster.serve_refused(victim, &cluster.data(victim));
    let message = text(&output);
    assert!(!output.status.success() && message.contains("init"), "no instructions in: {message}");
    assert!(!cluster.data(victim).exists(), "serve must not create the directory");
    // A new `init` under the old id is refused too, on every start, because the other servers
    // remember the old data directory.
    cluster.init(victim);
    let other = cluster.leader();
    let refusals = || cluster.log_text(victim).matches("comes with another data directory").count();
    for _ in 0..3 {
        let before = refusals();
        cluster.serve(victim);
        let refused = || (refusals() > before).then_some(());
        wait_for("another refusal", LEADER_TIMEOUT, refused);
        cluster.kill(victim);
    }
    let accepted = format!("peer=n{victim} connected incarnation=");
    assert_eq!(
        cluster.log_text(other).matches(&accepted).count(),
        1,
        "only the original was accepted"
    );
}

/// The old servers refuse a reinitialized one. It must not record them as known peers, or it would
/// later refuse their successors.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_cluster_can_be_reinitialized_one_host_at_a_time() {
    let cluster = Cluster::start(3);
    assert_eq!(cluster.client(1).retry("INCR n"), ":1");
    for id in 1..=3 {
        cluster.kill(id);
        fs::remove_dir_all(cluster.data(id)).expect("a writable directory");
        cluster.init(id);
        cluster.serve(id);
        let refused = || cluster.log_text(id).contains("another data directory").then_some(());
        if id == 1 {
            wait_for("an old server refuses the new one", LEADER_TIMEOUT, refused);
        }
    }
    assert_eq!(cluster.client(1).retry("INCR n"), ":1", "the old data is gone");
    for id in 1..=3 {
        let follows = || cluster.status(id).filter(|status| status.commit > 1).map(drop);
        wait_for("the server has joined the new cluster", LEADER_TIMEOUT, follows);
    }
}

/// S44: a refused server redials ten times a second. Logging each attempt would make the logs
/// useless.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_refused_server_does_not_fill_the_logs() {
    let cluster = Cluster::start(3);
    let victim = cluster.follower();
    cluster.kill(victim);
    fs::remove_dir_all(cluster.data(victim)).expect("a writable directory");
    cluster.init(victim);
    let lines = |id| cluster.log_text(id).lines().count();
    let before: Vec<usize> = (1..=3).map(lines).collect();
    cluster.serve(victim);
    let failures = |id| {
        let status = cluster.client(id).retry("STATUS");
        status.split_once("failures=")?.1.split_once(':')?.0.parse::<u64>().ok()
    };
    wait_for("all servers count repeated failures", 2 * LEADER_TIMEOUT, || {
        (1..=3).all(|id| failures(id) >= Some(16)).then_some(())
    });
    for id in 1..=3 {
        let more = lines(id) - before[id - 1];
        assert!(more < 70, "server {id} has written {more} lines");
    }
}

/// S20, S45: a server started on an old copy of its data directory has lost later votes and
/// entries. Its peers refuse it, however often it restarts.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_copied_data_directory_is_refused() {
    let cluster = Cluster::start(3);
    let victim = cluster.follower();
    cluster.kill(victim);
    let copy = cluster.path().join("copy");
    copy_dir(&cluster.data(victim), &copy);
    let connections = || cluster.log_text(victim).matches("connected to peer=").count();
    for _ in 0..2 {
        let before = connections();
        cluster.serve(victim); // each start raises its incarnation above the copy's
        let connected = || (connections() == before + 2).then_some(());
        wait_for("both peers connect", LEADER_TIMEOUT, connected);
        wait_for("the server follows", LEADER_TIMEOUT, || {
            cluster.status(victim).filter(|it| it.commit > 0)
        });
        cluster.kill(victim);
    }
    let before = connections();
    let original = cluster.data(victim);
    fs::rename(&original, cluster.path().join("original")).expect("a writable directory");
    fs::rename(&copy, &original).expect("a writable directory");
    let refusals = || {
        let message = cluster.log_text(victim);
        let refused =
            ["comes with incarnation", "comes twice", "an old copy of its data directory"];
        refused.iter().map(|words| message.matches(words).count()).sum::<usize>()
    };
    for _ in 0..5 {
        let refused_before = refusals();
        cluster.serve(victim);
        let refused = || (refusals() >= refused_before + 2).then_some(());
        wait_for("both peers refuse the copy", LEADER_TIMEOUT, refused);
        cluster.kill(victim);
    }
    assert_eq!(connections(), before, "no peer accepted the copy");
}

/// S46: two processes must not write into one data directory.
#[test]
fn a_second_process_on_a_data_directory_is_refused() {
    let cluster = Cluster::start(1);
    let output = cluster.serve_refused(1, &cluster.data(1));
    assert_eq!(output.status.code(), Some(4), "{}", text(&output));
}

/// S92: the error names both cluster ids.
#[test]
fn a_data_directory_of_another_cluster_is_refused() {
    let cluster = Cluster::prepare(1);
    cluster.init(1);
    let changed = fs::read_to_string(cluster.config())
        .expect("read cluster.toml")
        .replace(&cluster.id, "another-cluster");
    fs::write(cluster.config(), changed).expect("a writable directory");
    let output = cluster.serve_refused(1, &cluster.data(1));
    let message = text(&output);
    assert_eq!(output.status.code(), Some(4), "{message}");
    assert!(
        message.contains(&cluster.id) && message.contains("another-cluster"),
        "both names: {message}"
    );
}

/// The error names the address.
#[test]
fn a_port_in_use_is_exit_code_6() {
    let cluster = Cluster::prepare(1);
    cluster.init(1);
    let address = cluster.address(1);
    let _occupied = TcpListener::bind(&address).expect("a free port");
    let output = cluster.serve_refused(1, &cluster.data(1));
    assert_eq!(output.status.code(), Some(6), "{}", text(&output));
    assert!(text(&output).contains(&address), "no address in: {}", text(&output));
}

fn open_without_login(cluster: &Cluster) -> Option<Connection> {
    let address = cluster.address(1);
    let access = Access::default();
    Connection::try_open_with(&address, &access, Protocol::Resp, REPLY_TIMEOUT).ok()
}

#[test]
fn an_early_connection_keeps_its_set_up_and_what_had_to_wait_is_answered_after_the_start() {
    let cluster = Cluster::prepare_open(1);
    cluster.enable_password("");
    cluster.init(1);
    let segment = cluster.block_recovery(1);
    cluster.serve(1);
    let open = || open_without_login(&cluster);
    let [mut client, mut subscriber, mut stranger, mut anonymous] =
        [(); 4].map(|()| wait_for("the server listens", LEADER_TIMEOUT, open));
    for request in [&format!("AUTH {PASSWORD}"), "SELECT 3", "CLIENT SETNAME early"] {
        assert_eq!([client.call(request), subscriber.call(request)], ["+OK", "+OK"]);
    }
    assert!(client.call("INCR n").starts_with("-LOADING"));
    subscriber.send(&Protocol::Resp.encode("SUBSCRIBE news"));
    stranger.send(&Protocol::Resp.encode("AUTH wrong"));
    assert_eq!(anonymous.call("SELECT 3"), "+OK");
    for password in [PASSWORD, "other"] {
        let status = finish(tool(&["status", &cluster.address(1)]).env("RAFT_PASSWORD", password));
        assert_eq!(status.status.code(), Some(10), "{}", text(&status));
        assert!(text(&status).contains("LOADING"), "{}", text(&status));
    }

    drop(fs::OpenOptions::new().write(true).open(&segment).expect("open the pipe"));
    assert!(subscriber.try_reply().expect("a confirmation").concat().contains("subscribe"));
    assert_eq!(client.call("INCR n"), ":1");
    let info = client.request("CLIENT INFO").concat();
    assert!(info.contains(" name=early ") && info.contains(" db=3 "), "{info}");
    assert!(stranger.line().starts_with("-WRONGPASS"));
    assert_eq!(anonymous.read_to_end(), "", "its SELECT has turned out to need a login");
}

#[test]
fn an_early_login_with_a_password_that_has_been_replaced_gains_nothing() {
    let cluster = Cluster::prepare_open(1);
    cluster.enable_password("");
    cluster.start_all();
    assert_eq!(cluster.client(1).retry("ACL SETUSER default resetpass >a-newer-password"), "+OK");
    cluster.kill(1);
    let segment = cluster.block_recovery(1);
    cluster.serve(1);
    let open = || open_without_login(&cluster);
    let mut client = wait_for("the server listens", LEADER_TIMEOUT, open);
    assert_eq!(client.call(&format!("AUTH {PASSWORD}")), "+OK");
    let pipe = fs::OpenOptions::new().write(true).open(&segment).expect("open the pipe");
    fs::remove_file(&segment).expect("a writable directory"); // recovery opens a segment again
    drop(pipe);
    assert_eq!(client.read_to_end(), "");
    let mut client = open().expect("the server is running");
    assert_eq!(client.call("AUTH a-newer-password"), "+OK");
}

#[test]
fn a_setting_of_redis_gets_the_same_advice_as_a_flag_in_the_file_and_from_config_set() {
    let cluster = Cluster::start(1);
    for (name, advice) in [("maxclients", "`connections`"), ("maxmemory-policy", "never evicts")] {
        let reply = cluster.client(1).retry(&format!("CONFIG SET {name} 100"));
        assert!(reply.starts_with("-ERR") && reply.contains(advice), "{reply}");
        says(&cluster, &format!("--{name} 100"), 2, advice);
        says(&cluster, &format!("serve --{name}=100"), 2, advice);
        for line in [format!("{name} = 100"), format!("{name} 100")] {
            let text = format!("[cluster]\nid = \"c\"\n[limits]\n{line}\n");
            fs::write(cluster.path().join("other.toml"), text).expect("a writable directory");
            says(&cluster, "serve --check-config --config other.toml", 3, advice);
        }
    }
}
