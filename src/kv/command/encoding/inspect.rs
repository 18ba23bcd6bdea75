//! What a server learns from an encoded command before it is applied.
//!
//! These functions run for every write, some under the server's mutex. So they read only the
//! first bytes of a single statement, and decode a transaction one statement at a time.

use serde::de::DeserializeOwned;

use super::proposal::PROPOSAL_TAG;
use super::{body, is_user_change};
use crate::kv::command::{Action, Call, Cost, Database, Query, Statement, Watch};

/// A longer command is not decoded for an estimate.
const DECODED_BYTES_MAX: usize = 256 * 1024;

/// The size of the largest command or query that can be short.
const SHORT_BYTES_MAX: usize = 4096;

/// The numbers that postcard gives to the variants of `Write` and of `Proposal`.
const SINGLE: u8 = 0;
const TRANSACTION: u8 = 1;
const ONCE: u8 = 2;

/// Those of `Action`. An `Operation` is encoded as the `Action` with the same meaning.
const COMMAND: u8 = 0;
const QUERY: u8 = 1;
const CALL: u8 = 2;
const SCRIPT: u8 = 3;

/// Those of `Command`.
pub(super) const SET: u8 = 0;
pub(super) const DELETE: u8 = 1;
const APPEND: u8 = 5;
pub(super) const SET_MANY: u8 = 8;
const FLUSH: u8 = 11;
const SET_RANGE: u8 = 12;
const RENAME: u8 = 13;
const COPY: u8 = 14;

/// The start of an encoded action.
pub(super) enum Head<'a> {
    Command { variant: u8, fields: &'a [u8] },
    Query(&'a [u8]),
    Call { cost: Cost, may_grow: bool, arguments: usize },
    Script,
}

impl Head<'_> {
    /// That of a command that is a single statement, without ONCE.
    #[inline]
    pub(super) fn of(command: &[u8]) -> Option<Head<'_>> {
        match body(command) {
            [SINGLE, variant, fields @ ..] => Some(Head::Command { variant: *variant, fields }),
            [PROPOSAL_TAG, SINGLE, statement @ ..] => Head::of_statement(statement),
            _ => None,
        }
    }

    fn of_statement(statement: &[u8]) -> Option<Head<'_>> {
        match statement {
            [_, COMMAND, variant, fields @ ..] => Some(Head::Command { variant: *variant, fields }),
            [_, QUERY, query @ ..] => Some(Head::Query(query)),
            [_, CALL, call @ ..] => {
                let ((name, arguments), rest) = postcard::take_from_bytes(call).ok()?;
                let spec = Call::spec_named(name)?;
                let cost = Cost::of_call(spec.name, arguments);
                let may_grow = spec.may_grow_with(postcard::from_bytes(rest).unwrap_or_default());
                Some(Head::Call { cost, may_grow, arguments })
            }
            [_, SCRIPT, ..] => Some(Head::Script),
            _ => None,
        }
    }
}

/// Whether an encoded command touches only the keys that it names. False for FLUSHALL,
/// transactions, ONCE, changes to the users, and calls whose cost has no simple bound.
pub fn touches_only_named_keys(command: &[u8]) -> bool {
    match Head::of(command) {
        Some(Head::Command { variant, .. }) => variant != FLUSH,
        Some(Head::Call { cost, .. }) => cost < Cost::Unbounded,
        Some(Head::Query(_) | Head::Script) | None => false,
    }
}

/// Whether applying an encoded command is sure to cost about as little as a few key lookups.
pub(crate) fn is_short(command: &[u8]) -> bool {
    command.len() <= SHORT_BYTES_MAX
        && match Head::of(command) {
            Some(Head::Command { variant, .. }) => {
                !matches!(variant, APPEND | FLUSH | SET_RANGE | RENAME | COPY)
            }
            Some(Head::Call { cost, .. }) => cost <= Cost::Element,
            Some(Head::Query(_) | Head::Script) | None => false,
        }
}

impl Query {
    /// Like [`is_short`], for a query or the statement that it carries.
    pub(crate) fn is_short(&self) -> bool {
        let Some(statement) = self.carried_bytes() else { return self.is_lookup() };
        statement.len() <= SHORT_BYTES_MAX
            && match Head::of_statement(statement) {
                Some(Head::Call { cost, .. }) => cost <= Cost::Element,
                Some(Head::Query(query)) => {
                    postcard::from_bytes(query).is_ok_and(|it: Query| it.is_lookup())
                }
                Some(Head::Command { .. } | Head::Script) | None => false,
            }
    }

    fn is_lookup(&self) -> bool {
        matches!(
            self,
            Query::Get { .. } | Query::GetEach { .. } | Query::Type { .. } | Query::AppliedIndex
        )
    }
}

/// Whether an encoded command may grow the store; see
/// [`Write::needs_space`](crate::kv::command::Write::needs_space). Every command takes space in the
/// log regardless. A change to the users does not count: they have a limit of their own, and a full
/// store must not keep an operator from revoking a right.
pub fn needs_space(command: &[u8]) -> bool {
    !is_user_change(command) && any_action(command, &mut Action::needs_space)
}

/// Whether any action in an encoded command may be one that `is_wanted`. A long command is not
/// decoded, and may have any.
pub(crate) fn may_have_action(command: &[u8], mut is_wanted: fn(&Action) -> bool) -> bool {
    command.len() > DECODED_BYTES_MAX || any_action(command, &mut is_wanted)
}

/// Decodes the actions in order, up to the first that `is_wanted`. True for a malformed command.
pub(super) fn any_action(command: &[u8], is_wanted: &mut dyn FnMut(&Action) -> bool) -> bool {
    let Some(Actions { count, mut bytes, layout }) = Actions::of(command) else { return true };
    (0..count).any(|_| {
        let action = match layout {
            Layout::Command => take(&mut bytes).map(Action::Command),
            Layout::Operation => take(&mut bytes),
            Layout::Statement => take(&mut bytes).map(|it: Statement| it.action),
        };
        action.is_none_or(|action| is_wanted(&action))
    })
}

/// The actions of an encoded command, which come last in it.
pub(super) struct Actions<'a> {
    pub(super) count: usize,
    bytes: &'a [u8],
    layout: Layout,
}

#[derive(Clone, Copy)]
enum Layout {
    Command,
    Operation,
    Statement,
}

impl Actions<'_> {
    pub(super) fn of(command: &[u8]) -> Option<Actions<'_>> {
        let (variant, mut bytes, layout) = match body(command) {
            [PROPOSAL_TAG, variant, rest @ ..] => (*variant, rest, Layout::Statement),
            [TRANSACTION, rest @ ..] => (TRANSACTION, rest, Layout::Operation),
            [variant, rest @ ..] => (*variant, rest, Layout::Command),
            [] => return None,
        };
        let mut count = 1;
        match variant {
            SINGLE => {}
            ONCE => bytes = postcard::take_from_bytes::<(&[u8], u64)>(bytes).ok()?.1,
            TRANSACTION => {
                for _ in 0..take::<usize>(&mut bytes)? {
                    if let Layout::Statement = layout {
                        take::<Database>(&mut bytes)?;
                    }
                    take::<Watch>(&mut bytes)?;
                }
                count = take(&mut bytes)?;
            }
            _ => return None,
        }
        Some(Actions { count, bytes, layout })
    }
}

fn take<T: DeserializeOwned>(bytes: &mut &[u8]) -> Option<T> {
    let value;
    (value, *bytes) = postcard::take_from_bytes(bytes).ok()?;
    Some(value)
}
