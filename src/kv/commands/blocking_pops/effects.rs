//! What a write may do to the keys for which clients wait, as far as its arguments show.

use crate::kv::bytes::Bytes;
use crate::kv::commands::support::{Arguments, Flag, Run, index_range};
use crate::kv::commands::{list, stream};
use crate::kv::request::{Action, Command, Deadline, ScriptAction};

/// What a write removes from the elements that were added just before it.
pub(crate) enum Removal<'a> {
    /// Any of them, if there are more than this many.
    AllBut(usize),
    /// Those that are among these words.
    Named(&'a [Bytes]),
}

impl Action {
    /// The keys to which it may add, and words among which are the elements, if it shows them.
    pub(crate) fn additions(&self) -> (impl Iterator<Item = &Bytes>, &[Bytes]) {
        let mut call = None;
        let mut keys = &[][..];
        match self {
            Action::Call(it) if matches!(it.run(), Run::Grow(_)) => call = Some(it),
            Action::Command(Command::Rename { new_key, .. } | Command::Copy { new_key, .. }) => {
                keys = std::slice::from_ref(new_key);
            }
            Action::Script(ScriptAction::Run(script)) => keys = &script.keys,
            _ => {}
        }
        let words = call.and_then(|it| it.arguments().get(1..)).unwrap_or_default();
        (call.into_iter().flat_map(|it| it.keys().map(|(key, _)| key)).chain(keys), words)
    }

    /// `None` also for a deadline, a range of scores and a minimum id. Programs use those to remove
    /// old elements, often after each one that they add.
    pub(crate) fn removal(&self) -> Option<Removal<'_>> {
        let call = match self {
            Action::Call(call) => call,
            Action::Command(Command::Expire {
                deadline: Deadline::In(1..) | Deadline::At(_),
                ..
            })
            | Action::Command(Command::Persist { .. })
            | Action::Query(_)
            | Action::Script(_) => return None,
            Action::Command(_) => return Some(Removal::AllBut(0)),
        };
        let spec = call.spec();
        let mut arguments = Arguments::new(call.spec(), call.arguments());
        if spec.has(Flag::RemovesKeys) || spec.has(Flag::Pops) {
            return Some(Removal::AllBut(0));
        }
        arguments.word().ok()?;
        if spec.has(Flag::RemovesNamed) {
            return Some(Removal::Named(arguments.rest()));
        }
        let kept = if spec.has(Flag::TrimsStream) {
            stream::kept_by_trim(arguments, spec.has(Flag::AddsEntry))?
        } else if spec.has(Flag::TrimsList) {
            list::kept_by_trim(arguments.integer().ok()?, arguments.integer().ok()?)
        } else if spec.has(Flag::RemovesRanks) {
            let start = arguments.integer().ok()?;
            let stop = arguments.integer().ok()?;
            // A range that grows with the set leaves a fixed number, and any other may hit all.
            let len = usize::MAX / 2;
            let removed = index_range(start, stop, usize::MAX / 2).len();
            if removed > len / 2 { len - removed } else { 0 }
        } else {
            return None;
        };
        Some(Removal::AllBut(kept))
    }
}
