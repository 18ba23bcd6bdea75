//! The commands on the bits of strings. Bit 0 is the highest bit of the first byte, and a string
//! reads as if it were followed by zeros.

mod popcount;

use std::collections::BTreeMap;
use std::ops::Range;
use std::slice;

use byteview::ByteView;

use super::support::{
    self, Arguments, BLOCK_BYTES, Class, CommandRow, Executed, Failure, Reader, Writer, commands,
    flag, integer, is,
};
use crate::kv::bytes::{Bytes, parse_integer};
use crate::kv::cluster::since;
use crate::kv::reply::Reply;
use crate::kv::store::StoredString;

/// Maximum offset of a bit in a string, as in Redis. A write is also bound by the value limit.
const BIT_OFFSET_MAX: u64 = (1 << 32) - 1;

pub(super) const COMMANDS: &[CommandRow] = commands! {
    since V6 in Bitmap;
    "SETBIT" "key offset bit", exactly(3), Grow(set),
        [Write Bitmap Slow] [At(0): ReadAndWrite] + WritesAtOffset,
        "sets one bit of the value and returns its old state";
    "GETBIT" "key offset", exactly(2), Read(get),
        [Read Bitmap Fast] [At(0): Read] Arguments,
        "returns one bit of the value";
    "BITCOUNT" "key [start end] [BYTE|BIT]", at_least(1), Read(count),
        [Read Bitmap Slow] [At(0): Read],
        "returns the number of bits that are 1";
    "BITPOS" "key bit [start] [end] [BYTE|BIT]", at_least(2), Read(position),
        [Read Bitmap Slow] [At(0): Read],
        "returns the offset of the first bit that is 0 or 1, or -1 if there is none";
    "BITOP" "AND|OR|XOR|NOT destination key [key ...]", at_least(3), Grow(combine),
        [Write Bitmap Slow] [At(1): Write, From(2): Read],
        "stores the result of a bitwise operation and returns its length in bytes";
    "BITFIELD" "key [GET type offset] [SET|INCRBY type offset n] [OVERFLOW WRAP|SAT|FAIL]",
        at_least(1), Grow(edit_fields),
        [Write Bitmap Slow] [At(0): Read, Found(key_if_edited): Write] + WritesAtOffset,
        "reads and writes integers of types such as i5 or u16 at bit offsets, in order";
    "BITFIELD_RO" "key [GET type offset]", at_least(1), Read(read_fields),
        [Read Bitmap Fast] [At(0): Read],
        "like BITFIELD, but only reads";
};

fn set(writer: &mut Writer<'_, '_>, mut arguments: Arguments<'_>) -> Executed {
    let key = arguments.word()?;
    let offset = parse_offset(arguments.word()?, 1)?;
    let Some(bit @ (0 | 1)) = parse_integer(arguments.word()?) else {
        return Err(Failure::new("bit is not an integer or out of range"));
    };
    let mut bits = Bits::of(writer.reader(), key)?;
    let old = bits.get(offset);
    bits.set(offset, bit == 1);
    bits.changes.apply(writer, key)?;
    Ok(flag(old))
}

fn get(reader: Reader<'_>, mut arguments: Arguments<'_>) -> Executed {
    let key = arguments.word()?;
    let offset = parse_offset(arguments.word()?, 1)?;
    Ok(flag(Bits::of(reader, key)?.get(offset)))
}

/// Parses an offset that counts in units of `bits`.
fn parse_offset(word: &[u8], bits: u32) -> Result<u64, Failure> {
    let offset = parse_integer(word).and_then(|it| u64::try_from(it).ok());
    let offset = offset.and_then(|it| it.checked_mul(bits.into()));
    let failure = || Failure::new("bit offset is not an integer or out of range");
    offset.filter(|it| *it <= BIT_OFFSET_MAX).ok_or_else(failure)
}

fn count(reader: Reader<'_>, mut arguments: Arguments<'_>) -> Executed {
    let key = arguments.word()?;
    // Cluster version 6 returns early, without checking the remaining arguments.
    let is_lenient = reader.version < since::STRICT_BIT_ARGUMENTS;
    if is_lenient && reader.string(key)?.is_none() {
        return Ok(integer(0));
    }
    let (start, end) = match arguments.rest().len() {
        0 => (0, -1),
        2 | 3 => (arguments.integer()?, arguments.integer()?),
        _ => return Err(Failure::syntax()),
    };
    let is_empty = end < start && start < 0;
    if is_lenient && is_empty {
        return Ok(integer(0));
    }
    let unit = parse_unit(arguments.rest().first())?;
    let Some(string) = reader.string(key)?.filter(|_| !is_empty) else { return Ok(integer(0)) };
    let span = Span::new(string.len(), start, end, unit);
    reader.budget.process(span.inner.len())?;
    let mut ones = 0;
    string.for_each_piece(span.inner, |piece| ones += popcount::count_ones(piece));
    let edges = span.head.chain(span.tail).filter(|offset| bit(string, *offset));
    Ok(integer(ones + edges.count()))
}

fn position(reader: Reader<'_>, mut arguments: Arguments<'_>) -> Executed {
    let key = arguments.word()?;
    let wanted = match arguments.integer()? {
        bit @ (0 | 1) => bit == 1,
        _ => return Err(Failure::new("The bit argument must be 1 or 0.")),
    };
    let if_absent = Reply::Integer(-i64::from(wanted));
    if reader.version < since::STRICT_BIT_ARGUMENTS && reader.string(key)?.is_none() {
        return Ok(if_absent);
    }
    let given = arguments.rest().len();
    if given > 3 {
        return Err(Failure::syntax());
    }
    let start = if given > 0 { arguments.integer()? } else { 0 };
    let unit = parse_unit(arguments.rest().get(1))?;
    let end = if given > 1 { arguments.integer()? } else { -1 };
    let Some(string) = reader.string(key)? else { return Ok(if_absent) };
    let span = Span::new(string.len(), start, end, unit);
    // Without an end, the search for a 0 continues past the string.
    let beyond = (!wanted && given < 2 && !span.inner.is_empty()).then_some(span.tail.end);
    let skipped = count_leading(reader, string, span.inner, if wanted { 0x00 } else { 0xff })?;
    let rest = span.head.end + 8 * skipped as u64..span.tail.end;
    let found = span.head.chain(rest).find(|offset| bit(string, *offset) == wanted);
    Ok(Reply::Integer(found.or(beyond).map_or(-1, u64::cast_signed)))
}

/// How many bytes at the start of a range equal `value`.
fn count_leading(
    reader: Reader<'_>,
    string: StoredString<'_>,
    range: Range<usize>,
    value: u8,
) -> Result<usize, Failure> {
    const CHUNK_BYTES: usize = 4096;
    for start in range.clone().step_by(CHUNK_BYTES) {
        let chunk = start..range.end.min(start + CHUNK_BYTES);
        reader.budget.process(chunk.len())?;
        let mut differences = 0;
        string.for_each_piece(chunk.clone(), |piece| {
            differences |= piece.iter().fold(0, |all, byte| all | (byte ^ value));
        });
        if differences != 0 {
            let equal = string.copy_range(chunk).iter().take_while(|it| **it == value).count();
            return Ok(start - range.start + equal);
        }
    }
    Ok(range.len())
}

/// Reads the option `[BYTE|BIT]`, and returns the number of bits in that unit.
fn parse_unit(word: Option<&Bytes>) -> Result<u64, Failure> {
    match word {
        Some(word) if is(word, "BIT") => Ok(1),
        Some(word) if !is(word, "BYTE") => Err(Failure::syntax()),
        _ => Ok(8),
    }
}

/// A range of a string's bits: whole bytes, and the offsets of the few bits before and after them.
struct Span {
    head: Range<u64>,
    inner: Range<usize>,
    tail: Range<u64>,
}

impl Span {
    /// `start` and `end` are inclusive, and count in units of `unit` bits. A negative one counts
    /// from the end, and stops at the first unit.
    fn new(string_bytes: usize, start: i64, end: i64, unit: u64) -> Span {
        let units = string_bytes as u64 * 8 / unit;
        let from_left = |at: i64| u64::try_from(at).unwrap_or(units.saturating_add_signed(at));
        let end = (from_left(end) + 1).min(units) * unit;
        let start = (from_left(start).min(units) * unit).min(end);
        let head = start..start.next_multiple_of(8).min(end);
        let tail = (end - end % 8).max(head.end)..end;
        Span { inner: (head.end / 8) as usize..(tail.start / 8) as usize, head, tail }
    }
}

/// Merges a piece of a source into the start of a buffer. The compiler vectorizes these loops.
type Merge = fn(&mut [u8], &[u8]);

fn combine(writer: &mut Writer<'_, '_>, mut arguments: Arguments<'_>) -> Executed {
    let operator = arguments.word()?;
    let destination = arguments.word()?;
    let keys = arguments.rest();
    // The result starts as `initial`, and each source is merged into it. NOT is XOR with ones.
    let (initial, merge): (u8, Merge) = match operator {
        it if is(it, "AND") => (0xff, |it, source| merge_with(it, source, |a, b| a & b)),
        it if is(it, "OR") => (0, |it, source| merge_with(it, source, |a, b| a | b)),
        it if is(it, "XOR") => (0, xor),
        it if is(it, "NOT") && keys.len() == 1 => (0xff, xor),
        it if is(it, "NOT") => {
            return Err(Failure::new("BITOP NOT must be called with a single source key."));
        }
        _ => return Err(Failure::syntax()),
    };
    let sources = keys.iter().map(|key| string_or_empty(writer.reader(), key));
    let sources = sources.collect::<Result<Vec<_>, _>>()?;
    let length = sources.iter().map(|source| source.len()).max().unwrap_or(0);
    writer.budget.process(length.saturating_mul(sources.len()))?;
    writer.budget.create(length)?;
    writer.budget.hold(length)?;
    writer.budget.charge(support::Step::CopyBlock, 2 * length / BLOCK_BYTES)?;
    let mut result = ByteView::with_size(length);
    let mut bytes = result.get_mut().expect("a new buffer is not shared");
    bytes.fill(initial);
    for source in sources {
        writer.budget.visit_pages(source)?;
        let mut end = 0;
        source.for_each_piece(0..source.len(), |piece| {
            merge(&mut bytes[end..], piece);
            end += piece.len();
        });
        // A shorter source counts as padded with zeros.
        if is(operator, "AND") {
            bytes[end..].fill(0);
        }
    }
    drop(bytes);
    if length > 0 {
        writer.replace_string(destination, result.into());
        writer.notify(Class::String, "set", destination);
    } else {
        writer.delete(destination);
    }
    Ok(integer(length))
}

fn xor(result: &mut [u8], source: &[u8]) {
    merge_with(result, source, |a, b| a ^ b);
}

/// Only a release build would vectorize a loop over bytes. In the other builds, BITOP would take
/// several times what its budget allows.
fn merge_with(result: &mut [u8], source: &[u8], operator: impl Fn(u128, u128) -> u128) {
    let (result_blocks, result_rest) = result[..source.len()].as_chunks_mut::<16>();
    let (source_blocks, source_rest) = source.as_chunks::<16>();
    for (a, b) in result_blocks.iter_mut().zip(source_blocks) {
        *a = operator(u128::from_ne_bytes(*a), u128::from_ne_bytes(*b)).to_ne_bytes();
    }
    for (a, b) in result_rest.iter_mut().zip(source_rest) {
        *a = operator(u128::from(*a), u128::from(*b)).to_le_bytes()[0];
    }
}

fn edit_fields(writer: &mut Writer<'_, '_>, mut arguments: Arguments<'_>) -> Executed {
    let key = arguments.word()?;
    let steps = Step::parse_all(arguments)?;
    let (outcome, changes) = run_steps(writer.reader(), key, &steps)?;
    changes.apply(writer, key)?;
    Ok(outcome)
}

fn read_fields(reader: Reader<'_>, mut arguments: Arguments<'_>) -> Executed {
    let key = arguments.word()?;
    let steps = Step::parse_all(arguments)?;
    if steps.iter().any(|step| step.operation != Operation::Get) {
        return Err(Failure::new("BITFIELD_RO only supports the GET subcommand"));
    }
    Ok(run_steps(reader, key, &steps)?.0)
}

/// A BITFIELD that only has GETs needs no write access.
fn key_if_edited(arguments: &[Bytes]) -> Range<usize> {
    0..usize::from(arguments.iter().skip(1).any(|word| is(word, "SET") || is(word, "INCRBY")))
}

fn run_steps(reader: Reader<'_>, key: &[u8], steps: &[Step]) -> Result<(Reply, Changes), Failure> {
    let mut bits = Bits::of(reader, key)?;
    reader.budget.visit(steps.len())?;
    reader.budget.reply(steps.len(), 0)?;
    let edits = steps.iter().filter(|step| step.operation != Operation::Get).count();
    reader.budget.charge(support::Step::EditBitField, edits)?;
    let outcome =
        |value: Option<i128>| value.map_or(Reply::Nothing, |it| Reply::Integer(it as i64));
    let outcomes = steps.iter().map(|step| outcome(step.run(&mut bits))).collect();
    Ok((Reply::List(outcomes), bits.changes))
}

/// One subcommand of BITFIELD.
struct Step {
    operation: Operation,
    is_signed: bool,
    width: u32,
    offset: u64,
    overflow: Overflow,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Operation {
    Get,
    Set(i64),
    Increment(i64),
}

/// What happens to a value that does not fit its field.
#[derive(Clone, Copy)]
enum Overflow {
    Wrap,
    Saturate,
    Fail,
}

impl Step {
    fn parse_all(mut arguments: Arguments<'_>) -> Result<Vec<Step>, Failure> {
        let mut steps = Vec::new();
        let mut overflow = Overflow::Wrap;
        while let Some(name) = arguments.optional() {
            if is(name, "OVERFLOW") {
                overflow = match arguments.word()? {
                    word if is(word, "WRAP") => Overflow::Wrap,
                    word if is(word, "SAT") => Overflow::Saturate,
                    word if is(word, "FAIL") => Overflow::Fail,
                    _ => return Err(Failure::new("Invalid OVERFLOW type specified")),
                };
                continue;
            }
            let edit: Option<fn(i64) -> Operation> = match arguments.rest().len() {
                2.. if is(name, "GET") => None,
                3.. if is(name, "SET") => Some(Operation::Set),
                3.. if is(name, "INCRBY") => Some(Operation::Increment),
                _ => return Err(Failure::syntax()),
            };
            let (is_signed, width) = parse_type(arguments.word()?)?;
            let offset = match &arguments.word()?[..] {
                [b'#', fields @ ..] => parse_offset(fields, width)?,
                bits => parse_offset(bits, 1)?,
            };
            let operation = edit.map_or(Ok(Operation::Get), |it| arguments.integer().map(it))?;
            steps.push(Step { operation, is_signed, width, offset, overflow });
        }
        Ok(steps)
    }

    /// Returns the step's reply, or `None` if it has overflowed and changed nothing.
    fn run(&self, bits: &mut Bits<'_>) -> Option<i128> {
        let offsets = self.offset..self.offset + u64::from(self.width);
        let indexes = locate(offsets.start).0..=locate(offsets.end - 1).0;
        // The bytes that the field is in, and the number of their bits that follow it.
        let window = indexes.clone().fold(0, |it, index| it << 8 | i128::from(bits.byte(index)));
        let shift = offsets.end.next_multiple_of(8) - offsets.end;
        let old = self.wrap(window >> shift);
        let new = match self.operation {
            Operation::Get => return Some(old),
            Operation::Set(value) if self.is_signed => value.into(),
            Operation::Set(value) => value.cast_unsigned().into(),
            Operation::Increment(delta) => old + i128::from(delta),
        };
        // As in Redis, a step that fails still lengthens the string.
        bits.reach(offsets.end - 1);
        let new = match self.overflow {
            Overflow::Wrap => self.wrap(new),
            Overflow::Saturate => new.clamp(self.min(), self.min() + (1 << self.width) - 1),
            Overflow::Fail => Some(new).filter(|new| self.wrap(*new) == *new)?,
        };
        let flipped = ((old ^ new) & ((1 << self.width) - 1)) << shift;
        for (index, place) in indexes.rev().zip((0..).step_by(8)) {
            if (flipped >> place) as u8 != 0 {
                bits.changes.bytes.insert(index, ((window ^ flipped) >> place) as u8);
            }
        }
        Some(if matches!(self.operation, Operation::Set(_)) { old } else { new })
    }

    fn min(&self) -> i128 {
        if self.is_signed { -(1 << (self.width - 1)) } else { 0 }
    }

    /// The value of the field that has the same low bits as `value`.
    fn wrap(&self, value: i128) -> i128 {
        ((value - self.min()) & ((1 << self.width) - 1)) + self.min()
    }
}

/// Parses `i1` to `i64` or `u1` to `u63`: whether the type is signed, and its width.
fn parse_type(word: &[u8]) -> Result<(bool, u32), Failure> {
    match word.split_first().map(|(sign, width)| (sign, parse_integer(width))) {
        Some((b'i', Some(width @ 1..=64))) => Ok((true, width as u32)),
        Some((b'u', Some(width @ 1..=63))) => Ok((false, width as u32)),
        _ => Err(Failure::new(
            "Invalid bitfield type. Use something like i16 u8. Note that u64 is not supported but \
             i64 is.",
        )),
    }
}

/// A string, with changes that have not been stored yet.
struct Bits<'a> {
    string: StoredString<'a>,
    changes: Changes,
}

/// Changes to a string. They are collected first, so that a command which changes no bit does not
/// count as a write.
#[derive(Default)]
struct Changes {
    bytes: BTreeMap<usize, u8>,
    length_min: usize,
}

impl<'a> Bits<'a> {
    fn of(reader: Reader<'a>, key: &[u8]) -> Result<Bits<'a>, Failure> {
        Ok(Bits { string: string_or_empty(reader, key)?, changes: Changes::default() })
    }

    fn byte(&self, index: usize) -> u8 {
        self.changes.bytes.get(&index).copied().unwrap_or_else(|| self.string.byte(index))
    }

    fn get(&self, offset: u64) -> bool {
        let (index, mask) = locate(offset);
        self.byte(index) & mask != 0
    }

    fn set(&mut self, offset: u64, is_one: bool) {
        self.reach(offset);
        if self.get(offset) != is_one {
            let (index, mask) = locate(offset);
            self.changes.bytes.insert(index, self.byte(index) ^ mask);
        }
    }

    /// Lengthens the string, if necessary, to include this bit.
    fn reach(&mut self, offset: u64) {
        self.changes.length_min = self.changes.length_min.max(locate(offset).0 + 1);
    }
}

impl Changes {
    fn apply(self, writer: &mut Writer<'_, '_>, key: &Bytes) -> Result<(), Failure> {
        let old = string_or_empty(writer.reader(), key)?;
        let length = self.length_min.max(old.len());
        let bytes_max = writer.value_bytes_max;
        if length == old.len() && self.bytes.is_empty() {
            return Ok(());
        } else if length > old.len().max(bytes_max) {
            return Err(Failure::Error(Reply::value_too_big(length, bytes_max)));
        }
        let found = writer.reader().store.find(key);
        writer.budget.edit(writer.entry, found, length, self.bytes.len())?;
        writer.budget.create(length - old.len())?;
        writer.budget.rewrite(found, length, writer.entry.index)?;
        let edits: Vec<_> = self.bytes.iter().map(|(at, it)| (*at, slice::from_ref(it))).collect();
        let (store, entry) = writer.select(writer.database);
        store.edit_string(entry, key, length, &edits);
        writer.notify(Class::String, "setbit", key);
        Ok(())
    }
}

fn string_or_empty<'a>(reader: Reader<'a>, key: &[u8]) -> Result<StoredString<'a>, Failure> {
    Ok(reader.string(key)?.unwrap_or(StoredString::EMPTY))
}

/// The index of a bit's byte, and its mask in that byte.
fn locate(offset: u64) -> (usize, u8) {
    ((offset / 8) as usize, 0x80 >> (offset % 8))
}

/// The bit at this offset, which must be within the string.
fn bit(string: StoredString<'_>, offset: u64) -> bool {
    let (index, mask) = locate(offset);
    string.byte(index) & mask != 0
}
