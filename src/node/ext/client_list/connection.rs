//! What CLIENT LIST shows of a [`Connection`].

use std::time::Instant;

use crate::node::client::connection::{Connection, Phase};
use crate::node::client::output::OutputBuffer;
use crate::protocol::commands::CommandId;
use crate::protocol::{ClientKind, SessionReport};

/// The state of a connection at one moment.
pub struct ConnectionReport {
    pub session: SessionReport,
    pub kind: ClientKind,
    pub role_flags: [(bool, char); 2],
    pub channels: usize,
    pub patterns: usize,
    pub shard_channels: usize,
    /// The command and the arrival of the last request.
    pub last_request: Option<(Option<CommandId>, Instant)>,
    /// A blocking command, a WAIT or a WAITINDEX is waiting.
    pub is_blocked: bool,
    /// The connection closes once its replies are sent.
    pub is_closing: bool,
    /// The server would read more requests.
    pub is_reading: bool,
    pub output: OutputBuffer,
    /// All memory that it holds beyond its fixed cost, including values that others may share.
    pub held_bytes: usize,
}

impl Connection {
    pub fn client_kind(&self) -> ClientKind {
        let is_subscriber = self.ext.feed.is_some()
            || self.session.subscription_counts() != (0, 0)
            || self.session.shard_subscription_count() > 0;
        if is_subscriber { ClientKind::Subscriber } else { ClientKind::Normal }
    }

    /// `None` if the connection has been closed.
    pub fn client_report(&self) -> Option<ConnectionReport> {
        let awaited = self.replies.awaited_command();
        let (channels, patterns) = self.session.subscription_counts();
        let shard_channels = self.session.shard_subscription_count();
        (!self.is_closed()).then(|| ConnectionReport {
            session: self.session.report(),
            kind: self.client_kind(),
            role_flags: self.role_flags(),
            channels,
            patterns,
            shard_channels,
            last_request: self.replies.meter.last(),
            is_blocked: awaited.is_some_and(CommandId::waits) || self.is_blocked_on_keys(),
            is_closing: self.phase != Phase::Open && !self.outlives_input(),
            is_reading: !self.is_waiting,
            output: self.replies.output.size(),
            held_bytes: self.held_bytes() + self.replies.shared_bytes(),
        })
    }
}
