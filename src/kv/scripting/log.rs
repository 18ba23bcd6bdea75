//! The messages of `redis.log`, and the scripts that have reached a limit. The state machine only
//! collects them, for its driver to write.

use std::hash::{Hash, Hasher};

use crate::kv::commands::excerpt;
use crate::kv::execution::Exceeded;
use crate::kv::read_keys::ScriptReads;
use crate::kv::request::{ScriptCall, ScriptSource, digest_to_hex};
use crate::kv::users::Users;

/// Maximum length of a message of `redis.log`. The rest is cut off.
const SCRIPT_LOG_LINE_BYTES_MAX: usize = 1024;

/// Maximum number of such messages, and of stopped scripts, that are kept from a batch of entries.
const SCRIPT_LOG_LINES_MAX: usize = 32;

/// The limit that a script has reached.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StopReason {
    Time,
    Memory,
    Reply,
}

impl StopReason {
    pub(crate) const ALL: [StopReason; 3] =
        [StopReason::Time, StopReason::Memory, StopReason::Reply];

    pub(crate) fn name(self) -> &'static str {
        ["time", "memory", "reply"][self as usize]
    }
}

#[derive(Clone, Debug)]
pub(crate) struct StoppedScript {
    pub(crate) reason: StopReason,
    /// In hexadecimal, or the name of a function.
    pub(crate) digest: String,
    /// Escaped.
    pub(crate) user: String,
}

/// It is not part of the state, so all values compare and hash as equal.
#[derive(Clone, Debug, Default)]
pub(crate) struct ScriptLog {
    /// Escaped, each with its level from 0 for debug to 3 for warning.
    pub(crate) messages: Vec<(u8, String)>,
    /// The first stopped scripts, and the number of all for each [`StopReason`].
    pub(crate) stopped: Vec<StoppedScript>,
    pub(crate) stop_counts: [u64; StopReason::ALL.len()],
    /// Present while the scripts run for a tracking client.
    pub(in crate::kv) reads: Option<ScriptReads>,
}

impl ScriptLog {
    /// Escapes a message and adds it, unless there are too many.
    pub(super) fn push(&mut self, level: u8, message: &[u8]) {
        if self.messages.len() < SCRIPT_LOG_LINES_MAX {
            let message = &message[..message.len().min(SCRIPT_LOG_LINE_BYTES_MAX)];
            self.messages.push((level, message.escape_ascii().to_string()));
        }
    }

    /// Records that a script of the user with this revision was undone.
    pub(super) fn note_stop(
        &mut self,
        exceeded: Exceeded,
        call: &ScriptCall,
        users: &Users,
        revision: u64,
    ) {
        let reason = match exceeded {
            Exceeded::Work | Exceeded::ScriptSteps => StopReason::Time,
            Exceeded::ReplyBytes => StopReason::Reply,
            // The script has run to its end, and a full store has an alert of its own.
            Exceeded::Space(_) => return,
            _ => StopReason::Memory,
        };
        self.stop_counts[reason as usize] += 1;
        if self.stopped.len() < SCRIPT_LOG_LINES_MAX {
            let user = users.name_of_author(revision).escape_ascii().to_string();
            let digest = match &call.source {
                ScriptSource::Function(name) => excerpt(name),
                _ => digest_to_hex(&call.digest),
            };
            self.stopped.push(StoppedScript { reason, digest, user });
        }
    }
}

impl PartialEq for ScriptLog {
    fn eq(&self, _: &ScriptLog) -> bool {
        true
    }
}

impl Eq for ScriptLog {}

impl Hash for ScriptLog {
    fn hash<H: Hasher>(&self, _: &mut H) {}
}
