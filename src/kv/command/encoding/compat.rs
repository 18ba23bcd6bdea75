//! Released names that have been replaced.

use byteview::ByteView;

#[deprecated(note = "use `low_water_mark`")]
#[doc(hidden)]
pub fn floor(command: &[u8]) -> u64 {
    super::low_water_mark(command)
}

#[deprecated(note = "use `raise_low_water_mark`")]
#[doc(hidden)]
pub fn raise_floor(command: &mut ByteView, floor: u64) {
    super::raise_low_water_mark(command, floor)
}

#[deprecated(note = "use `needs_space`")]
#[doc(hidden)]
pub fn needs_room(bytes: &[u8]) -> bool {
    super::needs_space(bytes)
}

#[deprecated(note = "use `touches_only_named_keys`")]
#[doc(hidden)]
pub fn is_narrow(command: &[u8]) -> bool {
    super::touches_only_named_keys(command)
}
