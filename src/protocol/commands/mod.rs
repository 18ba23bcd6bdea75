//! The commands: the name, syntax and meaning of each.
//!
//! [`COMMANDS`] has one row per command. Parsing, arity errors, HELP and COMMAND are all derived
//! from it, and so are the rights of users. To add a command, add a row to `table.rs` and a
//! function that parses its arguments. A command on strings or keys is added to
//! `kv::syntax` instead, and one of a data type to its file in
//! [`kv::types`](crate::kv::types).
//!
//! | file | content |
//! |---|---|
//! | `table`, `subcommands` | the rows |
//! | `calls`, `data` | the rows and the requests of the data commands |
//! | `key_positions` | which arguments are keys |
//! | `permission` | the columns that access control uses |
//! | `scripts`, `connection`, `server`, `fault` | the parsing functions |
//! | `inspection` | those of SLOWLOG, MEMORY, CLIENT LIST and CLIENT KILL |
//! | `settings` | that of CONFIG SET |
//! | `acl`, `rules` | those of ACL, and of the rules of ACL SETUSER |
//! | `topology`, `pubsub` | those of SENTINEL, CLUSTER and ROLE, and of subscriptions |
//! | `redis_only` | the names of the commands that only Redis has |
//! | `arguments` | the argument cursor |
//! | `help`, `docs`, `unknown`, `suggest` | HELP, COMMAND, unknown commands, and "did you mean" |

mod acl;
mod arguments;
mod calls;
mod compat;
mod connection;
mod data;
mod docs;
mod fault;
pub mod help;
mod inspection;
mod key_positions;
pub(super) mod permission;
mod pubsub;
mod raft;
mod redis_only;
mod rules;
mod scripts;
mod server;
mod settings;
mod subcommands;
mod suggest;
mod table;
mod topology;
mod unknown;

use crate::kv::cluster::ClusterVersion;
use crate::kv::command::{Bytes, Database};
use crate::kv::types::Spec;
use crate::protocol::types::{ClientRequest, InvalidRequest, Limits, Reply};

pub use crate::protocol::types::Arity;
use arguments::Arguments;
pub use calls::COMMANDS;
#[doc(hidden)]
pub use compat::*;
pub(super) use connection::{Credentials, Hello};
pub(super) use key_positions::is_key;
pub(crate) use permission::{AclCategory, CommandId};
use permission::{Guard, Keys, Subcommand};
pub(super) use pubsub::{SubscriptionKind, check_subscription_count};
pub(super) use scripts::writing_commands;
pub use scripts::{ScriptCache, ScriptKind};
pub(crate) use settings::{FIXED_SETTINGS, IGNORED_SETTINGS};
pub(super) use topology::HASH_SLOTS;

/// One row of the command table.
#[derive(Clone, Copy)]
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
    /// The categories through which a rule such as `+@read` allows the command.
    acl_categories: &'static [AclCategory],
    /// The subcommands, if its first argument is one.
    subcommands: &'static [Subcommand],
    /// The access that it needs to keys.
    keys: Keys,
    /// Its row in [`kv::types`](crate::kv::types), if it is always a call.
    call: Option<&'static Spec>,
    /// Parses the arguments, whose number has been checked against `arity`.
    build: Build,
    #[doc(hidden)]
    #[deprecated(note = "use `category`")]
    pub group: compat::Group,
}

/// The function that parses a command.
#[derive(Clone, Copy)]
enum Build {
    Data(crate::kv::syntax::Parse),
    Protocol(fn(Arguments<'_>) -> Result<Invocation, InvalidRequest>),
}

impl Build {
    fn run(self, arguments: Arguments<'_>) -> Result<Invocation, InvalidRequest> {
        match self {
            Build::Data(parse) => data::build(arguments, parse),
            Build::Protocol(build) => build(arguments),
        }
    }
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
    /// Hashes.
    Hash,
    /// Lists.
    List,
    /// Sets.
    Set,
    /// Sorted sets.
    SortedSet,
    /// Strings as arrays of bits.
    Bitmap,
    /// Streams.
    Stream,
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

impl Invocation {
    /// Fails for an AUTH or HELLO that cannot succeed in a cluster without users. Where such a
    /// command is not executed, this error takes precedence over the reason for that.
    pub(super) fn check_without_users(&self) -> Result<(), InvalidRequest> {
        match self {
            Invocation::Session(
                SessionCommand::Auth(credentials) | SessionCommand::Hello(_, Some(credentials)),
            ) => credentials.check_without_users(),
            _ => Ok(()),
        }
    }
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
    Hello(Hello, Option<Credentials>),
    Auth(Credentials),
    /// ACL WHOAMI
    WhoAmI,
    /// SCRIPT LOAD
    LoadScript {
        name: String,
        kind: ScriptKind,
    },
    /// CLIENT SETNAME
    SetName(Bytes),
    /// CLIENT SETINFO LIB-NAME
    SetLibraryName(Bytes),
    /// CLIENT SETINFO LIB-VER
    SetLibraryVersion(Bytes),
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
    /// SUBSCRIBE, PSUBSCRIBE
    Subscribe(SubscriptionKind, Vec<Bytes>),
    /// UNSUBSCRIBE, PUNSUBSCRIBE
    Unsubscribe(SubscriptionKind, Vec<Bytes>),
    Select(Database),
    Multi,
    Exec,
    Discard,
    Unwatch,
    Reset,
}

/// What parsing depends on besides the request.
#[derive(Clone, Copy)]
pub(super) struct Context<'a> {
    pub limits: &'a Limits,
    pub scripts: &'a dyn ScriptCache,
    /// `None` allows everything.
    pub guard: Option<&'a dyn Guard>,
    /// There is a password, or a user besides `default`. An error must then not quote an argument
    /// whose meaning is unknown.
    pub has_users: bool,
    /// A command may be parsed into a form that needs this version, but no later one.
    pub cluster_version: ClusterVersion,
}

/// Parses a request. `arguments` must not be empty; the first is the command name.
pub(super) fn parse(
    arguments: Vec<Bytes>,
    context: Context<'_>,
) -> Result<(CommandId, Invocation), InvalidRequest> {
    let mut arguments = Arguments::new(arguments, context);
    let id = take_command(&mut arguments)?;
    build(id, arguments)
}

/// Like [`parse`], for a caller that has looked up the command name.
pub(super) fn parse_found(
    command: Option<CommandId>,
    arguments: Vec<Bytes>,
    context: Context<'_>,
) -> Result<(CommandId, Invocation), InvalidRequest> {
    let Some(id) = command else { return parse(arguments, context) };
    let mut arguments = Arguments::new(arguments, context);
    arguments.word();
    build(id, arguments)
}

/// Consumes the command name and looks it up.
fn take_command(arguments: &mut Arguments<'_>) -> Result<CommandId, InvalidRequest> {
    let word = arguments.word();
    let unknown = || unknown::command(&word, arguments.words(), arguments.has_users);
    CommandId::find(&word).ok_or_else(unknown)
}

/// Parses the arguments of a command, and returns it with the subcommand that they name, if any.
/// ONCE and EXPLAIN call this for their inner command, so the guard checks that too.
fn build(
    mut id: CommandId,
    mut arguments: Arguments<'_>,
) -> Result<(CommandId, Invocation), InvalidRequest> {
    let (spec, got) = (id.spec(), arguments.count());
    if !spec.arity.allows(got) {
        return Err(InvalidRequest::Arity { command: spec.name, arity: spec.arity, got });
    }
    if let Some(word) = arguments.words().first().filter(|_| !spec.subcommands.is_empty()) {
        id = id
            .subcommand(word)
            .ok_or_else(|| unknown::subcommand(spec, word, arguments.has_users))?;
    }
    arguments.command = spec.name;
    let Some(guard) = arguments.guard else { return Ok((id, spec.build.run(arguments)?)) };
    guard.check_command(id)?;
    let invocation = spec.build.run(arguments)?;
    guard.check_keys(id, &invocation)?;
    Ok((id, invocation))
}

fn find(word: &[u8]) -> Option<&'static CommandSpec> {
    CommandId::find(word).map(CommandId::spec)
}
