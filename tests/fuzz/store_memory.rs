//! How much memory a key takes, by an allocator that counts.
//!
//! This binary has a single test because the allocator counts for the whole process, so no other
//! test may allocate concurrently.

use peak_alloc::PeakAlloc;
use raft_server::internals::kv::StateMachine;
use raft_server::internals::kv::bytes::Bytes;
use raft_server::internals::kv::request::{
    Action, Command, Condition, Deadline, Expiry, Proposal, RequestId, SetReply, Statement,
    encoding,
};
use raft_server::internals::kv::snapshot::{self, Restore};

#[global_allocator]
static ALLOCATOR: PeakAlloc = PeakAlloc;

/// Enough for the hash index to be as sparse as it is with a million keys.
const KEYS: usize = 15_625;

fn key(number: usize) -> Bytes {
    Bytes::from(format!("key:{number:07}"))
}

fn apply(machine: &mut StateMachine, command: Command) {
    let index = machine.applied_index() + 1;
    let write = Proposal::Single(Statement::in_first(Action::Command(command)));
    let mut bytes = encoding::encode(&write, 0);
    encoding::tag(&mut bytes, RequestId { server: 1, incarnation: 1, sequence: index }, index);
    machine.apply_body(index, 1, encoding::decode(&bytes).expect("a valid entry"), &mut Vec::new());
}

fn restored(machine: &StateMachine) -> StateMachine {
    let mut restore = Restore::default();
    snapshot::write(machine, &mut |item| restore.item(item)).expect("valid items");
    restore.finish().expect("a complete snapshot")
}

/// Asserts how much the state takes for each key, and that its own figure is within a fifth.
fn assert_size(what: &str, build: impl FnOnce() -> StateMachine, bytes_max: usize) -> StateMachine {
    let before = ALLOCATOR.current_usage();
    let machine = build();
    let keys = machine.store().len();
    let bytes = (ALLOCATOR.current_usage() - before) / keys;
    let reported = machine.memory_bytes() as usize / keys;
    println!("{what}: {bytes} bytes per key, {reported} reported");
    assert!(bytes <= bytes_max, "{what}: {bytes} bytes per key");
    assert!(reported.abs_diff(bytes) <= bytes / 5, "{what}: {reported} reported for {bytes}");
    machine
}

#[test]
fn a_key_takes_little_more_than_its_bytes() {
    let in_a_day = Expiry::Set(Deadline::In(86_400_000));
    // Multiplying by 7919 permutes the keys.
    for (value_bytes, stride, expiry, bytes_max) in [
        (16, 1, Expiry::Never, 100),
        (16, 7919, in_a_day, 120),
        (256, 7919, Expiry::Never, 380),
        (1000, 1, Expiry::Never, 1200),
    ] {
        let fill = || {
            let mut machine = StateMachine::default();
            let value = Bytes::from(vec![0; value_bytes]);
            for number in 0..KEYS {
                let key = key(number * stride % KEYS);
                let value = value.clone();
                let condition = Condition::Always;
                let answer = SetReply::Done;
                apply(&mut machine, Command::Set { key, value, condition, expiry, answer });
            }
            machine
        };
        let what = format!("{value_bytes}-byte values, stride {stride}, {expiry:?}");
        let machine = assert_size(&what, fill, bytes_max);
        assert_size(&format!("{what}, restored"), || restored(&machine), bytes_max);
    }
}
