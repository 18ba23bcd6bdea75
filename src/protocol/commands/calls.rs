//! The whole command table: the rows of the [data commands](crate::kv::syntax), the protocol's own,
//! and those of the [data types](crate::kv::types), whose commands are calls.

use super::arguments::Arguments;
use super::permission::AclCategory;
use super::table::ROWS;
use super::{Build, Category, CommandSpec, Invocation, compat, data, subcommands};
use crate::kv::command::Bytes;
use crate::kv::syntax::{self, Row, Section};
use crate::kv::types::{self, Spec};
use crate::protocol::types::InvalidRequest;

/// All commands.
pub static COMMANDS: &[CommandSpec] = &all_rows();

const FIRST_CALL: usize = syntax::ROWS.len() + ROWS.len();

const fn all_rows() -> [CommandSpec; FIRST_CALL + types::LISTED] {
    let mut rows = [ROWS[0]; FIRST_CALL + types::LISTED];
    let mut at = 0;
    while at < rows.len() {
        rows[at] = if at < syntax::ROWS.len() {
            row(syntax::ROWS[at], None)
        } else if at < FIRST_CALL {
            ROWS[at - syntax::ROWS.len()]
        } else {
            let spec = types::TABLE[at - FIRST_CALL];
            row(Row::of(spec), Some(spec))
        };
        at += 1;
    }
    rows
}

#[allow(deprecated)]
const fn row(row: Row, call: Option<&'static Spec>) -> CommandSpec {
    let category = match row.section {
        Section::Data => category(row.categories),
        Section::Transactions => Category::Transactions,
        Section::Expiry => Category::Expiry,
        Section::Scan => Category::Scan,
    };
    CommandSpec {
        name: row.name,
        arguments: row.usage,
        arity: row.arity,
        summary: row.summary,
        category,
        group: compat::Group::of(category),
        writes: row.writes,
        acl_categories: row.categories,
        subcommands: subcommands::of(row.name),
        keys: row.keys,
        call,
        build: Build::Data(row.parse),
    }
}

/// A command belongs to a type if it is in the ACL category of that type and of no other.
const fn category(acl_categories: &[AclCategory]) -> Category {
    match acl_categories {
        [_, AclCategory::Hash, _] => Category::Hash,
        [_, AclCategory::List, _] | [_, AclCategory::List, _, AclCategory::Blocking] => {
            Category::List
        }
        [_, AclCategory::Set, _] => Category::Set,
        [_, AclCategory::SortedSet, _] | [_, AclCategory::SortedSet, _, AclCategory::Blocking] => {
            Category::SortedSet
        }
        [_, AclCategory::Bitmap, _] => Category::Bitmap,
        [_, AclCategory::Stream, ..] => Category::Stream,
        _ => Category::Data,
    }
}

/// Passes the command that is being parsed to the state machine, with `words` as its arguments.
pub(super) fn form(
    arguments: &Arguments<'_>,
    words: Vec<Bytes>,
) -> Result<Invocation, InvalidRequest> {
    Ok(data::request(arguments.form(words)?))
}
