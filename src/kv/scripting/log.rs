//! The messages of `redis.log`. The state machine only collects them, for its driver to write.

use std::hash::{Hash, Hasher};
use std::mem;

/// Maximum length of a message of `redis.log`. The rest is cut off.
const SCRIPT_LOG_LINE_BYTES_MAX: usize = 1024;

/// Maximum number of such messages that are kept from one batch of entries.
const SCRIPT_LOG_LINES_MAX: usize = 32;

/// Messages with their levels, from 0 for debug to 3 for warning. They are not part of the state,
/// so all values compare and hash as equal.
#[derive(Clone, Debug, Default)]
pub(in crate::kv) struct ScriptLog(Vec<(u8, String)>);

impl ScriptLog {
    /// Escapes a message and adds it, unless there are too many.
    pub(super) fn push(&mut self, level: u8, message: &[u8]) {
        if self.0.len() < SCRIPT_LOG_LINES_MAX {
            let message = &message[..message.len().min(SCRIPT_LOG_LINE_BYTES_MAX)];
            self.0.push((level, message.escape_ascii().to_string()));
        }
    }

    pub(super) fn len(&self) -> usize {
        self.0.len()
    }

    pub(super) fn truncate(&mut self, len: usize) {
        self.0.truncate(len);
    }

    pub(in crate::kv) fn take(&mut self) -> Vec<(u8, String)> {
        mem::take(&mut self.0)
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
