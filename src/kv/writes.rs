//! Executes the proposal in a log entry: one statement, a transaction, or a statement under ONCE.
//!
//! A write blocks the applier of every server while it runs, and again at every replay. So an entry
//! has one [`Budget`] for the work that it does, the bytes that it creates and the size of its
//! reply. A statement is charged before it changes anything.

use super::cluster::ClusterVersion;
use super::command::{
    Action, Bytes, Command, Outcome, Proposal, Query, QueryContext, SetReply, Statement,
};
use super::machine::StateMachine;
use super::store::{Databases, EntryContext, Store, Value};
use super::types::{Budget, Random};
use crate::limits::{
    ENTRY_CREATED_BYTES_MAX, ENTRY_CREATED_STRING_BYTES_MAX, ENTRY_REPLY_BYTES_MAX, ENTRY_WORK_MAX,
};

impl StateMachine {
    pub(super) fn execute(&mut self, entry: &mut EntryContext<'_>, proposal: Proposal) -> Outcome {
        if entry.version < ClusterVersion::V5 && !proposal.is_write() {
            return Outcome::error("ERR this command needs cluster version 5");
        }
        if proposal.statements().iter().any(|it| it.action.since() > entry.version) {
            return Outcome::error("ERR this command needs cluster version 6");
        }
        match proposal {
            Proposal::Single(statement) => self.databases.execute_single(entry, statement),
            Proposal::Transaction { watches, statements } => {
                self.databases.execute_transaction(entry, &watches, statements)
            }
            Proposal::Once { client, sequence, statement } => {
                self.execute_once(entry, client, sequence, statement)
            }
        }
    }

    fn execute_once(
        &mut self,
        entry: &mut EntryContext<'_>,
        client: Bytes,
        sequence: u64,
        statement: Statement,
    ) -> Outcome {
        let clock_ms = self.clock_ms();
        if let Some(cached) = self.once.lookup(entry.index, clock_ms, &client, sequence) {
            return cached;
        }
        let outcome = self.databases.execute_single(entry, statement);
        self.once.record(entry.index, clock_ms, entry.version, (client, sequence), &outcome);
        outcome
    }
}

impl Databases {
    fn execute_single(&mut self, entry: &mut EntryContext<'_>, statement: Statement) -> Outcome {
        match statement.action {
            // Any other command handles no stored data but one string, which is within the budget.
            Action::Command(command) if !matches!(command, Command::Copy { .. }) => {
                self.execute_command(entry, statement.database, command)
            }
            _ => {
                entry.merge_events();
                let outcome = Execution::new(entry, self).run(self, entry, statement);
                outcome.unwrap_or_else(|exceeded| exceeded.refusal("command"))
            }
        }
    }
}

/// The part of an entry's budget that a statement does not fit in.
#[derive(Clone, Copy, Debug)]
pub(super) enum Exceeded {
    Work,
    CreatedBytes,
    CreatedStringBytes,
    ReplyBytes,
}

impl Exceeded {
    /// The error for a `request` of which nothing was executed.
    pub(super) fn refusal(self, request: &str) -> Outcome {
        let (verb, max, unit) = match self {
            Exceeded::Work => ("visit", ENTRY_WORK_MAX, "keys, elements or blocks of 256 bytes"),
            Exceeded::CreatedBytes => ("create", ENTRY_CREATED_BYTES_MAX, "bytes"),
            Exceeded::CreatedStringBytes => {
                ("create", ENTRY_CREATED_STRING_BYTES_MAX, "bytes of strings")
            }
            Exceeded::ReplyBytes => ("return", ENTRY_REPLY_BYTES_MAX, "bytes"),
        };
        Outcome::error(&format!(
            "TOOBIG the {request} would {verb} more than {max} {unit}, the fixed limit of one \
             write or transaction; nothing was executed, split it into smaller ones"
        ))
    }

    /// Recognizes the failures of a [`Budget`].
    fn check(outcome: Outcome) -> Result<Outcome, Exceeded> {
        match outcome {
            Outcome::TooMany { keys_max: ENTRY_WORK_MAX } => Err(Exceeded::Work),
            Outcome::TooBig { bytes_max: ENTRY_CREATED_BYTES_MAX, .. } => {
                Err(Exceeded::CreatedBytes)
            }
            Outcome::ReplyTooBig { .. } => Err(Exceeded::ReplyBytes),
            outcome => Ok(outcome),
        }
    }
}

/// What the statements of one entry share.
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
    /// here: the rest of a transaction goes on, as it does below version 5.
    pub(super) fn run(
        &mut self,
        databases: &mut Databases,
        entry: &mut EntryContext<'_>,
        statement: Statement,
    ) -> Result<Outcome, Exceeded> {
        let store = databases.get(statement.database);
        let mut context = QueryContext {
            applied_index: entry.index,
            now_ms: store.clock_ms(),
            work_left: self.budget.work_left(),
            reply_bytes_max: ENTRY_REPLY_BYTES_MAX,
            version: entry.version,
        };
        let too_big = Outcome::ReplyTooBig { bytes_max: ENTRY_REPLY_BYTES_MAX };
        match &statement.action {
            Action::Query(query) => {
                let outcome = self.evaluate(store, query, context)?;
                let fits = self.budget.reply(0, outcome.bytes()).is_ok();
                return Ok(if fits { outcome } else { too_big });
            }
            // Check before executing, because GETDEL deletes the only copy of the value.
            Action::Command(command) => match self.budget.reply(0, store.returned_bytes(command)) {
                Ok(()) => self.charge(store, command)?,
                Err(_) => return Ok(too_big),
            },
            Action::Call(_) => {}
        }
        let Execution { budget, random, .. } = self;
        Exceeded::check(databases.execute(entry, statement, &mut context, budget, random))
    }

    fn evaluate(
        &self,
        store: &Store,
        query: &Query,
        mut context: QueryContext,
    ) -> Result<Outcome, Exceeded> {
        let outcome = store.evaluate(query, &mut context);
        // A RANGE has a limit of its own, which is an ordinary error.
        let is_out_of_work = context.work_left == 0 || !matches!(query, Query::Range { .. });
        if is_out_of_work && matches!(outcome, Outcome::TooMany { .. }) {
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
