//! The commands of HyperLogLogs, which estimate the number of distinct elements in 12 KiB.
//!
//! A HyperLogLog is a string in Redis' format, so a value can move between the two with GET and
//! SET, and gives the same count in both. Redis' PFCOUNT also writes its result into the string.
//! Here PFCOUNT is a plain read, which needs no log entry.
//!
//! | file | content |
//! |---|---|
//! | `registers` | the algorithm: from elements to registers, and from registers to a count |
//! | `format` | the registers as a string |

mod format;
mod registers;

use super::support::{
    Arguments, BLOCK_BYTES, Budget, Class, CommandRow, Executed, Failure, Reader, Step, Writer,
    commands, flag,
};
use crate::kv::bytes::Bytes;
use crate::kv::reply::Reply;
use format::{DENSE_BYTES, Encoded};
use registers::{Observation, REGISTERS, Registers};

pub(super) const COMMANDS: &[CommandRow] = commands! {
    since V7 in HyperLogLog;
    "PFADD" "key [element ...]", at_least(1), Grow(add),
        [Write HyperLogLog Fast] [At(0): Write],
        "adds the elements: 1 if the HyperLogLog is new or has changed, otherwise 0";
    "PFCOUNT" "key [key ...]", at_least(1), Read(count),
        [Read HyperLogLog Slow] [From(0): Read],
        "estimates the number of distinct elements in all the keys together";
    "PFMERGE" "destination [key ...]", at_least(1), Grow(merge),
        [Write HyperLogLog Slow] [At(0): ReadAndWrite, From(1): Read],
        "adds the elements of the keys to the destination";
};

fn add(writer: &mut Writer<'_, '_>, mut arguments: Arguments<'_>) -> Executed {
    let key = arguments.word()?;
    let budget = writer.budget;
    let old = find(writer.reader(), key)?;
    let observations = arguments.rest().iter().map(|element| Observation::of(element));
    let new = match old {
        Some(old) if old.is_dense() => old.dense_with(observations),
        _ => {
            let mut registers = union(budget, old.as_slice())?;
            let mut is_changed = old.is_none();
            observations.for_each(|it| is_changed |= registers.observe(it));
            budget.charge(Step::ScanRegisters, usize::from(is_changed))?;
            is_changed.then(|| format::sparse_if_possible(&registers))
        }
    };
    let Some(new) = new else { return Ok(flag(false)) };
    store(writer, key, new).map(|()| flag(true))
}

fn count(reader: Reader<'_>, arguments: Arguments<'_>) -> Executed {
    let sources = find_all(reader, arguments.rest())?;
    if let ([_], [only]) = (arguments.rest(), &sources[..])
        && let Some(count) = only.cached_count()
    {
        return Ok(Reply::Integer(count));
    }
    reader.budget.charge(Step::ScanRegisters, 1)?;
    Ok(Reply::Integer(union(reader.budget, &sources)?.estimate()))
}

fn merge(writer: &mut Writer<'_, '_>, mut arguments: Arguments<'_>) -> Executed {
    let sources = find_all(writer.reader(), arguments.rest())?;
    let registers = union(writer.budget, &sources)?;
    writer.budget.charge(Step::ScanRegisters, 1)?;
    let new = match sources.iter().any(|it| it.is_dense()) {
        true => format::dense(&registers),
        false => format::sparse_if_possible(&registers),
    };
    store(writer, arguments.word()?, new).map(|()| Reply::Ok)
}

fn find<'a>(reader: Reader<'a>, key: &[u8]) -> Result<Option<Encoded<'a>>, Failure> {
    let invalid = || Failure::with_code("WRONGTYPE Key is not a valid HyperLogLog string value.");
    reader
        .joined_string(key)?
        .map(|string| Encoded::new(string.get()).ok_or_else(invalid))
        .transpose()
}

/// Skips the keys that are absent.
fn find_all<'a>(reader: Reader<'a>, keys: &[Bytes]) -> Result<Vec<Encoded<'a>>, Failure> {
    reader.budget.visit(keys.len())?;
    reader.budget.charge(Step::Collect, keys.len())?;
    keys.iter().filter_map(|key| find(reader, key).transpose()).collect()
}

fn union(budget: &Budget, sources: &[Encoded<'_>]) -> Result<Registers, Failure> {
    budget.hold(REGISTERS + DENSE_BYTES)?;
    budget.visit(sources.iter().map(|it| it.visits()).sum())?;
    let corrupt = |_| Failure::with_code("INVALIDOBJ Corrupted HLL object detected");
    let mut registers = Registers::new();
    sources.iter().try_for_each(|it| it.merge_into(&mut registers)).map_err(corrupt)?;
    Ok(registers)
}

/// Keeps the key's deadline. As in Redis, the event is `pfadd` for PFMERGE too.
fn store(writer: &mut Writer<'_, '_>, key: &Bytes, string: Vec<u8>) -> Result<(), Failure> {
    let store = writer.reader().store;
    let length = string.len();
    let old_length = store.string_bytes(key);
    if length > old_length.max(writer.value_bytes_max) {
        return Err(Failure::Error(Reply::value_too_big(length, writer.value_bytes_max)));
    }
    writer.budget.process(length)?;
    writer.budget.charge(Step::CopyBlock, length / BLOCK_BYTES)?;
    writer.budget.create(length.saturating_sub(old_length))?;
    writer.budget.rewrite(store.find(key), length, writer.entry.index)?;
    writer.update_string(key, string.into());
    writer.notify(Class::String, "pfadd", key);
    Ok(())
}
