//! The commands about a connection.

use super::{
    Context, Invocation, Parsed, ReplyMode, Server, SessionCommand, docs, inspection, tracking,
    unknown,
};
use crate::config::limits::CONNECTION_NAME_BYTES_MAX;
use crate::kv::bytes::{Bytes, parse_integer};
use crate::kv::commands::{Arguments, CommandRow, Secrets, commands, is};
use crate::kv::database::Database;
use crate::kv::users::DEFAULT_USER;
use crate::protocol::types::{ClientRequest, InvalidRequest, Reply, Secret, excerpt};

pub(super) const COMMANDS: &[CommandRow<Server>] = commands! {
    since V1 in Connection;
    "HELP" "[command|@topic]", between(0, 1), Server(help),
        [Slow Connection] [Keyless] + OnSentinelPort,
        "shows the first commands to try, or explains a command or a topic";
    "PING" "[message]", between(0, 1), Server(ping),
        [Fast Connection] [Keyless] + OnSentinelPort + IsProbe,
        "returns PONG, or the message";
    "ECHO" "message", exactly(1), Server(echo),
        [Fast Connection] [Keyless] + OnSentinelPort,
        "returns the message";
    "QUIT" "", exactly(0), Server(|_, _| Ok(Invocation::Request(ClientRequest::Quit))),
        [Fast Connection] [Keyless] + IsAlwaysAllowed + OnSentinelPort,
        "closes the connection";
    "HELLO" "[version] [AUTH username password] [SETNAME name]", at_least(0), Server(hello),
        [Fast Connection] [Keyless] + IsAlwaysAllowed + OnSentinelPort,
        "selects the reply protocol: 1 lines, 2 RESP2, 3 RESP3",
        secrets: Secrets::After("AUTH"),
        help: &[
            "Returns a description of the server. HELLO 1 switches back to lines.",
            "AUTH authenticates first; if that fails, nothing changes.",
            "SETNAME gives the connection a name, which CLIENT LIST shows.",
        ];
    "AUTH" "[username] password", between(1, 2), Server(auth),
        [Fast Connection] [Keyless] + IsAlwaysAllowed + OnSentinelPort,
        "authenticates this connection as the user, or as default",
        secrets: Secrets::All,
        help: &[
            "Without a name, the user is default. A failed attempt keeps the current user, and",
            "RESET ends it. While default has no password, any is accepted for it.",
        ];
    "CLIENT" "ID|INFO|LIST|KILL filter|UNBLOCK id|GETNAME|SETNAME name|\
        SETINFO attribute text|REPLY ON|OFF|SKIP|TRACKING ON|OFF [option ...]|CACHING YES|NO|\
        TRACKINGINFO|GETREDIR|NO-EVICT ON|OFF|NO-TOUCH ON|OFF|HELP", at_least(1), Server(client),
        [Slow] [Keyless] + OnSentinelPort + KeepsCachingOverride,
        "shows or changes this connection, or lists or closes any",
        "ID" exactly(0) [Slow Connection] + OnSentinelPort,
        "INFO" exactly(0) [Slow Connection] + OnSentinelPort,
        "LIST" at_least(0) [Admin Slow Dangerous Connection],
        "KILL" at_least(1) [Admin Slow Dangerous Connection],
        "UNBLOCK" between(1, 2) [Admin Slow Dangerous Connection],
        "GETNAME" exactly(0) [Slow Connection] + OnSentinelPort,
        "SETNAME" exactly(1) [Slow Connection] + OnSentinelPort,
        "SETINFO" exactly(2) [Slow Connection] + OnSentinelPort,
        "REPLY" exactly(1) [Slow Connection] + OnSentinelPort,
        "TRACKING" at_least(1) [Slow Connection] + OnSentinelPort,
        "CACHING" exactly(1) [Slow Connection] + OnSentinelPort,
        "TRACKINGINFO" exactly(0) [Slow Connection] + OnSentinelPort,
        "GETREDIR" exactly(0) [Slow Connection] + OnSentinelPort,
        "NO-EVICT" exactly(1) [Admin Slow Dangerous Connection] + OnSentinelPort,
        "NO-TOUCH" exactly(1) [Slow Connection],
        "HELP" exactly(0) [Slow Connection] + OnSentinelPort,
        help: &[
            "LIST [TYPE type] [ID id...] shows connections to all servers, and INFO this one. The",
            "type is pubsub for one with a FEED or a subscription, and otherwise normal.",
            "KILL closes those that match all of its filters, and returns how many: ID id,",
            "ADDR host:port, LADDR host:port, USER name, TYPE type, MAXAGE seconds. It spares this",
            "connection, unless SKIPME NO is given. KILL host:port closes one.",
            "Without an id or a client's address, KILL covers only this server.",
            "UNBLOCK id [TIMEOUT|ERROR] ends the wait of a client in BLPOP or the like.",
            "REPLY OFF suppresses replies until REPLY ON; REPLY SKIP suppresses the next one.",
            "TRACKING ON reports changes to the keys that this connection has read. It needs",
            "HELLO 3, or REDIRECT id to a subscriber. BCAST [PREFIX prefix]... reports unread keys",
            "too. OPTIN tracks only the command after CACHING YES, and OPTOUT all but the command",
            "after CACHING NO. NOLOOP leaves out the connection's own writes.",
            "NO-EVICT and NO-TOUCH only set a flag in LIST.",
            "Example: CLIENT SETNAME teacher, then CLIENT LIST",
        ];
    "COMMAND" "[COUNT|LIST|INFO|DOCS|GETKEYS|HELP] [name ...]", at_least(0), Server(docs::command),
        [Slow Connection] [Keyless] + OnSentinelPort,
        "describes the commands in machine-readable form",
        "COUNT" at_least(0) [Slow Connection],
        "LIST" at_least(0) [Slow Connection],
        "INFO" at_least(0) [Slow Connection],
        "DOCS" at_least(0) [Slow Connection],
        "GETKEYS" at_least(0) [Slow Connection],
        "HELP" exactly(0) [Slow Connection],
        help: &[
            "COMMAND COUNT                   the number of commands",
            "COMMAND LIST [FILTERBY filter]  their names, by ACLCAT, PATTERN or MODULE",
            "COMMAND INFO [name ...]         their arities, flags and key positions",
            "COMMAND DOCS [name ...]         their summaries and arguments",
            "COMMAND GETKEYS command ...     the keys in this request",
        ];
    "SELECT" "index", exactly(1), Server(select),
        [Fast Connection] [Keyless] + SelectsDatabase,
        "switches this connection to the database with this number, from 0 to 15";
    "RESET" "", exactly(0), Server(|_, _| Ok(Invocation::Session(SessionCommand::Reset))),
        [Fast Connection] [Keyless] + IsAlwaysAllowed + OnSentinelPort + ResetsConnection,
        "resets the connection to its initial state";
    "READONLY" "", exactly(0), Server(no_op),
        [Fast Connection] [Keyless],
        "has no effect; every server accepts reads";
    "READWRITE" "", exactly(0), Server(no_op),
        [Fast Connection] [Keyless],
        "has no effect; every server accepts writes";
    "ASKING" "", exactly(0), Server(no_op),
        [Fast Connection] [Keyless],
        "has no effect; every server has every key";
};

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
    pub fn check_without_users(&self) -> Parsed<()> {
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
fn ping(_: &Context<'_>, mut arguments: Arguments<'_>) -> Parsed<Invocation> {
    Ok(Invocation::Session(SessionCommand::Ping { message: arguments.optional().cloned() }))
}

/// ECHO message
fn echo(_: &Context<'_>, mut arguments: Arguments<'_>) -> Parsed<Invocation> {
    Ok(Invocation::Session(SessionCommand::Echo { message: arguments.word()?.clone() }))
}

/// HELP [command]
fn help(_: &Context<'_>, mut arguments: Arguments<'_>) -> Parsed<Invocation> {
    Ok(Invocation::Session(SessionCommand::Help { command: arguments.optional().cloned() }))
}

/// READONLY, READWRITE: no-ops, because every server accepts both reads and writes.
fn no_op(_: &Context<'_>, _: Arguments<'_>) -> Parsed<Invocation> {
    Ok(Invocation::Reply(Reply::Ok))
}

/// SELECT index
fn select(_: &Context<'_>, mut arguments: Arguments<'_>) -> Parsed<Invocation> {
    let number = arguments.integer()?;
    Ok(match Database::new(number) {
        Some(database) => Invocation::Session(SessionCommand::Select(database)),
        // As in Redis, this does not abort a transaction.
        None => Invocation::Reply(Reply::err("DB index is out of range")),
    })
}

/// HELLO [version [AUTH username password] [SETNAME name]]
fn hello(context: &Context<'_>, mut arguments: Arguments<'_>) -> Parsed<Invocation> {
    let version = match arguments.optional() {
        None => None,
        Some(word) => match parse_integer(word) {
            None => {
                let text = "Protocol version is not an integer or out of range";
                return Err(InvalidRequest::other(text));
            }
            Some(number) if number < 1 => return Err(InvalidRequest::ProtocolVersion),
            // A newer client gets the newest supported version.
            Some(number) => Some(u8::try_from(number.min(3)).expect("from 1 to 3")),
        },
    };
    let mut name = None;
    let mut credentials = None::<Credentials>;
    while let Some(option) = arguments.optional() {
        // Without users, wrong credentials are reported before an error in a later option.
        let earlier = credentials.as_ref().filter(|_| !context.has_users);
        let earlier = earlier.map_or(Ok(()), Credentials::check_without_users);
        if is(option, "SETNAME") && !arguments.is_empty() {
            name = Some(connection_name(arguments.word()?).or_else(|it| earlier.and(Err(it)))?);
            continue;
        }
        earlier?;
        if !is(option, "AUTH") || arguments.len() < 2 {
            return Err(invalid_hello_option(option, context.has_users));
        }
        let user = Some(arguments.word()?.clone());
        let password = arguments.word()?.clone().into();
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
fn auth(_: &Context<'_>, mut arguments: Arguments<'_>) -> Parsed<Invocation> {
    let user = (arguments.len() > 1).then(|| arguments.word()).transpose()?.cloned();
    let password = arguments.word()?.clone().into();
    Ok(Invocation::Session(SessionCommand::Auth(Credentials { user, password })))
}

/// A name must be printable in CLIENT LIST, where spaces separate fields.
fn connection_name(name: &Bytes) -> Parsed<Bytes> {
    if !name.iter().all(u8::is_ascii_graphic) {
        let text = "Client names cannot contain spaces, newlines or special characters.";
        return Err(InvalidRequest::other(text));
    }
    let bytes = name.len();
    let max = CONNECTION_NAME_BYTES_MAX;
    if bytes > max {
        return Err(InvalidRequest::TooBig(format!(
            "bytes of the name: {bytes}, the limit is {max}; choose a shorter one"
        )));
    }
    Ok(name.clone())
}

/// CLIENT subcommand …
fn client(context: &Context<'_>, mut arguments: Arguments<'_>) -> Parsed<Invocation> {
    let command = match arguments.subcommand()? {
        "ID" => SessionCommand::Id,
        "INFO" => SessionCommand::Info,
        "GETNAME" => SessionCommand::GetName,
        "SETNAME" => SessionCommand::SetName(connection_name(arguments.word()?)?),
        "LIST" => return inspection::client_list(arguments),
        "KILL" => return inspection::client_kill(arguments),
        "UNBLOCK" => return inspection::client_unblock(arguments),
        "HELP" => return Ok(Invocation::Reply(super::help::subcommands(arguments.spec))),
        "REPLY" => return reply_mode(arguments),
        "TRACKING" => {
            let is_on = choice(&mut arguments, "ON", "OFF")?;
            SessionCommand::Track(tracking::options(is_on, arguments, context.limits)?)
        }
        "CACHING" => SessionCommand::SetCaching(choice(&mut arguments, "YES", "NO")?),
        "TRACKINGINFO" => SessionCommand::TrackingInfo,
        "GETREDIR" => SessionCommand::GetRedirect,
        "NO-EVICT" => SessionCommand::SetNoEvict(choice(&mut arguments, "ON", "OFF")?),
        "NO-TOUCH" => SessionCommand::SetNoTouch(choice(&mut arguments, "ON", "OFF")?),
        _ => return set_info(arguments),
    };
    Ok(Invocation::Session(command))
}

/// Whether the next argument is `yes`. Otherwise it must be `no`.
fn choice(arguments: &mut Arguments<'_>, yes: &str, no: &str) -> Parsed<bool> {
    match arguments.word()? {
        word if is(word, yes) => Ok(true),
        word if is(word, no) => Ok(false),
        word => Err(arguments.unexpected(&format!("{yes} or {no}"), word)),
    }
}

/// CLIENT REPLY must be honored: after one unexpected reply, the client would match every later
/// reply to the wrong command.
fn reply_mode(mut arguments: Arguments<'_>) -> Parsed<Invocation> {
    let word = arguments.word()?;
    let modes = [("ON", ReplyMode::On), ("SKIP", ReplyMode::Skip), ("OFF", ReplyMode::Off)];
    match modes.into_iter().find(|(name, _)| is(word, name)) {
        Some((_, mode)) => Ok(Invocation::Session(SessionCommand::SetReplyMode(mode))),
        None => Err(arguments.unexpected("ON, OFF or SKIP", word)),
    }
}

/// Client libraries send their name and version. CLIENT LIST shows them.
fn set_info(mut arguments: Arguments<'_>) -> Parsed<Invocation> {
    let attribute = arguments.word()?;
    if !is(attribute, "LIB-NAME") && !is(attribute, "LIB-VER") {
        return Err(InvalidRequest::Other(format!("Unrecognized option '{}'", excerpt(attribute))));
    }
    let text = connection_name(arguments.word()?)?;
    Ok(Invocation::Session(match is(attribute, "LIB-NAME") {
        true => SessionCommand::SetLibraryName(text),
        false => SessionCommand::SetLibraryVersion(text),
    }))
}
