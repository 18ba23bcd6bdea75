//! What two servers with the same cluster id learn about each other's logs, even if one refuses the
//! other.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::error::Refusal;
use crate::raft::types::{EntryId, ServerId};

/// How far a server's log has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum LogState {
    /// It is as `init` or `restore` left it.
    Empty,
    /// A leader has been elected.
    Started,
    /// It holds a client's write or a membership change, or has been compacted.
    Used,
}

/// What a server reports to one peer about its place in the cluster, since protocol version 7.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Standing {
    /// The sender's log.
    pub log: LogState,
    /// A committed entry at which the receiver is not a member.
    pub removed_at: Option<EntryId>,
    /// The latest membership in the sender's log.
    pub voters: BTreeSet<ServerId>,
    /// Whether the sender is an initial member that was not restored from a backup.
    pub began_empty: bool,
}

/// How a handshake with a server of the same cluster id has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Verdict {
    /// This server dialled, and each side has accepted the other.
    Connected,
    /// This server has accepted the dialler, which may still refuse it.
    Welcomed,
    /// The identities agree, but the acceptor does not know the dialler as a member.
    NotListed,
    /// The two data directories cannot be part of one cluster.
    Conflict,
}

impl Verdict {
    /// `None` if the refusal concerns another cluster, or does not identify a peer.
    pub(super) fn of(refusal: &Refusal, theirs: Option<&Standing>) -> Option<Verdict> {
        match refusal {
            // A server made with `--join` cannot begin a log, and this one reports none.
            Refusal::Founder(_) if theirs.is_none() => None,
            Refusal::Unknown { .. } => Some(Verdict::NotListed),
            Refusal::Origin { .. }
            | Refusal::Membership { .. }
            | Refusal::Founder(_)
            | Refusal::History(_) => Some(Verdict::Conflict),
            Refusal::Version { .. }
            | Refusal::Cluster { .. }
            | Refusal::Server { .. }
            | Refusal::Secret
            | Refusal::Itself(_)
            | Refusal::Twice { .. } => None,
        }
    }

    /// The verdict of a peer older than version 7, whose refusal is only text. It agrees with
    /// [`Verdict::of`] for a peer without a standing.
    pub(super) fn of_text(refusal: &str) -> Option<Verdict> {
        const CONFLICTS: [&str; 5] = [
            "do not begin with the same data",
            "would count different majorities",
            "comes with another data directory",
            "comes with incarnation",
            "comes twice with incarnation",
        ];
        CONFLICTS.iter().any(|words| refusal.contains(words)).then_some(Verdict::Conflict)
    }
}

/// What precedes the text of a refusal that has a verdict.
#[derive(Serialize, Deserialize)]
pub(super) struct RefusalReport {
    pub(super) server: ServerId,
    pub(super) verdict: Verdict,
    pub(super) standing: Standing,
}
