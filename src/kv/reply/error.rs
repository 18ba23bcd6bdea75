//! Errors, classified by what a client may conclude from them.
//!
//! Each class is a type: [`InvalidRequest`] (retrying does not help), [`Refused`] (certainly not
//! executed, so retrying is safe) and [`Unknown`] (may have been executed). Code that creates an
//! error has to pick a type, so a typo in a string cannot turn an unknown outcome into a refusal.

use super::Reply;
use crate::kv::arity::Arity;
use crate::kv::bytes::Bytes;
use crate::kv::users::UsersError;

/// An error reply.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Error {
    /// The request is invalid, or does not fit the stored data. A retry gets the same error until
    /// one of the two changes.
    Invalid(InvalidRequest),
    /// The request was certainly not executed and never will be.
    Refused(Refused),
    /// The request may have been executed, or may still be.
    Unknown(Unknown),
}

/// Why a request is invalid. No part of it was executed, unless the error is a script's.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum InvalidRequest {
    /// ERR with this message, in all protocols.
    Other(String),
    /// A code of any kind, a space and a message, in all protocols: `WRONGTYPE Operation…`. A
    /// script chooses both.
    Coded(Bytes),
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
    /// ERR: the command needs a key that does not exist.
    NoSuchKey,
    /// ERR: TIME in a cluster whose leader has never set the time of day.
    NoTimeOfDay,
    /// ERR: the sequence number of ONCE skips the client's next one.
    OnceGap { expected: u64 },
    /// ERR: a change to the users is not allowed.
    Users(UsersError),
    /// TOOBIG: over a limit. The message says which.
    TooBig(String),
    /// TOOBIG: a value would have `bytes`.
    ValueTooBig { bytes: usize, bytes_max: usize },
    /// TOOBIG: the keys and values in the reply would be too large.
    ReplyTooBig { bytes_max: usize },
    /// TOOBIG: the request involves too many keys.
    TooManyKeys { keys_max: usize },
    /// TOOBIG: a command would store more than its `Budget` has left.
    CreatesTooMuch { bytes: usize, bytes_max: usize },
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
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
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

/// Why a request was refused. Use it only where it is certain that no log entry will execute the
/// request.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Refused {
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
    /// TRYAGAIN: the request was authorized under rights that its user no longer has.
    RightsChanged,
    /// TRYAGAIN: the entry left out the text of a script that has since been removed.
    ScriptTextGone,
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

/// Why the outcome of a request is unknown.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Unknown {
    /// This or an earlier attempt left this server or entered a log. The text says what is known.
    Other(String),
    /// ONCE with a sequence number above 1 from an unknown client. It was not executed now, but an
    /// earlier attempt may have been.
    OnceUnknownClient,
    /// ONCE was executed earlier, but its reply is no longer cached. `last` is the client's last
    /// sequence number.
    OnceForgotten { last: u64 },
}

impl Error {
    pub(super) fn coded(&self) -> Option<&Bytes> {
        if let Error::Invalid(InvalidRequest::Coded(text)) = self { Some(text) } else { None }
    }
}

impl InvalidRequest {
    /// NOAUTH: the connection has not authenticated.
    pub(crate) fn not_authenticated() -> InvalidRequest {
        InvalidRequest::Coded("NOAUTH Authentication required.".into())
    }

    /// NOPERM: the user lacks a right.
    pub(crate) fn no_permission(text: &str) -> InvalidRequest {
        InvalidRequest::Coded(format!("NOPERM {text}").into())
    }

    /// EXECABORT: EXEC itself was refused with this error.
    pub(crate) fn discarded_because(error: &InvalidRequest) -> InvalidRequest {
        let cause = error.resp_message();
        InvalidRequest::Coded(format!("EXECABORT Transaction discarded because of: {cause}").into())
    }
}

impl Reply {
    /// ERR: the request is invalid. The text says what is wrong and where.
    pub(crate) fn err(text: impl Into<String>) -> Reply {
        InvalidRequest::Other(text.into()).into()
    }

    /// An error with a code, given as in RESP without the minus sign: `ERR no such key`.
    pub(crate) fn error(text: &str) -> Reply {
        InvalidRequest::Coded(text.into()).into()
    }

    /// The error of a command on a key of another type.
    pub(crate) fn wrong_type() -> Reply {
        Reply::error("WRONGTYPE Operation against a key holding the wrong kind of value")
    }

    pub(crate) fn no_such_key() -> Reply {
        InvalidRequest::NoSuchKey.into()
    }

    pub(crate) fn not_integer() -> Reply {
        InvalidRequest::NotInteger.into()
    }

    pub(crate) fn overflow() -> Reply {
        InvalidRequest::Overflow.into()
    }

    /// The state machine has found a deadline to be out of range.
    pub(crate) fn bad_deadline() -> Reply {
        InvalidRequest::ExpireTime { command: None }.into()
    }

    /// TOOBIG with a custom message.
    pub(crate) fn too_big_because(text: impl Into<String>) -> Reply {
        InvalidRequest::TooBig(text.into()).into()
    }

    pub(crate) fn value_too_big(bytes: usize, bytes_max: usize) -> Reply {
        InvalidRequest::ValueTooBig { bytes, bytes_max }.into()
    }

    pub(crate) fn reply_too_big(bytes_max: usize) -> Reply {
        InvalidRequest::ReplyTooBig { bytes_max }.into()
    }

    pub(crate) fn too_many_keys(keys_max: usize) -> Reply {
        InvalidRequest::TooManyKeys { keys_max }.into()
    }

    /// NOLEADER: for a request that never left this server. The text names the last leader, if any.
    pub(crate) fn no_leader(text: impl Into<String>) -> Reply {
        Refused::NoLeader(text.into()).into()
    }

    /// TRYAGAIN: nothing was accepted. `limit` names what is full, such as "bytes pending at this
    /// server".
    pub(crate) fn try_again(limit: &'static str, max: usize) -> Reply {
        Refused::TryAgain { limit, max }.into()
    }

    /// TRYAGAIN: for a read, or a request that never left this server. The text says why.
    pub(crate) fn busy(text: &'static str) -> Reply {
        Refused::Busy(text).into()
    }

    /// SHUTDOWN: for a request that never left this server.
    pub(crate) fn shutdown() -> Reply {
        Refused::Shutdown.into()
    }

    /// UNKNOWN: see [`Unknown::Other`].
    pub(crate) fn unknown(text: impl Into<String>) -> Reply {
        Unknown::Other(text.into()).into()
    }
}

impl From<Error> for Reply {
    #[cold]
    fn from(error: Error) -> Reply {
        Reply::Error(Box::new(error))
    }
}

impl From<InvalidRequest> for Reply {
    fn from(invalid: InvalidRequest) -> Reply {
        Error::Invalid(invalid).into()
    }
}

impl From<Refused> for Reply {
    fn from(refused: Refused) -> Reply {
        Error::Refused(refused).into()
    }
}

impl From<Unknown> for Reply {
    fn from(unknown: Unknown) -> Reply {
        Error::Unknown(unknown).into()
    }
}

impl From<UsersError> for Reply {
    fn from(error: UsersError) -> Reply {
        match error {
            UsersError::Revoked => Refused::RightsChanged.into(),
            error => InvalidRequest::Users(error).into(),
        }
    }
}

impl From<TransactionError> for InvalidRequest {
    fn from(error: TransactionError) -> InvalidRequest {
        InvalidRequest::Transaction(error)
    }
}
