//! Charges for strings. Every string that a script gets passes through here.

use mlua::{Lua, LuaString, Result};

use super::chains::{Chains, KEY_BYTES, Key, hash};
use super::memory::count_string_bytes;
use super::similar::Similar;
use super::{Switch, charge, charge_light, check_buffer, meter, switch_on};
use crate::kv::scripting::lua::{Conversions, conversions};

/// The size of a string, besides its contents.
const STRING_BYTES: usize = 48;

/// Up to these lengths, comparing strings and reading one as a number take a few steps.
const SHORT_STRING_BYTES: usize = 64;
const SHORT_NUMERAL_BYTES: usize = 12;

/// Colliding strings are collected after the script, in an interpreter that may hold many scripts.
const CLEANUP_STEPS: u64 = 20_000;

/// The strings that can be recorded before the set must grow. No charge depends on this number.
const INITIAL_CAPACITY: usize = 50;

/// The strings of one run.
#[derive(Default)]
pub(super) struct Strings {
    /// Lua looks up each new string in a hash table of all strings.
    chains: Chains,
    pub(super) similar: Similar,
    /// What the script's constants can add to any chain.
    constants_chain: u32,
    pub(super) numeral_len_max: usize,
}

impl Strings {
    /// Starts with enough capacity for the strings of an ordinary script.
    pub(super) fn new() -> Strings {
        let mut strings = Strings::default();
        strings.chains.reserve(INITIAL_CAPACITY);
        strings
    }

    pub(super) fn are_colliding(&self) -> bool {
        self.chains.longest > 32
    }

    /// Drops the records of strings, after a collection that has left `live_bytes`.
    pub(super) fn forget_garbage(&mut self, live_bytes: usize) {
        self.chains = Chains::default();
        self.similar.forget_garbage(live_bytes);
    }

    /// What a later run must know if these strings live on. `switches` are those of this run.
    pub(super) fn as_constants(&self, switches: [bool; 3]) -> Constants {
        Constants {
            len_max: SHORT_STRING_BYTES + usize::from(switches[Switch::Comparison as usize]),
            numeral_len_max: self.numeral_len_max,
            longest_chain: self.chains.longest,
            has_unusual_numeral: switches[Switch::Arithmetic as usize],
        }
    }

    fn record_bytes(&self) -> usize {
        self.chains.len() * KEY_BYTES + self.similar.bytes()
    }

    /// Adds a string, and returns the cost of finding its place among the others.
    fn insert(&mut self, bytes: &[u8], epoch: u32, address: usize, is_version_6: bool) -> u64 {
        let hash = hash(bytes);
        let known = self.chains.len();
        let were_colliding = self.are_colliding();
        let chain = self.chains.insert(Key::String { hash, epoch, address });
        let constants = self.constants_chain / 4;
        let steps_per_link = 1 + bytes.len() as u64 / 256;
        if is_version_6 {
            return u64::from(chain + constants) * steps_per_link;
        }
        let is_new = self.chains.len() > known;
        let needs_cleanup = epoch == 0 && !were_colliding && self.are_colliding();
        self.similar.steps(bytes, hash, chain, is_new)
            + u64::from(constants) * steps_per_link
            + if needs_cleanup { CLEANUP_STEPS } else { 0 }
    }
}

/// What the meter needs to know of the string constants of a compiled script.
#[derive(Clone, Copy, Default)]
pub(in crate::kv::scripting::lua) struct Constants {
    len_max: usize,
    numeral_len_max: usize,
    longest_chain: u32,
    has_unusual_numeral: bool,
}

impl Constants {
    pub(in crate::kv::scripting::lua) fn of(strings: Vec<&[u8]>) -> Constants {
        let mut constants = Constants::default();
        let mut chains = Chains::default();
        for bytes in strings {
            constants.len_max = constants.len_max.max(bytes.len());
            constants.numeral_len_max = constants.numeral_len_max.max(numeral_len(bytes));
            constants.has_unusual_numeral |= is_short_unusual_numeral(bytes);
            chains.insert_text(bytes);
        }
        constants.longest_chain = chains.longest;
        constants
    }
}

/// How far C's `strtod` might read. An exponent makes a short number as slow as a long one.
fn numeral_len(bytes: &[u8]) -> usize {
    let has_exponent = || bytes.iter().any(|byte| matches!(byte, b'e' | b'E' | b'p' | b'P'));
    match bytes {
        [b'0'..=b'9' | b'+' | b'-' | b'.' | b' ' | b'\t'..=b'\r', ..]
        | [b'n' | b'N', b'a' | b'A', b'n' | b'N', ..]
        | [b'i' | b'I', b'n' | b'N', b'f' | b'F', ..] => {
            let is_short = bytes.len() <= SHORT_NUMERAL_BYTES;
            if is_short && has_exponent() { SHORT_NUMERAL_BYTES + 1 } else { bytes.len() }
        }
        _ => 0,
    }
}

/// A long numeral need not be detected here: its length turns on the guard of arithmetic.
fn is_short_unusual_numeral(bytes: &[u8]) -> bool {
    (1..=SHORT_NUMERAL_BYTES).contains(&numeral_len(bytes)) && !conversions::is_left_to_libc(bytes)
}

fn note_unusual_numeral(lua: &Lua) -> Result<()> {
    match Conversions::of(lua) {
        Conversions::Libc => Ok(()),
        Conversions::Portable => switch_on(lua, Switch::Arithmetic),
    }
}

/// Makes a string for the running script.
pub(in crate::kv::scripting::lua) fn string(lua: &Lua, bytes: &[u8]) -> Result<LuaString> {
    check_buffer(lua, bytes.len())?;
    let string = lua.create_string(bytes)?;
    count(lua, &string, bytes)?;
    Ok(string)
}

/// Charges for a string that Lua has made: an error message.
pub(in crate::kv::scripting::lua) fn count_string(lua: &Lua, string: &LuaString) -> Result<()> {
    let bytes = string.as_bytes();
    check_buffer(lua, bytes.len())?;
    count(lua, string, &bytes)
}

fn count(lua: &Lua, string: &LuaString, bytes: &[u8]) -> Result<()> {
    let address = string.to_pointer().addr();
    let mut meter = meter(lua);
    let epoch = meter.collections;
    let is_version_6 = meter.heap.is_none();
    let known = meter.strings.chains.len();
    let record_bytes = meter.strings.record_bytes();
    let steps = meter.tariff.string + meter.strings.insert(bytes, epoch, address, is_version_6);
    let record_bytes = meter.strings.record_bytes() - record_bytes;
    meter.count_record(record_bytes);
    let new_steps = if meter.strings.chains.len() > known { meter.tariff.new_string } else { 0 };
    meter.spend(steps + new_steps)?;
    meter.object_bytes += STRING_BYTES;
    let numeral_len = numeral_len(bytes);
    if numeral_len > 0 || bytes.len() > SHORT_STRING_BYTES {
        drop(meter);
        if is_short_unusual_numeral(bytes) {
            note_unusual_numeral(lua)?;
        }
        note_lengths(lua, bytes.len(), numeral_len)?;
        meter = super::meter(lua);
    }
    count_string_bytes(lua, meter, STRING_BYTES + bytes.len())
}

/// Charges for `<` on `text` and a string that is at least as long.
pub(in crate::kv::scripting::lua) fn count_comparison(lua: &Lua, text: &[u8]) -> Result<()> {
    if meter(lua).heap.is_none() {
        return charge(lua, text.len() as u64);
    }
    // Lua calls `strcoll` and `strlen` again after each zero byte.
    charge_light(lua, text.len() as u64 / 8 + 4 * memchr::memchr_iter(0, text).count() as u64)
}

pub(in crate::kv::scripting::lua) fn count_constants(
    lua: &Lua,
    constants: Constants,
) -> Result<()> {
    meter(lua).strings.constants_chain += constants.longest_chain;
    if constants.has_unusual_numeral {
        note_unusual_numeral(lua)?;
    }
    note_lengths(lua, constants.len_max, constants.numeral_len_max)
}

fn note_lengths(lua: &Lua, len: usize, numeral_len: usize) -> Result<()> {
    if len > SHORT_STRING_BYTES {
        switch_on(lua, Switch::Comparison)?;
    }
    if numeral_len > SHORT_NUMERAL_BYTES {
        switch_on(lua, Switch::Arithmetic)?;
        let strings = &mut meter(lua).strings;
        strings.numeral_len_max = strings.numeral_len_max.max(numeral_len);
    }
    Ok(())
}
