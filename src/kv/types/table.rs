//! The table of all calls, and their execution.

use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::support::{Arguments, Budget, Random, Reader, Run, Spec, Writer};
use super::{
    NameIndex, bits, blocking, channels, hash, keys, list, set, settings, sort, sorted_set, stream,
    string,
};
use crate::kv::command::{Bytes, Call, Database, KeyAccess, KeySubset};
use crate::kv::reply::Reply;
use crate::kv::store::{Databases, EntryContext, Store};

/// The commands that are always calls.
const COMMANDS: &[&[Spec]] = &[
    hash::COMMANDS,
    list::COMMANDS,
    set::COMMANDS,
    sorted_set::COMMANDS,
    string::COMMANDS,
    bits::COMMANDS,
    keys::COMMANDS,
    sort::COMMANDS,
    channels::COMMANDS,
    blocking::COMMANDS,
    stream::COMMANDS,
];

/// Commands that the protocol parses, and turns into a call only in the forms that
/// `Command` and `Query` lack.
const FORMS: &[&[Spec]] =
    &[string::FORMS, keys::FORMS, settings::FORMS, channels::FORMS, stream::FORMS];

/// How many rows at the start of [`TABLE`] the protocol lists as commands.
pub(crate) const LISTED: usize = count(COMMANDS);

/// Every call.
pub(crate) const TABLE: &[&Spec] = &{
    let mut table = [&hash::COMMANDS[0]; LISTED + count(FORMS)];
    let (commands, forms) = table.split_at_mut(LISTED);
    fill(commands, COMMANDS);
    fill(forms, FORMS);
    table
};

static INDEX: NameIndex = {
    let (mut index, mut row) = (NameIndex::EMPTY, 0);
    while row < TABLE.len() {
        index.insert(TABLE[row].name, row);
        row += 1;
    }
    index
};

const fn count(files: &[&[Spec]]) -> usize {
    match files {
        [] => 0,
        [first, rest @ ..] => first.len() + count(rest),
    }
}

const fn fill(table: &mut [&'static Spec], files: &[&'static [Spec]]) {
    let [first, rest @ ..] = files else { return };
    let mut row = 0;
    while row < first.len() {
        table[row] = &first[row];
        row += 1;
    }
    fill(table.split_at_mut(row).1, rest);
}

fn row_named(name: &[u8]) -> Option<usize> {
    INDEX.candidates(name).find(|row| TABLE[*row].name.as_bytes() == name)
}

impl Spec {
    /// Like `may_grow`, for a call with this first argument, which may name a subcommand.
    pub(crate) fn may_grow_with(&self, first: &[u8]) -> bool {
        self.may_grow() && (self.name != "XGROUP" || stream::xgroup_may_grow(first))
    }
}

impl Call {
    /// The call with this name, in upper case, unless there is none or the number of arguments is
    /// wrong. `value_bytes_max` limits the length of a string that the call lengthens.
    pub fn new(name: &[u8], arguments: Vec<Bytes>, value_bytes_max: u64) -> Option<Call> {
        let row = row_named(name)?;
        TABLE[row].arity.allows(arguments.len()).then_some(Call { row, arguments, value_bytes_max })
    }

    /// The name of the command, in upper case.
    pub fn name(&self) -> &'static str {
        self.spec().name
    }

    /// The arguments after the name.
    pub fn arguments(&self) -> &[Bytes] {
        &self.arguments
    }

    /// The limit that [`Call::new`] was given.
    pub(crate) fn value_bytes_max(&self) -> u64 {
        self.value_bytes_max
    }

    /// Whether the command may modify the store.
    pub fn writes(&self) -> bool {
        self.spec().writes()
    }

    pub(crate) fn spec(&self) -> &'static Spec {
        TABLE[self.row]
    }

    pub(in crate::kv) fn spec_named(name: &[u8]) -> Option<&'static Spec> {
        row_named(name).map(|row| TABLE[row])
    }

    /// The keys among the arguments, each with the access that the call needs.
    pub(crate) fn keys(&self) -> impl Iterator<Item = (&Bytes, KeyAccess)> {
        self.spec().keys.iter().flat_map(|(positions, access)| {
            self.arguments[positions.among(&self.arguments)].iter().map(|key| (key, *access))
        })
    }

    /// Whether the call is refused while the store is full.
    pub(crate) fn may_grow(&self) -> bool {
        self.spec().may_grow_with(self.arguments.first().map_or(&[], |first| first))
    }

    /// Whether the outcome may depend on keys that are not among the arguments.
    pub(in crate::kv) fn reads_unnamed_keys(&self) -> bool {
        self.spec().keys.is_empty() && !self.inspects() || self.has_key_pattern()
    }

    /// Whether the call reads a table that all databases share, and no key.
    pub(in crate::kv) fn inspects(&self) -> bool {
        matches!(self.spec().run, Run::Inspect(_))
    }

    /// Whether the call reads the values of keys that it finds by a pattern.
    pub(crate) fn has_key_pattern(&self) -> bool {
        self.name().starts_with("SORT") && sort::has_key_pattern(&self.arguments)
    }

    /// Executes the call as part of `entry`.
    pub(in crate::kv) fn execute(
        &self,
        databases: &mut Databases,
        database: Database,
        entry: &mut EntryContext<'_>,
        budget: &Budget,
        random: &Random,
    ) -> Reply {
        let (Run::Grow(run) | Run::Shrink(run)) = self.spec().run else {
            return self.read(databases, database, budget, random);
        };
        let value_bytes_max = usize::try_from(self.value_bytes_max).unwrap_or(usize::MAX);
        let mut writer = Writer { databases, database, entry, budget, random, value_bytes_max };
        run(&mut writer, Arguments::new(self)).unwrap_or_else(Reply::from)
    }

    /// Evaluates a call that does not write.
    pub(in crate::kv) fn read(
        &self,
        databases: &Databases,
        database: Database,
        budget: &Budget,
        random: &Random,
    ) -> Reply {
        let Run::Inspect(run) = self.spec().run else {
            return self.evaluate(databases.get(database), None, budget, random);
        };
        run(databases, budget, Arguments::new(self)).unwrap_or_else(Reply::from)
    }

    /// Evaluates a call that only reads keys. A call that lists keys lists only those in `subset`.
    pub(in crate::kv) fn evaluate(
        &self,
        store: &Store,
        subset: Option<&KeySubset<'_>>,
        budget: &Budget,
        random: &Random,
    ) -> Reply {
        self.evaluate_at(store.clock_ms(), store, subset, budget, random)
    }

    /// Like `evaluate`, at a log time that may be ahead of the store's.
    pub(in crate::kv) fn evaluate_at(
        &self,
        now_ms: u64,
        store: &Store,
        subset: Option<&KeySubset<'_>>,
        budget: &Budget,
        random: &Random,
    ) -> Reply {
        let Run::Read(run) = self.spec().run else {
            return Reply::error("ERR a write must go through the log");
        };
        run(Reader { store, subset, budget, random, now_ms }, Arguments::new(self))
            .unwrap_or_else(Reply::from)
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
