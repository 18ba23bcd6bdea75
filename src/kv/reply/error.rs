//! Errors, classified by what a client may conclude from them.
//!
//! Each class is a type: [`InvalidRequest`] (retrying does not help), [`Refused`] (certainly not
//! executed, so retrying is safe) and [`Unknown`] (may have been executed). Code that creates an
//! error has to pick a type, so a typo in a string cannot turn an unknown outcome into a refusal.

use super::Reply;
use super::message::{NO_TIME_OF_DAY, advice, split_code, value_too_big};
use crate::kv::arity::Arity;
use crate::kv::bytes::Bytes;
use crate::kv::users::UsersError;

/// An error reply. It is displayed as its message in the line protocol, without the code.
#[derive(Clone, Debug, PartialEq, Eq, Hash, thiserror::Error)]
pub enum Error {
    /// The request is invalid, or does not fit the stored data. A retry gets the same error until
    /// one of the two changes.
    #[error(transparent)]
    Invalid(InvalidRequest),
    /// The request was certainly not executed and never will be.
    #[error(transparent)]
    Refused(Refused),
    /// The request may have been executed, or may still be.
    #[error(transparent)]
    Unknown(Unknown),
}

/// Why a request is invalid. No part of it was executed, unless the error is a script's.
#[derive(Clone, Debug, PartialEq, Eq, Hash, thiserror::Error)]
pub enum InvalidRequest {
    /// ERR with this message, in all protocols.
    #[error("{0}")]
    Other(String),
    /// A code of any kind, a space and a message, in all protocols: `WRONGTYPE Operation…`. A
    /// script chooses both.
    #[error("{}", String::from_utf8_lossy(split_code(.0).1))]
    Coded(Bytes),
    /// ERR: unknown or conflicting options. The message says which.
    #[error("{0}")]
    Syntax(String),
    /// ERR: no such command.
    #[error("unknown command {word}; {}", advice(*nearest))]
    UnknownCommand {
        /// The name that the client sent, escaped and truncated.
        word: String,
        /// The first few arguments, each quoted and followed by a space.
        arguments: String,
        /// The closest known command, as a suggestion.
        nearest: Option<&'static str>,
    },
    /// ERR: no such subcommand.
    #[error("{command}: unknown subcommand {word}; see HELP {command}")]
    UnknownSubcommand {
        /// The command.
        command: &'static str,
        /// The name that the client sent, escaped and truncated.
        word: String,
    },
    /// ERR: too few or too many arguments.
    #[error("{command} takes {arity}, got {got}")]
    Arity {
        /// The command.
        command: &'static str,
        /// The expected number of arguments.
        arity: Arity,
        /// The actual number of arguments.
        got: usize,
    },
    /// ERR: an odd number of arguments where key-value pairs are expected.
    #[error("{command} takes pairs of key and value, got {got} arguments")]
    Pairs {
        /// The command.
        command: &'static str,
        /// The actual number of arguments.
        got: usize,
    },
    /// ERR: an expiry time that overflows, or is not positive where it must be.
    #[error(
        "{}the expiry time must be positive and below 2^63 milliseconds",
        command.map_or(String::new(), |it| format!("{it}: "))
    )]
    ExpireTime {
        /// The command, or `None` if the state machine detected the error.
        command: Option<&'static str>,
    },
    /// ERR: a script selects a database that does not exist.
    #[error("DB index is out of range")]
    DatabaseIndex,
    /// ERR: an invalid SCAN cursor.
    #[error("SCAN: the cursor must be 0 or a cursor returned by SCAN")]
    Cursor,
    /// ERR: the command needs a key that does not exist.
    #[error("no such key")]
    NoSuchKey,
    /// ERR: TIME in a cluster whose leader has never set the time of day.
    #[error("{NO_TIME_OF_DAY}")]
    NoTimeOfDay,
    /// ERR: the sequence number of ONCE skips the client's next one.
    #[error("ONCE: the client's next sequence number is {expected}; nothing was executed")]
    OnceGap { expected: u64 },
    /// ERR: a change to the users is not allowed.
    #[error("{0}")]
    Users(UsersError),
    /// TOOBIG: over a limit. The message says which.
    #[error("{0}")]
    TooBig(String),
    /// TOOBIG: a value would have `bytes`.
    #[error("{}", value_too_big(*bytes, *bytes_max))]
    ValueTooBig { bytes: usize, bytes_max: usize },
    /// TOOBIG: the keys and values in the reply would be too large.
    #[error(
        "the reply would exceed {bytes_max} bytes; ask for fewer keys at once, or page through a \
         collection, or PREFIX and RANGE with CURSOR 0 (limits.reply_bytes)"
    )]
    ReplyTooBig { bytes_max: usize },
    /// TOOBIG: the request involves too many keys.
    #[error(
        "more than {keys_max} keys at once; nothing was executed, process them in batches with \
         SCAN, or PREFIX or RANGE with CURSOR 0"
    )]
    TooManyKeys { keys_max: usize },
    /// TOOBIG: a command would store more than its `Budget` has left.
    #[error("{}", value_too_big(*bytes, *bytes_max))]
    CreatesTooMuch { bytes: usize, bytes_max: usize },
    /// NOTINT: not an integer.
    #[error("value is not an integer or out of range")]
    NotInteger,
    /// NOTINT: the result would overflow.
    #[error("the result would be out of range for a 64-bit integer; unchanged")]
    Overflow,
    /// NOPROTO: HELLO with a version that does not exist.
    #[error("HELLO takes 1 (lines), 2 (RESP2) or 3 (RESP3)")]
    ProtocolVersion,
    /// ERR: a transaction command in the wrong state.
    #[error("{0}")]
    Transaction(TransactionError),
    /// NOPERM: admin commands are accepted only from the server's own host.
    #[error("allowed only from the server's own host; connect to localhost, or use docker exec")]
    NotPermitted,
    /// WRONGPASS: a wrong password, or a user who is off or does not exist.
    #[error("invalid username-password pair or user is disabled.")]
    Password,
    /// NOSCRIPT: EVALSHA with a hash that is not in the script cache.
    #[error("No matching script. Please use EVAL.")]
    NoScript,
    /// EXECABORT: the transaction was not executed because a command failed to queue.
    #[error("a queued command had an error; the transaction was not executed")]
    Discarded,
    /// EXECABORT: the transaction was not executed because a WATCH failed.
    #[error("WATCH could not read its keys; nothing was executed, start again with WATCH")]
    WatchFailed,
}

/// A transaction command in the wrong state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, thiserror::Error)]
pub enum TransactionError {
    /// MULTI within MULTI.
    #[error("MULTI is already open; end it with EXEC or DISCARD")]
    Nested,
    /// EXEC without MULTI.
    #[error("EXEC without MULTI; start a transaction with MULTI")]
    ExecOutside,
    /// DISCARD without MULTI.
    #[error("DISCARD without MULTI; there is no transaction to discard")]
    DiscardOutside,
    /// WATCH within MULTI.
    #[error("WATCH must come before MULTI")]
    WatchInside,
}

/// Why a request was refused. Use it only where it is certain that no log entry will execute the
/// request.
#[derive(Clone, Debug, PartialEq, Eq, Hash, thiserror::Error)]
pub enum Refused {
    /// NOLEADER: no leader is known, and the request never left this server.
    #[error("{0}")]
    NoLeader(String),
    /// NOTLEADER: the command must be sent to the leader.
    #[error("server {server} at {address} is the leader; nothing was executed, retry there")]
    NotLeader {
        /// The leader's id.
        server: u32,
        /// The leader's client address.
        address: String,
    },
    /// TRYAGAIN: a limit was reached.
    #[error("{limit} reached its limit of {max}; nothing was executed, try again")]
    TryAgain {
        /// What reached the limit.
        limit: &'static str,
        /// The limit's value.
        max: usize,
    },
    /// TRYAGAIN: the request timed out waiting for capacity or for a response.
    #[error("{0}")]
    Busy(&'static str),
    /// TRYAGAIN: the request was authorized under rights that its user no longer has.
    #[error("{}", UsersError::Revoked)]
    RightsChanged,
    /// TRYAGAIN: the entry left out the text of a script that has since been removed.
    #[error(
        "the script was flushed or evicted while the request was on its way; nothing was executed, \
         try again"
    )]
    ScriptTextGone,
    /// NOSPACE: the leader's disk is full, or the disks of a majority are.
    #[error(
        "{used_bytes}/{limit_bytes} bytes used on server {server}, and the other {} are the \
         reserve for a snapshot and for deletions; the limit is the lower of storage.quota_bytes \
         and the space on its file system, and its log says which; nothing was executed, reads \
         still work, deletions free space",
        limit_bytes.saturating_sub(*used_bytes)
    )]
    NoSpace {
        /// The full server.
        server: u32,
        /// The size of its data directory.
        used_bytes: u64,
        /// The limit on that size.
        limit_bytes: u64,
    },
    /// NOSPACE: keys and values have reached their memory limit.
    #[error(
        "{used_bytes}/{limit_bytes} bytes of memory used by keys and values (limits.store_bytes, \
         by default a third of the memory or more: the rest is the reserve for the log, snapshots \
         and clients; less while memory is fragmented); nothing was executed, reads still work, \
         deletions free memory"
    )]
    StoreFull {
        /// The memory in use.
        used_bytes: u64,
        /// The memory limit.
        limit_bytes: u64,
    },
    /// NOSPACE: the keys and values of a database have reached its own limit.
    #[error(
        "{used_bytes}/{limit_bytes} bytes of memory used by database {database} \
         (limits.database_bytes); nothing was executed, reads still work, deletions free memory"
    )]
    DatabaseFull {
        /// Its number.
        database: u8,
        /// The memory in use.
        used_bytes: u64,
        /// The limit.
        limit_bytes: u64,
    },
    /// LOADING: this server is starting.
    #[error(
        "this server is starting, {doing}, {seconds} s so far; nothing was executed, try again or \
         use another server"
    )]
    Loading {
        /// The current startup phase.
        doing: &'static str,
        /// Time since startup began.
        seconds: u64,
    },
    /// SHUTDOWN: this server is stopping.
    #[error("this server is stopping; nothing was executed, use another server")]
    Shutdown,
}

/// Why the outcome of a request is unknown.
#[derive(Clone, Debug, PartialEq, Eq, Hash, thiserror::Error)]
pub enum Unknown {
    /// This or an earlier attempt left this server or entered a log. The text says what is known.
    #[error("{0}")]
    Other(String),
    /// ONCE with a sequence number above 1 from an unknown client. It was not executed now, but an
    /// earlier attempt may have been.
    #[error(
        "ONCE: this client is unknown or has expired, and its sequence number is above 1; not \
         executed now, but possibly earlier; use a new client name and start at 1"
    )]
    OnceUnknownClient,
    /// ONCE was executed earlier, but its reply is no longer cached. `last` is the client's last
    /// sequence number.
    #[error(
        "ONCE: executed before, but its reply is no longer cached; the client's last sequence \
         number is {last}"
    )]
    OnceForgotten { last: u64 },
}

impl Error {
    pub(super) fn coded(&self) -> Option<&Bytes> {
        if let Error::Invalid(InvalidRequest::Coded(text)) = self { Some(text) } else { None }
    }
}

impl InvalidRequest {
    /// ERR with this message.
    pub(crate) fn other(text: impl Into<String>) -> InvalidRequest {
        InvalidRequest::Other(text.into())
    }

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

impl Arity {
    /// Fails unless `command` may have `got` arguments.
    pub(crate) fn check(self, command: &'static str, got: usize) -> Result<(), InvalidRequest> {
        self.allows(got).then_some(()).ok_or(InvalidRequest::Arity { command, arity: self, got })
    }
}

impl Reply {
    /// ERR: the request is invalid. The text says what is wrong and where.
    pub(crate) fn err(text: impl Into<String>) -> Reply {
        InvalidRequest::other(text).into()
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
