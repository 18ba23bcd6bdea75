//! Where the meter of the running script is kept.
//!
//! A thread runs one script at a time, so the meter belongs to the thread. In the interpreter's
//! application data, each of the many charges would need a lookup in a hash table.

use std::cell::Cell;
use std::ops::{Deref, DerefMut};

use mlua::Lua;

use super::Meter;

thread_local! {
    /// `None` while a [`MeterGuard`] has it, and before the thread's first interpreter.
    static METER: Cell<Option<Box<Meter>>> = const { Cell::new(None) };
}

/// Gives the meter back to the thread when it is dropped.
pub(in crate::kv::scripting::lua) struct MeterGuard(Option<Box<Meter>>);

pub(super) fn set(meter: Meter) {
    METER.set(Some(Box::new(meter)));
}

/// Creating the interpreter has set the meter. Do not hold the result across a call into Lua.
pub(in crate::kv::scripting::lua) fn meter(_: &Lua) -> MeterGuard {
    MeterGuard(METER.take())
}

impl Deref for MeterGuard {
    type Target = Meter;

    fn deref(&self) -> &Meter {
        self.0.as_ref().expect("the meter has one user at a time")
    }
}

impl DerefMut for MeterGuard {
    fn deref_mut(&mut self) -> &mut Meter {
        self.0.as_mut().expect("the meter has one user at a time")
    }
}

impl Drop for MeterGuard {
    fn drop(&mut self) {
        METER.set(self.0.take());
    }
}
