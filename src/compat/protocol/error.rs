//! The released errors, as adapters over those of `kv::reply`.

use crate::compat::kv::command::Outcome;
use crate::kv::arity::Arity;
pub use crate::kv::commands::excerpt as shown;
pub use crate::kv::reply::TransactionError;
use crate::kv::reply::{
    self as new, Error as NewError, InvalidRequest as NewInvalidRequest, Refused as NewRefused,
};
pub use InvalidRequest as Wrong;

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
        command: &'static str,
        /// The name that the client sent, escaped and truncated.
        word: String,
    },
    /// ERR: too few or too many arguments.
    Arity { command: &'static str, arity: Arity, got: usize },
    /// ERR: an odd number of arguments where key-value pairs are expected.
    Pairs { command: &'static str, got: usize },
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

/// Why a request was refused. Use it only where it is certain that no log entry exists for the
/// request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Refused {
    /// NOLEADER: no leader is known, and the request never left this server.
    NoLeader(String),
    /// NOTLEADER: the command must be sent to the leader.
    NotLeader { server: u32, address: String },
    /// TRYAGAIN: a limit was reached.
    TryAgain {
        /// What reached the limit.
        limit: &'static str,
        max: usize,
    },
    /// TRYAGAIN: the request timed out waiting for capacity or for a response.
    Busy(&'static str),
    /// NOSPACE: the leader's disk is full, or the disks of a majority are.
    NoSpace {
        server: u32,
        /// The size of its data directory.
        used_bytes: u64,
        limit_bytes: u64,
    },
    /// NOSPACE: keys and values have reached their memory limit.
    StoreFull { used_bytes: u64, limit_bytes: u64 },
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
        NewError::from(self.clone()).code()
    }

    /// The code and message for RESP clients. Matches Redis wherever Redis has an equivalent.
    pub fn resp_message(&self) -> String {
        NewError::from(self.clone()).resp_message()
    }
}

// The message in the line protocol, without the code.
display_as!(Error => NewError::from);
display_as!(InvalidRequest => Error::Wrong);
display_as!(Refused => Error::Refused);

impl From<TransactionError> for InvalidRequest {
    fn from(error: TransactionError) -> InvalidRequest {
        InvalidRequest::Transaction(error)
    }
}

/// Starts the text of an [`InvalidRequest::Other`] that has a code of its own choice, as a script's
/// error may. The rest is sent as it is.
const VERBATIM: char = '\0';

/// Whether the text of an [`InvalidRequest::Other`] starts with a code instead of implying ERR.
fn has_code(text: &str) -> bool {
    let codes = "NOAUTH NOPERM NOQUORUM EXECABORT WRONGTYPE TRYAGAIN OOM BUSYGROUP NOGROUP";
    text.split_once(' ').is_some_and(|(first, _)| codes.split(' ').any(|code| code == first))
}

fn from_coded(text: &[u8]) -> InvalidRequest {
    if let Some(known) = new::InvalidRequest::worded_as(text) {
        return known.into();
    }
    let text = String::from_utf8_lossy(text);
    match text.split_once(' ') {
        Some(("ERR", message)) if !has_code(message) && !message.starts_with(VERBATIM) => {
            InvalidRequest::Other(message.to_owned())
        }
        Some(("TOOBIG", message)) => InvalidRequest::TooBig(message.to_owned()),
        _ if has_code(&text) => InvalidRequest::Other(text.into_owned()),
        _ => InvalidRequest::Other(format!("{VERBATIM}{text}")),
    }
}

convert! {
    shared {
        Syntax(text),
        TooBig(text),
        UnknownCommand { word, arguments, nearest },
        UnknownSubcommand { command, word },
        Arity { command, arity, got },
        Pairs { command, got },
        ExpireTime { command },
        DatabaseIndex,
        Cursor,
        NotInteger,
        Overflow,
        ProtocolVersion,
        Transaction(error),
        NotPermitted,
        UnknownScript { command },
        Password,
        NoScript,
        Discarded,
        WatchFailed,
    }
    from InvalidRequest {
        InvalidRequest::Other(text) => match text.strip_prefix(VERBATIM) {
            Some(coded) => Self::Coded(coded.into()),
            None if has_code(&text) => Self::Coded(text.into()),
            None => Self::Other(text),
        },
    }
    from NewInvalidRequest {
        NewInvalidRequest::Coded(text) => from_coded(&text),
        other => from_coded(other.resp_message().as_bytes()),
    }
}

convert! {
    shared {
        NoLeader(text),
        NotLeader { server, address },
        TryAgain { limit, max },
        Busy(text),
        NoSpace { server, used_bytes, limit_bytes },
        StoreFull { used_bytes, limit_bytes },
        Loading { doing, seconds },
        Shutdown,
    }
    from Refused {}
    from NewRefused {
        refused @ (NewRefused::RightsChanged | NewRefused::ScriptTextGone) => {
            let outcome = Outcome::from(new::Reply::from(refused));
            Refused::Busy(outcome.as_error().map_or("", |(_, message)| message))
        }
    }
}

convert! {
    shared { Refused(refused), }
    from Error {
        Error::Wrong(invalid) => Self::Invalid(invalid.into()),
        Error::Unknown(Unknown(text)) => Self::Unknown(new::Unknown::Other(text)),
    }
    from NewError {
        NewError::Invalid(invalid) => Self::Wrong(invalid.into()),
        error @ NewError::Unknown(_) => Self::Unknown(Unknown(error.to_string())),
    }
}
