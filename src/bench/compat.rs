//! Released names that have been replaced.

#[deprecated(note = "use `ADDRESSES_MAX`")]
#[doc(hidden)]
pub const PLACES_MAX: usize = super::ADDRESSES_MAX;
