//! Writes keys. Each appears at once, complete and with its deadline, and writing it twice does no
//! harm.

use crate::cli::client::resp::Received;
use crate::kv::rdb::Value;
use crate::protocol::commands::hash_slot;

use super::commands::{self, Command, PART_BYTES};
use super::link::{Interruption, Link, Pipeline, code};
use crate::cli::migrate::contents::{Contents, Key};
use crate::cli::migrate::source::run_length;

/// A large collection is built under a name with this prefix, and then renamed.
const TEMPORARY_PREFIX: &str = "raft-server:import:";

/// The hexadecimal digits that follow the prefix.
const TEMPORARY_DIGITS: usize = 32;

/// If the command ends early, the temporary key expires.
const TEMPORARY_MS: &[u8] = b"600000";

/// Errors with which a server would refuse every key, so that they end the migration.
const FATAL: [&str; 5] = ["NOSPACE", "OOM", "READONLY", "MISCONF", "NOREPLICAS"];

const WRITTEN_MEANWHILE: &str = "another client has written this key during this run";
const NO_FIELD_DEADLINES: &str = "its fields expire, which needs Redis 7.4, Valkey 9 or cluster \
                                  version 9: upgrade the target";

/// A key, and what it is to hold, if anything.
pub type Change<'a> = (&'a [u8], Option<&'a Contents>);

/// A change, as commands.
struct Plan<'a> {
    key: &'a [u8],
    commands: Vec<Command<'a>>,
    expires_at_ms: Option<i64>,
    /// SET needs no DEL before it, and cannot be split.
    is_string: bool,
    must_be_absent: bool,
}

impl Plan<'_> {
    fn bytes(&self) -> usize {
        self.key.len() + self.commands.iter().map(|it| self.key.len() + it.bytes()).sum::<usize>()
    }

    fn push_deadline(&self, pipeline: &mut Pipeline) {
        if let Some(deadline_ms) = self.expires_at_ms {
            pipeline.push(&[b"PEXPIREAT", self.key, deadline_ms.to_string().as_bytes()]);
        }
    }
}

pub struct Writer {
    /// The keys of a transaction must be in one hash slot.
    is_shard: bool,
    /// A client may create a key after a pass has found it missing. Noticing that takes WATCH.
    pub never_overwrites: bool,
    /// The temporary keys that may still exist, with their databases.
    abandoned: Vec<(u64, Key)>,
}

impl Writer {
    pub fn new(is_shard: bool) -> Writer {
        Writer { is_shard, never_overwrites: false, abandoned: Vec::new() }
    }

    /// Returns the keys that the server has refused, with its errors.
    pub fn write<'a>(
        &mut self,
        link: &mut Link,
        database: u64,
        changes: &[Change<'a>],
    ) -> Result<Vec<(&'a [u8], String)>, Interruption> {
        link.select(database)?;
        let plan = |&(key, contents): &Change<'a>| Plan {
            key,
            commands: contents.map_or(vec![], |it| commands::of_value(&it.value, link.features)),
            expires_at_ms: contents.and_then(|it| it.expires_at_ms),
            is_string: contents.is_some_and(|it| matches!(it.value, Value::String(_))),
            must_be_absent: self.never_overwrites && contents.is_some(),
        };
        let mut plans = Vec::new();
        let mut refused = Vec::new();
        for change in changes {
            match change.1.map(|it| &it.value) {
                Some(Value::ExpiringHash(_)) if !link.features.has_field_deadlines => {
                    refused.push((change.0, NO_FIELD_DEADLINES.to_owned()));
                }
                _ => plans.push(plan(change)),
            }
        }
        for group in parts(&plans, Plan::bytes) {
            if group.len() > 1 && !self.is_shard && at_once(link, group)?.is_none() {
                continue;
            }
            for plan in group {
                let error = match plan.bytes() > PART_BYTES && !plan.is_string {
                    true => self.in_parts(link, database, plan)?,
                    false => at_once(link, std::slice::from_ref(plan))?,
                };
                refused.extend(error.map(|error| (plan.key, error)));
            }
        }
        Ok(refused)
    }

    pub fn remove_abandoned(&mut self, link: &mut Link) -> Result<(), Interruption> {
        while let Some((database, key)) = self.abandoned.last() {
            link.select(*database)?;
            link.call(&[b"DEL", key])?;
            self.abandoned.pop();
        }
        Ok(())
    }

    fn in_parts(
        &mut self,
        link: &mut Link,
        database: u64,
        plan: &Plan<'_>,
    ) -> Result<Option<String>, Interruption> {
        let temporary = self.temporary_name(plan.key);
        self.abandoned.push((database, temporary.clone()));
        for part in parts(&plan.commands, Command::bytes) {
            let result = transaction(link, &[], |pipeline| {
                part.iter().for_each(|command| pipeline.push(&command.words(&temporary)));
                pipeline.push(&[b"PEXPIRE", &temporary, TEMPORARY_MS]);
            });
            if !matches!(result, Ok(None)) {
                // If this fails too, the key expires.
                let _ = link.call(&[b"DEL", &temporary]);
                return result;
            }
        }
        let error = transaction(link, std::slice::from_ref(plan), |pipeline| {
            pipeline.push(&[b"PERSIST", &temporary]);
            pipeline.push(&[b"RENAME", &temporary, plan.key]);
            plan.push_deadline(pipeline);
        })?;
        self.abandoned.pop_if(|_| error.is_none());
        Ok(error)
    }

    /// A new name for each attempt, because a write of an earlier one may still be executed.
    fn temporary_name(&self, key: &[u8]) -> Key {
        let slot = hash_slot(key);
        loop {
            let name = format!("{TEMPORARY_PREFIX}{:0TEMPORARY_DIGITS$x}", fastrand::u128(..));
            if !self.is_shard || hash_slot(name.as_bytes()) == slot {
                return name.into_bytes();
            }
        }
    }
}

/// Whether this run or another has made the key. It is no part of the target's data.
pub fn is_temporary(key: &[u8]) -> bool {
    let digits = key.strip_prefix(TEMPORARY_PREFIX.as_bytes()).unwrap_or_default();
    digits.len() == TEMPORARY_DIGITS && digits.iter().all(u8::is_ascii_hexdigit)
}

/// Splits the items into runs of at most `PART_BYTES`. A larger item is alone.
pub fn parts<T>(mut items: &[T], size: impl Fn(&T) -> usize) -> impl Iterator<Item = &[T]> {
    std::iter::from_fn(move || items.split_off(..run_length(items.iter().map(&size), PART_BYTES)))
}

fn at_once(link: &mut Link, plans: &[Plan<'_>]) -> Result<Option<String>, Interruption> {
    transaction(link, plans, |pipeline| {
        for plan in plans {
            if !plan.is_string {
                pipeline.push(&[b"DEL", plan.key]);
            }
            plan.commands.iter().for_each(|command| pipeline.push(&command.words(plan.key)));
            plan.push_deadline(pipeline);
        }
    })
}

/// Runs the commands that `fill` adds for these plans, and returns the first error.
fn transaction(
    link: &mut Link,
    plans: &[Plan<'_>],
    fill: impl FnOnce(&mut Pipeline),
) -> Result<Option<String>, Interruption> {
    let keys = Vec::from_iter(plans.iter().filter(|it| it.must_be_absent).map(|it| it.key));
    if !keys.is_empty() && !watch_absent(link, &keys)? {
        return Ok(Some(WRITTEN_MEANWHILE.to_owned()));
    }
    let mut pipeline = Pipeline::default();
    pipeline.push(&[b"MULTI"]);
    fill(&mut pipeline);
    pipeline.push(&[b"EXEC"]);
    let replies = link.exchange(&pipeline)?;
    match replies.iter().find_map(Received::error) {
        None if replies.last() == Some(&Received::Nothing) => {
            Ok(Some(WRITTEN_MEANWHILE.to_owned()))
        }
        Some(error) if FATAL.contains(&code(error)) => Err(link.refusal("a write", error)),
        error => Ok(error.map(str::to_owned)),
    }
}

/// Returns whether none of the keys exists. If so, the next EXEC fails once a client writes one.
fn watch_absent(link: &mut Link, keys: &[&[u8]]) -> Result<bool, Interruption> {
    link.require(&[&[&b"WATCH"[..]], keys].concat())?;
    let are_absent = link.require(&[&[&b"EXISTS"[..]], keys].concat())? == Received::Integer(0);
    if !are_absent {
        link.require(&[b"UNWATCH"])?;
    }
    Ok(are_absent)
}
