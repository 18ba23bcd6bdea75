//! The code and the message of each error.
//!
//! Each error has two messages. The line protocol uses `Display`, which is defined at each variant
//! and says what went wrong and where. RESP uses [`Error::resp_message`], which copies Redis
//! because clients and their tests compare the text. A script can store that text, so for the
//! errors of commands on data it is part of the log format.

use super::{Error, InvalidRequest, Refused, TransactionError};
use crate::config::limits::V1_ENTRY_BYTES_MAX;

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
            Error::Refused(
                Refused::NoSpace { .. } | Refused::StoreFull { .. } | Refused::DatabaseFull { .. },
            ) => "NOSPACE",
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
const KNOWN_CODES: [&str; 12] = [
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
    "NOLEASE",
];

/// The code and the message of an [`InvalidRequest::Coded`].
pub(super) fn split_code(text: &[u8]) -> (&'static str, &[u8]) {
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
            InvalidRequest::NotPermitted => "NOPERM",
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
            InvalidRequest::Cursor => "ERR invalid cursor".to_owned(),
            InvalidRequest::NotInteger => "ERR value is not an integer or out of range".to_owned(),
            InvalidRequest::Overflow => "ERR increment or decrement would overflow".to_owned(),
            InvalidRequest::ProtocolVersion => "NOPROTO unsupported protocol version".to_owned(),
            InvalidRequest::Transaction(error) => String::from(match error {
                TransactionError::Nested => "ERR MULTI calls can not be nested",
                TransactionError::ExecOutside => "ERR EXEC without MULTI",
                TransactionError::DiscardOutside => "ERR DISCARD without MULTI",
                TransactionError::WatchInside => "ERR WATCH inside MULTI is not allowed",
            }),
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

pub(super) fn value_too_big(bytes: usize, bytes_max: usize) -> String {
    // The entry holds the lower of two limits, and does not say which it is.
    let source = match bytes_max {
        V1_ENTRY_BYTES_MAX => "limits.value_bytes, or a cluster version below 6",
        _ => "limits.value_bytes",
    };
    format!(
        "bytes of the resulting value: {bytes}, the limit is {bytes_max} ({source}); the string \
         exceeds maximum allowed size"
    )
}

/// What to try instead of an unknown command.
pub(super) fn advice(nearest: Option<&str>) -> String {
    nearest.map_or("type HELP to get started".to_owned(), |it| format!("did you mean {it}?"))
}
