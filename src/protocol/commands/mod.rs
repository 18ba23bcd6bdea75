//! The commands: the name, syntax and meaning of each.
//!
//! [`COMMANDS`] has one row per command. Parsing, arity errors, HELP and COMMAND are all derived
//! from it. To add a command, add a row to `table.rs` and a function that parses its arguments.
//!
//! | file | content |
//! |---|---|
//! | `table` | the rows |
//! | `data`, `options`, `scripts`, `connection`, `server`, `fault` | the parsing functions |
//! | `arguments` | the argument cursor, with the checks that many commands share |
//! | `help`, `docs`, `suggest` | HELP, COMMAND, and "did you mean" |

mod arguments;
mod compat;
mod connection;
mod data;
mod docs;
mod fault;
pub mod help;
mod options;
mod range;
mod scripts;
mod server;
mod suggest;
mod table;

use crate::kv::command::Bytes;
use crate::protocol::types::{ClientRequest, InvalidRequest, Limits, Reply, excerpt};

pub use crate::protocol::types::Arity;
use arguments::Arguments;
#[doc(hidden)]
pub use compat::*;
pub(super) use docs::is_key;
pub use scripts::{ScriptCache, ScriptKind};
pub use table::COMMANDS;

/// One row of the command table.
pub struct CommandSpec {
    /// The command name, in upper case. Lookup is case-insensitive.
    pub name: &'static str,
    /// The usage string that HELP shows. Lower-case words are placeholders, upper-case words are
    /// literal, `[]` marks optional parts and `|` separates alternatives.
    pub arguments: &'static str,
    /// How many arguments the command takes.
    pub arity: Arity,
    /// A one-line description.
    pub summary: &'static str,
    /// The section of HELP that lists the command.
    pub category: Category,
    /// Whether the command modifies the store.
    pub writes: bool,
    /// Parses the arguments, whose number has been checked against `arity`.
    build: fn(Arguments<'_>) -> Result<Invocation, InvalidRequest>,
    #[doc(hidden)]
    #[deprecated(note = "use `category`")]
    pub group: compat::Group,
}

/// A section of HELP.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Category {
    /// Keys and values.
    Data,
    /// Compare-and-set, transactions and exactly-once writes.
    Transactions,
    /// Key expiry.
    Expiry,
    /// Range scans and change feeds.
    Scan,
    /// Introspection and administration.
    Server,
    /// The connection itself.
    Connection,
}

/// A parsed command, classified by what handles it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Invocation {
    /// The server executes it.
    Request(ClientRequest),
    /// Parsing has already produced the reply.
    Reply(Reply),
    /// The session executes it.
    Session(SessionCommand),
}

/// A command that the session executes without the server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum SessionCommand {
    Ping {
        message: Option<Bytes>,
    },
    Echo {
        message: Bytes,
    },
    Help {
        command: Option<Bytes>,
    },
    /// `None` keeps the current version or name.
    Hello {
        version: Option<u8>,
        name: Option<Bytes>,
    },
    /// CLIENT SETNAME
    SetName(Bytes),
    /// CLIENT GETNAME
    GetName,
    /// CLIENT ID
    Id,
    /// CLIENT INFO
    Info,
    /// CLIENT REPLY. `count` includes the reply to this command.
    SuppressReplies {
        count: u64,
    },
    Multi,
    Exec,
    Discard,
    Unwatch,
    Reset,
}

/// Parses a request. `arguments` must not be empty; the first is the command name.
pub(super) fn parse(
    arguments: Vec<Bytes>,
    limits: &Limits,
    scripts: &dyn ScriptCache,
) -> Result<Invocation, InvalidRequest> {
    let mut arguments = Arguments::new(arguments, limits, scripts);
    let spec = take_command(&mut arguments)?;
    build(spec, arguments)
}

/// Consumes the command name and looks it up.
fn take_command(arguments: &mut Arguments<'_>) -> Result<&'static CommandSpec, InvalidRequest> {
    let word = arguments.word();
    find(&word).ok_or_else(|| unknown_command(&word, arguments.words()))
}

fn build(
    spec: &'static CommandSpec,
    mut arguments: Arguments<'_>,
) -> Result<Invocation, InvalidRequest> {
    let got = arguments.count();
    if !spec.arity.allows(got) {
        return Err(InvalidRequest::Arity { command: spec.name, arity: spec.arity, got });
    }
    arguments.command = spec.name;
    (spec.build)(arguments)
}

fn find(word: &[u8]) -> Option<&'static CommandSpec> {
    COMMANDS.iter().find(|spec| spec.name.as_bytes().eq_ignore_ascii_case(word))
}

fn unknown_command(word: &[u8], arguments: &[Bytes]) -> InvalidRequest {
    const SHOWN_ARGUMENTS_MAX: usize = 4;
    let arguments = arguments.iter().take(SHOWN_ARGUMENTS_MAX);
    InvalidRequest::UnknownCommand {
        word: excerpt(word),
        arguments: arguments.map(|argument| format!("'{}' ", excerpt(argument))).collect(),
        nearest: suggest::nearest(word),
    }
}
