//! The table of all commands on data, and its index by name.

use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::support::{Arguments, CommandRow, Flag, Keys, ParseLimits, Parsed, Run, Section, Spec};
use super::{
    bits, blocking_pops, channels, dump, expiry, geo, hash, hyperloglog, keys, leases, list, range,
    scan, set, settings, settlement, sort, sorted_set, stream, string,
};
use crate::kv::access::{AclCategory, KeyAccess};
use crate::kv::bytes::Bytes;
use crate::kv::cluster::since;
use crate::kv::request::{Action, Call, Complexity};

const FILES: &[&[CommandRow]] = &[
    hash::COMMANDS,
    hash::deadlines::COMMANDS,
    list::COMMANDS,
    set::COMMANDS,
    sorted_set::COMMANDS,
    string::COMMANDS,
    bits::COMMANDS,
    keys::COMMANDS,
    expiry::COMMANDS,
    range::COMMANDS,
    scan::COMMANDS,
    sort::COMMANDS,
    channels::COMMANDS,
    blocking_pops::COMMANDS,
    settlement::COMMANDS,
    stream::COMMANDS,
    settings::COMMANDS,
    dump::COMMANDS,
    hyperloglog::COMMANDS,
    leases::COMMANDS,
    geo::COMMANDS,
];

/// Every row. A row is known by its position here, which is never stored or sent.
pub(crate) static TABLE: [&CommandRow; CommandRow::count(FILES)] = CommandRow::concat(FILES);

/// Several times the number of rows, so that collisions are rare.
const BUCKETS: usize = 1024;

/// Only this much of a name is hashed.
const HASHED_BYTES_MAX: usize = 16;

/// Distinguishes the two cases of an ASCII letter.
const CASE_BIT: u8 = b'a' ^ b'A';

/// A hash table from names to rows, with linear probing. It is built at compile time.
static INDEX: [Option<u16>; BUCKETS] = {
    assert!(TABLE.len() < BUCKETS / 2, "the index needs more buckets");
    let mut index = [None; BUCKETS];
    let mut row = 0;
    while row < TABLE.len() {
        let mut bucket = first_bucket(TABLE[row].spec.name.as_bytes());
        while index[bucket].is_some() {
            bucket = (bucket + 1) % BUCKETS;
        }
        index[bucket] = Some(row as u16);
        row += 1;
    }
    index
};

const fn first_bucket(name: &[u8]) -> usize {
    let mut hash = 0usize;
    let mut at = 0;
    while at < name.len() && at < HASHED_BYTES_MAX {
        hash = hash.wrapping_mul(31).wrapping_add((name[at] & !CASE_BIT) as usize);
        at += 1;
    }
    hash % BUCKETS
}

/// The rows that may have this name. A command and its form in the log share a name.
fn candidates(name: &[u8]) -> impl Iterator<Item = (usize, &'static Spec)> {
    let rows = (first_bucket(name)..).map_while(|bucket| INDEX[bucket % BUCKETS]);
    rows.map(usize::from).map(|row| (row, &TABLE[row].spec))
}

/// The row of the command that a client or a script sends under this name, in any case.
pub(crate) fn find(name: &[u8]) -> Option<usize> {
    let is_named = |spec: &Spec| {
        name.len() == spec.name.len()
            && name
                .iter()
                .zip(spec.name.bytes())
                .all(|(a, b)| *a == b || a.eq_ignore_ascii_case(&b))
    };
    let is_sent = |spec: &Spec| !matches!(spec.section, Section::Log);
    candidates(name).find(|(_, spec)| is_named(spec) && is_sent(spec)).map(|(row, _)| row)
}

/// The row of the call that the log holds under this name.
fn find_call(name: &[u8]) -> Option<usize> {
    let mut calls = candidates(name).filter(|(_, it)| it.is_call && !it.has(Flag::IsLocalRead));
    calls.find(|(_, spec)| spec.name.as_bytes() == name).map(|it| it.0)
}

/// Like [`parse`], for a client's subcommand that has [`Flag::IsLocalRead`].
///
/// A transaction may still carry the call into the log. The log holds only its name, so every
/// release decodes it as the command's ordinary row, and fails with the same syntax error.
pub(crate) fn parse_local_read(name: &str, limits: ParseLimits, words: &[Bytes]) -> Parsed {
    let mut rows = candidates(name.as_bytes());
    let found = rows.find(|(_, spec)| spec.name == name && spec.has(Flag::IsLocalRead));
    parse(found.expect("the command has a row for local reads").0, limits, words)
}

/// Turns the arguments of the command in `row` into an action. Their number fits its arity.
pub(crate) fn parse(row: usize, limits: ParseLimits, words: &[Bytes]) -> Parsed {
    let CommandRow { spec, run } = TABLE[row];
    match run {
        Run::ParseRead(parse) | Run::ParseWrite(parse) => {
            parse(limits, Arguments::new(spec, words))
        }
        // A call checks its syntax when it is executed.
        _ => {
            for (at, word) in words.iter().enumerate() {
                if limits.cluster_version < since::LARGE_PAYLOADS || !spec.is_payload(at) {
                    limits.check_value(word)?;
                }
            }
            call(row, limits, words.to_vec())
        }
    }
}

/// Turns the command that is being parsed into its call in [`Section::Log`], with `words` as the
/// arguments.
pub(crate) fn form(limits: ParseLimits, arguments: Arguments<'_>, words: Vec<Bytes>) -> Parsed {
    let row = find_call(arguments.command().as_bytes());
    let row = row.filter(|row| TABLE[*row].spec.arity.allows(words.len()));
    call(row.expect("the command has such a form"), limits, words)
}

fn call(row: usize, limits: ParseLimits, arguments: Vec<Bytes>) -> Parsed {
    let call = Call { row, arguments, value_bytes_max: limits.value_bytes as u64 };
    call.keys().try_for_each(|(key, _)| limits.check_key(key))?;
    Ok(Action::Call(call))
}

impl Call {
    /// The call with this name, in upper case, unless there is none or the number of arguments is
    /// wrong. `value_bytes_max` limits the length of a string that the call lengthens.
    pub fn new(name: &[u8], arguments: Vec<Bytes>, value_bytes_max: u64) -> Option<Call> {
        let row = find_call(name)?;
        TABLE[row].spec.arity.allows(arguments.len()).then_some(Call {
            row,
            arguments,
            value_bytes_max,
        })
    }

    /// The name of the command, in upper case.
    pub fn name(&self) -> &'static str {
        self.spec().name
    }

    /// The arguments after the name.
    pub fn arguments(&self) -> &[Bytes] {
        &self.arguments
    }

    /// Whether the command may modify the store.
    pub fn writes(&self) -> bool {
        self.spec().writes
    }

    pub(crate) fn spec(&self) -> &'static Spec {
        &TABLE[self.row].spec
    }

    pub(super) fn run(&self) -> Run {
        TABLE[self.row].run
    }

    pub(in crate::kv) fn spec_named(name: &[u8]) -> Option<&'static Spec> {
        find_call(name).map(|row| &TABLE[row].spec)
    }

    /// The keys among the arguments, each with the access that the call needs.
    pub(crate) fn keys(&self) -> impl Iterator<Item = (&Bytes, KeyAccess)> {
        self.spec().keys.listed().iter().flat_map(|(positions, access)| {
            positions.among(&self.arguments).map(|at| (&self.arguments[at], *access))
        })
    }

    /// Whether the call returns only names of keys, and can skip those that its user cannot read.
    pub(crate) fn lists_keys(&self) -> bool {
        matches!(self.spec().keys, Keys::Filtered)
    }

    /// Whether the call may make its client wait.
    pub(crate) fn may_block(&self) -> bool {
        self.spec().is_in(AclCategory::Blocking)
    }

    pub(crate) fn subcommand_has(&self, flag: Flag) -> bool {
        let subcommand = self.arguments.first().and_then(|first| self.spec().subcommand(first));
        subcommand.is_some_and(|it| it.flags.contains(flag))
    }

    pub(crate) fn complexity(&self) -> Complexity {
        match self.subcommand_has(Flag::IsQuick) {
            true => Complexity::Arguments,
            false => self.spec().complexity(self.arguments.len()),
        }
    }

    /// Whether the call is refused while the store is full.
    pub(crate) fn may_grow(&self) -> bool {
        self.spec().may_grow_with(self.arguments.first().map_or(&[], |first| first))
    }

    /// See [`Action::drains`].
    pub(crate) fn drains(&self) -> bool {
        let has = |flag| self.spec().has(flag);
        has(Flag::MovesData)
            || has(Flag::AddsOnlyDeadlines)
            || has(Flag::EditsSubscriptions) && *self.arguments[2] == *b"ADD"
            || self.omits_destination()
    }

    /// Whether the command could store its result, and this call only returns it.
    pub(in crate::kv) fn omits_destination(&self) -> bool {
        self.spec().has(Flag::MayStore) && self.keys().count() == 1
    }

    /// Whether the outcome may depend on keys that are not among the arguments.
    pub(in crate::kv) fn reads_unnamed_keys(&self) -> bool {
        self.spec().keys.listed().is_empty() && !self.inspects() || self.has_key_pattern()
    }

    /// Whether the call reads a table that all databases share.
    pub(in crate::kv) fn inspects(&self) -> bool {
        matches!(self.run(), Run::Inspect(_))
    }

    /// Whether the call reads the values of keys that it finds by a pattern.
    pub(crate) fn has_key_pattern(&self) -> bool {
        self.spec().has(Flag::Sorts) && sort::has_key_pattern(&self.arguments)
    }
}

impl Serialize for Call {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        (self.name(), &self.arguments, self.value_bytes_max).serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Call {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Call, D::Error> {
        let (name, arguments, value_bytes_max): (&[u8], _, _) =
            Deserialize::deserialize(deserializer)?;
        Call::new(name, arguments, value_bytes_max).ok_or_else(|| Error::custom("unknown call"))
    }
}
