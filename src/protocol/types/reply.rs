//! Replies, independent of the wire protocol.
//!
//! A request has one of three outcomes: done, refused (certainly not executed) or unknown. Anything
//! but done is an [`Error`], whose variant says which.

use crate::kv::command::{Bytes, Change, Outcome, Shape};

use super::error::{Error, InvalidRequest, Refused, Unknown};

/// The reply to one request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reply {
    /// Done.
    Ok,
    /// A fixed word, such as PONG.
    Text(&'static str),
    /// A number.
    Integer(i64),
    /// Null: no such key, or a condition did not hold.
    Nothing,
    /// Bytes, such as a stored value.
    Value(Bytes),
    /// An array of replies, unless it has a [shape](Reply::shape).
    List(Vec<Reply>),
    /// A null array: a transaction was aborted because a watched key changed.
    NoList,
    /// Name-value pairs.
    Map(Vec<(Reply, Reply)>),
    /// Human-readable text, line by line.
    Lines(Vec<String>),
    /// The reply to INFO, line by line. Redis clients split it at CR LF.
    Info(Vec<String>),
    /// A push message: a change sent by FEED.
    Change(Change),
    /// The request was not executed, or its outcome is unknown.
    Error(Error),
}

impl Reply {
    /// Approximate heap size, in bytes.
    pub fn bytes(&self) -> usize {
        let item = size_of::<Reply>();
        match self {
            Reply::Value(value) => value.len(),
            Reply::List(items) => items.iter().map(|it| item + it.bytes()).sum(),
            Reply::Map(pairs) => {
                pairs.iter().map(|(name, it)| 2 * item + name.bytes() + it.bytes()).sum()
            }
            Reply::Lines(lines) | Reply::Info(lines) => {
                lines.iter().map(|line| item + line.len()).sum()
            }
            _ => 0,
        }
    }

    /// The shape and the items after the mark, if this is a marked list. As in an [`Outcome`], such
    /// a list stands for a double, a set or the like. The mark is never sent.
    pub fn shape(&self) -> Option<(Shape, &[Reply])> {
        let Reply::List(list) = self else { return None };
        let (Reply::Text(mark), items) = list.split_first()? else { return None };
        Some((Shape::with_mark(mark)?, items))
    }

    /// ERR: the request is invalid. The text says what is wrong and where.
    pub fn err(text: impl Into<String>) -> Reply {
        Reply::from(InvalidRequest::Other(text.into()))
    }

    /// TOOBIG: `what` has `size`, and the limit is `max`.
    pub fn too_big(what: &str, size: usize, max: usize) -> Reply {
        Reply::too_big_because(format!("{what}: {size}, the limit is {max}"))
    }

    /// TOOBIG with a custom message.
    pub fn too_big_because(text: impl Into<String>) -> Reply {
        Reply::from(InvalidRequest::TooBig(text.into()))
    }

    /// TOOBIG: the reply would be longer than `bytes_max`.
    pub fn reply_too_big(bytes_max: usize) -> Reply {
        Reply::too_big_because(format!(
            "the reply would exceed {bytes_max} bytes; ask for fewer keys at once, or page through \
             a collection, or PREFIX and RANGE with CURSOR 0 (limits.reply_bytes)"
        ))
    }

    fn value_too_big(bytes: usize, bytes_max: usize) -> Reply {
        let source = match bytes_max {
            crate::limits::V1_ENTRY_BYTES_MAX => "limits.value_bytes, or a cluster version below 6",
            _ => "limits.value_bytes",
        };
        Reply::too_big_because(format!(
            "bytes of the resulting value: {bytes}, the limit is {bytes_max} ({source}); the \
             string exceeds maximum allowed size"
        ))
    }

    /// NOTINT.
    pub fn not_integer() -> Reply {
        Reply::from(InvalidRequest::NotInteger)
    }

    /// NOLEADER: for a request that never left this server. The text names the last leader, if any.
    pub fn no_leader(text: impl Into<String>) -> Reply {
        Reply::from(Refused::NoLeader(text.into()))
    }

    /// TRYAGAIN: nothing was accepted. `limit` names what is full, such as "bytes pending at this
    /// server".
    pub fn try_again(limit: &'static str, max: usize) -> Reply {
        Reply::from(Refused::TryAgain { limit, max })
    }

    /// TRYAGAIN: for a read, or a request that never left this server. The text says why.
    pub fn busy(text: &'static str) -> Reply {
        Reply::from(Refused::Busy(text))
    }

    /// SHUTDOWN: for a request that never left this server.
    pub fn shutdown() -> Reply {
        Reply::from(Refused::Shutdown)
    }

    /// LOADING: the request arrived during the startup phase `doing`.
    pub fn loading(doing: &'static str, seconds: u64) -> Reply {
        Reply::from(Refused::Loading { doing, seconds })
    }

    /// NOSPACE: for a request that never left this server because the disk of `server` is full.
    pub fn no_space(server: u32, used_bytes: u64, limit_bytes: u64) -> Reply {
        Reply::from(Refused::NoSpace { server, used_bytes, limit_bytes })
    }

    /// NOSPACE: for a write that was refused because the store reached its memory limit.
    pub fn store_full(used_bytes: u64, limit_bytes: u64) -> Reply {
        Reply::from(Refused::StoreFull { used_bytes, limit_bytes })
    }

    /// UNKNOWN: this or an earlier attempt left this server or entered a log. The text says what is
    /// known.
    pub fn unknown(text: impl Into<String>) -> Reply {
        Reply::from(Error::Unknown(Unknown(text.into())))
    }
}

impl From<Error> for Reply {
    fn from(error: Error) -> Reply {
        Reply::Error(error)
    }
}

impl From<InvalidRequest> for Reply {
    fn from(invalid: InvalidRequest) -> Reply {
        Reply::from(Error::Wrong(invalid))
    }
}

impl From<Refused> for Reply {
    fn from(refused: Refused) -> Reply {
        Reply::from(Error::Refused(refused))
    }
}

/// Evaluates a deferred query on its copy-on-write view, so call this only where it may take long.
impl From<Outcome> for Reply {
    fn from(outcome: Outcome) -> Reply {
        if let Some((Shape::Error, [Outcome::Value(text)])) = outcome.shape() {
            return InvalidRequest::from_text(&String::from_utf8_lossy(text)).into();
        }
        match outcome {
            Outcome::Done | Outcome::Watched { .. } => Reply::Ok,
            Outcome::Nothing => Reply::Nothing,
            Outcome::Integer(number) => Reply::Integer(number),
            Outcome::Value(value) => Reply::Value(value),
            Outcome::Text(text) if outcome == Outcome::NO_TIME_OF_DAY => Reply::err(text),
            Outcome::Text(text) => match outcome.as_error() {
                Some(("TRYAGAIN", message)) => Reply::busy(message),
                Some((_, message)) => Reply::err(message),
                None => Reply::Text(text),
            },
            Outcome::List(items) => Reply::List(items.into_iter().map(Reply::from).collect()),
            Outcome::Aborted => Reply::NoList,
            Outcome::Frozen(query) => Reply::from(query.run()),
            Outcome::NoSuchKey => Reply::err("no such key"),
            Outcome::NotInteger => Reply::not_integer(),
            Outcome::Overflow => InvalidRequest::Overflow.into(),
            Outcome::BadDeadline => InvalidRequest::ExpireTime { command: None }.into(),
            Outcome::TooBig { bytes, bytes_max } => Reply::value_too_big(bytes, bytes_max),
            Outcome::ReplyTooBig { bytes_max } => Reply::reply_too_big(bytes_max),
            Outcome::TooMany { keys_max } => Reply::too_big_because(format!(
                "more than {keys_max} keys at once; nothing was executed, process them in batches \
                 with SCAN, or PREFIX or RANGE with CURSOR 0"
            )),
            // Not executed now, but an earlier attempt may have been, so this is not a refusal.
            Outcome::OnceUnknownClient => Reply::unknown(
                "ONCE: this client is unknown or has expired, and its sequence number is above 1; \
                 not executed now, but possibly earlier; use a new client name and start at 1",
            ),
            Outcome::OnceGap { expected } => Reply::err(format!(
                "ONCE: the client's next sequence number is {expected}; nothing was executed"
            )),
            Outcome::OnceForgotten { last } => Reply::unknown(format!(
                "ONCE: executed before, but its reply is no longer cached; the client's last \
                 sequence number is {last}"
            )),
        }
    }
}
