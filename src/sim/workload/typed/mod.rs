//! Typed statements: collections, streams, scripts and channels, in several databases.
//!
//! They need cluster version 6. They take the place of some stateful requests, so they too are sent
//! in transactions, with WATCH, under ONCE and as stale reads. Every run has all of them, and its
//! [`Emphasis`] decides how many.
//!
//! Each type has two keys in each database. Now and then a statement names a key of another type,
//! or a string of the stateful requests, which leads to WRONGTYPE.

mod blocking;
mod calls;

mod scripts;
mod streams;

pub(crate) use blocking::{BlockingPop, client_of, wait_of};
pub(crate) use scripts::Script;
pub(crate) use streams::GROUPS;

use std::collections::VecDeque;

use super::history::parse_call;
use super::stateful::string_key;
use crate::kv::bytes::Bytes;
use crate::kv::database::Database;
use crate::kv::request::{
    Action, Command, Condition, Deadline, DeadlineFormat, ExpireCondition, Query, Statement,
};
use crate::sim::base::{Feature, PerTenThousand, Random, stream};

/// The probability of what a run does not emphasize: another type, a script, a PUBLISH.
const RARELY: PerTenThousand = 400;

/// The probability that a statement names a key that is meant for another type.
const OTHER_TYPE: PerTenThousand = 500;

/// In a run with large collections, the share of the writes that make one large at once.
const OUTGROWS: PerTenThousand = 1_200;

/// The least share of scripts among the writes of a run that turns them up high.
const MANY_SCRIPTS: PerTenThousand = 2_000;

const DATABASES: [i64; 3] = [9, 0, 15];

#[derive(Clone, Copy, Debug)]
enum Type {
    Hash,
    List,
    Set,
    SortedSet,
    Stream,
}

const COLLECTIONS: [Type; 4] = [Type::Hash, Type::List, Type::Set, Type::SortedSet];
const TYPES: [Type; 5] = [Type::Hash, Type::List, Type::Set, Type::SortedSet, Type::Stream];

/// The types that a run about job queues uses most.
const POPPED: [&[Type]; 2] = [&[Type::List], &[Type::List, Type::SortedSet]];
const WITH_STREAMS: [&[Type]; 2] = [&[Type::Stream], &[Type::List, Type::SortedSet, Type::Stream]];

/// What most of a run's requests are about. Bugs in a feature show only where it is used a lot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Emphasis {
    /// Few keys that hold strings, which gives the linearizability checker the most conflicts.
    Strings,
    Collections,
    /// Streams and blocking pops.
    Jobs,
}

/// The parameters of a run's typed statements.
#[derive(Clone, Debug)]
pub(crate) struct TypedProfile {
    pub(crate) emphasis: Emphasis,
    /// The share of typed requests among all.
    pub(super) share: PerTenThousand,
    /// Whether database 0 may be flushed or swapped. Such a run has no plain requests, because a
    /// register cannot model that.
    pub(super) flushes_first: bool,
    /// How many of [`DATABASES`] are used.
    databases: usize,
    /// The types that are used most. With only one, its collections see more commands.
    types: &'static [Type],
    /// The probability that a command adds or removes many elements, or has a long one. Either
    /// takes a collection out of its packed form.
    large: PerTenThousand,
    /// The share of scripts among the writes, and that of PUBLISH.
    scripts: PerTenThousand,
    channels: PerTenThousand,
    /// The probability of the usual choice of a database, a key, a group or a kind of write.
    /// Without it, a group would rarely last until a claim, and waiters would rarely compete.
    focus: PerTenThousand,
    /// The ids of stream entries in the latest replies, which clients acknowledge or delete.
    recent_ids: VecDeque<String>,
}

impl TypedProfile {
    pub(crate) fn draw(seed: u64) -> TypedProfile {
        let mut random = Random::stream(seed, stream::TYPES);
        let is_high = |feature: Feature| feature.is_high(seed);
        let has_pops = is_high(Feature::BlockingPops) || is_high(Feature::Redelivery);
        let (emphasis, types) = match is_high(Feature::Streams) {
            true if has_pops => (Emphasis::Jobs, WITH_STREAMS[1]),
            true => (Emphasis::Jobs, random.pick(&WITH_STREAMS)),
            false if has_pops => (Emphasis::Jobs, random.pick(&POPPED)),
            false if is_high(Feature::Collections) => {
                let one = COLLECTIONS.get(random.position(8));
                (Emphasis::Collections, one.map_or(&COLLECTIONS[..], std::slice::from_ref))
            }
            false => (Emphasis::Strings, &TYPES[..]),
        };
        let is_typed = emphasis != Emphasis::Strings;
        let share =
            if is_high(Feature::Scripts) || is_high(Feature::Channels) { 3_000 } else { 1_000 };
        let rarely = if is_typed { RARELY } else { 1_500 };
        TypedProfile {
            emphasis,
            share: if is_typed { random.pick(&[5_000, 9_000]) } else { share },
            flushes_first: is_typed && random.chance(4_000),
            databases: random.pick(&[1, 2, 2, 3]),
            types,
            large: Feature::Collections.choose(seed, random.pick(&[300, 1_500]), 0),
            scripts: Feature::Scripts.choose(seed, random.pick(&[MANY_SCRIPTS, 5_000]), rarely),
            channels: Feature::Channels.choose(seed, 2_500, rarely),
            focus: if emphasis == Emphasis::Jobs { random.pick(&[4_000, 8_000, 8_000]) } else { 0 },
            recent_ids: VecDeque::new(),
        }
    }

    /// A statement that only reads.
    pub(super) fn read(&self, random: &mut Random) -> Statement {
        let key = self.any_key(random);
        let query = match random.below(24) {
            0 => Query::Type { key },
            1 => Query::Exists { keys: vec![key] },
            2 => Query::TimeToLive { key, format: DeadlineFormat::Milliseconds },
            3 => Query::Count,
            4 => Query::Get { key },
            5 | 6 => {
                let line = format!("OBJECT ENCODING {}", text(&key));
                return self.statement(random, Action::Call(parse_call(&line)));
            }
            _ => {
                let line = self.reading_call(random);
                return self.statement(random, Action::Call(parse_call(&line)));
            }
        };
        self.statement(random, Action::Query(query))
    }

    /// A write on its own. If it has a free argument, `op_id` makes it unique.
    pub(super) fn write_with_id(&self, random: &mut Random, op_id: usize) -> Statement {
        if random.chance(self.scripts) {
            let action = self.script_call(random);
            return self.statement(random, action);
        }
        if self.large > 0 && random.chance(OUTGROWS) {
            let call = parse_call(&self.outgrowing_call(random));
            return self.statement(random, Action::Call(call));
        }
        if random.chance(self.channels) {
            let call = parse_call(&format!("PUBLISH {} {op_id}", random.pick(&["jobs", "news"])));
            return self.statement(random, Action::Call(call));
        }
        if random.chance(self.focus) {
            let call = parse_call(&self.writing_call(random, op_id));
            return self.statement(random, Action::Call(call));
        }
        let key = self.any_key(random);
        let id = Bytes::from(format!("{op_id}."));
        let command = match random.below(60) {
            0 => Command::Delete { keys: vec![key, id] },
            1 => Command::set(key, id, Condition::IfPresent),
            _ => return self.writing_statement(random, op_id),
        };
        self.statement(random, Action::Command(command))
    }

    /// A write that needs no SELECT. If that were rejected, the write would reach another database.
    pub(super) fn write_in_first(&self, random: &mut Random, op_id: usize) -> Statement {
        Statement::in_first(match self.scripts >= MANY_SCRIPTS && random.chance(self.scripts) {
            true => self.script_call(random),
            false => Action::Call(parse_call(&self.writing_call(random, op_id))),
        })
    }

    /// Any write, for use inside a transaction or ONCE.
    pub(super) fn write(&self, random: &mut Random, op_id: usize) -> Statement {
        if random.chance(self.scripts / 5) {
            let action = scripts::script_command(random);
            return self.statement(random, action);
        }
        if random.chance(self.focus) {
            return self.write_with_id(random, op_id);
        }
        let kind = self.any_type(random);
        let key = self.key(random, kind);
        let new_key = self.key(random, kind);
        let command = match random.below(30) {
            0..3 => {
                let deadline = Deadline::In(random.pick(&[0, 10, 50, 200, 1_000, 5_000]));
                Command::Expire { key, deadline, condition: ExpireCondition::Always }
            }
            3 => Command::Persist { key },
            4 => Command::Rename { key, new_key, if_absent: random.chance(3_000) },
            5 if key != new_key => Command::Copy { key, new_key, replace: random.chance(7_000) },
            _ => return self.write_with_id(random, op_id),
        };
        self.statement(random, Action::Command(command))
    }

    /// WATCH of one or two keys.
    pub(super) fn watch(&self, random: &mut Random) -> Statement {
        let keys = (0..=random.below(2)).map(|_| self.any_key(random)).collect();
        self.statement(random, Action::Query(Query::Watch { keys }))
    }

    /// A call on a collection, or one that involves a whole database or two.
    fn writing_statement(&self, random: &mut Random, op_id: usize) -> Statement {
        let database = self.database(random);
        let other = self.database(random);
        let key = text(&self.any_key(random));
        let target = other.number();
        let may_clear = |database| self.flushes_first || database != Database::FIRST;
        let line = match random.below(80) {
            0 if may_clear(database) => "FLUSHDB".to_owned(),
            1..5 if other != database => format!("MOVE {key} {target}"),
            5 | 6 if other != database => format!("COPY {key} {key} DB {target}"),
            7 | 8 if other != database => format!("COPY {key} {key} DB {target} REPLACE"),
            9 if other != database && may_clear(other) && may_clear(database) => {
                format!("SWAPDB {} {target}", database.number())
            }
            10 if self.flushes_first && random.chance(5_000) => "FLUSHALL".to_owned(),
            _ => self.writing_call(random, op_id),
        };
        Statement { database, action: Action::Call(parse_call(&line)) }
    }

    fn statement(&self, random: &mut Random, action: Action) -> Statement {
        Statement { database: self.database(random), action }
    }

    fn database(&self, random: &mut Random) -> Database {
        let number = self.choose(random, &DATABASES[..self.databases]);
        Database::new(number).expect("it is below the limit")
    }

    /// The first of the `choices` is the usual one.
    fn choose<T: Copy>(&self, random: &mut Random, choices: &[T]) -> T {
        if random.chance(self.focus) { choices[0] } else { random.pick(choices) }
    }

    fn any_type(&self, random: &mut Random) -> Type {
        let types = if random.chance(RARELY) { &TYPES } else { self.types };
        random.pick(types)
    }

    fn any_key(&self, random: &mut Random) -> Bytes {
        let kind = self.any_type(random);
        self.key(random, kind)
    }

    /// Like all stateful keys, these start with `t`.
    fn key(&self, random: &mut Random, kind: Type) -> Bytes {
        let kind = match random.chance(OTHER_TYPE) && !random.chance(self.focus) {
            true if random.chance(5_000) => return string_key(random),
            true => random.pick(&COLLECTIONS),
            false => kind,
        };
        let name = ["hash", "list", "set", "zset", "stream"][kind as usize];
        format!("t:{name}{}", self.choose(random, &[0, 1])).into()
    }
}

fn text(key: &Bytes) -> String {
    key.escape_ascii().to_string()
}
