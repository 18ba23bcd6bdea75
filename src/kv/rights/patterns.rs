//! The keys that a user may access.
//!
//! Most patterns are a literal key, or a literal prefix and a star. The keys that match such a
//! pattern form one range in key order. That makes it possible to tell whether *every* key that
//! PREFIX, RANGE or FEED could return is readable. Other patterns only answer for single keys.

use crate::kv::access::KeyAccess;
use crate::kv::bytes::Bytes;
use crate::kv::commands::after_prefix;
use crate::kv::glob;
use crate::kv::users::KeyPattern;

/// A user's key patterns, compiled.
#[derive(Clone, Debug)]
pub(crate) struct KeyPatterns {
    patterns: Vec<Pattern>,
    /// The ranges of keys that are known to be readable, sorted by their start. The end is
    /// exclusive, and `None` if there is none.
    readable_ranges: Vec<(Bytes, Option<Bytes>)>,
}

#[derive(Clone, Debug)]
struct Pattern {
    may_read: bool,
    may_write: bool,
    /// Every matching key starts with this.
    prefix: Vec<u8>,
    rest: Rest,
}

/// What follows the literal prefix of a pattern.
#[derive(Clone, Debug)]
enum Rest {
    Nothing,
    Anything,
    /// Something else. This is the whole pattern.
    Glob(glob::Pattern),
}

impl KeyPatterns {
    pub(crate) fn new(rules: &[KeyPattern]) -> KeyPatterns {
        let patterns: Vec<Pattern> = rules.iter().map(Pattern::new).collect();
        let readable = patterns.iter().filter(|pattern| pattern.may_read);
        let mut readable_ranges: Vec<_> = readable.filter_map(Pattern::range).collect();
        readable_ranges.sort();
        KeyPatterns { patterns, readable_ranges }
    }

    /// As in Redis, a single pattern must give all the access that is needed.
    pub(crate) fn allows(&self, key: &[u8], needed: KeyAccess) -> bool {
        self.giving(needed).any(|pattern| pattern.matches(key))
    }

    pub(crate) fn allows_all(&self, needed: KeyAccess) -> bool {
        self.giving(needed).any(|it| it.prefix.is_empty() && matches!(it.rest, Rest::Anything))
    }

    /// Whether every possible key from `from` up to but excluding `to` is known to be readable.
    pub(crate) fn allows_reading(&self, from: &[u8], to: Option<&[u8]>) -> bool {
        let mut unchecked = from;
        for (start, end) in &self.readable_ranges {
            match end {
                _ if **start > *unchecked => break,
                Some(end) => unchecked = unchecked.max(&**end),
                None => return true,
            }
        }
        to.is_some_and(|to| to <= unchecked)
    }

    /// Every readable key starts with exactly one of these. They are sorted.
    pub(crate) fn readable_prefixes(&self) -> Vec<&[u8]> {
        let mut prefixes: Vec<_> = self.giving(KeyAccess::Read).map(|it| &it.prefix[..]).collect();
        prefixes.sort_unstable();
        prefixes.dedup_by(|later, earlier| later.starts_with(earlier));
        prefixes
    }

    fn giving(&self, needed: KeyAccess) -> impl Iterator<Item = &Pattern> {
        self.patterns.iter().filter(move |it| needed.is_given_by(it.may_read, it.may_write))
    }
}

impl Pattern {
    fn new(rule: &KeyPattern) -> Pattern {
        let (prefix, rest) = glob::split_literal_prefix(&rule.pattern);
        let rest = match rest {
            [] => Rest::Nothing,
            rest if rest.iter().all(|byte| *byte == b'*') => Rest::Anything,
            _ => Rest::Glob(glob::Pattern::new(&rule.pattern)),
        };

        Pattern { may_read: rule.read, may_write: rule.write, prefix, rest }
    }

    fn matches(&self, key: &[u8]) -> bool {
        key.starts_with(&self.prefix)
            && match &self.rest {
                Rest::Nothing => key.len() == self.prefix.len(),
                Rest::Anything => true,
                Rest::Glob(glob) => glob.matches(key),
            }
    }

    fn range(&self) -> Option<(Bytes, Option<Bytes>)> {
        let end = match self.rest {
            Rest::Nothing => Some([&self.prefix[..], b"\0"].concat().into()),
            Rest::Anything => after_prefix(&self.prefix),
            Rest::Glob(_) => return None,
        };
        Some((Bytes::from(&self.prefix), end))
    }
}
