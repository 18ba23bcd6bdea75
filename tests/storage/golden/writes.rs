//! The JSON in which the golden files describe a write.

use byteview::ByteView;
use raft_server::internals::kv::bytes::Bytes;
use raft_server::internals::kv::database::Database;
use raft_server::internals::kv::request::{Action, Command, Proposal, Statement, Watch, encoding};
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

/// The entry for such a write, in the layout of the releases up to 0.2.0.
pub fn encode_version_1(json: &str, revision: u64) -> ByteView {
    let body = match serde_json::from_str(json).expect(json) {
        Version1::Command(command) => return encoding::encode(&single(command), revision),
        Version1::Transaction { watches, operations } => {
            postcard::to_vec(&(1_u8, watches, operations))
        }
        Version1::Once { client, sequence, command } => {
            postcard::to_vec(&(2_u8, client, sequence, command))
        }
    };
    // The header and the revision are those of any write. This one has a tag and a byte.
    let flush = encoding::encode(&single(Command::Flush), revision);
    ByteView::new(&[&flush[..flush.len() - 2], &body.expect("memory")].concat())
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
