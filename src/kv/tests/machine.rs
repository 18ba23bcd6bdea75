//! Applying entries: once each, in order, and reflected in the state hash.

use super::*;

fn request(sequence: u64) -> RequestId {
    RequestId { server: 1, incarnation: 1, sequence }
}

fn tagged(request: RequestId, write: impl Into<Proposal>) -> ByteView {
    let mut bytes = encoding::encode(&write.into(), 0);
    encoding::tag(&mut bytes, request, 1);
    bytes
}

fn apply(machine: &mut StateMachine, index: u64, bytes: &ByteView) -> Applied {
    machine.apply_encoded(index, 0, bytes, &mut Vec::new())
}

/// S71: the second copy of a request has no effect and produces no outcome.
#[test]
fn a_command_that_is_in_the_log_twice_is_executed_once() {
    for version in versions() {
        let mut machine = machine_at(version);
        let bytes = tagged(request(1), increment("n"));
        let first = apply(&mut machine, 1, &bytes);
        assert_eq!(first, Applied { request: request(1), reply: Some(Reply::Integer(1)) });
        let second = apply(&mut machine, 2, &bytes);
        assert_eq!(second, Applied { request: request(1), reply: None });
        let other = RequestId { server: 2, ..request(1) };
        machine.apply_leader_entry(3, 0, None, &mut Vec::new());
        let third = apply(&mut machine, 4, &tagged(other, increment("n")));
        assert_eq!(third.reply, Some(Reply::Integer(2)));
        assert_eq!(machine.applied_index(), 4);
    }
}

/// Skipping or repeating an entry would make servers diverge permanently. Crashing is safer.
#[test]
#[should_panic(expected = "entries are applied in order, each once")]
fn an_entry_cannot_be_skipped() {
    apply(&mut StateMachine::default(), 2, &tagged(request(1), increment("n")));
}

/// Skipping an entry that another version can decode would make servers diverge.
#[test]
#[should_panic(expected = "the committed entry 1 cannot be executed")]
fn an_undecodable_entry_panics() {
    apply(&mut StateMachine::default(), 1, &ByteView::from(b"not a command"));
}

/// Every part of the state contributes to the hash.
#[test]
fn different_states_have_different_hashes() {
    let other_server = RequestId { server: 2, ..request(1) };
    let once = |client: &str, sequence, command| Proposal::once(bytes(client), sequence, command);
    let writes: [(RequestId, u64, Proposal); 11] = [
        (request(1), 0, set("ab", "c").into()),
        (request(1), 0, set("a", "bc").into()),
        (request(2), 0, set("a", "bc").into()),
        (other_server, 0, set("a", "bc").into()),
        (request(1), 1, set("a", "bc").into()),
        (request(1), 0, set_for("a", "bc", 1).into()),
        (request(1), 0, set_for("a", "bc", 2).into()),
        (request(1), 0, set_for("a", "bc", 0).into()), // leaves a tombstone and nothing else
        (request(1), 0, set_for("b", "bc", 0).into()),
        (request(1), 0, once("x", 1, set("a", "bc"))),
        (request(1), 0, once("y", 1, set("a", "bc"))),
    ];
    let mut machines = vec![StateMachine::default()];
    for (request, timestamp_ms, write) in writes {
        let mut machine = StateMachine::default();
        machine.apply_encoded(1, timestamp_ms, &tagged(request, write), &mut Vec::new());
        machines.push(machine.clone());
        machine.apply_leader_entry(2, timestamp_ms, None, &mut Vec::new());
        machines.push(machine);
    }
    for (position, machine) in machines.iter().enumerate() {
        assert_eq!(machine.clone().state_hash(), machine.state_hash());
        for other in &machines[..position] {
            assert_ne!(machine.state_hash(), other.state_hash(), "{machine:?} and {other:?}");
        }
    }
}

/// A change may share the entry's memory only if its value makes up most of the entry. The store
/// always copies, because it keeps values longer than the log does.
#[test]
fn only_a_change_with_a_large_value_shares_the_entrys_memory() {
    for version in versions() {
        let key = "k".repeat(30);
        let long = "v".repeat(1000);
        let short = "v".repeat(30);
        let set = |value: &str, condition, expiry| {
            let key = bytes(&key);
            let value = bytes(value);
            let answer = SetReply::Done;
            Proposal::from(Command::Set { key, value, condition, expiry, answer })
        };
        let past = Expiry::Set(Deadline::At(0));
        let writes = [
            (set(&long, Condition::Always, Expiry::Never), true),
            (set(&short, Condition::IfEqual(bytes(&long)), Expiry::Never), false),
            (set(&long, Condition::Always, past), false),
        ];
        let mut machine = machine_at(version);
        for (write, shares) in writes {
            let index = machine.applied_index() + 1;
            let entry = tagged(request(index), write);
            let mut changes = Vec::new();
            machine.apply_encoded(index, 1, &entry, &mut changes);
            assert_eq!(changes.len(), 1, "entry {index}");
            assert_eq!(entry.ref_count() > 1, shares, "entry {index}");
            changes.clear();
            assert_eq!(entry.ref_count(), 1, "the store shares it");
        }
    }
}

/// A lock is renewed by setting its token again. Doing so with a large value would use up the log
/// space reserved for deletions.
#[test]
fn only_renewing_a_short_value_needs_no_space() {
    let set = |value: &str, old: &str| {
        let condition = Condition::IfEqual(bytes(old));
        Cost::of(&Command::set(bytes("lock"), bytes(value), condition).into()).needs_space()
    };
    let long = "x".repeat(2000);
    assert!(!set("token", "token"));
    assert!(set("other", "token") && set(&long, &long));
}
