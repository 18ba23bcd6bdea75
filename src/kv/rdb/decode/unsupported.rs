//! Skips what only Redis or Valkey can hold, and names it, so that the rest of a file can be read.

use std::io::Read;

use super::Input;
use crate::kv::rdb::Error;

pub(in crate::kv::rdb) const KEY_WITH_METADATA: &str = "a key with metadata of a module";

/// Skips a module's value or global data, and returns the name of its type.
pub(in crate::kv::rdb) fn skip_module<R: Read>(input: &mut Input<R>) -> Result<String, Error> {
    const ALPHABET: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
    // Nine characters of six bits each, and ten bits for a version.
    let id = input.length()?;
    skip_module_fields(input)?;
    Ok((0..9).map(|at| char::from(ALPHABET[(id >> (58 - 6 * at)) as usize & 63])).collect())
}

/// Each field that a module saves is tagged with its kind.
fn skip_module_fields<R: Read>(input: &mut Input<R>) -> Result<(), Error> {
    loop {
        match input.length()? {
            0 => return Ok(()),
            1 | 2 => input.skip_lengths(1)?,
            3 => input.skip(4)?,
            4 => input.skip(8)?,
            5 => input.skip_string()?,
            _ => return Err(Error::Malformed("the data of a module has an unknown kind of field")),
        }
    }
}

pub(in crate::kv::rdb) fn skip_key_metadata<R: Read>(input: &mut Input<R>) -> Result<(), Error> {
    (0..input.length()?).try_for_each(|_| {
        // The name and version of its class.
        input.skip(4)?;
        skip_module_fields(input)
    })
}

/// A job's name, and ranges of slots.
pub(in crate::kv::rdb) fn skip_slot_import<R: Read>(input: &mut Input<R>) -> Result<String, Error> {
    input.skip_string()?;
    (0..input.length()?).try_for_each(|_| input.skip_lengths(2))?;
    Ok("an unfinished migration of hash slots, whose keys may be incomplete".to_owned())
}

/// A sparse array: a cursor if it has one, and an index, a tag and a value for each element.
pub(super) fn skip_array<R: Read>(input: &mut Input<R>) -> Result<String, Error> {
    let len = input.length()?;
    let has_cursor = input.length()? != 0;
    input.skip_lengths(has_cursor.into())?;
    for _ in 0..len {
        input.skip_lengths(1)?;
        match input.length()? {
            0 | 3 => input.skip_string()?,
            1 | 2 => input.skip(8)?,
            _ => return Err(Error::Malformed("an array has an unknown kind of element")),
        }
    }
    Ok("an array".to_owned())
}
