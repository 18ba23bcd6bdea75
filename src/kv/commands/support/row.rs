//! A row of the command table: all that the server knows about a command, and its function.
//!
//! The commands on data have their rows in [`crate::kv::commands`]. Those about a connection or
//! a server have theirs in `protocol::commands`, which the state machine cannot depend on.

use std::iter::StepBy;
use std::ops::Range;

use super::{
    Arguments, Budget, Executed, Flag, FlagSet, ParseLimits, Parsed, Reader, Secrets, Writer, is,
};
use crate::kv::access::{AclCategory, KeyAccess};
use crate::kv::arity::Arity;
use crate::kv::bytes::{Bytes, parse_integer};
use crate::kv::cluster::ClusterVersion;
use crate::kv::database::Database;
use crate::kv::reply::InvalidRequest;
use crate::kv::request::Complexity;
use crate::kv::store::Databases;

/// One command. Write it with [`commands`].
pub(crate) struct CommandRow<F = Run> {
    pub(crate) spec: Spec,
    pub(crate) run: F,
}

/// The description of a command.
pub struct Spec {
    /// In upper case.
    pub name: &'static str,
    /// As HELP shows it: upper-case words are literal, `[]` marks optional parts.
    pub usage: &'static str,
    pub(crate) arity: Arity,
    /// The same as in Redis.
    pub(crate) categories: &'static [AclCategory],
    pub(crate) keys: Keys,
    /// The cluster version that added the command.
    pub(crate) since: ClusterVersion,
    pub section: Section,
    pub(crate) summary: &'static str,
    /// The lines that `HELP command` adds to the summary.
    pub(crate) help: &'static [&'static str],
    /// If there are any, a client's first argument must be one of them.
    pub(crate) subcommands: &'static [Subcommand],
    /// What bounds the work of a call. A cheap call takes the fast paths. `Unbounded` is always
    /// safe.
    pub(crate) complexity: Complexity,
    /// The same if anything follows the key, such as the count of LPOP.
    pub(crate) complexity_with_count: Option<Complexity>,

    /// The log holds its name and arguments. This follows from the function of a command on data,
    /// as do the next two fields.
    pub(crate) is_call: bool,
    /// Some form of it modifies the store.
    pub writes: bool,
    /// It is a call that is refused while the store is full.
    pub(crate) may_grow: bool,

    pub(crate) flags: FlagSet,
    pub(crate) secrets: Secrets,
    /// Replaces the usual error for a first argument that is no subcommand.
    pub(crate) unknown_subcommand: Option<UnknownSubcommand>,
}

type UnknownSubcommand = fn(&Spec, word: &[u8], has_users: bool) -> InvalidRequest;

/// A subcommand, which has rights of its own.
pub(crate) struct Subcommand {
    /// In upper case.
    pub name: &'static str,
    /// The command's name followed by its own, as in `CONFIG GET`.
    pub(crate) full_name: &'static str,
    /// Counts the arguments after the subcommand. `at_least(0)` leaves the check to the function.
    pub(crate) arity: Arity,
    pub(crate) categories: &'static [AclCategory],
    /// Its key, if it has one. The subcommand itself is at position 0.
    pub(crate) keys: Option<Keys>,
    pub(crate) flags: FlagSet,
}

/// The function of a command on data.
#[derive(Clone, Copy)]
pub(crate) enum Run {
    /// It only reads, and is parsed into a `Query` before it is submitted.
    ParseRead(fn(ParseLimits, Arguments<'_>) -> Parsed),
    /// It may write, and is parsed before it is proposed, because the log holds the commands of
    /// cluster version 1 as a `Command`. The remaining kinds are calls.
    ParseWrite(fn(ParseLimits, Arguments<'_>) -> Parsed),
    Read(fn(Reader<'_>, Arguments<'_>) -> Executed),
    /// It may need more memory, and is refused while the store is full unless the call drains it.
    Grow(fn(&mut Writer<'_, '_>, Arguments<'_>) -> Executed),
    /// It only removes data. If it may add anything, it needs the flag `MovesData`.
    Shrink(fn(&mut Writer<'_, '_>, Arguments<'_>) -> Executed),
    /// It reads a table that all databases share.
    #[allow(private_interfaces)] // only the state machine calls it
    Inspect(fn(&Databases, Database, &Budget, Arguments<'_>) -> Executed),
}

/// The section of HELP that lists a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Section {
    Data,
    Transactions,
    Expiry,
    Scan,
    Server,
    Connection,
    Hash,
    List,
    Set,
    SortedSet,
    Bitmap,
    HyperLogLog,
    Geo,
    Stream,
    /// HELP does not list it, because only the log has this call. A server proposes it by itself,
    /// or for options of a parsed command that `Command` cannot express. The call then has the
    /// command's name, and its options in the order of its usage.
    Log,
}

/// The access that a command needs to keys.
#[derive(Clone, Copy)]
pub(crate) enum Keys {
    /// Each of its keys, with the access. An option that reads the old value adds `Read`. A call
    /// that lists no key needs all, so that a forgotten case is denied.
    Listed(&'static [(Positions, KeyAccess)]),
    /// It needs no key.
    Keyless,
    /// It needs no key, but its first argument must be one of the user's channels.
    Channel,
    /// Read access to every possible key in its range.
    Range,
    /// It skips the keys that the user cannot read. In a transaction it is like `Range`.
    Filtered,
    /// This access to every possible key.
    All(KeyAccess),
    /// `ReadAndWrite` to its keys. As in Redis, it also needs the right to the command that the
    /// script writes with, or `-@write` would not make a user read-only.
    Script,
    /// Whatever the commands that it wraps need.
    Inner,
}

/// Where keys are among the arguments after the name, counted from 0.
#[derive(Clone, Copy)]
pub(crate) enum Positions {
    At(usize),
    /// From here to the end.
    From(usize),
    /// From here to the last but one.
    AllButLast(usize),
    /// From here to the end, each key followed by its value.
    EveryOther(usize),
    /// The argument here says how many keys follow it.
    Counted(usize),
    /// The argument here says how many keys follow it, each followed by its value.
    CountedPairs(usize),
    /// It depends on the options.
    Found(fn(&[Bytes]) -> Range<usize>),
}

impl CommandRow {
    /// Completes the description with what the kind of function implies.
    pub(crate) const fn on_data(spec: Spec, run: Run) -> CommandRow {
        let writes = matches!(run, Run::ParseWrite(_) | Run::Grow(_) | Run::Shrink(_));
        let is_call = !matches!(run, Run::ParseRead(_) | Run::ParseWrite(_));
        let may_grow = matches!(run, Run::Grow(_));
        CommandRow { spec: Spec { is_call, writes, may_grow, ..spec }, run }
    }
}

impl<F> CommandRow<F> {
    /// The number of rows in these tables.
    pub(crate) const fn count(tables: &[&[CommandRow<F>]]) -> usize {
        match tables {
            [] => 0,
            [first, rest @ ..] => first.len() + CommandRow::count(rest),
        }
    }

    /// The `N` rows of these tables, in order.
    pub(crate) const fn concat<'a, const N: usize>(
        tables: &[&'a [CommandRow<F>]],
    ) -> [&'a CommandRow<F>; N] {
        let mut rows = [&tables[0][0]; N];
        let mut at = 0;
        let mut table = 0;
        let mut row = 0;
        while at < N {
            rows[at] = &tables[table][row];
            at += 1;
            row += 1;
            if row == tables[table].len() {
                table += 1;
                row = 0;
            }
        }
        rows
    }
}

impl Spec {
    /// The values of the fields that a row leaves out.
    pub(crate) const DEFAULT: Spec = Spec {
        name: "",
        usage: "",
        arity: Arity::exactly(0),
        categories: &[],
        keys: Keys::Listed(&[]),
        since: ClusterVersion::V1,
        section: Section::Log,
        summary: "",
        help: &[],
        subcommands: &[],
        complexity: Complexity::Unbounded,
        complexity_with_count: None,
        is_call: false,
        writes: false,
        may_grow: false,
        flags: FlagSet::of(&[]),
        secrets: Secrets::None,
        unknown_subcommand: None,
    };

    pub(crate) fn has(&self, flag: Flag) -> bool {
        self.flags.contains(flag)
    }

    pub(crate) fn is_in(&self, category: AclCategory) -> bool {
        self.categories.contains(&category)
    }

    /// Whether it executes the write that follows its own two arguments, as ONCE does.
    pub(crate) fn wraps_write(&self) -> bool {
        self.writes && matches!(self.keys, Keys::Inner)
    }

    /// Whether the argument at this position after the name is a payload of DUMP.
    pub(crate) fn is_payload(&self, position: usize) -> bool {
        position == 2 && self.has(Flag::DecodesPayload)
    }

    /// The subcommand with this name, in any case.
    pub(crate) fn subcommand(&self, name: &[u8]) -> Option<&'static Subcommand> {
        self.subcommands.iter().find(|it| is(name, it.name))
    }

    /// Like `subcommand`, for code that may run while an entry is applied.
    pub(crate) fn logged_subcommand(&self, name: &[u8]) -> Option<&'static Subcommand> {
        self.subcommand(name).filter(|it| !it.flags.contains(Flag::IsLocalRead))
    }

    /// The complexity of a call with this many arguments after its name.
    pub(crate) fn complexity(&self, arguments: usize) -> Complexity {
        self.complexity_with_count.filter(|_| arguments != 1).unwrap_or(self.complexity)
    }

    /// Like `may_grow`, for a call with this first argument, which may name a subcommand.
    pub(crate) fn may_grow_with(&self, first: &[u8]) -> bool {
        let grows = |it: &Subcommand| it.flags.contains(Flag::MayGrow);
        self.may_grow && (self.subcommands.is_empty() || self.subcommand(first).is_some_and(grows))
    }
}

impl Subcommand {
    /// Fails unless it takes this many arguments after its name.
    pub(crate) fn check_arity(&self, got: usize) -> Result<(), InvalidRequest> {
        self.arity.check(self.full_name, got)
    }
}

impl Keys {
    /// The keys whose positions are known.
    pub(crate) fn listed(self) -> &'static [(Positions, KeyAccess)] {
        if let Keys::Listed(listed) = self { listed } else { &[] }
    }
}

impl Positions {
    /// Valid positions in `arguments`. There are none if a count is invalid, because the command
    /// fails.
    pub(crate) fn among(self, arguments: &[Bytes]) -> StepBy<Range<usize>> {
        let count_at = |at: usize| {
            let count = arguments.get(at).and_then(|count| parse_integer(count));
            count.and_then(|count| usize::try_from(count).ok()).unwrap_or(0)
        };
        let (start, count) = match self {
            Positions::At(at) => (at, 1),
            Positions::From(at) => (at, arguments.len().saturating_sub(at)),
            Positions::AllButLast(at) => (at, arguments.len().saturating_sub(at + 1)),
            Positions::EveryOther(at) if arguments.len() % 2 == at % 2 => {
                return (at..arguments.len()).step_by(2);
            }
            Positions::EveryOther(at) => (at, 0),
            Positions::Counted(at) => (at + 1, count_at(at)),
            Positions::CountedPairs(at) => (at + 1, count_at(at).saturating_mul(2)),
            Positions::Found(find) => return find(arguments).step_by(1),
        };
        let end = start.saturating_add(count);
        let step = if matches!(self, Positions::CountedPairs(_)) { 2 } else { 1 };
        if end <= arguments.len() { start..end } else { 0..0 }.step_by(step)
    }
}

/// A table of commands. `since V1 in Data;` gives the cluster version and the [`Section`] of the
/// rows that follow it. A row has three lines:
///
/// 1. name, usage, [`Arity`], and the function with its kind: a [`Run`], or `Server`;
/// 2. the ACL categories; the [`Positions`] of its keys with their [`KeyAccess`], or another
///    variant of [`Keys`]; optionally its [`Complexity`], and [`Flag`]s such as `+ Pops`;
/// 3. a summary.
///
/// In `Element or Linear`, the second applies if anything follows the key. A line for each
/// [`Subcommand`] may follow the summary, and then other fields of [`Spec`], such as `help: LINES`.
macro_rules! commands {
    ($(since $since:ident in $section:ident; $(
        $name:literal $usage:literal, $arity:ident($($count:literal),+), $kind:ident($run:expr),
        [$($category:ident)+] [$($keys:tt)*]
        $($complexity:ident $(or $with_count:ident)?)? $(+ $flag:ident)*,
        $summary:literal
        $(, $part:literal $part_arity:ident($($part_count:literal),+) [$($part_category:ident)+]
            $([$($part_keys:tt)+])? $(+ $part_flag:ident)*)*
        $(, $field:ident: $value:expr)*;
    )+)+) => {{
        #[allow(unused_imports)] // most tables need only some
        use $crate::kv::{access as a, cluster::ClusterVersion, commands as t, request::Complexity};
        &[$($(commands!(@row $kind, $run, t::Spec {
            name: $name,
            usage: $usage,
            arity: $crate::kv::arity::Arity::$arity($($count),+),
            categories: &[$(a::AclCategory::$category),+],
            keys: commands!(@keys $($keys)*),
            since: ClusterVersion::$since,
            section: t::Section::$section,
            summary: $summary,
            subcommands: &[$(t::Subcommand {
                name: $part,
                full_name: concat!($name, " ", $part),
                arity: $crate::kv::arity::Arity::$part_arity($($part_count),+),
                categories: &[$(a::AclCategory::$part_category),+],
                keys: commands!(@part_keys $($($part_keys)+)?),
                flags: t::FlagSet::of(&[$(t::Flag::$part_flag),*]),
            }),*],
            $($field: $value,)*
            $(
                complexity: Complexity::$complexity,
                $(complexity_with_count: Some(Complexity::$with_count),)?
            )?
            flags: t::FlagSet::of(&[$(t::Flag::$flag),*]),
            ..t::Spec::DEFAULT
        }),)+)+]
    }};
    (@row Server, $run:expr, $spec:expr) => { t::CommandRow { spec: $spec, run: Server($run) } };
    (@row $kind:ident, $run:expr, $spec:expr) => {
        t::CommandRow::on_data($spec, t::Run::$kind($run))
    };
    (@keys $keys:ident) => { t::Keys::$keys };
    (@keys All($access:ident)) => { t::Keys::All(a::KeyAccess::$access) };
    (@keys $($positions:ident($at:expr): $access:ident),*) => {
        t::Keys::Listed(&[$((t::Positions::$positions($at), a::KeyAccess::$access)),*])
    };
    (@part_keys) => { None };
    (@part_keys $($keys:tt)+) => { Some(commands!(@keys $($keys)+)) };
}

pub(crate) use commands;
