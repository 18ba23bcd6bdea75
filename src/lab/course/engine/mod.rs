//! The part of the small simulator that does not depend on what a server is: steps, schedules,
//! shrinking and the recording for the replay page.
//!
//! `src/mini/sim/` includes this module to simulate the core, and the exercise `scratch` uses it to
//! simulate a student's program. It therefore uses only the standard library.

pub mod recording;
pub mod scheduler;
pub mod shrink;

use super::ServerId;

#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Step {
    /// Stays the same when earlier steps are removed, so that `Receive` can refer to it.
    pub number: u32,
    pub server: ServerId,
    pub action: Action,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Action {
    Tick,
    /// Ticks until the election timer expires, or on a leader until the next heartbeat.
    Timeout,
    /// Receives the packet with this sender, kind and serial, or else the closest one of its kind.
    Receive(ServerId, &'static str, (u32, u32)),
    /// The write in flight reaches the disk.
    Sync,
    /// Crashes, which loses the write in flight, and recovers from the disk.
    Restart,
    Propose,
    /// A read on behalf of this server.
    Read(ServerId),
    Snapshot,
    /// Installs the snapshot that has been received.
    Install,
    Remove(ServerId),
    Add(ServerId),
}

#[derive(Clone, Debug)]
pub struct Packet<M> {
    pub from: ServerId,
    pub to: ServerId,
    pub kind: &'static str,
    /// The number of the step that sent it, and its position among that step's messages.
    pub serial: (u32, u32),
    pub message: M,
}

impl Step {
    /// The position of the packet that this step receives.
    pub fn find_packet<M>(self, network: &[Packet<M>]) -> Option<usize> {
        let Action::Receive(from, kind, serial) = self.action else { return None };
        let mut closest = None;
        for (position, packet) in network.iter().enumerate().rev() {
            if packet.to.0 == self.server.0 && packet.from.0 == from.0 && packet.kind == kind {
                closest = Some(position);
                if packet.serial <= serial {
                    break;
                }
            }
        }
        closest
    }
}

impl<M> Packet<M> {
    pub fn receive(&self) -> (ServerId, Action) {
        (self.to, Action::Receive(self.from, self.kind, self.serial))
    }

    pub fn with<N>(&self, message: N) -> Packet<N> {
        Packet { from: self.from, to: self.to, kind: self.kind, serial: self.serial, message }
    }
}
