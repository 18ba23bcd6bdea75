//! The released request types, and their conversion to and from those of `kv::request`.

use serde::{Deserialize, Serialize};

use crate::compat::convert_all;
use crate::kv::bytes::Bytes;
use crate::kv::database::Database;
use crate::kv::request::{
    self, Action as NewAction, Call, Command as NewCommand, Condition, Deadline, DeadlineFormat,
    ExpireCondition, Expiry, Proposal as NewProposal, Query as NewQuery, RangeLimit, ScriptAction,
    SetReply, Watch, encoding::legacy,
};

#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Command {
    Set { key: Bytes, value: Bytes, condition: Condition, expiry: Expiry, answer: SetReply },
    Delete { keys: Vec<Bytes> },
    DeleteIfEqual { key: Bytes, old: Bytes },
    GetAndDelete { key: Bytes },
    GetAndExpire { key: Bytes, expiry: Expiry },
    Append { key: Bytes, value: Bytes, value_bytes_max: u64 },
    CompareAndSet { key: Bytes, old: Bytes, new: Bytes },
    Increment { key: Bytes, delta: i64 },
    SetMany { pairs: Vec<(Bytes, Bytes)>, if_absent: bool },
    Expire { key: Bytes, deadline: Deadline, condition: ExpireCondition },
    Persist { key: Bytes },
    Flush,
    SetRange { key: Bytes, offset: u64, value: Bytes, value_bytes_max: u64 },
    Rename { key: Bytes, new_key: Bytes, if_absent: bool },
    Copy { key: Bytes, new_key: Bytes, replace: bool },
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Query {
    Get { key: Bytes },
    GetVersioned { key: Bytes },
    GetRange { key: Bytes, start: i64, end: i64 },
    Exists { keys: Vec<Bytes> },
    Type { key: Bytes },
    Length { key: Bytes },
    GetMany { keys: Vec<Bytes> },
    Range { from: Bytes, to: Option<Bytes>, pairs_max: usize },
    Scan { cursor: u64, pattern: Option<Bytes>, count: usize },
    Keys { pattern: Bytes },
    Count,
    TimeToLive { key: Bytes, format: DeadlineFormat },
    Watch { keys: Vec<Bytes> },
    AppliedIndex,
    Echo { message: Option<Bytes> },
    Acknowledge,
    GetEach { keys: Vec<Bytes> },
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Operation {
    Command(Command),
    Query(Query),
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Write {
    Command(Command),
    Transaction { watches: Vec<Watch>, operations: Vec<Operation> },
    Once { client: Bytes, sequence: u64, command: Command },
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Action {
    Command(Command),
    Query(Query),
    Call(Call),
    Script(ScriptAction),
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Statement {
    pub database: Database,
    pub action: Action,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Proposal {
    Single(Statement),
    Transaction { watches: Vec<(Database, Watch)>, statements: Vec<Statement> },
    Once { client: Bytes, sequence: u64, statement: Statement },
}

convert! {
    shared {
        Set { key, value, condition, expiry, answer },
        Delete { keys },
        DeleteIfEqual { key, old },
        GetAndDelete { key },
        GetAndExpire { key, expiry },
        Append { key, value, value_bytes_max },
        CompareAndSet { key, old, new },
        Increment { key, delta },
        SetMany { pairs, if_absent },
        Expire { key, deadline, condition },
        Persist { key },
        Flush,
        SetRange { key, offset, value, value_bytes_max },
        Rename { key, new_key, if_absent },
        Copy { key, new_key, replace },
    }
    from Command {}
    from NewCommand {}
}

convert! {
    shared {
        Get { key },
        GetVersioned { key },
        GetRange { key, start, end },
        Exists { keys },
        Type { key },
        Length { key },
        GetMany { keys },
        Scan { cursor, pattern, count },
        Keys { pattern },
        Count,
        TimeToLive { key, format },
        Watch { keys },
        AppliedIndex,
        Echo { message },
        Acknowledge,
        GetEach { keys },
    }
    from Query {
        Query::Range { from, to, pairs_max } => {
            let limit = RangeLimit::of(pairs_max);
            legacy::query::recognize(NewQuery::Range { from, to, limit })
        }
    }
    from NewQuery {
        NewQuery::Range { from, to, limit } => {
            Query::Range { from, to, pairs_max: limit.pairs_max() }
        }
        NewQuery::Time => legacy::query::time().into(),
    }
}

convert! {
    shared { Command(command), Query(query), Call(call), Script(script), }
    from Action {}
    from NewAction {}
}

convert! {
    shared { Single(statement), Once { client, sequence, statement }, }
    from Proposal {
        Proposal::Transaction { watches, statements } => {
            Self::Transaction { watches, statements: convert_all(statements) }
        }
    }
    from NewProposal {
        NewProposal::Transaction { watches, statements } => {
            Self::Transaction { watches, statements: convert_all(statements) }
        }
    }
}

impl From<Statement> for request::Statement {
    fn from(statement: Statement) -> request::Statement {
        request::Statement { database: statement.database, action: statement.action.into() }
    }
}

impl From<request::Statement> for Statement {
    fn from(statement: request::Statement) -> Statement {
        Statement { database: statement.database, action: statement.action.into() }
    }
}

impl From<Command> for Write {
    fn from(command: Command) -> Write {
        Write::Command(command)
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

impl From<Write> for request::Proposal {
    fn from(write: Write) -> request::Proposal {
        Proposal::from(write).into()
    }
}

/// A read: the statement that the query carries, or else the query itself in database 0.
impl From<Query> for request::Statement {
    fn from(query: Query) -> request::Statement {
        match query.carried() {
            Some(it @ Statement { action: Action::Query(_) | Action::Call(_), .. }) => it.into(),
            _ => request::Statement::in_first(request::Action::Query(query.into())),
        }
    }
}

impl From<request::Statement> for Query {
    fn from(statement: request::Statement) -> Query {
        match statement.into() {
            Statement { database: Database::FIRST, action: Action::Query(query) } => query,
            statement => Query::carrying(&statement),
        }
    }
}
