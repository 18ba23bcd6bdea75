//! What applying an entry reports: the changes to keys, for FEED, and the published messages.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::mem;

use super::leases::Author;
use super::{Class, Notifications, PatchedString, PopId, StoredString, SubscriptionChange, Value};
use crate::config::limits::{ENTRY_PUBLISHED_BYTES_MAX, MESSAGE_OVERHEAD_BYTES};
use crate::config::limits::{LISTED_BYTES_MAX, LISTED_KEYS_MAX};
use crate::kv::budget::EntryBudget;
use crate::kv::bytes::Bytes;
use crate::kv::cluster::{ClusterVersion, since};
use crate::kv::collections::Collection;
use crate::kv::database::{Database, DatabaseSet};
use crate::kv::request::StoreLimit;

/// A change to one string of database 0. Entries are atomic: a transaction that writes a key twice
/// produces one change, with the final value. An `Event` covers all types and databases.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Change {
    /// The log index of the entry that made the change.
    pub index: u64,
    /// The key.
    pub key: Bytes,
    /// The new value, or `None` if the key holds no string: it was deleted, has expired, or holds a
    /// collection.
    pub value: Option<Bytes>,
}

impl Change {
    /// The size charged against byte limits. Each change keeps a value alive, so code that collects
    /// changes must bound their total size.
    pub fn bytes(&self) -> usize {
        self.key.len() + self.value.as_ref().map_or(0, |value| value.len())
    }
}

/// A change to one key of any type and database, as FEED reports it. A transaction that writes a
/// key twice produces one event, with the final effect.
///
/// A published message is an event too, in the order of publication. FEED does not report it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Event {
    /// The log index of the entry that made the change.
    pub index: u64,
    /// The database of the key.
    pub database: Database,
    /// The key, or the channel of a message. It is empty for a gap.
    pub key: Bytes,
    /// What has become of the key.
    pub effect: Effect,
}

/// What an entry has done to a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Effect {
    /// The key holds this string.
    String(Bytes),
    /// The key holds a collection of this type, named as by TYPE.
    Collection(&'static str),
    /// The key was deleted or has expired.
    Deleted,
    /// Any key of the database may have changed: there were too many to list.
    Gap,
    /// This message was published on the channel.
    Message(Bytes),
    /// The same on a shard channel, with SPUBLISH.
    ShardMessage(Bytes),
    /// The entry published too much to list. Its further messages are omitted.
    MessageGap,
    /// The subscriptions of a server have changed. The key is empty.
    Subscriptions(Box<SubscriptionChange>),
    /// Like `String`, within the server. No public function returns it. It is `None` in the change
    /// buffer, which keeps such strings apart from their events.
    Patched(Option<PatchedString>),
}

impl Event {
    /// See [`Change::bytes`].
    pub fn bytes(&self) -> usize {
        use Effect::{Message, ShardMessage, String};
        match &self.effect {
            String(value) | Message(value) | ShardMessage(value) => self.key.len() + value.len(),
            Effect::Patched(Some(value)) => self.key.len() + value.len(),
            _ => self.key.len(),
        }
    }

    /// Like `bytes`, without what the value shares with its earlier versions.
    pub(crate) fn new_bytes(&self) -> usize {
        match &self.effect {
            Effect::Patched(Some(value)) => self.key.len() + value.new_bytes(),
            _ => self.bytes(),
        }
    }

    /// Turns a patched string into an [`Effect::String`].
    pub(crate) fn join_string(&mut self) {
        if let Effect::Patched(Some(value)) = &self.effect {
            self.effect = Effect::String(value.joined().clone());
        }
    }

    /// Whether the event is for the subscribers of channels, and concerns no key.
    pub fn is_message(&self) -> bool {
        use Effect::{Message, MessageGap, ShardMessage, Subscriptions};
        matches!(self.effect, Message(_) | ShardMessage(_) | MessageGap | Subscriptions(_))
    }

    /// The same as a [`Change`], if it concerns a key of database 0.
    #[cfg(test)]
    pub(in crate::kv) fn into_change(self) -> Option<Change> {
        let value = match self.effect {
            _ if self.database != Database::FIRST => return None,
            Effect::String(value) => Some(value),
            Effect::Patched(Some(value)) => Some(value.joined().clone()),
            Effect::Collection(_) | Effect::Deleted => None,
            _ => return None,
        };
        Some(Change { index: self.index, key: self.key, value })
    }
}

impl From<Change> for Event {
    fn from(Change { index, key, value }: Change) -> Event {
        let effect = value.map_or(Effect::Deleted, Effect::String);
        Event { index, database: Database::FIRST, key, effect }
    }
}

/// The log entry being applied, and the sink for its events.
#[derive(Debug)]
pub(in crate::kv) struct EntryContext<'a> {
    pub(in crate::kv) index: u64,
    /// The cluster version, which decides the rules for this entry.
    pub(in crate::kv) version: ClusterVersion,
    /// What the entry may spend, from cluster version 7 on.
    pub(in crate::kv) budget: EntryBudget,
    /// The limit of a write that drains the store.
    pub(in crate::kv) store_limit: Option<StoreLimit>,
    /// The databases of such a write.
    pub(in crate::kv) drained_databases: DatabaseSet,
    /// The limits of single databases, for such a write or a script.
    pub(in crate::kv) database_limits: Vec<(Database, StoreLimit)>,
    /// The id under which popped elements are held, if they are.
    pub(in crate::kv) pop_id: Option<PopId>,
    /// Who has sent the write. It is not set for a single `Command`, which uses no lease.
    pub(in crate::kv) author: Author,
    /// The database that changes are recorded for. Set it before writing to that database.
    pub(in crate::kv) database: Database,
    /// Whether a script has started. A written value can then be a buffer that the script has
    /// allocated, instead of a part of the log entry.
    pub(in crate::kv) has_script: bool,
    /// The setting at the start of the entry.
    pub(super) notifications: Notifications,
    events: &'a mut Vec<Event>,
    /// From this position on, `events` has at most one event per key.
    merged_from: Option<usize>,
    /// The databases that have such events, one bit each.
    merged_databases: u32,
    /// The position of each such event before `indexed_end`. It is filled only when a key may be
    /// written again, so a single write and a flush do without it.
    positions: BTreeMap<(Database, Bytes), usize>,
    indexed_end: usize,
    /// What flushes and swaps may still list.
    listed_keys_left: usize,
    listed_bytes_left: usize,
    /// The position of each database's [`Effect::Gap`]. One is enough for the whole entry.
    gaps: Vec<usize>,
    /// What messages have taken, or `None` after a [`Effect::MessageGap`].
    published_bytes: Option<usize>,
    mark: Mark,
}

/// What it takes to return to an earlier point in the entry.
#[derive(Debug, Default)]
struct Mark {
    events: usize,
    /// The effects that the events before the mark had then, if they have been replaced since.
    replaced: BTreeMap<usize, Effect>,
    published_bytes: Option<usize>,
    /// The keys and the bytes that flushes and swaps could still list.
    listed_left: (usize, usize),
}

impl<'a> EntryContext<'a> {
    pub(in crate::kv) fn new(
        index: u64,
        version: ClusterVersion,
        events: &'a mut Vec<Event>,
    ) -> EntryContext<'a> {
        EntryContext {
            index,
            version,
            budget: EntryBudget::default(),
            store_limit: None,
            drained_databases: DatabaseSet::NONE,
            database_limits: Vec::new(),
            pop_id: None,
            author: Author::default(),
            database: Database::FIRST,
            has_script: false,
            notifications: Notifications(0),
            events,
            merged_from: None,
            merged_databases: 0,
            positions: BTreeMap::new(),
            indexed_end: 0,
            listed_keys_left: LISTED_KEYS_MAX,
            listed_bytes_left: LISTED_BYTES_MAX,
            gaps: Vec::new(),
            published_bytes: Some(0),
            mark: Mark::default(),
        }
    }

    /// From here on, a key's event replaces its earlier one, so that no intermediate state of an
    /// atomic write is visible.
    pub(in crate::kv) fn merge_events(&mut self) {
        self.merged_from.get_or_insert(self.events.len());
    }

    /// Drops the events since `merge_events`, because their writes have been rolled back.
    pub(in crate::kv) fn discard_merged_events(&mut self) {
        self.events.truncate(self.merged_from.unwrap_or(self.events.len()));
        self.positions.clear();
        self.gaps.retain(|position| *position < self.events.len());
        self.merged_databases = 0;
        self.indexed_end = 0;
    }

    /// Sets the point that `roll_back_to_mark` returns to, in place of any earlier one.
    pub(in crate::kv) fn mark(&mut self) {
        let events = self.events.len();
        let published_bytes = self.published_bytes;
        let listed_left = (self.listed_keys_left, self.listed_bytes_left);
        self.mark = Mark { events, replaced: BTreeMap::new(), published_bytes, listed_left };
    }

    /// Undoes the events and messages since `mark`, because their writes have been rolled back.
    pub(in crate::kv) fn roll_back_to_mark(&mut self) {
        let Mark { events, replaced, published_bytes, listed_left } = mem::take(&mut self.mark);
        for (position, effect) in replaced {
            self.events[position].effect = effect;
        }
        for Event { database, key, .. } in self.events.drain(events..) {
            if let Entry::Occupied(position) = self.positions.entry((database, key))
                && *position.get() >= events
            {
                position.remove();
            }
        }
        self.indexed_end = self.indexed_end.min(events);
        self.gaps.retain(|position| *position < events);
        self.published_bytes = published_bytes;
        (self.listed_keys_left, self.listed_bytes_left) = listed_left;
    }

    /// Whether any event may be published. Check it before work that only an event needs.
    #[inline]
    pub(in crate::kv) fn is_notifying(&self) -> bool {
        self.notifications.0 != 0
    }

    /// Publishes an event of a key in the entry's current database, if its class is enabled.
    /// `event` is published in lower case, so it can be the name of the command.
    #[inline]
    pub(in crate::kv) fn notify(&mut self, class: Class, event: &str, key: &[u8]) {
        if self.notifications.0 >> class as u16 & 1 == 1 {
            self.publish_event(event, key);
        }
    }

    /// Records a message, which every server delivers to its subscribers of `channel`.
    pub(in crate::kv) fn publish(&mut self, channel: Bytes, message: Bytes) {
        self.record_message(channel, Effect::Message(message));
    }

    /// Like `publish`, for any effect that carries a message.
    pub(in crate::kv) fn record_message(&mut self, channel: Bytes, effect: Effect) {
        let Some(bytes) = self.published_bytes else { return };
        let bytes_max = match self.version >= since::ENTRY_BUDGETS {
            true => self.budget.memory_bytes,
            false => ENTRY_PUBLISHED_BYTES_MAX as u64,
        };
        let mut event =
            Event { index: self.index, database: Database::FIRST, key: channel, effect };
        let bytes = bytes + MESSAGE_OVERHEAD_BYTES + event.bytes();
        self.published_bytes = (bytes as u64 <= bytes_max).then_some(bytes);
        if self.published_bytes.is_none() {
            event.key = Bytes::default();
            event.effect = Effect::MessageGap;
        }
        self.events.push(event);
    }

    /// Records a change to the subscriptions of a server, in its place among the messages.
    pub(in crate::kv) fn record_subscriptions(&mut self, change: SubscriptionChange) {
        let database = Database::FIRST;
        let effect = Effect::Subscriptions(Box::new(change));
        self.events.push(Event { index: self.index, database, key: Bytes::default(), effect });
    }

    /// Records a key's new string, or its removal.
    pub(in crate::kv) fn record_change(&mut self, key: Bytes, value: Option<Bytes>) {
        self.record(key, value.map_or(Effect::Deleted, Effect::String));
    }

    /// Records a write to a key that holds a collection, or to its deadline.
    pub(in crate::kv) fn record_collection(&mut self, key: Bytes, collection: &Collection) {
        self.record(key, Effect::Collection(collection.type_name()));
    }

    /// Records a key's new value of any type.
    pub(in crate::kv) fn record_value(&mut self, key: Bytes, value: Value<'_>) {
        self.record(key, effect_of(value));
    }

    /// Lowers the number of keys that flushes and swaps may still list.
    pub(in crate::kv) fn limit_listed_keys(&mut self, keys_max: usize) {
        self.listed_keys_left = self.listed_keys_left.min(keys_max);
    }

    /// Records the removal of all `count` keys of the database, or a gap if they are too many.
    pub(in crate::kv) fn record_flush<'k>(
        &mut self,
        count: usize,
        keys: impl Iterator<Item = &'k [u8]>,
    ) {
        self.record_all(count, &mut keys.map(|key| (Bytes::from(key), Effect::Deleted)));
    }

    /// Like `record_flush`, for the keys that the database gains.
    pub(in crate::kv) fn record_contents<'k>(
        &mut self,
        count: usize,
        pairs: impl Iterator<Item = (&'k [u8], Value<'k>)>,
    ) {
        self.record_all(count, &mut pairs.map(|(key, value)| (Bytes::from(key), effect_of(value))));
    }

    fn record_all(&mut self, count: usize, effects: &mut dyn Iterator<Item = (Bytes, Effect)>) {
        let Some(keys_left) = self.listed_keys_left.checked_sub(count) else {
            return self.record_gap();
        };
        self.listed_keys_left = keys_left;
        let may_repeat = count > 0 && self.note_database();
        for (key, effect) in effects {
            // Before version 6 a flush lists all its keys, however long.
            if self.version >= since::LISTED_BYTES_LIMIT && key.len() > self.listed_bytes_left {
                return self.record_gap();
            }
            self.listed_bytes_left = self.listed_bytes_left.saturating_sub(key.len());
            self.push(key, effect, may_repeat);
        }
    }

    fn record_gap(&mut self) {
        let index = self.index;
        let database = self.database;
        if self.gaps.iter().any(|position| self.events[*position].database == database) {
            return;
        }
        self.gaps.push(self.events.len());
        self.events.push(Event { index, database, key: Bytes::default(), effect: Effect::Gap });
    }

    fn record(&mut self, key: Bytes, effect: Effect) {
        let may_repeat = self.note_database();
        self.push(key, effect, may_repeat);
    }

    /// Notes that the database gets events. Returns whether they must be merged with earlier ones.
    fn note_database(&mut self) -> bool {
        let bit = u32::from(self.merged_from.is_some()) << self.database.number();
        let had_events = self.merged_databases & bit != 0;
        self.merged_databases |= bit;
        had_events
    }

    fn push(&mut self, key: Bytes, effect: Effect, may_repeat: bool) {
        if may_repeat {
            let start = self.indexed_end.max(self.merged_from.unwrap_or(0));
            let end = self.events.len();
            for (position, event) in (start..).zip(&self.events[start..]) {
                if event.effect != Effect::Gap && !event.is_message() {
                    self.positions.insert((event.database, event.key.clone()), position);
                }
            }
            let position = *self.positions.entry((self.database, key.clone())).or_insert(end);
            self.indexed_end = end.max(position + 1);
            if position < end {
                let replaced = mem::replace(&mut self.events[position].effect, effect);
                if position < self.mark.events {
                    self.mark.replaced.entry(position).or_insert(replaced);
                }
                return;
            }
        }
        self.events.push(Event { index: self.index, database: self.database, key, effect });
    }
}

pub(super) fn effect_of(value: Value<'_>) -> Effect {
    match value {
        Value::String(StoredString::Patched(string)) => Effect::Patched(Some(string.clone())),
        Value::String(string) => Effect::String(string.to_bytes()),
        Value::Collection(collection) => Effect::Collection(collection.type_name()),
    }
}
