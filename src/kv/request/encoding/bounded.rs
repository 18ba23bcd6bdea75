//! Decoding with bounded memory. An empty string takes one byte in an entry and 24 in memory, and a
//! statement takes three and over 100, so the length of an entry alone is not enough of a bound.

use std::convert::Infallible;

use postcard::de_flavors::{Flavor, Slice, UnexpectedEnd};
use serde::de::DeserializeOwned;

use crate::config::limits::ARGUMENTS_CEILING;
use crate::kv::request::Statement;

/// No configuration lets a client send as many: a transaction may also watch keys.
const STRINGS_MAX: usize = 2 * ARGUMENTS_CEILING;

/// Decodes the parts of a proposal, one after another.
pub(super) struct Decoder<'a>(postcard::Deserializer<'a, Counting<'a>>);

impl<'a> Decoder<'a> {
    /// Fails unless `decode` takes all of `bytes`.
    pub(super) fn decode_all<T>(
        bytes: &'a [u8],
        decode: impl FnOnce(&mut Decoder<'a>) -> Option<T>,
    ) -> Option<T> {
        let input = Counting { input: Slice::new(bytes), strings_left: STRINGS_MAX };
        let mut decoder = Decoder(postcard::Deserializer::from_flavor(input));
        let decoded = decode(&mut decoder)?;
        matches!(decoder.0.finalize(), Ok([])).then_some(decoded)
    }

    pub(super) fn take<T: DeserializeOwned>(&mut self) -> Option<T> {
        T::deserialize(&mut self.0).ok()
    }

    /// The steps of a transaction.
    pub(super) fn steps(
        &mut self,
        step: fn(&mut Decoder<'a>) -> Option<Statement>,
    ) -> Option<Vec<Statement>> {
        let count = self.take::<usize>().filter(|count| *count <= ARGUMENTS_CEILING)?;
        (0..count).map(|_| step(self)).collect()
    }
}

/// Input that fails after a number of byte strings.
struct Counting<'a> {
    input: Slice<'a>,
    strings_left: usize,
}

impl<'a> Flavor<'a> for Counting<'a> {
    type Remainder = &'a [u8];
    type PopError = UnexpectedEnd;
    type FinalizeError = Infallible;

    #[inline]
    fn pop(&mut self) -> Result<u8, UnexpectedEnd> {
        self.input.pop()
    }

    #[inline]
    fn size_hint(&self) -> Option<usize> {
        self.input.size_hint()
    }

    #[inline]
    fn try_take_n(&mut self, bytes: usize) -> Result<&'a [u8], UnexpectedEnd> {
        self.strings_left = self.strings_left.checked_sub(1).ok_or(UnexpectedEnd)?;
        self.input.try_take_n(bytes)
    }

    fn finalize(self) -> Result<&'a [u8], Infallible> {
        self.input.finalize()
    }
}
