//! Typed statements: hashes, lists, sets and sorted sets, in several databases.
//!
//! One run in four has them, at cluster version 5. They take the place of some stateful requests,
//! so they too are sent in transactions, with WATCH, under ONCE and as stale reads.
//!
//! One run in five has *job queues*, at cluster version 6: its typed statements include streams,
//! scripts and channels. Until a server has applied that version, its clients send only those of
//! version 5.
//!
//! Each type has two keys in each database. Now and then a statement names a key of another type,
//! or a string of the stateful requests, which leads to WRONGTYPE.

mod blocking;
mod calls;
mod channels;
mod scripts;
mod streams;

pub(crate) use blocking::BlockingPop;
pub(crate) use scripts::Script;
pub(crate) use streams::GROUPS;

use std::collections::VecDeque;

use super::history::call_with_id;
use super::stateful::string_key;
use crate::kv::command::{
    Action, Bytes, Command, Condition, Database, Deadline, DeadlineFormat, ExpireCondition, Query,
    Statement,
};
use crate::sim::base::{PerTenThousand, Random, stream};

const RUNS_WITH_TYPES: PerTenThousand = 2_500;
const RUNS_WITH_JOBS: PerTenThousand = 2_000;

/// The probability that a statement names a key that is meant for another type.
const OTHER_TYPE: PerTenThousand = 500;

const DATABASES: [i64; 3] = [9, 0, 15];

#[derive(Clone, Copy, Debug)]
enum Type {
    Hash,
    List,
    Set,
    SortedSet,
    Stream,
}

/// The types of version 5.
const TYPES: [Type; 4] = [Type::Hash, Type::List, Type::Set, Type::SortedSet];

/// What a run with job queues may use.
const JOB_TYPES: [&[Type]; 4] = [
    &[Type::List],
    &[Type::Stream],
    &[Type::List, Type::SortedSet, Type::Stream],
    &[Type::Hash, Type::List, Type::Set, Type::SortedSet, Type::Stream, Type::Stream],
];

/// The parameters of a run's typed statements.
#[derive(Clone, Debug)]
pub(crate) struct TypedProfile {
    /// The share of typed requests among all.
    pub(super) share: PerTenThousand,
    /// Whether database 0 may be flushed or swapped. Such a run has no plain requests, because a
    /// register cannot model that.
    pub(super) flushes_first: bool,
    /// How many of [`DATABASES`] are used.
    databases: usize,
    /// The types that are used. With only one, its collections see more commands.
    types: &'static [Type],
    /// The probability that a command adds or removes many elements, or has a long one. Either
    /// takes a collection out of its packed form.
    large: PerTenThousand,
    /// The share of scripts among the writes, and that of the calls on channels.
    scripts: PerTenThousand,
    channels: PerTenThousand,
    /// The probability of the usual choice of a database, a key, a group or a kind of write.
    /// Without it, a group would rarely last until a claim, and waiters would rarely compete.
    focus: PerTenThousand,
    /// The ids of stream entries in the latest replies, which clients acknowledge or delete.
    recent_ids: VecDeque<String>,
}

impl TypedProfile {
    /// `None` if this seed has no typed statements.
    pub(crate) fn draw(seed: u64) -> Option<TypedProfile> {
        let mut random = Random::stream(seed, stream::TYPES);
        let has_types = random.chance(RUNS_WITH_TYPES) || has_jobs(seed).is_some();
        has_types.then(|| TypedProfile {
            share: random.pick(&[5_000, 9_000]),
            flushes_first: random.chance(4_000),
            databases: random.pick(&[1, 2, 2, 3]),
            types: TYPES.get(random.position(8)).map_or(&TYPES, std::slice::from_ref),
            large: random.pick(&[0, 300, 1_500]),
            scripts: 0,
            channels: 0,
            focus: 0,
            recent_ids: VecDeque::new(),
        })
    }

    /// The statements at cluster version 6. `None` if this seed has no job queues.
    pub(crate) fn draw_jobs(seed: u64) -> Option<TypedProfile> {
        let mut random = has_jobs(seed)?;
        Some(TypedProfile {
            types: random.pick(&JOB_TYPES),
            scripts: random.pick(&[500, 2_000, 5_000]),
            channels: random.pick(&[0, 2_000]),
            focus: random.pick(&[4_000, 8_000, 8_000]),
            large: random.pick(&[0, 0, 300]),
            ..TypedProfile::draw(seed)?
        })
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
                return self.statement(random, Action::Call(call_with_id(&line, 0)));
            }
            _ => {
                let line = self.reading_call(random);
                return self.statement(random, Action::Call(call_with_id(&line, 0)));
            }
        };
        self.statement(random, Action::Query(query))
    }

    /// A write that embeds `op_id`.
    pub(super) fn write_with_id(&self, random: &mut Random, op_id: usize) -> Statement {
        if random.chance(self.scripts) {
            let action = self.script_call(random, op_id);
            return self.statement(random, action);
        }
        if random.chance(self.channels) {
            let call = call_with_id(&channels::channel_call(random, op_id), op_id);
            return self.statement(random, Action::Call(call));
        }
        if random.chance(self.focus) {
            let call = call_with_id(&self.writing_call(random, op_id), op_id);
            return self.statement(random, Action::Call(call));
        }
        let (key, id) = (self.any_key(random), Bytes::from(format!("{op_id}.")));
        let command = match random.below(60) {
            0 => Command::Delete { keys: vec![key, id] },
            1 => Command::set(key, id, Condition::IfPresent),
            _ => return self.writing_statement(random, op_id),
        };
        self.statement(random, Action::Command(command))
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
        let kind = random.pick(self.types);
        let (key, new_key) = (self.key(random, kind), self.key(random, kind));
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
        let (database, other) = (self.database(random), self.database(random));
        let (key, target) = (text(&self.any_key(random)), other.number());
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
        Statement { database, action: Action::Call(call_with_id(&line, op_id)) }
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

    fn any_key(&self, random: &mut Random) -> Bytes {
        let kind = random.pick(self.types);
        self.key(random, kind)
    }

    /// Like all stateful keys, these start with `t`.
    fn key(&self, random: &mut Random, kind: Type) -> Bytes {
        let kind = match random.chance(OTHER_TYPE) && !random.chance(self.focus) {
            true if random.chance(5_000) => return string_key(random),
            true => random.pick(&TYPES),
            false => kind,
        };
        let name = ["hash", "list", "set", "zset", "stream"][kind as usize];
        format!("t:{name}{}", self.choose(random, &[0, 1])).into()
    }
}

/// The rest of the seed's stream for job queues, if it has them.
fn has_jobs(seed: u64) -> Option<Random> {
    let mut random = Random::stream(seed, stream::JOBS);
    random.chance(RUNS_WITH_JOBS).then_some(random)
}

fn text(key: &Bytes) -> String {
    key.escape_ascii().to_string()
}
