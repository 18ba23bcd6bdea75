//! A session on the Sentinel port, where the server answers as a Redis Sentinel and nothing else.
//!
//! Some clients accept a Sentinel only if it says that it is one, and then send it no data. Such a
//! session is never ordinary, so each of its commands is checked against the list below. Nothing
//! that it does goes through the log: its subscriptions receive only the events of Sentinel.

use super::Session;
use crate::kv::commands::{Flag, Subcommand};
use crate::protocol::commands::CommandId;
use crate::protocol::types::InvalidRequest;

/// What HELLO reports the server to be.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Mode {
    Standalone,
    Cluster,
    Sentinel,
}

impl Mode {
    pub(super) fn name(self) -> &'static str {
        match self {
            Mode::Standalone => "standalone",
            Mode::Cluster => "cluster",
            Mode::Sentinel => "sentinel",
        }
    }
}

impl Session {
    /// Makes a new session one of the Sentinel port.
    pub(crate) fn act_as_sentinel(&mut self) {
        self.mode = Mode::Sentinel;
    }

    pub(crate) fn is_sentinel(&self) -> bool {
        self.mode == Mode::Sentinel
    }
}

/// Refuses a command or subcommand that this port does not have. The error starts like any
/// unknown command's error, which clients test for.
pub(super) fn check_command(id: CommandId) -> Result<(), InvalidRequest> {
    if is_sentinel_command(id) {
        return Ok(());
    }
    Err(InvalidRequest::Other(format!(
        "unknown command '{}' on a Sentinel port; send it to the server's client address",
        id.name()
    )))
}

fn is_sentinel_command(id: CommandId) -> bool {
    let is_marked = |it: &Subcommand| it.flags.contains(Flag::OnSentinelPort);
    let has_all_subcommands = !id.spec().subcommands.iter().any(is_marked);
    id.has(Flag::OnSentinelPort) && (has_all_subcommands || id.part().is_none_or(is_marked))
}
