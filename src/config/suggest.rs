//! "Did you mean" suggestions for misspelled keys and variables.

/// The known word with the smallest edit distance to `word`, if it is close enough to be a typo.
pub(super) fn nearest<'a>(word: &str, known: &[&'a str]) -> Option<&'a str> {
    let (distance, nearest) =
        known.iter().map(|known| (strsim::levenshtein(word, known), *known)).min()?;
    (distance <= 2 || distance <= word.len() / 2).then_some(nearest)
}
