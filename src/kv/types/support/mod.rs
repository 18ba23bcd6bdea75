//! What the commands of all types are written with.
//!
//! | file | content |
//! |---|---|
//! | `spec` | a row of a type's table |
//! | `arguments` | the cursor over a call's arguments |
//! | `context` | a command's access to the store |
//! | `budget` | what a command may cost |
//! | `failure` | its errors |
//! | `float` | floating-point numbers as text |
//! | `random` | deterministic random choices |
//! | `scan` | what HSCAN, SSCAN and ZSCAN share |

mod arguments;
mod budget;
mod context;
mod failure;
pub(super) mod float;
pub(super) mod random;
pub(super) mod scan;
mod spec;

pub(super) use arguments::{Arguments, index_range, is};
pub(in crate::kv) use budget::Budget;
pub(super) use context::{Reader, Writer};
pub(super) use failure::{Executed, Failure};
pub(in crate::kv) use random::Random;
pub(crate) use spec::{Positions, Spec};
pub(super) use spec::{Run, commands};

use std::ops::Deref;

pub(super) use crate::kv::exec::integer;
use crate::kv::reply::Reply;
pub(super) use crate::kv::store::Class;

/// 1 or 0.
pub(super) fn flag(holds: bool) -> Reply {
    Reply::Integer(i64::from(holds))
}

/// About what these elements add to a collection, for [`Budget::create`].
pub(super) fn stored_bytes(elements: &[impl Deref<Target = [u8]>]) -> usize {
    elements
        .iter()
        .fold(0, |sum, element| (budget::ELEMENT_BYTES + element.len()).saturating_add(sum))
}
