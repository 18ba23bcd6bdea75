//! Lets a running server confirm its pops before it is removed.
//!
//! A removed server can write nothing, so its held pops would become overdue and return. The
//! leader therefore announces the removal first. The server refuses further held pops, and answers
//! once the earlier ones are settled. Without an answer the removal goes ahead, and is like a
//! failure.

use std::time::Duration;

use crate::config::limits::INQUIRY_ROUND_MS_MAX;
use crate::kv::store::HeldPops;
use crate::node::context::Node;
use crate::node::notifier::poll_until;
use crate::node::peers::inquiries::Relayed;
use crate::raft::types::ServerId;
use crate::server::{Contact, Server};
use crate::transport::dial;
use crate::transport::handshake::inquiry::{Request, Topic};

/// A follower that has relayed the operator's request waits for one round of inquiries.
const SETTLING_TIMEOUT: Duration = Duration::from_millis(INQUIRY_ROUND_MS_MAX / 2);
const ANSWER_TIMEOUT: Duration = Duration::from_millis(INQUIRY_ROUND_MS_MAX * 3 / 4);

/// The leader's side. It does nothing if the removal is going to be refused.
pub fn announce(node: &Node, id: ServerId) {
    let is_responding = |server: &Server| server.contact(id) == Some(Contact::Responding);
    let is_removable =
        |server: &Server| server.check_removal(id).is_ok() && !server.has_pending_member_change();
    if id.0 != node.config.id
        && node.redelivery.settler.is_started()
        && node.server.read(|server| is_responding(server) && is_removable(server))
        && let Some(peer) = node.peers.member(id)
    {
        let inquiry = Relayed::inquiry(&node.config, &peer, Topic::Removal, ());
        let security = node.peers.security();
        if let Err(error) = dial::inquire(&peer.peer, None, &inquiry, security, ANSWER_TIMEOUT) {
            log::warn!("removing {id}, whose last pops may be repeated: {error}");
        }
    }
}

/// The side of the server that will be removed. The error is the reason for the leader's log.
pub fn answer(node: &Node, inquiry: &Request) -> Result<Vec<u8>, String> {
    Relayed::<()>::of_peer(&node.config, &node.peers.ids(), inquiry)?;
    let is_settled = || {
        node.server.update(Server::expect_removal);
        !node.server.read(|it| it.gateway().has_writes_before_removal())
            && !has_unsettled_pops(node)
    };
    match poll_until(SETTLING_TIMEOUT, is_settled) {
        true => Ok(Vec::new()),
        false => Err("some of its pops are still unconfirmed".to_owned()),
    }
}

fn has_unsettled_pops(node: &Node) -> bool {
    let is_own = |table: &HeldPops| table.iter().any(|(id, _)| id.host == node.redelivery.host);
    node.redelivery.settler.is_started()
        && node.has_leader()
        && node.state_machine.try_lock().is_none_or(|it| it.held_pops().iter().any(is_own))
}
