//! Counts what a script allocates, and collects its garbage.
//!
//! Lua's collector would start when the heap has grown, which depends on earlier scripts. That
//! would be visible: a collection changes where a table puts a key that was removed and added
//! again, and so the order of `next`. The collector is therefore off, and [`allocate`] runs it when
//! an *estimate* of the script's allocations has grown by a fixed amount.
//!
//! At cluster version 6 the heap is measured only after a collection. From version 7 on, the script
//! has a [`Heap`](super::Heap).

use mlua::{Lua, Result, Table, Value};

use super::heap::Estimates;
use super::{Halt, Meter, MeterGuard, NAME_BYTES, charge, meter, retry_if_reused, shared, stop};
use crate::config::limits::{
    SCRIPT_BUFFER_BYTES_MAX, SCRIPT_COLLECTION_BYTES, SCRIPT_MEMORY_BYTES_MAX,
};
use crate::kv::scripting::lua::host::Limit;

/// The least cost of a collection, which also visits the libraries and the compiled scripts.
const COLLECTION_STEPS: u64 = 200_000;

/// The least cost from cluster version 7 on, where the interpreter holds no other script.
const NEW_COLLECTION_STEPS: u64 = 10_000;

/// What survives a collection is rounded up to this, so that no charge depends on a few bytes.
const LIVE_BYTES_PRECISION: usize = 256 << 10;

/// Garbage lengthens the chains of colliding strings. It is collected early when following them has
/// cost this many times as much as the last collection.
const COLLISION_COST_FACTOR: u64 = 8;

/// A traceback names 22 functions, and `mlua` copies it for each line that it adds.
const TRACEBACK_NAME_COPIES: usize = 400;

/// A smaller buffer is not worth a check.
const SMALL_BUFFER_BYTES: usize = 4096;

impl Meter {
    /// Checks that the script may allocate `more_bytes`. Returns what it then counts as using.
    pub(super) fn claim(&mut self, more_bytes: usize) -> Result<usize> {
        let Some(heap) = &self.heap else { return Ok(0) };
        let estimates = Estimates {
            object_bytes: self.object_bytes,
            recent_bytes: self.bytes_since_collection,
        };
        heap.claim(more_bytes, estimates, self.is_new).map_err(|halt| self.stop(halt))
    }

    pub(super) fn measure(&mut self, lua: &Lua, string_bytes: usize) {
        if let Some(heap) = &mut self.heap {
            heap.measure(lua.used_memory(), string_bytes);
        }
    }

    /// Counts memory of the meter itself, most of which the next collection frees.
    pub(super) fn count_record(&mut self, bytes: usize) {
        if let Some(heap) = &mut self.heap {
            heap.record_bytes += bytes;
            self.bytes_since_collection += bytes;
        }
    }

    fn hold(&mut self, bytes: usize) -> Result<()> {
        let Some(heap) = &mut self.heap else { return Ok(()) };
        let is_more = bytes > std::mem::replace(&mut heap.held_bytes, bytes);
        if is_more { self.claim(0).map(drop) } else { Ok(()) }
    }

    fn is_collection_due(&self) -> bool {
        let Some(heap) = &self.heap else {
            return self.bytes_since_collection >= SCRIPT_COLLECTION_BYTES;
        };
        let collection_steps = 2 * NEW_COLLECTION_STEPS + self.marking_steps;
        self.bytes_since_collection >= heap.garbage_bytes_max()
            || self.strings.similar.recent_steps >= COLLISION_COST_FACTOR * collection_steps
    }
}

/// Stops the running script if it may not have a string or a buffer of this many bytes.
pub(in crate::kv::scripting::lua) fn check_buffer(lua: &Lua, bytes: usize) -> Result<()> {
    if bytes < SMALL_BUFFER_BYTES {
        return Ok(());
    }
    let mut meter = meter(lua);
    let Some(heap) = &mut meter.heap else { return check_size(&mut meter, bytes) };
    heap.buffer_bytes_max = heap.buffer_bytes_max.max(bytes);
    meter.claim(bytes).map(drop)
}

/// Stops the running script if it may not use this much more memory for a moment.
pub(in crate::kv::scripting::lua) fn check_memory(lua: &Lua, bytes: usize) -> Result<()> {
    meter(lua).claim(bytes).map(drop)
}

/// Leaves space for the traceback of an error in a script that has a name of this length.
pub(in crate::kv::scripting::lua) fn count_name(lua: &Lua, len: usize) -> Result<()> {
    let mut meter = meter(lua);
    let Some(heap) = &mut meter.heap else { return Ok(()) };
    heap.traceback_bytes = heap.traceback_bytes.max(len * TRACEBACK_NAME_COPIES);
    meter.claim(0).map(drop)
}

/// The limit on one allocation at cluster version 6.
fn check_size(meter: &mut Meter, bytes: usize) -> Result<()> {
    let is_too_large = meter.heap.is_none() && bytes > SCRIPT_BUFFER_BYTES_MAX;
    if is_too_large { Err(meter.stop(Halt::Limit(Limit::Memory))) } else { Ok(()) }
}

/// Sets how much memory a reply or the result takes outside Lua.
pub(in crate::kv::scripting::lua) fn hold(lua: &Lua, bytes: usize) -> Result<()> {
    meter(lua).hold(bytes)
}

/// Checks a result that has grown to `bytes`, and to `overhead_bytes` more in the allocator.
pub(in crate::kv::scripting::lua) fn check_result(
    lua: &Lua,
    bytes: usize,
    overhead_bytes: usize,
) -> Result<()> {
    let mut meter = meter(lua);
    check_size(&mut meter, bytes)?;
    meter.hold(bytes + overhead_bytes)
}

/// Counts memory for tables, closures or stacks. It may collect garbage.
pub(in crate::kv::scripting::lua) fn allocate(lua: &Lua, bytes: usize) -> Result<()> {
    count_object(lua, bytes, 1)
}

/// The same for a list of values, which is only copied.
pub(super) fn allocate_list(lua: &Lua, bytes: usize) -> Result<()> {
    let units_per_step = meter(lua).tariff.light_units_per_step;
    count_object(lua, bytes, units_per_step)
}

fn count_object(lua: &Lua, bytes: usize, units_per_step: u64) -> Result<()> {
    let mut meter = meter(lua);
    check_size(&mut meter, bytes)?;
    meter.object_bytes += bytes;
    meter.measure(lua, 0);
    meter.claim(bytes)?;
    meter.spend(bytes as u64 / 16 / units_per_step)?;
    count_garbage(lua, meter, bytes)
}

/// Counts a string that has just been made. It may collect garbage.
pub(super) fn count_string_bytes(lua: &Lua, mut meter: MeterGuard, bytes: usize) -> Result<()> {
    let steps = bytes as u64 / 16 / meter.tariff.light_units_per_step;
    meter.measure(lua, bytes);
    meter.claim(0)?;
    meter.spend(steps)?;
    count_garbage(lua, meter, bytes)
}

fn count_garbage(lua: &Lua, mut meter: MeterGuard, bytes: usize) -> Result<()> {
    meter.bytes_since_collection += bytes;
    if !meter.is_collection_due() {
        return Ok(());
    }
    if meter.heap.is_some() {
        meter.move_to_new_interpreter()?;
    } else {
        let visited_bytes = meter.object_bytes.min(SCRIPT_MEMORY_BYTES_MAX);
        meter.spend(COLLECTION_STEPS + visited_bytes as u64 / 16)?;
    }
    meter.bytes_since_collection = 0;
    meter.collections += 1;
    // The addresses of freed tables will be used again.
    meter.tables.retain(|_, record| record.is_kept);
    let bytes_max = match meter.heap {
        Some(_) => usize::MAX,
        // A reused interpreter holds less than a quarter of the limit for other scripts.
        None => SCRIPT_MEMORY_BYTES_MAX / 4 * if meter.is_new { 4 } else { 3 },
    };
    drop(meter);
    if collect_without_weak_tables(lua).is_err() || lua.used_memory() > bytes_max {
        retry_if_reused(lua);
        return Err(stop(lua, Limit::Memory));
    }
    count_survivors(lua)
}

/// Charges for a collection by what it has left, and drops the records of what it may have freed.
fn count_survivors(lua: &Lua) -> Result<()> {
    let meter = &mut *meter(lua);
    let Some(heap) = &mut meter.heap else { return Ok(()) };
    heap.measured_bytes = lua.used_memory();
    let live_bytes = (heap.grown_bytes() / LIVE_BYTES_PRECISION + 1) * LIVE_BYTES_PRECISION;
    meter.strings.forget_garbage(live_bytes);
    let table_bytes: usize = meter.tables.values().map(|record| record.bytes()).sum();
    heap.record_bytes =
        table_bytes + meter.strings.similar.bytes() + meter.names.len() * NAME_BYTES;
    meter.marking_steps = (live_bytes.min(meter.object_bytes) / 32 + live_bytes / 1024) as u64;
    meter.spend(NEW_COLLECTION_STEPS + meter.marking_steps)
}

/// A weak table would show which values the collector has freed. All metatables are kept, so their
/// `__mode` can be switched off for the time of the collection.
fn collect_without_weak_tables(lua: &Lua) -> Result<()> {
    let kept = shared(lua).kept.clone();
    let kept_len = meter(lua).kept_len;
    charge(lua, 10 * kept_len as u64)?;
    let modes = lua.create_table()?;
    for index in 1..=kept_len {
        if let Value::Table(table) = kept.raw_get(index)?
            && let Value::String(mode) = table.raw_get("__mode")?
        {
            modes.raw_set(index, mode)?;
            table.raw_set("__mode", false)?;
        }
    }
    collect(lua)?;
    modes
        .for_each(|index: usize, mode: Value| kept.raw_get::<Table>(index)?.raw_set("__mode", mode))
}

/// Collects all garbage, and leaves the collector off.
pub(in crate::kv::scripting::lua) fn collect(lua: &Lua) -> Result<()> {
    let result = lua.gc_collect();
    lua.gc_stop();
    result
}
