use super::*;
use crate::protocol::types::ClusterQuery;
use crate::protocol::wire::LineEnd;
use crate::protocol::{Protocol, SentinelQuery};

fn instance(id: &str, address: &str, is_up: bool) -> Instance {
    Instance {
        id: id.to_owned(),
        endpoint: Endpoint::of(address),
        sentinel: None,
        peer_port: 9,
        is_up,
        offset: 5,
    }
}

/// The view of a follower that has a name. The leader has an IPv6 address, and one server is down.
fn view() -> Topology {
    let myself = instance("b", "db-2.example:2", true);
    Topology {
        name: "m".to_owned(),
        is_cluster_mode: true,
        is_sentinel_port: false,
        has_tls: false,
        epoch: 7,
        down_after_ms: 500,
        quorum: 2,
        master: Some(instance("a", "[fd00::1]:1", true)),
        replicas: vec![myself.clone(), instance("c", "[fd00::3]:3", false)],
        myself,
        role: RedisRole::Follower,
    }
}

fn answer(view: &Topology, query: TopologyQuery) -> String {
    let mut out = Vec::new();
    Protocol::Line(LineEnd::Lf).encode_into(&view.answer(&query), &mut out);
    String::from_utf8_lossy(&out).trim_end().replace('\n', " ")
}

fn sentinel(view: &Topology, query: SentinelQuery) -> String {
    answer(view, TopologyQuery::Sentinel { query, name: Some("m".into()) })
}

#[test]
fn hosts_are_sent_as_configured_and_without_brackets() {
    let view = view();
    assert_eq!(sentinel(&view, SentinelQuery::MasterAddress), "*2 +fd00::1 +1");
    assert_eq!(answer(&view, TopologyQuery::Role), "*5 +slave +fd00::1 :1 +connected :5");
    assert_eq!(
        answer(&view, TopologyQuery::Cluster(ClusterQuery::Nodes)),
        "*3 +a fd00::1:1@9 master - 0 0 7 connected 0-16383 \
         +b db-2.example:2@9 myself,slave a 0 0 7 connected \
         +c fd00::3:3@9 slave,fail a 0 0 7 disconnected"
    );
    let old = Endpoint::of("[fd00::1]:1");
    let new = view.myself.endpoint;
    let events = MasterChange::Switched { old, new }.events("m");
    assert_eq!(events[0].message, "m fd00::1 1 db-2.example 2");
    assert_eq!(events[1].message, "slave [fd00::1]:1 fd00::1 1 @ m db-2.example 2");
}

#[test]
fn a_server_that_is_down_is_flagged_or_left_out() {
    let view = view();
    let replicas = sentinel(&view, SentinelQuery::Replicas);
    assert!(replicas.contains("+runid +b +flags +slave "), "{replicas}");
    assert!(replicas.contains("+runid +c +flags +s_down,slave,disconnected "), "{replicas}");
    assert_eq!(
        answer(&view, TopologyQuery::Cluster(ClusterQuery::Slots)),
        "*1 *4 :0 :16383 *4 +fd00::1 :1 +a *0 *4 +db-2.example :2 +b *0"
    );
}

#[test]
fn a_server_that_has_never_known_a_leader_names_none() {
    let view = Topology { master: None, replicas: Vec::new(), ..view() };
    assert_eq!(sentinel(&view, SentinelQuery::Masters), "*0");
    assert_eq!(sentinel(&view, SentinelQuery::MasterAddress), "_");
    assert_eq!(view.sentinel_info()[0], "sentinel_masters:0");
    assert!(!view.sentinel_info().concat().contains("master0"));
    let nodes = answer(&view, TopologyQuery::Cluster(ClusterQuery::Nodes));
    assert_eq!(nodes, "*1 +b db-2.example:2@9 myself,slave - 0 0 7 connected");
}
