//! The budget of one entry.
//!
//! A write blocks the applier of every server while it runs, and again at every replay. So an entry
//! has one [`Budget`] for the work that it does, the bytes that it creates and the size of its
//! reply. A statement is charged before it changes anything. Below cluster version 7 the limits are
//! constants. From then on, work and memory follow from the entry's
//! [`EntryBudget`](super::budget::EntryBudget).

use std::cell::Cell;

use super::cluster::since;
use super::commands::{BLOCK_BYTES, Budget, Failure, Random, Step, finished};
use super::database::Database;
use super::read_context::QueryContext;
use super::reply::{InvalidRequest, Reply};
use super::request::{Action, Command, Query, SetReply, Statement};
use super::store::{Databases, EntryContext, Scope, Store, Value};
use crate::config::limits::{
    ENTRY_CREATED_BYTES_MAX, ENTRY_CREATED_STRING_BYTES_MAX, ENTRY_REPLY_BYTES_MAX, ENTRY_WORK_MAX,
    SCRIPT_MEMORY_BYTES_MAX, SCRIPT_STEPS_MAX,
};

/// Writing this many consecutive bytes of a string takes about as long as an edit in a new place.
const BYTES_PER_EDIT: usize = 1024;

/// The part of an entry's budget that a statement does not fit in.
#[derive(Clone, Copy, Debug)]
pub(super) enum Exceeded {
    Work,
    /// From cluster version 7 on, this is all memory that the entry allocates.
    CreatedBytes,
    CreatedStringBytes,
    ReplyBytes,
    ScriptSteps,
    ScriptMemory,
    /// The request has grown a full store or database by more than it may.
    Space(Scope),
}

impl Exceeded {
    /// The error for a `request` of which nothing was executed.
    pub(super) fn refusal(self, request: &str, entry: &EntryContext<'_>) -> Reply {
        let (amount, setting) = match self {
            _ if entry.version < since::ENTRY_BUDGETS => return self.fixed_refusal(request),
            Exceeded::Space(Scope::Database(database)) => {
                return Reply::error(&format!(
                    "NOSPACE the {request} would add data to database {database}, which is at \
                     limits.database_bytes, beyond the reserve for workers; nothing was executed; \
                     delete data, acknowledge pending entries, reuse existing keys and consumers, \
                     or raise the limit"
                ));
            }
            Exceeded::Space(Scope::Store) => {
                return Reply::error(&format!(
                    "NOSPACE the {request} would add data to a store that is at \
                     limits.store_bytes or whose disk is full, beyond the reserve for workers; \
                     nothing was executed; delete data, acknowledge pending entries, reuse \
                     existing keys and consumers, or raise the limit"
                ));
            }
            Exceeded::Work => (format!("{} ms", entry.budget.time_ms), "entry_time_ms"),
            Exceeded::CreatedBytes => {
                (format!("{} bytes of memory", entry.budget.memory_bytes), "entry_memory_bytes")
            }
            _ => return self.fixed_refusal(request),
        };
        Reply::error(&format!(
            "TOOBIG the {request} would take more than {amount}, the limit of one log entry; \
             nothing was executed, split it into smaller ones or raise limits.{setting}"
        ))
    }

    /// The same for a limit that is not part of the entry's budget.
    fn fixed_refusal(self, request: &str) -> Reply {
        let (verb, max, unit) = match self {
            Exceeded::Work => ("visit", ENTRY_WORK_MAX, "keys, elements or blocks of 256 bytes"),
            Exceeded::CreatedBytes => ("create", ENTRY_CREATED_BYTES_MAX, "bytes"),
            Exceeded::CreatedStringBytes => {
                ("create", ENTRY_CREATED_STRING_BYTES_MAX, "bytes of strings")
            }
            Exceeded::ReplyBytes => ("return", ENTRY_REPLY_BYTES_MAX, "bytes"),
            Exceeded::ScriptSteps => ("run", SCRIPT_STEPS_MAX as usize, "steps of Lua"),
            Exceeded::ScriptMemory => ("use", SCRIPT_MEMORY_BYTES_MAX, "bytes of memory in Lua"),
            Exceeded::Space(_) => {
                return Reply::error(&format!(
                    "NOSPACE the {request} would add data, and the store is at limits.store_bytes \
                     or a disk is full; nothing was executed, reads still work, deletions free \
                     space"
                ));
            }
        };
        Reply::error(&format!(
            "TOOBIG the {request} would {verb} more than {max} {unit}, the fixed limit of one \
             write or transaction; nothing was executed, split it into smaller ones"
        ))
    }

    /// Recognizes the errors of a [`Budget`] that limit memory.
    fn check(outcome: Reply) -> Result<Reply, Exceeded> {
        match outcome.as_invalid() {
            Some(InvalidRequest::CreatesTooMuch { .. }) => Err(Exceeded::CreatedBytes),
            Some(InvalidRequest::ReplyTooBig { .. }) => Err(Exceeded::ReplyBytes),
            _ => Ok(outcome),
        }
    }
}

type Outcome = Result<Reply, Exceeded>;

/// What the statements of one entry share.
#[derive(Clone)]
pub(super) struct Execution {
    budget: Budget,
    random: Random,
    string_bytes_left: Cell<usize>,
}

impl Execution {
    pub(super) fn new(entry: &EntryContext<'_>, databases: &Databases) -> Execution {
        let budget = match entry.version >= since::ENTRY_BUDGETS {
            true => Budget::of_entry(entry.budget),
            false => Budget::new(ENTRY_WORK_MAX, ENTRY_REPLY_BYTES_MAX, ENTRY_CREATED_BYTES_MAX),
        };
        Execution {
            budget,
            random: Random::new(entry.index ^ databases.first().clock_ms() << 20),
            string_bytes_left: Cell::new(ENTRY_CREATED_STRING_BYTES_MAX),
        }
    }

    /// The visits and the memory that are left, and the means to charge for them.
    pub(super) fn budget(&self) -> &Budget {
        &self.budget
    }

    /// Calls `run`, and undoes its writes if the entry drains a full store and they have added more
    /// than their share of the reserve. The entry's events must be merged.
    pub(super) fn within_store_limit(
        &mut self,
        databases: &mut Databases,
        entry: &mut EntryContext<'_>,
        run: impl FnOnce(&mut Self, &mut Databases, &mut EntryContext<'_>) -> Outcome,
    ) -> Outcome {
        let Some(limit) = entry.store_limit else { return run(self, databases, entry) };
        let mut claims = databases.open_claims(limit);
        databases.extend_claims(&mut claims, &entry.database_limits, entry.drained_databases);
        let checkpoint = claims.is_any_full().then(|| databases.clone());
        self.budget.deliveries.set(claims.deliveries());
        let outcome = run(self, databases, entry)?;
        if let Some(checkpoint) = checkpoint
            && let Err(scope) = databases.close_claims(&claims, self.budget.deliveries.get())
        {
            databases.roll_back(checkpoint);
            entry.discard_merged_events();
            return Err(Exceeded::Space(scope));
        }
        Ok(outcome)
    }

    /// Executes a statement. One that exceeds the budget changes nothing.
    ///
    /// If the reply to a command or a query exceeds the size of a reply, that is its outcome and
    /// not an error here: the rest of a transaction goes on, as it does below version 6.
    pub(super) fn run(
        &self,
        databases: &mut Databases,
        entry: &mut EntryContext<'_>,
        statement: Statement,
    ) -> Result<Reply, Exceeded> {
        let store = databases.get(statement.database);
        let too_big = || Reply::reply_too_big(ENTRY_REPLY_BYTES_MAX);
        let Statement { database, action } = statement;
        let outcome = match action {
            Action::Call(call) => {
                let executed = call.execute(databases, database, entry, &self.budget, &self.random);
                self.budget.end_command();
                return Exceeded::check(finished(executed).ok_or(Exceeded::Work)?);
            }
            Action::Query(query) => {
                if let Query::GetRange { key, start, end } = &query {
                    self.check_substring(store.range_bytes(key, *start, *end))?;
                }
                let reply = self.evaluate(store, &query, entry)?;
                if self.fits_reply(reply.bytes())? {
                    return Ok(reply);
                }
                // The reply is dropped, but building it may have copied patched strings.
                self.budget.charge(Step::CopyBlock, reply.bytes() / BLOCK_BYTES)?;
                return Ok(too_big());
            }
            // Check before executing, because GETDEL deletes the only copy of the value.
            Action::Command(it) if !self.fits_reply(store.returned_bytes(&it))? => {
                return Ok(too_big());
            }
            Action::Command(Command::Flush) => databases.execute_flush(entry, database),
            Action::Command(command) => {
                self.charge(store, &command, entry)?;
                databases.select(entry, database).execute(entry, command)
            }
            Action::Script(_) => unreachable!("`Scripting::run` executes scripts"),
        };
        self.budget.end_command();
        Exceeded::check(outcome)
    }

    /// Charges for the values that a command or a query returns, unless the reply is too large.
    fn fits_reply(&self, bytes: usize) -> Result<bool, Exceeded> {
        match self.budget.reply_value(0, bytes).map_err(Exceeded::from) {
            Err(Exceeded::ReplyBytes) => Ok(false),
            charged => charged.map(|()| true),
        }
    }

    /// Fails before a substring is copied, if the charges for it would fail afterwards.
    fn check_substring(&self, bytes: usize) -> Result<(), Exceeded> {
        let trial = self.clone();
        trial.charge_work(0, bytes)?;
        trial.fits_reply(bytes).map(drop)
    }

    /// Executes a command of a script. Its reply goes to the script, so it counts as work and not
    /// as part of the entry's reply.
    pub(super) fn run_for_script(
        &mut self,
        databases: &mut Databases,
        entry: &mut EntryContext<'_>,
        statement: Statement,
    ) -> Result<Reply, Exceeded> {
        // What a script pops is not held, because the script may store it elsewhere.
        let pop_id = entry.pop_id.take();
        let run = || self.run(databases, entry, statement).and_then(Exceeded::check);
        let (outcome, reply_bytes) = self.budget.with_separate_reply(run);
        entry.pop_id = pop_id;
        self.charge_work(0, reply_bytes)?;
        outcome
    }

    /// Charges for visiting this many elements, and for copying this many bytes.
    pub(super) fn charge_work(&self, elements: usize, bytes: usize) -> Result<(), Exceeded> {
        self.budget.visit(elements).and(self.budget.process(bytes)).map_err(|_| Exceeded::Work)
    }

    /// Charges for storing these arguments, which a script has made and the entry does not hold.
    pub(super) fn charge_created(&self, arguments: usize, bytes: usize) -> Result<(), Exceeded> {
        let bytes = Budget::size_of_elements(arguments, bytes);
        self.budget.create(bytes).map_err(|_| Exceeded::CreatedBytes)
    }

    /// Charges for the result of a script.
    pub(super) fn charge_reply(&self, outcome: Reply) -> Result<Reply, Exceeded> {
        self.budget.reply(outcome.items(), outcome.bytes())?;
        Ok(outcome)
    }

    /// The seed of a script's random numbers.
    pub(super) fn next_seed(&self) -> u64 {
        self.random.below(1 << 31) as u64
    }

    fn evaluate(
        &self,
        store: &Store,
        query: &Query,
        entry: &EntryContext<'_>,
    ) -> Result<Reply, Exceeded> {
        let visits_per_key = self.prepare_listing(query)?;
        // Each key that is visited may become an item of the reply.
        let memory_left = self.budget.memory_left();
        let keys_in_memory = memory_left / Budget::size_of_elements(1, 0);
        let keys_in_time = self.budget.work_left() / visits_per_key;
        let keys_max = keys_in_time.min(keys_in_memory);
        let mut context = QueryContext {
            applied_index: entry.index,
            now_ms: store.clock_ms(),
            work_left: keys_max,
            reply_bytes_max: ENTRY_REPLY_BYTES_MAX.min(memory_left),
            version: entry.version,
        };
        let exceeded =
            if keys_max < keys_in_time { Exceeded::CreatedBytes } else { Exceeded::Work };
        let outcome = finished(store.evaluate(query, &mut context)).ok_or(exceeded)?;
        // A RANGE that has too many pairs is an ordinary error, unless it has also used all work.
        if context.work_left == 0
            && let Some(InvalidRequest::TooManyKeys { .. }) = outcome.as_invalid()
        {
            return Err(exceeded);
        }
        let is_too_big = matches!(outcome.as_invalid(), Some(InvalidRequest::ReplyTooBig { .. }));
        if is_too_big && memory_left < ENTRY_REPLY_BYTES_MAX {
            return Err(Exceeded::CreatedBytes);
        }
        let copied_bytes = if let Query::GetRange { .. } = query { outcome.bytes() } else { 0 };
        // A page that is too large has not counted its keys.
        if let (true, Query::Scan { count, .. }) = (is_too_big, query) {
            self.budget.surcharge(keys_max.min(*count) * visits_per_key)?;
        }
        let charged = self.budget.visit((keys_max - context.work_left) * visits_per_key);
        charged.and(self.budget.process(copied_bytes))?;
        if keys_max > context.work_left {
            self.budget.reply_items(outcome.items())?;
        }
        Ok(outcome)
    }

    /// Charges for the glob of a query, if any. Returns what each key that it visits counts.
    fn prepare_listing(&self, query: &Query) -> Result<usize, Exceeded> {
        let visits = 1 + self.budget.visits_of(Step::NextKey);
        let (Query::Keys { pattern } | Query::Scan { pattern: Some(pattern), .. }) = query else {
            return Ok(visits);
        };
        self.budget.charge(Step::CompileGlob, pattern.len())?;
        Ok(visits + self.budget.visits_of(Step::MatchGlob))
    }

    /// Charges for the stored data that a command is about to copy or hash. A call does so itself.
    fn charge(
        &self,
        store: &Store,
        command: &Command,
        entry: &EntryContext<'_>,
    ) -> Result<(), Exceeded> {
        let (processed_bytes, created_bytes) = match command {
            Command::Append { key, .. } => (store.string_bytes(key), 0),
            Command::Rename { key, .. } => {
                (store.find(key).map_or(0, |it| it.value.rehashed_bytes()), 0)
            }
            Command::SetRange { key, offset, value, value_bytes_max } => {
                let is_written = !value.is_empty() && offset < value_bytes_max;
                let start = if is_written { usize::try_from(*offset).unwrap_or(0) } else { 0 };
                let old_bytes = store.string_bytes(key);
                (old_bytes.max(start), start.saturating_sub(old_bytes))
            }
            Command::Copy { key, new_key, replace } => {
                let is_copied = *replace || store.find(new_key).is_none();
                // A copy of a collection shares its memory, but only until the next restart.
                let source = store.find(key).filter(|_| is_copied);
                source.map_or((0, 0), |it| (store.string_bytes(key), Budget::size_of(it.value)))
            }
            _ => return Ok(()),
        };
        // Only strings are processed.
        if processed_bytes > 0 {
            let left = self.string_bytes_left.get().checked_sub(created_bytes);
            self.string_bytes_left.set(left.ok_or(Exceeded::CreatedStringBytes)?);
        }
        if let Command::Append { key, value, .. } | Command::SetRange { key, value, .. } = command {
            let old = store.find(key);
            self.budget.edit(entry, old, processed_bytes, 1 + value.len() / BYTES_PER_EDIT)?;
            self.budget.create(created_bytes)?;
            return Ok(self.budget.rewrite(old, processed_bytes, entry.index)?);
        }
        self.budget.process(processed_bytes)?;
        self.budget.create(created_bytes)?;
        if let Command::Copy { .. } = command {
            self.budget.charge(Step::CopyBlock, processed_bytes / BLOCK_BYTES)?;
        }
        Ok(())
    }
}

/// For the failures of a [`Budget`], which has no others.
impl From<Failure> for Exceeded {
    fn from(failure: Failure) -> Exceeded {
        match failure {
            Failure::Error(error) => Exceeded::check(error).err().unwrap_or(Exceeded::Work),
            Failure::OutOfWork { .. } => Exceeded::Work,
        }
    }
}

impl Databases {
    /// Executes `Command::Flush`. A server that has not applied version 6 yet proposes it both for
    /// FLUSHDB and for FLUSHALL. Guessing would delete too much or too little.
    pub(super) fn execute_flush(
        &mut self,
        entry: &mut EntryContext<'_>,
        database: Database,
    ) -> Reply {
        if entry.version >= since::DATABASES
            && database == Database::FIRST
            && self.iter().any(|(other, store)| other != database && !store.is_empty())
        {
            return Reply::error("TRYAGAIN the cluster was being upgraded; nothing was deleted");
        }
        self.select(entry, database).execute(entry, Command::Flush)
    }
}

impl Store {
    /// The length of the string at a key, or 0 if it holds none.
    pub(super) fn string_bytes(&self, key: &[u8]) -> usize {
        match self.find(key).map(|found| found.value) {
            Some(Value::String(string)) => string.len(),
            _ => 0,
        }
    }

    /// The size of the value that the command would return if executed now.
    pub(super) fn returned_bytes(&self, command: &Command) -> usize {
        match command {
            Command::Set { key, answer: SetReply::Old, .. }
            | Command::GetAndDelete { key }
            | Command::GetAndExpire { key, .. } => self.string_bytes(key),
            _ => 0,
        }
    }
}
