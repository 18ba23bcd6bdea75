//! MSETEX: several strings with one condition and one expiry.

use super::{expiry_option, set_once};
use crate::kv::bytes::{Bytes, parse_integer};
use crate::kv::commands::support::{Arguments, Executed, Failure, Parsed, Writer, flag, is};
use crate::kv::reply::Reply;
use crate::kv::request::{Condition, Expiry, SetReply};

pub(super) fn set_with_expiry(
    writer: &mut Writer<'_, '_>,
    mut arguments: Arguments<'_>,
) -> Executed {
    let count = parse_integer(arguments.word()?).filter(|it| (1..=i32::MAX.into()).contains(it));
    let count = count.ok_or_else(|| Failure::new("invalid numkeys value"))? as usize;
    let words = arguments.words(2 * count);
    let words = words.map_err(|_| Failure::new("wrong number of key-value pairs"))?;
    let pairs = words.as_chunks::<2>().0;
    let (must_exist, expiry) = parse_options(arguments)?;
    let (store, entry) = writer.select(writer.database);
    if let Expiry::Set(deadline) = expiry
        && store.lifetime(deadline).is_none()
    {
        return Err(Failure::Error(Reply::bad_deadline()));
    }
    let exists = |[key, _]: &[Bytes; 2]| store.find(key).is_some();
    let holds = must_exist.is_none_or(|must_exist| pairs.iter().all(|it| exists(it) == must_exist));
    for [key, value] in pairs.iter().filter(|_| holds) {
        store.set(entry, key.clone(), value.clone(), &Condition::Always, expiry, SetReply::Done)?;
    }
    Ok(flag(holds))
}

/// Returns whether the keys must all exist or all be absent, and their expiry. As in Redis, the
/// time is checked only after the syntax.
fn parse_options(mut arguments: Arguments<'_>) -> Parsed<(Option<bool>, Expiry)> {
    const CONFLICT: &str = "MSETEX takes only one condition and one expiry";
    let mut must_exist = None;
    let mut expiry = None;
    while let Some(option) = arguments.optional() {
        if is(option, "NX") || is(option, "XX") {
            set_once(&mut must_exist, option, is(option, "XX"), CONFLICT)?;
        } else if is(option, "KEEPTTL") {
            set_once(&mut expiry, option, arguments, CONFLICT)?;
        } else if ["EX", "PX", "EXAT", "PXAT"].iter().any(|name| is(option, name)) {
            set_once(&mut expiry, option, arguments, CONFLICT)?;
            arguments.word()?;
        } else {
            return Err(arguments.unexpected("an option", option));
        }
    }
    let expiry = match expiry {
        Some((option, mut time)) => expiry_option(option, &mut time, ("KEEPTTL", Expiry::Keep))?,
        None => None,
    };
    Ok((must_exist.map(|(_, it)| it), expiry.unwrap_or(Expiry::Never)))
}
