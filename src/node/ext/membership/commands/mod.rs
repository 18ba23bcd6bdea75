//! The RAFT commands, and the requests behind `raft-server member`.
//!
//! A RAFT command only starts an operation; STATUS shows its progress.

pub(crate) mod members;
pub mod relay;

use crate::config::Member;
use crate::kv::reply::{Refused, Reply};
use crate::kv::roster::State;
use crate::node::context::Node;
use crate::node::events;
use crate::node::successor;
use crate::raft;
use crate::raft::types::ServerId;
use crate::server::Server;

/// A place stands for its current server, and the id of a replacement for itself.
pub fn resolve(node: &Node, id: u32) -> ServerId {
    node.server.read(|server| server.occupant(id)).unwrap_or_else(|| node.peers.resolve(id))
}

pub fn step_down(node: &Node) -> Reply {
    let text = "this server leads no more; an election will follow";
    reply(node, node.server.update(Server::request_step_down).map(|()| text))
}

pub fn transfer(node: &Node, to: Option<u32>) -> Reply {
    let to = to.map(|id| resolve(node, id));
    if let Some(id) = to.filter(|id| node.peers.member(*id).is_none()) {
        return Reply::err(format!("there is no server {}", id.0));
    }
    if let Some(id) = to.filter(|id| node.server.read(|server| server.is_read_replica(*id))) {
        return Reply::err(format!("{id} is a read replica, so it cannot lead"));
    }
    if node.server.read(|server| to == Some(server.raft().id()) && server.raft().is_leader()) {
        return reply(node, Ok("this server leads already"));
    }
    let result = successor::transfer(node, to);
    reply(node, result.map(|_| "leadership is being handed over"))
}

pub fn add(node: &Node, id: ServerId) -> Reply {
    if id.0 != node.config.id
        && let Err(reason) = node.membership.look_up(id)
    {
        return Reply::err(reason);
    }
    if node.server.read(|server| server.raft().is_leader() && server.is_retired(id)) {
        return Reply::err(format!(
            "server id {0} is retired: it has been used in this cluster before. Add a new server \
             with `raft-server member add {1}`, which gives it an id that was never used. The old \
             server {0} can be added again once it runs with its original data directory",
            id.0,
            crate::config::naming::place(id.0)
        ));
    }
    if let Some(required) = node.server.read(|it| it.is_too_old(id).then(|| it.version_for_peers()))
    {
        return Reply::err(format!(
            "server {} is too old for cluster version {required}: upgrade and start it first",
            id.0
        ));
    }
    let occupant = node.server.read(|server| server.occupant(crate::config::naming::place(id.0)));
    if let Some(other) = occupant.filter(|other| *other != id) {
        return Reply::err(format!("the place of server {} is taken by {other}", id.0));
    }
    let text = "it is sent the log, and votes when it has caught up: see STATUS";
    reply(node, node.server.update(|server| server.add_server(id)).map(|()| text))
}

pub fn remove(node: &Node, id: ServerId) -> Reply {
    let is_unknown = node.server.read(|server| {
        let raft = server.raft();
        let is_member = raft.membership().contains(id) || raft.learner() == Some(id);
        let is_recorded = server.roster().is_non_voter(id.0)
            || server.roster().state_of(id.0) == Some(State::Vacated);
        raft.is_leader() && !is_member && !is_recorded
    });
    if is_unknown {
        return Reply::err(format!("server {} has no vote", id.0));
    }
    events::removing(node, id);
    let text = "it loses its vote: stop it when STATUS of the others says so";
    reply(node, node.server.update(|server| server.remove_server(id)).map(|()| text))
}

fn reply(node: &Node, result: Result<&'static str, raft::Refused>) -> Reply {
    match result {
        Ok(text) => Reply::Text(text),
        Err(raft::Refused::NotLeader { hint: Some(leader) }) => redirect(node, leader),
        Err(raft::Refused::NotLeader { hint: None }) => {
            Reply::no_leader("no leader is known; nothing was done")
        }
        Err(raft::Refused::NoSuccessor) => {
            Reply::busy("no such follower is ready to take over; nothing was done")
        }
        Err(raft::Refused::ChangeUnderWay) => Reply::busy(
            "the last membership change is not complete; nothing was done. STATUS shows the \
             learner, and RAFT REMOVE cancels it",
        ),
        Err(raft::Refused::NoMajorityLeft) => Reply::busy(
            "no majority of the remaining servers is reachable and storing entries; nothing was \
             done",
        ),
        Err(raft::Refused::RemovesItself) => {
            Reply::err("a leader does not remove itself: RAFT TRANSFER first")
        }
        Err(_) => Reply::busy("too many entries are waiting for the disks; nothing was done"),
    }
}

pub fn redirect(node: &Node, leader: ServerId) -> Reply {
    match node.peers.member(leader) {
        Some(Member { id, client, .. }) => {
            Reply::from(Refused::NotLeader { server: id, address: client })
        }
        None => Reply::err(format!(
            "server {} leads, but this server's cluster.toml has no address for it",
            leader.0
        )),
    }
}
