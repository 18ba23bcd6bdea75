//! CLIENT LIST, INFO, KILL and UNBLOCK.
//!
//! Job queues find their workers in CLIENT LIST, so the list covers all servers, and a connection
//! in it can be killed or unblocked from any server. In Cluster mode each server answers only for
//! itself, because the client library asks all of them and combines the answers.

pub(crate) mod connection;
mod local;
pub mod remote;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;

pub use self::local::{info, reports};
use self::remote::ClientsRequest;
use crate::kv::reply::Reply;
use crate::locks::Mutex;
use crate::node::client::Client;
use crate::node::context::Node;
use crate::node::ext::blocking;
use crate::protocol::{ClientFilter, excerpt};
use crate::raft::types::ServerId;
use crate::server::gateway::ClientId;

pub fn start() -> Inquiries {
    Inquiries::default()
}

/// For each peer, what the inquiries about its clients have found out. That is locked throughout an
/// inquiry, so that many callers cannot flood the peer's port.
#[derive(Default)]
pub struct Inquiries(Mutex<BTreeMap<ServerId, Arc<Mutex<remote::PeerState>>>>);

/// Whether a client of any server may have subscribed to the announcement of a new master.
pub fn awaits_announcement(node: &Node) -> bool {
    local::awaits_announcement(node) || remote::awaits_announcement(node)
}

pub fn list(node: &Node, filter: &ClientFilter) -> Reply {
    let own = local::lines(node, filter, 0).map(|(_, line)| line);
    Reply::Lines(own.chain(remote::lines(node, filter)).collect())
}

/// CLIENT KILL. It reaches other servers only if it names a user or one connection, so that a
/// filter such as `TYPE normal` can drain a single server.
pub fn kill(node: &Node, caller: &Client, filter: &ClientFilter, returns_count: bool) -> Reply {
    let accounts = node.auth.directory.current();
    if let Some(user) = filter.user.as_ref().filter(|user| accounts.users.get(user).is_none()) {
        return Reply::err(format!("No such user '{}'", excerpt(user)));
    }
    let mut killed = local::kill(node, Some(caller), filter);
    let is_remote = if names_one_connection(filter) { killed == 0 } else { filter.user.is_some() };
    if is_remote {
        if is_address_ambiguous(node, filter) {
            return Reply::err("clients of several servers have this address; use CLIENT KILL ID");
        }
        match remote::change(node, filter.ids.as_ref(), &ClientsRequest::Kill(filter.clone())) {
            Ok(count) => killed += count,
            Err(unknown) => return unknown,
        }
    }
    if killed > 0 {
        log::info!("CLIENT KILL from client={} has closed connections={killed}", caller.address);
    }
    match (returns_count, killed) {
        (true, _) => Reply::Integer(killed.into()),
        (false, 0) => Reply::err("No such client"),
        (false, _) => Reply::Ok,
    }
}

fn names_one_connection(filter: &ClientFilter) -> bool {
    let is_valid =
        |text: &[u8]| str::from_utf8(text).is_ok_and(|it| it.parse::<SocketAddr>().is_ok());
    (filter.ids.is_some() || filter.address.is_some())
        && filter.address.iter().chain(&filter.local_address).all(|it| is_valid(it))
}

/// A loopback address, for example, can be in use on several hosts.
fn is_address_ambiguous(node: &Node, filter: &ClientFilter) -> bool {
    let (None, Some(address)) = (&filter.ids, &filter.address) else { return false };
    let field = format!(" addr={} ", String::from_utf8_lossy(address));
    remote::lines(node, filter).iter().filter(|line| line.contains(&field)).count() > 1
}

/// CLIENT UNBLOCK
pub fn unblock(node: &Node, id: u64, with_error: bool) -> Reply {
    if blocking::unblock(node, ClientId(id), with_error) {
        return Reply::Integer(1);
    }
    remote::change(node, Some(&[id].into()), &ClientsRequest::Unblock { id, with_error })
        .map_or_else(|unknown| unknown, |count| Reply::Integer(count.into()))
}
