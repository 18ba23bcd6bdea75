//! The faults that hold on one server, and how each FAULT changes them.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::config::naming::list;
use crate::protocol::{Fault, FaultAction};
use crate::raft::types::ServerId;

/// The faults that hold on one server. Peers exchange it, so its fields must keep their order.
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

impl Default for FaultState {
    fn default() -> FaultState {
        FaultState {
            cut_off: BTreeSet::new(),
            drop_percent: 0,
            delay_ms: 0,
            disk_ms: 0,
            slow_factor: 1,
            is_paused: false,
        }
    }
}

impl FaultState {
    /// Applies an action to server `id`, whose peers are `peers`.
    pub(super) fn apply(&mut self, action: &FaultAction, id: u32, peers: &[ServerId]) {
        let peers = peers.iter().map(|peer| peer.0);
        let other_end = |[a, b]: [u32; 2]| (a == id).then_some(b).or((b == id).then_some(a));
        match *action {
            FaultAction::Basic(Fault::Partition { ref groups }) => {
                // Servers that are in no group form one more group.
                let group_of = |id: u32| groups.iter().position(|group| group.contains(&id));
                self.cut_off = peers.filter(|peer| group_of(*peer) != group_of(id)).collect();
            }
            FaultAction::Cut { link } => self.cut_off.extend(other_end(link)),
            FaultAction::Connect { link } => self.cut_off.retain(|it| Some(*it) != other_end(link)),
            FaultAction::Isolate { server } if server == id => self.cut_off.extend(peers),
            FaultAction::Isolate { server } => self.cut_off.extend([server]),
            FaultAction::Reconnect { server } if server == id => self.cut_off.clear(),
            FaultAction::Reconnect { server } => self.cut_off.retain(|it| *it != server),
            FaultAction::Basic(Fault::Drop { percent }) => self.drop_percent = percent,
            FaultAction::Delay { ms } => self.delay_ms = ms,
            FaultAction::Basic(Fault::Disk { ms }) => self.disk_ms = ms,
            FaultAction::Slow { factor } => self.slow_factor = factor,
            FaultAction::Basic(Fault::Pause { .. }) | FaultAction::Pause => self.is_paused = true,
            FaultAction::Resume => self.is_paused = false,
            FaultAction::Basic(Fault::Heal) => {
                *self = FaultState { slow_factor: self.slow_factor, ..FaultState::default() };
            }
            FaultAction::Crash { .. } | FaultAction::Restart => {} // they concern the process
        }
    }

    pub(super) fn predicates(&self) -> Vec<String> {
        let FaultState { cut_off, drop_percent, delay_ms, disk_ms, slow_factor, is_paused } = self;
        let all = [
            (*is_paused, "is paused".to_owned()),
            (!cut_off.is_empty(), format!("does not hear {}", list(cut_off, ", "))),
            (*drop_percent > 0, format!("loses {drop_percent} % of the messages from its peers")),
            (*delay_ms > 0, format!("receives each message {delay_ms} ms late")),
            (*disk_ms > 0, format!("takes {disk_ms} ms longer for each write to its disk")),
            (*slow_factor > 1, format!("runs {slow_factor} times slower")),
        ];
        all.into_iter().filter_map(|(holds, text)| holds.then_some(text)).collect()
    }
}
