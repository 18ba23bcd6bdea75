//! The charges that differ between cluster versions.
//!
//! At version 6 a step is an instruction of the virtual machine, and other work takes between a
//! third and ten times as long for each step that it is charged. At version 7 a step stands for
//! 25 ns in a release build, whatever the work.
//!
//! Two steps are one visit of a command, and both are drawn from the entry's budget. The charges
//! model Lua's hash tables and compiler closely, but not exactly. A script that exploits the
//! difference takes longer, but still stops at the same step on every server.

/// The number of steps in a millisecond of an entry's budget, from cluster version 7 on.
pub(crate) const STEPS_PER_MS: u64 = 40_000;

/// In steps, unless the name has another unit.
#[derive(Clone, Copy)]
pub(in crate::kv::scripting::lua) struct Tariff {
    /// The instructions from one call of the hook to the next.
    pub(in crate::kv::scripting::lua) tick: u64,
    /// Calling a Rust function from Lua, without its arguments.
    pub(super) call: u64,
    /// Making a string, besides its contents.
    pub(super) string: u64,
    /// What it costs more if no equal string exists: allocating, recording and freeing it.
    pub(super) new_string: u64,
    /// Adding a key other than the next index to a table, besides the write.
    pub(super) hashed_key: u64,
    /// Making a table with a constructor, and freeing it.
    pub(super) constructor: u64,
    /// How many units of [light work](super::charge_light) count as one step.
    pub(super) light_units_per_step: u64,
    /// The estimate for a new coroutine's stack, and for its growth in one tick. The main stack is
    /// bounded by Lua's limit on nested calls, but a script can have any number of coroutines.
    pub(in crate::kv::scripting::lua) coroutine_bytes: usize,
    pub(super) coroutine_bytes_per_tick: usize,
}

impl Tariff {
    pub(super) const VERSION_6: Tariff = Tariff {
        tick: 1_000,
        call: 10,
        string: 20,
        new_string: 0,
        hashed_key: 0,
        constructor: 0,
        light_units_per_step: 1,
        coroutine_bytes: 2048 + (256 << 10),
        coroutine_bytes_per_tick: 1 << 20,
    };

    /// Stacks need no pessimistic estimate, because the heap is measured at each tick.
    pub(super) const VERSION_7: Tariff = Tariff {
        tick: 400,
        call: 14,
        string: 23,
        new_string: 20,
        hashed_key: 25,
        constructor: 10,
        light_units_per_step: 4,
        coroutine_bytes: 2048,
        coroutine_bytes_per_tick: 0,
    };
}

impl Default for Tariff {
    fn default() -> Tariff {
        Tariff::VERSION_6
    }
}

/// The steps of light work at cluster version 7.
pub(crate) fn light_steps(units: u64) -> u64 {
    units / Tariff::VERSION_7.light_units_per_step
}
