//! Restores cut links and slow motion on a server that was killed and started again.
//!
//! Those faults belong to the cluster, so the peers still have them. The server asks each peer
//! once, before it reads that peer's first message.

use std::collections::BTreeSet;

use super::{FaultState, Faults};
use crate::config::limits::SLOW_FACTOR_MAX;
use crate::protocol::{Fault, FaultAction};
use crate::raft::types::ServerId;

/// What is left to learn. A FAULT that has arrived since the start is newer than any answer.
#[derive(Debug, Default)]
pub(super) struct Recall {
    asked: BTreeSet<ServerId>,
    knows_links: bool,
    knows_speed: bool,
}

impl Recall {
    /// For a server that has missed no FAULT.
    pub(super) fn complete() -> Recall {
        Recall { knows_links: true, knows_speed: true, ..Recall::default() }
    }

    pub(super) fn observe(&mut self, action: &FaultAction) {
        use FaultAction::{Basic, Slow};
        self.knows_links |= matches!(action, Basic(Fault::Partition { .. } | Fault::Heal));
        self.knows_speed |= matches!(action, Slow { .. });
    }
}

impl Faults {
    /// Whether to ask `peer` for its faults. True at most once for each peer.
    pub fn begin_recall(&self, peer: ServerId) -> bool {
        let recall = &mut self.inner.lock().recall;
        !(recall.knows_links && recall.knows_speed) && recall.asked.insert(peer)
    }

    /// The answer to server `peer`: the slow factor, and whether the link to it is cut.
    pub fn answer_recall(&self, peer: ServerId) -> String {
        let FaultState { slow_factor, cut_off, .. } = self.state();
        format!("{slow_factor} {}", cut_off.contains(&peer.0))
    }

    /// Adopts what `peer` has answered.
    pub fn finish_recall(&self, peer: ServerId, answer: &str) {
        let mut words = answer.split(' ');
        let factor = words.next().and_then(|word| word.parse().ok());
        let factor = factor.filter(|factor| (2..=SLOW_FACTOR_MAX).contains(factor));
        let is_cut = words.next() == Some("true");
        self.change(|inner| {
            if let Some(factor) = factor.filter(|_| !inner.recall.knows_speed && !inner.is_stopping)
            {
                inner.state.slow_factor = factor;
            }
            if is_cut && !inner.recall.knows_links && !inner.is_stopping {
                inner.state.cut_off.insert(peer.0);
            }
        });
    }
}
