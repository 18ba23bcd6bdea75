//! What a request gets back.
//!
//! A command's function returns a [`Reply`], and the same value reaches the encoder in
//! `protocol/wire`. It is independent of the client's protocol: it is formatted as a line of text,
//! as RESP2 or as RESP3.
//!
//! A request has one of three outcomes: done, refused (certainly not executed) or unknown. Anything
//! but success is an [`Error`], whose variant says which.
//!
//! | file | content |
//! |---|---|
//! | `error.rs`, `message.rs` | the errors; their codes and messages |
//! | `read.rs` | the results of a read that are not a reply yet |
//! | `stored_form.rs` | the form in which a cached reply is stored and hashed |

mod error;
pub(crate) mod message;
mod read;
pub(crate) mod stored_form;

pub use error::{Error, InvalidRequest, Refused, TransactionError, Unknown};
pub(crate) use read::{ReadResult, SlowQuery, Supervisor, TooOld};

use super::bytes::Bytes;
use super::store::Change;

/// The reply to one request.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Reply {
    /// Success without a value.
    Ok,
    /// Null: the key does not exist, or a condition did not hold.
    Nothing,
    /// The null array of RESP: a watched key has changed, or there is no element to pop.
    NullList,
    Integer(i64),
    /// Bytes, such as a stored value.
    Value(Bytes),
    /// A fixed word, such as PONG.
    Text(&'static str),
    List(Vec<Reply>),
    /// The members of a set.
    Set(Vec<Reply>),
    /// Names and values.
    Map(Vec<[Reply; 2]>),
    /// Like `Map`, but in RESP3 a list of pairs, because names may repeat.
    Pairs(Vec<[Reply; 2]>),
    /// Members, and their scores as text. In RESP3 a list of pairs of a member and a double.
    Scored(Vec<[Reply; 2]>),
    /// Keys and values. In RESP3 a map, and otherwise a list of pairs.
    Keyed(Vec<[Reply; 2]>),
    /// A floating-point number as text.
    Double(Bytes),
    /// A script's status reply, without CR or LF.
    Status(Bytes),
    /// A script's true or false. Outside RESP3 it is 1 or 0.
    Boolean(bool),
    /// The digits of a script's integer of any size, without CR or LF.
    BigNumber(Bytes),
    /// A script's text with a format.
    Verbatim(Box<Verbatim>),
    /// Human-readable text, line by line.
    Lines(Vec<String>),
    /// The reply to INFO, line by line. Redis clients split it at CR LF.
    Info(Vec<String>),
    /// The result of `Query::Watch`. A connection passes it to its session, and replies OK. A
    /// stored transaction may contain that query too, so the result must fit in a list of replies.
    Watched {
        /// The index of the last entry applied.
        seen_at: u64,
        /// Whether each key existed, in argument order.
        existed: Box<[bool]>,
    },
    /// A push message: a change sent by FEED.
    Change(Box<Change>),
    /// The request has failed, was not executed, or has an unknown outcome.
    Error(Box<Error>),
}

/// The contents of [`Reply::Verbatim`].
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Verbatim {
    /// Three bytes, such as `txt`.
    pub(crate) format: Bytes,
    pub(crate) text: Bytes,
}

// A long list holds one of these for each element.
const _: () = assert!(size_of::<Reply>() <= 32);

pub(crate) fn text(text: &(impl AsRef<[u8]> + ?Sized)) -> Reply {
    Reply::Value(Bytes::from(text))
}

pub(crate) fn map<'a>(fields: impl IntoIterator<Item = (&'a str, Reply)>) -> Reply {
    Reply::Map(fields.into_iter().map(|(name, value)| [text(name), value]).collect())
}

/// Groups alternating names and values.
pub(crate) fn in_pairs(items: impl IntoIterator<Item = Reply>) -> Vec<[Reply; 2]> {
    let mut items = items.into_iter();
    let mut pairs = Vec::with_capacity(items.size_hint().0 / 2);
    while let (Some(name), Some(value)) = (items.next(), items.next()) {
        pairs.push([name, value]);
    }
    pairs
}

/// A count or another unsigned number as a reply. One that does not fit becomes `i64::MAX`.
pub(crate) fn integer(number: impl TryInto<i64>) -> Reply {
    Reply::Integer(number.try_into().unwrap_or(i64::MAX))
}

impl Reply {
    /// The replies that this one directly contains. Names and values alternate.
    pub(crate) fn children(&self) -> &[Reply] {
        match self {
            Reply::List(items) | Reply::Set(items) => items,
            Reply::Map(pairs)
            | Reply::Pairs(pairs)
            | Reply::Scored(pairs)
            | Reply::Keyed(pairs) => pairs.as_flattened(),
            _ => &[],
        }
    }

    /// Whether this reply to a pop, or to a transaction with one, can contain an element.
    pub(crate) fn may_have_popped(&self) -> bool {
        matches!(self, Reply::Value(_)) || !self.children().is_empty()
    }

    /// The total size of the keys and values in the reply. The budget of an entry is charged with
    /// it, so it is part of the log format.
    pub(crate) fn bytes(&self) -> usize {
        match self {
            Reply::Value(it) | Reply::Double(it) | Reply::Status(it) | Reply::BigNumber(it) => {
                it.len()
            }
            Reply::Verbatim(it) => it.format.len() + it.text.len(),
            Reply::Error(error) => error.coded().map_or(0, |text| text.len()),
            _ => self.children().iter().map(Reply::bytes).sum(),
        }
    }

    /// The approximate memory that the reply takes beyond its own size.
    pub(crate) fn heap_bytes(&self) -> usize {
        let item = size_of::<Reply>();
        match self {
            Reply::Ok | Reply::Nothing | Reply::Integer(_) | Reply::Error(_) => 0,
            Reply::Value(value) => value.len(),
            Reply::Lines(lines) | Reply::Info(lines) => {
                lines.iter().map(|line| item + line.len()).sum()
            }
            _ => match self.children() {
                [] => self.bytes(),
                children => children.iter().map(|it| item + it.heap_bytes()).sum(),
            },
        }
    }

    pub(crate) fn as_error(&self) -> Option<&Error> {
        if let Reply::Error(error) = self { Some(error) } else { None }
    }

    /// The error, if the request is invalid or does not fit the stored data.
    pub(crate) fn as_invalid(&self) -> Option<&InvalidRequest> {
        if let Error::Invalid(invalid) = self.as_error()? { Some(invalid) } else { None }
    }

    /// The error, if the request was refused.
    pub(crate) fn as_refused(&self) -> Option<&Refused> {
        if let Error::Refused(refused) = self.as_error()? { Some(refused) } else { None }
    }

    /// The code and the message, if this is an [`InvalidRequest::Coded`].
    pub(crate) fn as_coded_error(&self) -> Option<&Bytes> {
        self.as_error()?.coded()
    }
}
