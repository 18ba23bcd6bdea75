//! Converts between replies and the values that scripts exchange with their host.
//!
//! A script gets what a client would get in the same version of RESP. The error texts here are part
//! of the log format, because a script can store them.

use super::lua::{Resp, RespValue};
use crate::config::limits::SCRIPT_RESULT_DEPTH_MAX;
use crate::kv::bytes::Bytes;
use crate::kv::commands::{format_double, parse_double};
use crate::kv::reply::{Error, InvalidRequest, Reply, Verbatim};

/// The reply to a command, as a script sees it.
pub(super) fn for_script(reply: &Reply, resp: Resp) -> RespValue {
    let items = || reply.children().iter().map(|item| for_script(item, resp)).collect();
    let pairs = |second: fn(&Reply, Resp) -> RespValue| {
        let pairs = reply.children().as_chunks().0.iter();
        pairs.map(move |[name, it]| (for_script(name, resp), second(it, resp)))
    };
    let nested = |second| {
        RespValue::Array(pairs(second).map(|it| RespValue::Array(vec![it.0, it.1])).collect())
    };
    match (reply, resp) {
        (Reply::Ok, _) => RespValue::Status(b"OK".into()),
        (Reply::Nothing | Reply::NullList, _) => RespValue::Null,
        (Reply::Integer(number), _) => RespValue::Integer(*number),
        (Reply::Value(value), _) => RespValue::Bulk(value.clone()),
        (Reply::Text(text), _) => RespValue::Status((*text).into()),
        (Reply::Verbatim(it), Resp::Three) if let Some(&format) = it.format.first_chunk() => {
            RespValue::Verbatim { format, text: it.text.to_vec() }
        }
        (Reply::Verbatim(it), _) => RespValue::Bulk(it.text.clone()),
        (Reply::Double(_), _) => double(reply, resp),
        (Reply::Error(error), _) => RespValue::Error(error_text(error)),
        (Reply::Set(_), Resp::Three) => RespValue::Set(items()),
        (Reply::Map(_) | Reply::Keyed(_), Resp::Three) => {
            RespValue::Map(pairs(for_script).collect())
        }
        (Reply::Pairs(_), Resp::Three) | (Reply::Keyed(_), _) => nested(for_script),
        (Reply::Scored(_), Resp::Three) => nested(double),
        _ => RespValue::Array(items()),
    }
}

fn error_text(error: &Error) -> Vec<u8> {
    match error {
        Error::Invalid(InvalidRequest::Coded(text)) => text.to_vec(),
        Error::Invalid(InvalidRequest::ValueTooBig { bytes, bytes_max }) => format!(
            "TOOBIG bytes of the resulting value: {bytes}, the limit is {bytes_max} \
             (limits.value_bytes); the string exceeds maximum allowed size"
        )
        .into(),
        Error::Invalid(InvalidRequest::TooManyKeys { keys_max }) => {
            format!("TOOBIG more than {keys_max} keys at once").into()
        }
        error => error.resp_message().into(),
    }
}

fn double(number: &Reply, resp: Resp) -> RespValue {
    let (Reply::Value(text) | Reply::Double(text)) = number else {
        return for_script(number, resp);
    };
    match resp {
        Resp::Three if let Some(number) = parse_double(text) => RespValue::Double(number),
        _ => RespValue::Bulk(text.clone()),
    }
}

/// The result of a script, as its client gets it.
pub(super) fn to_reply(result: RespValue) -> Reply {
    nested_reply(result, SCRIPT_RESULT_DEPTH_MAX)
}

fn nested_reply(result: RespValue, depth_left: usize) -> Reply {
    let inner = |item| nested_reply(item, depth_left - 1);
    match result {
        RespValue::Array(_) | RespValue::Set(_) | RespValue::Map(_) if depth_left == 0 => {
            Reply::error("ERR reached lua stack limit")
        }
        RespValue::Null => Reply::Nothing,
        RespValue::Integer(number) => Reply::Integer(number),
        RespValue::Bulk(bytes) => Reply::Value(bytes),
        RespValue::Status(text) if text == b"OK" => Reply::Ok,
        RespValue::Status(text) => Reply::Status(one_line(text)),
        RespValue::Error(text) => error(text),
        RespValue::Array(items) => Reply::List(items.into_iter().map(inner).collect()),
        RespValue::Set(items) => Reply::Set(items.into_iter().map(inner).collect()),
        RespValue::Map(pairs) => {
            Reply::Map(pairs.into_iter().map(|(name, it)| [inner(name), inner(it)]).collect())
        }
        RespValue::Double(number) if number.is_nan() => Reply::Double("nan".into()),
        RespValue::Double(number) => Reply::Double(format_double(number).into()),
        RespValue::Boolean(holds) => Reply::Boolean(holds),
        RespValue::BigNumber(digits) => Reply::BigNumber(one_line(digits)),
        RespValue::Verbatim { format, text } => {
            Reply::Verbatim(Box::new(Verbatim { format: Bytes::from(&format), text: text.into() }))
        }
    }
}

/// An error with any code and message.
pub(super) fn error(text: Vec<u8>) -> Reply {
    InvalidRequest::Coded(one_line(text)).into()
}

fn one_line(mut text: Vec<u8>) -> Bytes {
    text.iter_mut().filter(|byte| matches!(byte, b'\r' | b'\n')).for_each(|byte| *byte = b' ');
    text.into()
}
