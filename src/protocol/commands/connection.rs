//! Connection commands, WATCH and ONCE.

use crate::kv::cluster::ClusterVersion;
use crate::kv::command::{Bytes, Database, parse_integer};
use crate::kv::request::Proposal;
use crate::kv::types::BlockingCall;
use crate::kv::users::DEFAULT_USER;
use crate::limits::CONNECTION_NAME_BYTES_MAX;
use crate::protocol::types::{Arity, ClientRequest, InvalidRequest, Reply, Secret, excerpt};

use super::arguments::{Arguments, is};
use super::{Invocation, SessionCommand, build, inspection, take_command, unknown};

/// An attempt that finds nothing would use up the sequence number.
const ONCE_CANNOT_WAIT: &str = "ONCE cannot wait; use the command that does not block, such as \
    LPOP, LMOVE or XREADGROUP without BLOCK";

/// What HELLO changes. `None` keeps the current version or name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Hello {
    pub version: Option<u8>,
    pub name: Option<Bytes>,
}

/// The arguments of AUTH.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Credentials {
    /// `None` stands for `default`.
    pub user: Option<Bytes>,
    pub password: Secret,
}

impl Credentials {
    pub fn is_for_default(&self) -> bool {
        self.user.as_deref().is_none_or(|user| user == DEFAULT_USER)
    }

    /// The verdict of Redis when `default` is the only user and has no password.
    pub fn check_without_users(&self) -> Result<(), InvalidRequest> {
        match self.user {
            None => Err(InvalidRequest::Other(
                "AUTH <password> called without any password configured for the default user. Are \
                 you sure your configuration is correct?"
                    .to_owned(),
            )),
            Some(_) if self.is_for_default() => Ok(()),
            Some(_) => Err(InvalidRequest::Password),
        }
    }
}

/// PING [message]
pub fn ping(mut arguments: Arguments<'_>) -> Result<Invocation, InvalidRequest> {
    Ok(Invocation::Session(SessionCommand::Ping { message: arguments.next() }))
}

/// ECHO message
pub fn echo(mut arguments: Arguments<'_>) -> Result<Invocation, InvalidRequest> {
    Ok(Invocation::Session(SessionCommand::Echo { message: arguments.word() }))
}

/// HELP [command]
pub fn help(mut arguments: Arguments<'_>) -> Result<Invocation, InvalidRequest> {
    Ok(Invocation::Session(SessionCommand::Help { command: arguments.next() }))
}

/// READONLY, READWRITE: no-ops, because every server accepts both reads and writes.
pub fn no_op(_: Arguments<'_>) -> Result<Invocation, InvalidRequest> {
    Ok(Invocation::Reply(Reply::Ok))
}

/// SELECT index
pub fn select(mut arguments: Arguments<'_>) -> Result<Invocation, InvalidRequest> {
    let number = arguments.number()?;
    if number != 0 && arguments.cluster_version < ClusterVersion::V6 {
        return Err(InvalidRequest::DatabaseIndex);
    }
    Ok(match Database::new(number) {
        Some(database) => Invocation::Session(SessionCommand::Select(database)),
        // As in Redis, this does not abort a transaction.
        None => Invocation::Reply(Reply::err("DB index is out of range")),
    })
}

/// HELLO [version [AUTH username password] [SETNAME name]]
pub fn hello(mut arguments: Arguments<'_>) -> Result<Invocation, InvalidRequest> {
    let version = match arguments.next() {
        None => None,
        Some(word) => match parse_integer(&word) {
            None => {
                let text = "Protocol version is not an integer or out of range";
                return Err(InvalidRequest::Other(text.to_owned()));
            }
            Some(number) if number < 1 => return Err(InvalidRequest::ProtocolVersion),
            // A newer client gets the newest supported version.
            Some(number) => Some(u8::try_from(number.min(3)).expect("from 1 to 3")),
        },
    };
    let (mut name, mut credentials) = (None, None::<Credentials>);
    while let Some(option) = arguments.next() {
        // Without users, wrong credentials are reported before an error in a later option.
        let earlier = credentials.as_ref().filter(|_| !arguments.has_users);
        let earlier = earlier.map_or(Ok(()), Credentials::check_without_users);
        if is(&option, "SETNAME") && arguments.count() > 0 {
            name = Some(connection_name(arguments.word()).or_else(|it| earlier.and(Err(it)))?);
            continue;
        }
        earlier?;
        if !is(&option, "AUTH") || arguments.count() < 2 {
            return Err(invalid_hello_option(&option, arguments.has_users));
        }
        let (user, password) = (Some(arguments.word()), arguments.word().into());
        credentials = Some(Credentials { user, password });
    }
    Ok(Invocation::Session(SessionCommand::Hello(Hello { version, name }, credentials)))
}

/// The word may be a password that is out of place, or the rest of one that has a space.
fn invalid_hello_option(word: &[u8], has_users: bool) -> InvalidRequest {
    let is_hidden = has_users && !is(word, "AUTH") && !is(word, "SETNAME");
    let word = if is_hidden { unknown::REDACTED.into() } else { unknown::shown(word, false) };
    InvalidRequest::Other(format!("Syntax error in HELLO option '{word}'"))
}

/// AUTH [username] password
pub fn auth(mut arguments: Arguments<'_>) -> Result<Invocation, InvalidRequest> {
    let user = (arguments.count() > 1).then(|| arguments.word());
    let password = arguments.word().into();
    Ok(Invocation::Session(SessionCommand::Auth(Credentials { user, password })))
}

/// A name must be printable in CLIENT LIST, where spaces separate fields.
fn connection_name(name: Bytes) -> Result<Bytes, InvalidRequest> {
    if !name.iter().all(u8::is_ascii_graphic) {
        let text = "Client names cannot contain spaces, newlines or special characters.";
        return Err(InvalidRequest::Other(text.to_owned()));
    }
    let (bytes, max) = (name.len(), CONNECTION_NAME_BYTES_MAX);
    if bytes > max {
        return Err(InvalidRequest::TooBig(format!(
            "bytes of the name: {bytes}, the limit is {max}"
        )));
    }
    Ok(name)
}

/// CLIENT ID|INFO|LIST …|KILL …|UNBLOCK …|GETNAME|SETNAME name|SETINFO …|REPLY ON|OFF|SKIP
pub fn client(mut arguments: Arguments<'_>) -> Result<Invocation, InvalidRequest> {
    let word = arguments.word();
    if is(&word, "LIST") {
        return inspection::client_list(arguments);
    }
    if is(&word, "UNBLOCK") {
        return inspection::client_unblock(arguments);
    }
    if is(&word, "KILL") {
        return inspection::client_kill(arguments);
    }
    let subcommands = [
        ("ID", "CLIENT ID", 0),
        ("INFO", "CLIENT INFO", 0),
        ("GETNAME", "CLIENT GETNAME", 0),
        ("SETNAME", "CLIENT SETNAME", 1),
        ("SETINFO", "CLIENT SETINFO", 2),
        ("REPLY", "CLIENT REPLY", 1),
    ];
    let Some((name, command, count)) = subcommands.into_iter().find(|(name, ..)| is(&word, name))
    else {
        return Err(InvalidRequest::UnknownSubcommand { command: "CLIENT", word: excerpt(&word) });
    };
    if arguments.count() != count {
        let (arity, got) = (Arity::exactly(count), arguments.count());
        return Err(InvalidRequest::Arity { command, arity, got });
    }
    match name {
        "ID" => Ok(Invocation::Session(SessionCommand::Id)),
        "INFO" => Ok(Invocation::Session(SessionCommand::Info)),
        "GETNAME" => Ok(Invocation::Session(SessionCommand::GetName)),
        "SETNAME" => {
            Ok(Invocation::Session(SessionCommand::SetName(connection_name(arguments.word())?)))
        }
        "REPLY" => reply_mode(arguments),
        _ => set_info(arguments),
    }
}

/// CLIENT REPLY must be honored: after one unexpected reply, the client would match every later
/// reply to the wrong command.
fn reply_mode(mut arguments: Arguments<'_>) -> Result<Invocation, InvalidRequest> {
    let word = arguments.word();
    let modes = [("ON", 0), ("SKIP", 2), ("OFF", u64::MAX)];
    match modes.into_iter().find(|(name, _)| is(&word, name)) {
        Some((_, count)) => Ok(Invocation::Session(SessionCommand::SuppressReplies { count })),
        None => Err(arguments.unexpected("ON, OFF or SKIP", &word)),
    }
}

/// Client libraries send their name and version. CLIENT LIST shows them.
fn set_info(mut arguments: Arguments<'_>) -> Result<Invocation, InvalidRequest> {
    let attribute = arguments.word();
    if !is(&attribute, "LIB-NAME") && !is(&attribute, "LIB-VER") {
        return Err(InvalidRequest::Other(format!(
            "Unrecognized option '{}'",
            excerpt(&attribute)
        )));
    }
    let text = connection_name(arguments.word())?;
    Ok(Invocation::Session(match is(&attribute, "LIB-NAME") {
        true => SessionCommand::SetLibraryName(text),
        false => SessionCommand::SetLibraryVersion(text),
    }))
}

/// WATCH key…
pub fn watch(arguments: Arguments<'_>) -> Result<Invocation, InvalidRequest> {
    Ok(Invocation::Request(ClientRequest::Watch {
        database: Database::FIRST,
        keys: arguments.keys()?,
    }))
}

/// ONCE client sequence command…
pub fn once(mut arguments: Arguments<'_>) -> Result<Invocation, InvalidRequest> {
    let client = arguments.key()?;
    if client.is_empty() {
        return Err(InvalidRequest::Other("ONCE: the client name is empty".to_owned()));
    }
    let sequence = arguments.position(1)?;
    let id = take_command(&mut arguments)?;
    let spec = id.spec();
    let not_a_write = || {
        let name = spec.name;
        InvalidRequest::Other(format!("ONCE takes a single write command, and {name} is not one"))
    };
    // Checked before parsing the inner command, so that nested ONCEs cannot recurse deeply (S89).
    let is_logged = spec.writes || spec.name.starts_with("EVAL") || spec.name == "SCRIPT";
    if !is_logged || spec.name == "ONCE" {
        return Err(not_a_write());
    }
    match build(id, arguments)?.1 {
        Invocation::Request(ClientRequest::Write(Proposal::Single(statement))) => {
            if BlockingCall::of(&statement.action).is_some() {
                return Err(InvalidRequest::Other(ONCE_CANNOT_WAIT.to_owned()));
            }
            let once = Proposal::Once { client, sequence, statement };
            Ok(Invocation::Request(ClientRequest::Write(once)))
        }
        _ => Err(not_a_write()),
    }
}
