//! Fault injection for teaching: the state behind the FAULT command.
//!
//! In a partition, the servers on both sides read each other's messages and discard them.
//! Connections stay open and senders see no error, as in a network that drops packets.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use crate::limits::TICK_MS;
use crate::protocol::Fault;
use crate::raft::types::ServerId;

/// How often a delayed thread checks whether the fault has been lifted.
const CHECK_INTERVAL: Duration = Duration::from_millis(10);

/// The faults injected into this server.
#[derive(Debug, Default)]
pub struct Faults {
    /// Lets a healthy server skip the lock.
    is_active: AtomicBool,
    settings: Mutex<Settings>,
    is_stopping: AtomicBool,
}

#[derive(Debug, Default, PartialEq, Eq)]
struct Settings {
    /// Peers on the other side of a partition.
    cut_off: BTreeSet<u32>,
    drop_percent: u64,
    disk_delay_ms: u64,
}

/// The faults that hold on one server.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FaultState {
    /// The peers whose messages this server discards.
    pub cut_off: BTreeSet<u32>,
    pub drop_percent: u64,
    /// Added to each incoming message.
    pub delay_ms: u64,
    /// Added to each disk write.
    pub disk_ms: u64,
    /// How many times longer a tick takes. 1 is normal speed.
    pub slow_factor: u64,
    pub is_paused: bool,
}

#[allow(dead_code)]
impl Faults {
    /// The faults that hold.
    pub fn state(&self) -> FaultState {
        let settings = self.settings.lock();
        FaultState {
            cut_off: settings.cut_off.clone(),
            drop_percent: settings.drop_percent,
            delay_ms: 0,
            disk_ms: settings.disk_delay_ms,
            slow_factor: 1,
            is_paused: false,
        }
    }

    /// How long an incoming message is held before the server gets it.
    pub fn message_delay(&self) -> Duration {
        Duration::from_millis(self.state().delay_ms)
    }

    /// The real time between two ticks.
    pub fn tick_length(&self) -> Duration {
        Duration::from_millis(TICK_MS * self.state().slow_factor)
    }

    /// Whether to discard a message that has arrived from `peer`.
    pub fn drops_message_from(&self, peer: ServerId) -> bool {
        if !self.is_active.load(Ordering::Relaxed) {
            return false;
        }
        let settings = self.settings.lock();
        settings.cut_off.contains(&peer.0) || fastrand::u64(..100) < settings.drop_percent
    }

    /// Sleeps for the injected disk latency, or until the fault is lifted.
    pub fn delay_disk_write(&self) {
        let start = Instant::now();
        while self.is_active.load(Ordering::Relaxed)
            && start.elapsed() < Duration::from_millis(self.settings.lock().disk_delay_ms)
        {
            thread::sleep(CHECK_INTERVAL);
        }
    }

    /// Sleeps for `ms` milliseconds, or until the server is stopping.
    pub fn pause(&self, ms: u64) {
        let start = Instant::now();
        while start.elapsed() < Duration::from_millis(ms)
            && !self.is_stopping.load(Ordering::Relaxed)
        {
            thread::sleep(CHECK_INTERVAL);
        }
    }

    /// Lifts all faults, because a graceful shutdown needs the disk and the peers.
    pub fn stop(&self) {
        self.is_stopping.store(true, Ordering::Relaxed);
        self.is_active.store(false, Ordering::Relaxed);
    }

    /// Applies a fault to server `id`, whose peers are `peers`.
    pub fn inject(&self, fault: &Fault, id: ServerId, peers: &[ServerId]) {
        let mut settings = self.settings.lock();
        match fault {
            Fault::Partition { groups } => {
                // Servers that are in no group form one more group.
                let group_of = |id: u32| groups.iter().position(|group| group.contains(&id));
                let peers = peers.iter().map(|peer| peer.0);
                settings.cut_off = peers.filter(|peer| group_of(*peer) != group_of(id.0)).collect();
            }
            Fault::Disk { ms } => settings.disk_delay_ms = *ms,
            Fault::Drop { percent } => settings.drop_percent = *percent,
            Fault::Heal => *settings = Settings::default(),
            Fault::Pause { .. } => {} // leaves no state behind
        }
        self.is_active.store(*settings != Settings::default(), Ordering::Relaxed);
    }

    /// The active faults, as the predicate of a sentence; `None` if there are none.
    pub fn describe(&self) -> Option<String> {
        let Settings { cut_off, drop_percent, disk_delay_ms } = &*self.settings.lock();
        let mut parts = Vec::new();
        if !cut_off.is_empty() {
            let ids: Vec<String> = cut_off.iter().map(u32::to_string).collect();
            parts.push(format!("does not hear {}", ids.join(", ")));
        }
        if *drop_percent > 0 {
            parts.push(format!("loses {drop_percent} % of the messages from its peers"));
        }
        if *disk_delay_ms > 0 {
            parts.push(format!("takes {disk_delay_ms} ms longer for each write to its disk"));
        }
        (!parts.is_empty()).then(|| parts.join(", "))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FIVE: [ServerId; 5] = [ServerId(1), ServerId(2), ServerId(3), ServerId(4), ServerId(5)];

    /// The servers whose messages server `id` drops.
    fn cut_off(groups: &[&[u32]], id: u32) -> Vec<u32> {
        let groups = groups.iter().map(|group| group.iter().copied().collect()).collect();
        let faults = Faults::default();
        faults.inject(&Fault::Partition { groups }, ServerId(id), &FIVE);
        (1..=5).filter(|peer| faults.drops_message_from(ServerId(*peer))).collect()
    }

    #[test]
    fn a_partition_is_symmetric() {
        let groups: [&[u32]; 2] = [&[1, 2], &[3, 4, 5]];
        assert_eq!(cut_off(&groups, 1), [3, 4, 5]);
        assert_eq!(cut_off(&groups, 4), [1, 2]);
    }

    #[test]
    fn servers_in_no_group_stay_connected_to_each_other() {
        assert_eq!(cut_off(&[&[3]], 3), [1, 2, 4, 5]);
        assert_eq!(cut_off(&[&[3]], 1), [3]);
    }

    #[test]
    fn messages_are_dropped_at_the_requested_rate_until_healed() {
        let faults = Faults::default();
        faults.inject(&Fault::Drop { percent: 30 }, ServerId(1), &FIVE);
        let is_dropped = |_: &u32| faults.drops_message_from(ServerId(2));
        let dropped = (0..10_000).filter(is_dropped).count();
        assert!((2_500..3_500).contains(&dropped), "{dropped} of 10000");
        faults.inject(&Fault::Heal, ServerId(1), &FIVE);
        assert_eq!((0..1000).filter(is_dropped).count(), 0);
    }
}
