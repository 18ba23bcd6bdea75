//! What an empty server does after a round, and how it explains a wait.

use std::fmt;

use super::{FoundingRecord, Initialized};
use crate::config::naming::list;
use crate::kv::roster::Addresses;
use crate::raft::types::ServerId;

/// The result of a round.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Decision {
    /// Create the directory as the first server of this place, with the record's members as the
    /// initial membership and the token as its id. The record must be durable no later than that.
    Found(FoundingRecord),
    /// Create the directory as `server` of `cluster`, with no membership and the token as its id.
    Join { cluster: String, server: ServerId, addresses: Addresses },
    /// The next round requests admission from the leader alone. `progress` is what the leader last
    /// said it was waiting for.
    Ask { leader: ServerId, progress: Option<String> },
    /// This token can never get an id again. Store a new one, and start over.
    NewToken,
    /// Start another round after a pause.
    Wait(Wait),
    /// Stop: these places are `empty`, and the servers that are `running` can never elect a leader.
    MajorityLost { empty: Vec<u32>, running: Vec<ServerId> },
}

/// Why an empty server can neither found nor join yet. `Display` escapes what peers have sent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Wait {
    /// These places do not answer, and may have history.
    Unreachable(Vec<u32>),
    /// What answers at this place's address is not that place of this cluster.
    Refused {
        place: u32,
        reason: String,
    },
    /// All places are empty, and this server may not found a cluster.
    NoCluster,
    /// This place's file lists other places.
    OtherFile {
        place: u32,
        places: Vec<u32>,
    },
    /// This place is empty and may not found a cluster.
    OnlyJoins(u32),
    /// All places are empty, but a member outside the file may not have dialled yet.
    Listening,
    /// All places are empty, but this server has dialled us, so it has history.
    Dialled(ServerId),
    /// These places have not seen the same tokens yet.
    Agreement(Vec<u32>),
    /// The cluster exists and has no leader. These places do not answer.
    Leader(Vec<u32>),
    /// No server that answers can be elected, but one in a `silent` place might be.
    MajorityInDoubt {
        empty: Vec<u32>,
        silent: Vec<u32>,
    },
    /// Two servers have different histories, because one was restored from a backup.
    TwoClusters([(ServerId, String); 2]),
    NotAdmitted {
        leader: ServerId,
        reason: String,
    },
    /// This server is damaged, and the others have no leader. No server runs in these places.
    MajorityOfOthers(Vec<u32>),
}

impl Wait {
    /// `None` if all `servers` belong to the same cluster.
    pub(super) fn two_clusters<'a>(
        mut servers: impl Iterator<Item = &'a Initialized>,
    ) -> Option<Wait> {
        let one = servers.next()?;
        let other = servers.find(|other| other.cluster != one.cluster)?;
        Some(Wait::TwoClusters([one, other].map(|it| (it.server, it.cluster.clone()))))
    }
}

/// Completes "waiting …".
impl fmt::Display for Wait {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = match self {
            Wait::Unreachable(silent) => format!("for an answer from {}", places(silent)),
            Wait::Refused { place, reason } => {
                format!(
                    "for place {place}, whose address may be wrong or which refuses: {}",
                    escape(reason)
                )
            }
            Wait::NoCluster => {
                "for a cluster to join: all servers in the file are empty".to_owned()
            }
            Wait::OtherFile { place, places: theirs } => format!(
                "for the files to agree: that of place {place} lists {}. A new cluster needs the \
                 same [[server]] blocks everywhere",
                places(theirs)
            ),
            Wait::OnlyJoins(place) => format!(
                "for place {place}, which was started with --join. A new cluster needs \
                 --bootstrap on every server"
            ),
            Wait::Listening => "a moment before founding: all servers are empty".to_owned(),
            Wait::Dialled(server) => format!(
                "because {server} has data of this cluster and connects to this server. Add its \
                 [[server]] block to the file, or stop it for good to found a new cluster"
            ),
            Wait::Agreement(pending) => {
                format!("for {} to confirm that all servers are empty", places(pending))
            }
            Wait::Leader(silent) if silent.is_empty() => "for a leader to be elected".to_owned(),
            Wait::Leader(silent) => format!("for a leader; no answer from {}", places(silent)),
            Wait::MajorityInDoubt { empty, silent } if silent.is_empty() => {
                format!("to confirm that the majority is lost with the data of {}", places(empty))
            }
            Wait::MajorityInDoubt { empty, silent } => format!(
                "for {}: the data of {} is gone, and the servers that answer cannot elect a \
                 leader. If that does not change, restore the cluster from a backup",
                places(silent),
                places(empty)
            ),
            Wait::TwoClusters([(one, ours), (other, theirs)]) => format!(
                "because {one} belongs to the cluster {} and {other} to {}. Stop the servers that \
                 were not restored",
                escape(ours),
                escape(theirs)
            ),
            Wait::MajorityOfOthers(lacking) => {
                let which = match lacking.is_empty() {
                    true => "they have no leader".to_owned(),
                    false => format!("no server with intact data answers in {}", places(lacking)),
                };
                format!(
                    "for the others to have a majority without this damaged server: {which}. Its \
                     files stay where they are. If the majority does not return, see \"A lost \
                     majority\" in the manual"
                )
            }
            Wait::NotAdmitted { leader, reason } => {
                format!("for admission by the leader {leader}: {}", escape(reason))
            }
        };
        out.write_str(&text)
    }
}

fn places(places: &[u32]) -> String {
    format!("{} {}", if places.len() == 1 { "place" } else { "places" }, list(places, ", "))
}

/// Keeps a peer's text on one line.
pub(crate) fn escape(text: &str) -> String {
    let escape = |it: char| if it.is_control() { it.escape_debug().to_string() } else { it.into() };
    text.chars().map(escape).collect()
}
