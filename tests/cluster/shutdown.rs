//! How a server exits: on signals, on a disk error, and on a panic.

use std::assert_matches;
use std::time::Duration;

use raft_server::internals::server::gateway::message::MessageBatch;
use raft_server::internals::transport::dial::{CONNECT_TIMEOUT, Dialler};
use raft_server::internals::transport::handshake::{ClusterVersions, Identity, PeerHistory, Run};
use raft_server::internals::transport::link::{PeerLink, Sent};
use raft_server::raft::message::{AppendEntries, HeartbeatSeq, Message};
use raft_server::raft::types::{Entry, EntryId, Index, Payload, ServerId, Term, Timestamp};
use rustix::process::Signal;

use crate::support::{
    Cluster, Connection, LEADER_TIMEOUT, Load, Protocol, REPLY_TIMEOUT, let_load_run, wait_for,
};

/// S67: under load, the server exits with code 0 within 5 s and loses nothing. It ignores SIGHUP,
/// which a closing terminal sends.
#[test]
fn sigterm_shuts_a_server_down_gracefully() {
    let cluster = Cluster::start(3);
    let load = Load::mixed(&cluster.addresses());
    let observed = load.run(|| {
        let leader = cluster.leader();
        cluster.signal(leader, Signal::HUP);
        wait_for("the server logs the signal", Duration::from_secs(5), || {
            cluster.log_text(leader).contains("the server goes on").then_some(())
        });
        let_load_run();
        let leader = cluster.leader();
        cluster.signal(leader, Signal::TERM);
        let status = cluster.wait_exit(leader, Duration::from_secs(5));
        assert_eq!(status.code(), Some(0), "a requested shutdown is a success");
        cluster.leader();
        cluster.serve(leader);
        let_load_run();
    });
    observed.check();
    cluster.leader();
    cluster.assert_expired(&observed.expiring_keys());
    cluster.assert_servers_equal(&load.keys);
}

/// Redis libraries connect again by themselves, but pass a refusal on to the program.
#[test]
fn a_stopping_server_ends_a_redis_connection_without_refusing_a_request() {
    let cluster = Cluster::start(1);
    let open = || Connection::try_open(&cluster.address(1), Protocol::Resp, REPLY_TIMEOUT);
    let mut idle = open().expect("connect");
    let mut busy = open().expect("connect");
    assert_eq!(cluster.client(1).retry(&format!("SETRANGE large {} x", (1 << 20) - 1)), ":1048576");
    // Its unread replies keep the server running for seconds.
    let mut slow_reader = Connection::open(&cluster.address(1));
    slow_reader.send(&"GET large\n".repeat(32));
    assert_eq!([idle.call("PING"), busy.call("PING")], ["+PONG", "+PONG"]);
    let mut watcher = open().expect("connect");
    assert_eq!(watcher.call("WATCH other"), "+OK");
    cluster.signal(1, Signal::TERM);
    let request = Protocol::Resp.encode("INCR n");
    while let Ok(reply) = busy.try_send(&request).and_then(|()| busy.try_reply()) {
        assert!(reply[0].starts_with(':'), "{reply:?}");
    }
    assert_eq!(idle.read_to_end(), "");
    // A library would send its transaction on a new connection, without the WATCH.
    assert_eq!(watcher.call("MULTI"), "+OK");
}

/// The leader steps down for lack of a quorum. That must not be mistaken for a completed transfer.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_transfer_to_a_stopped_server_is_logged_as_failed() {
    let cluster = Cluster::start_with_stable_leader(3);
    let leader = cluster.leader();
    for id in (1..=3).filter(|id| *id != leader) {
        cluster.pause(id);
    }
    cluster.signal(leader, Signal::TERM);
    cluster.wait_exit(leader, Duration::from_secs(6));
    let log = cluster.log_text(leader);
    let logged = log
        .lines()
        .find(|line| line.contains("leadership transfer to="))
        .expect("a transfer attempt");
    assert!(logged.contains(" failed ") && !log.contains(" done "), "{logged}");
}

/// The graceful shutdown is stuck here: there is no server to transfer leadership to, and no quorum
/// for the pending write.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_second_signal_exits_immediately() {
    let cluster = Cluster::start_with_stable_leader(3);
    let leader = cluster.leader();
    let others = (1..=3).filter(|&id| id != leader);
    others.for_each(|id| cluster.pause(id));
    let mut stream = Connection::open(&cluster.address(leader));
    stream.send("SET pending 1\n");
    let wait_for_log = |what: &str| {
        wait_for(what, Duration::from_secs(5), || {
            cluster.log_text(leader).contains(what).then_some(())
        })
    };
    cluster.signal(leader, Signal::TERM);
    wait_for_log("stops accepting");
    cluster.signal(leader, Signal::TERM);
    let status = cluster.wait_exit(leader, Duration::from_secs(1));
    assert_eq!(status.code(), Some(0));
    wait_for_log("a second signal: stopping at once");
}

/// S34: the other servers keep serving. A file size limit simulates the disk error.
#[test]
#[cfg(target_os = "linux")]
fn a_disk_error_exits_with_code_7() {
    use rustix::process::{Resource, Rlimit, prlimit};

    let cluster = Cluster::start(3);
    let leader = cluster.leader();
    let victim = leader % 3 + 1;
    let none = Rlimit { current: Some(1), maximum: None };
    prlimit(Some(cluster.pid(victim)), Resource::Fsize, none).expect("prlimit");
    let mut client = cluster.client(leader);
    let ended = wait_for("the server exits", LEADER_TIMEOUT, || {
        assert!(client.retry("INCR n").starts_with(':'));
        cluster.exited(victim)
    });
    assert_eq!(ended.code(), Some(7));
    assert!(client.retry("INCR n").starts_with(':'), "two are a majority");
}

/// S64: a half-dead server is worse than a dead one, especially if the thread held the lock. A
/// faulty peer triggers the panic by overwriting a committed entry.
#[test]
fn a_panic_in_one_thread_exits_the_process() {
    struct NoKnownPeers;
    impl PeerHistory for NoKnownPeers {
        fn cluster_versions(&self) -> ClusterVersions {
            ClusterVersions { supported: 10, required: 9 }
        }
        fn last_met(&self, _: ServerId) -> Option<Run> {
            None
        }
        fn recognise(&self, _: &Identity, _: Option<Run>) -> Result<(), String> {
            Ok(())
        }
    }
    let cluster = Cluster::prepare_open(3);
    cluster.init(1);
    cluster.serve(1);
    let faulty_peer = Identity {
        cluster_id: cluster.id.clone(),
        server: ServerId(2),
        incarnation: 1,
        run_id: 1,
        directory: Some(1),
        membership: (1..=3).map(ServerId).collect(),
        has_joined: false,
    };
    let address = cluster.peer_address(1);
    let dialler = Dialler {
        ours: &faulty_peer,
        peer: ServerId(1),
        timeout: CONNECT_TIMEOUT,
        security: &Default::default(),
    };
    let (dialled, _) = wait_for("the server accepts peers", LEADER_TIMEOUT, || {
        dialler.dial(&address, None, &NoKnownPeers).ok()
    });
    let link = PeerLink::default();
    link.install(dialled.stream, None);
    for term in [Term(49), Term(50)] {
        let entry = Entry {
            id: EntryId::new(term, Index(1)),
            timestamp: Timestamp::default(),
            payload: Payload::Noop,
        };
        let message = AppendEntries {
            term: Term(50),
            prev: EntryId::ZERO,
            entries: vec![entry],
            leader_commit: Index::ZERO,
            heartbeat_seq: HeartbeatSeq(0),
        };
        let frame =
            MessageBatch { raft: vec![Message::AppendEntries(message)], gateway: Vec::new() };
        assert_matches!(link.lock_if_up().expect("a connected link").send_batch(&frame), Sent::All);
    }
    assert_eq!(cluster.wait_exit(1, LEADER_TIMEOUT).code(), Some(1));
    let message = cluster.log_text(1);
    assert!(message.contains("panicked") && message.contains("Leader Append-Only"), "{message}");
}
