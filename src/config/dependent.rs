//! Defaults of `[limits]` that follow the keys which a file sets.
//!
//! Some limits must not exceed others: a value must fit in a request, for example. A file that
//! lowers one limit need not name all that depend on it. A key that the file sets is never changed.

use super::ClusterConfig;
use crate::config::limits::{
    REPLY_BYTES_CEILING, V1_KEY_BYTES_MAX, V1_VALUE_BYTES_MAX, default_entry_time_ms,
};

/// Lowest allowed value of `limits.request_bytes`.
pub(super) const REQUEST_BYTES_MIN: usize = 4096;

impl ClusterConfig {
    /// Must run before validation, which reports the conflicts that remain.
    pub(super) fn adjust_dependent_limits(&mut self) {
        let section = self.raw.get("limits");
        let is_default = |key: &str| section.and_then(|it| it.get(key)).is_none();
        let set = &mut self.limits;
        let client_memory = Some(set.client_memory_bytes).filter(|bytes| *bytes > 0);
        let capacity_bytes = (set.gateway_bytes.min(set.uncommitted_bytes))
            .min(client_memory.unwrap_or(usize::MAX))
            .max(REQUEST_BYTES_MIN);
        if is_default("entry_time_ms") {
            set.entry_time_ms = default_entry_time_ms(set.request_deadline_ms);
        }
        if is_default("request_bytes") {
            set.request_bytes = set.request_bytes.min(capacity_bytes);
        }
        if is_default("transaction_bytes") {
            set.transaction_bytes = set.transaction_bytes.min(capacity_bytes);
        }
        if is_default("gateway_bytes") {
            set.gateway_bytes = set.gateway_bytes.max(set.request_bytes);
        }
        if is_default("uncommitted_bytes") {
            set.uncommitted_bytes = set.uncommitted_bytes.max(set.request_bytes);
        }
        if is_default("line_bytes") {
            set.line_bytes = set.line_bytes.min(set.request_bytes);
        }
        if is_default("reply_bytes") {
            let pair_bytes = set.key_bytes.saturating_add(set.value_bytes);
            set.reply_bytes = set.reply_bytes.max(pair_bytes).min(REPLY_BYTES_CEILING);
        }
        // A key and a value share a reply. Neither falls below its default of version 1 while the
        // other is above its own, so that a file of that time allows all that it did.
        if is_default("key_bytes") {
            let value_bytes =
                if is_default("value_bytes") { V1_VALUE_BYTES_MAX } else { set.value_bytes };
            let left_bytes = set.reply_bytes.saturating_sub(value_bytes);
            set.key_bytes = set.key_bytes.min(left_bytes.max(V1_KEY_BYTES_MAX));
        }
        if is_default("value_bytes") {
            let left_bytes = set.reply_bytes.saturating_sub(set.key_bytes).max(1);
            set.value_bytes = set.value_bytes.min(set.request_bytes).min(left_bytes);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::config::LimitsSection;

    const MIB: usize = 1024 * 1024;

    fn limits(keys: &str) -> LimitsSection {
        let text = format!(
            "[cluster]\nid = 'a'\n[limits]\n{keys}\n\
             [[server]]\nid = 1\nclient = 'h:1'\npeer = 'h:2'"
        );
        let file = ClusterConfig::parse(&text, Path::new("cluster.toml"));
        file.unwrap_or_else(|error| panic!("{keys}: {error}")).limits
    }

    #[test]
    fn a_file_may_lower_any_one_limit() {
        let keys = "line key value request transaction reply unread_reply gateway uncommitted \
                    client_memory pipeline";
        for key in keys.split(' ') {
            limits(&format!("{key}_bytes = 65536"));
        }
        assert_eq!(limits(""), LimitsSection::default());
        let low = limits("gateway_bytes = '8MiB'");
        let sizes = [low.request_bytes, low.transaction_bytes, low.line_bytes, low.value_bytes];
        assert_eq!(sizes, [8 * MIB; 4]);
    }

    #[test]
    fn the_time_of_an_entry_follows_the_deadline_unless_it_is_set() {
        let time_ms = |ms| limits(&format!("request_deadline_ms = {ms}")).entry_time_ms;
        assert_eq!([1000, 5000, 10_000, 50_000].map(time_ms), [1000, 2000, 4000, 10_000]);
        assert_eq!(limits("request_deadline_ms = 1000\nentry_time_ms = 2000").entry_time_ms, 2000);
    }

    #[test]
    fn a_low_reply_limit_leaves_keys_and_values_their_earlier_lengths() {
        let low = limits(&format!("reply_bytes = {}", MIB + 1024));
        assert_eq!((low.key_bytes, low.value_bytes), (1024, MIB));
    }

    #[test]
    fn a_file_may_raise_a_limit_to_its_ceiling_alone() {
        assert_eq!(limits("request_bytes = '128MiB'").gateway_bytes, 128 * MIB);
        assert_eq!(limits("value_bytes = '64MiB'").reply_bytes, 64 * MIB + 64 * 1024);
    }
}
