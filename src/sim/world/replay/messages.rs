//! Records messages: when they leave, and when they arrive or are lost.

use super::capture;
use crate::dashboard::MessageSummary;
use crate::server::gateway::message::MessageBatch;
use crate::sim::base::HostId;
use crate::sim::world::World;

impl World {
    /// What a replay shows of a batch. Empty unless the run is being recorded.
    pub(in crate::sim::world) fn summarize(&self, batch: &MessageBatch) -> Vec<MessageSummary> {
        if !self.is_recording {
            return Vec::new();
        }
        let gateway = batch.gateway.iter().filter_map(MessageSummary::of_gateway);
        batch.raft.iter().map(MessageSummary::of).chain(gateway).collect()
    }

    /// Call when the network has taken a batch. Those of its messages that are in no packet are
    /// lost.
    pub(in crate::sim::world) fn record_send(
        &self,
        (from, to): (HostId, HostId),
        mut batch: Vec<MessageSummary>,
    ) {
        if batch.is_empty() {
            return;
        }
        self.record_packets(Some((from, to, &mut batch)));
        capture(|replay| {
            for summary in batch {
                let message = replay.recorder.send(self.id(from).0, self.id(to).0, summary);
                replay.recorder.lose(message);
            }
        });
    }

    /// Records the packets that are new, and removes their messages from the batch just `sent`.
    pub(super) fn record_packets(
        &self,
        mut sent: Option<(HostId, HostId, &mut Vec<MessageSummary>)>,
    ) {
        capture(|replay| {
            for (number, packet) in self.network.in_flight() {
                if replay.packets.contains_key(&number) {
                    continue;
                }
                let from = self.id(packet.from).0;
                let to = self.id(packet.to).0;
                let mut messages = Vec::new();
                for mut summary in self.summarize(&packet.content) {
                    let mut is_duplicate = packet.connection == 0;
                    if let Some((from, to, batch)) = &mut sent
                        && (*from, *to, false) == (packet.from, packet.to, is_duplicate)
                    {
                        let position = batch.iter().position(|it| *it == summary);
                        is_duplicate = position.map(|position| batch.remove(position)).is_none();
                    }
                    if is_duplicate {
                        summary.text += " (duplicate)";
                    }
                    messages.push(replay.recorder.send(from, to, summary));
                }
                replay.packets.insert(number, messages);
            }
        });
    }

    /// A packet has reached its receiver's host.
    pub(in crate::sim::world) fn record_delivery(&self, number: u32, is_lost: bool) {
        if !self.is_recording {
            return;
        }
        capture(|replay| {
            for message in replay.packets.remove(&number).unwrap_or_default() {
                if is_lost {
                    replay.recorder.lose(message)
                } else {
                    replay.recorder.arrive(message)
                }
            }
        });
    }
}
