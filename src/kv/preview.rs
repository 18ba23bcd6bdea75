//! A copy of the first few keys and values, for the dashboard. It changes nothing, and its cost
//! depends neither on the number of keys nor on their size.

use super::StateMachine;
use super::store::Value;

/// For each key of a preview, this many may be examined. Expired keys can precede the others.
const EXAMINED_PER_KEY: usize = 8;

/// The start of a key or a string.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Excerpt {
    pub(crate) start: Vec<u8>,
    /// More bytes follow.
    pub(crate) is_cut: bool,
}

/// What a preview says about a value.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum PreviewedValue {
    String(Excerpt),
    /// What TYPE returns.
    Collection(&'static str),
}

impl StateMachine {
    /// The first keys of database 0 in key order, with their values. Both are cut at `bytes_max`.
    pub(crate) fn preview(
        &self,
        keys_max: usize,
        bytes_max: usize,
    ) -> Vec<(Excerpt, PreviewedValue)> {
        let excerpt = |bytes: &[u8]| Excerpt {
            start: bytes[..bytes.len().min(bytes_max)].to_vec(),
            is_cut: bytes.len() > bytes_max,
        };
        let examined = self.store().in_key_order(b"").take(keys_max * EXAMINED_PER_KEY);
        let pairs = examined.filter_map(|(key, found)| {
            let value = match found?.value {
                Value::String(string) => {
                    let start = string.copy_range(0..string.len().min(bytes_max + 1));
                    PreviewedValue::String(excerpt(&start))
                }
                collection => PreviewedValue::Collection(collection.type_name()),
            };
            Some((excerpt(&key), value))
        });
        pairs.take(keys_max).collect()
    }
}
