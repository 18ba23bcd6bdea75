//! Which keys take part. A key outside the scope is not copied, compared or deleted.

use std::ffi::OsString;
use std::os::unix::ffi::OsStrExt;

use crate::kv::glob::{self, Pattern};
use crate::protocol::commands::{HASH_SLOTS, hash_slot};
use clap::Args;

use super::report::Remark;
use crate::cli::exit::Failure;

#[derive(Args)]
#[command(next_help_heading = "Which keys")]
pub struct ScopeArguments {
    /// Only the keys of this database, which keep that database's number [default: the one in the
    /// URL, or all]
    #[arg(long, value_name = "NUMBER")]
    database: Option<u64>,
    /// Only the keys that match this pattern, as in KEYS
    #[arg(long = "match", value_name = "PATTERN")]
    pattern: Option<OsString>,
    /// If Redis is one shard of a Redis Cluster, do not report the other shards as missing
    #[arg(long)]
    one_shard: bool,
}

impl ScopeArguments {
    /// `in_url` is the database that a URL names.
    pub fn scope(&self, in_url: Option<u64>) -> Result<Scope, Failure> {
        if self.database.zip(in_url).is_some_and(|(one, other)| one != other) {
            return Err(Failure::usage("--database and the URL name different databases"));
        }
        let pattern = self.pattern.as_ref().map(|text| text.as_bytes());
        Ok(Scope {
            database: self.database.or(in_url),
            pattern: pattern.map(Pattern::new),
            prefix: pattern.map(glob::literal_prefix).unwrap_or_default(),
            slots: None,
            is_one_shard_wanted: self.one_shard,
        })
    }
}

#[derive(Clone)]
pub struct Scope {
    pub database: Option<u64>,
    pattern: Option<Pattern>,
    prefix: Vec<u8>,
    slots: Option<Slots>,
    is_one_shard_wanted: bool,
}

impl Scope {
    pub fn contains(&self, database: u64, key: &[u8]) -> bool {
        self.database.is_none_or(|only| only == database) && self.contains_name(key)
    }

    /// Whether the key is within the scope in some database.
    pub fn contains_name(&self, key: &[u8]) -> bool {
        self.pattern.as_ref().is_none_or(|pattern| pattern.matches(key))
            && self.slots.as_ref().is_none_or(|slots| slots.0[usize::from(hash_slot(key))])
    }

    pub fn has_pattern(&self) -> bool {
        self.pattern.is_some()
    }

    /// What every key within the scope starts with, unless that is nothing.
    pub fn prefix(&self) -> Option<&[u8]> {
        (!self.prefix.is_empty()).then_some(&self.prefix)
    }

    /// Leaves out the keys of other shards. Returns a remark unless the user expects that. `verb`
    /// is what to do with those shards.
    pub fn limit_to_shard(&mut self, slots: &Slots, verb: &str) -> Option<Remark> {
        if slots.0.iter().all(|is_served| *is_served) {
            return None;
        }
        self.slots = Some(slots.clone());
        let text = format!(
            "the other shards of this Redis Cluster: {verb} each of them, with --one-shard"
        );
        (!self.is_one_shard_wanted).then(|| Remark::new(&text))
    }
}

/// For each hash slot, whether a shard serves it.
#[derive(Clone, PartialEq)]
pub struct Slots(Vec<bool>);

impl Slots {
    /// Each word is a slot or a range, as in CLUSTER NODES.
    pub fn parse(words: &[&str]) -> Option<Slots> {
        let mut slots = vec![false; usize::from(HASH_SLOTS)];
        for word in words {
            let (first, last) = word.split_once('-').unwrap_or((word, word));
            slots.get_mut(first.parse::<usize>().ok()?..=last.parse().ok()?)?.fill(true);
        }
        Some(Slots(slots))
    }
}
