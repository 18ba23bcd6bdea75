//! What the commands of all types are written with.
//!
//! | file | content |
//! |---|---|
//! | `row` | a row of the command table, and the macro that writes it |
//! | `arguments` | the cursor over a command's arguments |
//! | `context` | a command's access to the store |
//! | `budget` | what a command may cost |
//! | `prices` | what its slower steps count |
//! | `failure` | the errors of its execution |
//! | `float` | floating-point numbers as text |
//! | `random` | deterministic random choices |
//! | `scan` | what HSCAN, SSCAN and ZSCAN share |

mod arguments;
mod budget;
mod context;
mod failure;
pub(super) mod float;
mod prices;
pub(super) mod random;
mod row;
pub(super) mod scan;

pub(crate) use crate::kv::command_flags::{Flag, FlagSet, Secrets};
pub use arguments::excerpt;
pub(super) use arguments::index_range;
pub(crate) use arguments::{Arguments, ParseLimits, Parsed, check_length, is};
pub(in crate::kv) use budget::{Budget, READ_COPY_BYTES_MAX};
pub(super) use context::{Reader, Writer};
pub(in crate::kv) use failure::{Executed, Failure, finished};
pub(in crate::kv) use prices::{BLOCK_BYTES, Step, VISITS_PER_MS};
pub(in crate::kv) use random::Random;
pub(crate) use row::{CommandRow, Keys, Positions, Run, Subcommand, commands};
pub use row::{Section, Spec};

use std::ops::Deref;

pub(super) use super::execute::flag;
pub(super) use super::table::form;
use crate::kv::bytes::Bytes;
use crate::kv::collections::CollectionType;
pub(super) use crate::kv::reply::integer;
pub(super) use crate::kv::store::Class;
use crate::kv::store::Value;

/// HLEN, LLEN, SCARD, ZCARD and XLEN.
pub(super) fn length<C: CollectionType>(
    reader: Reader<'_>,
    mut arguments: Arguments<'_>,
) -> Executed {
    match reader.value(arguments.word()?) {
        None => Ok(integer(0)),
        Some(Value::Collection(it)) if C::of(it).is_some() => Ok(integer(it.len())),
        Some(_) => Err(Failure::wrong_type()),
    }
}

/// For a count or a limit whose value 0 means that there is none.
pub(super) fn all_if_zero(count: usize) -> usize {
    if count == 0 { usize::MAX } else { count }
}

/// About what these elements add to a collection, for [`Budget::create`].
pub(super) fn stored_bytes(elements: &[impl Deref<Target = [u8]>]) -> usize {
    elements
        .iter()
        .fold(0, |sum, element| (budget::ELEMENT_BYTES + element.len()).saturating_add(sum))
}

/// The key that a pop from several keys takes from. An earlier key of another type is an error.
pub(super) fn first_existing<'k, C: CollectionType>(
    writer: &Writer<'_, '_>,
    keys: &'k [Bytes],
) -> Result<Option<&'k Bytes>, Failure> {
    for key in keys {
        if writer.get::<C>(key)?.is_some() {
            return Ok(Some(key));
        }
    }
    Ok(None)
}
