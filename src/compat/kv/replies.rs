//! The released [`Outcome`], as an adapter over [`Reply`] and [`ReadResult`].
//!
//! Released programs match on it exhaustively, so it cannot grow. A reply without a variant is a
//! list that starts with the mark of its [`Shape`], or a text that starts with a minus sign.

use crate::kv::bytes::Bytes;
pub use crate::kv::reply::legacy::Shape;
use crate::kv::reply::{Error, InvalidRequest, ReadResult, Refused, Reply, SlowQuery, Unknown};
use crate::kv::users::UsersError;

const NO_TIME_OF_DAY: &str = crate::kv::reply::message::NO_TIME_OF_DAY;

const SCRIPT_TEXT_GONE: &str = "-TRYAGAIN the script was flushed or evicted while the request was \
                                on its way; nothing was executed, try again";

/// The result of a command or a query.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Outcome {
    /// Success without a value.
    Done,
    /// The key does not exist, or a condition did not hold.
    Nothing,
    Integer(i64),
    Value(Bytes),
    /// A constant string, or an error without a variant of its own: see [`Outcome::as_error`].
    Text(&'static str),
    List(Vec<Outcome>),
    /// A transaction was not executed because a watched key changed.
    Aborted,
    /// The state observed by WATCH.
    Watched {
        /// The index of the last entry applied.
        seen_at: u64,
        /// Whether each key existed, in argument order.
        existed: Vec<bool>,
    },
    /// Not a result yet: a slow query, deferred so that another thread can call
    /// [`DeferredQuery::run`]. On its way from the applier to the gateway, it can also be an
    /// outcome on a state that is too old for a linearizable read.
    Frozen(Box<DeferredQuery>),
    /// Not executed: RENAME of a key that does not exist.
    NoSuchKey,
    /// Not executed: the value is not a 64-bit integer.
    NotInteger,
    /// Not executed: the result would overflow a 64-bit integer.
    Overflow,
    /// Not executed: the deadline is out of range.
    BadDeadline,
    /// Not executed: the value would become too long.
    TooBig {
        /// The length it would have.
        bytes: usize,
        bytes_max: usize,
    },
    /// Refused: the reply would be too large.
    ReplyTooBig {
        /// The maximum size of the keys and values in a reply.
        bytes_max: usize,
    },
    /// Refused: the request involves too many keys.
    TooMany {
        keys_max: usize,
    },
    /// Not executed: ONCE with a sequence number other than 1 from an unknown client.
    OnceUnknownClient,
    /// Not executed: the sequence number of ONCE skips ahead.
    OnceGap {
        /// The client's next sequence number.
        expected: u64,
    },
    /// Executed earlier, but the reply is no longer cached.
    OnceForgotten {
        /// The client's last executed sequence number.
        last: u64,
    },
}

/// A query whose outcome cannot be sent to the client yet.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct DeferredQuery(ReadResult);

impl DeferredQuery {
    /// Runs the query to completion. Never returns [`Outcome::Frozen`].
    pub fn run(&self) -> Outcome {
        match self.latest() {
            ReadResult::Slow(query) => query.run().into(),
            result => result.clone().into(),
        }
    }

    /// The query, unless it has run.
    pub(crate) fn slow(&self) -> Option<&SlowQuery> {
        if let ReadResult::Slow(query) = self.latest() { Some(query) } else { None }
    }

    fn latest(&self) -> &ReadResult {
        if let ReadResult::TooOld(too_old) = &self.0 { &too_old.result } else { &self.0 }
    }
}

impl Shape {
    /// An outcome of this shape.
    pub fn of(self, items: impl IntoIterator<Item = Outcome>) -> Outcome {
        Outcome::List(std::iter::once(Outcome::Text(self.mark())).chain(items).collect())
    }
}

impl Outcome {
    /// The null array of RESP, as for LPOP with a count on an absent key.
    pub const NULL_LIST: Outcome = Outcome::Aborted;

    /// An error, given as in RESP without the minus sign: `ERR no such key`.
    pub fn error(text: &str) -> Outcome {
        Shape::Error.of([Outcome::Value(Bytes::from(text))])
    }

    /// The error of a command on a key of another type.
    pub fn wrong_type() -> Outcome {
        Outcome::error("WRONGTYPE Operation against a key holding the wrong kind of value")
    }

    /// The shape and the items after the mark, if this is a marked list.
    pub fn shape(&self) -> Option<(Shape, &[Outcome])> {
        let Outcome::List(list) = self else { return None };
        let (Outcome::Text(mark), items) = list.split_first()? else { return None };
        Some((Shape::with_mark(mark)?, items))
    }

    /// The error of TIME in a cluster whose leader has never set the time of day.
    pub const NO_TIME_OF_DAY: Outcome = Outcome::Text(NO_TIME_OF_DAY);

    /// Total size of the keys and values in the outcome.
    pub fn bytes(&self) -> usize {
        match self {
            Outcome::Value(value) => value.len(),
            Outcome::List(list) => list.iter().map(Outcome::bytes).sum(),
            _ => 0,
        }
    }

    /// The code, such as `ERR` or `TRYAGAIN`, and the message, if this is an error in text form.
    /// Nothing was executed.
    pub fn as_error(&self) -> Option<(&'static str, &'static str)> {
        let Outcome::Text(text) = self else { return None };
        text.strip_prefix('-')?.split_once(' ')
    }
}

impl From<UsersError> for Outcome {
    fn from(error: UsersError) -> Outcome {
        Outcome::Text(error.reply())
    }
}

impl UsersError {
    /// The error that `outcome` was made from, if any.
    pub fn of(outcome: &Outcome) -> Option<UsersError> {
        outcome.as_error()?;
        UsersError::ALL.iter().copied().find(|error| Outcome::from(*error) == *outcome)
    }
}

impl From<Reply> for Outcome {
    fn from(reply: Reply) -> Outcome {
        if let Some((shape, items)) = reply.marked() {
            return shape.of(items.iter().cloned().map(Outcome::from));
        }
        match reply {
            Reply::Ok => Outcome::Done,
            Reply::Watched { seen_at, existed } => {
                Outcome::Watched { seen_at, existed: existed.into() }
            }
            Reply::Nothing => Outcome::Nothing,
            Reply::NullList => Outcome::Aborted,
            Reply::Integer(number) => Outcome::Integer(number),
            Reply::Value(value) => Outcome::Value(value),
            Reply::Text(text) => Outcome::Text(text),
            Reply::List(items) => Outcome::List(items.into_iter().map(Outcome::from).collect()),
            Reply::Error(error) => outcome_of(&error),
            reply => unreachable!("the state machine does not return {reply:?}"),
        }
    }
}

fn outcome_of(error: &Error) -> Outcome {
    let other = || Outcome::error(&error.resp_message());
    match *error {
        Error::Invalid(ref invalid) => match *invalid {
            InvalidRequest::NoSuchKey => Outcome::NoSuchKey,
            InvalidRequest::NotInteger => Outcome::NotInteger,
            InvalidRequest::Overflow => Outcome::Overflow,
            InvalidRequest::ExpireTime { command: None } => Outcome::BadDeadline,
            InvalidRequest::ValueTooBig { bytes, bytes_max }
            | InvalidRequest::CreatesTooMuch { bytes, bytes_max } => {
                Outcome::TooBig { bytes, bytes_max }
            }
            InvalidRequest::ReplyTooBig { bytes_max } => Outcome::ReplyTooBig { bytes_max },
            InvalidRequest::TooManyKeys { keys_max } => Outcome::TooMany { keys_max },
            InvalidRequest::NoTimeOfDay => Outcome::NO_TIME_OF_DAY,
            InvalidRequest::OnceGap { expected } => Outcome::OnceGap { expected },
            InvalidRequest::Users(error) => error.into(),
            _ => other(),
        },
        Error::Refused(Refused::RightsChanged) => UsersError::Revoked.into(),
        Error::Refused(Refused::ScriptTextGone) => Outcome::Text(SCRIPT_TEXT_GONE),
        Error::Unknown(Unknown::OnceUnknownClient) => Outcome::OnceUnknownClient,
        Error::Unknown(Unknown::OnceForgotten { last }) => Outcome::OnceForgotten { last },
        _ => other(),
    }
}

/// Runs a deferred query.
impl From<Outcome> for Reply {
    fn from(outcome: Outcome) -> Reply {
        match outcome {
            Outcome::Done => Reply::Ok,
            Outcome::Watched { seen_at, existed } => {
                Reply::Watched { seen_at, existed: existed.into() }
            }
            Outcome::Nothing => Reply::Nothing,
            Outcome::Aborted => Reply::NullList,
            Outcome::Integer(number) => Reply::Integer(number),
            Outcome::Value(value) => Reply::Value(value),
            Outcome::Text(NO_TIME_OF_DAY) => InvalidRequest::NoTimeOfDay.into(),
            Outcome::Text(SCRIPT_TEXT_GONE) => Refused::ScriptTextGone.into(),
            Outcome::Text(text) => UsersError::of(&outcome).map_or(Reply::Text(text), Reply::from),
            Outcome::List(items) => from_list(items.into_iter().map(Reply::from).collect()),
            Outcome::Frozen(query) => query.run().into(),
            Outcome::NoSuchKey => Reply::no_such_key(),
            Outcome::NotInteger => Reply::not_integer(),
            Outcome::Overflow => Reply::overflow(),
            Outcome::BadDeadline => Reply::bad_deadline(),
            Outcome::TooBig { bytes, bytes_max } => Reply::value_too_big(bytes, bytes_max),
            Outcome::ReplyTooBig { bytes_max } => Reply::reply_too_big(bytes_max),
            Outcome::TooMany { keys_max } => Reply::too_many_keys(keys_max),
            Outcome::OnceUnknownClient => Unknown::OnceUnknownClient.into(),
            Outcome::OnceGap { expected } => InvalidRequest::OnceGap { expected }.into(),
            Outcome::OnceForgotten { last } => Unknown::OnceForgotten { last }.into(),
        }
    }
}

/// The reply that a released list stands for. A mark is dropped even if its items do not fit it.
pub(crate) fn from_list(mut items: Vec<Reply>) -> Reply {
    let Some(Reply::Text(mark)) = items.first() else { return Reply::List(items) };
    let Some(shape) = Shape::with_mark(mark) else { return Reply::List(items) };
    items.remove(0);
    shape.assemble(items).unwrap_or_else(Reply::List)
}

impl From<ReadResult> for Outcome {
    fn from(result: ReadResult) -> Outcome {
        match result {
            ReadResult::Reply(reply) => reply.into(),
            ReadResult::Slow(_) | ReadResult::TooOld(_) => {
                Outcome::Frozen(Box::new(DeferredQuery(result)))
            }
        }
    }
}

impl From<Outcome> for ReadResult {
    fn from(outcome: Outcome) -> ReadResult {
        match outcome {
            Outcome::Frozen(query) => query.0,
            outcome => ReadResult::Reply(outcome.into()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_error_survives_as_an_outcome() {
        for &error in UsersError::ALL {
            let outcome = Outcome::from(error);
            assert_eq!(UsersError::of(&outcome), Some(error));
            let code = if error == UsersError::Revoked { "TRYAGAIN" } else { "ERR" };
            assert_eq!(outcome.as_error(), Some((code, &error.to_string()[..])));
        }
        assert_eq!(Outcome::Text("PONG").as_error(), None);
    }
}
