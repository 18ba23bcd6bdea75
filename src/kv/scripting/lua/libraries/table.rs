//! The `table` library. `sort`, `foreach` and `foreachi` are in `callbacks.lua`.

use mlua::{Lua, Result, Table, Value};

use super::arguments::{self, Arguments, as_number, type_name};
use super::cost::{self, Buffer};
use super::numbers;
use crate::kv::scripting::lua::meter;

/// `setn` stays: it only raises an error.
pub(super) fn replace_functions(lua: &Lua, library: &Table) -> Result<()> {
    arguments::define(
        lua,
        library,
        &[("concat", concat), ("getn", getn), ("maxn", maxn)],
        &[("insert", insert), ("remove", remove)],
    )
}

/// The functions that `callbacks.lua` needs.
pub(super) fn add_helpers(lua: &Lua, helpers: &Table) -> Result<()> {
    arguments::define(
        lua,
        helpers,
        &[
            ("concat", concat),
            ("check_foreach", check_foreach),
            ("check_sort", check_sort),
            ("charge_comparison", charge_comparison),
        ],
        &[],
    )
}

fn length(lua: &Lua, table: &Table) -> Result<i64> {
    meter::count_length(lua, table)?;
    Ok(table.raw_len() as i64)
}

fn getn(call: &Arguments<'_>) -> Result<Value> {
    length(call.lua, call.table(1)?).map(Value::Integer)
}

fn check_function(call: &Arguments<'_>) -> Result<()> {
    let function = call.get(2).filter(|value| value.is_function());
    function.map(drop).ok_or_else(|| call.wrong_type(2, "function"))
}

fn check_foreach(call: &Arguments<'_>) -> Result<Value> {
    let table = call.table(1)?;
    check_function(call)?;
    meter::traverse(call.lua, table)?;
    let length = length(call.lua, table)?;
    meter::count_lookup(call.lua, table.clone(), length as u64)?;
    Ok(Value::Integer(length))
}

fn check_sort(call: &Arguments<'_>) -> Result<Value> {
    let table = call.table(1)?;
    if call.has(2) {
        check_function(call)?;
    }
    meter::note_write(call.lua, table)?;
    meter::allocate(call.lua, cost::CLOSURES_BYTES)?;
    // Lua's sort reads the elements without the meter, so charge for an estimate of those reads.
    let length = length(call.lua, table)? as u64;
    meter::count_lookup(call.lua, table.clone(), length * u64::from(length.max(1).ilog2()))?;
    Ok(Value::Nil)
}

fn charge_comparison(call: &Arguments<'_>) -> Result<Value> {
    meter::count_comparison(call.lua, &call.string(1)?).map(|()| Value::Nil)
}

fn concat(call: &Arguments<'_>) -> Result<Value> {
    let separator = if call.has(2) { Some(call.string(2)?) } else { None };
    let table = call.table(1)?;
    let first = call.int_or(3, 1)?;
    let last = call.int_or(4, length(call.lua, table)?)?;
    meter::count_lookup(call.lua, table.clone(), (last - first + 1).max(0) as u64)?;
    let mut output = Buffer::new(call.lua);
    for index in first..=last {
        meter::charge(call.lua, cost::VALUE)?;
        let element = table.raw_get(index)?;
        if let Value::String(text) = &element {
            output.push(&text.as_bytes())?;
        } else if let Some(number) = as_number(&element) {
            meter::charge(call.lua, numbers::steps(number))?;
            output.push(numbers::text(number).as_bytes())?;
        } else {
            let kind = type_name(&element);
            let text = format!("invalid value ({kind}) at index {index} in table for 'concat'");
            return Err(call.fail(text));
        }
        if index < last {
            output.push(separator.as_deref().unwrap_or_default())?;
        }
    }
    output.finish()
}

fn maxn(call: &Arguments<'_>) -> Result<Value> {
    let mut greatest = 0.0;
    for entry in cost::entries(call.lua, call.table(1)?)? {
        greatest = as_number(&entry?.0).filter(|&key| key > greatest).unwrap_or(greatest);
    }
    Ok(Value::Number(greatest))
}

/// Charges for moving `count` elements, and for filling or clearing the slot at `last`.
fn prepare_shift(lua: &Lua, table: &Table, count: i64, last: i64, clears: bool) -> Result<()> {
    meter::check_writable(lua, table)?;
    meter::charge(lua, count as u64)?;
    meter::count_lookup(lua, table.clone(), 2 * count as u64)?;
    meter::assign(lua, table.clone(), &Value::Integer(last), clears)?;
    if count > 0 {
        // The meter does not see the elements that move.
        meter::note_write(lua, table)?;
    }
    Ok(())
}

fn insert(call: &Arguments<'_>) -> Result<Vec<Value>> {
    let table = call.table(1)?;
    let end = length(call.lua, table)? + 1;
    let (position, value) = match call.all() {
        [_, value] => (end, value),
        [_, _, value] => (call.int(2)?, value),
        _ => return Err(call.fail("wrong number of arguments to 'insert'")),
    };
    if (1..end).contains(&position) {
        prepare_shift(call.lua, table, end - position, end, value.is_nil())?;
        table.raw_insert(position, value)?;
        return Ok(Vec::new());
    }
    for index in (position..end).rev() {
        meter::store(call.lua, table, Value::Integer(index + 1), table.raw_get(index)?)?;
    }
    meter::store(call.lua, table, Value::Integer(position), value.clone())?;
    Ok(Vec::new())
}

fn remove(call: &Arguments<'_>) -> Result<Vec<Value>> {
    let table = call.table(1)?;
    let last = length(call.lua, table)?;
    let position = call.int_or(2, last)?;
    if !(1..=last).contains(&position) {
        return Ok(Vec::new());
    }
    prepare_shift(call.lua, table, last - position, last, true)?;
    let removed = table.raw_get(position)?;
    table.raw_remove(position)?;
    Ok(vec![removed])
}
