//! The commands that treat a key as a whole, whatever its type, and those on databases.

use super::support::{
    Arguments, Class, CommandRow, Executed, Failure, ParseLimits, Parsed, Reader, Step, Writer,
    commands, excerpt, flag, form, integer, is,
};
use crate::config::limits::{FLUSHED_KEYS_MAX, LISTED_KEYS_MAX, RANDOM_KEY_TRIES_MAX};
use crate::kv::bytes::{Bytes, parse_integer};
use crate::kv::cluster::since;
use crate::kv::database::Database;
use crate::kv::reply::{InvalidRequest, Reply};
use crate::kv::request::coalesce::COALESCED_KEYS_MAX;
use crate::kv::request::{Action, Command, Query};
use crate::kv::store::{EntryContext, Found, Large, PatchedString, Store, StoredDeadline, Value};

/// The memory of the event for a flushed key, besides its name. Part of the log format.
const LISTED_KEY_BYTES: usize = 320;

pub(super) const COMMANDS: &[CommandRow] = commands! {
    since V1 in Data;
    "DEL" "key [key ...]", at_least(1), ParseWrite(parse_delete),
        [Keyspace Write Slow] [From(0): Write],
        "deletes the keys and returns how many existed";
    "UNLINK" "key [key ...]", at_least(1), ParseWrite(parse_delete),
        [Keyspace Write Fast] [From(0): Write],
        "the same as DEL";
    "EXISTS" "key [key ...]", at_least(1), ParseRead(parse_exists),
        [Keyspace Read Fast] [From(0): ReadOrWrite],
        "returns how many of the keys exist";
    "TOUCH" "key [key ...]", at_least(1), ParseRead(parse_exists),
        [Keyspace Read Fast] [From(0): ReadOrWrite],
        "the same as EXISTS";
    "TYPE" "key", exactly(1),
        ParseRead(|l, mut a| Ok(Action::Query(Query::Type { key: a.key(l)? }))),
        [Keyspace Read Fast] [At(0): ReadOrWrite],
        "returns string, hash, list, set or zset, or none if there is no such key";
    "OBJECT" "ENCODING key|VERSION key|REFCOUNT key|IDLETIME key|HELP", at_least(1),
        ParseRead(parse_object),
        [Slow] [Keyless],
        "returns the encoding or the version of a key of any type",
        "ENCODING" exactly(1) [Keyspace Read Slow] [At(1): ReadOrWrite],
        "VERSION" exactly(1) [Keyspace Read Slow] [At(1): ReadOrWrite],
        "REFCOUNT" exactly(1) [Keyspace Read Slow] [At(1): ReadOrWrite],
        "IDLETIME" exactly(1) [Keyspace Read Slow] [At(1): ReadOrWrite],
        "FREQ" exactly(1) [Keyspace Read Slow] [At(1): ReadOrWrite],
        "HELP" exactly(0) [Keyspace Slow],
        help: &[
            "OBJECT ENCODING key  Redis' name for the nearest representation of the value",
            "OBJECT VERSION key   the log index of the key's last change, whatever its type",
            "OBJECT REFCOUNT key  always 1",
            "OBJECT IDLETIME key  always 0, because accesses are not tracked",
            "OBJECT FREQ is an error, as in a Redis that evicts nothing.",
            "Example: OBJECT ENCODING color",
        ];
    "RENAME" "key newkey", exactly(2), ParseWrite(|l, a| parse_rename(l, a, false)),
        [Keyspace Write Slow] [At(0): ReadAndWrite, At(1): Write],
        "renames the key, keeping its time to live",
        help: &["Example: RENAME color colour"];
    "RENAMENX" "key newkey", exactly(2), ParseWrite(|l, a| parse_rename(l, a, true)),
        [Keyspace Write Fast] [At(0): ReadAndWrite, At(1): Write],
        "renames the key if newkey does not exist: 1 if renamed, otherwise 0",
        help: &["Example: RENAME color colour"];
    "COPY" "key newkey [REPLACE] [DB database]", at_least(2), ParseWrite(parse_copy),
        [Keyspace Write Slow] [At(0): Read, At(1): Write] + CrossesDatabases,
        "copies the value and its expiry: 1 if copied, 0 if no key or newkey exists",
        help: &[
            "REPLACE overwrites an existing newkey. DB names the database of newkey.",
            "Example: COPY color backup:color REPLACE",
        ];
    "FLUSHALL" "[ASYNC|SYNC]", between(0, 1), ParseWrite(parse_flush),
        [Keyspace Write Slow Dangerous] [All(Write)] + ReachesAllDatabases,
        "deletes every key of all databases",
        help: FLUSH_HELP;
    "FLUSHDB" "[ASYNC|SYNC]", between(0, 1), ParseWrite(parse_flush),
        [Keyspace Write Slow Dangerous] [All(Write)] + FlushesDatabase,
        "deletes every key of the selected database",
        help: FLUSH_HELP;

    since V6 in Data;
    "RANDOMKEY" "", exactly(0), Read(random_key),
        [Keyspace Read Slow] [Filtered],
        "returns a random key, or _ if there is none";
    "MOVE" "key database", exactly(2), Shrink(move_key),
        [Keyspace Write Fast] [At(0): ReadAndWrite] + CrossesDatabases + NamesDatabases
            + AddsLittle + RemovesKeys,
        "moves the key to another database: 1 if moved, 0 if no key or it exists there",
        help: &["The key keeps its time to live.", "Example: MOVE color 1"];
    "SWAPDB" "database database", exactly(2), Shrink(swap_databases),
        [Keyspace Write Fast Dangerous] [] + CrossesDatabases + NamesDatabases + RemovesKeys,
        "exchanges the keys of two databases",
        help: &[
            "Aborts every transaction that watches a key of either database.",
            "Example: SWAPDB 0 1",
        ];

    since V6 in Log;
    "COPY" "key newkey DB database [REPLACE]", between(4, 5), Grow(copy),
        [Keyspace Write Slow] [At(0): Read, At(1): Write] + NamesDatabases,
        "copies the key to a database";
    "FLUSHDB" "", exactly(0), Shrink(|writer, _| flush(writer, Some(writer.database))),
        [Keyspace Write Slow Dangerous] [] + FlushesDatabase + RemovesKeys,
        "deletes every key of the database";
    "FLUSHALL" "", exactly(0), Shrink(|writer, _| flush(writer, None)),
        [Keyspace Write Slow Dangerous] [] + RemovesKeys,
        "deletes every key of all databases";
    "OBJECT" "ENCODING|VERSION|REFCOUNT|IDLETIME|FREQ key", exactly(2), Read(object),
        [Keyspace Read Slow] [At(1): ReadOrWrite],
        "describes the key's value";
    "MEMORY" "USAGE key", exactly(2), Read(memory_usage),
        [Read Slow] [At(1): Read] + ReportsMemory,
        "returns the bytes of memory that the key takes";
};

const FLUSH_HELP: &[&str] = &[
    "The memory is freed in the background, so ASYNC and SYNC make no difference. Below",
    "cluster version 6, more than 100000 keys get TOOBIG and nothing is deleted.",
];

/// The longest string that Redis reports as `embstr`.
const EMBEDDED_BYTES_MAX: usize = 44;

/// EXISTS, TOUCH: key…
fn parse_exists(limits: ParseLimits, mut arguments: Arguments<'_>) -> Parsed {
    Ok(Action::Query(Query::Exists { keys: arguments.keys(limits)? }))
}

/// DEL, UNLINK: key…
fn parse_delete(limits: ParseLimits, mut arguments: Arguments<'_>) -> Parsed {
    Ok(Action::Command(Command::Delete { keys: arguments.keys(limits)? }))
}

impl Store {
    /// Returns whether the key existed.
    pub(super) fn delete(&mut self, entry: &mut EntryContext<'_>, key: &Bytes) -> bool {
        self.discard_held(entry, key);
        let exists = self.find(key).is_some();
        if exists {
            self.delete_existing(entry, key);
        }
        exists
    }

    /// Returns how many of the keys existed.
    pub(super) fn delete_each(&mut self, entry: &mut EntryContext<'_>, keys: &[Bytes]) -> usize {
        let mut deleted = 0;
        for keys in keys.chunks(COALESCED_KEYS_MAX) {
            // A single key has been prefetched together with those of the neighbouring entries.
            if keys.len() > 1 {
                self.prefetch_sets(&Vec::from_iter(keys.iter().map(|key| &key[..])));
            }
            deleted += keys.iter().filter(|key| self.delete(entry, key)).count();
        }
        deleted
    }

    /// Deletes a key that exists, with the event `del`.
    pub(super) fn delete_existing(&mut self, entry: &mut EntryContext<'_>, key: &Bytes) {
        self.remove(entry, key);
        entry.notify(Class::Generic, "del", key);
    }
}

/// A key's value and deadline, detached from the store so that they can be written to another key.
struct Detached {
    value: Large,
    deadline: Option<StoredDeadline>,
}

impl From<Found<'_>> for Detached {
    fn from(found: Found<'_>) -> Detached {
        Detached { value: found.value.into(), deadline: found.deadline }
    }
}

/// RENAME, RENAMENX: key newkey
fn parse_rename(limits: ParseLimits, mut arguments: Arguments<'_>, if_absent: bool) -> Parsed {
    let key = arguments.key(limits)?;
    let new_key = arguments.key(limits)?;
    Ok(Action::Command(Command::Rename { key, new_key, if_absent }))
}

/// COPY key newkey [DB database] [REPLACE]
fn parse_copy(limits: ParseLimits, mut arguments: Arguments<'_>) -> Parsed {
    let key = arguments.key(limits)?;
    let new_key = arguments.key(limits)?;
    let mut database = None;
    let mut replace = false;
    while let Some(option) = arguments.optional() {
        if is(option, "REPLACE") {
            replace = true;
        } else if is(option, "DB") {
            database = Some(arguments.integer_of("DB")?);
        } else {
            return Err(arguments.unexpected("REPLACE or DB database", option));
        }
    }
    if let Some(number) = database {
        let mut words = vec![key, new_key, "DB".into(), number.to_string().into()];
        words.extend(replace.then(|| "REPLACE".into()));
        return form(limits, arguments, words);
    }
    if key == new_key {
        return Err(InvalidRequest::other("source and destination objects are the same"));
    }
    Ok(Action::Command(Command::Copy { key, new_key, replace }))
}

impl Store {
    pub(super) fn rename(
        &mut self,
        entry: &mut EntryContext<'_>,
        key: &Bytes,
        new_key: Bytes,
        if_absent: bool,
    ) -> Reply {
        let Some(found) = self.find(key) else { return Reply::no_such_key() };
        if if_absent && self.find(&new_key).is_some() {
            return Reply::Integer(0);
        }
        // Renaming a key to itself changes nothing.
        if *key != new_key {
            let moved = Detached::from(found);
            let lease = self.lease_of(key);
            self.remove(entry, key);
            self.notify_replaced(entry, &new_key);
            self.put_moved(entry, new_key.clone(), moved);
            self.keep_lease(&new_key, lease);
            entry.notify(Class::Generic, "rename_from", key);
            entry.notify(Class::Generic, "rename_to", &new_key);
        }
        if if_absent { Reply::Integer(1) } else { Reply::Ok }
    }

    pub(super) fn copy(
        &mut self,
        entry: &mut EntryContext<'_>,
        key: &Bytes,
        new_key: Bytes,
        replace: bool,
    ) -> Reply {
        let Some(found) = self.find(key) else { return Reply::Integer(0) };
        if !replace && self.find(&new_key).is_some() {
            return Reply::Integer(0);
        }
        self.put_copied(entry, new_key, found.into());
        Reply::Integer(1)
    }

    /// Stores the value of a key that has been removed, as in RENAME.
    fn put_moved(
        &mut self,
        entry: &mut EntryContext<'_>,
        key: Bytes,
        Detached { value, deadline }: Detached,
    ) {
        match value {
            // A plain string is hashed together with its key, so each move would read all of it.
            Large::String(it) if entry.patches(it.len()) => {
                self.put_patched(entry, key, PatchedString::new(it), deadline);
            }
            Large::String(string) => self.put(entry, key, string, deadline),
            Large::Patched(it) => self.put_patched(entry, key, it, deadline),
            Large::Collection(it) => self.put_collection(entry, &key, it, deadline),
        }
    }

    /// Sets a key to what another one still holds.
    ///
    /// The two could share a string, but would not after a restart from a snapshot, and a
    /// restarting server must not need more memory than a running one. They do share a collection,
    /// which may be too large to copy within one entry, but each counts it in full.
    fn put_copied(&mut self, entry: &mut EntryContext<'_>, key: Bytes, copied: Detached) {
        self.notify_replaced(entry, &key);
        match copied.value {
            Large::String(it) => self.put_copy(entry, key.clone(), it, copied.deadline),
            Large::Patched(it) => {
                self.put_copy(entry, key.clone(), it.joined().clone(), copied.deadline);
            }
            Large::Collection(_) => self.put_moved(entry, key.clone(), copied),
        }
        entry.notify(Class::Generic, "copy_to", &key);
    }

    /// As in Redis, a key that RENAME, COPY or RESTORE overwrites counts as new.
    pub(super) fn notify_replaced(&self, entry: &mut EntryContext<'_>, key: &[u8]) {
        if entry.is_notifying() && self.find(key).is_some() {
            entry.notify(Class::New, "new", key);
        }
    }
}

/// COPY key newkey DB database [REPLACE]
fn copy(writer: &mut Writer<'_, '_>, mut arguments: Arguments<'_>) -> Executed {
    let key = arguments.word()?;
    let new_key = arguments.word()?;
    arguments.require("DB")?;
    let target = database(&mut arguments)?;
    let replace = arguments.keyword("REPLACE");
    arguments.finish()?;
    if target == writer.database && key == new_key {
        return Err(same_object());
    }
    let is_free = replace || writer.databases.get(target).find(new_key).is_none();
    let Some(found) = writer.reader().store.find(key).filter(|_| is_free) else {
        return Ok(flag(false));
    };
    writer.budget.copy(found.value)?;
    let copied = Detached::from(found);
    let (store, entry) = writer.select(target);
    store.put_copied(entry, new_key.clone(), copied);
    Ok(flag(true))
}

fn move_key(writer: &mut Writer<'_, '_>, mut arguments: Arguments<'_>) -> Executed {
    let key = arguments.word()?;
    let target = database(&mut arguments)?;
    if target == writer.database {
        return Err(same_object());
    }
    let is_free = writer.databases.get(target).find(key).is_none();
    let Some(found) = writer.reader().store.find(key).filter(|_| is_free) else {
        return Ok(flag(false));
    };
    writer.budget.process(found.value.rehashed_bytes())?;
    let moved = Detached::from(found);
    let (store, entry) = writer.select(writer.database);
    let lease = store.lease_of(key);
    store.remove(entry, key);
    let (store, entry) = writer.select(target);
    store.put_moved(entry, key.clone(), moved);
    store.keep_lease(key, lease);
    writer.notify(Class::Generic, "move_from", key);
    writer.select(target).1.notify(Class::Generic, "move_to", key);
    Ok(flag(true))
}

/// FLUSHALL, FLUSHDB: [ASYNC|SYNC]
fn parse_flush(limits: ParseLimits, mut arguments: Arguments<'_>) -> Parsed {
    match arguments.optional() {
        Some(word) if !is(word, "ASYNC") && !is(word, "SYNC") => {
            Err(arguments.unexpected("ASYNC or SYNC", word))
        }
        _ => form(limits, arguments, Vec::new()),
    }
}

impl Store {
    /// Below cluster version 6 this takes time for each key, and is therefore bounded.
    pub(super) fn flush(&mut self, entry: &mut EntryContext<'_>) -> Reply {
        if entry.version < since::LARGE_FLUSHES && self.len() > FLUSHED_KEYS_MAX {
            return Reply::too_many_keys(FLUSHED_KEYS_MAX);
        }
        self.clear(entry);
        Reply::Ok
    }
}

/// Clears one database, or all.
fn flush(writer: &mut Writer<'_, '_>, only: Option<Database>) -> Executed {
    let used = writer.databases.iter().map(|(database, _)| database);
    let flushed: Vec<_> = used.filter(|it| only.is_none_or(|only| only == *it)).collect();
    for database in flushed {
        let budget = writer.budget;
        let (store, entry) = writer.select(database);
        if budget.has_prices() && store.len_with_expired() <= LISTED_KEYS_MAX {
            // A flush is never refused. If its events would exceed the budget, FEED gets a gap
            // instead.
            let bytes = store.contents().map(|(key, _)| LISTED_KEY_BYTES + key.len()).sum();
            if bytes > budget.memory_left() / 2 || budget.keep(bytes).is_err() {
                entry.limit_listed_keys(0);
            }
        }
        store.clear(entry);
    }
    Ok(Reply::Ok)
}

fn swap_databases(writer: &mut Writer<'_, '_>, mut arguments: Arguments<'_>) -> Executed {
    let mut number = |which: &str| {
        let number = arguments.integer().ok().filter(|number| i32::try_from(*number).is_ok());
        number.ok_or_else(|| Failure::new(&format!("invalid {which} DB index")))
    };
    let first = number("first")?;
    let second = number("second")?;
    let first = numbered(first)?;
    let second = numbered(second)?;
    if first != second {
        writer.databases.swap(writer.entry, [first, second]);
    }
    Ok(Reply::Ok)
}

fn database(arguments: &mut Arguments<'_>) -> Result<Database, Failure> {
    let number = arguments.integer()?;
    if i32::try_from(number).is_err() {
        let min = i32::MIN;
        let max = i32::MAX;
        return Err(Failure::new(&format!(
            "value is out of range, value must between {min} and {max}"
        )));
    }
    numbered(number)
}

fn numbered(number: i64) -> Result<Database, Failure> {
    Database::new(number).ok_or_else(|| Failure::new("DB index is out of range"))
}

fn same_object() -> Failure {
    Failure::new("source and destination objects are the same")
}

fn random_key(reader: Reader<'_>, _: Arguments<'_>) -> Executed {
    let Reader { store, subset, budget, random, .. } = reader;
    if store.is_empty() {
        return Ok(Reply::Nothing);
    }
    for _ in 0..RANDOM_KEY_TRIES_MAX {
        budget.charge(Step::Sample, 1)?;
        let Some((key, found)) = store.skip_keys(random.below(store.len_with_expired())).next()
        else {
            break;
        };
        if found.is_some() && reader.may_list(&key) {
            return budget.value(key);
        }
    }
    // Nearly all keys have expired or are hidden. Reservoir sampling picks one of the others.
    let everything: &[&[u8]] = &[b""];
    let prefixes = subset.map_or(everything, |subset| subset.prefixes);
    let mut chosen = None;
    let mut candidates = 0;
    for (key, exists) in prefixes.iter().flat_map(|prefix| store.keys_with_prefix(prefix)) {
        budget.visit(1 + budget.visits_of(Step::NextKey))?;
        if exists && reader.may_list(&key) {
            candidates += 1;
            chosen = if random.below(candidates) == 0 { Some(key) } else { chosen };
        }
    }
    budget.optional(chosen)
}

/// OBJECT ENCODING|VERSION|REFCOUNT|IDLETIME|FREQ key. The protocol answers OBJECT HELP.
fn parse_object(limits: ParseLimits, mut arguments: Arguments<'_>) -> Parsed {
    let word = arguments.word()?;
    let subcommand = arguments.spec.subcommand(word).filter(|it| it.keys.is_some());
    let unknown = || InvalidRequest::Other(format!("unknown subcommand '{}'", excerpt(word)));
    subcommand.ok_or_else(unknown)?.check_arity(arguments.len())?;
    let words = [word.clone(), arguments.word()?.clone()];
    words.iter().try_for_each(|word| limits.check_value(word))?;
    form(limits, arguments, words.into())
}

fn object(reader: Reader<'_>, mut arguments: Arguments<'_>) -> Executed {
    let subcommand = arguments.word()?;
    let key = arguments.word()?;
    let Some(found) = reader.store.find(key) else { return Ok(Reply::Nothing) };
    if is(subcommand, "ENCODING") {
        Ok(Reply::Value(Bytes::from(encoding(found.value))))
    } else if is(subcommand, "VERSION") {
        Ok(Reply::Integer(found.version.cast_signed()))
    } else if is(subcommand, "REFCOUNT") {
        Ok(integer(1))
    } else if is(subcommand, "IDLETIME") && reader.version >= since::OBJECT_IDLETIME {
        // A read leaves no trace, so any key may just have been read. With a higher number, a tool
        // that removes idle keys could remove one that is in use.
        Ok(integer(0))
    } else if is(subcommand, "IDLETIME") {
        Err(Failure::new("idle time not tracked: a read changes nothing, and no key is evicted"))
    } else if is(subcommand, "FREQ") {
        Err(Failure::new("An LFU maxmemory policy is not selected, access frequency not tracked."))
    } else {
        Err(Failure::syntax())
    }
}

/// Redis' name for the most similar representation. A string's encoding depends only on its bytes.
fn encoding(value: Value<'_>) -> &'static str {
    match value {
        Value::String(string) if string.len() > EMBEDDED_BYTES_MAX => "raw",
        Value::String(string) if parse_integer(&string.joined()).is_some() => "int",
        Value::String(_) => "embstr",
        Value::Collection(collection) => collection.encoding(),
    }
}

/// The arguments after MEMORY USAGE: a key, and `SAMPLES count`. The size of a collection is known
/// without sampling, so the count is only checked.
pub(crate) fn sampled_key(limits: ParseLimits, mut arguments: Arguments<'_>) -> Parsed<Bytes> {
    let key = arguments.key(limits)?;
    while let Some(option) = arguments.optional() {
        if !is(option, "SAMPLES") || arguments.integer_of("SAMPLES")? < 0 {
            return Err(arguments.unexpected("SAMPLES and a count of 0 or more", option));
        }
    }
    Ok(key)
}

/// The result may differ between servers, so it must never reach the state.
fn memory_usage(reader: Reader<'_>, mut arguments: Arguments<'_>) -> Executed {
    arguments.require("USAGE")?;
    let bytes = reader.store.memory_bytes_of(arguments.word()?);
    Ok(bytes.map_or(Reply::Nothing, |bytes| Reply::Integer(bytes.cast_signed())))
}
