//! A peer receiver: reads one peer's frames and passes their messages to the server.
//!
//! Injected faults act between the two steps: `accept` may drop an input, and `run` may delay it.

use std::thread;
use std::time::{Duration, Instant};

use crate::node::context::Node;
use crate::node::ext::faults::delay::DelayQueue;
use crate::node::fast_path;
use crate::node::links::Link;
use crate::node::links::presence::Presence;
use crate::raft::message::Message;
use crate::raft::types::ServerId;
use crate::server::RemovalNotice;
use crate::server::gateway::message::{MalformedGatewayMessage, MessageBatch, PeerMessage};
use crate::transport::frame::Notice;
use crate::transport::listener::{Inbound, ReceiveError};

/// While inputs are held back, a change of the delay is noticed within this time.
const CHECK_INTERVAL: Duration = Duration::from_millis(10);

/// Why the connection of a replaced peer ends. The peer is sent the reason when it dials again.
const REPLACED: &str = "it has been replaced";

/// An input for the server.
enum Input {
    Frame(MessageBatch),
    /// Part of a frame, or a fragment. It counts as a heartbeat, since real ones queue behind it.
    Part,
    Removal(RemovalNotice),
    /// The connection has ended. It is an input so that it cannot overtake delayed frames.
    End(String),
}

struct Receiver<'a> {
    node: &'a Node,
    link: &'a Link,
    inbound: Inbound,
    is_recorded: bool,
    part_reported_at: Instant,
}

/// The body of the thread, after the handshake. Returns why the connection has ended.
pub fn run(node: &Node, link: &Link, inbound: Inbound) -> String {
    let peer = inbound.peer.server;
    let mut receiver =
        Receiver { node, link, inbound, is_recorded: false, part_reported_at: Instant::now() };
    let mut delayed = DelayQueue::new();
    let mut is_open = true;
    loop {
        node.memory.defragmenter.collect_if_due();
        let mut timeout = None;
        if !delayed.is_empty() {
            let delay = node.faults.message_delay();
            while let Some(input) = delayed.pop_due(delay, Instant::now()) {
                if let Err(reason) = deliver(node, link, peer, input) {
                    return reason;
                }
            }
            timeout = delayed.until_due(delay, Instant::now()).map(|it| it.min(CHECK_INTERVAL));
        }
        if !is_open || delayed.is_full() {
            thread::sleep(timeout.unwrap_or_default());
            continue;
        }
        let Some(received) = receiver.inbound.receive_within(timeout) else { continue };
        let delay = node.faults.message_delay();
        for input in receiver.accept(received, delay).into_iter().flatten() {
            is_open &= !matches!(input, Input::End(_));
            let is_frame = matches!(input, Input::Frame(_));
            let bytes = if is_frame { receiver.inbound.take_received_bytes() } else { 0 };
            if !delay.is_zero() || !delayed.is_empty() {
                delayed.push(input, bytes, Instant::now());
            } else if let Err(reason) = deliver(node, link, peer, input) {
                return reason;
            }
        }
    }
}

impl Receiver<'_> {
    /// The inputs that one read has brought, except those that a fault drops.
    fn accept(
        &mut self,
        received: Result<Option<MessageBatch>, ReceiveError>,
        delay: Duration,
    ) -> [Option<Input>; 2] {
        if self.link.is_removed() {
            return [None, Some(Input::End(REPLACED.to_owned()))];
        }
        let node = self.node;
        let peer = self.inbound.peer.server;
        let notice = self.inbound.take_notice();
        let is_lost = node.faults.drops_message_from(peer);
        let removal = match notice {
            Some(Notice::Removed { committed }) if !is_lost => {
                Some(Input::Removal(RemovalNotice { committed }))
            }
            Some(Notice::Goodbye) => {
                log::info!("peer={peer} is shutting down");
                *self.link.presence.lock() = Presence::Left(Instant::now());
                None
            }
            Some(Notice::Ping { sent_at_us }) if !is_lost => {
                // A notice is not held back, so an injected delay is added to both measurements.
                let sent_at_us = sent_at_us.saturating_sub(delay.as_micros() as u64);
                self.link.round_trip.lock().on_ping(sent_at_us);
                self.link.notify_sender();
                None
            }
            Some(Notice::Pong { sent_at_us }) if !is_lost => {
                self.link.round_trip.lock().on_pong(sent_at_us, Instant::now() + delay);
                None
            }
            Some(Notice::Sentinel { ref address }) => {
                node.peers.set_sentinel_address(peer, address.as_deref());
                None
            }
            _ => None,
        };
        let input = match received {
            Ok(Some(frame)) => self.accept_frame(frame, delay, is_lost),
            Ok(None) if notice.is_some() || is_lost => None,
            Ok(None) => self.accept_part(),
            Err(error) => Some(Input::End(error.to_string())),
        };
        [removal, input]
    }

    fn accept_frame(
        &mut self,
        frame: MessageBatch,
        delay: Duration,
        is_lost: bool,
    ) -> Option<Input> {
        let node = self.node;
        let peer = self.inbound.peer.server;
        // The first frame shows that the peer has accepted this server too.
        if !self.is_recorded
            && let Err(error) = node.peers.record(&self.inbound.peer)
        {
            return Some(Input::End(format!("refused: {error}")));
        }
        self.is_recorded = true;
        node.dashboard.timeline.record_messages(peer, &frame.raft, &frame.gateway, delay, is_lost);
        if is_lost {
            self.inbound.take_received_bytes();
            return None;
        }
        Some(match self.check(&frame.gateway) {
            Err(error) => Input::End(format!("dropped: {error}")),
            Ok(()) => Input::Frame(frame),
        })
    }

    /// Checking a large forwarded command means decoding it. Another thread does that, while this
    /// one stands in for the heartbeat acks that wait in the socket.
    fn check(&self, messages: &[PeerMessage]) -> Result<(), MalformedGatewayMessage> {
        let node = self.node;
        let peer = self.inbound.peer.server;
        let check = || messages.iter().try_for_each(|message| message.check_shape(peer));
        if !messages.iter().any(PeerMessage::has_large_write) {
            return check();
        }
        let (done, result) = crossbeam_channel::bounded(1);
        let heartbeat = Duration::from_millis(node.config.raft.heartbeat_ms);
        thread::scope(|scope| {
            let builder = thread::Builder::new().name(format!("peer-check-{}", peer.0));
            if builder.spawn_scoped(scope, || done.send(check())).is_err() {
                return check();
            }
            loop {
                match result.recv_timeout(heartbeat) {
                    Ok(result) => return result,
                    Err(_) => node.server.update(|server| server.part_arrived(peer)),
                }
            }
        })
    }

    fn accept_part(&mut self) -> Option<Input> {
        let heartbeat = Duration::from_millis(self.node.config.raft.heartbeat_ms);
        (self.part_reported_at.elapsed() >= heartbeat).then(|| {
            self.part_reported_at = Instant::now();
            Input::Part
        })
    }
}

/// Gives the server an input. An error is the reason why the connection has ended.
fn deliver(node: &Node, link: &Link, peer: ServerId, input: Input) -> Result<(), String> {
    match input {
        _ if link.is_removed() => return Err(REPLACED.to_owned()),
        Input::Frame(mut frame) => {
            if node.peers.founding.delays_election() {
                frame.raft.retain(|message| !matches!(message, Message::PreVoteReply(_)));
            }
            fast_path::update(node, |server| server.receive(peer, frame));
        }
        Input::Part => node.server.update(|server| server.part_arrived(peer)),
        Input::Removal(notice) => node.server.update(|it| it.step_removal_notice(peer, notice)),
        Input::End(reason) => return Err(reason),
    }
    Ok(())
}
