//! Reaches the connections to other servers, with inquiries on their peer ports.
//!
//! Nothing is replicated, so connections cost the cluster nothing until someone lists them. The
//! sender has checked its client's rights, and the peer port is trusted, as it is for Raft.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::local;
use crate::config::Member;
use crate::config::limits::{INQUIRY_ANSWER_BYTES_MAX, INQUIRY_BYTES_MAX};
use crate::config::naming::place;
use crate::kv::reply::Reply;
use crate::node::client::ClientIds;
use crate::node::context::Node;
use crate::node::ext::blocking;
use crate::node::peers::inquiries::Relayed;
use crate::node::spawner::in_parallel;
use crate::protocol::ClientFilter;
use crate::raft::types::ServerId;
use crate::server::Server;
use crate::server::gateway::ClientId;
use crate::transport::dial::{self, DialError};
use crate::transport::frame::to_bytes;
use crate::transport::handshake::inquiry::{Request, Topic};

const THREAD: &str = "clients-of-peer";

/// The timeout for each step of an inquiry, in addition to [`ROUND_TRIPS`].
const TIMEOUT: Duration = Duration::from_millis(500);

/// TCP's slow start needs several round trips for a full page.
const ROUND_TRIPS: u32 = 6;

/// How long CLIENT LIST skips a peer after a timeout, so that queued commands do not each wait.
const BACKOFF: Duration = Duration::from_secs(1);

/// A page ends with the line that reaches this size.
const PAGE_BYTES: usize = INQUIRY_ANSWER_BYTES_MAX / 4;

/// The ids that fit in a request.
const REQUEST_IDS_MAX: usize = INQUIRY_BYTES_MAX / 16;

/// Postcard encodes by position: add variants at the end.
#[derive(Serialize, Deserialize)]
pub enum ClientsRequest {
    /// The answer is a [`ClientsPage`] of the connections with ids above `after`.
    List { filter: ClientFilter, after: u64 },
    /// The answer is the number of closed connections.
    Kill(ClientFilter),
    /// The answer is 1 if the client was waiting, and otherwise 0.
    Unblock { id: u64, with_error: bool },
    /// The answer is whether a client has subscribed to the announcement of a new master.
    AwaitsAnnouncement,
}

/// A part of one server's CLIENT LIST.
#[derive(Serialize, Deserialize)]
pub struct ClientsPage {
    /// Each line with its connection's id, in ascending order.
    lines: Vec<(u64, String)>,
    is_last: bool,
}

#[derive(Default)]
pub struct PeerState {
    /// Where the peer has last answered.
    address: Option<SocketAddr>,
    /// When the last inquiry ended, if it timed out.
    timed_out_at: Option<Instant>,
}

enum Failure {
    NotSent,
    Unanswered(String),
}

/// The lines of CLIENT LIST from the peers that answer.
pub(super) fn lines(node: &Node, filter: &ClientFilter) -> Vec<String> {
    let peers = reachable_peers(node, filter.ids.as_ref());
    let lists = in_parallel(THREAD, &peers, |peer| lines_of(node, peer, filter));
    lists.into_iter().flatten().collect()
}

fn lines_of(node: &Node, peer: &Member, filter: &ClientFilter) -> Vec<String> {
    let ids = filter.ids.as_ref();
    let sent_ids = ids.filter(|ids| ids.len() <= REQUEST_IDS_MAX).cloned();
    let sent = ClientFilter { ids: sent_ids, kind: filter.kind, ..ClientFilter::default() };
    let mut lines = Vec::new();
    let mut after = 0;
    loop {
        let request = ClientsRequest::List { filter: sent.clone(), after };
        let Ok(page) = inquire::<ClientsPage>(node, peer, &request) else { return lines };
        let next = page.lines.last().map(|(id, _)| *id).filter(|id| !page.is_last && *id > after);
        let selected =
            page.lines.into_iter().filter(|(id, _)| ids.is_none_or(|it| it.contains(id)));
        lines.extend(selected.map(|(_, line)| line));
        let Some(next) = next else { return lines };
        after = next;
    }
}

/// Kills or unblocks a connection. Returns the count, or an error if the outcome is unknown.
pub(super) fn change(
    node: &Node,
    ids: Option<&BTreeSet<u64>>,
    request: &ClientsRequest,
) -> Result<u32, Reply> {
    let mut total = 0_u32;
    let mut unknown = None;
    let peers = reachable_peers(node, ids);
    let results = in_parallel(THREAD, &peers, |peer| (peer.id, inquire(node, peer, request)));
    for (id, result) in results {
        match result {
            Ok(count) => total = total.saturating_add(count),
            Err(Failure::NotSent) => {}
            Err(Failure::Unanswered(why)) => {
                unknown = Some(Reply::unknown(format!("n{id} has not answered: {why}")));
            }
        }
    }
    // A request for one connection is done once any server has found it.
    let is_for_user = matches!(request, ClientsRequest::Kill(filter) if filter.user.is_some());
    unknown.filter(|_| total == 0 || is_for_user).map_or(Ok(total), Err)
}

/// Whether a client of a peer may hear of a new master. A peer of release 0.2.0 cannot say.
pub(super) fn awaits_announcement(node: &Node) -> bool {
    let mut peers = node.peers.members();
    node.server.read(|server| peers.retain(|peer| is_reachable(server, peer)));
    let ask = |peer: &Member| inquire(node, peer, &ClientsRequest::AwaitsAnnouncement);
    let answers = in_parallel(THREAD, &peers, ask);
    answers.iter().any(|answer| matches!(answer, Ok(true) | Err(Failure::Unanswered(_))))
}

fn is_reachable(server: &Server, peer: &Member) -> bool {
    let id = ServerId(peer.id);
    server.raft().is_connected(id) && !server.raft().is_silent(id)
}

/// The reachable peers that may have one of these connections.
fn reachable_peers(node: &Node, ids: Option<&BTreeSet<u64>>) -> Vec<Member> {
    if node.config.redis.cluster_mode || node.faults.is_paused() {
        return Vec::new();
    }
    let mut peers = node.peers.members();
    if let Some(ids) = ids {
        peers.retain(|peer| ids.iter().any(|id| ClientIds::place(*id) == place(peer.id)));
    }
    node.server.read(|server| {
        // An unhealthy server may have missed the revocation of its client's rights.
        peers.retain(|peer| server.health().is_ok() && is_reachable(server, peer));
    });
    peers
}

fn inquire<T: DeserializeOwned>(
    node: &Node,
    peer: &Member,
    request: &ClientsRequest,
) -> Result<T, Failure> {
    let link = node.links.get(ServerId(peer.id)).ok_or(Failure::NotSent)?;
    let timeout = TIMEOUT + link.round_trip.lock().estimate().unwrap_or_default() * ROUND_TRIPS;
    let state = Arc::clone(node.client_list.0.lock().entry(ServerId(peer.id)).or_default());
    let mut state = state.lock();
    let is_listing = matches!(request, ClientsRequest::List { .. });
    if is_listing && state.timed_out_at.is_some_and(|at| at.elapsed() < BACKOFF) {
        return Err(Failure::NotSent);
    }
    let inquiry = Relayed::inquiry(&node.config, peer, Topic::Clients, request);
    let start = Instant::now();
    let result = dial::inquire(&peer.peer, state.address, &inquiry, node.peers.security(), timeout);
    state.timed_out_at = (result.is_err() && start.elapsed() >= timeout).then(Instant::now);
    match result {
        Ok((address, answer)) => {
            state.address = Some(address);
            postcard::from_bytes(&answer)
                .map_err(|_| Failure::Unanswered("the answer is invalid".into()))
        }
        Err(DialError::Resolve { .. } | DialError::Connect { .. }) => Err(Failure::NotSent),
        Err(error) => Err(Failure::Unanswered(error.to_string())),
    }
}

/// The receiver's side. Returns the encoded answer, or the reason for refusing.
pub fn answer(node: &Node, inquiry: &Request) -> Result<Vec<u8>, String> {
    let Relayed { sender, request, .. } =
        Relayed::of_peer(&node.config, &node.peers.ids(), inquiry)?;
    Ok(match request {
        ClientsRequest::List { filter, after } => to_bytes(&page(node, &filter, after)),
        ClientsRequest::Kill(filter) => {
            let killed = local::kill(node, None, &filter);
            if killed > 0 {
                log::info!("CLIENT KILL from peer=n{sender} has closed connections={killed}");
            }
            to_bytes(&killed)
        }
        ClientsRequest::Unblock { id, with_error } => {
            to_bytes(&u32::from(blocking::unblock(node, ClientId(id), with_error)))
        }
        ClientsRequest::AwaitsAnnouncement => to_bytes(&local::awaits_announcement(node)),
    })
}

fn page(node: &Node, filter: &ClientFilter, after: u64) -> ClientsPage {
    let mut lines = Vec::new();
    let mut bytes = 0;
    for (id, line) in local::lines(node, filter, after) {
        if bytes >= PAGE_BYTES {
            return ClientsPage { lines, is_last: false };
        }
        bytes += line.len();
        lines.push((id, line));
    }
    ClientsPage { lines, is_last: true }
}
