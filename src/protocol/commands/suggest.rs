//! "Did you mean" suggestions for misspelled command names.

use super::table::listed;

/// A longer word is not treated as a typo, which also bounds the cost of a comparison.
const WORD_BYTES_MAX: usize = 15;

/// The command closest to `word`, if it is close enough for `word` to be a typo.
pub fn nearest(word: &[u8]) -> Option<&'static str> {
    if word.len() > WORD_BYTES_MAX {
        return None;
    }
    let word = String::from_utf8_lossy(word).to_ascii_uppercase();
    let length = word.chars().count();
    // Two edits would turn a short word into almost any other.
    let distance_max = if length < 4 { 1 } else { 2 };
    listed()
        .filter(|spec| spec.name.len().abs_diff(length) <= distance_max)
        // This distance counts swapping two adjacent letters as one edit.
        .map(|spec| (strsim::osa_distance(spec.name, &word), spec.name))
        .min()
        .filter(|(distance, _)| *distance <= distance_max)
        .map(|(_, name)| name)
}
