//! Passes a [`MemberRequest`] from a follower to the leader.
//!
//! Without authentication, a server accepts admin commands only from its own host, and the leader
//! may be on another. So the follower checks its client, and asks the leader on the peer port,
//! which is trusted. A request is relayed at most once.

use std::time::Duration;

use super::members;
use crate::config::limits::INQUIRY_ROUND_MS_MAX;
use crate::kv::reply::Reply;
use crate::node::context::Node;
use crate::node::ext::membership::commands;
use crate::node::peers::inquiries::Relayed;
use crate::protocol::{MemberOutcome as Outcome, MemberRequest, WAITING};
use crate::raft::types::ServerId;
use crate::transport::dial::{self, DialError};
use crate::transport::frame::to_bytes;
use crate::transport::handshake::inquiry::{Request, Topic};

/// Executes a client's request here, or has the leader execute it.
pub fn execute(node: &Node, request: &MemberRequest) -> Reply {
    to_reply(submit(node, request))
}

/// Like `execute`, for a caller that makes its own reply. The error is a failure to relay.
pub(crate) fn submit(node: &Node, request: &MemberRequest) -> Result<Outcome, Reply> {
    match members::execute(node, request.clone()) {
        Outcome::NotLeader => ask_leader(node, request),
        outcome => Ok(outcome),
    }
}

pub(crate) fn to_reply(outcome: Result<Outcome, Reply>) -> Reply {
    let text = |text: String| Reply::Value(text.into_bytes().into());
    match outcome {
        Ok(Outcome::Done(done)) => text(done),
        Ok(Outcome::Admitted(server)) => Reply::Integer(server.into()),
        Ok(Outcome::Waiting(step)) => text(format!("{WAITING}{step}")),
        Ok(Outcome::Refused(why)) => Reply::err(why.replace(char::is_control, " ")),
        Ok(Outcome::NotLeader) => Reply::no_leader("no leader can be reached; nothing was done"),
        Err(reply) => reply,
    }
}

fn ask_leader(node: &Node, request: &MemberRequest) -> Result<Outcome, Reply> {
    let leader = node.server.read(|server| server.raft().leader());
    let Some(leader) = leader.and_then(|leader| node.peers.member(leader)) else {
        return Ok(Outcome::NotLeader);
    };
    let inquiry = Relayed::inquiry(&node.config, &leader, Topic::Relay, request);
    let timeout = Duration::from_millis(INQUIRY_ROUND_MS_MAX);
    let problem = match dial::inquire(&leader.peer, None, &inquiry, node.peers.security(), timeout)
    {
        Ok((_, answer)) => match postcard::from_bytes(&answer) {
            Ok(outcome) => return Ok(outcome),
            Err(error) => error.to_string(),
        },
        Err(DialError::Resolve { .. } | DialError::Connect { .. }) => {
            return Err(commands::redirect(node, ServerId(leader.id)));
        }
        Err(error) => error.to_string(),
    };
    Err(Reply::unknown(format!("the leader n{} has not answered: {problem}", leader.id)))
}

/// The leader's side. Returns the encoded outcome, or the reason for refusing.
pub fn answer(node: &Node, inquiry: &Request) -> Result<Vec<u8>, String> {
    let Relayed { cluster, sender, request } =
        postcard::from_bytes(&inquiry.body).map_err(|_| "the request cannot be decoded")?;
    let place = inquiry.sender.place;
    let (is_leader, occupant) = node.server.read(|it| (it.raft().is_leader(), it.occupant(place)));
    if cluster != node.config.cluster || is_leader && occupant != Some(ServerId(sender)) {
        return Err(format!("n{sender} is not a member of this cluster"));
    }
    Ok(to_bytes(&if is_leader { members::execute(node, request) } else { Outcome::NotLeader }))
}
