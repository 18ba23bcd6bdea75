//! Converts between outcomes and the replies that scripts exchange with their host.
//!
//! A script gets what a client would get in the same version of RESP. The error texts here are part
//! of the log format, because a script can store them.

use crate::kv::command::{Bytes, Outcome, Shape};
use crate::kv::syntax::SyntaxError;
use crate::kv::types::{format_double, parse_double};
use crate::limits::SCRIPT_RESULT_DEPTH_MAX;
use crate::lua::{Reply, Resp};

/// The outcome of a command, as a script sees it.
pub(super) fn to_reply(outcome: &Outcome, resp: Resp) -> Reply {
    let error = |text: String| Reply::Error(text.into());
    match outcome {
        Outcome::Done => Reply::Status(b"OK".into()),
        Outcome::Nothing | Outcome::Aborted => Reply::Null,
        Outcome::Integer(number) => Reply::Integer(*number),
        Outcome::Value(value) => Reply::Bulk(value.to_vec()),
        Outcome::Text(text) if *outcome == Outcome::NO_TIME_OF_DAY => error(format!("ERR {text}")),
        Outcome::Text(text) => match text.strip_prefix('-') {
            Some(text) => Reply::Error(text.into()),
            None => Reply::Status((*text).into()),
        },
        Outcome::List(items) => match outcome.shape() {
            Some((shape, items)) => shaped(shape, items, resp),
            None => Reply::Array(to_replies(items, resp)),
        },
        Outcome::NoSuchKey => Reply::Error(b"ERR no such key".into()),
        Outcome::NotInteger => error(SyntaxError::NotInteger.text()),
        Outcome::Overflow => error(SyntaxError::Overflow.text()),
        Outcome::BadDeadline => error(SyntaxError::ExpireTime { command: None }.text()),
        Outcome::TooBig { bytes, bytes_max } => error(format!(
            "TOOBIG bytes of the resulting value: {bytes}, the limit is {bytes_max} \
             (limits.value_bytes); the string exceeds maximum allowed size"
        )),
        Outcome::TooMany { keys_max } => error(format!("TOOBIG more than {keys_max} keys at once")),
        Outcome::ReplyTooBig { .. }
        | Outcome::Watched { .. }
        | Outcome::Frozen(_)
        | Outcome::OnceUnknownClient
        | Outcome::OnceGap { .. }
        | Outcome::OnceForgotten { .. } => {
            Reply::Error(b"ERR a script cannot get this reply".into())
        }
    }
}

fn to_replies(items: &[Outcome], resp: Resp) -> Vec<Reply> {
    items.iter().map(|item| to_reply(item, resp)).collect()
}

fn shaped(shape: Shape, items: &[Outcome], resp: Resp) -> Reply {
    let pairs = |second: fn(&Outcome, Resp) -> Reply| {
        items.as_chunks().0.iter().map(move |[name, it]| (to_reply(name, resp), second(it, resp)))
    };
    let nested =
        |second| Reply::Array(pairs(second).map(|it| Reply::Array(vec![it.0, it.1])).collect());
    match (shape, items, resp) {
        (Shape::Error, [Outcome::Value(text)], _) => Reply::Error(text.to_vec()),
        (Shape::Status, [Outcome::Value(text)], _) => Reply::Status(text.to_vec()),
        (Shape::Double, [number], _) => double(number, resp),
        (Shape::Set, _, Resp::Three) => Reply::Set(to_replies(items, resp)),
        (Shape::Map | Shape::Keyed, _, Resp::Three) => Reply::Map(pairs(to_reply).collect()),
        (Shape::Pairs, _, Resp::Three) | (Shape::Keyed, ..) => nested(to_reply),
        (Shape::Scored, _, Resp::Three) => nested(double),
        _ => Reply::Array(to_replies(items, resp)),
    }
}

fn double(number: &Outcome, resp: Resp) -> Reply {
    match (number, resp) {
        (Outcome::Value(text), Resp::Three) if let Some(it) = parse_double(text) => {
            Reply::Double(it)
        }
        _ => to_reply(number, resp),
    }
}

/// The result of a script, as its client gets it.
pub(super) fn to_outcome(reply: Reply) -> Outcome {
    nested_outcome(reply, SCRIPT_RESULT_DEPTH_MAX)
}

fn nested_outcome(reply: Reply, depth_left: usize) -> Outcome {
    let inner = |item| nested_outcome(item, depth_left - 1);
    let value = |bytes: &[u8]| Outcome::Value(Bytes::from(bytes));
    match reply {
        Reply::Array(_) | Reply::Set(_) | Reply::Map(_) if depth_left == 0 => {
            Outcome::error("ERR reached lua stack limit")
        }
        Reply::Null => Outcome::Nothing,
        Reply::Integer(number) => Outcome::Integer(number),
        Reply::Bulk(bytes) => value(&bytes),
        Reply::Status(text) if text == b"OK" => Outcome::Done,
        Reply::Status(text) => Shape::Status.of([one_line(text)]),
        Reply::Error(text) => error(text),
        Reply::Array(items) => Outcome::List(items.into_iter().map(inner).collect()),
        Reply::Set(items) => Shape::Set.of(items.into_iter().map(inner)),
        Reply::Map(pairs) => Shape::Map.of(pairs.into_iter().flat_map(<[_; 2]>::from).map(inner)),
        Reply::Double(number) if number.is_nan() => Shape::Double.of([value(b"nan")]),
        Reply::Double(number) => Shape::Double.of([value(format_double(number).as_bytes())]),
        Reply::Boolean(holds) => Shape::Boolean.of([Outcome::Integer(holds.into())]),
        Reply::BigNumber(digits) => Shape::BigNumber.of([one_line(digits)]),
        Reply::Verbatim { format, text } => Shape::Verbatim.of([value(&format), value(&text)]),
    }
}

/// An error with any code and message.
pub(super) fn error(text: Vec<u8>) -> Outcome {
    Shape::Error.of([one_line(text)])
}

fn one_line(mut text: Vec<u8>) -> Outcome {
    text.iter_mut().filter(|byte| matches!(byte, b'\r' | b'\n')).for_each(|byte| *byte = b' ');
    Outcome::Value(text.into())
}
