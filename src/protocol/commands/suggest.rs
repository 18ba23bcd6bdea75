//! "Did you mean" suggestions for misspelled or guessed command names.

use super::table::listed;

/// A longer word is not treated as a typo, which also bounds the cost of a comparison.
const WORD_BYTES_MAX: usize = 15;

/// Words that people know from shells and other databases, each with the command that they want.
/// By spelling alone, most of them would be closer to an unrelated command.
const SYNONYMS: [(&str, &[&str]); 8] = [
    ("QUIT", &["EXIT", "BYE", "CLOSE", "LOGOUT", "DISCONNECT", "END", "Q", ":Q", "\\Q"]),
    ("DEL", &["DELETE", "REMOVE", "RM", "ERASE", "UNSET", "DROP"]),
    ("KEYS", &["LIST", "LS", "DIR", "SHOW", "ALL"]),
    ("SET", &["PUT", "ADD", "INSERT", "UPDATE", "STORE", "WRITE", "CREATE"]),
    ("GET", &["READ", "FETCH", "CAT", "PRINT"]),
    ("INCR", &["INC", "INCREMENT"]),
    ("STATUS", &["LEADER", "STATE", "STAT", "STATS"]),
    ("HELP", &["?", "H", "MAN", "HI", "--HELP", "/HELP"]),
];

/// The command that `word` is a synonym for, or else the closest one if `word` can be a typo.
pub fn nearest(word: &[u8]) -> Option<&'static str> {
    if word.len() > WORD_BYTES_MAX {
        return None;
    }
    let word = String::from_utf8_lossy(word).to_ascii_uppercase();
    if let Some((name, _)) = SYNONYMS.iter().find(|(_, words)| words.contains(&word.as_str())) {
        return Some(name);
    }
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
