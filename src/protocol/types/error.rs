//! Errors, classified by what a client may conclude from them.
//!
//! Each class is a type: [`InvalidRequest`] (retrying does not help), [`Refused`] (certainly not
//! executed, so retrying is safe) and [`Unknown`] (may have been executed). Code that creates an
//! error has to pick a type, so a typo in a string cannot turn an unknown outcome into a refusal.
//!
//! Each error has two messages. The line protocol uses `Display`, which says what went wrong and
//! where. RESP uses [`Error::resp_message`], which copies Redis because clients and their tests
//! compare the text.

use std::fmt;

use crate::kv::command::Arity;
use crate::kv::types::SyntaxError;
pub use crate::kv::types::excerpt;

/// An error reply.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Error {
    /// The request is invalid, or does not fit the stored data. A retry gets the same error until
    /// one of the two changes.
    Wrong(InvalidRequest),
    /// The request was certainly not executed and never will be.
    Refused(Refused),
    /// The request may have been executed, or may still be.
    Unknown(Unknown),
}

/// Why a request is invalid. No part of it was executed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum InvalidRequest {
    /// ERR with this message, in all protocols. An error of access control or of SENTINEL has its
    /// own code instead, as the first word of the message.
    Other(String),
    /// ERR: unknown or conflicting options. The message says which.
    Syntax(String),
    /// ERR: no such command.
    UnknownCommand {
        /// The name that the client sent, escaped and truncated.
        word: String,
        /// The first few arguments, each quoted and followed by a space.
        arguments: String,
        /// The closest known command, as a suggestion.
        nearest: Option<&'static str>,
    },
    /// ERR: no such subcommand.
    UnknownSubcommand {
        /// The command.
        command: &'static str,
        /// The name that the client sent, escaped and truncated.
        word: String,
    },
    /// ERR: too few or too many arguments.
    Arity {
        /// The command.
        command: &'static str,
        /// The expected number of arguments.
        arity: Arity,
        /// The actual number of arguments.
        got: usize,
    },
    /// ERR: an odd number of arguments where key-value pairs are expected.
    Pairs {
        /// The command.
        command: &'static str,
        /// The actual number of arguments.
        got: usize,
    },
    /// ERR: an expiry time that overflows, or is not positive where it must be.
    ExpireTime {
        /// The command, or `None` if the state machine detected the error.
        command: Option<&'static str>,
    },
    /// ERR: a database other than 0, below cluster version 6.
    DatabaseIndex,
    /// ERR: an invalid SCAN cursor.
    Cursor,
    /// TOOBIG: over a limit.
    TooBig(String),
    /// NOTINT: not an integer.
    NotInteger,
    /// NOTINT: the result would overflow.
    Overflow,
    /// NOPROTO: HELLO with a version that does not exist.
    ProtocolVersion,
    /// ERR: a transaction command in the wrong state.
    Transaction(TransactionError),
    /// NOPERM: admin commands are accepted only from the server's own host.
    NotPermitted,
    /// NOPERM: an unsupported script. The code is not ERR because the PHP client turns that into
    /// `false`, which a program acquiring a lock would read as "held by someone else".
    UnknownScript {
        /// The command that carried the script.
        command: &'static str,
    },
    /// WRONGPASS: a wrong password, or a user who is off or does not exist.
    Password,
    /// NOSCRIPT: EVALSHA with a hash that is not in the script cache.
    NoScript,
    /// EXECABORT: the transaction was not executed because a command failed to queue.
    Discarded,
    /// EXECABORT: the transaction was not executed because a WATCH failed.
    WatchFailed,
}

/// A transaction command in the wrong state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TransactionError {
    /// MULTI within MULTI.
    Nested,
    /// EXEC without MULTI.
    ExecOutside,
    /// DISCARD without MULTI.
    DiscardOutside,
    /// WATCH within MULTI.
    WatchInside,
}

/// Why a request was refused. Use it only where it is certain that no log entry exists for the
/// request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Refused {
    /// NOLEADER: no leader is known, and the request never left this server.
    NoLeader(String),
    /// NOTLEADER: the command must be sent to the leader.
    NotLeader {
        /// The leader's id.
        server: u32,
        /// The leader's client address.
        address: String,
    },
    /// TRYAGAIN: a limit was reached.
    TryAgain {
        /// What reached the limit.
        limit: &'static str,
        /// The limit's value.
        max: usize,
    },
    /// TRYAGAIN: the request timed out waiting for capacity or for a response.
    Busy(&'static str),
    /// NOSPACE: the leader's disk is full, or the disks of a majority are.
    NoSpace {
        /// The full server.
        server: u32,
        /// The size of its data directory.
        used_bytes: u64,
        /// The limit on that size.
        limit_bytes: u64,
    },
    /// NOSPACE: keys and values have reached their memory limit.
    StoreFull {
        /// The memory in use.
        used_bytes: u64,
        /// The memory limit.
        limit_bytes: u64,
    },
    /// LOADING: this server is starting.
    Loading {
        /// The current startup phase.
        doing: &'static str,
        /// Time since startup began.
        seconds: u64,
    },
    /// SHUTDOWN: this server is stopping.
    Shutdown,
}

/// The outcome is unknown. The message says what is known.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unknown(pub String);

impl Error {
    /// The error code in the line protocol: the stable first word of the reply.
    pub fn code(&self) -> &'static str {
        match self {
            Error::Wrong(InvalidRequest::Other(text)) => split_code(text).0,
            Error::Wrong(InvalidRequest::TooBig(_)) => "TOOBIG",
            Error::Wrong(InvalidRequest::NotInteger | InvalidRequest::Overflow) => "NOTINT",
            Error::Wrong(InvalidRequest::ProtocolVersion) => "NOPROTO",
            Error::Wrong(InvalidRequest::NotPermitted | InvalidRequest::UnknownScript { .. }) => {
                "NOPERM"
            }
            Error::Wrong(InvalidRequest::Password) => "WRONGPASS",
            Error::Wrong(InvalidRequest::NoScript) => "NOSCRIPT",
            Error::Wrong(InvalidRequest::Discarded | InvalidRequest::WatchFailed) => "EXECABORT",
            Error::Wrong(_) => "ERR",
            Error::Refused(Refused::NoLeader(_)) => "NOLEADER",
            Error::Refused(Refused::NotLeader { .. }) => "NOTLEADER",
            Error::Refused(Refused::TryAgain { .. } | Refused::Busy(_)) => "TRYAGAIN",
            Error::Refused(Refused::NoSpace { .. } | Refused::StoreFull { .. }) => "NOSPACE",
            Error::Refused(Refused::Loading { .. }) => "LOADING",
            Error::Refused(Refused::Shutdown) => "SHUTDOWN",
            Error::Unknown(_) => "UNKNOWN",
        }
    }

    /// The code and message in the line protocol.
    pub(crate) fn line_message(&self) -> String {
        match self {
            Error::Wrong(InvalidRequest::Other(it)) if it.starts_with(VERBATIM) => self.to_string(),
            _ => format!("{} {self}", self.code()),
        }
    }

    /// The code and message for RESP clients. Matches Redis wherever Redis has an equivalent.
    pub fn resp_message(&self) -> String {
        match self {
            Error::Wrong(invalid) => invalid.resp_message(),
            Error::Refused(Refused::NoLeader(text)) => format!("CLUSTERDOWN No leader: {text}"),
            Error::Refused(Refused::NotLeader { address, .. }) => format!("MOVED 0 {address}"),
            // Redis clients know this code and retry.
            Error::Refused(Refused::Shutdown) => format!("LOADING {self}"),
            _ => format!("{} {self}", self.code()),
        }
    }
}

/// Starts the text of an [`InvalidRequest::Other`] that has a code of its own choice, as a script's
/// error may. The rest is sent as it is.
const VERBATIM: char = '\0';

/// The code and the message in an [`InvalidRequest::Other`]. Released programs match that enum
/// exhaustively, so these codes cannot have variants.
fn split_code(text: &str) -> (&'static str, &str) {
    let split = |code: &'static str| Some((code, text.strip_prefix(code)?.strip_prefix(' ')?));
    ["NOAUTH", "NOPERM", "NOQUORUM", "EXECABORT", "WRONGTYPE", "TRYAGAIN", "OOM"]
        .into_iter()
        .chain(["BUSYGROUP", "NOGROUP"])
        .find_map(split)
        .unwrap_or(("ERR", text.strip_prefix(VERBATIM).unwrap_or(text)))
}

impl InvalidRequest {
    /// An error of the state machine, which is a code and a message as in RESP.
    pub(in crate::protocol) fn from_text(text: &str) -> InvalidRequest {
        let error = match text.split_once(' ') {
            Some(("ERR", message)) => [InvalidRequest::NotInteger, InvalidRequest::Overflow]
                .into_iter()
                .find(|error| error.resp_message() == text)
                .unwrap_or_else(|| InvalidRequest::Other(message.to_owned())),
            Some(("TOOBIG", message)) => InvalidRequest::TooBig(message.to_owned()),
            _ => InvalidRequest::Other(text.to_owned()),
        };
        match error.resp_message() == text {
            true => error,
            false => InvalidRequest::Other(format!("{VERBATIM}{text}")),
        }
    }

    /// NOAUTH: the connection has not authenticated.
    pub(crate) fn not_authenticated() -> InvalidRequest {
        InvalidRequest::Other("NOAUTH Authentication required.".to_owned())
    }

    /// NOPERM: the user lacks a right.
    pub(crate) fn no_permission(text: &str) -> InvalidRequest {
        InvalidRequest::Other(format!("NOPERM {text}"))
    }

    /// EXECABORT: EXEC itself was refused with this error.
    pub(crate) fn discarded_because(error: &InvalidRequest) -> InvalidRequest {
        let cause = error.resp_message();
        InvalidRequest::Other(format!("EXECABORT Transaction discarded because of: {cause}"))
    }

    /// Whether the user lacks a right.
    pub(crate) fn is_no_permission(&self) -> bool {
        matches!(self, InvalidRequest::Other(text) if split_code(text).0 == "NOPERM")
    }

    fn resp_message(&self) -> String {
        match self {
            InvalidRequest::Other(text) if text.starts_with(VERBATIM) => self.to_string(),
            InvalidRequest::Other(text) => format!("{} {self}", split_code(text).0),
            InvalidRequest::Syntax(text) => SyntaxError::Syntax(text.clone()).text(),
            InvalidRequest::UnknownCommand { word, arguments, .. } => {
                format!("ERR unknown command '{word}', with args beginning with: {arguments}")
            }
            InvalidRequest::UnknownSubcommand { command, word }
                if matches!(*command, "XGROUP" | "XINFO" | "PUBSUB") =>
            {
                format!("ERR unknown subcommand '{word}'. Try {command} HELP.")
            }
            InvalidRequest::UnknownSubcommand { command, word } => {
                format!("ERR unknown subcommand '{word}'. Try HELP {command}.")
            }
            &InvalidRequest::Arity { command, arity, got } => {
                SyntaxError::Arity { command, arity, got }.text()
            }
            &InvalidRequest::Pairs { command, got } => SyntaxError::Pairs { command, got }.text(),
            &InvalidRequest::ExpireTime { command } => SyntaxError::ExpireTime { command }.text(),
            InvalidRequest::DatabaseIndex => SyntaxError::DatabaseIndex.text(),
            InvalidRequest::Cursor => SyntaxError::Cursor.text(),
            InvalidRequest::NotInteger => SyntaxError::NotInteger.text(),
            InvalidRequest::Overflow => SyntaxError::Overflow.text(),
            InvalidRequest::ProtocolVersion => "NOPROTO unsupported protocol version".to_owned(),
            InvalidRequest::Transaction(TransactionError::Nested) => {
                "ERR MULTI calls can not be nested".to_owned()
            }
            InvalidRequest::Transaction(TransactionError::ExecOutside) => {
                "ERR EXEC without MULTI".to_owned()
            }
            InvalidRequest::Transaction(TransactionError::DiscardOutside) => {
                "ERR DISCARD without MULTI".to_owned()
            }
            InvalidRequest::Transaction(TransactionError::WatchInside) => {
                "ERR WATCH inside MULTI is not allowed".to_owned()
            }
            InvalidRequest::Discarded => {
                "EXECABORT Transaction discarded because of previous errors.".to_owned()
            }
            InvalidRequest::WatchFailed => {
                "EXECABORT Transaction discarded because WATCH failed.".to_owned()
            }
            InvalidRequest::NotPermitted | InvalidRequest::UnknownScript { .. } => {
                format!("NOPERM {self}")
            }
            InvalidRequest::Password => format!("WRONGPASS {self}"),
            InvalidRequest::NoScript => format!("NOSCRIPT {self}"),
            InvalidRequest::TooBig(text) => format!("TOOBIG {text}"),
        }
    }
}

/// The message in the line protocol, without the code.
impl fmt::Display for Error {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Error::Wrong(invalid) => invalid.fmt(formatter),
            Error::Refused(refused) => refused.fmt(formatter),
            Error::Unknown(Unknown(text)) => formatter.write_str(text),
        }
    }
}

impl fmt::Display for InvalidRequest {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            InvalidRequest::Other(text) => formatter.write_str(split_code(text).1),
            InvalidRequest::Syntax(text) | InvalidRequest::TooBig(text) => {
                formatter.write_str(text)
            }
            InvalidRequest::UnknownCommand { word, nearest: Some(nearest), .. } => {
                write!(formatter, "unknown command {word}; did you mean {nearest}?")
            }
            InvalidRequest::UnknownCommand { word, nearest: None, .. } => {
                write!(formatter, "unknown command {word}; HELP lists all commands")
            }
            InvalidRequest::UnknownSubcommand { command, word } => {
                write!(formatter, "{command}: unknown subcommand {word}; see HELP {command}")
            }
            InvalidRequest::Arity { command, arity, got } => {
                write!(formatter, "{command} takes {arity}, got {got}")
            }
            InvalidRequest::Pairs { command, got } => {
                write!(formatter, "{command} takes pairs of key and value, got {got} arguments")
            }
            InvalidRequest::ExpireTime { command } => {
                if let Some(command) = command {
                    write!(formatter, "{command}: ")?;
                }
                formatter.write_str("the expiry time must be positive and below 2^63 milliseconds")
            }
            InvalidRequest::DatabaseIndex => formatter.write_str("there is only database 0"),
            InvalidRequest::Cursor => {
                formatter.write_str("SCAN: the cursor must be 0 or a cursor returned by SCAN")
            }
            InvalidRequest::NotInteger => {
                formatter.write_str("value is not an integer or out of range")
            }
            InvalidRequest::Overflow => formatter
                .write_str("the result would be out of range for a 64-bit integer; unchanged"),
            InvalidRequest::ProtocolVersion => {
                formatter.write_str("HELLO takes 1 (lines), 2 (RESP2) or 3 (RESP3)")
            }
            InvalidRequest::NotPermitted => {
                formatter.write_str("allowed only from the server's own host; connect to localhost")
            }
            InvalidRequest::UnknownScript { command } => write!(
                formatter,
                "{command} supports only the scripts that acquire, extend or release a lock, or \
                 add a missing key, below cluster version 6: upgrade every server; STATUS shows \
                 which are left"
            ),
            InvalidRequest::Password => {
                formatter.write_str("invalid username-password pair or user is disabled.")
            }
            InvalidRequest::NoScript => formatter.write_str("No matching script. Please use EVAL."),
            InvalidRequest::Transaction(error) => error.fmt(formatter),
            InvalidRequest::Discarded => formatter
                .write_str("a queued command had an error; the transaction was not executed"),
            InvalidRequest::WatchFailed => formatter.write_str(
                "WATCH could not read its keys; nothing was executed, start again with WATCH",
            ),
        }
    }
}

impl fmt::Display for TransactionError {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            TransactionError::Nested => "MULTI is already open; end it with EXEC or DISCARD",
            TransactionError::ExecOutside => "EXEC without MULTI; start a transaction with MULTI",
            TransactionError::DiscardOutside => {
                "DISCARD without MULTI; there is no transaction to discard"
            }
            TransactionError::WatchInside => "WATCH must come before MULTI",
        })
    }
}

impl fmt::Display for Refused {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Refused::NoLeader(text) => formatter.write_str(text),
            Refused::NotLeader { server, address } => write!(
                formatter,
                "server {server} at {address} is the leader; nothing was executed, retry there"
            ),
            Refused::TryAgain { limit, max } => write!(
                formatter,
                "{limit} reached its limit of {max}; nothing was executed, try again"
            ),
            Refused::Busy(text) => formatter.write_str(text),
            Refused::NoSpace { server, used_bytes, limit_bytes } => write!(
                formatter,
                "{used_bytes}/{limit_bytes} bytes used on server {server}, and the other {} are \
                 the reserve for a snapshot and for deletions; the limit is the lower of \
                 storage.quota_bytes and the space on its file system, and its log says which; \
                 nothing was executed, reads still work, deletions free space",
                limit_bytes.saturating_sub(*used_bytes)
            ),
            Refused::StoreFull { used_bytes, limit_bytes } => write!(
                formatter,
                "{used_bytes}/{limit_bytes} bytes of memory used by keys and values \
                 (limits.store_bytes, by default a third of the memory: the rest is the reserve \
                 for the log, snapshots and clients); nothing was executed, reads still work, \
                 deletions free memory"
            ),
            Refused::Loading { doing, seconds } => write!(
                formatter,
                "this server is starting, {doing}, {seconds} s so far; nothing was executed, try \
                 again or use another server"
            ),
            Refused::Shutdown => formatter
                .write_str("this server is stopping; nothing was executed, use another server"),
        }
    }
}

impl From<TransactionError> for InvalidRequest {
    fn from(error: TransactionError) -> InvalidRequest {
        InvalidRequest::Transaction(error)
    }
}

impl From<SyntaxError> for InvalidRequest {
    fn from(error: SyntaxError) -> InvalidRequest {
        match error {
            SyntaxError::Other(text) => InvalidRequest::Other(text),
            SyntaxError::Syntax(text) => InvalidRequest::Syntax(text),
            SyntaxError::Arity { command, arity, got } => {
                InvalidRequest::Arity { command, arity, got }
            }
            SyntaxError::Pairs { command, got } => InvalidRequest::Pairs { command, got },
            SyntaxError::ExpireTime { command } => InvalidRequest::ExpireTime { command },
            SyntaxError::DatabaseIndex => InvalidRequest::DatabaseIndex,
            SyntaxError::Cursor => InvalidRequest::Cursor,
            SyntaxError::TooBig(text) => InvalidRequest::TooBig(text),
            SyntaxError::NotInteger => InvalidRequest::NotInteger,
            SyntaxError::Overflow => InvalidRequest::Overflow,
        }
    }
}
