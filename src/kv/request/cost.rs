//! What a request needs, as far as its text tells: memory, space in the store, and a version.
//!
//! A request's [`Cost`] is worked out once, when the request is admitted, and travels with it.

use std::ops::{Add, AddAssign, BitOr, SubAssign};

use super::{
    Action, Call, Command, Condition, Expiry, FunctionAction, Proposal, Query, ScriptAction,
    ScriptSource, SetReply, Statement, WorkKind,
};
use crate::config::limits::{
    ENTRY_CREATED_BYTES_MAX, SCAN_KEYS_MAX, SMALL_SCRIPT_ARGUMENT_BYTES_MAX, V1_KEY_BYTES_MAX,
    V1_REPLY_BYTES_MAX, V1_VALUE_BYTES_MAX,
};
use crate::kv::bytes::{Bytes, parse_integer};
use crate::kv::cluster::{ClusterVersion, since};
use crate::kv::command_flags::Flag;
use crate::kv::database::DatabaseSet;
use crate::kv::rdb;

/// Estimated fixed size of a command or query, excluding its keys and values.
pub(crate) const OVERHEAD_BYTES: usize = 64;

/// Estimated overhead of each item in a list: its handle and its length.
const ITEM_BYTES: usize = 40;

/// Estimated size of a value derived from an existing one. With the default limits a client can
/// have 128 such commands in flight.
const DERIVED_VALUE_BYTES: usize = 128 * 1024;

/// The per-key overhead in memory, rounded up: the header of the key's row, its entries in four
/// indexes, and allocator rounding.
pub(crate) const MEMORY_KEY_BYTES: u64 = 100;

/// The approximate overhead in memory of each argument that a call adds to a large collection.
const MEMORY_ARGUMENT_BYTES: u64 = 48;

/// The approximate memory of a new stream or consumer group.
const MEMORY_STREAM_BYTES: u64 = 1800;

/// The size of the largest statement that can be short, including the overhead of its items.
const SHORT_BYTES_MAX: usize = 8192;

const CREATED_BYTES_MAX: u64 = ENTRY_CREATED_BYTES_MAX as u64;

/// A copy counts at least this much, because its source may be written through another server.
const COPY_BYTES_MIN: u64 = 4 * 1024 * 1024;

/// What a request needs. The cost of a transaction or a coalesced batch is the sum of its parts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Cost {
    /// The size that is charged against byte limits.
    pub(crate) bytes: usize,
    /// What it can add to the store, apart from its own text.
    pub(crate) growth: Growth,
    /// The databases that it can add to.
    pub(crate) growing_databases: DatabaseSet,
    /// An estimate of the memory that its execution, its reply or its wait allocates.
    pub(crate) memory_bytes: usize,
    /// The number of values that it makes from stored ones, as SETRANGE does.
    pub(crate) values_derived: usize,
    /// The most stored strings that its reply refers to, and so keeps alive.
    pub(crate) values_returned: usize,
    /// The kind of its work, if its size does not bound its time.
    pub(crate) kind: WorkKind,
    /// It only renews a lease.
    pub(crate) is_renewal: bool,
    /// Its entry has the store hold what it pops. Only the connection knows that.
    pub(crate) is_held_pop: bool,
    /// It is a write of a Redis client, and so waits during a leadership transfer.
    pub(crate) is_pausable: bool,
}

impl Cost {
    pub(crate) fn of(proposal: &Proposal) -> Cost {
        let envelope_bytes = match proposal {
            Proposal::Single(statement) => return Cost::of_statement(statement),
            Proposal::Transaction { watches, .. } => {
                watches.iter().map(|(_, watch)| OVERHEAD_BYTES + watch.key.len()).sum()
            }
            Proposal::Once { client, .. } => client.len(),
        };
        let mut cost = Cost { bytes: OVERHEAD_BYTES + envelope_bytes, ..Cost::default() };
        for statement in proposal.statements() {
            cost += Cost::of_statement(statement);
        }
        cost.growth.bytes = cost.growth.bytes.min(CREATED_BYTES_MAX);
        cost
    }

    pub(crate) fn of_statement(statement: &Statement) -> Cost {
        let action = &statement.action;
        let (memory_bytes, values_derived, values_returned) = match action {
            // An estimate, not a bound: most values are shorter and some are longer.
            Action::Command(command) if command.derives_value() => (DERIVED_VALUE_BYTES, 1, 0),
            Action::Command(command) => (0, 0, usize::from(command.returns_old_value())),
            Action::Query(query) => (query.reply_bytes_max(), 0, query.values_max()),
            Action::Call(call) if call.may_block() => (call.waiting_bytes(), 0, 0),
            Action::Call(_) | Action::Script(_) => (0, 0, 0),
        };
        let kind = match action {
            Action::Query(_) => WorkKind::NONE,
            _ if action.complexity() <= Complexity::Element => WorkKind::NONE,
            _ => WorkKind::of(action),
        };
        let is_renewal = matches!(action, Action::Call(it) if it.subcommand_has(Flag::IsRenewal));
        let growth = action.growth();
        let growing_databases = match action {
            // MOVE adds to its destination, but not to the store. SWAPDB only exchanges contents.
            Action::Call(call)
                if call.spec().has(Flag::NamesDatabases) && call.keys().next().is_some() =>
            {
                action.named_databases()
            }
            // A library belongs to no database.
            Action::Script(ScriptAction::Function(_)) => DatabaseSet::NONE,
            _ if growth == Growth::NONE => DatabaseSet::NONE,
            _ => DatabaseSet::only(statement.database),
        };
        Cost {
            bytes: statement.bytes(),
            growth,
            growing_databases,
            memory_bytes,
            values_derived,
            values_returned,
            kind,
            is_renewal,
            is_held_pop: false,
            is_pausable: false,
        }
    }

    #[cfg(test)]
    pub(in crate::kv) fn needs_space(&self) -> bool {
        self.growth != Growth::NONE
    }
}

impl AddAssign for Cost {
    fn add_assign(&mut self, other: Cost) {
        self.bytes += other.bytes;
        self.growth += other.growth;
        self.growing_databases = self.growing_databases | other.growing_databases;
        self.kind |= other.kind;
        self.memory_bytes = self.memory_bytes.saturating_add(other.memory_bytes);
        self.values_derived += other.values_derived;
        self.values_returned = self.values_returned.saturating_add(other.values_returned);
    }
}

/// An estimate of the most that some writes can add to the memory of the store.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Growth {
    /// What their text tells.
    bytes: u64,
    /// The number of values that they make from stored ones, as COPY and SUNIONSTORE do.
    copies: u64,
}

impl Growth {
    pub(crate) const NONE: Growth = Growth { bytes: 0, copies: 0 };

    /// Adds the text of the write, which the store may keep. No growth stays none.
    pub(crate) fn with_text(self, text_bytes: usize) -> Growth {
        if self.bytes == 0 {
            self
        } else {
            Growth { bytes: self.bytes + text_bytes as u64, ..self }
        }
    }

    /// The growth in bytes of a store that takes `store_bytes`. No value in it is larger than that.
    pub(crate) fn bytes_in(self, store_bytes: u64) -> u64 {
        let copy_bytes = store_bytes.saturating_add(self.bytes);
        self.bytes + self.copies * copy_bytes.clamp(COPY_BYTES_MIN, CREATED_BYTES_MAX)
    }

    fn keys(keys: u64, more_bytes: u64) -> Growth {
        Growth { bytes: keys * MEMORY_KEY_BYTES + more_bytes.min(CREATED_BYTES_MAX), copies: 0 }
    }

    fn copy() -> Growth {
        Growth { bytes: MEMORY_KEY_BYTES, copies: 1 }
    }

    fn of_call(call: &Call) -> Growth {
        let arguments = call.arguments();
        let has = |word: &str| arguments.iter().any(|it| it.eq_ignore_ascii_case(word.as_bytes()));
        let spec = call.spec();
        let argument_bytes = arguments.len() as u64 * MEMORY_ARGUMENT_BYTES;
        let more_bytes = if spec.has(Flag::WritesAtOffset) {
            // Any number may be an offset: in bits or, after `#`, in fields of up to 8 bytes.
            let offsets = arguments[1..].iter().map(|argument| match argument.strip_prefix(b"#") {
                Some(fields) => parse_integer(fields).unwrap_or(0).saturating_mul(8),
                None => parse_integer(argument).unwrap_or(0) / 8,
            });
            offsets.max().unwrap_or(0).max(0).unsigned_abs().min(call.value_bytes_max)
        } else if spec.has(Flag::AddsLittle) || call.omits_destination() {
            0
        } else if spec.has(Flag::Sorts) && has("GET") {
            CREATED_BYTES_MAX // each GET can repeat one stored value for each element
        } else if spec.has(Flag::CreatesStream) {
            MEMORY_STREAM_BYTES + argument_bytes
        } else if spec.has(Flag::DecodesPayload) {
            rdb::expanded_bytes_max(&arguments[2])
        } else if spec.complexity(arguments.len()) == Complexity::Unbounded {
            return Growth::copy();
        } else {
            argument_bytes
        };
        Growth::keys(1, more_bytes)
    }
}

impl Add for Growth {
    type Output = Growth;

    fn add(self, other: Growth) -> Growth {
        Growth { bytes: self.bytes + other.bytes, copies: self.copies + other.copies }
    }
}

impl AddAssign for Growth {
    fn add_assign(&mut self, other: Growth) {
        *self = *self + other;
    }
}

impl SubAssign for Growth {
    fn sub_assign(&mut self, other: Growth) {
        *self = Growth { bytes: self.bytes - other.bytes, copies: self.copies - other.copies };
    }
}

/// What bounds the work of an action, its reply and the bytes that it creates. This decides whether
/// the action may run on any thread, and whether a transaction must be prepared to roll back.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Complexity {
    /// Its arguments do. It may look up keys and elements, but returns no stored data.
    Arguments,
    /// The same, but it may return a stored string or element for each argument.
    Element,
    /// The size of the keys that it names does. It may move data, but makes no second copy.
    Linear,
    /// Only its budget does.
    Unbounded,
}

impl Proposal {
    /// Whether it may add a little to the store, but only in order to work off what is there. From
    /// cluster version 7 on such a write draws on the store's reserve, and is not refused outright.
    pub(crate) fn drains(&self) -> bool {
        let mut actions = self.statements().iter().map(|statement| &statement.action);
        let may_add = matches!(self, Proposal::Once { .. }) || actions.clone().any(Action::drains);
        may_add && actions.all(|it| it.drains() || !it.needs_space())
    }

    /// Whether it [drains](Self::drains) by nothing but deadlines for fields. ONCE adds a record.
    pub(crate) fn adds_only_deadlines(&self) -> bool {
        let mut actions = self.statements().iter().map(|statement| &statement.action);
        !matches!(self, Proposal::Once { .. })
            && actions.clone().any(Action::adds_only_deadlines)
            && actions.all(|it| it.adds_only_deadlines() || !it.drains())
    }

    /// The databases that its statements use, apart from those that a script selects.
    pub(crate) fn databases(&self) -> DatabaseSet {
        self.statements().iter().map(Statement::databases).fold(DatabaseSet::NONE, BitOr::bitor)
    }

    /// See [`Statement::is_short`].
    pub(crate) fn is_short(&self) -> bool {
        matches!(self, Proposal::Single(statement) if statement.is_short())
    }

    /// Whether it is a single command whose arguments bound its work.
    pub(crate) fn is_bounded(&self) -> bool {
        matches!(self, Proposal::Single(it) if it.action.complexity() <= Complexity::Element)
    }
}

impl Statement {
    /// Its own database, and those that its arguments name.
    pub(crate) fn databases(&self) -> DatabaseSet {
        DatabaseSet::only(self.database) | self.action.named_databases()
    }

    /// The number of client requests that a read stands for.
    pub(crate) fn requests(&self) -> usize {
        match &self.action {
            Action::Query(Query::GetEach { keys }) => keys.len(),
            _ => 1,
        }
    }

    /// Whether the statement takes about as long as a few key lookups. The exception is the first
    /// read of a whole string after it has been patched, which copies it.
    pub(crate) fn is_short(&self) -> bool {
        let is_lookup = match &self.action {
            Action::Command(Command::Flush) => false,
            Action::Query(query) => matches!(
                query,
                Query::Get { .. }
                    | Query::GetEach { .. }
                    | Query::Type { .. }
                    | Query::AppliedIndex
            ),
            action => action.complexity() <= Complexity::Element,
        };
        is_lookup && self.bytes() <= SHORT_BYTES_MAX
    }

    /// The size charged against byte limits.
    pub(crate) fn bytes(&self) -> usize {
        match &self.action {
            Action::Command(command) => command.bytes(),
            Action::Query(query) => query.bytes(),
            Action::Call(call) => OVERHEAD_BYTES + list_bytes(&call.arguments),
            Action::Script(action) => action.bytes(),
        }
    }
}

impl Action {
    /// The lowest cluster version whose servers know this action.
    pub(crate) fn since(&self) -> ClusterVersion {
        match self {
            Action::Command(_) | Action::Query(_) => ClusterVersion::V1,
            Action::Call(call) => call.spec().since,
            Action::Script(ScriptAction::Function(_)) => since::FUNCTIONS,
            Action::Script(ScriptAction::Run(call))
                if matches!(call.source, ScriptSource::Function(_)) =>
            {
                since::FUNCTIONS
            }
            Action::Script(_) => since::SCRIPTS,
        }
    }

    pub(crate) fn complexity(&self) -> Complexity {
        match self {
            Action::Command(command) => match command {
                _ if command.returns_old_value() => Complexity::Element,
                Command::Append { .. } | Command::SetRange { .. } | Command::Rename { .. } => {
                    Complexity::Linear
                }
                Command::Copy { .. } => Complexity::Unbounded,
                _ => Complexity::Arguments,
            },
            Action::Query(query) => match query {
                Query::Get { .. }
                | Query::GetVersioned { .. }
                | Query::GetMany { .. }
                | Query::GetEach { .. } => Complexity::Element,
                Query::GetRange { .. } => Complexity::Linear,
                Query::Range { .. } | Query::Scan { .. } | Query::Keys { .. } => {
                    Complexity::Unbounded
                }
                _ => Complexity::Arguments,
            },
            Action::Call(call) => call.complexity(),
            Action::Script(_) => Complexity::Unbounded,
        }
    }

    /// Whether the action can create a deadline. Moving one to another key does not count.
    pub(crate) fn may_set_deadline(&self) -> bool {
        match self {
            Action::Command(Command::Set { expiry, .. } | Command::GetAndExpire { expiry, .. }) => {
                matches!(expiry, Expiry::Set(_))
            }
            Action::Command(command) => matches!(command, Command::Expire { .. }),
            Action::Query(_) => false,
            Action::Call(call) => call.spec().has(Flag::SetsDeadline),
            Action::Script(_) => true,
        }
    }

    /// See [`Proposal::drains`]. A restarted worker also has to load its scripts and to subscribe.
    pub(crate) fn drains(&self) -> bool {
        match self {
            Action::Command(command) => matches!(command, Command::Rename { .. }),
            Action::Query(_) => false,
            Action::Call(call) => call.drains(),
            Action::Script(ScriptAction::Function(it)) => {
                matches!(**it, FunctionAction::Load { .. })
            }
            Action::Script(action) => matches!(action, ScriptAction::Load { .. }),
        }
    }

    /// Like EXPIRE, such an action is executed even at `maxmemory`.
    pub(crate) fn adds_only_deadlines(&self) -> bool {
        matches!(self, Action::Call(call) if call.spec().has(Flag::AddsOnlyDeadlines))
    }

    pub(crate) fn takes_lock(&self) -> bool {
        matches!(self, Action::Call(call) if call.spec().has(Flag::TakesLock))
    }

    /// Whether it may grow the store. An action that cannot is accepted when space is short.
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
            Action::Script(ScriptAction::Function(it)) => {
                matches!(**it, FunctionAction::Load { .. } | FunctionAction::Restore { .. })
            }
            Action::Script(_) => false,
        }
    }

    fn growth(&self) -> Growth {
        match self {
            _ if !self.needs_space() => Growth::NONE,
            Action::Command(Command::SetMany { pairs, .. }) => {
                Growth::keys(pairs.len().max(1) as u64, 0)
            }
            Action::Command(Command::SetRange { offset, value_bytes_max, .. }) => {
                Growth::keys(1, *offset.min(value_bytes_max))
            }
            Action::Command(Command::Copy { .. }) => Growth::copy(),
            Action::Call(call) => Growth::of_call(call),
            _ => Growth::keys(1, 0),
        }
    }
}

impl Command {
    /// The size charged against byte limits.
    pub(crate) fn bytes(&self) -> usize {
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

    /// Whether the command allocates a new value from a stored one. RENAME rehashes the value.
    fn derives_value(&self) -> bool {
        use Command::{Append, Copy, Rename, SetRange};
        matches!(self, Append { .. } | SetRange { .. } | Copy { .. } | Rename { .. })
    }

    fn returns_old_value(&self) -> bool {
        matches!(
            self,
            Command::GetAndDelete { .. }
                | Command::GetAndExpire { .. }
                | Command::Set { answer: SetReply::Old, .. }
        )
    }
}

impl Query {
    fn bytes(&self) -> usize {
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
                Query::Count | Query::AppliedIndex | Query::Acknowledge | Query::Time => 0,
            }
    }

    /// An upper bound on the memory that the outcome allocates. It is 0 for small outcomes and for
    /// those that only reference values in the store.
    fn reply_bytes_max(&self) -> usize {
        match self {
            Query::GetRange { start, end, .. } => {
                let is_known = (*start < 0) == (*end < 0);
                let bytes = end.saturating_sub(*start).saturating_add(1).max(0);
                let bytes = usize::try_from(bytes).unwrap_or(usize::MAX);
                if is_known { bytes.min(V1_VALUE_BYTES_MAX) } else { V1_VALUE_BYTES_MAX }
            }
            Query::Keys { .. } => V1_REPLY_BYTES_MAX,
            Query::Range { limit, .. } => limit.returned_max() * 2 * ITEM_BYTES,
            Query::Scan { count, .. } => count.min(&SCAN_KEYS_MAX) * 2 * ITEM_BYTES,
            Query::GetMany { keys } => keys.len() * 2 * ITEM_BYTES,
            _ => 0,
        }
    }

    /// The most stored values that the reply contains.
    fn values_max(&self) -> usize {
        match self {
            Query::Get { .. } | Query::GetVersioned { .. } => 1,
            Query::GetMany { keys } => keys.len(),
            Query::Range { limit, .. } => limit.returned_max(),
            _ => 0,
        }
    }
}

impl ScriptAction {
    fn bytes(&self) -> usize {
        2 * OVERHEAD_BYTES
            + match self {
                ScriptAction::Run(call) => {
                    let text = match &call.source {
                        ScriptSource::Text(it) | ScriptSource::Function(it) => it.len(),
                        ScriptSource::Table | ScriptSource::Omitted => 0,
                    };
                    text + list_bytes(&call.keys) + list_bytes(&call.arguments)
                }
                ScriptAction::Load { text, .. } => text.len(),
                ScriptAction::Exists { names } => list_bytes(names),
                ScriptAction::Flush => 0,
                ScriptAction::Function(action) => action.parts().1.map_or(0, |it| it.len()),
            }
    }
}

fn list_bytes(keys: &[Bytes]) -> usize {
    keys.iter().map(|key| ITEM_BYTES + key.len()).sum()
}
