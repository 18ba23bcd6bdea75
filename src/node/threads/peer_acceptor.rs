//! The peer port of a running server: answers a peer's handshake, and then becomes its receiver.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::peer_receiver;
use crate::node::context::Node;
use crate::node::events;
use crate::node::ext::faults::commands;
use crate::node::links::Link;
use crate::node::links::presence::Presence;
use crate::node::logging::sampler::LogSampler;
use crate::node::peers::port::PeerService;
use crate::raft::ConnectionId;
use crate::transport::handshake::inquiry::{Origin, Party};
use crate::transport::handshake::{
    HANDSHAKE_TIMEOUT, HandshakeError, LogState, Refusal, configured_id,
};
use crate::transport::listener::{Inbound, Opening};

/// The end of a connection that has lasted this long is always logged.
const STABLE_AFTER: Duration = Duration::from_secs(1);

pub struct RunningService {
    pub node: Arc<Node>,
    /// Limits the log lines about a peer that keeps connecting.
    pub events: LogSampler,
}

impl PeerService for RunningService {
    fn is_serving(&self) -> bool {
        true
    }

    /// `None` if the peer has connected only to forward a FAULT, or with an inquiry.
    fn answer(&self, opening: Opening, origin: Origin) -> Result<Option<Inbound>, HandshakeError> {
        let Node { peers, membership: discovery, .. } = &*self.node;
        if opening.is_inquiry() {
            let ours = Party::new(&self.node.config.cluster, self.node.config.id);
            let respond = |request| events::inquiry_received(&self.node, request, origin);
            return opening.answer_inquiries(&ours, respond).map(|()| None);
        }
        if !opening.is_fault_request() {
            // A peer keeps dialling a paused server, and each attempt would leave a
            // blocked thread.
            if !self.node.faults.wait_for_resume(HANDSHAKE_TIMEOUT) {
                return Ok(None);
            }
            let result = opening.answer_hello(peers.identity(), &peers.ids(), &**discovery);
            if let Err(HandshakeError::Refused(Refusal::Cluster { theirs, ours })) = &result
                && configured_id(theirs) == configured_id(ours)
            {
                *peers.rival_cluster.lock() = Some((theirs.clone(), Instant::now()));
            }
            return result.map(Some);
        }
        let inject = |sender, fault| commands::execute_forwarded(&self.node, sender, fault, origin);
        opening.answer_fault_request(peers.identity(), &peers.ids(), inject).map(|()| None)
    }

    fn receive(&self, id: ConnectionId, inbound: Inbound, address: SocketAddr) {
        let discovery = &self.node.membership;
        let peer = inbound.peer.server;
        match discovery.connected(peer, inbound.introduction.as_ref()) {
            Ok(Some(link)) => self.read_from(id, &link, inbound, address),
            Ok(None) => {}
            Err(error) => log::warn!("cannot add peer={peer}: {error}"),
        }
        let _reported_when_it_connects = discovery.disconnected(peer);
    }
}

impl RunningService {
    fn read_from(&self, id: ConnectionId, link: &Link, inbound: Inbound, address: SocketAddr) {
        let node = &*self.node;
        let start = Instant::now();
        let peer = inbound.peer.server;
        let incarnation = inbound.peer.incarnation;
        let logged = self.events.count(&format!("{peer} {incarnation}"), start);
        if let Some(times) = logged {
            let tls = if inbound.is_encrypted() { " tls=yes" } else { "" };
            log::info!("peer={peer} connected incarnation={incarnation} times={times}{tls}");
        }
        node.peers.set_source_address(peer, address.ip());
        *link.presence.lock() = Presence::Arrived(start);
        node.server.update(|server| {
            if let Some(directory) = inbound.peer.directory {
                let has_log = inbound.standing.as_ref().is_some_and(|it| it.log > LogState::Empty);
                server.report_directory(peer, directory, has_log);
            }
            server.connected(peer, id);
        });
        link.encryption.add_incoming(id, inbound.is_encrypted());
        link.check();

        commands::recall(node, peer);
        let reason = peer_receiver::run(node, link, inbound);

        if logged.is_some() || start.elapsed() >= STABLE_AFTER {
            log::info!("peer={peer} disconnected: {reason}");
        }
        node.server.update(|server| server.disconnected(peer, id));
        link.encryption.remove_incoming(id);
        link.check();
    }
}
