//! Requests as of cluster version 6: calls by name, and numbered databases.
//!
//! [`Command`], [`Query`] and [`Write`] are closed sets. The types here contain them, and add the
//! [`Call`], which can name any command of the [data types](crate::kv::types). A [`Proposal`] that
//! a `Write` can express is encoded as that `Write`, so that servers of every version can apply it.
//!
//! Postcard encodes variants and fields by position. Add new variants at the end.

use serde::{Deserialize, Serialize};

use super::{Bytes, Command, Database, Operation, Query, ScriptAction, ScriptCall, Watch, Write};
use crate::kv::cluster::ClusterVersion;

/// A command by its name and arguments, as the client sent them.
///
/// The name is in the table of [`types`](crate::kv::types), and the number of arguments fits it.
/// All other syntax is checked when the call is executed, as in Redis.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Call {
    /// The position of the command in the table. Only its name is stored or sent.
    pub(in crate::kv) row: usize,
    pub(in crate::kv) arguments: Vec<Bytes>,
    /// Maximum length of a string that the call lengthens. The accepting server puts its own
    /// setting here, so that every server applies the same limit.
    pub(in crate::kv) value_bytes_max: u64,
}

/// What a statement does.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Action {
    /// A command on strings or keys.
    Command(Command),
    /// A query on strings or keys.
    Query(Query),
    /// Any other command, whether it reads or writes.
    Call(Call),
    /// EVAL or SCRIPT, from cluster version 6.
    Script(ScriptAction),
}

/// An action in one database.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Statement {
    /// The database that its keys are in.
    pub database: Database,
    /// What it does.
    pub action: Action,
}

/// The payload of one log entry. Each variant means what it does in [`Write`].
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Proposal {
    /// One statement.
    Single(Statement),
    /// MULTI … EXEC
    Transaction {
        /// The watched keys.
        watches: Vec<(Database, Watch)>,
        /// The steps, in order.
        statements: Vec<Statement>,
    },
    /// ONCE client sequence command
    Once {
        /// The name that the client chose for itself.
        client: Bytes,
        /// The client's sequence number, starting at 1.
        sequence: u64,
        /// The statement to execute.
        statement: Statement,
    },
}

impl Proposal {
    /// Its statements, in order.
    pub fn statements(&self) -> &[Statement] {
        match self {
            Proposal::Single(statement) | Proposal::Once { statement, .. } => {
                std::slice::from_ref(statement)
            }
            Proposal::Transaction { statements, .. } => statements,
        }
    }

    /// Its calls of scripts, in order.
    pub(crate) fn script_calls(&mut self) -> impl Iterator<Item = &mut ScriptCall> {
        let statements = match self {
            Proposal::Single(statement) | Proposal::Once { statement, .. } => {
                std::slice::from_mut(statement)
            }
            Proposal::Transaction { statements, .. } => statements,
        };
        statements.iter_mut().filter_map(|statement| match &mut statement.action {
            Action::Script(ScriptAction::Run(call)) => Some(&mut **call),
            _ => None,
        })
    }

    /// Whether a [`Write`] can express it.
    pub(in crate::kv) fn is_write(&self) -> bool {
        match self {
            Proposal::Single(it) | Proposal::Once { statement: it, .. } => {
                it.database == Database::FIRST && matches!(it.action, Action::Command(_))
            }
            Proposal::Transaction { watches, statements } => {
                watches.iter().all(|(database, _)| *database == Database::FIRST)
                    && statements.iter().all(Statement::is_operation)
            }
        }
    }

    /// The same as a [`Write`], unless it has a call or uses a database other than 0.
    #[allow(clippy::result_large_err)] // the proposal itself, which is no larger than a write
    pub fn into_write(self) -> Result<Write, Proposal> {
        use Action::Command as Plain;
        const FIRST: Database = Database::FIRST;
        let is_write = self.is_write();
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

impl From<Write> for Proposal {
    fn from(write: Write) -> Proposal {
        let first = |action| Statement { database: Database::FIRST, action };
        match write {
            Write::Command(command) => Proposal::Single(first(Action::Command(command))),
            Write::Transaction { watches, operations } => Proposal::Transaction {
                watches: watches.into_iter().map(|watch| (Database::FIRST, watch)).collect(),
                statements: operations.into_iter().map(|it| first(it.into())).collect(),
            },
            Write::Once { client, sequence, command } => {
                Proposal::Once { client, sequence, statement: first(Action::Command(command)) }
            }
        }
    }
}

impl From<Operation> for Action {
    fn from(operation: Operation) -> Action {
        match operation {
            Operation::Command(command) => Action::Command(command),
            Operation::Query(query) => Action::Query(query),
        }
    }
}

impl Action {
    /// The lowest cluster version whose servers know this action.
    pub fn since(&self) -> ClusterVersion {
        match self {
            Action::Command(_) | Action::Query(_) => ClusterVersion::V1,
            Action::Call(call) => call.spec().since,
            Action::Script(_) => ClusterVersion::V6,
        }
    }
}

impl Statement {
    /// Whether an [`Operation`] can express it.
    fn is_operation(&self) -> bool {
        self.database == Database::FIRST
            && matches!(self.action, Action::Command(_) | Action::Query(_))
    }

    /// Its action as an [`Operation`], unless it is a call or a script.
    pub(in crate::kv) fn into_operation(self) -> Option<Operation> {
        match self.action {
            Action::Command(command) => Some(Operation::Command(command)),
            Action::Query(query) => Some(Operation::Query(query)),
            Action::Call(_) | Action::Script(_) => None,
        }
    }
}

/// Starts the lower bound of a range that carries a statement.
const STATEMENT_MARK: u8 = 0xff;

/// The gateway queues reads as [`Query`] values, and passes them to the state machine unchanged. A
/// statement that only reads makes that trip inside a range that no client can send, like
/// [`Query::time`]. If such a query enters the log, it is only an empty range.
impl Query {
    /// Wraps a statement that only reads.
    pub fn carrying(statement: &Statement) -> Query {
        let bytes = postcard::to_extend(statement, vec![STATEMENT_MARK]);
        let from = bytes.expect("writing to memory cannot fail").into();
        Query::Range { from, to: Some(Bytes::default()), pairs_max: 0 }
    }

    /// What [`Query::carrying`] has wrapped.
    pub fn carried(&self) -> Option<Statement> {
        postcard::from_bytes(self.carried_bytes()?).ok()
    }

    /// The same, still encoded.
    pub(super) fn carried_bytes(&self) -> Option<&[u8]> {
        let Query::Range { from, to: Some(to), pairs_max: 0 } = self else { return None };
        from.strip_prefix(&[STATEMENT_MARK]).filter(|_| to.is_empty())
    }
}
