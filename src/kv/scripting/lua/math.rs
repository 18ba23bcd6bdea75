//! The library `math`. The C library's functions differ between systems in the last bit, so these
//! come from the crate `libm`, which uses only the exactly specified operations of IEEE 754.

use std::f64::consts::PI;

use mlua::{Lua, Result, Table, Value};

use super::libraries::arguments::{Arguments, Multiple, Single, define};
use super::meter;

/// The cost of a function, and of `fmod`, which takes a step for each bit of the quotient.
const FUNCTION_STEPS: u64 = 10;
const FMOD_STEPS: u64 = 100;

/// `random` draws an integer below this, and divides it by this.
const RANDOM_MAX: u64 = (1 << 31) - 1;

const RADIANS_PER_DEGREE: f64 = PI / 180.0;

const SINGLE: [(&str, Single); 26] = [
    ("abs", |call| unary(call, f64::abs)),
    ("acos", |call| unary(call, libm::acos)),
    ("asin", |call| unary(call, libm::asin)),
    ("atan", |call| unary(call, libm::atan)),
    ("atan2", |call| binary(call, FUNCTION_STEPS, libm::atan2)),
    ("ceil", |call| unary(call, libm::ceil)),
    ("cos", |call| unary(call, libm::cos)),
    ("cosh", |call| unary(call, libm::cosh)),
    ("deg", |call| unary(call, |radians| radians / RADIANS_PER_DEGREE)),
    ("exp", |call| unary(call, libm::exp)),
    ("floor", |call| unary(call, libm::floor)),
    ("fmod", |call| binary(call, FMOD_STEPS, libm::fmod)),
    ("ldexp", |call| Ok(Value::Number(libm::ldexp(call.number(1)?, call.int(2)? as i32)))),
    ("log", |call| unary(call, libm::log)),
    ("log10", |call| unary(call, libm::log10)),
    ("max", |call| extreme(call, |number, best| number > best)),
    ("min", |call| extreme(call, |number, best| number < best)),
    ("mod", |call| binary(call, FMOD_STEPS, libm::fmod)),
    ("pow", |call| binary(call, FUNCTION_STEPS, pow)),
    ("rad", |call| unary(call, |degrees| degrees * RADIANS_PER_DEGREE)),
    ("random", random),
    ("sin", |call| unary(call, libm::sin)),
    ("sinh", |call| unary(call, libm::sinh)),
    ("sqrt", |call| unary(call, libm::sqrt)),
    ("tan", |call| unary(call, libm::tan)),
    ("tanh", |call| unary(call, libm::tanh)),
];

const MULTIPLE: [(&str, Multiple); 3] = [
    ("frexp", |call| {
        let (fraction, exponent) = libm::frexp(call.number(1)?);
        Ok(vec![Value::Number(fraction), Value::Integer(exponent.into())])
    }),
    ("modf", |call| {
        let (fraction, integer) = libm::modf(call.number(1)?);
        Ok(vec![Value::Number(integer), Value::Number(fraction)])
    }),
    ("randomseed", |call| {
        let seed = call.int(1)? as u32;
        meter::meter(call.lua).random_state = u64::from(seed) << 16 | 0x330e;
        Ok(Vec::new())
    }),
];

pub(super) fn library(lua: &Lua) -> Result<Table> {
    let library = lua.create_table()?;
    define(lua, &library, &SINGLE, &MULTIPLE)?;
    library.raw_set("huge", f64::INFINITY)?;
    library.raw_set("pi", PI)?;
    Ok(library)
}

/// Starts the random numbers of a run. Similar seeds give unrelated numbers.
pub(super) fn seed(lua: &Lua, seed: u64) {
    let mixed = (seed ^ seed >> 32).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    meter::meter(lua).random_state =
        (mixed ^ mixed >> 29).wrapping_mul(0xbf58_476d_1ce4_e5b9) >> 16;
}

/// `libm::pow` can be off in the last bit, and scripts expect `10 ^ -5` to equal `1e-5`. The
/// reciprocal of an exact power is correctly rounded.
pub(super) fn pow(base: f64, exponent: f64) -> f64 {
    if exponent < 0.0 && exponent.fract() == 0.0 && base.fract() == 0.0 {
        let power = libm::pow(base, -exponent);
        let exact_max = if base == 10.0 { 1e22 } else { (1u64 << 53) as f64 };
        if power.abs() <= exact_max {
            return 1.0 / power;
        }
    }
    libm::pow(base, exponent)
}

fn unary(call: &Arguments<'_>, function: fn(f64) -> f64) -> Result<Value> {
    meter::charge(call.lua, FUNCTION_STEPS)?;
    Ok(Value::Number(function(call.number(1)?)))
}

fn binary(call: &Arguments<'_>, steps: u64, function: fn(f64, f64) -> f64) -> Result<Value> {
    meter::charge(call.lua, steps)?;
    Ok(Value::Number(function(call.number(1)?, call.number(2)?)))
}

fn extreme(call: &Arguments<'_>, is_better: fn(f64, f64) -> bool) -> Result<Value> {
    let mut best = call.number(1)?;
    for position in 2..=call.count() {
        let number = call.number(position)?;
        if is_better(number, best) {
            best = number;
        }
    }
    Ok(Value::Number(best))
}

/// The generator is POSIX's `lrand48`, so after `math.randomseed` the numbers are those of Redis.
fn random(call: &Arguments<'_>) -> Result<Value> {
    let state = meter::meter(call.lua).random_state;
    let state = state.wrapping_mul(0x5_deec_e66d).wrapping_add(11) & ((1 << 48) - 1);
    meter::meter(call.lua).random_state = state;
    let fraction = ((state >> 17) % RANDOM_MAX) as f64 / RANDOM_MAX as f64;
    let (low, high) = match call.count() {
        0 => return Ok(Value::Number(fraction)),
        1 => (1, call.int(1)?),
        2 => (call.int(1)?, call.int(2)?),
        _ => return Err(call.fail("wrong number of arguments")),
    };
    if low > high {
        return Err(call.bad(call.count(), "interval is empty"));
    }
    Ok(Value::Integer(low + (fraction * (high - low + 1) as f64) as i64))
}
