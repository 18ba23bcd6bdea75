//! What `--follow` knows about each key from the last time that it compared it.
//!
//! An ordinary run reports its last pass. The last pass of `--follow` covers only a few keys, so
//! its report needs the results of the earlier ones.

use std::collections::{BTreeMap, BTreeSet};

use super::contents::Key;
use super::spooled::{KeyTable, List};
use crate::cli::exit::Failure;

const TYPES: [&str; 6] = ["string", "list", "set", "zset", "hash", "stream"];

/// The result of a key's last comparison.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Standing {
    /// Its type, if both sides have the key with the same contents.
    pub equal_type: Option<&'static str>,
    /// The report has a remark on it.
    pub is_listed: bool,
}

impl Standing {
    pub const LISTED: Standing = Standing { equal_type: None, is_listed: true };

    pub fn is_stream(self) -> bool {
        self.equal_type == Some("stream")
    }
}

#[derive(Default)]
pub struct Ledger {
    /// For each key: its type's position in [`TYPES`] plus 1, whether it is listed, and whether it
    /// is in `notable`.
    standings: KeyTable<3>,
    /// The number of equal keys, by type.
    pub equal: BTreeMap<&'static str, u64>,
    /// Those that have had a key.
    pub databases: BTreeSet<u64>,
    /// Each key that has been listed, or has been a stream.
    notable: List<(u64, Key)>,
}

impl Ledger {
    pub fn record(&mut self, database: u64, key: &[u8], new: Standing) -> Result<(), Failure> {
        let (old, was_notable) = self.look_up(database, key)?;
        if old == new {
            return Ok(());
        }
        self.databases.insert(database);
        if let Some(kind) = old.equal_type {
            *self.equal.entry(kind).or_default() -= 1;
        }
        if let Some(kind) = new.equal_type {
            *self.equal.entry(kind).or_default() += 1;
        }
        let is_notable = was_notable || new.is_listed || new.is_stream();
        if is_notable && !was_notable {
            self.notable.push(&(database, key.to_vec()))?;
        }
        let kind = TYPES.iter().position(|it| Some(*it) == new.equal_type).map_or(0, |it| it + 1);
        let bytes = [kind as u8, new.is_listed.into(), is_notable.into()];
        self.standings.put(database, key, bytes).map(drop)
    }

    fn look_up(&self, database: u64, key: &[u8]) -> Result<(Standing, bool), Failure> {
        let [kind, is_listed, is_notable] = self.standings.get(database, key)?.unwrap_or_default();
        let equal_type = usize::from(kind).checked_sub(1).map(|position| TYPES[position]);
        Ok((Standing { equal_type, is_listed: is_listed != 0 }, is_notable != 0))
    }

    /// The listed keys and the streams that `is_wanted` selects.
    pub fn select(
        &self,
        mut is_wanted: impl FnMut(u64, &[u8], Standing) -> Result<bool, Failure>,
    ) -> Result<List<(u64, Key)>, Failure> {
        let mut selected = List::default();
        for chunk in self.notable.chunks() {
            for (database, key) in chunk? {
                if is_wanted(database, &key, self.look_up(database, &key)?.0)? {
                    selected.push(&(database, key))?;
                }
            }
        }
        Ok(selected)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_last_result_of_each_key_counts() -> Result<(), Failure> {
        let equal = |kind| Standing { equal_type: Some(kind), is_listed: false };
        let mut ledger = Ledger::default();
        for (key, standing) in [
            ("a", equal("string")),
            ("a", equal("stream")),
            ("b", Standing::LISTED),
            ("b", equal("hash")),
            ("c", equal("hash")),
            ("c", Standing::default()),
            ("a", Standing::LISTED),
        ] {
            ledger.record(0, key.as_bytes(), standing)?;
        }
        ledger.equal.retain(|_, keys| *keys > 0);
        assert_eq!(ledger.equal, BTreeMap::from([("hash", 1)]));
        let listed = ledger.select(|_, _, standing| Ok(standing.is_listed))?;
        assert_eq!(listed.chunks().collect::<Result<Vec<_>, _>>()?, [[(0, b"a".to_vec())]]);
        Ok(())
    }
}
