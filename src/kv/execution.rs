//! The budget of one entry.
//!
//! A write blocks the applier of every server while it runs, and again at every replay. So an entry
//! has one [`Budget`] for the work that it does, the bytes that it creates and the size of its
//! reply. A statement is charged before it changes anything.

use super::cluster::ClusterVersion;
use super::database::Database;
use super::read_context::QueryContext;
use super::reply::{InvalidRequest, Reply};
use super::request::{Action, Command, Query, SetReply, Statement};
use super::store::{Databases, EntryContext, Store, Value};
use super::types::{Budget, Random};
use crate::limits::{
    ENTRY_CREATED_BYTES_MAX, ENTRY_CREATED_STRING_BYTES_MAX, ENTRY_REPLY_BYTES_MAX, ENTRY_WORK_MAX,
    SCRIPT_MEMORY_BYTES_MAX, SCRIPT_STEPS_MAX,
};

/// The part of an entry's budget that a statement does not fit in.
#[derive(Clone, Copy, Debug)]
pub(super) enum Exceeded {
    Work,
    CreatedBytes,
    CreatedStringBytes,
    ReplyBytes,
    ScriptSteps,
    ScriptMemory,
    /// A script has grown a full store.
    Space,
}

impl Exceeded {
    /// The error for a `request` of which nothing was executed.
    pub(super) fn refusal(self, request: &str) -> Reply {
        let (verb, max, unit) = match self {
            Exceeded::Work => ("visit", ENTRY_WORK_MAX, "keys, elements or blocks of 256 bytes"),
            Exceeded::CreatedBytes => ("create", ENTRY_CREATED_BYTES_MAX, "bytes"),
            Exceeded::CreatedStringBytes => {
                ("create", ENTRY_CREATED_STRING_BYTES_MAX, "bytes of strings")
            }
            Exceeded::ReplyBytes => ("return", ENTRY_REPLY_BYTES_MAX, "bytes"),
            Exceeded::ScriptSteps => ("run", SCRIPT_STEPS_MAX as usize, "steps of Lua"),
            Exceeded::ScriptMemory => ("use", SCRIPT_MEMORY_BYTES_MAX, "bytes of memory in Lua"),
            Exceeded::Space => {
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

    /// Recognizes the failures of a [`Budget`].
    fn check(outcome: Reply) -> Result<Reply, Exceeded> {
        match outcome.as_invalid() {
            Some(InvalidRequest::OutOfWork { .. }) => Err(Exceeded::Work),
            Some(InvalidRequest::CreatesTooMuch { .. }) => Err(Exceeded::CreatedBytes),
            Some(InvalidRequest::ReplyTooBig { .. }) => Err(Exceeded::ReplyBytes),
            _ => Ok(outcome),
        }
    }
}

/// What the statements of one entry share.
#[derive(Clone)]
pub(super) struct Execution {
    budget: Budget,
    random: Random,
    string_bytes_left: usize,
}

impl Execution {
    pub(super) fn new(entry: &EntryContext<'_>, databases: &Databases) -> Execution {
        Execution {
            budget: Budget::new(ENTRY_WORK_MAX, ENTRY_REPLY_BYTES_MAX, ENTRY_CREATED_BYTES_MAX),
            random: Random::new(entry.index ^ databases.first().clock_ms() << 20),
            string_bytes_left: ENTRY_CREATED_STRING_BYTES_MAX,
        }
    }

    /// Executes a statement. One that exceeds the budget changes nothing.
    ///
    /// If the reply to a command or a query does not fit, that is its outcome and not an error
    /// here: the rest of a transaction goes on, as it does below version 6.
    pub(super) fn run(
        &mut self,
        databases: &mut Databases,
        entry: &mut EntryContext<'_>,
        statement: Statement,
    ) -> Result<Reply, Exceeded> {
        let store = databases.get(statement.database);
        let too_big = || Reply::reply_too_big(ENTRY_REPLY_BYTES_MAX);
        let Statement { database, action } = statement;
        Exceeded::check(match action {
            Action::Call(call) if call.writes() || call.inspects() => {
                call.execute(databases, database, entry, &self.budget, &self.random)
            }
            Action::Call(call) => call.evaluate(store, None, &self.budget, &self.random),
            Action::Query(query) => {
                let reply = self.evaluate(store, &query, entry)?;
                let fits = self.budget.reply(0, reply.bytes()).is_ok();
                return Ok(if fits { reply } else { too_big() });
            }
            // Check before executing, because GETDEL deletes the only copy of the value.
            Action::Command(it) if self.budget.reply(0, store.returned_bytes(&it)).is_err() => {
                return Ok(too_big());
            }
            Action::Command(Command::Flush) => databases.execute_flush(entry, database),
            Action::Command(command) => {
                self.charge(store, &command)?;
                databases.select(entry, database).execute(entry, command)
            }
            Action::Script(_) => unreachable!("`Scripting::run` executes scripts"),
        })
    }

    /// Executes a command of a script. Its reply goes to the script, so it counts as work and not
    /// as part of the entry's reply.
    pub(super) fn run_for_script(
        &mut self,
        databases: &mut Databases,
        entry: &mut EntryContext<'_>,
        statement: Statement,
    ) -> Result<Reply, Exceeded> {
        let used_bytes = self.budget.replace_reply_bytes(0);
        let outcome = self.run(databases, entry, statement).and_then(Exceeded::check);
        let reply_bytes = self.budget.replace_reply_bytes(used_bytes);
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
        self.budget.reply(outcome.items(), outcome.bytes()).map_err(|_| Exceeded::ReplyBytes)?;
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
        let mut context = QueryContext {
            applied_index: entry.index,
            now_ms: store.clock_ms(),
            work_left: self.budget.work_left(),
            reply_bytes_max: ENTRY_REPLY_BYTES_MAX,
            version: entry.version,
        };
        let outcome = store.evaluate(query, &mut context);
        // A RANGE has a limit of its own, which is an ordinary error.
        let is_out_of_work = context.work_left == 0 || !matches!(query, Query::Range { .. });
        if is_out_of_work && outcome.is_too_many_keys() {
            return Err(Exceeded::Work);
        }
        let copied_bytes = if let Query::GetRange { .. } = query { outcome.bytes() } else { 0 };
        let charged = self.budget.visit(self.budget.work_left() - context.work_left);
        charged.and(self.budget.process(copied_bytes)).map_err(|_| Exceeded::Work)?;
        Ok(outcome)
    }

    /// Charges for the stored data that a command is about to copy or hash. A call does so itself.
    fn charge(&mut self, store: &Store, command: &Command) -> Result<(), Exceeded> {
        let (processed_bytes, created_bytes) = match command {
            Command::Append { key, .. } | Command::Rename { key, .. } => {
                (store.string_bytes(key), 0)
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
            let left = self.string_bytes_left.checked_sub(created_bytes);
            self.string_bytes_left = left.ok_or(Exceeded::CreatedStringBytes)?;
        }
        self.budget.process(processed_bytes).map_err(|_| Exceeded::Work)?;
        self.budget.create(created_bytes).map_err(|_| Exceeded::CreatedBytes)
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
        if entry.version >= ClusterVersion::V6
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
