//! Turns the words of a data command into an [`Action`].
//!
//! The protocol parses a client's command with these rows and functions before it is proposed. A
//! script's commands are parsed by [`parse`] on every server, while the script's entry is applied.
//! **From cluster version 6 this syntax is therefore part of the log format**, with its error texts
//! and the categories of its rows. A change needs a new version, and must depend on
//! `arguments.cluster_version`.
//!
//! | file | content |
//! |---|---|
//! | `row`, `table` | the commands on strings, keys and expiry |
//! | `strings`, `options`, `range` | their parsing functions |
//! | `arguments` | the argument cursor, with the checks that many commands share |
//! | `error` | the errors, and their text in Redis |
//!
//! The commands of the other [data types](super::types) check their own syntax when they run.

mod arguments;
mod error;
mod options;
mod range;
mod row;
mod strings;
mod table;

pub(crate) use arguments::{Arguments, Sizes, is};
pub(crate) use error::SyntaxError;
pub use error::excerpt;
pub(crate) use options::positive_expiry;
pub(crate) use range::after_prefix;
pub(crate) use row::{Keys, Parse, Row, Section};
pub(crate) use table::ROWS;

use super::cluster::ClusterVersion;
use super::command::{AclCategory, Arity, Bytes, Call};
use super::request::Action;
use super::types::{LISTED, NameIndex, TABLE};

/// The commands of version 6 that act on a connection or on one server, whose reply differs
/// between servers, or that run other commands.
const NOT_IN_SCRIPTS: &str = "\
    ACL ASKING AUTH BACKUP CLIENT CLUSTER COMMAND CONFIG DISCARD EVAL EVALSHA EVALSHA_RO EVAL_RO \
    EXEC EXPLAIN FAULT FEED FUNCTION HELLO HELP INFO LASTINDEX LOG MEMORY MULTI ONCE PSUBSCRIBE \
    PUNSUBSCRIBE QUIT RAFT READONLY READWRITE RESET ROLE SCRIPT SENTINEL SLOWLOG SSUBSCRIBE \
    STATUS SUBSCRIBE SUNSUBSCRIBE UNSUBSCRIBE UNWATCH WAIT WAITAOF WAITINDEX WATCH WHY";

/// A data command, ready to be checked against a user's rights and executed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Parsed {
    /// In upper case.
    pub(crate) name: &'static str,
    /// Whether the command counts as a write, even if this form of it only reads.
    pub(crate) writes: bool,
    pub(crate) categories: &'static [AclCategory],
    pub(crate) keys: Keys,
    pub(crate) action: Action,
}

/// Why words are not a data command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ParseError {
    /// The cluster version has no such command.
    Unknown,
    /// Only a client can send the command.
    NotInScripts,
    /// No form of the command has this many arguments.
    Arity,
    Invalid(SyntaxError),
}

/// Parses a command by the rules of `version`. The first word is its name, in any case.
pub(crate) fn parse(
    words: Vec<Bytes>,
    sizes: Sizes,
    version: ClusterVersion,
) -> Result<Parsed, ParseError> {
    let mut arguments = Arguments::new(words, sizes, version);
    let word = arguments.next().ok_or(ParseError::Unknown)?;
    let Some(row) = find(&word, version).or_else(|| memory_usage(&word, &arguments)) else {
        let exists = NOT_IN_SCRIPTS.split(' ').any(|name| is(&word, name));
        return Err(if exists { ParseError::NotInScripts } else { ParseError::Unknown });
    };
    if !row.arity.allows(arguments.count()) {
        return Err(ParseError::Arity);
    }
    arguments.command = row.name;
    let action = (row.parse)(arguments).map_err(ParseError::Invalid)?;
    // The row of OBJECT lacks the categories of its subcommands.
    let categories = match &action {
        Action::Call(call) => call.spec().categories,
        _ => row.categories,
    };
    Ok(Parsed { name: row.name, writes: row.writes, categories, keys: row.keys, action })
}

/// The row of MEMORY USAGE, the only subcommand of MEMORY that is a data command.
fn memory_usage(name: &[u8], arguments: &Arguments) -> Option<Row> {
    if !is(name, "MEMORY") || !is(arguments.words().first()?, "USAGE") {
        return None;
    }
    let parse = |mut arguments: Arguments| {
        let words = vec![arguments.word(), arguments.sampled_key()?];
        arguments.form(words)
    };
    Some(Row { arity: Arity::at_least(2), parse, ..Row::of(Call::spec_named(b"MEMORY")?) })
}

/// A call that is not listed is only a form of another command, and has no name of its own.
fn find(name: &[u8], version: ClusterVersion) -> Option<Row> {
    static INDEX: NameIndex = {
        let (mut index, mut at) = (NameIndex::EMPTY, 0);
        while at < LISTED + ROWS.len() {
            index.insert(if at < LISTED { TABLE[at].name } else { ROWS[at - LISTED].name }, at);
            at += 1;
        }
        index
    };
    let row = |at: usize| match at.checked_sub(LISTED) {
        Some(at) => Some(ROWS[at]),
        None => (TABLE[at].since <= version).then(|| Row::of(TABLE[at])),
    };
    INDEX.candidates(name).filter_map(row).find(|row| is(name, row.name))
}
