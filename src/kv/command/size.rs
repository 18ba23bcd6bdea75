//! Size estimates, by which requests are admitted or refused before they execute.

use super::{
    Action, Bytes, Command, Condition, Operation, Proposal, Query, RangeLimit, ScriptAction,
    ScriptSource, Statement, Write,
};
use crate::limits::{
    SCAN_KEYS_MAX, SMALL_SCRIPT_ARGUMENT_BYTES_MAX, V1_KEY_BYTES_MAX, V1_REPLY_BYTES_MAX,
    V1_VALUE_BYTES_MAX,
};

/// Estimated fixed size of a command or query, excluding its keys and values.
const OVERHEAD_BYTES: usize = 64;

/// Estimated overhead of each item in a list: its handle and its length.
const ITEM_BYTES: usize = 40;

/// Estimated size of a value derived from an existing one. With the default limits a client can
/// have 128 such commands in flight.
const DERIVED_VALUE_BYTES: usize = 128 * 1024;

impl Write {
    /// The size charged against byte limits. It is at least the encoded length.
    pub fn bytes(&self) -> usize {
        match self {
            Write::Command(command) => OVERHEAD_BYTES + command.bytes(),
            Write::Transaction { watches, operations } => {
                let watched = watches.iter().map(|watch| OVERHEAD_BYTES + watch.key.len());
                let done = operations.iter().map(|operation| match operation {
                    Operation::Command(command) => command.bytes(),
                    Operation::Query(query) => query.bytes(),
                });
                OVERHEAD_BYTES + watched.sum::<usize>() + done.sum::<usize>()
            }
            Write::Once { client, command, .. } => OVERHEAD_BYTES + client.len() + command.bytes(),
        }
    }

    /// Whether the write may grow the store. One that cannot is accepted when space is short.
    pub fn needs_space(&self) -> bool {
        match self {
            Write::Command(command) | Write::Once { command, .. } => command.needs_space(),
            Write::Transaction { operations, .. } => operations.iter().any(|operation| {
                matches!(operation, Operation::Command(command) if command.needs_space())
            }),
        }
    }

    /// Estimates the memory that executing the write allocates, beyond the request itself.
    ///
    /// Without this charge, a client could pipeline `SETRANGE k 0 x` and `GET k` thousands of times
    /// on a 1 MiB value and never read the replies. Each pair is 21 bytes, but each SETRANGE
    /// allocates a new value that the reply to the GET keeps alive, while other clients wait.
    pub fn allocation_bytes(&self) -> usize {
        match self {
            Write::Command(command) | Write::Once { command, .. } => command.allocation_bytes(),
            Write::Transaction { operations, .. } => {
                let allocated = operations.iter().map(|operation| match operation {
                    Operation::Command(command) => command.allocation_bytes(),
                    Operation::Query(query) => query.reply_bytes_max(),
                });
                allocated.fold(0, usize::saturating_add)
            }
        }
    }
}

impl Command {
    /// The size charged against byte limits.
    pub fn bytes(&self) -> usize {
        OVERHEAD_BYTES
            + match self {
                Command::Set { key, value, condition, .. } => {
                    let old = match condition {
                        Condition::IfEqual(old) => old.len(),
                        _ => 0,
                    };
                    key.len() + value.len() + old
                }
                Command::Delete { keys } => list_bytes(keys),
                Command::Append { key, value, .. } | Command::SetRange { key, value, .. } => {
                    key.len() + value.len()
                }
                Command::Rename { key, new_key, .. } | Command::Copy { key, new_key, .. } => {
                    key.len() + new_key.len()
                }
                Command::CompareAndSet { key, old, new } => key.len() + old.len() + new.len(),
                Command::DeleteIfEqual { key, old } => key.len() + old.len(),
                Command::Increment { key, .. }
                | Command::GetAndDelete { key }
                | Command::GetAndExpire { key, .. }
                | Command::Expire { key, .. }
                | Command::Persist { key } => key.len(),
                Command::SetMany { pairs, .. } => {
                    pairs.iter().map(|(key, value)| 2 * ITEM_BYTES + key.len() + value.len()).sum()
                }
                Command::Flush => 0,
            }
    }

    fn needs_space(&self) -> bool {
        match self {
            // This is how a lock holder renews its lease, which must work when space is short. Lock
            // tokens are small; a large value would use up the log space that deletions need.
            Command::Set { value, condition: Condition::IfEqual(old), .. } => {
                value != old || value.len() > V1_KEY_BYTES_MAX
            }
            Command::Set { .. }
            | Command::Append { .. }
            | Command::CompareAndSet { .. }
            | Command::Increment { .. }
            | Command::SetRange { .. }
            | Command::Copy { .. }
            | Command::Rename { .. }
            | Command::SetMany { .. } => true,
            Command::Delete { .. }
            | Command::DeleteIfEqual { .. }
            | Command::GetAndDelete { .. }
            | Command::GetAndExpire { .. }
            | Command::Expire { .. }
            | Command::Persist { .. }
            | Command::Flush => false,
        }
    }

    /// An estimate, not a bound: most values are shorter and some are longer.
    pub(crate) fn allocation_bytes(&self) -> usize {
        match self {
            Command::Append { .. }
            | Command::SetRange { .. }
            | Command::Copy { .. }
            | Command::Rename { .. } => DERIVED_VALUE_BYTES, // RENAME rehashes the value
            _ => 0,
        }
    }
}

impl Query {
    /// The size charged against byte limits.
    pub fn bytes(&self) -> usize {
        OVERHEAD_BYTES
            + match self {
                Query::Get { key }
                | Query::GetVersioned { key }
                | Query::GetRange { key, .. }
                | Query::Type { key }
                | Query::Length { key }
                | Query::TimeToLive { key, .. } => key.len(),
                Query::Exists { keys }
                | Query::GetMany { keys }
                | Query::GetEach { keys }
                | Query::Watch { keys } => list_bytes(keys),
                Query::Range { from, to, .. } => from.len() + to.as_ref().map_or(0, |to| to.len()),
                Query::Scan { pattern, .. } => pattern.as_ref().map_or(0, |glob| glob.len()),
                Query::Keys { pattern } => pattern.len(),
                Query::Echo { message } => message.as_ref().map_or(0, |message| message.len()),
                Query::Count | Query::AppliedIndex | Query::Acknowledge => 0,
            }
    }

    /// An upper bound on the memory that the outcome allocates. It is 0 for small outcomes and for
    /// those that only reference values in the store.
    pub fn reply_bytes_max(&self) -> usize {
        match self {
            Query::GetRange { start, end, .. } => {
                let is_known = (*start < 0) == (*end < 0);
                let bytes = end.saturating_sub(*start).saturating_add(1).max(0);
                let bytes = usize::try_from(bytes).unwrap_or(usize::MAX);
                if is_known { bytes.min(V1_VALUE_BYTES_MAX) } else { V1_VALUE_BYTES_MAX }
            }
            Query::Keys { .. } => V1_REPLY_BYTES_MAX,
            Query::Range { pairs_max, .. } => {
                RangeLimit::of(*pairs_max).returned_max() * 2 * ITEM_BYTES
            }
            Query::Scan { count, .. } => count.min(&SCAN_KEYS_MAX) * 2 * ITEM_BYTES,
            Query::GetMany { keys } => keys.len() * 2 * ITEM_BYTES,
            _ => 0,
        }
    }
}

fn list_bytes(keys: &[Bytes]) -> usize {
    keys.iter().map(|key| ITEM_BYTES + key.len()).sum()
}

impl Proposal {
    /// The size charged against byte limits.
    pub fn bytes(&self) -> usize {
        let statements: usize = self.statements().iter().map(Statement::bytes).sum();
        statements
            + match self {
                Proposal::Single(_) => 0,
                Proposal::Transaction { watches, .. } => {
                    let watches = watches.iter().map(|(_, watch)| OVERHEAD_BYTES + watch.key.len());
                    OVERHEAD_BYTES + watches.sum::<usize>()
                }
                Proposal::Once { client, .. } => OVERHEAD_BYTES + client.len(),
            }
    }
}

impl Action {
    /// See [`Write::needs_space`].
    pub(crate) fn needs_space(&self) -> bool {
        match self {
            Action::Command(command) => command.needs_space(),
            Action::Query(_) => false,
            Action::Call(call) => call.may_grow(),
            // A script is undone if it grows a full store, and the table of scripts is bounded.
            Action::Script(ScriptAction::Run(call)) => {
                let words = call.keys.iter().chain(&call.arguments);
                words.map(|word| word.len()).sum::<usize>() > SMALL_SCRIPT_ARGUMENT_BYTES_MAX
            }
            Action::Script(_) => false,
        }
    }
}

impl Statement {
    /// The size charged against byte limits.
    pub fn bytes(&self) -> usize {
        match &self.action {
            Action::Command(command) => command.bytes(),
            Action::Query(query) => query.bytes(),
            Action::Call(call) => OVERHEAD_BYTES + list_bytes(&call.arguments),
            Action::Script(action) => action.bytes(),
        }
    }
}

impl ScriptAction {
    fn bytes(&self) -> usize {
        2 * OVERHEAD_BYTES
            + match self {
                ScriptAction::Run(call) => {
                    let text = if let ScriptSource::Text(it) = &call.source { it.len() } else { 0 };
                    text + list_bytes(&call.keys) + list_bytes(&call.arguments)
                }
                ScriptAction::Load { text, .. } => text.len(),
                ScriptAction::Exists { names } => list_bytes(names),
                ScriptAction::Flush => 0,
            }
    }
}
