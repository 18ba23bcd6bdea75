//! The faults that the FAULT command injects.

use std::collections::BTreeSet;
use std::fmt;

/// A fault that is injected on purpose, to demonstrate its consequences.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Fault {
    /// PARTITION: servers in different groups cannot communicate. Unlisted servers form one more
    /// group.
    Partition {
        /// Disjoint sets of server ids.
        groups: Vec<BTreeSet<u32>>,
    },
    /// HEAL: ends all faults.
    Heal,
    /// PAUSE: the server stalls, as if its host were suspended.
    Pause {
        /// The duration, in milliseconds.
        ms: u64,
    },
    /// DISK: every disk write is delayed.
    Disk {
        /// The added delay, in milliseconds.
        ms: u64,
    },
    /// DROP: the server drops incoming peer messages.
    Drop {
        /// The drop rate.
        percent: u64,
    },
}

impl Fault {
    /// Whether the fault is forwarded to all servers.
    pub fn is_cluster_wide(&self) -> bool {
        matches!(self, Fault::Partition { .. } | Fault::Heal)
    }
}

/// Formats the fault in the syntax of the FAULT command.
impl fmt::Display for Fault {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Fault::Partition { groups } => {
                let list = |group: &BTreeSet<u32>| {
                    group.iter().map(u32::to_string).collect::<Vec<_>>().join(",")
                };
                let groups: Vec<String> = groups.iter().map(list).collect();
                write!(out, "PARTITION {}", groups.join(" | "))
            }
            Fault::Heal => write!(out, "HEAL"),
            Fault::Pause { ms } => write!(out, "PAUSE {ms}"),
            Fault::Disk { ms } => write!(out, "DISK {ms}"),
            Fault::Drop { percent } => write!(out, "DROP {percent}"),
        }
    }
}
