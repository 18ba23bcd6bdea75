//! Counts the work and the memory of the running script, and stops it at a limit.
//!
//! Work is counted in steps. A hook counts the instructions of the virtual machine, and everything
//! else calls [`charge`]. Each charge is computed from the script's own values, never from a clock
//! or the allocator, so the count is the same on every server.
//!
//! Lua's collector would start when the heap has grown, which depends on earlier scripts. That
//! would be visible: a collection changes where a table puts a key that was removed and added
//! again, and so the order of `next`. The collector is therefore off, and [`allocate`] runs it when
//! an *estimate* of the script's allocations has grown by a fixed amount.

mod chains;
mod position;
mod strings;
mod tables;

use std::collections::BTreeMap;

use mlua::{AppDataRefMut, Error, Function, HookTriggers, Lua, MultiValue, Result, Table, Value};

use super::host::Limit;
use crate::limits::{
    SCRIPT_BUFFER_BYTES_MAX, SCRIPT_CALL_VALUES_MAX, SCRIPT_COLLECTION_BYTES,
    SCRIPT_MEMORY_BYTES_MAX,
};
pub(super) use chains::Chains;
pub(super) use position::{LINE_OF_TAIL_CALL, fail, position};
pub(super) use strings::{Constants, count_constants, count_string, string};
pub(super) use tables::{
    FEW_SLOTS, assign, check_writable, count_length, count_lookup, count_next, count_slots,
    metamethod, set_metatable, store, table, traverse,
};

/// The hook runs once in this many instructions.
pub(super) const TICK_STEPS: u32 = 1000;

/// The cost of calling a Rust function from Lua, without and with its arguments.
const CALL_STEPS: u64 = 10;
const VALUE_STEPS: u64 = 2;

/// The least cost of a collection, which also visits the libraries and the compiled scripts.
const COLLECTION_STEPS: u64 = 200_000;

/// How much a coroutine's stack can grow in one tick. The main stack is bounded by Lua's limit on
/// nested calls, but a script can have any number of coroutines.
pub(super) const COROUTINE_BYTES_PER_TICK: usize = 1 << 20;

/// A longer list of kept values would be slow to clear after each later script.
const KEPT_LEN_REUSED: usize = 1 << 16;

/// The cost of numbering an object for `tostring`.
const NAME_STEPS: u64 = 200;

/// Why a script cannot continue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Halt {
    Limit(Limit),
    /// It is near a limit that earlier scripts could move, so it must run in a new interpreter.
    Retry,
}

/// A guard that is off until the script has a value that makes the guarded instructions slow.
#[derive(Clone, Copy)]
pub(super) enum Switch {
    /// There is a long string that starts like a number, or one that the C library must not read.
    Arithmetic,
    /// There is a long string.
    Comparison,
    /// There is a table with a metatable or with slow lookups.
    Lookup,
}

impl Switch {
    pub(super) const ALL: [Switch; 3] = [Switch::Arithmetic, Switch::Comparison, Switch::Lookup];

    /// The global variable that is true while the guard is on. It is not an identifier, so a
    /// script cannot name it.
    pub(super) fn variable(self) -> &'static str {
        ["(arithmetic?)", "(comparison?)", "(lookup?)"][self as usize]
    }
}

/// What the meter keeps for the life of an interpreter.
#[derive(Clone)]
pub(super) struct Tables {
    /// The global variables of compiled scripts.
    pub(super) environment: Table,
    /// For each read-only proxy, the table behind it.
    pub(super) proxies: Table,
    /// The keys are the running script's tables in which `next` can be slow.
    pub(super) watched: Table,
    /// A list of values that must not be freed while the script runs.
    kept: Table,
}

/// The account of one run.
#[derive(Default)]
pub(super) struct Meter {
    pub(super) steps_left: u64,
    pub(super) halt: Option<Halt>,
    /// No other script has run in this interpreter.
    is_new: bool,
    /// The run may have changed the interpreter in a way that the next script would notice.
    pub(super) is_tainted: bool,
    switches: [bool; 3],
    bytes_since_collection: usize,
    /// All bytes allocated, other than the contents of strings, which the collector does not read.
    object_bytes: usize,
    collections: u32,
    kept_len: usize,
    /// The length of the last long list of arguments or results.
    pub(super) list_len: usize,
    strings: strings::Strings,
    /// By address. The order of this map is never used.
    tables: BTreeMap<usize, tables::Record>,
    /// By address, the number that `tostring` shows in place of it.
    names: BTreeMap<usize, usize>,
    /// The number of instructions in the longest function.
    pub(super) code_len_max: usize,
    pub(super) random_state: u64,
    /// Where the error that ended the script was raised.
    pub(super) error_position: Option<(String, usize)>,
}

impl Meter {
    fn spend(&mut self, steps: u64) -> Result<()> {
        match self.steps_left.checked_sub(steps) {
            _ if self.halt.is_some() => Err(halted()),
            Some(left) => {
                self.steps_left = left;
                Ok(())
            }
            None => {
                self.steps_left = 0;
                Err(self.stop(Halt::Limit(Limit::Steps)))
            }
        }
    }

    fn stop(&mut self, halt: Halt) -> Error {
        self.halt.get_or_insert(halt);
        halted()
    }

    /// The length of the longest string that Lua would try to read as a number.
    pub(super) fn numeral_len_max(&self) -> usize {
        self.strings.numeral_len_max
    }

    /// Whether the script's garbage would slow down the creation of strings by the next one.
    pub(super) fn has_colliding_strings(&self) -> bool {
        self.strings.are_colliding()
    }
}

/// The error that unwinds a stopped script. The reason is in [`Meter::halt`].
fn halted() -> Error {
    Error::runtime("the script was stopped")
}

/// Do not hold the result across a call into Lua.
pub(super) fn meter(lua: &Lua) -> AppDataRefMut<'_, Meter> {
    lua.app_data_mut().expect("every interpreter has a meter")
}

pub(super) fn shared(lua: &Lua) -> mlua::AppDataRef<'_, Tables> {
    lua.app_data_ref().expect("every interpreter has the meter's tables")
}

/// Gives a new interpreter its meter, without a limit until the first [`start`].
pub(super) fn install(lua: &Lua) -> Result<Tables> {
    lua.gc_stop();
    let tables = Tables {
        environment: lua.create_table()?,
        proxies: lua.create_table()?,
        watched: lua.create_table()?,
        kept: lua.create_table()?,
    };
    for switch in Switch::ALL {
        tables.environment.raw_set(switch.variable(), false)?;
    }
    lua.set_app_data(tables.clone());
    lua.set_app_data(Meter { steps_left: u64::MAX, ..Meter::default() });
    Ok(tables)
}

/// Opens the account of a run.
pub(super) fn start(lua: &Lua, steps_left: u64, is_new: bool) -> Result<()> {
    *meter(lua) = Meter { steps_left, is_new, ..Meter::default() };
    shared(lua).environment.raw_set(LINE_OF_TAIL_CALL, 0)?;
    // Setting the hook resets its countdown. Each tick is paid in advance.
    let main_thread = lua.state();
    let triggers = HookTriggers::new().every_nth_instruction(TICK_STEPS);
    lua.set_global_hook(triggers, move |lua, _| {
        charge(lua, TICK_STEPS.into())?;
        if lua.state() != main_thread {
            // The hook may have no stack space for a collection. The next `resume` has.
            let mut meter = meter(lua);
            meter.object_bytes += COROUTINE_BYTES_PER_TICK;
            meter.bytes_since_collection += COROUTINE_BYTES_PER_TICK;
        }
        Ok(mlua::VmState::Continue)
    })?;
    charge(lua, TICK_STEPS.into())
}

/// Closes the account, and undoes what the run has changed in the meter's tables.
pub(super) fn finish(lua: &Lua) -> Meter {
    let mut account = std::mem::take(&mut *meter(lua));
    let tables = shared(lua);
    let mut result = Ok(());
    for switch in Switch::ALL.into_iter().filter(|&switch| account.switches[switch as usize]) {
        result = result.and(tables.environment.raw_set(switch.variable(), false));
    }
    if account.kept_len > 0 {
        result = result.and(tables.watched.clear()).and(tables.kept.clear());
    }
    account.is_tainted |= result.is_err()
        || account.halt.is_some()
        || account.collections > 0
        || account.kept_len > KEPT_LEN_REUSED;
    account
}

/// Charges the running script for work that is about to be done. A step is about 10 ns.
pub(super) fn charge(lua: &Lua, steps: u64) -> Result<()> {
    meter(lua).spend(steps)
}

/// Stops the running script. Every later charge fails too, and `pcall` does not return.
pub(super) fn stop(lua: &Lua, limit: Limit) -> Error {
    meter(lua).stop(Halt::Limit(limit))
}

/// Asks for a run in a new interpreter, unless this is one.
pub(super) fn retry_if_reused(lua: &Lua) {
    let mut meter = meter(lua);
    if !meter.is_new {
        meter.stop(Halt::Retry);
    }
}

/// Stops the running script if it may not have a buffer of this many bytes.
pub(super) fn check_buffer(lua: &Lua, bytes: usize) -> Result<()> {
    if bytes > SCRIPT_BUFFER_BYTES_MAX { Err(stop(lua, Limit::Memory)) } else { Ok(()) }
}

/// Counts memory for tables, closures or stacks. It may collect garbage.
pub(super) fn allocate(lua: &Lua, bytes: usize) -> Result<()> {
    check_buffer(lua, bytes)?;
    meter(lua).object_bytes += bytes;
    count_bytes(lua, bytes)
}

fn count_bytes(lua: &Lua, bytes: usize) -> Result<()> {
    let mut meter = meter(lua);
    meter.spend(bytes as u64 / 16)?;
    meter.bytes_since_collection += bytes;
    if meter.bytes_since_collection < SCRIPT_COLLECTION_BYTES {
        return Ok(());
    }
    let visited_bytes = meter.object_bytes.min(SCRIPT_MEMORY_BYTES_MAX);
    meter.spend(COLLECTION_STEPS + visited_bytes as u64 / 16)?;
    meter.bytes_since_collection = 0;
    meter.collections += 1;
    // The addresses of freed tables will be used again.
    meter.tables.retain(|_, record| record.is_kept);
    // A reused interpreter holds less than a quarter of the limit for other scripts.
    let bytes_max = SCRIPT_MEMORY_BYTES_MAX / 4 * if meter.is_new { 4 } else { 3 };
    drop(meter);
    if collect_without_weak_tables(lua).is_err() || lua.used_memory() > bytes_max {
        retry_if_reused(lua);
        return Err(stop(lua, Limit::Memory));
    }
    Ok(())
}

/// A weak table would show which values the collector has freed. All metatables are kept, so their
/// `__mode` can be switched off for the time of the collection.
fn collect_without_weak_tables(lua: &Lua) -> Result<()> {
    let (kept, kept_len) = (shared(lua).kept.clone(), meter(lua).kept_len);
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
pub(super) fn collect(lua: &Lua) -> Result<()> {
    let result = lua.gc_collect();
    lua.gc_stop();
    result
}

/// Keeps a value until the end of the run, so that no other value gets its address.
fn keep(lua: &Lua, value: &Value) -> Result<()> {
    meter(lua).kept_len += 1;
    let index = meter(lua).kept_len;
    shared(lua).kept.raw_set(index, value).map_err(|_| stop(lua, Limit::Memory))?;
    allocate(lua, 32)
}

/// What `tostring` shows in place of an address: objects are numbered as they are first shown.
pub(super) fn name(lua: &Lua, object: &Value) -> Result<usize> {
    let address = object.to_pointer().addr();
    if let Some(&name) = meter(lua).names.get(&address) {
        return Ok(name);
    }
    charge(lua, NAME_STEPS)?;
    let name = meter(lua).names.len() + 1;
    meter(lua).names.insert(address, name);
    keep(lua, object)?;
    Ok(name)
}

fn switch_on(lua: &Lua, switch: Switch) -> Result<()> {
    if std::mem::replace(&mut meter(lua).switches[switch as usize], true) {
        return Ok(());
    }
    shared(lua).environment.raw_set(switch.variable(), true)
}

/// Charges for a list of arguments or results, which takes stack space and may go into a table.
pub(super) fn count_list(lua: &Lua, len: usize) -> Result<()> {
    if len <= 4 {
        return Ok(());
    }
    meter(lua).list_len = len;
    allocate(lua, 32 * len)
}

type Body = dyn Fn(&Lua, MultiValue) -> Result<MultiValue>;

/// Makes a library function, whose calls are charged.
pub(super) fn function(
    lua: &Lua,
    body: impl Fn(&Lua, MultiValue) -> Result<MultiValue> + 'static,
) -> Result<Function> {
    boxed_function(lua, Box::new(body))
}

fn boxed_function(lua: &Lua, body: Box<Body>) -> Result<Function> {
    lua.create_function(move |lua, arguments: MultiValue| {
        let count = arguments.len();
        if count > SCRIPT_CALL_VALUES_MAX {
            return Err(Error::StackError);
        }
        charge(lua, CALL_STEPS + VALUE_STEPS * count as u64)?;
        let results = body(lua, arguments)?;
        if count + results.len() > SCRIPT_CALL_VALUES_MAX {
            return Err(Error::StackError);
        }
        count_list(lua, results.len())?;
        Ok(results)
    })
}
