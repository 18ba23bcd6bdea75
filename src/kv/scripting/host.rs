//! Executes the commands of a running script, and undoes them if it reaches a limit.
//!
//! What a script will write is unknown when it is proposed, so a full store cannot refuse it then.
//! It runs, and is undone if it has found the store full and has left it larger. A worker needs
//! some space to take a job from a queue, for a lock and an event. So a script whose first write
//! removes or moves data may use a reserve beyond the limit.

use std::mem;

use super::commands::{self, Local, WRONG_ARITY, parse_error};
use super::flags::Flags;
use super::footprint::{Footprint, Write};
use super::lua::{Host, Limit, Remainder, Resp, RespValue};
use super::parse::{ParseError, ScriptCommand, parse};
use super::{OUT_OF_MEMORY, ScriptLog, convert, cost, info};
use crate::kv::access::AclCategory;
use crate::kv::bytes::{Bytes, parse_integer};
use crate::kv::cluster::since;
use crate::kv::commands::{Budget, Failure, Flag, ParseLimits, Spec, StreamRead, TABLE, find};
use crate::kv::database::{Database, DatabaseSet};
use crate::kv::execution::{Exceeded, Execution};
use crate::kv::reply::{InvalidRequest, Reply};
use crate::kv::request::{Action, Query, ScriptLimits, Statement};
use crate::kv::rights::{Denied, Permissions};
use crate::kv::store::{Checkpoint, Claims, Databases, EntryContext, Scope};
use crate::kv::users::Users;

const READ_ONLY: &str = "ERR Write commands are not allowed from read-only scripts.";

/// What a command counts against the entry's work, besides what it visits.
const COMMAND_WORK: usize = 8;

/// The same for a write that may affect a whole database, and for INFO.
const DATABASE_WORK: usize = 256;

/// A reply takes this much more for each item while it is converted, and a short item is a copy.
const ITEM_BYTES: usize = 48 + RespValue::ELEMENT_BYTES;
const COPIED_ITEM_BYTES_MAX: usize = 256;

/// Who calls a script, and how.
pub(super) struct Caller<'a> {
    pub(super) users: &'a Users,
    /// Identifies the caller among the users.
    pub(super) revision: u64,
    /// `None` allows everything.
    pub(super) permissions: Option<&'a Permissions>,
    pub(super) database: Database,
    pub(super) flags: Flags,
    pub(super) limits: ScriptLimits,
}

/// The state machine, as one call of a script sees it.
pub(super) struct ScriptHost<'a, 'entry> {
    execution: &'a mut Execution,
    databases: &'a mut Databases,
    entry: &'a mut EntryContext<'entry>,
    log: &'a mut ScriptLog,
    footprint: &'a mut Footprint,
    caller: Caller<'a>,
    start: Start,
    progress: Progress,
}

/// What the script has found.
struct Start {
    execution: Execution,
    log_lines: usize,
    store_bytes: u64,
    /// `None` below cluster version 7. The claim on a database is added before its first write.
    claims: Option<Claims>,
    script_time_us: u64,
}

/// What the script has done.
#[derive(Default)]
struct Progress {
    checkpoint: Checkpoint,
    /// That of its last SELECT.
    database: Option<Database>,
    /// Whether its first write has removed or moved data. `None` before that write.
    is_consumer: Option<bool>,
    exceeded: Option<Exceeded>,
    /// The memory of Lua, while the script waits for a command.
    lua_bytes: usize,
}

/// Why a command has no outcome.
enum Stop {
    /// An error for the script, with its code.
    Error(String),
    Exceeded(Exceeded),
}

impl From<Exceeded> for Stop {
    fn from(exceeded: Exceeded) -> Stop {
        Stop::Exceeded(exceeded)
    }
}

impl From<Failure> for Stop {
    fn from(failure: Failure) -> Stop {
        Stop::Exceeded(failure.into())
    }
}

impl<'a, 'entry> ScriptHost<'a, 'entry> {
    pub(super) fn new(
        execution: &'a mut Execution,
        databases: &'a mut Databases,
        entry: &'a mut EntryContext<'entry>,
        (log, footprint): (&'a mut ScriptLog, &'a mut Footprint),
        caller: Caller<'a>,
    ) -> ScriptHost<'a, 'entry> {
        entry.has_script = true;
        entry.mark();
        footprint.mark();
        let log_lines = log.messages.len();
        let store_bytes = databases.nominal_bytes(entry.version);
        let claims = (entry.version >= since::STORE_RESERVE)
            .then(|| databases.open_claims(caller.limits.store_limit()));
        if let Some(claims) = &claims {
            execution.budget().deliveries.set(claims.deliveries());
        }
        let script_time_us = databases.script_time_us;
        let start =
            Start { execution: execution.clone(), log_lines, store_bytes, claims, script_time_us };
        ScriptHost {
            execution,
            databases,
            entry,
            log,
            footprint,
            caller,
            start,
            progress: Progress::default(),
        }
    }

    /// The outcome of the script that has ended with `result`. After an error it has been undone.
    pub(super) fn finish(mut self, result: Result<RespValue, Limit>) -> Result<Reply, Exceeded> {
        let outcome = match result {
            Ok(_) if let Err(scope) = self.account_for_growth() => Err(Exceeded::Space(scope)),
            Ok(reply) => self.execution.charge_reply(convert::to_reply(reply)),
            Err(Limit::Steps) if self.budget().has_prices() => Err(Exceeded::Work),
            Err(Limit::Memory) if self.budget().has_prices() => Err(Exceeded::CreatedBytes),
            Err(Limit::Steps) => Err(Exceeded::ScriptSteps),
            Err(Limit::Memory) => Err(Exceeded::ScriptMemory),
            Err(Limit::Host) => Err(self.progress.exceeded.unwrap_or(Exceeded::Work)),
        };
        if outcome.is_err() {
            self.undo();
        } else {
            self.progress.checkpoint.discard(self.databases);
        }
        outcome
    }

    /// The database that the script has selected.
    fn database(&self) -> Database {
        self.progress.database.unwrap_or(self.caller.database)
    }

    fn budget(&self) -> &Budget {
        self.execution.budget()
    }

    /// The error says what the script has overfilled.
    fn account_for_growth(&mut self) -> Result<(), Scope> {
        let has_reserve = self.progress.is_consumer == Some(true) || self.caller.flags.allow_oom;
        let overfilled = match &self.start.claims {
            Some(claims) if has_reserve => {
                self.databases.close_claims(claims, self.execution.budget().deliveries.get()).err()
            }
            Some(claims) => self.databases.overfilled(claims),
            None => self.has_overfilled_store_of_version_6(has_reserve).then_some(Scope::Store),
        };
        overfilled.map_or(Ok(()), Err)
    }

    fn has_overfilled_store_of_version_6(&self, has_reserve: bool) -> bool {
        let ScriptLimits { store_bytes_max, reserve_bytes, .. } = self.caller.limits;
        let bytes_max = store_bytes_max.saturating_add(if has_reserve { reserve_bytes } else { 0 });
        self.start.store_bytes >= bytes_max
            && self.databases.nominal_bytes(self.entry.version) > self.start.store_bytes
    }

    /// Puts a write under the limits of the databases that it uses.
    fn claim_databases(&mut self, action: &Action) {
        let used = DatabaseSet::only(self.database()) | action.named_databases();
        if let Some(claims) = &mut self.start.claims {
            self.databases.extend_claims(claims, &self.entry.database_limits, used);
            let deliveries = &self.execution.budget().deliveries;
            deliveries.set(deliveries.get().within(claims.deliveries()));
        }
    }

    fn undo(&mut self) {
        mem::take(&mut self.progress).checkpoint.restore(self.databases);
        self.databases.script_time_us = self.start.script_time_us;
        self.entry.roll_back_to_mark();
    }

    fn free_garbage(&mut self, bytes_max: u64) {
        self.databases.stores_mut().for_each(|store| store.garbage().free_up_to(bytes_max));
    }

    fn execute(&mut self, words: &[Bytes]) -> Result<Reply, Stop> {
        let bytes = words.iter().map(|word| word.len()).sum();
        self.execution.charge_work(COMMAND_WORK + words.len(), bytes)?;
        self.budget().hold(Budget::size_of_elements(words.len(), bytes))?;
        if let Some(local) = Local::named(words, self.entry.version) {
            return self.execute_local(local, &words[1..]);
        }
        let mut parsed = self.parse(words).map_err(|error| self.rejection(words, &error))?;
        self.check_rights(&parsed)?;
        if let Some(reads) = &mut self.log.reads {
            reads.add(&parsed.action);
        }
        if self.entry.version < since::SCRIPT_STREAM_BLOCK
            && let Action::Call(call) = &parsed.action
            && StreamRead::of(call).is_some_and(|read| read.block_ms.is_some())
        {
            let name = call.name().to_lowercase();
            return Err(Stop::Error(format!(
                "ERR {name} command is not allowed with BLOCK option from scripts"
            )));
        }
        let database = self.database();
        let store = self.databases.get(database);
        // A client's MEMORY USAGE differs between servers, and a script could store it.
        if let Action::Call(call) = &parsed.action
            && parsed.spec.has(Flag::ReportsMemory)
        {
            let bytes = call.keys().find_map(|(key, _)| store.nominal_bytes_of(key));
            return Ok(bytes.map_or(Reply::Nothing, |it| Reply::Integer(it.cast_signed())));
        }
        cost::charge(self.execution, store, &parsed, bytes)?;
        let mut written = None;
        if parsed.spec.writes {
            self.admit_write(&parsed)?;
            if !self.entry.database_limits.is_empty() {
                self.claim_databases(&parsed.action);
            }
            let keys = parsed.action.keys();
            if self.budget().has_prices() {
                let write = cost::charge_write(self.budget(), &parsed, words, bytes)?;
                self.charge_before_write(database, write, &keys)?;
                written = Some((write, Vec::from_iter(keys.iter().copied().cloned())));
            } else if parsed.action.needs_space() {
                self.execution.charge_created(words.len(), bytes)?;
            }
            self.save(database, parsed.spec, &keys)?;
        }
        if let Action::Call(call) = &mut parsed.action {
            call.adapt_sort_to_script(self.databases.get(database));
        }
        let is_time = matches!(parsed.action, Action::Query(Query::Time));
        let statement = Statement { database, action: parsed.action };
        let mut outcome = self.execution.run_for_script(self.databases, self.entry, statement)?;
        if let Some((write, keys)) = written {
            if self.entry.version >= since::MOVED_CHARGES {
                self.follow_moved_data(database, parsed.spec, &keys);
            }
            self.charge_after_write(database, write, &keys)?;
            // What the script has built and removed is charged as freed, so it cannot wait for the
            // end of the entry. A larger value is older, and is left to another thread.
            self.free_garbage(self.footprint.built_bytes_max());
        }
        if is_time {
            outcome.make_time_unique(&mut self.databases.script_time_us);
        }
        Ok(outcome)
    }

    fn charge_before_write(
        &mut self,
        database: Database,
        write: Write,
        keys: &[&Bytes],
    ) -> Result<(), Exceeded> {
        let budget = self.execution.budget();
        let store = self.databases.get(database);
        self.footprint.count_arguments(write);
        for key in keys {
            budget.visit(cost::KEY_WORK)?;
            let value = store.find(key).map(|found| found.value);
            if let Some(bytes) = self.footprint.before(store, database, key, value) {
                budget.visit(cost::FIRST_WRITE_WORK)?;
                budget.keep(bytes)?;
            } else if value.is_none() {
                budget.visit(cost::FIRST_WRITE_WORK)?;
            }
            if self.entry.is_notifying() {
                budget.visit(cost::KEY_WORK)?;
                budget.keep(Footprint::notification_bytes(key))?;
            }
        }
        Ok(())
    }

    /// Lets the charges follow any data that a write has moved out of its first key.
    fn follow_moved_data(&mut self, database: Database, spec: &Spec, keys: &[Bytes]) {
        if let [source, destination] = keys {
            self.footprint.move_charge(self.databases.get(database), database, source, destination);
        } else if spec.has(Flag::CrossesDatabases) {
            self.footprint.forget_charges();
        }
    }

    fn charge_after_write(
        &mut self,
        database: Database,
        write: Write,
        keys: &[Bytes],
    ) -> Result<(), Exceeded> {
        let store = self.databases.get(database);
        let bytes = keys.iter().map(|key| self.footprint.after(store, database, key, write)).sum();
        Ok(self.budget().keep(bytes)?)
    }

    /// Checks that a reply fits in memory both as it is and as the script gets it.
    fn hold_reply(&self, reply: &Reply) -> Result<(), Exceeded> {
        let items = 1 + reply.items();
        let bytes = reply.bytes();
        let copied_bytes = bytes.min(items * COPIED_ITEM_BYTES_MAX);
        self.budget().end_command();
        Ok(self
            .budget()
            .hold(self.progress.lua_bytes + items * ITEM_BYTES + bytes + copied_bytes)?)
    }

    fn parse(&self, words: &[Bytes]) -> Result<ScriptCommand, ParseError> {
        let ScriptLimits { key_bytes_max, value_bytes_max, .. } = self.caller.limits;
        let [key_bytes, value_bytes] =
            [key_bytes_max, value_bytes_max].map(|it| it.min(u32::MAX.into()) as usize);
        parse(words, ParseLimits { key_bytes, value_bytes, cluster_version: self.entry.version })
    }

    /// As in Redis, a read-only script may not call a write, whatever its arguments are.
    fn rejection(&self, words: &[Bytes], error: &ParseError) -> Stop {
        let is_forbidden = self.caller.flags.no_writes
            && self.entry.version >= since::FUNCTIONS
            && matches!(error, ParseError::Invalid(_))
            && find(&words[0]).is_some_and(|row| TABLE[row].spec.is_in(AclCategory::Write));
        Stop::Error(if is_forbidden { READ_ONLY.into() } else { parse_error(error) })
    }

    fn check_rights(&self, parsed: &ScriptCommand) -> Result<(), Stop> {
        let Some(permissions) = self.caller.permissions else { return Ok(()) };
        self.charge_for_rights(parsed)?;
        permissions
            .check(parsed.spec, &parsed.action, self.database())
            .map_err(|denied| self.denial(&denied, parsed.full_name()))
    }

    fn denial(&self, denied: &Denied, command: &str) -> Stop {
        if self.entry.version < since::SCRIPT_DENIALS {
            return Stop::Error(commands::denial_of_version_6(denied));
        }
        // The caller's name is found by a search among all users.
        let Caller { users, revision, .. } = self.caller;
        match self.budget().visit(users.iter().len()) {
            Ok(()) => {
                Stop::Error(commands::denial(denied, users.name_of_author(revision), command))
            }
            Err(failure) => failure.into(),
        }
    }

    /// Each key and channel may be matched against each of the user's patterns.
    fn charge_for_rights(&self, parsed: &ScriptCommand) -> Result<(), Exceeded> {
        let user = self.caller.users.author_of(self.caller.revision);
        let patterns = user.key_patterns().len() + user.channel_patterns().len();
        let bytes = match (&parsed.action.keys()[..], &parsed.action) {
            ([], Action::Call(call)) => call.arguments().first().map_or(0, |channel| channel.len()),
            (keys, _) => keys.iter().map(|key| 16 + key.len()).sum(),
        };
        self.execution.charge_work((user.command_rules().len() + patterns * bytes) / 32, 0)
    }

    /// As in Redis, a script that has written is not stopped halfway by `maxmemory`.
    fn admit_write(&mut self, parsed: &ScriptCommand) -> Result<(), Stop> {
        let Caller { flags, limits, .. } = self.caller;
        if flags.no_writes {
            return Err(Stop::Error(READ_ONLY.into()));
        }
        if self.progress.is_consumer.is_none() && parsed.spec.is_in(AclCategory::Write) {
            let mut needs_space = parsed.action.needs_space();
            let mut drains = self.start.claims.is_some() && parsed.action.drains();
            if parsed.action.adds_only_deadlines() {
                drains = self.entry.version >= since::FIELD_RENEWALS;
                needs_space = !drains;
            }
            if needs_space && limits.is_at_max_memory && !flags.allow_oom {
                return Err(Stop::Error(OUT_OF_MEMORY.into()));
            }
            self.progress.is_consumer =
                Some(!needs_space || parsed.spec.has(Flag::MovesData) || drains);
        }
        Ok(())
    }

    /// Saves what a write may change. A message changes nothing but the entry's events.
    fn save(&mut self, database: Database, spec: &Spec, keys: &[&Bytes]) -> Result<(), Exceeded> {
        if !spec.is_in(AclCategory::Write) {
            return Ok(());
        }
        let checkpoint = &mut self.progress.checkpoint;
        if keys.is_empty() || spec.has(Flag::CrossesDatabases) {
            self.execution.charge_work(DATABASE_WORK, 0)?;
            checkpoint.save_all(self.databases);
        } else {
            keys.iter().for_each(|key| checkpoint.save_key(self.databases, database, key));
        }
        Ok(())
    }

    fn execute_local(&mut self, local: Local, arguments: &[Bytes]) -> Result<Reply, Stop> {
        if !local.allows(arguments.len()) {
            return Err(Stop::Error(WRONG_ARITY.into()));
        }
        if !self.may_run(local) {
            return Err(self.denial(&Denied::Command, local.name()));
        }
        match (local, arguments) {
            (Local::Select, [number]) => {
                let Some(number) = parse_integer(number) else { return Ok(Reply::not_integer()) };
                let out_of_range = || Stop::Error(InvalidRequest::DatabaseIndex.resp_message());
                let database = Database::new(number).ok_or_else(out_of_range)?;
                if !self.may_select(database) {
                    return Err(self.denial(&Denied::Database(Some(database)), local.name()));
                }
                self.progress.database = Some(database);
                Ok(Reply::Ok)
            }
            (Local::Info, sections) => {
                self.budget().visit(DATABASE_WORK)?;
                Ok(info::reply(self.databases, self.entry.version, sections))
            }
            (Local::Wait, [replicas, timeout_ms]) => Ok(commands::wait(replicas, timeout_ms)),
            (_, [message]) => Ok(Reply::Value(message.clone())),
            _ => Ok(Reply::Text("PONG")),
        }
    }

    fn may_select(&self, database: Database) -> bool {
        self.caller.permissions.is_none_or(|it| it.allows_database(database))
    }

    fn may_run(&self, local: Local) -> bool {
        self.caller.permissions.is_none_or(|it| it.may_run(local.name(), None, &local.categories()))
    }
}

impl Host for ScriptHost<'_, '_> {
    fn redis_version(&self) -> crate::kv::redis_version::RedisVersion {
        self.entry.version.redis_version()
    }

    fn call(&mut self, words: &[Bytes], resp: Resp) -> Result<RespValue, Limit> {
        let outcome = self.execute(words);
        match outcome.and_then(|it| Ok(self.hold_reply(&it).map(|()| it)?)) {
            Ok(outcome) => Ok(convert::for_script(&outcome, resp)),
            Err(Stop::Error(text)) => Ok(RespValue::Error(text.into())),
            Err(Stop::Exceeded(exceeded)) => {
                self.progress.exceeded = Some(exceeded);
                Err(Limit::Host)
            }
        }
    }

    fn is_permitted(&self, words: &[Bytes]) -> Result<bool, Vec<u8>> {
        let parsed = match Local::named(words, self.entry.version) {
            Some(Local::Select) if let [_, number] = words => {
                let database = parse_integer(number).and_then(Database::new);
                let is_allowed = database.is_none_or(|database| self.may_select(database));
                return Ok(is_allowed && self.may_run(Local::Select));
            }
            Some(local) if local.allows(words.len() - 1) => return Ok(self.may_run(local)),
            Some(_) => Err(ParseError::Arity),
            None => self.parse(words),
        };
        match parsed {
            Ok(parsed) => match self.check_rights(&parsed) {
                Err(Stop::Exceeded(_)) => Err("ERR the script has checked too many keys".into()),
                checked => Ok(checked.is_ok()),
            },
            Err(ParseError::Unknown) => {
                Err("ERR Invalid command passed to redis.acl_check_cmd()".into())
            }
            Err(ParseError::Arity) => {
                Err("ERR Wrong number of args for redis.acl_check_cmd()".into())
            }
            Err(ParseError::NotInScripts) => Ok(false),
            Err(ParseError::Invalid(error)) => Err(error.resp_message().into()),
        }
    }

    fn log(&mut self, level: u8, message: &[u8]) {
        self.log.push(level, message);
    }

    fn settle(&mut self, steps_left: u64, used_bytes: usize) -> Result<(), Limit> {
        self.progress.lua_bytes = used_bytes;
        let budget = self.budget();
        let visits_left = usize::try_from(steps_left / cost::STEPS_PER_VISIT).unwrap_or(usize::MAX);
        budget
            .surcharge(budget.work_left().saturating_sub(visits_left))
            .map_err(|_| Limit::Steps)?;
        budget.hold(used_bytes).map_err(|_| Limit::Memory)
    }

    fn take_back(&mut self) -> Option<Remainder> {
        let budget = self.budget();
        budget.end_command();
        let steps = cost::steps_left(budget);
        let memory_bytes = budget.memory_left();
        budget.has_prices().then_some(Remainder { steps, memory_bytes })
    }

    fn restart(&mut self) {
        self.undo();
        // The budget is returned in full, so the memory of the undone writes must be too.
        self.free_garbage(u64::MAX);
        self.entry.mark();
        self.footprint.roll_back();
        self.execution.clone_from(&self.start.execution);
        self.log.messages.truncate(self.start.log_lines);
    }
}
