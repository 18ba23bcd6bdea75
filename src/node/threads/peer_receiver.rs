//! A peer receiver: reads one peer's frames and passes their messages to the server.

use std::time::{Duration, Instant};

use crate::node::context::Node;
use crate::node::fast_path;
use crate::node::shared::links::Link;
use crate::node::shared::presence::Presence;
use crate::raft::message::Message;
use crate::server::{Messages, RemovalNotice};
use crate::transport::frame::Notice;
use crate::transport::listener::Inbound;

/// The body of the thread, after the handshake. Returns why the connection has ended.
pub fn run(node: &Node, link: &Link, mut inbound: Inbound) -> String {
    let peer = inbound.peer.server;
    let heartbeat = Duration::from_millis(node.config.raft.heartbeat_ms);
    let (mut is_recorded, mut progress_reported_at) = (false, Instant::now());
    loop {
        let received = inbound.receive();
        if link.is_removed() {
            return "it has been replaced".to_owned(); // it learns that when it dials again
        }
        let notice = inbound.take_notice();
        if notice == Some(Notice::Goodbye) {
            log::info!("peer={peer} is shutting down");
            *link.presence.lock() = Presence::Left(Instant::now());
        }
        if let Some(Notice::Removed { committed }) = notice
            && !node.faults.drops_message_from(peer)
        {
            node.server.update(|it| it.step_removal_notice(peer, RemovalNotice { committed }));
        }
        let mut frame = match received {
            Ok(Some(frame)) => frame,
            Ok(None) if notice.is_some() => continue,
            // Part of a large frame. It counts as a heartbeat, since real ones queue behind it.
            Ok(None) => {
                let is_due = progress_reported_at.elapsed() >= heartbeat;
                if is_due && !node.faults.drops_message_from(peer) {
                    progress_reported_at = Instant::now();
                    node.server.update(|server| server.part_arrived(peer));
                }
                continue;
            }
            Err(error) => return error.to_string(),
        };
        // The first frame shows that the peer has accepted this server too.
        if !is_recorded && let Err(error) = node.peers.record(&inbound.peer) {
            return format!("refused: {error}");
        }
        is_recorded = true;
        let is_lost = node.faults.drops_message_from(peer);
        node.dashboard.record_messages(peer, &frame.raft, &frame.gateway, Duration::ZERO, is_lost);
        if is_lost {
            continue;
        }
        if let Some(error) = frame.gateway.iter().find_map(|it| it.check_shape(peer).err()) {
            return format!("dropped: {error}");
        }
        if node.peers.founding().delays_election() {
            frame.raft.retain(|message| !matches!(message, Message::PreVoteReply(_)));
        }
        let messages = Messages { raft: frame.raft, gateway: frame.gateway };
        fast_path::update(node, |server| server.step(peer, messages));
    }
}
