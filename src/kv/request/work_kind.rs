//! Groups the writes whose text does not tell how long they take.
//!
//! The time of a script or a ZUNIONSTORE depends on the stored data. The best available estimate is
//! the time of the last write of the same kind, and the gateway schedules by that.

use std::ops::BitOrAssign;

use super::{Action, Command, ScriptAction, ScriptSource};
use crate::kv::digest::{Fnv1a, mix};

/// A hash of the command's name or of the script. A transaction's kind combines those of its
/// commands, whatever their order and number. A collision only makes the estimate worse.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct WorkKind(u64);

impl WorkKind {
    /// The kind of a request whose time is bounded by its size.
    pub(crate) const NONE: WorkKind = WorkKind(0);

    pub(super) fn of(action: &Action) -> WorkKind {
        let name: &[u8] = match action {
            Action::Call(call) => call.name().as_bytes(),
            Action::Script(ScriptAction::Run(call)) => match &call.source {
                ScriptSource::Function(name) => name,
                _ => &call.digest,
            },
            Action::Script(_) => b"SCRIPT",
            Action::Command(Command::Copy { .. }) => b"COPY",
            Action::Command(_) | Action::Query(_) => b"a change to a string",
        };
        let mut hash = Fnv1a::new();
        hash.update(name);
        WorkKind(mix(hash.value()) | 1)
    }
}

impl BitOrAssign for WorkKind {
    fn bitor_assign(&mut self, other: WorkKind) {
        self.0 |= other.0;
    }
}
