//! What a client asks of the store, from the parsed command through the log to the state machine.
//!
//! A [`Statement`] is one command in one database. A read is a statement that runs on one server. A
//! write is a [`Proposal`], which becomes one log entry: a statement, a transaction, or a statement
//! under ONCE. This module only defines them; [`StateMachine`](super::StateMachine) executes them.
//!
//! The reply to a write depends only on the write, the state and the constants in
//! [`limits`](crate::config::limits). If it depended on a server's settings or clock, servers would
//! diverge. Time is always *log time*: the timestamps that leaders put on entries, in milliseconds.
//!
//! | file | content |
//! |---|---|
//! | `command`, `query`, `range` | the commands on strings and keys, which are parsed in advance |
//! | `script` | EVAL and SCRIPT |
//! | `cost` | what a request needs, worked out once when it is admitted |
//! | `work_kind` | which writes probably take equally long |
//! | `coalesce` | merging pipelined SETs or GETs |
//! | `encoding` | the bytes of a log entry |
//! | `render` | a request as one line of text |

pub(crate) mod coalesce;
mod command;
pub(crate) mod cost;
pub(crate) mod encoding;
mod query;
pub(crate) mod range;
mod render;
mod script;
mod work_kind;

use serde::{Deserialize, Serialize};

use super::bytes::Bytes;
use super::database::Database;
use crate::kv::command_flags::Flag;

pub use command::{Command, Condition, Deadline, ExpireCondition, Expiry, SetReply};
pub use cost::Cost;
pub(crate) use cost::{Complexity, Growth, MEMORY_KEY_BYTES};
pub use query::{DeadlineFormat, KeySubset, Query};
pub use range::RangeLimit;
pub use script::{
    FunctionAction, RestorePolicy, ScriptAction, ScriptCall, ScriptDigest, ScriptSource,
};
pub(crate) use script::{ScriptLimits, digest_from_hex, digest_to_hex};
pub(crate) use work_kind::WorkKind;

/// A write: the payload of one log entry.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize)]
pub enum Proposal {
    Single(Statement),
    /// MULTI … EXEC: the statements run in order and in isolation, unless a watched key changed.
    Transaction {
        watches: Vec<(Database, Watch)>,
        statements: Vec<Statement>,
    },
    /// ONCE client sequence command: a repeated sequence number gets the cached reply.
    Once {
        /// The name that the client chose for itself.
        client: Bytes,
        /// The client's sequence number, starting at 1.
        sequence: u64,
        statement: Statement,
    },
}

/// An action in one database.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Statement {
    pub database: Database,
    pub action: Action,
}

/// What a statement does. Postcard encodes variants by position, so add new ones at the end.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Action {
    /// A write to strings or keys.
    Command(Command),
    /// A read of strings or keys.
    Query(#[serde(with = "encoding::version_1::query")] Query),
    /// Any other command, whether it reads or writes.
    Call(Call),
    /// EVAL or SCRIPT.
    Script(ScriptAction),
}

/// A command by its name and arguments, as the client sent them.
///
/// The name is in the table of `kv::commands`, and the arguments fit its arity.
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

/// A key that a transaction depends on, as observed by WATCH.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Watch {
    /// The key.
    pub key: Bytes,
    /// The applied index when WATCH ran.
    pub seen_at: u64,
    /// Whether the key existed then.
    pub existed: bool,
}

/// The size limit of the store or of one database, as set on the server that accepted a write. It
/// travels in the log entry, so that every server applies the same limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct StoreLimit {
    /// The [nominal size](crate::kv::StateMachine::nominal_bytes) at which the store is full.
    pub(crate) bytes_max: u64,
    /// How much the writes that drain a full store may add to it.
    pub(crate) reserve_bytes: u64,
}

/// Extra fields that the accepting server puts in a write's log entry, from cluster version 7 on.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Annotations {
    /// Asks the state machine to keep the elements that the write pops, so that they can be put
    /// back if the reply is lost. The number identifies the pop within its server's incarnation.
    pub(crate) hold: Option<u64>,
    /// The numbers of earlier held pops whose replies have reached their client. The state machine
    /// drops the elements of those pops.
    pub(crate) confirmed: Vec<u64>,
    /// Present if the write [drains](Proposal::drains) the store. Such a write is accepted even
    /// when the store is full.
    pub(crate) limit: Option<StoreLimit>,
    /// The limits of single databases, for such a write or a script. From cluster version 10 on.
    pub(crate) database_limits: Vec<(Database, StoreLimit)>,
}

/// Identifies a write uniquely, so that the state machine executes it at most once no matter how
/// often it is sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct RequestId {
    /// The server whose gateway accepted the request (the number of its `ServerId`).
    pub server: u32,
    /// The server's incarnation: a durable counter incremented at each start.
    pub incarnation: u64,
    /// The sequence number of the write within the incarnation, starting at 1.
    pub sequence: u64,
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

    /// Whether losing its reply would lose popped elements. The reply to a ONCE is cached instead.
    pub(crate) fn pops(&self) -> bool {
        !matches!(self, Proposal::Once { .. }) && self.statements().iter().any(Statement::pops)
    }

    /// Whether it pops and changes nothing else, so that returning its elements undoes all of it.
    pub(crate) fn only_pops(&self) -> bool {
        self.pops() && self.statements().iter().all(|it| it.pops() || it.only_reads())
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
}

impl Statement {
    /// Whether it pops elements from a list, a set or a sorted set.
    pub(crate) fn pops(&self) -> bool {
        matches!(&self.action, Action::Call(call) if call.spec().has(Flag::Pops))
    }

    /// Whether it cannot change the store. Any script might.
    pub(crate) fn only_reads(&self) -> bool {
        match &self.action {
            Action::Query(_) => true,
            Action::Call(call) => !call.writes(),
            Action::Command(_) | Action::Script(_) => false,
        }
    }

    /// An action in database 0.
    pub fn in_first(action: Action) -> Statement {
        Statement { database: Database::FIRST, action }
    }
}
