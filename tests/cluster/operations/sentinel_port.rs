//! The `sentinel` address, at which a server answers as a Redis Sentinel and nothing else.

use std::collections::BTreeSet;
use std::fs;
use std::net::TcpListener;

use super::member;
use crate::support::{
    Cluster, Connection, LEADER_TIMEOUT, Protocol, REPLY_TIMEOUT, free_ports, run, says, wait_for,
};

pub const FIND_MASTER: &str = "SENTINEL GET-MASTER-ADDR-BY-NAME mymaster";

fn free_address() -> String {
    format!("127.0.0.1:{}", free_ports(1)[0])
}

fn add_to_block(cluster: &Cluster, id: usize, lines: &str) {
    let text = fs::read_to_string(cluster.config());
    let start = format!("\nid = {id}\n");
    let text = text.expect("read cluster.toml").replace(&start, &format!("{start}{lines}\n"));
    fs::write(cluster.config(), text).expect("a writable directory");
}

/// Gives a server a Sentinel address in the file, and returns it.
pub fn add_sentinel(cluster: &Cluster, id: usize) -> String {
    let address = free_address();
    add_to_block(cluster, id, &format!("sentinel = {address:?}"));
    address
}

/// Connects to any port of the cluster as a Redis client.
pub fn connect(cluster: &Cluster, address: &str) -> Connection {
    wait_for("the port is open", LEADER_TIMEOUT, || {
        Connection::try_open_with(address, &cluster.access(1), Protocol::Resp, REPLY_TIMEOUT).ok()
    })
}

#[track_caller]
pub fn assert_closed_without_reply(mut connection: Connection, request: &str) {
    connection.send(&Protocol::Resp.encode(request));
    assert_eq!(connection.read_to_end(), "");
}

fn await_others(cluster: &Cluster, address: &str, expected: &[&String]) {
    wait_for(&format!("{address} lists {expected:?}"), LEADER_TIMEOUT, || {
        // A server that is slow to start closes the connection.
        let mut connection = connect(cluster, address);
        connection.send(&Protocol::Resp.encode("SENTINEL SENTINELS mymaster"));
        let reply = connection.try_reply().ok().filter(|it| it[0].starts_with('*'))?;
        let fields = reply.windows(4).filter(|it| it[0] == "+ip");
        let listed: BTreeSet<_> =
            fields.map(|it| format!("{}:{}", &it[1][1..], &it[3][1..])).collect();
        (listed == expected.iter().copied().cloned().collect()).then_some(())
    });
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn the_port_is_a_sentinel_and_nothing_else_under_the_rules_of_the_client_port() {
    let cluster = &Cluster::prepare_open(2);
    let [one, two] = [1, 2].map(|id| add_sentinel(cluster, id));
    cluster.enable_tls("");
    cluster.enable_password("");
    cluster.set("redis", "cluster_mode = true");
    cluster.start_all();

    let anonymous = cluster.access(1).unauthenticated();
    assert!(Connection::open_with(&one, &anonymous).call(FIND_MASTER).starts_with("-NOAUTH"));
    assert!(Connection::open_with(&one, &anonymous.without_tls()).call("PING").contains("TLS"));

    let mut sentinel = connect(cluster, &one);
    let info = sentinel.call("INFO");
    let port = one.replace("127.0.0.1", "tcp_port");
    assert!(
        ["redis_mode:sentinel", &port, "master0:"].iter().all(|it| info.contains(it)),
        "{info}"
    );
    assert!(!info.contains("role:") && !info.contains("cluster_enabled"), "{info}");
    assert!(sentinel.request("HELLO").join(" ").ends_with("+mode +sentinel +modules *0"));
    assert_eq!(sentinel.request("ROLE"), ["*2", "+sentinel", "*1", "+mymaster"]);
    assert_eq!(sentinel.call("CLIENT SETNAME app"), "+OK");
    let refused = "SET k v,GET k,GET,MULTI,SELECT 1,PUBLISH a b,EVAL return 0,ONCE a 1 INCR k,\
                   FEED k,CLUSTER NODES,CLIENT KILL ID 1,ACL SETUSER eve,RAFT SNAPSHOT,LOG 1";
    for request in refused.split(',') {
        let reply = sentinel.call(request);
        assert!(reply.contains("' on a Sentinel port"), "{request}: {reply}");
    }
    assert!(sentinel.call("SUBSCRIBE __feed__:INITIAL:").starts_with("-ERR"));
    await_others(cluster, &one, &[&two]);
    await_others(cluster, &cluster.address(1), &[&cluster.address(2)]);

    // A subscriber gets the events, and none of the applications' messages.
    assert_eq!(sentinel.request("SUBSCRIBE news")[3], ":1");
    assert_eq!(sentinel.request("PSUBSCRIBE *")[3], ":2");
    assert_eq!(cluster.client(1).retry("PUBLISH news secret"), ":0");
    let old = wait_for("a follower starts a failover", LEADER_TIMEOUT, || {
        let leader = cluster.leader();
        let reply = connect(cluster, [&two, &one][leader - 1]).call("SENTINEL FAILOVER mymaster");
        (reply == "+OK").then_some(leader)
    });
    let event = format!("+mymaster {} {}", cluster.address(old), cluster.address(3 - old));
    while sentinel.reply()[3..] != ["++switch-master".to_owned(), event.replace(':', " ")] {}
}

#[test]
fn servers_announce_their_addresses_when_they_are_added_replaced_or_restarted() {
    let cluster = &member::start(3, 3, 4);
    let [one, three] = [1, 3].map(|id| add_sentinel(cluster, id));
    let two = "sentinel.invalid:26379".to_owned();
    let two_listen = free_address();
    add_to_block(cluster, 2, &format!("sentinel = {two:?}\nsentinel_listen = {two_listen:?}"));
    let restart = |id| {
        cluster.kill(id);
        cluster.serve(id);
    };
    restart(1);
    await_others(cluster, &one, &[]); // the others are still running without one
    [2, 3].into_iter().for_each(restart);
    await_others(cluster, &one, &[&two, &three]);
    await_others(cluster, &two_listen, &[&one, &three]);

    // No file has a block for this server.
    let four = free_address();
    let mut serve = cluster.command("serve", 4, &cluster.data(4));
    serve.args(["--join", "--sentinel-listen", &four]);
    cluster.spawn(4, serve);
    run(cluster, &format!("member add 4 {} --wait", member::addresses(cluster, 4)), 0);
    await_others(cluster, &one, &[&two, &three, &four]);
    await_others(cluster, &four, &[&one, &two, &three]);

    // The address follows a replacement to its host.
    cluster.kill(3);
    fs::remove_dir_all(cluster.data(3)).expect("remove the directory");
    let moved = |text: &str| text.replace("127.0.0.1", "localhost");
    member::serve_with(cluster, 3, "--join");
    run(cluster, &format!("member replace 3 {} --wait", moved(&member::addresses(cluster, 3))), 0);
    await_others(cluster, &four, &[&one, &two, &moved(&three)]);
}

#[test]
fn a_starting_server_makes_clients_ask_the_next_sentinel() {
    let cluster = &Cluster::prepare_open(1);
    let sentinel = add_sentinel(cluster, 1);
    cluster.init(1);
    let segment = cluster.block_recovery(1);
    cluster.serve(1);
    let mut idle = connect(cluster, &sentinel);
    assert_closed_without_reply(connect(cluster, &sentinel), "AUTH secret");
    assert_closed_without_reply(connect(cluster, &cluster.address(1)), FIND_MASTER);
    let mut netcat = Connection::open_with(&sentinel, &cluster.access(1));
    assert!(netcat.call(FIND_MASTER).starts_with("-LOADING"));
    drop(fs::OpenOptions::new().write(true).open(&segment).expect("open the pipe"));
    cluster.leader();
    assert_eq!(idle.request("ROLE")[1], "+sentinel");
}

#[test]
fn check_config_shows_the_address_and_rejects_one_that_cannot_work() {
    let cluster = &Cluster::prepare_open(2);
    let sentinel = add_sentinel(cluster, 1);
    let check = "serve --check-config --bootstrap --id 1";
    says(cluster, check, 0, &format!("\nsentinel = {sentinel:?}\n"));
    says(cluster, check, 0, &format!("# sentinel_listen = {sentinel:?} # default"));
    let _taken = TcpListener::bind(&sentinel).expect("a free port");
    says(cluster, check, 6, &sentinel);
    let file = fs::read_to_string(cluster.config()).expect("read cluster.toml");
    for (address, error) in [
        ("26379", "has no port"),
        ("0.0.0.0:26379", "use it as sentinel_listen"),
        (&cluster.address(1), "both clients and Sentinel clients"),
        (&cluster.address(2), "sentinel of server 1 are both"),
    ] {
        fs::write(cluster.config(), file.replace(&sentinel, address)).expect("write the file");
        says(cluster, check, 3, error);
    }
}
