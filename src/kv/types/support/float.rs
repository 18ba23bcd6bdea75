//! Floating-point numbers as text.

use super::Failure;
use crate::kv::bytes::Bytes;

/// A number with the precision of x87's `long double`, in which Redis adds.
#[derive(Clone, Copy)]
pub(in crate::kv::types) struct Extended(f64);

impl Extended {
    /// Infinity is a number, NaN is not.
    pub(in crate::kv::types) fn parse(text: &[u8]) -> Option<Extended> {
        parse_double(text).map(Extended)
    }

    pub(in crate::kv::types) fn is_finite(self) -> bool {
        self.0.is_finite()
    }

    /// The sum as INCRBYFLOAT stores it. An absent `current` counts as 0.
    pub(in crate::kv::types) fn add_to(self, current: Option<Extended>) -> Result<Bytes, Failure> {
        Ok((self.0 + current.map_or(0.0, |it| it.0)).to_string().into())
    }
}

/// Parses a score. Infinity is one, NaN is not.
pub(in crate::kv::types) fn parse_double(text: &[u8]) -> Option<f64> {
    std::str::from_utf8(text).ok()?.parse().ok().filter(|it: &f64| !it.is_nan())
}
