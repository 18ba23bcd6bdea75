//! Limits of INCRBYFLOAT, the bit commands and LCS.

/// Maximum length of a number that INCRBYFLOAT or HINCRBYFLOAT reads, as in Redis. The largest sum
/// has 4,933 digits.
pub(crate) const FLOAT_TEXT_BYTES_MAX: usize = 5 * 1024 - 1;

/// How many significant digits of such a number are converted. The format holds about 20, and the
/// time of a conversion can grow with the square of their count.
pub(crate) const FLOAT_DIGITS_MAX: usize = 100;

/// Maximum offset of a bit in a string, as in Redis. A write is also bound by the value limit.
pub(crate) const BIT_OFFSET_MAX: u64 = (1 << 32) - 1;

/// Maximum product of the lengths of the two strings of an LCS, as in Redis. Its table takes one
/// bit for each pair of bytes.
pub(crate) const LCS_PAIRS_MAX: usize = 128 * 1024 * 1024;
