//! Writes in flight cannot take the store far beyond its limit.

use crate::kv::StateMachine;
use crate::kv::bytes::Bytes;
use crate::kv::database::Database;
use crate::kv::request::{Action, Command, Condition, Proposal, Query, Statement};
use crate::raft::types::Term;
use crate::server::StoreStats;
use crate::server::gateway::{Answer, ClientId, Gateway, Options, Refusal, Slot};

use super::support::{ALICE, BOB, INCARNATION, US, stale_read, ticks, write};

const MIB: u64 = 1024 * 1024;
const LIMIT_BYTES: u64 = 8 * MIB;

fn leader() -> Gateway {
    let options = Options { store_bytes_max: LIMIT_BYTES, ..Options::default() };
    let mut gateway = Gateway::new(US, INCARNATION, options);
    gateway.observe_leader(Some(US), Term(1));
    gateway
}

fn key(number: u64) -> Bytes {
    Bytes::from(number.to_string())
}

fn extend(number: u64) -> Command {
    let value = Bytes::from("x");
    Command::SetRange { key: key(number), offset: MIB / 2, value, value_bytes_max: MIB }
}

fn set(number: u64) -> Command {
    Command::set(key(number), Bytes::from(&[0; 100]), Condition::Always)
}

/// Applies everything that is in flight at once, and only then reports the size of the store.
fn apply_all(gateway: &mut Gateway, machine: &mut StateMachine) {
    let mut batch = Vec::new();
    while let Some((sequence, command)) = gateway.next_proposal() {
        gateway.proposed(sequence);
        batch.push(machine.apply_encoded(
            machine.applied_index() + 1,
            0,
            &command.0,
            &mut Vec::new(),
        ));
    }
    gateway.check_invariants();
    assert!(!batch.is_empty(), "requests are pending, but none is in flight");
    gateway.set_store_bytes(StoreStats::of(machine).memory_bytes());
    batch.into_iter().for_each(|applied| gateway.write_applied(applied.request, applied.reply, 0));
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn short_writes_that_arrive_together_stop_near_the_limit() {
    let kinds: [fn(u64) -> Proposal; 5] = [
        |number| extend(number).into(),
        |number| Command::Copy { key: key(0), new_key: key(number), replace: false }.into(),
        |number| Proposal::once(key(number), 1, extend(number)),
        |number| Proposal::transaction(Vec::new(), vec![extend(number).into()]),
        |number| {
            let pairs = (0..1500).map(|it| (key(1500 * number + it), Bytes::default())).collect();
            Command::SetMany { pairs, if_absent: false }.into()
        },
    ];
    for kind in kinds {
        let mut gateway = leader();
        let mut machine = StateMachine::default();
        gateway.submit_request(ClientId(0), Slot(0), write(extend(0)));
        for number in 1..100 {
            gateway.submit_request(ClientId(number % 4), Slot(number), write(kind(number)));
        }
        let delete = Command::Delete { keys: vec![Bytes::from("absent")] };
        gateway.submit_request(ClientId(0), Slot(100), write(delete));
        while gateway.pending_requests() > 0 {
            apply_all(&mut gateway, &mut machine);
        }
        let bytes = StoreStats::of(&machine).memory_bytes();
        assert!((LIMIT_BYTES..LIMIT_BYTES + MIB).contains(&bytes), "{bytes} bytes");
        for answered in gateway.drain_answers() {
            match answered.answer {
                Answer::Done(_) => {}
                Answer::Refused(Refusal::StoreFull { .. }) => assert_ne!(answered.slot, Slot(100)),
                other => panic!("{other:?}"),
            }
        }
    }
}

#[test]
fn reads_and_deletions_of_other_clients_pass_a_write_that_waits_for_the_window() {
    let mut gateway = leader();
    (0..4).for_each(|slot| gateway.submit_request(ALICE, Slot(slot), write(extend(slot))));
    gateway.submit_request(BOB, Slot(0), write(Command::Delete { keys: vec![key(0)] }));
    gateway.submit_request(BOB, Slot(1), stale_read(Query::Count));
    gateway.submit_request(ALICE, Slot(4), write(Command::Delete { keys: vec![key(3)] }));
    apply_all(&mut gateway, &mut StateMachine::default());
    let answered: Vec<_> =
        gateway.drain_answers().iter().map(|it| (it.client, it.slot.0)).collect();
    assert_eq!(answered, [(ALICE, 0), (BOB, 0)]);
}

#[test]
fn a_few_small_writes_pass_those_that_wait_for_the_window() {
    let mut gateway = leader();
    gateway.set_store_bytes(LIMIT_BYTES - 1);
    (0..4).for_each(|slot| gateway.submit_request(ALICE, Slot(slot), write(extend(slot))));
    (0..2000).for_each(|slot| gateway.submit_request(BOB, Slot(slot), write(set(100))));
    apply_all(&mut gateway, &mut StateMachine::default());
    let passed = gateway.drain_answers().iter().filter(|it| it.client == BOB).count();
    assert!((100..400).contains(&passed), "{passed} writes have passed");
}

#[test]
fn a_small_write_that_may_be_slow_waits_for_its_turn() {
    let mut gateway = leader();
    // Not SETRANGE, because the throttle would hold the APPEND back behind it in any case.
    let copy = Command::Copy { key: key(0), new_key: key(1), replace: false };
    (0..2).for_each(|slot| gateway.submit_request(ALICE, Slot(slot), write(copy.clone())));
    let append = Command::Append { key: key(100), value: Bytes::from("x"), value_bytes_max: MIB };
    gateway.submit_request(BOB, Slot(0), write(append));
    apply_all(&mut gateway, &mut StateMachine::default());
    assert_eq!(gateway.pending_requests(), 2);
}

#[test]
fn small_writes_that_keep_arriving_do_not_starve_one_that_exceeds_the_window() {
    let mut gateway = leader();
    gateway.set_store_bytes(LIMIT_BYTES - 1);
    gateway.submit_request(BOB, Slot(0), write(set(100)));
    gateway.submit_request(ALICE, Slot(0), write(extend(0)));
    gateway.submit_request(BOB, Slot(1), write(set(100)));
    apply_all(&mut gateway, &mut StateMachine::default());
    assert_eq!(gateway.pending_requests(), 0);
}

#[test]
fn ordinary_writes_do_not_wait_even_in_a_nearly_full_store() {
    let mut gateway = leader();
    gateway.set_store_bytes(LIMIT_BYTES - 1);
    (0..200).for_each(|slot| gateway.submit_request(ALICE, Slot(slot), write(set(slot))));
    apply_all(&mut gateway, &mut StateMachine::default());
    assert_eq!(gateway.pending_requests(), 0);
}

#[test]
fn a_write_that_waits_for_the_window_of_its_database_holds_up_no_other_database() {
    let limited = Database::new(1).expect("it exists");
    let database_bytes_max = [(limited, LIMIT_BYTES)].into();
    let options = Options { database_bytes_max, ..Options::default() };
    let mut gateway = Gateway::new(US, INCARNATION, options);
    gateway.observe_leader(Some(US), Term(1));
    let large = |database| {
        let value = Bytes::from(vec![0; MIB as usize]);
        let action = Action::Command(Command::set(key(0), value, Condition::Always));
        write(Proposal::Single(Statement { database, action }))
    };
    for slot in 0..4 {
        gateway.submit_request(ALICE, Slot(slot), large(limited));
        gateway.submit_request(BOB, Slot(slot), large(Database::FIRST));
    }
    let mut machine = StateMachine::default();
    apply_all(&mut gateway, &mut machine);
    let answered = Vec::from_iter(gateway.drain_answers().iter().map(|it| it.client));
    assert_eq!(answered, [ALICE, BOB, BOB, BOB, BOB]);
    while gateway.pending_requests() > 0 {
        apply_all(&mut gateway, &mut machine);
    }
}

#[test]
fn each_waiting_request_is_refused_for_its_own_reason() {
    let options =
        Options { store_bytes_max: LIMIT_BYTES, pending_bytes_max: 100_000, ..Options::default() };
    let deadline_ticks = options.deadline_ticks;
    let mut gateway = Gateway::new(US, INCARNATION, options);
    gateway.observe_leader(Some(US), Term(1));
    let large = || write(Command::set(key(9), Bytes::from(vec![0; 60_000]), Condition::Always));
    let waits_for_window = ClientId(8);
    let waits_for_bytes = ClientId(9);
    gateway.submit_request(ALICE, Slot(0), large());
    gateway.submit_request(ALICE, Slot(1), write(extend(0)));
    gateway.submit_request(waits_for_window, Slot(0), write(extend(1)));
    gateway.submit_request(waits_for_bytes, Slot(0), large());
    ticks(&mut gateway, deadline_ticks);
    let answers = gateway.drain_answers();
    let answer_to = |client| answers.iter().find(|it| it.client == client).map(|it| &it.answer);
    assert_eq!(answer_to(waits_for_window), Some(&Answer::Refused(Refusal::NotInTime)));
    let too_much = Refusal::TooMuchPending { limit_bytes: 100_000 };
    assert_eq!(answer_to(waits_for_bytes), Some(&Answer::Refused(too_much)));
}
