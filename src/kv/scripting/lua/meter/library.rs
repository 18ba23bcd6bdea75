//! Notices when a call changes what its function library has built while it loaded.
//!
//! A loaded library serves many calls, and each must find it as it was. Loading can leave state in
//! only two places: tables, and the local variables that closures have captured. Every write to
//! either passes through here. The first one pays for loading the library again.

use std::collections::BTreeSet;
use std::rc::Rc;

use mlua::{Lua, Result, Table, Value};

use super::tables::{Record, address, count_empty_slots};
use super::{Constants, FEW_SLOTS, Switch, charge, count_constants, keep, meter, shared};

/// The cost of telling a call's meter about one large table of its library.
const LARGE_TABLE_STEPS: u64 = 50;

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

pub(in crate::kv::scripting::lua) fn note_write(lua: &Lua, table: &Table) -> Result<()> {
    note_change(lua, |state| state.tables.contains(&address(table)))
}

/// Notes an assignment to a captured variable of this function.
pub(in crate::kv::scripting::lua) fn note_assignment(lua: &Lua, scope: usize) -> Result<()> {
    note_change(lua, |state| state.scopes.contains(&scope))
}

fn note_change(lua: &Lua, is_affected: impl FnOnce(&LibraryState) -> bool) -> Result<()> {
    let meter = &mut *meter(lua);
    let Phase::Calling(state) = &mut meter.phase else { return Ok(()) };
    state.take_if(|it| is_affected(it)).map_or(Ok(()), |state| meter.spend(state.steps))
}

/// Ends the phase of loading. Also returns the values that must live as long as the state is used,
/// so that no other table gets one of their addresses.
pub(in crate::kv::scripting::lua) fn end_loading(lua: &Lua) -> Result<(LibraryState, Table)> {
    let (kept, copy) = (shared(lua).kept.clone(), lua.create_table()?);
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
