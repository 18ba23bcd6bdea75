//! The recipe that spreads keys over several clusters with twemproxy and HAProxy.

use std::process::Command;

use super::monitoring::{Running, read, start_haproxy};
use crate::support::{
    Answer, Client, Cluster, LEADER_TIMEOUT, Protocol, free_ports, wait_for, write_private,
};

const KEYS: usize = 20;

/// Runs the manual's twemproxy in front of the shards at these addresses.
fn start_twemproxy(files: &Cluster, shards: [&str; 2]) -> (Running, Client) {
    let ports = free_ports(2);
    let address = format!("127.0.0.1:{}", ports[0]);
    let mut config = read("src/docs/recipes/nutcracker.yml");
    for (example, actual) in [
        ("127.0.0.1:22121", &*address),
        ("10.0.0.10:6379", shards[0]),
        ("10.0.1.10:6379", shards[1]),
    ] {
        assert!(config.contains(example), "{example}");
        config = config.replace(example, actual);
    }
    let path = |extension: &str| files.path().join("nutcracker").with_extension(extension);
    write_private(&path("yml"), &config);
    let mut command = Command::new("nutcracker");
    command.arg("-c").arg(path("yml")).arg("-o").arg(path("log")).arg("-p").arg(path("pid"));
    command.args(["-a", "127.0.0.1", "-s", &ports[1].to_string()]);
    let client = Client::with_protocol(Protocol::Resp, vec![address]);
    (Running::start(&mut command, &path("stderr")), client)
}

fn keys_of(shard: &Cluster, pattern: &str) -> Vec<String> {
    let reply = shard.client(1).retry(&format!("KEYS {pattern}"));
    reply.lines().skip(1).map(|line| line.trim_start_matches('+').to_owned()).collect()
}

/// twemproxy reports a lost connection as an ordinary error.
fn await_reply(client: &mut Client, request: &str, expected: &str) {
    wait_for(request, LEADER_TIMEOUT, || {
        (client.request(request) == Answer::Done(expected.to_owned())).then_some(())
    });
}

#[test]
#[ignore = "tools: needs nutcracker and haproxy"]
fn twemproxy_spreads_keys_survives_lost_servers_and_never_moves_a_key() {
    let shards = [(); 2].map(|()| {
        let cluster = Cluster::prepare_open(3);
        cluster.enable_http();
        cluster.start_all();
        cluster
    });
    let proxies = shards.each_ref().map(start_haproxy);
    for (_, address) in &proxies {
        await_reply(&mut Client::new(vec![address.clone()]), "DBSIZE", ":0");
    }
    let (_twemproxy, mut client) = start_twemproxy(&shards[0], [&proxies[0].1, &proxies[1].1]);

    let pairs: String = (0..KEYS).map(|n| format!(" k{n} {n} {{ann}}{n} x")).collect();
    await_reply(&mut client, &format!("MSET{pairs}"), "+OK");
    let [first, second] = shards.each_ref().map(|shard| keys_of(shard, "k*"));
    assert!(first.len() + second.len() == KEYS && first.len().min(second.len()) > KEYS / 5);
    assert!(shards.iter().any(|shard| keys_of(shard, "{ann}*").len() == KEYS));

    // One of these is the server that HAProxy has chosen.
    let get_all: String = (0..KEYS).map(|n| format!(" k{n}")).collect();
    let values: String = (0..KEYS).map(|n| format!("\n+{n}")).collect();
    for id in 1..=3 {
        shards.iter().for_each(|shard| shard.kill(id));
        await_reply(&mut client, &format!("MGET{get_all}"), &format!("*{KEYS}{values}"));
        shards.iter().for_each(|shard| shard.serve(id));
        shards.iter().for_each(|shard| drop(shard.wait_for_probe(id, "/readyz", 200)));
    }

    // With its HAProxy gone, each request fails at once.
    let [_kept, lost] = proxies;
    drop(lost);
    for _ in 0..10 {
        let answer = client.request(&format!("SET {} moved", second[0]));
        assert_ne!(answer, Answer::Done("+OK".to_owned()));
    }
    await_reply(&mut client, &format!("SET {} new", first[0]), "+OK");
    assert_eq!(keys_of(&shards[0], "k*"), first);
}
