//! What CLIENT LIST shows of a [`Connection`].

use std::time::Instant;

use crate::node::client::connection::Connection;
use crate::node::client::output::OutputBuffer;
use crate::protocol::commands::CommandId;
use crate::protocol::{ClientKind, SessionReport};

/// The state of a connection at one moment.
pub struct ConnectionReport {
    pub session: SessionReport,
    pub kind: ClientKind,
    pub is_monitor: bool,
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

impl ConnectionReport {
    /// `None` if the connection has been closed.
    pub fn of(connection: &mut Connection) -> Option<ConnectionReport> {
        let is_monitor = connection.with_monitoring(|it, _| it.is_monitor());
        let session = connection.session();
        let replies = connection.replies();
        let awaited = replies.awaited_command();
        let (channels, patterns) = session.subscription_counts();
        let shard_channels = session.shard_subscription_count();
        let is_subscriber = connection.has_feed() || channels + patterns + shard_channels > 0;
        (!connection.is_closed()).then(|| ConnectionReport {
            session: session.report(),
            kind: if is_subscriber { ClientKind::Subscriber } else { ClientKind::Normal },
            is_monitor,
            channels,
            patterns,
            shard_channels,
            last_request: replies.meter.last(),
            is_blocked: awaited.is_some_and(CommandId::waits) || connection.is_blocked_on_keys(),
            is_closing: !connection.is_open() && !connection.outlives_input(),
            is_reading: !connection.is_waiting(),
            output: replies.output.size(),
            held_bytes: connection.held_bytes() + replies.shared_bytes(),
        })
    }
}
