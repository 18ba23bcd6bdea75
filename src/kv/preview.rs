//! A copy of a few keys and the start of their values, for the dashboard. It changes nothing, and
//! its cost depends neither on the number of keys nor on the size of the values.

use super::StateMachine;
use super::bytes::Bytes;
use super::store::Value;

/// Besides the keys of a preview, this many may be examined, since they may have expired.
const EXPIRED_KEYS_MAX: usize = 256;

/// A key, and what a preview says about its value.
pub(crate) struct PreviewedKey {
    pub(crate) key: Bytes,
    /// What TYPE returns.
    pub(crate) kind: &'static str,
    /// The index of the last entry that wrote the key.
    pub(crate) version: u64,
    /// The start and the length of a string.
    pub(crate) string: Option<(Bytes, usize)>,
}

impl StateMachine {
    /// The first keys of database 0 that start with one of `prefixes`, which must be sorted, and
    /// whether they are all such keys. Strings are cut at `bytes_max`.
    pub(crate) fn preview(
        &self,
        prefixes: &[&[u8]],
        keys_max: usize,
        bytes_max: usize,
    ) -> (Vec<PreviewedKey>, bool) {
        let rows = prefixes.iter().flat_map(|prefix| {
            self.store().in_key_order(prefix).take_while(|(key, _)| key.starts_with(prefix))
        });
        let mut keys = Vec::new();
        for (examined, (key, found)) in rows.enumerate() {
            if keys.len() == keys_max || examined == keys_max + EXPIRED_KEYS_MAX {
                return (keys, false);
            }
            let Some(found) = found else { continue };
            let string = match found.value {
                Value::String(it) => Some((it.copy_range(0..it.len().min(bytes_max)), it.len())),
                Value::Collection(_) => None,
            };
            let kind = found.value.type_name();
            let version = found.version;
            keys.push(PreviewedKey { key: key.to_bytes(), kind, version, string });
        }
        (keys, true)
    }
}
