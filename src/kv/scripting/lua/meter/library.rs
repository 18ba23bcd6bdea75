//! Notices and undoes the changes of a call to what its function library has built while it loaded.
//!
//! A loaded library serves many calls, and each must find it as it was. Loading can leave state in
//! only two places: tables, and the local variables that closures have captured. Every write to
//! either passes through here.
//!
//! The old value of a variable or of an existing entry of a table is kept, and is put back after
//! the call. A new entry cannot be taken back: it changes the table's layout, which decides the
//! order of `next`. Such a change pays for loading the library again. Below cluster version 10,
//! every change does.

use std::collections::BTreeSet;
use std::rc::Rc;

use mlua::{Function, Lua, Result, Table, Value};

use super::tables::{Record, address, count_empty_slots};
use super::{
    Constants, FEW_SLOTS, Meter, Switch, allocate, charge, count_constants, keep, meter, shared,
};
use crate::kv::scripting::lua::Reset;

/// The cost of telling a call's meter about one large table of its library.
const LARGE_TABLE_STEPS: u64 = 50;

/// The cost of saving an old value and putting it back, and the memory of a variable's setter.
const UNDO_STEPS: u64 = 40;
const SETTER_BYTES: usize = 64;

/// A call that changes more than this rebuilds much of its library, which loading does faster.
const SAVED_CHANGES_MAX: u64 = 256;

/// What the running code is.
#[derive(Default)]
pub(in crate::kv::scripting::lua) enum Phase {
    #[default]
    Script,
    Loading(Box<LibraryState>),
    /// A function. It has no state if the library will not be used again.
    Calling(Option<Rc<LibraryState>>),
}

/// What a library has built while it loaded.
#[derive(Default)]
pub(in crate::kv::scripting::lua) struct LibraryState {
    /// The addresses of its tables. Their order is never used.
    tables: BTreeSet<usize>,
    /// The functions that have run, among those whose variables a closure assigns to.
    scopes: BTreeSet<usize>,
    /// A later call could not be given the same state, or the same charges.
    pub(in crate::kv::scripting::lua) is_single_use: bool,
    /// For each table with many slots, its position among the kept values, and the slots.
    large_tables: Vec<(usize, usize)>,
    strings: Constants,
    reset: Reset,
    pub(in crate::kv::scripting::lua) steps: u64,
    pub(in crate::kv::scripting::lua) bytes: usize,
}

pub(super) fn note_new_table(lua: &Lua, table: &Table) -> Result<()> {
    let is_new = match &mut meter(lua).phase {
        Phase::Loading(state) => state.tables.insert(address(table)),
        _ => false,
    };
    if is_new { keep(lua, &Value::Table(table.clone())) } else { Ok(()) }
}

/// Notes that a function has started whose variables a closure assigns to.
pub(in crate::kv::scripting::lua) fn note_scope(lua: &Lua, scope: usize) {
    if let Phase::Loading(state) = &mut meter(lua).phase {
        state.scopes.insert(scope);
    }
}

/// Notes state that changes without a write that is seen here.
pub(in crate::kv::scripting::lua) fn note_hidden_state(lua: &Lua) {
    if let Phase::Loading(state) = &mut meter(lua).phase {
        state.is_single_use = true;
    }
}

/// Notes a write to a table that cannot be undone.
pub(in crate::kv::scripting::lua) fn note_write(lua: &Lua, table: &Table) -> Result<()> {
    let mut meter = meter(lua);
    if meter.library().is_some_and(|library| library.tables.contains(&address(table))) {
        meter.abandon_library()?;
    }
    Ok(())
}

/// Notes that an existing entry of a table is about to be overwritten or removed.
pub(super) fn note_overwrite(lua: &Lua, table: &Table, key: &Value) -> Result<()> {
    if meter(lua).prepare_undo(|library| library.tables.contains(&address(table)))? {
        save(lua, &Value::Table(table.clone()), key, &table.raw_get(key)?)?;
    }
    Ok(())
}

/// Notes an assignment to a captured variable of this function. Returns whether [`save_variable`]
/// must be called first.
pub(in crate::kv::scripting::lua) fn note_assignment(lua: &Lua, scope: usize) -> Result<bool> {
    meter(lua).prepare_undo(|library| library.scopes.contains(&scope))
}

pub(in crate::kv::scripting::lua) fn save_variable(
    lua: &Lua,
    setter: Function,
    old: &Value,
) -> Result<()> {
    save(lua, &Value::Function(setter), &Value::Nil, old)?;
    allocate(lua, SETTER_BYTES)
}

fn save(lua: &Lua, target: &Value, key: &Value, old: &Value) -> Result<()> {
    let position = meter(lua).kept_len + 1;
    for value in [target, key, old] {
        keep(lua, value)?;
    }
    meter(lua).saved_changes.push(position);
    Ok(())
}

/// Ends a call. Puts back the old values, the latest first, unless the library is abandoned.
pub(in crate::kv::scripting::lua) fn undo_changes(lua: &Lua) -> Result<()> {
    loop {
        let position = match &*meter(lua) {
            meter if meter.library().is_none() => return Ok(()),
            meter => meter.saved_changes.last().copied(),
        };
        let Some(position) = position else { return Ok(()) };
        let kept = shared(lua).kept.clone();
        let old: Value = kept.raw_get(position + 2)?;
        match kept.raw_get(position)? {
            Value::Table(table) => table.raw_set(kept.raw_get::<Value>(position + 1)?, old)?,
            Value::Function(setter) => setter.call::<()>(old)?,
            _ => unreachable!("only tables and variables are saved"),
        }
        meter(lua).saved_changes.pop();
    }
}

impl Meter {
    /// Whether a call has left its library different from how it found it.
    pub(in crate::kv::scripting::lua) fn has_changed_library(&self) -> bool {
        matches!(self.phase, Phase::Calling(None)) || !self.saved_changes.is_empty()
    }

    /// The library of the running function, unless it will not be used again.
    fn library(&self) -> Option<&LibraryState> {
        match &self.phase {
            Phase::Calling(library) => library.as_deref(),
            Phase::Script | Phase::Loading(_) => None,
        }
    }

    /// Pays for a change, if it affects the library. Returns whether the old value must be saved.
    /// Once undoing the changes would cost more than loading the library, it is loaded instead.
    fn prepare_undo(&mut self, is_affected: impl FnOnce(&LibraryState) -> bool) -> Result<bool> {
        let Some(library) = self.library().filter(|it| is_affected(it)) else { return Ok(false) };
        let changes_max = (library.steps / UNDO_STEPS).min(SAVED_CHANGES_MAX);
        if library.reset == Reset::Undo && (self.saved_changes.len() as u64) < changes_max {
            self.spend(UNDO_STEPS)?;
            return Ok(true);
        }
        self.abandon_library()?;
        Ok(false)
    }

    /// Pays for loading the library again.
    fn abandon_library(&mut self) -> Result<()> {
        let steps = self.library().map_or(0, |library| library.steps);
        self.phase = Phase::Calling(None);
        self.spend(steps)
    }
}

/// Ends the phase of loading. Also returns the values that must live as long as the state is used,
/// so that no other table gets one of their addresses.
pub(in crate::kv::scripting::lua) fn end_loading(
    lua: &Lua,
    reset: Reset,
) -> Result<(LibraryState, Table)> {
    let kept = shared(lua).kept.clone();
    let copy = lua.create_table()?;
    let meter = &mut *meter(lua);
    let Phase::Loading(mut state) = std::mem::replace(&mut meter.phase, Phase::Calling(None))
    else {
        unreachable!("a library is loading");
    };
    let mut seen = BTreeSet::default();
    for position in 1..=meter.kept_len {
        let value: Value = kept.raw_get(position)?;
        let address = value.to_pointer().addr();
        let slots = meter.tables.get(&address).map_or(0, Record::empty_slots);
        if slots > FEW_SLOTS && seen.insert(address) {
            state.large_tables.push((position, slots));
        }
        copy.raw_seti(position, value)?;
    }
    state.is_single_use |= meter.switches[Switch::Lookup as usize];
    state.strings = meter.strings.as_constants(meter.switches);
    state.reset = reset;
    state.steps = meter.start_steps - meter.steps_left;
    state.bytes = meter.bytes_since_collection;
    Ok((*state, copy))
}

/// Starts a call in a library that an earlier run has loaded. `kept` gets the values that
/// [`end_loading`] has returned.
pub(in crate::kv::scripting::lua) fn start_call(
    lua: &Lua,
    state: &Rc<LibraryState>,
    kept: impl Fn() -> Result<Table>,
) -> Result<()> {
    meter(lua).phase = Phase::Calling(Some(Rc::clone(state)));
    for &(position, slots) in &state.large_tables {
        charge(lua, LARGE_TABLE_STEPS)?;
        count_empty_slots(lua, &kept()?.raw_get(position)?, slots)?;
    }
    count_constants(lua, state.strings)
}
