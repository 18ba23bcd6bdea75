//! SENTINEL, CLUSTER and ROLE: collects this server's view of the cluster, and announces a new
//! master to subscribers. [`master_watch`](super::master_watch) says when.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Instant;

use super::connection::push_events;
use super::master_watch::Master;
use super::role::role;
use super::send_away;
use crate::config::{Member, TlsMode};
use crate::kv::reply::Reply;
use crate::node::client::connection::Close;
use crate::node::client::{Client, wake_all};
use crate::node::context::Node;
use crate::node::services::problems;
use crate::protocol::topology::{Endpoint, Instance, Topology, node_id};
use crate::protocol::types::request::ServerCommand;
use crate::protocol::{Introspection, SentinelQuery, TopologyQuery};
use crate::raft::types::ServerId;
use crate::server::{Server, Unhealthy};

pub fn answer(node: &Node, client: &Client, query: &TopologyQuery) -> Reply {
    topology(node, client.socket.is_sentinel).answer(query)
}

/// Takes a command whose reply names the master, and returns whether it is one. During an election
/// it is kept for [`tick`] to complete.
pub fn take_query(node: &Node, client: &Client, command: &ServerCommand) -> bool {
    let ServerCommand::Introspect(Introspection::Topology(query)) = command else { return false };
    let is_disabled = matches!(query, TopologyQuery::Cluster(_)) && !node.config.redis.cluster_mode;
    let is_constant = client.socket.is_sentinel && *query == TopologyQuery::Role;
    if is_disabled || is_constant || !query.depends_on_master() {
        return false;
    }
    let leader = with_address(node, node.server.read(live_leader));
    let mut watch = node.sentinel.watch.lock();
    if watch.is_settled(leader.as_ref()) {
        drop(watch);
        answer_now(node, client, query, &mut topology(node, false));
    } else {
        watch.waiting.push((client.id, query.clone()));
    }
    true
}

/// Only a lost connection makes every client ask its next sentinel. On the client port, where the
/// connection may also carry data, that waits until the server turns all its clients away.
fn answer_now(node: &Node, client: &Client, query: &TopologyQuery, view: &mut Topology) {
    view.is_sentinel_port = client.socket.is_sentinel;
    let must_ask_another =
        matches!(query, TopologyQuery::Sentinel { query: SentinelQuery::MasterAddress, .. })
            && view.live_master().is_none()
            && (view.is_sentinel_port || node.sentinel.sends_clients_away.load(Ordering::Relaxed));
    let reply = view.answer(query);
    client.with_connection(|connection| {
        connection.meter().set_time(Instant::now());
        if must_ask_another && connection.session().is_redis_client() {
            connection.close(Close::InsteadOfReply);
        }
        connection.complete_command(reply);
    });
}

/// Publishes a change of the master, and then answers the queries that have waited for it.
pub fn tick(node: &Node) {
    let master = node.sentinel.watch.lock().master().map(|(id, _)| *id);
    let (id, expects_leader, is_master_running) = node.server.read(|server| {
        let raft = server.raft();
        let is_master_running = master.is_some_and(|it| it == raft.id() || raft.is_connected(it));
        (live_leader(server), server.expects_leader(), is_master_running)
    });
    let leader = with_address(node, id);
    let (change, queries) = {
        let mut watch = node.sentinel.watch.lock();
        let change = if watch.delays(leader.as_ref(), is_master_running) {
            watch.tick(None, true)
        } else {
            // No query waits for a leader whose address is unknown.
            watch.tick(leader, expects_leader && id.is_none())
        };
        node.pubsub.status.is_unavailable.store(watch.is_settled(None), Ordering::Relaxed);
        node.pubsub.status.has_master.store(watch.has_live_master(), Ordering::Relaxed);
        (change, watch.take_settled())
    };
    let mut clients = Vec::new();
    if let Some(change) = change {
        clients = node.clients.all();
        let events = change.events(&node.config.redis.sentinel_name);
        clients.retain(|client| client.with_connection(|it| push_events(it, &events)));
        let overflowed = clients.iter().filter(|it| it.with_connection(|it| it.is_closed()));
        overflowed.for_each(|client| client.abort());
        if node.server.read(|server| server.raft().is_leader()) {
            send_away::close_standby_connections(node);
        }
    }
    let mut view = None;
    for (client, query) in queries {
        let Some(client) = node.clients.get(client) else { continue };
        answer_now(node, &client, &query, view.get_or_insert_with(|| topology(node, false)));
        clients.push(client);
    }
    wake_all(clients.iter().map(Arc::as_ref));
}

fn with_address(node: &Node, leader: Option<ServerId>) -> Option<Master> {
    Some((leader?, Endpoint::of(&node.peers.member(leader?)?.client)))
}

/// The leader, unless it may have been replaced. No election starts before the shortest election
/// timeout has passed without contact, but a leader steps down only after the longest.
pub(super) fn live_leader(server: &Server) -> Option<ServerId> {
    let raft = server.raft();
    let is_live = match server.health() {
        Err(Unhealthy::Excluded(_)) => false,
        Err(Unhealthy::Stopping) if raft.is_leader() => false,
        _ => server.contact_ticks().is_some_and(|ticks| ticks < raft.options().election_min_ticks),
    };
    raft.leader().filter(|_| is_live)
}

/// What the Raft state says about one server.
struct Sighting {
    id: ServerId,
    is_up: bool,
    offset: u64,
}

pub fn topology(node: &Node, is_sentinel_port: bool) -> Topology {
    let last_master = node.sentinel.watch.lock().master().map(|(id, _)| *id);
    // Followers exchange no Raft messages, so they notice a frozen peer only by their pings.
    let mut silent = node.links.ids();
    silent.retain(|peer| problems::peers::silence(node, *peer).is_some());
    let (myself, role, master, voters, epoch) = node.server.read(|server| {
        let raft = server.raft();
        let leader = live_leader(server);
        let status = raft.status();
        let sighting = |id: ServerId| {
            let progress = status.peers.iter().find(|peer| peer.id == id);
            let (is_up, offset) = match id == status.id {
                true => (leader.is_some() && server.health().is_ok(), status.last_applied.0),
                false => (
                    raft.is_connected(id) && !raft.is_silent(id) && !silent.contains(&id),
                    progress.map_or(0, |peer| peer.match_index.0),
                ),
            };
            Sighting { id, is_up, offset }
        };
        // A former leader may have been removed since.
        let last_master = last_master.filter(|id| raft.membership().contains(*id));
        let master =
            leader.or(last_master).map(|id| Sighting { is_up: leader.is_some(), ..sighting(id) });
        let voters: Vec<Sighting> = raft.membership().servers().map(sighting).collect();
        (sighting(status.id), role(server), master, voters, status.term.0)
    });
    let replicas =
        voters.iter().filter(|it| master.as_ref().is_none_or(|master| master.id != it.id));
    Topology {
        name: node.config.redis.sentinel_name.clone(),
        is_cluster_mode: node.config.redis.cluster_mode,
        is_sentinel_port,
        has_tls: node.config.client_tls() != TlsMode::Off,
        epoch,
        down_after_ms: node.config.raft.election_ms[1],
        quorum: voters.len() / 2 + 1,
        myself: instance(node, &myself).expect("a server knows its own addresses"),
        role,
        replicas: replicas.filter_map(|it| instance(node, it)).collect(),
        master: master.and_then(|it| instance(node, &it)),
    }
}

/// `None` if the server's addresses are not known here.
fn instance(node: &Node, &Sighting { id, is_up, offset }: &Sighting) -> Option<Instance> {
    let Member { client, peer, .. } = node.peers.member(id)?;
    let endpoint = Endpoint::of(&client);
    let peer_port = Endpoint::of(&peer).port;
    let sentinel = node.peers.sentinel_address(id).as_deref().map(Endpoint::of);
    let id = node_id(&node.config.cluster, id.0);
    Some(Instance { id, endpoint, sentinel, peer_port, is_up, offset })
}
