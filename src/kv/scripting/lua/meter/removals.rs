//! What it costs to add a key to a table after removing another.
//!
//! A removed key keeps its slot. When no slot is free, Lua rebuilds the table, and if that does not
//! make it larger, the next insertion may do so again. Stacks and queues avoid the worst of this,
//! and from cluster version 7 on they are charged less.

/// A stack or a queue may have this many other keys, such as `head` and `tail`.
const OTHER_KEYS_MAX: usize = 16;

#[derive(Clone, Copy, Default)]
pub(super) struct Size {
    pub(super) entries: usize,
    /// Some entries may be in the table's array part.
    pub(super) has_indexes: bool,
}

/// How entries have been removed from a table.
#[derive(Clone, Copy, Default)]
pub(super) enum Pattern {
    /// Only from the end of a list, where the next append finds the slot again.
    #[default]
    Stack,
    /// Also from its start, up to this index. The entries move to the hash part.
    Queue {
        removed: i64,
    },
    Irregular,
}

impl Pattern {
    /// Notes the removal of a key, which may be an index and the last one of its list.
    pub(super) fn remove(&mut self, index: Option<i64>, is_last: bool) {
        *self = match (*self, index) {
            (Pattern::Stack, Some(1)) if !is_last => Pattern::Queue { removed: 1 },
            (Pattern::Queue { removed }, Some(index)) if index == removed + 1 => {
                Pattern::Queue { removed: index }
            }
            (pattern, _) if is_last => pattern,
            _ => Pattern::Irregular,
        };
    }

    /// Notes that the table has had this many keys that were not appended.
    pub(super) fn add_key(&mut self, keys: usize) {
        if keys > OTHER_KEYS_MAX {
            *self = Pattern::Irregular;
        }
    }

    /// An insertion's share of the cost of rebuilding a table that keeps its size.
    pub(super) fn rebuild_steps(self, size: Size) -> u64 {
        let free_slots = size.entries.next_power_of_two() - size.entries;
        match self {
            Pattern::Stack => 0,
            // How the entries are divided between the array part and the hash part is unknown.
            Pattern::Irregular if size.has_indexes => size.entries as u64 / 2,
            _ => (8 * size.entries / (free_slots + 1)) as u64,
        }
    }
}
