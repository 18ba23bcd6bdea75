//! The code and the message of each error.
//!
//! Each error has two messages. The line protocol uses `Display`, which says what went wrong and
//! where. RESP uses [`Error::resp_message`], which copies Redis because clients and their tests
//! compare the text. A script can store that text, so for the errors of commands on data it is part
//! of the log format.

use std::fmt;

use super::{Error, InvalidRequest, Refused, TransactionError, Unknown};
use crate::config::limits::V1_ENTRY_BYTES_MAX;
use crate::kv::users::UsersError;

pub(crate) const NO_TIME_OF_DAY: &str = "TIME needs cluster version 6, and the cluster is at \
                                         version 1: upgrade every server; STATUS shows which are \
                                         left";

impl Error {
    /// The error code in the line protocol: the stable first word of the reply.
    pub(crate) fn code(&self) -> &'static str {
        match self {
            Error::Invalid(invalid) => invalid.code(),
            Error::Refused(Refused::NoLeader(_)) => "NOLEADER",
            Error::Refused(Refused::NotLeader { .. }) => "NOTLEADER",
            Error::Refused(
                Refused::TryAgain { .. }
                | Refused::Busy(_)
                | Refused::RightsChanged
                | Refused::ScriptTextGone,
            ) => "TRYAGAIN",
            Error::Refused(Refused::NoSpace { .. } | Refused::StoreFull { .. }) => "NOSPACE",
            Error::Refused(Refused::Loading { .. }) => "LOADING",
            Error::Refused(Refused::Shutdown) => "SHUTDOWN",
            Error::Unknown(_) => "UNKNOWN",
        }
    }

    /// The code and message in the line protocol.
    pub(crate) fn line_message(&self) -> String {
        match self {
            Error::Invalid(InvalidRequest::Coded(text)) => match InvalidRequest::worded_as(text) {
                Some(known) => Error::Invalid(known).line_message(),
                None => self.resp_message(),
            },
            _ => format!("{} {self}", self.code()),
        }
    }

    /// The code and message for RESP clients. Matches Redis wherever Redis has an equivalent.
    pub(crate) fn resp_message(&self) -> String {
        match self {
            Error::Invalid(invalid) => invalid.resp_message(),
            Error::Refused(Refused::NoLeader(text)) => format!("CLUSTERDOWN No leader: {text}"),
            Error::Refused(Refused::NotLeader { address, .. }) => format!("MOVED 0 {address}"),
            // Redis clients know this code and retry.
            Error::Refused(Refused::Shutdown) => format!("LOADING {self}"),
            _ => format!("{} {self}", self.code()),
        }
    }
}

/// The codes of an [`InvalidRequest::Coded`] that are counted by name. Any other counts as ERR, so
/// that a script cannot add counters.
const KNOWN_CODES: [&str; 11] = [
    "ERR",
    "TOOBIG",
    "NOAUTH",
    "NOPERM",
    "NOQUORUM",
    "EXECABORT",
    "WRONGTYPE",
    "TRYAGAIN",
    "OOM",
    "BUSYGROUP",
    "NOGROUP",
];

/// The code and the message of an [`InvalidRequest::Coded`].
fn split_code(text: &[u8]) -> (&'static str, &[u8]) {
    let split =
        |code: &'static str| Some((code, text.strip_prefix(code.as_bytes())?.strip_prefix(b" ")?));
    KNOWN_CODES.into_iter().find_map(split).unwrap_or(("ERR", text))
}

impl InvalidRequest {
    /// The error with this text in RESP, if the line protocol words it differently. A script passes
    /// on only the text of the error that it got from a command.
    pub(crate) fn worded_as(text: &[u8]) -> Option<InvalidRequest> {
        let mut known = [InvalidRequest::NotInteger, InvalidRequest::Overflow].into_iter();
        known.find(|error| error.resp_message().as_bytes() == text)
    }

    fn code(&self) -> &'static str {
        match self {
            InvalidRequest::Coded(text) => {
                InvalidRequest::worded_as(text).map_or(split_code(text).0, |known| known.code())
            }
            InvalidRequest::TooBig(_)
            | InvalidRequest::ValueTooBig { .. }
            | InvalidRequest::ReplyTooBig { .. }
            | InvalidRequest::TooManyKeys { .. }
            | InvalidRequest::CreatesTooMuch { .. } => "TOOBIG",
            InvalidRequest::NotInteger | InvalidRequest::Overflow => "NOTINT",
            InvalidRequest::ProtocolVersion => "NOPROTO",
            InvalidRequest::NotPermitted | InvalidRequest::UnknownScript { .. } => "NOPERM",
            InvalidRequest::Password => "WRONGPASS",
            InvalidRequest::NoScript => "NOSCRIPT",
            InvalidRequest::Discarded | InvalidRequest::WatchFailed => "EXECABORT",
            _ => "ERR",
        }
    }

    /// Whether the user lacks a right.
    pub(crate) fn is_no_permission(&self) -> bool {
        matches!(self, InvalidRequest::Coded(text) if split_code(text).0 == "NOPERM")
    }

    /// The code and the message, as in Redis.
    pub(crate) fn resp_message(&self) -> String {
        let lower = str::to_ascii_lowercase;
        match self {
            InvalidRequest::Coded(text) => String::from_utf8_lossy(text).into_owned(),
            InvalidRequest::Syntax(_) => "ERR syntax error".to_owned(),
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
            InvalidRequest::Arity { command, .. } | InvalidRequest::Pairs { command, .. } => {
                let command = lower(command).replace(' ', "|");
                format!("ERR wrong number of arguments for '{command}' command")
            }
            InvalidRequest::ExpireTime { command } => {
                let command = command.map_or("expire".to_owned(), lower);
                format!("ERR invalid expire time in '{command}' command")
            }
            InvalidRequest::DatabaseIndex => "ERR DB index is out of range".to_owned(),
            InvalidRequest::Cursor => "ERR invalid cursor".to_owned(),
            InvalidRequest::NotInteger => "ERR value is not an integer or out of range".to_owned(),
            InvalidRequest::Overflow => "ERR increment or decrement would overflow".to_owned(),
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
            _ => format!("{} {self}", self.code()),
        }
    }
}

/// The message in the line protocol, without the code.
impl fmt::Display for Error {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Error::Invalid(invalid) => invalid.fmt(formatter),
            Error::Refused(refused) => refused.fmt(formatter),
            Error::Unknown(Unknown::Other(text)) => formatter.write_str(text),
            Error::Unknown(Unknown::OnceUnknownClient) => formatter.write_str(
                "ONCE: this client is unknown or has expired, and its sequence number is above 1; \
                 not executed now, but possibly earlier; use a new client name and start at 1",
            ),
            Error::Unknown(Unknown::OnceForgotten { last }) => write!(
                formatter,
                "ONCE: executed before, but its reply is no longer cached; the client's last \
                 sequence number is {last}"
            ),
        }
    }
}

impl fmt::Display for InvalidRequest {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            InvalidRequest::Other(text)
            | InvalidRequest::Syntax(text)
            | InvalidRequest::TooBig(text) => formatter.write_str(text),
            InvalidRequest::Coded(text) => {
                formatter.write_str(&String::from_utf8_lossy(split_code(text).1))
            }
            InvalidRequest::NoSuchKey => formatter.write_str("no such key"),
            InvalidRequest::NoTimeOfDay => formatter.write_str(NO_TIME_OF_DAY),
            InvalidRequest::OnceGap { expected } => write!(
                formatter,
                "ONCE: the client's next sequence number is {expected}; nothing was executed"
            ),
            InvalidRequest::Users(error) => error.fmt(formatter),
            InvalidRequest::ValueTooBig { bytes, bytes_max }
            | InvalidRequest::CreatesTooMuch { bytes, bytes_max } => {
                // The entry holds the lower of two limits, and does not say which it is.
                let source = match *bytes_max {
                    V1_ENTRY_BYTES_MAX => "limits.value_bytes, or a cluster version below 6",
                    _ => "limits.value_bytes",
                };
                write!(
                    formatter,
                    "bytes of the resulting value: {bytes}, the limit is {bytes_max} ({source}); \
                     the string exceeds maximum allowed size"
                )
            }
            InvalidRequest::ReplyTooBig { bytes_max } => write!(
                formatter,
                "the reply would exceed {bytes_max} bytes; ask for fewer keys at once, or page \
                 through a collection, or PREFIX and RANGE with CURSOR 0 (limits.reply_bytes)"
            ),
            InvalidRequest::TooManyKeys { keys_max } => {
                write!(
                    formatter,
                    "more than {keys_max} keys at once; nothing was executed, process them in \
                     batches with SCAN, or PREFIX or RANGE with CURSOR 0"
                )
            }
            InvalidRequest::UnknownCommand { word, nearest: Some(nearest), .. } => {
                write!(formatter, "unknown command {word}; did you mean {nearest}?")
            }
            InvalidRequest::UnknownCommand { word, nearest: None, .. } => {
                write!(formatter, "unknown command {word}; type HELP to get started")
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
            Refused::RightsChanged => UsersError::Revoked.fmt(formatter),
            Refused::ScriptTextGone => formatter.write_str(
                "the script was flushed or evicted while the request was on its way; nothing was \
                 executed, try again",
            ),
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
