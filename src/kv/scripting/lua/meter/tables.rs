//! Checks and charges the use of tables. Every write to a script's table passes through here.
//!
//! An operation on a table takes constant time, with four exceptions, which a [`Record`] predicts:
//!
//! - A lookup follows a chain of colliding keys, and a chain of `__index` tables.
//! - `next` skips the empty slots that removed entries have left, and those of an array part.
//! - An insertion after a removal can rebuild a full table without making it larger.
//! - `#` searches linearly if doubling the index finds entries up to 2^30.

use mlua::{Lua, Result, Table, Value};

use super::chains::{Chains, KEY_BYTES, Key};
use super::library::{note_hidden_state, note_new_table, note_overwrite, note_write};
use super::removals::{Pattern, Size};
use super::{Switch, allocate, charge, fail, keep, meter, shared, stop, switch_on};
use crate::kv::scripting::lua::host::Limit;

const TABLE_BYTES: usize = 64;
const ARRAY_SLOT_BYTES: usize = 16;
const HASH_SLOT_BYTES: usize = 40;

/// The memory of a [`Record`] without its keys.
const RECORD_BYTES: usize = 400;

/// The cost of the check of a write, and of the work for one entry in Rust.
const WRITE_STEPS: u64 = 15;
const ENTRY_STEPS: u64 = 10;

/// How many links or slots Lua handles in one step.
const CHAIN_LINKS_PER_STEP: u64 = 4;
const EMPTY_SLOTS_PER_STEP: u64 = 8;

/// Up to these amounts, the four exceptions cost only a few steps.
const SHORT_CHAIN: u32 = 16;
pub(in crate::kv::scripting::lua) const FEW_SLOTS: usize = 256;

/// Lua follows at most this many `__index` or `__newindex` tables.
const METATABLE_CHAIN_MAX: usize = 100;

/// What the meter knows of a table that has had writes other than appends.
#[derive(Default)]
pub(super) struct Record {
    /// The table is kept, so the record stays valid after a collection.
    pub(super) is_kept: bool,
    /// All keys so far, other than appended ones.
    chains: Chains,
    has_huge_index: bool,
    /// An upper bound of the empty slots that `next` may have to skip.
    empty_slots: usize,
    /// The key that `next` has last returned in a traversal that is paid for.
    cursor: Option<Key>,
    /// Removals since the last insertion that paid for a rebuild, and the last key removed.
    removals: usize,
    removed: Option<Key>,
    pattern: Pattern,
    /// Counted when it is first needed, and kept up to date from then on.
    size: Option<Size>,
}

impl Record {
    pub(super) fn bytes(&self) -> usize {
        RECORD_BYTES + self.chains.len() * KEY_BYTES
    }

    pub(super) fn empty_slots(&self) -> usize {
        self.empty_slots
    }

    fn has_slow_lookups(&self) -> bool {
        self.chains.longest > SHORT_CHAIN || self.has_huge_index
    }

    fn is_slow(&self) -> bool {
        self.has_slow_lookups() || self.empty_slots > FEW_SLOTS
    }

    fn lookup_steps(&self) -> u64 {
        u64::from(self.chains.longest) / CHAIN_LINKS_PER_STEP
    }
}

pub(super) fn address(table: &Table) -> usize {
    table.to_pointer().addr()
}

/// Reads a table's record. Without one, nothing about the table is slow.
fn recorded<T: Default>(lua: &Lua, table: &Table, read: fn(&Record) -> T) -> T {
    meter(lua).tables.get(&address(table)).map(read).unwrap_or_default()
}

/// Changes a table's record, and turns on the guards that the table then needs.
fn update(lua: &Lua, table: &Table, change: &mut dyn FnMut(&mut Record)) -> Result<()> {
    let mut meter = meter(lua);
    let tables = meter.tables.len();
    let record = meter.tables.entry(address(table)).or_default();
    let was_slow = record.is_slow();
    let keys = record.chains.len();
    change(record);
    let new_keys = record.chains.len() - keys;
    let must_watch = !was_slow && record.is_slow();
    let has_slow_lookups = record.has_slow_lookups();
    let must_keep = !record.is_kept && (must_watch || record.chains.len() > FEW_SLOTS);
    record.is_kept |= must_keep;
    let new_records = meter.tables.len() - tables;
    meter.count_record(new_records * RECORD_BYTES + new_keys * KEY_BYTES);
    drop(meter);
    if must_keep {
        keep(lua, &Value::Table(table.clone()))?;
    }
    if must_watch {
        shared(lua).watched.raw_set(table, true)?;
    }
    if has_slow_lookups { switch_on(lua, Switch::Lookup) } else { Ok(()) }
}

/// `None` for a value that cannot be a key, or whose type has too few values to collide.
fn key_of(value: &Value) -> Option<Key> {
    match value {
        // A key lives as long as its table, or is kept when it is removed.
        Value::String(string) => {
            Some(Key::string(&string.as_bytes(), 0, string.to_pointer().addr()))
        }
        Value::Integer(integer) => Some(Key::Number { bits: (*integer as f64).to_bits() }),
        Value::Number(number) if !number.is_nan() => Some(Key::Number { bits: number.to_bits() }),
        _ => None,
    }
}

/// Makes a table for the running script, with space for a list.
pub(in crate::kv::scripting::lua) fn table(lua: &Lua, array_len: usize) -> Result<Table> {
    let table_bytes = array_len.saturating_mul(ARRAY_SLOT_BYTES).saturating_add(TABLE_BYTES);
    allocate(lua, table_bytes)?;
    let table = lua.create_table_with_capacity(array_len, 0)?;
    count_empty_slots(lua, &table, array_len)?;
    Ok(table)
}

/// Charges for the slots that a table constructor has allocated.
pub(in crate::kv::scripting::lua) fn count_slots(
    lua: &Lua,
    table: &Table,
    array: usize,
    hash: usize,
) -> Result<()> {
    let steps = meter(lua).tariff.constructor;
    charge(lua, steps)?;
    note_new_table(lua, table)?;
    count_empty_slots(lua, table, array + hash)?;
    allocate(lua, TABLE_BYTES + array * ARRAY_SLOT_BYTES + 2 * hash * HASH_SLOT_BYTES)
}

pub(super) fn count_empty_slots(lua: &Lua, table: &Table, slots: usize) -> Result<()> {
    if slots <= FEW_SLOTS {
        return Ok(());
    }
    update(lua, table, &mut |record| record.empty_slots += slots)
}

/// Refuses the global table and the libraries, which all scripts share.
pub(in crate::kv::scripting::lua) fn check_writable(lua: &Lua, table: &Table) -> Result<()> {
    if table.has_metatable() && !shared(lua).proxies.raw_get::<Value>(table)?.is_nil() {
        return Err(mlua::Error::runtime("Attempt to modify a readonly table"));
    }
    Ok(())
}

/// `rawset`.
pub(in crate::kv::scripting::lua) fn store(
    lua: &Lua,
    table: &Table,
    key: Value,
    value: Value,
) -> Result<()> {
    check_writable(lua, table)?;
    match key {
        Value::Nil => return Err(mlua::Error::runtime("table index is nil")),
        Value::Number(number) if number.is_nan() => {
            return Err(mlua::Error::runtime("table index is NaN"));
        }
        _ => count_write(lua, table, &key, is_present(table, &key)?, value.is_nil())?,
    }
    // The record must not keep the address of a key that the table does not hold.
    table.raw_set(key, value).map_err(|_| stop(lua, Limit::Memory))
}

/// Checks and charges `table[key] = value`, which the virtual machine is about to execute.
pub(in crate::kv::scripting::lua) fn assign(
    lua: &Lua,
    mut table: Table,
    key: &Value,
    is_nil: bool,
) -> Result<()> {
    for _ in 0..METATABLE_CHAIN_MAX {
        let is_present = is_present(&table, key)?;
        let handler = if is_present { Value::Nil } else { metamethod(lua, &table, "__newindex")? };
        // Lua makes an empty slot for the key even if it then turns to `__newindex`.
        count_write(lua, &table, key, is_present, is_nil || !handler.is_nil())?;
        match handler {
            Value::Table(next) => table = next,
            _ => break,
        }
    }
    Ok(())
}

fn is_present(table: &Table, key: &Value) -> Result<bool> {
    Ok(!table.raw_get::<Value>(key)?.is_nil())
}

/// A field of a table's metatable.
pub(in crate::kv::scripting::lua) fn metamethod(
    lua: &Lua,
    table: &Table,
    name: &str,
) -> Result<Value> {
    let Some(metatable) = table.metatable() else { return Ok(Value::Nil) };
    charge(lua, ENTRY_STEPS + 2 * recorded(lua, &metatable, Record::lookup_steps))?;
    metatable.raw_get(name)
}

fn count_write(
    lua: &Lua,
    table: &Table,
    key: &Value,
    is_present: bool,
    is_nil: bool,
) -> Result<()> {
    // Lua hashes these by address, which would decide the order of `next` and the result of `#`.
    if matches!(key, Value::Table(_) | Value::Function(_) | Value::Thread(_)) {
        let kind = key.type_name();
        return Err(fail(lua, &format!("a {kind} cannot be a table key in a replicated script")));
    }
    charge(lua, WRITE_STEPS + 3 * recorded(lua, table, Record::lookup_steps))?;
    if is_present {
        note_overwrite(lua, table, key)?;
    } else {
        note_write(lua, table)?;
    }
    let Some(hashed) = key_of(key) else { return Ok(()) };
    if !is_present {
        count_insertion(lua, table, key, hashed)?;
    }
    if is_nil {
        // The empty slot keeps the key's address. If the string were freed, `next` could mistake a
        // new string at that address for this key.
        if key.is_string() {
            keep(lua, key)?;
            // A collection between two calls of a function would free the slot.
            note_hidden_state(lua);
        }
        let index = index_of(key);
        let is_last = index.map_or(Ok(false), |index| is_last(table, index))?;
        update(lua, table, &mut |record| {
            record.pattern.remove(index, is_last);
            record.empty_slots += 1;
            record.removals += 1;
            record.removed = Some(hashed);
            if let Some(size) = &mut record.size {
                size.entries = size.entries.saturating_sub(1);
            }
        })?;
    }
    Ok(())
}

fn is_last(table: &Table, index: i64) -> Result<bool> {
    Ok(!is_present(table, &Value::Integer(index + 1))?)
}

fn index_of(key: &Value) -> Option<i64> {
    key.as_integer().filter(|index| (1..1 << 31).contains(index))
}

fn count_insertion(lua: &Lua, table: &Table, key: &Value, hashed: Key) -> Result<()> {
    let index = index_of(key);
    let is_append = match index {
        Some(1) => true,
        Some(index) => index < 1 << 30 && is_present(table, &Value::Integer(index - 1))?,
        None => false,
    };
    let mut can_rebuild = false;
    if !is_append || recorded(lua, table, |_| true) {
        update(lua, table, &mut |record| {
            if !is_append {
                record.chains.insert(hashed);
                record.pattern.add_key(record.chains.len());
            }
            record.has_huge_index |= index >= Some(1 << 30);
            if let Some(size) = &mut record.size {
                size.entries += 1;
                size.has_indexes |= index.is_some();
            }
            // The key that was removed last gets its slot back.
            if record.removed.take() == Some(hashed) {
                record.removals -= 1;
                record.empty_slots -= usize::from(record.empty_slots > FEW_SLOTS + 1);
            } else {
                can_rebuild = std::mem::take(&mut record.removals) > 0;
            }
        })?;
    }
    if can_rebuild {
        let is_version_6 = meter(lua).heap.is_none();
        let pattern = recorded(lua, table, |record| record.pattern);
        let pattern = if is_version_6 { Pattern::Irregular } else { pattern };
        charge(lua, pattern.rebuild_steps(size(lua, table)?))?;
    }
    if !is_append {
        let steps = meter(lua).tariff.hashed_key;
        charge(lua, steps)?;
    }
    // Lua doubles a table, and a key also takes space in the record.
    allocate(lua, if is_append { 2 * ARRAY_SLOT_BYTES } else { 4 * HASH_SLOT_BYTES })
}

fn size(lua: &Lua, table: &Table) -> Result<Size> {
    if let Some(size) = recorded(lua, table, |record| record.size) {
        return Ok(size);
    }
    traverse(lua, table)?;
    let mut size = Size { entries: 1, has_indexes: false };
    table.for_each(|key: Value, _: Value| {
        size.entries += 1;
        size.has_indexes |= index_of(&key).is_some();
        charge(lua, ENTRY_STEPS)
    })?;
    update(lua, table, &mut |record| record.size = Some(size))?;
    Ok(size)
}

/// Charges for what an iteration over a table costs beyond a constant for each entry.
pub(in crate::kv::scripting::lua) fn traverse(lua: &Lua, table: &Table) -> Result<()> {
    let steps = recorded(lua, table, |record| {
        let lookups = record.chains.len() as u64 * record.lookup_steps();
        record.empty_slots as u64 / EMPTY_SLOTS_PER_STEP + lookups
    });
    charge(lua, steps)
}

/// Charges for `next(table, key)`, which has returned `found`. One traversal pays for the empty
/// slots once.
pub(in crate::kv::scripting::lua) fn count_next(
    lua: &Lua,
    table: &Table,
    key: &Value,
    found: &Value,
) -> Result<()> {
    let index = if key.is_nil() { Some(0) } else { index_of(key) };
    let is_consecutive = index.is_some_and(|index| index_of(found) == Some(index + 1));
    if let Some(index) = index
        && !is_consecutive
        && index.max(index_of(found).unwrap_or(0)) > FEW_SLOTS as i64
    {
        count_unused_slots(lua, table, index)?;
    }
    let from = key_of(key);
    let to = key_of(found);
    let mut meter = meter(lua);
    let Some(record) = meter.tables.get_mut(&address(table)) else { return Ok(()) };
    let mut steps = ENTRY_STEPS + record.lookup_steps();
    // Without hashed keys, consecutive indexes are in consecutive slots.
    let is_adjacent = record.chains.len() == 0 && is_consecutive;
    if from.is_some() && record.cursor == from {
        record.cursor = to;
    } else if !is_adjacent {
        record.cursor = to;
        steps += record.empty_slots as u64 / EMPTY_SLOTS_PER_STEP;
    }
    meter.spend(steps)
}

/// Up to half of an array part has never been used, and `next` may have skipped that after `index`.
fn count_unused_slots(lua: &Lua, table: &Table, index: i64) -> Result<()> {
    count_length(lua, table)?;
    // Every traversal of a list ends here, and need not count its entries.
    if table.raw_len() as i64 == index && is_present(table, &Value::Integer(index - 1))? {
        return charge(lua, index as u64 / EMPTY_SLOTS_PER_STEP);
    }
    let entries = size(lua, table)?.entries;
    update(lua, table, &mut |record| record.empty_slots = record.empty_slots.max(entries))
}

/// Charges for `times` lookups in a table and in the tables that its `__index` leads to.
pub(in crate::kv::scripting::lua) fn count_lookup(
    lua: &Lua,
    mut table: Table,
    times: u64,
) -> Result<()> {
    for _ in 0..METATABLE_CHAIN_MAX {
        charge(lua, ENTRY_STEPS + times * recorded(lua, &table, Record::lookup_steps))?;
        match metamethod(lua, &table, "__index")? {
            Value::Table(next) => table = next,
            _ => break,
        }
    }
    Ok(())
}

/// Charges for `#table`, which is a binary search or a linear one.
pub(in crate::kv::scripting::lua) fn count_length(lua: &Lua, table: &Table) -> Result<()> {
    let (steps, may_be_linear) = recorded(lua, table, |it| (it.lookup_steps(), it.has_huge_index));
    let lookups = 8 + if may_be_linear { table.raw_len() as u64 } else { 0 };
    charge(lua, lookups * (1 + steps))
}

/// `setmetatable`, after its checks.
pub(in crate::kv::scripting::lua) fn set_metatable(
    lua: &Lua,
    table: &Table,
    meta: Option<Table>,
) -> Result<()> {
    if let Some(metatable) = &meta {
        keep(lua, &Value::Table(metatable.clone()))?;
        switch_on(lua, Switch::Lookup)?;
    }
    note_write(lua, table)?;
    table.set_metatable(meta)
}
