//! The network between the servers: connections, partitions and the messages in flight.
//!
//! A run has one of two networks. On an *ordered* one, connections behave like TCP: messages arrive
//! in order, a loss breaks the connection along with everything in flight on it, and the sender
//! redials. On an unordered one, each message is a datagram that may be lost, duplicated, delayed
//! or reordered. Real servers use the first kind. Raft is safe on the second, which finds more
//! bugs.

use std::collections::BTreeMap;

use crate::raft::message::Message;
use crate::server::gateway::message::MessageBatch;
use crate::sim::base::{CheckResult, HOSTS_MAX, HostId, HostSet, Micros, Random, ensure, stream};
use crate::sim::nemesis::{DelayedDuplicates, Duplicate};
use crate::sim::plan::NetworkProfile;
use crate::transport::frame::{FrameError, FrameReader};

/// The connections of a cluster, and the messages in flight on them.
#[derive(Debug)]
pub struct Network {
    servers: usize,
    random: Random,
    /// One per ordered pair of servers.
    links: Vec<Link>,
    /// Messages in flight, by number. The numbers in `free` are available for reuse.
    packets: Vec<Option<Packet>>,
    free: Vec<u32>,
    connections: u32,
    /// The active partitions, which may overlap: an id, and the hosts that each host cannot reach.
    partitions: Vec<(u16, [HostSet; HOSTS_MAX])>,
    duplicates: DelayedDuplicates,
    /// The packets that a strike has delayed, and until when.
    delayed: BTreeMap<u32, Micros>,
    /// When the last stall of any link ends.
    stalled_until: Micros,
    /// All links share these buffers, because each batch is decoded as soon as it is encoded.
    frames: Vec<u8>,
    reader: FrameReader,
}

/// One direction between two servers. A server sends on the connection that it dialled.
#[derive(Clone, Debug, Default)]
struct Link {
    /// The number of the connection, if there is one.
    connection: Option<u32>,
    /// When the last message arrives. On an ordered network, the next one arrives later.
    busy_until: Micros,
    /// No message arrives before this time.
    stalled_until: Micros,
    /// A `Dial` event is scheduled.
    dial_pending: bool,
}

/// A batch of messages in flight.
#[derive(Debug)]
pub struct Packet {
    /// Its sender.
    pub from: HostId,
    /// Its receiver.
    pub to: HostId,
    /// The connection it travels on.
    pub connection: u32,
    /// The messages.
    pub(crate) content: MessageBatch,
}

impl Network {
    /// A network without connections.
    pub fn new(servers: usize, seed: u64) -> Network {
        Network {
            servers,
            random: Random::stream(seed, stream::NETWORK),
            links: vec![Link::default(); servers * servers],
            packets: Vec::new(),
            free: Vec::new(),
            connections: 0,
            partitions: Vec::new(),
            duplicates: DelayedDuplicates::default(),
            delayed: BTreeMap::new(),
            stalled_until: 0,
            frames: Vec::new(),
            reader: FrameReader::default(),
        }
    }

    fn link(&mut self, from: HostId, to: HostId) -> &mut Link {
        &mut self.links[from as usize * self.servers + to as usize]
    }

    /// The number of the connection on which `from` sends to `to`.
    pub fn connection(&self, from: HostId, to: HostId) -> Option<u32> {
        self.links[from as usize * self.servers + to as usize].connection
    }

    /// Opens a connection from `from` to `to`, and returns its number.
    pub fn connect(&mut self, from: HostId, to: HostId) -> u32 {
        self.connections += 1;
        let connection = self.connections;
        *self.link(from, to) = Link { connection: Some(connection), ..Link::default() };
        connection
    }

    /// Marks a dial as scheduled. Returns false if one already was.
    pub fn set_pending_dial(&mut self, from: HostId, to: HostId) -> bool {
        !std::mem::replace(&mut self.link(from, to).dial_pending, true)
    }

    /// Marks the scheduled dial as attempted.
    pub fn clear_pending_dial(&mut self, from: HostId, to: HostId) {
        self.link(from, to).dial_pending = false;
    }

    /// Closes the connection from `from` to `to`, and returns its number if there was one.
    pub fn disconnect(&mut self, from: HostId, to: HostId) -> Option<u32> {
        self.link(from, to).connection.take()
    }

    /// Starts a partition. `blocked[i]` is the set of hosts that host `i` cannot reach.
    pub fn partition(&mut self, id: u16, blocked: [HostSet; HOSTS_MAX]) {
        self.partitions.push((id, blocked));
    }

    /// Ends the partition with this id.
    pub fn heal(&mut self, id: u16) {
        self.partitions.retain(|(other, _)| *other != id);
    }

    /// Whether no partition blocks messages from `from` to `to`.
    pub fn reaches(&self, from: HostId, to: HostId) -> bool {
        self.partitions.iter().all(|(_, blocked)| blocked[from as usize] & (1 << to) == 0)
    }

    /// Checks that the transport's frames carry a batch unchanged, so that the batch can stand for
    /// its bytes while it is in flight.
    pub(super) fn check_encoding(&mut self, batch: &MessageBatch) -> CheckResult {
        let decoded = self.encode_and_decode(batch);
        ensure(decoded.as_ref() == Ok(batch), "Servers send well-formed messages", || {
            format!("{batch:?} is decoded as {decoded:?}")
        })
    }

    fn encode_and_decode(&mut self, batch: &MessageBatch) -> Result<MessageBatch, FrameError> {
        self.frames.clear();
        batch.encode(&mut self.frames);
        let mut unread = &self.frames[..];
        let mut decoded = MessageBatch::default();
        while !unread.is_empty() {
            self.reader.read_from(&mut unread).expect("reading from memory cannot fail");
            while let Some(frame) = self.reader.next_batch()? {
                decoded.raft.extend(frame.raft);
                decoded.gateway.extend(frame.gateway);
            }
        }
        Ok(decoded)
    }

    /// Sends a batch. Calls `deliver` with the arrival time and number of each packet that is not
    /// lost. Panics if there is no connection.
    pub(crate) fn send(
        &mut self,
        now: Micros,
        profile: &NetworkProfile,
        (from, to): (HostId, HostId),
        content: MessageBatch,
        mut deliver: impl FnMut(Micros, u32),
    ) -> Sent {
        let connection = self.connection(from, to).expect("messages are sent on connections");
        let lost = self.random.chance(profile.loss) || !self.reaches(from, to);
        if profile.ordered {
            if lost {
                return Sent::ConnectionBreaks;
            }
            let at = (now + self.delay(profile)).max(self.link(from, to).busy_until + 1);
            self.link(from, to).busy_until = at;
            deliver(at, self.store(Packet { from, to, connection, content }));
            return Sent::OnItsWay;
        }
        for content in split(content) {
            self.send_datagram(
                now,
                profile,
                Packet { from, to, connection, content },
                &mut deliver,
            );
        }
        Sent::OnItsWay
    }

    /// Sends one message on an unordered network.
    fn send_datagram(
        &mut self,
        now: Micros,
        profile: &NetworkProfile,
        packet: Packet,
        deliver: &mut impl FnMut(Micros, u32),
    ) {
        let Packet { from, to, connection, content } = packet;
        let copy = || Duplicate { from, to, content: content.clone() };
        let delays_duplicates = profile.stragglers;
        if delays_duplicates && !content.gateway.is_empty() {
            // The old replies arrive before any real reply can.
            for old in self.duplicates.on_gateway_message(copy()) {
                let at = now + self.random.between(1, profile.delay_min);
                deliver(at, self.store(old.into()));
            }
        }
        if !self.reaches(from, to) || self.random.chance(profile.loss) {
            return;
        }
        if self.random.chance(profile.twice) {
            let at = now + self.delay(profile);
            if delays_duplicates {
                self.duplicates.hold(copy(), &mut self.random);
                let old = self.duplicates.any_to(from, &mut self.random);
                if let Some(old) = old.or_else(|| self.duplicates.any_to(to, &mut self.random)) {
                    deliver(at, self.store(old.into()));
                }
            }
            deliver(at, self.store(Packet { from, to, connection, content: content.clone() }));
        }
        let at = now + self.delay(profile);
        deliver(at, self.store(Packet { from, to, connection, content }));
    }

    pub(super) fn count_in_flight(&self, from: HostId, to: HostId) -> usize {
        self.packets.iter().flatten().filter(|it| (it.from, it.to) == (from, to)).count()
    }

    /// Records that a server has crashed, so that its next incarnation gets the old replies.
    pub fn on_crash(&mut self, host: HostId) {
        self.duplicates.on_crash(host);
    }

    /// Empties every packet in flight from or to `host`, and forgets its delayed duplicates.
    pub(super) fn discard_messages(&mut self, host: HostId) {
        self.duplicates.forget(host);
        for packet in self.packets.iter_mut().flatten() {
            if packet.from == host || packet.to == host {
                packet.content = MessageBatch::default();
            }
        }
    }

    /// Empties the packets in flight on a link.
    pub(super) fn lose_in_flight(&mut self, link: (HostId, HostId)) {
        for packet in self.packets.iter_mut().flatten().filter(|it| (it.from, it.to) == link) {
            packet.content = MessageBatch::default();
        }
    }

    /// Delays the packets in flight on a link, but not those that follow.
    pub(super) fn delay_in_flight(&mut self, link: (HostId, HostId), until: Micros) {
        let on_link = self.in_flight().filter(|(_, it)| (it.from, it.to) == link);
        let delayed: Vec<_> = on_link.map(|(number, _)| (number, until)).collect();
        self.delayed.extend(delayed);
    }

    /// Holds back everything on a connection, in order.
    pub(super) fn stall(&mut self, (from, to): (HostId, HostId), until: Micros) {
        self.stalled_until = self.stalled_until.max(until);
        let link = self.link(from, to);
        link.stalled_until = link.stalled_until.max(until);
    }

    /// The time before which a packet in flight does not arrive.
    pub(super) fn held_until(&self, number: u32) -> Micros {
        let Packet { from, to, .. } = *self.peek(number);
        let link = &self.links[from as usize * self.servers + to as usize];
        self.delayed.get(&number).map_or(link.stalled_until, |it| link.stalled_until.max(*it))
    }

    /// When the last message that a strike has delayed or stalled arrives.
    pub(super) fn last_hold_end(&self) -> Micros {
        self.delayed.values().copied().fold(self.stalled_until, Micros::max)
    }

    /// Releases every delayed duplicate addressed to `to`, calling `deliver` with its number.
    pub fn release_duplicates(&mut self, to: HostId, mut deliver: impl FnMut(u32)) {
        for old in self.duplicates.take_to(to) {
            deliver(self.store(old.into()));
        }
    }

    /// Removes a packet for delivery.
    pub fn take(&mut self, number: u32) -> Packet {
        self.free.push(number);
        self.delayed.remove(&number);
        self.packets[number as usize].take().expect("a message arrives once")
    }

    /// A packet in flight.
    pub fn peek(&self, number: u32) -> &Packet {
        self.packets[number as usize].as_ref().expect("a message arrives once")
    }

    /// The packets in flight, with their numbers.
    pub(super) fn in_flight(&self) -> impl Iterator<Item = (u32, &Packet)> {
        (0..).zip(&self.packets).filter_map(|(number, packet)| Some((number, packet.as_ref()?)))
    }

    /// Whether a TimeoutNow is in flight to `host`.
    pub fn has_timeout_now_for(&self, host: HostId) -> bool {
        let packets = self.packets.iter().flatten().filter(|packet| packet.to == host);
        let mut messages = packets.flat_map(|packet| &packet.content.raft);
        messages.any(|message| matches!(message, Message::TimeoutNow(_)))
    }

    fn store(&mut self, packet: Packet) -> u32 {
        if let Some(number) = self.free.pop() {
            self.packets[number as usize] = Some(packet);
            return number;
        }
        self.packets.push(Some(packet));
        u32::try_from(self.packets.len() - 1).expect("fewer than 4 billion messages are in flight")
    }

    fn delay(&mut self, profile: &NetworkProfile) -> Micros {
        if self.random.chance(profile.late) {
            self.random.between(profile.delay_max, profile.delay_max.max(profile.late_max))
        } else {
            self.random.between(profile.delay_min, profile.delay_max)
        }
    }
}

impl From<Duplicate> for Packet {
    /// A delayed duplicate belongs to no connection.
    fn from(Duplicate { from, to, content }: Duplicate) -> Packet {
        Packet { from, to, connection: 0, content }
    }
}

/// The result of a send.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Sent {
    /// The connection is intact. On an unordered network, the messages may still be lost.
    OnItsWay,
    /// The batch is lost, and the connection must be closed.
    ConnectionBreaks,
}

/// Splits a batch into single messages.
fn split(batch: MessageBatch) -> impl Iterator<Item = MessageBatch> {
    let raft =
        batch.raft.into_iter().map(|message| MessageBatch { raft: vec![message], gateway: vec![] });
    let gateway = batch
        .gateway
        .into_iter()
        .map(|message| MessageBatch { raft: vec![], gateway: vec![message] });
    raft.chain(gateway)
}
