//! Decoding with bounded memory. An empty string takes one byte in an entry and 24 in memory, and a
//! statement takes three and over 100, so the length of an entry alone is not enough of a bound.

use postcard::de_flavors::{Flavor, Slice};
use serde::de::DeserializeOwned;

use super::inspect::Actions;
use super::{DecodeError, body};
use crate::limits::ARGUMENTS_CEILING;

/// No configuration lets a client send as many: a transaction may also watch keys.
const STRINGS_MAX: usize = 2 * ARGUMENTS_CEILING;

/// Decodes all that follows the header and the revision.
pub(super) fn decode_body<T: DeserializeOwned>(command: &[u8]) -> Result<T, DecodeError> {
    if command.len() > ARGUMENTS_CEILING
        && Actions::of(command).is_none_or(|actions| actions.count > ARGUMENTS_CEILING)
    {
        return Err(DecodeError::Command);
    }
    let input = Counting { input: Slice::new(body(command)), strings_left: STRINGS_MAX };
    let mut decoder = postcard::Deserializer::from_flavor(input);
    match (T::deserialize(&mut decoder), decoder.finalize()) {
        (Ok(decoded), Ok([])) => Ok(decoded),
        // Ignoring trailing bytes would silently drop something that the writer meant.
        _ => Err(DecodeError::Command),
    }
}

/// Input that fails after a number of byte strings.
struct Counting<'a> {
    input: Slice<'a>,
    strings_left: usize,
}

impl<'a> Flavor<'a> for Counting<'a> {
    type Remainder = &'a [u8];
    type Source = &'a [u8];

    #[inline]
    fn pop(&mut self) -> postcard::Result<u8> {
        self.input.pop()
    }

    #[inline]
    fn size_hint(&self) -> Option<usize> {
        self.input.size_hint()
    }

    #[inline]
    fn try_take_n(&mut self, bytes: usize) -> postcard::Result<&'a [u8]> {
        let left = self.strings_left.checked_sub(1);
        self.strings_left = left.ok_or(postcard::Error::DeserializeBadEncoding)?;
        self.input.try_take_n(bytes)
    }

    fn finalize(self) -> postcard::Result<&'a [u8]> {
        self.input.finalize()
    }
}
