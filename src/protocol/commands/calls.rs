//! The commands of the data types, which [`kv::types`](crate::kv::types) defines and parses.
//!
//! Their rows are derived from those there. Here only the lengths of their arguments are checked.

use super::arguments::{Arguments, check_key};
use super::permission::{AclCategory, Keys};
use super::table::ROWS;
use super::{Category, CommandSpec, Invocation, compat};
use crate::kv::command::{Action, Bytes, Call, Database, Proposal, Statement};
use crate::kv::types::{self, Spec};
use crate::protocol::types::{ClientRequest, InvalidRequest};

/// All commands.
pub static COMMANDS: &[CommandSpec] = &all_rows();

const fn all_rows() -> [CommandSpec; ROWS.len() + types::LISTED] {
    let mut rows = [ROWS[0]; ROWS.len() + types::LISTED];
    let mut at = 0;
    while at < rows.len() {
        rows[at] = if at < ROWS.len() { ROWS[at] } else { row(types::TABLE[at - ROWS.len()]) };
        at += 1;
    }
    rows
}

#[allow(deprecated)]
const fn row(spec: &'static Spec) -> CommandSpec {
    CommandSpec {
        name: spec.name,
        arguments: spec.usage,
        arity: spec.arity,
        summary: spec.summary,
        category: category(spec.categories),
        group: compat::Group::of(Category::Data),
        writes: spec.writes(),
        acl_categories: spec.categories,
        subcommands: &[],
        keys: Keys::Call,
        call: Some(spec),
        build: call,
    }
}

/// A command belongs to a type if it is in the ACL category of that type and of no other.
const fn category(acl_categories: &[AclCategory]) -> Category {
    match acl_categories {
        [_, AclCategory::Hash, _] => Category::Hash,
        [_, AclCategory::List, _] => Category::List,
        [_, AclCategory::Set, _] => Category::Set,
        [_, AclCategory::SortedSet, _] => Category::SortedSet,
        [_, AclCategory::Bitmap, _] => Category::Bitmap,
        _ => Category::Data,
    }
}

/// Passes a command to the state machine as it was sent.
pub(super) fn call(mut arguments: Arguments<'_>) -> Result<Invocation, InvalidRequest> {
    let words = (0..arguments.count()).map(|_| arguments.value()).collect::<Result<_, _>>()?;
    form(&arguments, words)
}

/// Passes the command that is being parsed to the state machine, with `words` as its arguments.
pub(super) fn form(
    arguments: &Arguments<'_>,
    words: Vec<Bytes>,
) -> Result<Invocation, InvalidRequest> {
    let value_bytes_max = arguments.limits.value_bytes as u64;
    let call = Call::new(arguments.command.as_bytes(), words, value_bytes_max)
        .expect("the name and the arity were checked");
    call.keys().try_for_each(|(key, _)| check_key(key, arguments.limits))?;
    let writes = call.writes();
    let statement = Statement { database: Database::FIRST, action: Action::Call(call) };
    Ok(Invocation::Request(match writes {
        true => ClientRequest::Propose(Proposal::Single(statement)),
        false => ClientRequest::Evaluate { statement, is_stale: false },
    }))
}
