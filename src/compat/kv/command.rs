//! The released request types and their methods, as adapters over `kv::request`.

use crate::kv::cluster::ClusterVersion;
use crate::kv::request::cost::OVERHEAD_BYTES;
use crate::kv::request::encoding::legacy;
use crate::kv::request::{self, Cost};

pub use super::encoding;
pub use super::replies::{DeferredQuery, Outcome, Shape};
pub use super::requests::{Action, Command, Operation, Proposal, Query, Statement, Write};
pub use crate::kv::arity::Arity;
pub use crate::kv::bytes::{Bytes, parse_integer};
pub use crate::kv::database::Database;
pub use crate::kv::read_context::ReadClock;
pub use crate::kv::request::{
    Call, Condition, Deadline, DeadlineFormat, ExpireCondition, Expiry, RangeLimit, RequestId,
    ScriptAction, ScriptCall, ScriptDigest, SetReply, SetReply as SetAnswer, Watch,
};
pub use crate::kv::store::{Change, Effect, Event};

pub mod coalesce {
    pub use crate::kv::request::coalesce::COALESCED_KEYS_MAX;
}

/// Starts the lower bound of a range that carries a statement.
const STATEMENT_MARK: u8 = 0xff;

impl Write {
    pub fn once(client: Bytes, sequence: u64, command: Command) -> Write {
        Write::Once { client, sequence, command }
    }

    pub fn bytes(&self) -> usize {
        self.cost().bytes + if matches!(self, Write::Command(_)) { OVERHEAD_BYTES } else { 0 }
    }

    forward!(fn needs_space(&self) -> bool => cost().needs_space);

    pub fn allocation_bytes(&self) -> usize {
        self.cost().memory_bytes
    }

    pub fn coalesce(&mut self, next: &Write) -> bool {
        let (Write::Command(batch), Write::Command(next)) = (self, next) else { return false };
        let mut merged = batch.statement();
        let is_merged = merged.coalesce(&mut next.statement());
        if let request::Action::Command(merged) = merged.action {
            *batch = merged.into();
        }
        is_merged
    }

    fn cost(&self) -> Cost {
        Cost::of(&self.clone().into())
    }

    deprecated!(fn needs_room(&self) -> bool => needs_space);
    deprecated!(fn made_bytes(&self) -> usize => allocation_bytes);
    deprecated!(fn join(&mut self, next: &Write) -> bool => coalesce);
}

impl Command {
    pub fn set(key: Bytes, value: Bytes, condition: Condition) -> Command {
        request::Command::set(key, value, condition).into()
    }

    forward!(fn bytes(&self) -> usize => statement().bytes);

    fn statement(&self) -> request::Statement {
        request::Statement::in_first(request::Action::Command(self.clone().into()))
    }
}

impl Query {
    pub fn time() -> Query {
        request::Query::Time.into()
    }

    pub fn is_time(&self) -> bool {
        *self == Query::time()
    }

    pub fn carrying(statement: &Statement) -> Query {
        let bytes = postcard::to_extend(statement, vec![STATEMENT_MARK]);
        let from = bytes.expect("writing to memory cannot fail").into();
        Query::Range { from, to: Some(Bytes::default()), pairs_max: 0 }
    }

    pub fn carried(&self) -> Option<Statement> {
        let Query::Range { from, to: Some(to), pairs_max: 0 } = self else { return None };
        postcard::from_bytes(from.strip_prefix(&[STATEMENT_MARK]).filter(|_| to.is_empty())?).ok()
    }

    forward!(fn requests(&self) -> usize => statement().requests);
    forward!(fn bytes(&self) -> usize => statement().bytes);

    pub fn reply_bytes_max(&self) -> usize {
        Cost::of_statement(&self.statement()).memory_bytes
    }

    pub fn coalesce(&mut self, next: &Query) -> bool {
        let mut merged = self.statement();
        let is_merged = merged.coalesce(&mut next.statement());
        if is_merged {
            *self = merged.into();
        }
        is_merged
    }

    fn statement(&self) -> request::Statement {
        request::Statement::in_first(request::Action::Query(self.clone().into()))
    }

    deprecated!(fn answer_bytes_max(&self) -> usize => reply_bytes_max);
    deprecated!(fn join(&mut self, next: &Query) -> bool => coalesce);
}

impl RangeLimit {
    #[doc(hidden)]
    pub fn of(pairs_max: usize) -> RangeLimit {
        legacy::range_limit::from_number(pairs_max)
    }

    #[doc(hidden)]
    pub fn pairs_max(self) -> usize {
        legacy::range_limit::to_number(self)
    }
}

impl Action {
    pub fn since(&self) -> ClusterVersion {
        request::Action::from(self.clone()).since()
    }
}

impl Statement {
    pub fn bytes(&self) -> usize {
        request::Statement::from(self.clone()).bytes()
    }

    fn into_operation(self) -> Option<Operation> {
        match self.action {
            Action::Command(command) => Some(Operation::Command(command)),
            Action::Query(query) => Some(Operation::Query(query)),
            Action::Call(_) | Action::Script(_) => None,
        }
    }
}

impl Proposal {
    pub fn statements(&self) -> &[Statement] {
        match self {
            Proposal::Single(statement) | Proposal::Once { statement, .. } => {
                std::slice::from_ref(statement)
            }
            Proposal::Transaction { statements, .. } => statements,
        }
    }

    pub fn bytes(&self) -> usize {
        Cost::of(&self.clone().into()).bytes
    }

    #[allow(clippy::result_large_err)] // the proposal itself, which is no larger than a write
    pub fn into_write(self) -> Result<Write, Proposal> {
        use Action::Command as Plain;
        const FIRST: Database = Database::FIRST;
        let is_write = legacy::can_express(&self.clone().into());
        match self {
            Proposal::Single(Statement { database: FIRST, action: Plain(command) }) => {
                Ok(Write::Command(command))
            }
            Proposal::Once {
                client,
                sequence,
                statement: Statement { database: FIRST, action: Plain(command) },
            } => Ok(Write::Once { client, sequence, command }),
            Proposal::Transaction { watches, statements } if is_write => {
                let operations = statements.into_iter().filter_map(Statement::into_operation);
                let watches = watches.into_iter().map(|(_, watch)| watch).collect();
                Ok(Write::Transaction { watches, operations: operations.collect() })
            }
            proposal => Err(proposal),
        }
    }
}

display_as!(Write => request::Proposal::from);
display_as!(Proposal => request::Proposal::from);
display_as!(Statement => request::Statement::from);
display_as!(Command => request::Command::from);
display_as!(Query => request::Statement::from);
