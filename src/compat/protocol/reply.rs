//! The released [`Reply`], as an adapter over that of `kv::reply`.

use super::error::InvalidRequest;
pub use super::error::{Error, Refused, Unknown, Wrong};
use crate::compat::kv::command::{Outcome, Shape};
use crate::compat::kv::replies::from_list;
use crate::kv::bytes::Bytes;
use crate::kv::reply as new;
use crate::kv::store::Change;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reply {
    Ok,
    /// A fixed word, such as PONG.
    Text(&'static str),
    Integer(i64),
    /// Null: no such key, or a condition did not hold.
    Nothing,
    /// Bytes, such as a stored value.
    Value(Bytes),
    /// An array of replies, unless it has a [shape](Reply::shape).
    List(Vec<Reply>),
    /// A null array: a transaction was aborted because a watched key changed.
    NoList,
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
        new::Reply::reply_too_big(bytes_max).into()
    }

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
        match outcome {
            Outcome::Text(_) if let Some((code, message)) = outcome.as_error() => match code {
                "TRYAGAIN" => Reply::busy(message),
                _ => Reply::err(message),
            },
            // A released map is a marked list if it comes from the state machine.
            Outcome::List(items) if items.first() != Some(&Outcome::Text(Shape::Error.mark())) => {
                Reply::List(items.into_iter().map(Reply::from).collect())
            }
            Outcome::Frozen(query) => query.run().into(),
            outcome => new::Reply::from(outcome).into(),
        }
    }
}

impl From<new::InvalidRequest> for Reply {
    fn from(invalid: new::InvalidRequest) -> Reply {
        InvalidRequest::from(invalid).into()
    }
}

impl From<new::Reply> for Reply {
    fn from(reply: new::Reply) -> Reply {
        match reply {
            new::Reply::Ok | new::Reply::Watched { .. } => Reply::Ok,
            new::Reply::Nothing => Reply::Nothing,
            new::Reply::NullList => Reply::NoList,
            new::Reply::Integer(number) => Reply::Integer(number),
            new::Reply::Value(value) => Reply::Value(value),
            new::Reply::Text(text) => Reply::Text(text),
            new::Reply::List(items) => Reply::List(items.into_iter().map(Reply::from).collect()),
            new::Reply::Map(pairs) => {
                Reply::Map(pairs.into_iter().map(|pair| pair.map(Reply::from).into()).collect())
            }
            new::Reply::Lines(lines) => Reply::Lines(lines),
            new::Reply::Info(lines) => Reply::Info(lines),
            new::Reply::Change(change) => Reply::Change(*change),
            new::Reply::Error(error) => Reply::Error((*error).into()),
            marked => Outcome::from(marked).into(),
        }
    }
}

impl From<&Reply> for new::Reply {
    fn from(reply: &Reply) -> new::Reply {
        match reply {
            Reply::Ok => Self::Ok,
            Reply::Nothing => Self::Nothing,
            Reply::NoList => Self::NullList,
            Reply::Integer(number) => Self::Integer(*number),
            Reply::Value(value) => Self::Value(value.clone()),
            Reply::Text(text) => Self::Text(text),
            Reply::List(items) => from_list(items.iter().map(Self::from).collect()),
            Reply::Map(pairs) => {
                Self::Map(pairs.iter().map(|(name, value)| [name.into(), value.into()]).collect())
            }
            Reply::Lines(lines) => Self::Lines(lines.clone()),
            Reply::Info(lines) => Self::Info(lines.clone()),
            Reply::Change(change) => Self::Change(Box::new(change.clone())),
            Reply::Error(error) => new::Error::from(error.clone()).into(),
        }
    }
}
