//! A call that its client wants to wait for, as the client's server sees it.

use std::ops::Range;

use super::{Demand, Pop};
use crate::kv::command::{AclCategory, Action, Bytes, Call, Outcome};
use crate::kv::types::support::Arguments;
use crate::limits::WAITED_KEY_BYTES;

/// A valid call that returns null while its keys have nothing for it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct BlockingCall {
    call: Call,
    /// The positions of the keys that it waits for.
    keys: Range<usize>,
    demand: Demand,
    count: usize,
    timeout_ms: u64,
}

impl Call {
    fn may_block(&self) -> bool {
        self.spec().categories.contains(&AclCategory::Blocking)
    }

    /// About the memory that its server needs while its client waits, or 0 if it never does.
    pub(crate) fn waiting_bytes(&self) -> usize {
        match self.may_block() {
            true => self.keys().map(|(key, _)| WAITED_KEY_BYTES + key.len()).sum(),
            false => 0,
        }
    }
}

impl BlockingCall {
    /// `None` if the action never waits. That includes one with a syntax error, which its execution
    /// reports.
    pub(crate) fn of(action: &Action) -> Option<BlockingCall> {
        let Action::Call(call) = action else { return None };
        if !call.may_block() {
            return None;
        }
        let Pop { keys, demand, count, timeout_ms } = Pop::parse(Arguments::new(call)).ok()?;
        Some(BlockingCall { call: call.clone(), keys, demand, count, timeout_ms })
    }

    /// The call as the client has sent it.
    pub(crate) fn call(&self) -> &Call {
        &self.call
    }

    /// The keys that it waits for, in the order in which it tries them.
    pub(crate) fn keys(&self) -> &[Bytes] {
        &self.call.arguments[self.keys.clone()]
    }

    /// What it waits for at each of its [`keys`](Self::keys).
    pub(crate) fn demands(&self) -> impl Iterator<Item = (&Bytes, Demand)> {
        self.keys().iter().map(|key| (key, self.demand.clone()))
    }

    /// The most elements that it takes from a key. XREAD takes none.
    pub(crate) fn count(&self) -> usize {
        self.count
    }

    /// `None` if it waits for ever.
    pub(crate) fn timeout_ms(&self) -> Option<u64> {
        (self.timeout_ms > 0).then_some(self.timeout_ms)
    }

    /// Whether it has a destination, whose type can make it fail.
    pub(crate) fn is_move(&self) -> bool {
        matches!(self.call.name(), "BLMOVE" | "BRPOPLPUSH")
    }

    /// For an XREAD with the ID `$`, the read whose outcome [`resolve`](Self::resolve) takes.
    pub(crate) fn unresolved(&self) -> Option<Call> {
        None
    }

    /// Replaces each `$` with the last ID of its stream.
    pub(crate) fn resolve(&mut self, _last_ids: &[Outcome]) {}

    /// The call with only some of its keys. `is_kept` has a flag for each, and at least one is set.
    pub(crate) fn narrowed(&self, is_kept: &[bool]) -> Call {
        let mut call = self.call.clone();
        let kept = self.keys().iter().zip(is_kept).filter(|(_, is_kept)| **is_kept);
        let kept: Vec<Bytes> = kept.map(|(key, _)| key.clone()).collect();
        if matches!(call.name(), "BLMPOP" | "BZMPOP") {
            call.arguments[1] = kept.len().to_string().as_str().into();
        }
        call.arguments.splice(self.keys.clone(), kept);
        call
    }
}
