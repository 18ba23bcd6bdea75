//! What the work of a library function costs, in steps of the meter.

use mlua::{Lua, Result, Table, Value};

use crate::kv::scripting::lua::meter;

/// Moving one value between Lua and Rust.
pub(super) const VALUE: u64 = 5;
/// Creating a table.
pub(super) const TABLE: u64 = 16;
/// Converting a fraction to or from text.
pub(super) const FRACTION: u64 = 60;
/// Raising an error, for which `mlua` builds a traceback.
pub(super) const ERROR: u64 = 2_000;

/// The memory of the closures that one call of a function in `callbacks.lua` creates.
pub(super) const CLOSURES_BYTES: usize = 512;

/// Copying or comparing bytes in bulk.
pub(super) fn copy(bytes: usize) -> u64 {
    bytes as u64 / 16
}

/// Examining bytes one by one.
pub(super) fn scan(bytes: usize) -> u64 {
    bytes as u64 / 2
}

pub(super) fn string(lua: &Lua, bytes: &[u8]) -> Result<Value> {
    meter::string(lua, bytes).map(Value::String)
}

pub(super) fn table(lua: &Lua) -> Result<Table> {
    meter::charge(lua, TABLE)?;
    meter::table(lua, 0)
}

/// The keys and values of a table, in the order of `next`.
pub(super) fn entries<'a>(
    lua: &'a Lua,
    table: &'a Table,
) -> Result<impl Iterator<Item = Result<(Value, Value)>> + 'a> {
    meter::traverse(lua, table)?;
    Ok(table.pairs().map(|entry| meter::charge(lua, 2 * VALUE).and(entry)))
}

/// A string under construction, which counts against the script's limits.
pub(super) struct Buffer<'a> {
    lua: &'a Lua,
    bytes: Vec<u8>,
    /// The length that the meter has already allowed and charged for.
    granted: usize,
}

impl<'a> Buffer<'a> {
    /// Charging the meter every few bytes would be slower than copying them.
    const GRANT_BYTES: usize = 128;

    pub(super) fn new(lua: &'a Lua) -> Self {
        Buffer { lua, bytes: Vec::new(), granted: 0 }
    }

    pub(super) fn len(&self) -> usize {
        self.bytes.len()
    }

    pub(super) fn bytes(&self) -> &[u8] {
        &self.bytes
    }

    pub(super) fn push(&mut self, bytes: &[u8]) -> Result<()> {
        self.reserve(bytes.len())?;
        self.bytes.extend_from_slice(bytes);
        Ok(())
    }

    pub(super) fn fill(&mut self, byte: u8, count: usize) -> Result<()> {
        self.reserve(count)?;
        self.bytes.resize(self.bytes.len() + count, byte);
        Ok(())
    }

    fn reserve(&mut self, more: usize) -> Result<()> {
        let needed = self.bytes.len().saturating_add(more);
        if needed > self.granted {
            let granted = needed.saturating_add(Self::GRANT_BYTES);
            meter::check_buffer(self.lua, granted)?;
            meter::charge_light(self.lua, copy(granted - self.granted))?;
            self.granted = granted;
        }
        Ok(())
    }

    pub(super) fn finish(self) -> Result<Value> {
        string(self.lua, &self.bytes)
    }
}
