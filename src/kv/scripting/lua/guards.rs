//! The guards that instrumented code calls, as far as they are written in Rust.

use mlua::{Function, IntoLuaMulti, Lua, MultiValue, Result, Table, Value};

use super::compiler::{Guard, OPERAND_MARKER};
use super::libraries::arguments::as_number;
use super::libraries::numbers;
use super::{Conversions, conversions, math, meter};

/// The cost of calling a guard.
const GUARD_STEPS: u64 = 6;

/// The cost of reading a string as a number, besides one step for each byte, and of `^`.
const CONVERSION_STEPS: u64 = 16;
const POWER_STEPS: u64 = 8;

/// A guard with at most three arguments and no result.
type Check = fn(&Lua, Value, Value, Value) -> Result<()>;

const CHECKS: [(Guard, Check); 8] = [
    (Guard::Arithmetic, |lua, a, b, c| {
        meter::charge(lua, [a, b, c].iter().map(reading_steps).sum())
    }),
    (Guard::Comparison, |lua, left, right, _| {
        let (Value::String(left), Value::String(right)) = (left, right) else { return Ok(()) };
        let left = left.as_bytes();
        let right = right.as_bytes();
        meter::count_comparison(lua, if left.len() < right.len() { &left } else { &right })
    }),
    (Guard::ReadOnly, |lua, _, _, _| Err(meter::fail(lua, "Attempt to modify a readonly table"))),
    (Guard::Assign, |lua, target, key, value| match target {
        Value::Table(table) => meter::assign(lua, table, &key, value.is_nil()),
        _ => Ok(()),
    }),
    (Guard::Constructor, |lua, target, array, hash| match target {
        Value::Table(table) => meter::count_slots(lua, &table, size(&array), size(&hash)),
        _ => Ok(()),
    }),
    (Guard::List, |lua, target, _, _| {
        let len = std::mem::take(&mut meter::meter(lua).list_len);
        target.as_table().map_or(Ok(()), |table| meter::count_slots(lua, table, len, 0))
    }),
    (Guard::Length, |lua, target, _, _| match target {
        Value::Table(table) => meter::count_length(lua, &table),
        _ => Ok(()),
    }),
    (Guard::Lookup, |lua, target, _, _| match target {
        Value::Table(table) => meter::count_lookup(lua, table, 1),
        _ => Ok(()),
    }),
];

/// A guard that computes the result of an operator, or returns `None` to leave it to Lua.
type Operator = fn(&Lua, Value, Value) -> Result<Option<Value>>;

pub(super) fn install(lua: &Lua, environment: &Table) -> Result<()> {
    // This guard runs for each table and closure, and every argument takes time to convert.
    let allocate = lua.create_function(|lua, bytes: Value| {
        meter::charge(lua, GUARD_STEPS)?;
        meter::allocate(lua, size(&bytes))
    })?;
    environment.raw_set(Guard::Allocate.variable(), allocate)?;
    for (guard, check) in CHECKS {
        let function = lua.create_function(move |lua, (a, b, c)| {
            meter::charge(lua, GUARD_STEPS)?;
            check(lua, a, b, c)
        })?;
        environment.raw_set(guard.variable(), function)?;
    }
    for (guard, operator) in [(Guard::Modulo, modulo as Operator), (Guard::Power, power)] {
        let function = lua.create_function(move |lua, (left, right)| {
            meter::charge(lua, GUARD_STEPS)?;
            operator(lua, left, right).map(|result| (result.is_some(), result))
        })?;
        environment.raw_set(guard.variable(), function)?;
    }
    if Conversions::of(lua) == Conversions::Portable {
        environment.raw_set(Guard::Operands.variable(), lua.create_function(operands)?)?;
        environment.raw_set(Guard::Bounds.variable(), lua.create_function(bounds)?)?;
    }
    Ok(())
}

/// Adds a guard of function libraries, whose argument is the number of a function.
pub(super) fn install_for_scope<T: IntoLuaMulti + 'static>(
    lua: &Lua,
    environment: &Table,
    guard: Guard,
    note: fn(&Lua, usize) -> Result<T>,
) -> Result<()> {
    let function = lua.create_function(move |lua, scope: usize| {
        meter::charge(lua, GUARD_STEPS)?;
        note(lua, scope)
    })?;
    environment.raw_set(guard.variable(), function)
}

/// Adds `MustSave` and `Save` when a library needs them. The memory of a new interpreter can decide
/// the outcome of a script, so the interpreter of an older entry must not have these guards.
pub(super) fn install_save(lua: &Lua, environment: &Table) -> Result<()> {
    if !environment.raw_get::<Value>(Guard::Save.variable())?.is_nil() {
        return Ok(());
    }
    let must_save = lua.create_function(|lua, scope: usize| {
        // The test of its result takes an instruction. With that it must cost no more than
        // `Upvalue`, or a stored library could exceed the limit on loading it.
        meter::charge(lua, GUARD_STEPS - 1)?;
        meter::note_assignment(lua, scope)
    })?;
    environment.raw_set(Guard::MustSave.variable(), must_save)?;
    let save = lua.create_function(|lua, (setter, old): (Function, Value)| {
        meter::save_variable(lua, setter, &old)
    })?;
    environment.raw_set(Guard::Save.variable(), save)
}

fn size(value: &Value) -> usize {
    value.as_usize().unwrap_or(0)
}

fn len(value: &Value) -> u64 {
    value.as_string().map_or(0, |string| string.as_bytes().len() as u64)
}

fn reading_steps(value: &Value) -> u64 {
    if value.is_string() { CONVERSION_STEPS + len(value) } else { 0 }
}

fn number(lua: &Lua, value: Value) -> Result<Option<f64>> {
    let Value::String(text) = &value else { return Ok(as_number(&value)) };
    // The instruction may read the string a second time.
    meter::charge(lua, 2 * reading_steps(&value))?;
    let number = conversions::to_number(lua, text)?;
    if number.is_none() && conversions::may_libc_accept(lua, &text.as_bytes()) {
        return Err(meter::fail(lua, "attempt to perform arithmetic on a string value"));
    }
    Ok(number)
}

/// Unless both are numbers, the instruction calls a metamethod or fails, and computes nothing.
fn operands(lua: &Lua, (left, right): (Value, Value)) -> Result<(bool, f64, f64)> {
    meter::charge(lua, GUARD_STEPS)?;
    let numbers = number(lua, left)?.zip(number(lua, right)?);
    Ok(numbers.map_or((false, 0.0, 0.0), |(left, right)| (true, left, right)))
}

type Bounds<T> = (T, T, T);

/// The instruction fails for a bound that has become nil.
fn bounds(lua: &Lua, (start, limit, step): Bounds<Value>) -> Result<Bounds<Option<f64>>> {
    meter::charge(lua, GUARD_STEPS)?;
    Ok((number(lua, start)?, number(lua, limit)?, number(lua, step)?))
}

/// On some processors a C compiler fuses the multiplication and the subtraction, which changes the
/// rounding.
fn modulo(lua: &Lua, left: Value, right: Value) -> Result<Option<Value>> {
    let operands = number(lua, left)?.zip(number(lua, right)?);
    Ok(operands.map(|(a, b)| Value::Number(a - (a / b).floor() * b)))
}

fn power(lua: &Lua, base: Value, exponent: Value) -> Result<Option<Value>> {
    if base.as_string().is_some_and(|string| *string == OPERAND_MARKER) {
        return Ok(Some(exponent));
    }
    meter::charge(lua, POWER_STEPS)?;
    let operands = number(lua, base)?.zip(number(lua, exponent)?);
    Ok(operands.map(|(base, exponent)| Value::Number(math::pow(base, exponent))))
}

/// Concatenates strings and numbers. With an operand of another type, there is no result.
pub(super) fn join(lua: &Lua, operands: MultiValue) -> Result<Value> {
    meter::charge(lua, GUARD_STEPS + 4 * operands.len() as u64)?;
    if !operands.iter().all(|it| it.is_string() || as_number(it).is_some()) {
        return Ok(Value::Nil);
    }
    let strings_len = operands.iter().map(len).sum::<u64>() as usize;
    meter::check_buffer(lua, strings_len)?;
    let mut text = Vec::with_capacity(strings_len + 24);
    for operand in &operands {
        if let Value::String(string) = operand {
            text.extend_from_slice(&string.as_bytes());
        } else if let Some(number) = as_number(operand) {
            meter::charge(lua, numbers::steps(number))?;
            text.extend_from_slice(numbers::text(number).as_bytes());
        }
    }
    meter::string(lua, &text).map(Value::String)
}
