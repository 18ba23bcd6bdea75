//! The released command table, and the first release's way to parse a command.
#![allow(deprecated)]

pub use super::compat::help::Group;
use super::compat::{Local, Request, unsupported, without_users};
use super::{InvalidRequest, Reply};
use crate::kv::arity::Arity;
use crate::kv::bytes::Bytes;
use crate::kv::cluster::ClusterVersion;
use crate::kv::commands::{Section, Spec};
use crate::protocol::types::Limits;

use crate::protocol::commands::table::LISTED;
use crate::protocol::commands::{
    Context, Hello, Invocation, ReplyMode, ScriptCache, SessionCommand,
};
pub use crate::protocol::commands::{ScriptCache as ScriptNames, ScriptKind as Purpose};
pub use CommandSpec as Entry;

pub(crate) mod help {
    pub use crate::compat::protocol::functions::help;
}

pub static COMMANDS: &[CommandSpec] = &{
    let (mut specs, mut at) = ([CommandSpec::of(LISTED[0].spec()); LISTED.len()], 0);
    while at < specs.len() {
        specs[at] = CommandSpec::of(LISTED[at].spec());
        at += 1;
    }
    specs
};

/// One row of the command table.
#[derive(Clone, Copy)]
#[non_exhaustive]
pub struct CommandSpec {
    /// The command name, in upper case. Lookup is case-insensitive.
    pub name: &'static str,
    /// The usage string that HELP shows. Lower-case words are placeholders, upper-case words are
    /// literal, `[]` marks optional parts and `|` separates alternatives.
    pub arguments: &'static str,
    pub arity: Arity,
    pub summary: &'static str,
    /// The section of HELP that lists the command.
    pub category: Category,
    pub writes: bool,
    #[deprecated(note = "use `category`")]
    pub group: Group,
}

impl CommandSpec {
    const fn of(spec: &Spec) -> CommandSpec {
        let Spec { name, usage: arguments, arity, summary, writes, .. } = *spec;
        let category = match spec.section {
            Section::Data | Section::HyperLogLog => Category::Data,
            Section::Transactions => Category::Transactions,
            Section::Expiry => Category::Expiry,
            Section::Scan => Category::Scan,
            Section::Connection => Category::Connection,
            Section::Hash => Category::Hash,
            Section::List => Category::List,
            Section::Set => Category::Set,
            Section::SortedSet => Category::SortedSet,
            Section::Bitmap => Category::Bitmap,
            Section::Stream => Category::Stream,
            Section::Server | Section::Log => Category::Server,
        };
        CommandSpec {
            name,
            arguments,
            arity,
            summary,
            category,
            writes,
            group: Group::of(category),
        }
    }
}

/// A section of HELP.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Category {
    Data,
    /// Compare-and-set, transactions and exactly-once writes.
    Transactions,
    Expiry,
    /// Range scans and change feeds.
    Scan,
    /// Introspection and administration.
    Server,
    Connection,
    Hash,
    List,
    Set,
    SortedSet,
    /// Strings as arrays of bits.
    Bitmap,
    Stream,
}

#[deprecated(note = "use `protocol::Session`")]
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    Ask(Request),
    Answer(Reply),
    Session(Session),
}

#[deprecated(note = "use `protocol::Session`")]
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Session {
    Hello { version: Option<u8>, name: Option<Bytes> },
    SetName(Bytes),
    GetName,
    Id,
    Info,
    Replies { unwanted: u64 },
    Multi,
    Exec,
    Discard,
    Unwatch,
    Reset,
}

#[deprecated(note = "use `protocol::Session`")]
pub fn understand(
    arguments: Vec<Bytes>,
    limits: &Limits,
    scripts: &dyn ScriptCache,
) -> Result<Action, InvalidRequest> {
    let context = Context {
        limits,
        scripts,
        guard: None,
        has_users: false,
        cluster_version: ClusterVersion::V1,
    };
    Ok(match crate::protocol::commands::parse(&arguments, &context)?.1 {
        Invocation::Request(request) => Action::Ask(Request::of(request.into())?),
        Invocation::Reply(reply) => Action::Answer(reply.into()),
        Invocation::Session(command) => session_action(command, scripts)?,
    })
}

fn session_action(
    command: SessionCommand,
    scripts: &dyn ScriptCache,
) -> Result<Action, InvalidRequest> {
    let local = |local| Ok(Action::Ask(Request::Local(local)));
    Ok(Action::Session(match command {
        SessionCommand::Ping { message } => return local(Local::Ping { message }),
        SessionCommand::Echo { message } => return local(Local::Echo { message }),
        SessionCommand::Help { command } => return local(Local::Help { command }),
        SessionCommand::Hello(Hello { version, name }, credentials) => {
            credentials.map_or(Ok(()), |it| it.check_without_users())?;
            Session::Hello { version, name }
        }
        SessionCommand::Auth(credentials) => {
            return Ok(credentials.check_without_users().map(|()| Action::Answer(Reply::Ok))?);
        }
        SessionCommand::Subscribe(..)
        | SessionCommand::Unsubscribe(..)
        | SessionCommand::Track(_)
        | SessionCommand::SetCaching(_)
        | SessionCommand::TrackingInfo
        | SessionCommand::GetRedirect
        | SessionCommand::SetNoEvict(_)
        | SessionCommand::SetNoTouch(_) => {
            return Err(unsupported());
        }
        SessionCommand::LoadScript { name, kind } => {
            scripts.remember(name.clone(), kind);
            return Ok(Action::Answer(Reply::Value(name.into())));
        }
        SessionCommand::WhoAmI => return Err(without_users()),
        SessionCommand::Select(_)
        | SessionCommand::SetLibraryName(_)
        | SessionCommand::SetLibraryVersion(_) => {
            return Ok(Action::Answer(Reply::Ok));
        }
        SessionCommand::SetName(name) => Session::SetName(name),
        SessionCommand::SetReplyMode(mode) => Session::Replies {
            unwanted: match mode {
                ReplyMode::On => 0,
                ReplyMode::Skipping => 1,
                ReplyMode::Skip => 2,
                ReplyMode::Off => u64::MAX,
            },
        },
        SessionCommand::GetName => Session::GetName,
        SessionCommand::Id => Session::Id,
        SessionCommand::Info => Session::Info,
        SessionCommand::Multi => Session::Multi,
        SessionCommand::Exec => Session::Exec,
        SessionCommand::Discard => Session::Discard,
        SessionCommand::Unwatch => Session::Unwatch,
        SessionCommand::Reset => Session::Reset,
    }))
}
