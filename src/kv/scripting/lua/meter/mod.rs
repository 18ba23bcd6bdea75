//! Counts the work and the memory of the running script, and stops it at a limit.
//!
//! Work is counted in steps. A hook counts the instructions of the virtual machine, and everything
//! else calls [`charge`]. Each charge is computed from the script's own values, never from a clock
//! or the allocator, so the count is the same on every server.
//!
//! | file | content |
//! |---|---|
//! | `current.rs` | where the meter is kept |
//! | `tariff.rs` | the charges that differ between cluster versions |
//! | `memory.rs`, `heap.rs` | allocations, the collector, and the limit on memory |
//! | `strings.rs`, `similar.rs` | the cost of making a string |
//! | `tables.rs`, `chains.rs`, `removals.rs` | the cost of using a table |
//! | `library.rs` | what a call has changed in its function library |
//! | `position.rs` | the line of an error |

mod chains;
mod current;
mod heap;
mod library;
mod memory;
mod position;
mod removals;
mod similar;
mod strings;
mod tables;
mod tariff;

use std::collections::BTreeMap;

use mlua::{Error, Function, HookTriggers, Lua, MultiValue, Result, Table, Value};

use super::host::{Host, Limit};
use crate::config::limits::SCRIPT_CALL_VALUES_MAX;
pub(super) use chains::Chains;
use current::MeterGuard;
pub(super) use current::meter;
pub(super) use heap::Heap;
pub(super) use library::{
    LibraryState, Phase, end_loading, note_assignment, note_hidden_state, note_scope, note_write,
    save_variable, start_call, undo_changes,
};
pub(super) use memory::{
    allocate, check_buffer, check_memory, check_result, collect, count_name, hold,
};
pub(super) use position::{LINE_OF_TAIL_CALL, fail, position, prefix};
pub(super) use strings::{Constants, count_comparison, count_constants, count_string, string};
pub(super) use tables::{
    FEW_SLOTS, assign, check_writable, count_length, count_lookup, count_next, count_slots,
    metamethod, set_metatable, store, table, traverse,
};
use tariff::Tariff;
pub(crate) use tariff::{STEPS_PER_MS, light_steps};

/// The hook runs once in this many instructions.
const TICK_INSTRUCTIONS: u32 = 1000;

/// The cost of passing a value to a Rust function.
const VALUE_STEPS: u64 = 2;

/// After this many steps a script moves to a new interpreter, from cluster version 7 on. If it
/// moved only once it needs much memory, it might do nearly all of its work twice.
const LONG_RUN_STEPS: u64 = 2_000_000;

/// The cost of a new interpreter.
const NEW_INTERPRETER_STEPS: u64 = 40_000;

/// A longer list of kept values would be slow to clear after each later script.
const KEPT_LEN_REUSED: usize = 1 << 16;

/// The cost of numbering an object for `tostring`, and the memory of its number.
const NAME_STEPS: u64 = 200;
const NAME_BYTES: usize = 40;

/// Why a script cannot continue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Halt {
    Limit(Limit),
    /// The script is near a limit that depends on earlier scripts, so it must run in a new
    /// interpreter.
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

/// The steps and the memory that one run has used.
#[derive(Default)]
pub(super) struct Meter {
    pub(super) steps_left: u64,
    start_steps: u64,
    pub(super) tariff: Tariff,
    /// `None` below cluster version 7.
    pub(super) heap: Option<Heap>,
    pub(super) halt: Option<Halt>,
    pub(super) phase: Phase,
    /// For each change to the library that can be undone, the first of its kept values.
    saved_changes: Vec<usize>,
    /// No other script has run in this interpreter.
    is_new: bool,
    /// The run has paid for moving to a new interpreter.
    has_moved: bool,
    /// The run may have changed the interpreter in a way that the next script would notice.
    pub(super) is_tainted: bool,
    switches: [bool; 3],
    bytes_since_collection: usize,
    /// All bytes allocated, other than the contents of strings, which the collector does not read.
    object_bytes: usize,
    collections: u32,
    /// The part of the last collection's cost that was due to live objects.
    marking_steps: u64,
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

    /// Makes the script start again in a new interpreter, unless it is in one already. It pays for
    /// repeating its work either way, because some servers repeat it and others do not.
    fn move_to_new_interpreter(&mut self) -> Result<()> {
        if !std::mem::replace(&mut self.has_moved, true) {
            self.spend(NEW_INTERPRETER_STEPS + (self.start_steps - self.steps_left))?;
        }
        if self.is_new { Ok(()) } else { Err(self.stop(Halt::Retry)) }
    }

    /// Pays for the next instructions, and checks the memory that the last ones have allocated.
    fn tick(&mut self, lua: &Lua, is_coroutine: bool) -> Result<()> {
        self.spend(self.tariff.tick)?;
        if is_coroutine {
            // The hook may have no stack space for a collection, so that is left to the next
            // `resume`.
            self.object_bytes += self.tariff.coroutine_bytes_per_tick;
            self.bytes_since_collection += self.tariff.coroutine_bytes_per_tick;
        }
        if self.heap.is_some() && self.start_steps - self.steps_left >= LONG_RUN_STEPS {
            self.move_to_new_interpreter()?;
        }
        self.measure(lua, 0);
        self.claim(0).map(drop)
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
    current::set(Meter { steps_left: u64::MAX, ..Meter::default() });
    Ok(tables)
}

/// Starts to meter a run. It has a `heap` from cluster version 7 on.
pub(super) fn start(lua: &Lua, steps_left: u64, heap: Option<Heap>, is_new: bool) -> Result<()> {
    let tariff = if heap.is_some() { Tariff::VERSION_7 } else { Tariff::VERSION_6 };
    let start_steps = steps_left;
    let strings = strings::Strings::new();
    *meter(lua) =
        Meter { steps_left, start_steps, tariff, heap, is_new, strings, ..Meter::default() };
    shared(lua).environment.raw_set(LINE_OF_TAIL_CALL, 0)?;
    // Setting the hook resets its countdown. Each tick is paid in advance.
    let main_thread = lua.state();
    let triggers = HookTriggers::new().every_nth_instruction(TICK_INSTRUCTIONS);
    lua.set_global_hook(triggers, move |lua, _| {
        meter(lua).tick(lua, lua.state() != main_thread).map(|()| mlua::VmState::Continue)
    })?;
    charge(lua, tariff.tick)
}

/// Sets whether this run pays for the cache misses in long chains of strings.
pub(super) fn set_charges_cache_misses(lua: &Lua, is_on: bool) {
    meter(lua).strings.similar.charges_cache_misses = is_on;
}

/// Ends the run, and undoes what it has changed in the meter's tables.
pub(super) fn finish(lua: &Lua) -> Meter {
    let mut account = std::mem::take(&mut *meter(lua));
    account.measure(lua, 0);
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

/// Charges the running script for work that is about to be done.
pub(super) fn charge(lua: &Lua, steps: u64) -> Result<()> {
    meter(lua).spend(steps)
}

/// Charges for work whose units take only a few nanoseconds, such as copying 16 bytes.
pub(super) fn charge_light(lua: &Lua, units: u64) -> Result<()> {
    let mut meter = meter(lua);
    let steps = units / meter.tariff.light_units_per_step;
    meter.spend(steps)
}

/// Lets the host work with the steps and the memory that the script has left.
pub(super) fn lend<T>(
    lua: &Lua,
    host: &mut dyn Host,
    work: impl FnOnce(&mut dyn Host) -> std::result::Result<T, Limit>,
) -> Result<T> {
    let meter = &mut *meter(lua);
    meter.measure(lua, 0);
    let used_bytes = meter.claim(0)?;
    let result = host.settle(meter.steps_left, used_bytes).and_then(|()| work(host));
    if let Some((heap, left)) = meter.heap.as_mut().zip(host.take_back()) {
        meter.steps_left = left.steps;
        heap.allowed_bytes = left.memory_bytes;
    }
    result.map_err(|limit| meter.stop(Halt::Limit(limit)))
}

/// Stops the running script. Every later charge fails too, and `pcall` does not return.
pub(super) fn stop(lua: &Lua, limit: Limit) -> Error {
    meter(lua).stop(Halt::Limit(limit))
}

/// Requests a run in a new interpreter, unless this interpreter is new.
pub(super) fn retry_if_reused(lua: &Lua) {
    let mut meter = meter(lua);
    if !meter.is_new {
        meter.stop(Halt::Retry);
    }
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
    meter(lua).count_record(NAME_BYTES);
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
    memory::allocate_list(lua, 32 * len)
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
        let mut meter = meter(lua);
        let steps = meter.tariff.call + VALUE_STEPS * count as u64;
        meter.spend(steps)?;
        drop(meter);
        let results = body(lua, arguments)?;
        if count + results.len() > SCRIPT_CALL_VALUES_MAX {
            return Err(Error::StackError);
        }
        count_list(lua, results.len())?;
        Ok(results)
    })
}
