//! What is shown of a message that is not for the Raft core.

use super::MessageSummary;
use crate::server::gateway::message::PeerMessage;

impl MessageSummary {
    /// Summarizes a forwarded write or a ReadIndex message. Other messages are not shown.
    pub(crate) fn of_gateway(message: &PeerMessage) -> Option<MessageSummary> {
        let refusal =
            |kind| MessageSummary { is_refusal: true, ..Self::new(kind, "refused".into()) };
        Some(match message {
            PeerMessage::Forward { commands, .. } => {
                let text = format!("writes={}", commands.len());
                MessageSummary { entries: commands.len(), ..Self::new("Forward", text) }
            }
            PeerMessage::ForwardRefused { .. } => refusal("ForwardReply"),
            PeerMessage::ReadIndexRequest { .. } => Self::new("ReadIndex", String::new()),
            PeerMessage::ReadIndexReply { read_index, .. } => {
                Self::new("ReadIndexReply", format!("index={read_index}"))
            }
            PeerMessage::ReadRefused { .. } => refusal("ReadIndexReply"),
            PeerMessage::StateHash { .. }
            | PeerMessage::Space(_)
            | PeerMessage::Budget(_)
            | PeerMessage::TermStart(_)
            | PeerMessage::LogTime { .. }
            | PeerMessage::TimeCorrection { .. } => return None,
        })
    }
}
