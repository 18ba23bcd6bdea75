//! The JSON in which the golden files describe a write.

use raft_server::internals::kv::bytes::Bytes;
use raft_server::internals::kv::database::Database;
use raft_server::internals::kv::request::{Action, Command, Proposal, Statement, Watch};
use serde::Deserialize;

/// A write that cluster version 1 can execute. It has no databases.
#[derive(Deserialize)]
enum Version1 {
    Command(Command),
    Transaction { watches: Vec<Watch>, operations: Vec<Action> },
    Once { client: Bytes, sequence: u64, command: Command },
}

/// The server reads a proposal with a decoder that bounds its size, and not through serde.
#[derive(Deserialize)]
#[serde(remote = "Proposal")]
enum General {
    Single(Statement),
    Transaction { watches: Vec<(Database, Watch)>, statements: Vec<Statement> },
    Once { client: Bytes, sequence: u64, statement: Statement },
}

pub fn single(command: Command) -> Proposal {
    Proposal::Single(Statement::in_first(Action::Command(command)))
}

pub fn once(client: Bytes, sequence: u64, command: Command) -> Proposal {
    Proposal::Once { client, sequence, statement: Statement::in_first(Action::Command(command)) }
}

pub fn parse_version_1(json: &str) -> Proposal {
    match serde_json::from_str(json).expect(json) {
        Version1::Command(command) => single(command),
        Version1::Transaction { watches, operations } => Proposal::Transaction {
            watches: watches.into_iter().map(|watch| (Database::FIRST, watch)).collect(),
            statements: operations.into_iter().map(Statement::in_first).collect(),
        },
        Version1::Once { client, sequence, command } => once(client, sequence, command),
    }
}

pub fn parse_general(json: &str) -> Proposal {
    General::deserialize(&mut serde_json::Deserializer::from_str(json)).expect(json)
}
