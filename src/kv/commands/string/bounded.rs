//! INCREX: an increment with bounds and an expiry, as a rate limiter needs it.

use core::fmt::NumBuffer;
use std::cmp::Ordering;

use super::expiry_option;
use crate::kv::bytes::{Bytes, parse_integer};
use crate::kv::commands::expiry::Lifetime;
use crate::kv::commands::support::float::Extended;
use crate::kv::commands::support::{Arguments, Budget, Class, Executed, Failure, Writer, is};
use crate::kv::reply::Reply;
use crate::kv::request::Expiry;

#[derive(Default)]
struct Options<'a> {
    increment: Option<Increment>,
    lower_bound: Option<&'a Bytes>,
    upper_bound: Option<&'a Bytes>,
    saturates: bool,
    /// NX or XX, which only Valkey has.
    must_exist: Option<bool>,
    /// ENX.
    keeps_deadline: bool,
    persists: bool,
    /// The option, and the arguments from its time on.
    expiry: Option<(&'a Bytes, Arguments<'a>)>,
}

#[derive(Clone, Copy)]
enum Increment {
    Integer(i64),
    Float(Extended),
}

/// The result of the arithmetic.
struct Sum {
    /// `None` if the key stays as it is.
    new_value: Option<Bytes>,
    /// The value, and the increment that was applied.
    reply: [Reply; 2],
}

pub(super) fn increment(writer: &mut Writer<'_, '_>, mut arguments: Arguments<'_>) -> Executed {
    let key = arguments.word()?;
    let options = Options::parse(arguments, writer.budget)?;
    match options.increment.unwrap_or(Increment::Integer(1)) {
        Increment::Integer(increment) => execute(writer, key, &options, increment),
        Increment::Float(increment) => execute(writer, key, &options, increment),
    }
}

fn execute<N: Number>(
    writer: &mut Writer<'_, '_>,
    key: &Bytes,
    options: &Options<'_>,
    increment: N,
) -> Executed {
    let bounds = options.bounds::<N>(writer.budget)?;
    let expiry = options.expiry()?;
    let lifetime = match expiry {
        Some(Expiry::Set(deadline)) => {
            let lifetime = writer.reader().store.lifetime(deadline);
            Some(lifetime.ok_or_else(|| Failure::Error(Reply::bad_deadline()))?)
        }
        _ => None,
    };
    let current = match writer.reader().joined_string(key)? {
        Some(text) => Some(N::parse_stored(&text, writer.budget)?),
        None => None,
    };
    let old = current.unwrap_or(N::ZERO);
    let Sum { new_value, reply } = if options.must_exist.is_some_and(|it| it != current.is_some()) {
        Sum::unchanged(old, writer.budget)?
    } else {
        add(old, increment, bounds, options.saturates, writer.budget)?
    };
    let reply = Reply::List(reply.into());
    let Some(value) = new_value else { return Ok(reply) };
    if value.len() > writer.value_bytes_max {
        return Err(Failure::Error(Reply::value_too_big(value.len(), writer.value_bytes_max)));
    }

    let has_deadline = writer.reader().store.find(key).is_some_and(|it| it.deadline.is_some());
    let lifetime = lifetime.filter(|_| !(options.keeps_deadline && has_deadline));
    if matches!(lifetime, Some(Lifetime::Expired)) {
        writer.delete(key);
        return Ok(reply);
    }
    writer.update_string(key, value);
    writer.notify(Class::String, N::EVENT, key);
    let (store, entry) = writer.select(writer.database);
    if let Some(lifetime) = lifetime {
        store.set_lifetime(entry, key, lifetime);
    } else if options.persists {
        store.persist(entry, key);
    }
    Ok(reply)
}

fn add<N: Number>(
    old: N,
    increment: N,
    [lower, upper]: [N; 2],
    saturates: bool,
    budget: &Budget,
) -> Result<Sum, Failure> {
    let is_less = |one: N, other: N| one.compare(other) == Ordering::Less;
    let exceeded_bound = match old.plus(increment) {
        Some(sum) if is_less(upper, sum) => Err(upper),
        Some(sum) if is_less(sum, lower) => Err(lower),
        Some(sum) => Ok(sum),
        None if is_less(increment, N::ZERO) => Err(lower),
        None => Err(upper),
    };
    let new = match exceeded_bound {
        Ok(sum) => sum,
        Err(bound) if saturates => bound,
        Err(_) => return Sum::unchanged(old, budget),
    };
    let applied = new.minus(old).ok_or_else(|| Failure::new(N::DIFFERENCE_TOO_LARGE))?;
    let (text, reply) = new.to_text_and_reply(budget)?;
    Ok(Sum { new_value: Some(text), reply: [reply, applied.to_text_and_reply(budget)?.1] })
}

impl Sum {
    fn unchanged<N: Number>(value: N, budget: &Budget) -> Result<Sum, Failure> {
        let reply = [value.to_text_and_reply(budget)?.1, N::ZERO.to_text_and_reply(budget)?.1];
        Ok(Sum { new_value: None, reply })
    }
}

impl<'a> Options<'a> {
    /// As in Redis, no option may be repeated, and the bounds and the time are checked afterwards.
    fn parse(mut arguments: Arguments<'a>, budget: &Budget) -> Result<Options<'a>, Failure> {
        let mut options = Options::default();
        while let Some(option) = arguments.optional() {
            let has_value = !arguments.is_empty();
            let takes_increment = has_value && options.increment.is_none();
            let takes_expiry = !options.persists && options.expiry.is_none();
            let is_expiry = ["EX", "PX", "EXAT", "PXAT"].iter().any(|name| is(option, name));
            if is(option, "BYINT") && takes_increment {
                let increment = i64::parse_argument(arguments.word()?, "Increment", budget)?;
                options.increment = Some(Increment::Integer(increment));
            } else if is(option, "BYFLOAT") && takes_increment {
                let increment = Extended::parse_argument(arguments.word()?, "Increment", budget)?;
                if !increment.is_finite() {
                    return Err(Failure::new("BYFLOAT increment cannot be Infinity"));
                }
                options.increment = Some(Increment::Float(increment));
            } else if is(option, "LBOUND") && has_value && options.lower_bound.is_none() {
                options.lower_bound = arguments.optional();
            } else if is(option, "UBOUND") && has_value && options.upper_bound.is_none() {
                options.upper_bound = arguments.optional();
            } else if is(option, "SATURATE") && !options.saturates {
                options.saturates = true;
            } else if (is(option, "NX") || is(option, "XX")) && options.must_exist.is_none() {
                options.must_exist = Some(is(option, "XX"));
            } else if is(option, "ENX") && !options.keeps_deadline && !options.persists {
                options.keeps_deadline = true;
            } else if is(option, "PERSIST") && takes_expiry && !options.keeps_deadline {
                options.persists = true;
            } else if is_expiry && has_value && takes_expiry {
                options.expiry = Some((option, arguments));
                arguments.word()?;
            } else {
                return Err(Failure::syntax());
            }
        }
        Ok(options)
    }

    fn bounds<N: Number>(&self, budget: &Budget) -> Result<[N; 2], Failure> {
        let [mut lower, mut upper] = N::limits();
        if let Some(word) = self.lower_bound {
            lower = N::parse_argument(word, "LBOUND", budget)?;
        }
        if let Some(word) = self.upper_bound {
            upper = N::parse_argument(word, "UBOUND", budget)?;
        }
        if lower.compare(upper) == Ordering::Greater {
            return Err(Failure::new("LBOUND can't be greater than UBOUND"));
        }
        Ok([lower, upper])
    }

    fn expiry(&self) -> Result<Option<Expiry>, Failure> {
        match self.expiry {
            Some((option, mut time)) => {
                Ok(expiry_option(option, &mut time, ("PERSIST", Expiry::Never))?)
            }
            None if self.keeps_deadline => Err(Failure::new("ENX flag requires an expiration")),
            None => Ok(None),
        }
    }
}

/// The numbers of BYINT or of BYFLOAT.
trait Number: Copy {
    const ZERO: Self;
    const EVENT: &str;
    const DIFFERENCE_TOO_LARGE: &str;

    /// The lowest and the highest finite number.
    fn limits() -> [Self; 2];
    /// `name` is what the error calls the argument.
    fn parse_argument(word: &[u8], name: &str, budget: &Budget) -> Result<Self, Failure>;
    fn parse_stored(text: &[u8], budget: &Budget) -> Result<Self, Failure>;
    fn compare(self, other: Self) -> Ordering;
    /// `None` if the result is beyond the limits.
    fn plus(self, other: Self) -> Option<Self>;
    fn minus(self, other: Self) -> Option<Self>;
    fn to_text_and_reply(self, budget: &Budget) -> Result<(Bytes, Reply), Failure>;
}

impl Number for i64 {
    const ZERO: i64 = 0;
    const EVENT: &str = "incrby";
    const DIFFERENCE_TOO_LARGE: &str = "applied increment would overflow";

    fn limits() -> [i64; 2] {
        [i64::MIN, i64::MAX]
    }

    fn parse_argument(word: &[u8], name: &str, _: &Budget) -> Result<i64, Failure> {
        parse_integer(word)
            .ok_or_else(|| Failure::new(&format!("{name} is not an integer or out of range")))
    }

    fn parse_stored(text: &[u8], _: &Budget) -> Result<i64, Failure> {
        parse_integer(text).ok_or_else(|| Failure::Error(Reply::not_integer()))
    }

    fn compare(self, other: i64) -> Ordering {
        self.cmp(&other)
    }

    fn plus(self, other: i64) -> Option<i64> {
        self.checked_add(other)
    }

    fn minus(self, other: i64) -> Option<i64> {
        self.checked_sub(other)
    }

    fn to_text_and_reply(self, _: &Budget) -> Result<(Bytes, Reply), Failure> {
        Ok((Bytes::from(self.format_into(&mut NumBuffer::new())), Reply::Integer(self)))
    }
}

impl Number for Extended {
    const ZERO: Extended = Extended::ZERO;
    const EVENT: &str = "incrbyfloat";
    const DIFFERENCE_TOO_LARGE: &str = "applied increment would be Infinity";

    fn limits() -> [Extended; 2] {
        [Extended::largest().negated(), Extended::largest()]
    }

    fn parse_argument(word: &[u8], name: &str, budget: &Budget) -> Result<Extended, Failure> {
        Extended::parse_within(word, budget)?
            .ok_or_else(|| Failure::new(&format!("{name} is not a valid float")))
    }

    fn parse_stored(text: &[u8], budget: &Budget) -> Result<Extended, Failure> {
        let number = Extended::parse_argument(text, "value", budget)?;
        if number.is_finite() { Ok(number) } else { Err(Failure::new("value cannot be Infinity")) }
    }

    fn compare(self, other: Extended) -> Ordering {
        Extended::compare(self, other)
    }

    fn plus(self, other: Extended) -> Option<Extended> {
        Extended::finite_sum(self, other)
    }

    fn minus(self, other: Extended) -> Option<Extended> {
        Extended::finite_sum(self, other.negated())
    }

    fn to_text_and_reply(self, budget: &Budget) -> Result<(Bytes, Reply), Failure> {
        let text = self.add_to(None, budget)?;
        Ok((text.clone(), Reply::Double(text)))
    }
}
