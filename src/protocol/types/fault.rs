//! The faults that the FAULT command injects.

use std::collections::BTreeSet;
use std::fmt;

use serde::{Deserialize, Serialize};

use crate::config::limits::{FAULT_MS_MAX, SLOW_FACTOR_MAX};
use crate::config::naming::list;

/// A fault that is injected on purpose, to demonstrate its consequences.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Fault {
    /// PARTITION: servers in different groups cannot communicate. Unlisted servers form one more
    /// group.
    Partition {
        /// Disjoint sets of server ids.
        groups: Vec<BTreeSet<u32>>,
    },
    /// HEAL: ends all faults but slow motion, and resumes and restarts servers.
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
                let groups = groups.iter().map(|group| list(group, ","));
                write!(out, "PARTITION {}", list(groups, " | "))
            }
            Fault::Heal => write!(out, "HEAL"),
            Fault::Pause { ms } => write!(out, "PAUSE {ms}"),
            Fault::Disk { ms } => write!(out, "DISK {ms}"),
            Fault::Drop { percent } => write!(out, "DROP {percent}"),
        }
    }
}

/// Anything that FAULT can do. Servers send it to each other, so add variants at the end.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum FaultAction {
    /// PARTITION, HEAL, PAUSE with a duration, DISK or DROP.
    Basic(Fault),
    /// CUT: two servers cannot communicate, in addition to earlier cuts.
    Cut {
        /// The two servers.
        link: [u32; 2],
    },
    /// CONNECT: two servers can communicate again.
    Connect {
        /// The two servers.
        link: [u32; 2],
    },
    /// ISOLATE: cuts all links of a server.
    Isolate {
        /// The server.
        server: u32,
    },
    /// RECONNECT: restores all links of a server.
    Reconnect {
        /// The server.
        server: u32,
    },
    /// DELAY: incoming peer messages arrive later.
    Delay {
        /// The added latency, in milliseconds.
        ms: u64,
    },
    /// PAUSE without a duration: the server stalls until RESUME or HEAL.
    Pause,
    /// RESUME: ends a pause.
    Resume,
    /// CRASH: the server loses its memory and its connections, and stays down.
    Crash {
        /// The time until it restarts, in milliseconds; `None` to wait for RESTART or HEAL.
        ms: Option<u64>,
    },
    /// RESTART: a crashed server recovers from its disk.
    Restart,
    /// SLOW: slow motion.
    Slow {
        /// How many times longer a tick takes. 1 is normal speed.
        factor: u64,
    },
}

/// The servers on which a [`FaultAction`] is applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FaultScope {
    /// All of them.
    Cluster,
    /// The one that has received the command.
    Here,
    /// The one with this id, or in this place.
    Server(u32),
}

impl FaultAction {
    /// Whether the action applies to all servers unless the command says otherwise.
    pub fn is_cluster_wide(&self) -> bool {
        use FaultAction::{Basic, Connect, Cut, Isolate, Reconnect, Slow};
        match self {
            Basic(fault) => fault.is_cluster_wide(),
            Cut { .. } | Connect { .. } | Isolate { .. } | Reconnect { .. } | Slow { .. } => true,
            _ => false,
        }
    }

    /// Whether the parser would have accepted its numbers.
    pub(crate) fn is_within_limits(&self) -> bool {
        match *self {
            FaultAction::Basic(Fault::Pause { ms } | Fault::Disk { ms })
            | FaultAction::Delay { ms }
            | FaultAction::Crash { ms: Some(ms) } => ms <= FAULT_MS_MAX,
            FaultAction::Basic(Fault::Drop { percent }) => percent <= 100,
            FaultAction::Slow { factor } => (1..=SLOW_FACTOR_MAX).contains(&factor),
            _ => true,
        }
    }
}

/// Formats the action in the syntax of the FAULT command.
impl fmt::Display for FaultAction {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            FaultAction::Basic(fault) => write!(out, "{fault}"),
            FaultAction::Cut { link: [a, b] } => write!(out, "CUT {a} {b}"),
            FaultAction::Connect { link: [a, b] } => write!(out, "CONNECT {a} {b}"),
            FaultAction::Isolate { server } => write!(out, "ISOLATE {server}"),
            FaultAction::Reconnect { server } => write!(out, "RECONNECT {server}"),
            FaultAction::Delay { ms } => write!(out, "DELAY {ms}"),
            FaultAction::Pause => write!(out, "PAUSE"),
            FaultAction::Resume => write!(out, "RESUME"),
            FaultAction::Crash { ms: None } => write!(out, "CRASH"),
            FaultAction::Crash { ms: Some(ms) } => write!(out, "CRASH FOR {ms}"),
            FaultAction::Restart => write!(out, "RESTART"),
            FaultAction::Slow { factor } => write!(out, "SLOW {factor}"),
        }
    }
}
