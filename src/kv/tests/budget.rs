//! The budget of a transaction.

use proptest::prelude::*;

use super::model::Model;
use super::*;
use crate::limits::{
    TRANSACTION_CREATED_BYTES_MAX, TRANSACTION_PROCESSED_BYTES_MAX, V4_VALUE_BYTES_MAX,
};

/// The longest transaction that a server of version 4 accepts by default.
const COMMANDS: usize = 1024;

const MIB: usize = V4_VALUE_BYTES_MAX;

/// A SETRANGE that leaves a value of at least `length` bytes.
fn extend(key: &str, length: usize) -> Operation {
    let (key, offset, value) = (bytes(key), length as u64 - 1, bytes("x"));
    Operation::Command(Command::SetRange { key, offset, value, value_bytes_max: 4 * MIB as u64 })
}

fn copy(key: &str, new_key: &str) -> Operation {
    Operation::Command(Command::Copy { key: bytes(key), new_key: bytes(new_key), replace: true })
}

fn rename(key: &str, new_key: &str) -> Operation {
    let (key, new_key) = (bytes(key), bytes(new_key));
    Operation::Command(Command::Rename { key, new_key, if_absent: false })
}

fn append(key: &str) -> Operation {
    let value_bytes_max = 4 * MIB as u64;
    Operation::Command(Command::Append { key: bytes(key), value: bytes("x"), value_bytes_max })
}

fn transaction(operations: impl IntoIterator<Item = Operation>) -> Write {
    Write::Transaction { watches: Vec::new(), operations: operations.into_iter().collect() }
}

/// Runs `count` operations, after a DEL, on a store that holds 1 MiB under `a`. Returns the budget
/// that they exceed, if any, and checks that nothing was executed then.
fn exceeded(
    mut server: Server,
    count: usize,
    operation: impl Fn(usize) -> Operation,
) -> Option<usize> {
    server.write(transaction([extend("a", MIB), Operation::Command(set("kept", "v"))]));
    server.changes.clear();
    let before = server.machine.store().bytes();
    let operations = [Operation::Command(delete("kept"))].into_iter();
    let outcome = server.write(transaction(operations.chain((0..count).map(operation))));
    server.machine.store().check();
    match outcome {
        Outcome::TooBig { bytes_max, .. } => {
            assert_eq!((server.machine.store().bytes(), server.changes.len()), (before, 0));
            Some(bytes_max)
        }
        Outcome::List(outcomes) => {
            assert_eq!((outcomes.len(), &outcomes[0]), (count + 1, &Outcome::Integer(1)));
            None
        }
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_transaction_that_creates_too_much_is_not_executed() {
    let fitting = TRANSACTION_CREATED_BYTES_MAX / MIB;
    let kinds: [fn(usize) -> Operation; 3] = [
        |number| extend(&number.to_string(), MIB),
        |number| copy("a", &number.to_string()),
        // The copied value does not exist before the transaction.
        |number| if number == 0 { extend("b", MIB) } else { copy("b", &number.to_string()) },
    ];
    for kind in kinds {
        assert_eq!(exceeded(Server::at_version_2(), fitting, kind), None);
        let budget = exceeded(Server::at_version_2(), fitting + 1, kind);
        assert_eq!(budget, Some(TRANSACTION_CREATED_BYTES_MAX));
        assert_eq!(exceeded(Server::default(), fitting + 1, kind), None, "version 1 has no budget");
    }
}

#[test]
fn a_transaction_that_processes_too_much_is_not_executed() {
    let kinds: [fn(usize) -> Operation; 4] = [
        |_| append("a"),
        |_| copy("a", "b"),
        |number| if number % 2 == 0 { rename("a", "b") } else { rename("b", "a") },
        |_| Operation::Query(Query::GetRange { key: bytes("a"), start: 1, end: -1 }),
    ];
    for kind in kinds {
        let budget = exceeded(Server::at_version_2(), COMMANDS, kind);
        assert_eq!(budget, Some(TRANSACTION_PROCESSED_BYTES_MAX));
    }
}

#[test]
fn the_longest_transaction_on_values_of_ordinary_size_is_executed() {
    let kinds: [fn(usize) -> Operation; 3] =
        [|_| append("log"), |_| extend("b", 64 * 1024), |it| extend(&it.to_string(), 16 * 1024)];
    for kind in kinds {
        assert_eq!(exceeded(Server::at_version_2(), COMMANDS, kind), None);
    }
}

fn operation() -> impl Strategy<Value = Operation> {
    let key = || (0..12_u8).prop_map(|number| number.to_string());
    prop_oneof![
        3 => (key(), 1..=4_usize).prop_map(|(key, size)| extend(&key, size * MIB)),
        3 => (key(), key()).prop_map(|(key, new_key)| copy(&key, &format!("{new_key}c"))),
        1 => (key(), key()).prop_map(|(key, new_key)| rename(&key, &new_key)),
        1 => key().prop_map(|key| append(&key)),
        1 => key().prop_map(|key| Operation::Command(delete(&key))),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(8))]

    /// The model measures every transaction, so this also tests `may_exceed_budget`.
    #[test]
    fn budgets_agree_with_the_model(
        transactions in proptest::collection::vec(proptest::collection::vec(operation(), 2..24), 3),
    ) {
        let (mut server, mut model) = (Server::at_version_2(), Model::default());
        model.has_budgets = true;
        for operations in transactions {
            let write = transaction(operations);
            let outcome = server.write(write.clone());
            model.advance(server.machine.applied_index(), server.now_ms);
            prop_assert_eq!(outcome, model.apply(&write));
            prop_assert_eq!(server.machine.store().len(), model.pairs.len());
        }
    }
}
