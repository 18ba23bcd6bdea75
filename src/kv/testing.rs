//! Shorthands with which tests build requests and apply entries.

use byteview::ByteView;

use super::StateMachine;
use super::bytes::Bytes;
use super::cluster::{ClusterVersion, Control};
use super::database::Database;
use super::machine::Applied;
use super::request::{Action, Command, Proposal, Query, Statement, Watch, encoding};
use super::store::Event;

impl From<Command> for Statement {
    fn from(command: Command) -> Statement {
        Statement::in_first(Action::Command(command))
    }
}

impl From<Query> for Statement {
    fn from(query: Query) -> Statement {
        Statement::in_first(Action::Query(query))
    }
}

impl From<Command> for Proposal {
    fn from(command: Command) -> Proposal {
        Proposal::Single(command.into())
    }
}

impl Proposal {
    pub(crate) fn once(client: Bytes, sequence: u64, command: Command) -> Proposal {
        Proposal::Once { client, sequence, statement: command.into() }
    }

    /// A transaction whose watched keys are in database 0.
    pub(crate) fn transaction(watches: Vec<Watch>, statements: Vec<Statement>) -> Proposal {
        let watches = watches.into_iter().map(|watch| (Database::FIRST, watch)).collect();
        Proposal::Transaction { watches, statements }
    }
}

impl StateMachine {
    /// An empty state at the latest cluster version, whose next entry is the first.
    pub(crate) fn at_latest_version() -> StateMachine {
        let mut machine = StateMachine::default();
        let raise = Control::RaiseVersion(ClusterVersion::LATEST);
        machine.cluster.apply(0, &raise, std::iter::empty());
        machine
    }

    /// Decodes and applies a client's write, as the applier does.
    pub(crate) fn apply_encoded(
        &mut self,
        index: u64,
        timestamp_ms: u64,
        command: &ByteView,
        events: &mut Vec<Event>,
    ) -> Applied {
        let body = encoding::decode_committed(index, command);
        self.apply_body(index, timestamp_ms, body, events).expect("it is not a control entry")
    }

    /// Applies a control entry at the next index, and discards its events.
    pub(crate) fn apply_next_control(&mut self, timestamp_ms: u64, control: &Control) {
        let index = self.applied_index() + 1;
        self.apply_leader_entry(index, timestamp_ms, Some(control), &mut Vec::new());
    }
}
