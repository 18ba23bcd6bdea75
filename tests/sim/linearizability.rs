//! Tests the linearizability checker against brute force, and on histories with deliberate
//! anomalies (S27, S70, S71).

use std::assert_matches;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use proptest::prelude::*;
use proptest::test_runner::{Config, RngAlgorithm, TestRng, TestRunner};
use raft_server::internals::kv::bytes::Bytes;
use raft_server::internals::kv::request::{Command, Condition};
use raft_server::internals::sim::base::Random;
use raft_server::internals::sim::linearizability::{
    Action, Operation, Outcome, Verdict, check, check_within,
};

fn bytes(text: &str) -> Bytes {
    Bytes::from(text.as_bytes().to_vec())
}

fn set(value: &str) -> Action {
    Action::Set { value: bytes(value), condition: Condition::Always }
}

fn value(text: &str) -> Outcome {
    Outcome::Value(bytes(text))
}

/// An operation on the key `k` that returned.
fn done(client: u64, (call, ret): (u64, u64), action: Action, outcome: Outcome) -> Operation {
    Operation { client, key: bytes("k"), call, ret: Some(ret), action, outcome: Some(outcome) }
}

/// An operation on the key `k` with an unknown outcome.
fn open(client: u64, call: u64, action: Action) -> Operation {
    Operation { client, key: bytes("k"), call, ret: None, action, outcome: None }
}

/// A minimal register, independent of both the store and the checker.
fn execute(action: &Action, register: &mut Option<Vec<u8>>) -> Outcome {
    let before = register.clone();
    match (action, before) {
        (Action::Get, Some(before)) => Outcome::Value(Bytes::from(before)),
        (Action::Get, None) => Outcome::Nothing,
        (Action::Exists, before) => Outcome::Integer(before.is_some().into()),
        (Action::Length, before) => Outcome::Integer(before.unwrap_or_default().len() as i64),
        (Action::Set { value, condition }, before) => {
            let fails = match condition {
                Condition::Always => false,
                Condition::IfAbsent => before.is_some(),
                Condition::IfPresent => before.is_none(),
                Condition::IfEqual(old) => before != Some(old.to_vec()),
                Condition::IfVersion(_) => unreachable!("a register has no versions"),
            };
            if fails {
                return Outcome::Nothing;
            }
            *register = Some(value.to_vec());
            Outcome::Done
        }
        (Action::Delete, before) => {
            *register = None;
            Outcome::Integer(before.is_some().into())
        }
        (Action::DeleteIfEqual { old }, before) => {
            let is_equal = before.as_deref() == Some(old.as_ref());
            if is_equal {
                *register = None;
            }
            Outcome::Integer(is_equal.into())
        }
        (Action::Append { value }, before) => {
            let mut whole = before.unwrap_or_default();
            whole.extend_from_slice(value);
            let result = Outcome::Integer(whole.len() as i64);
            *register = Some(whole);
            result
        }
        (Action::CompareAndSet { .. }, None) => Outcome::Nothing,
        (Action::CompareAndSet { old, new }, Some(before)) => {
            if before != old.to_vec() {
                return Outcome::Integer(0);
            }
            *register = Some(new.to_vec());
            Outcome::Integer(1)
        }
        (Action::Increment { delta }, before) => {
            let text = String::from_utf8(before.unwrap_or(b"0".to_vec())).expect("test values");
            match text.parse::<i64>() {
                Ok(number) => {
                    *register = Some((number + delta).to_string().into_bytes());
                    Outcome::Integer(number + delta)
                }
                Err(_) => Outcome::NotInteger,
            }
        }
    }
}

/// Linearizability by definition: tries every order and every subset of the open operations.
fn brute_force(waiting: &[Operation], register: &Option<Vec<u8>>) -> bool {
    if waiting.iter().all(|operation| operation.ret.is_none()) {
        return true;
    }
    (0..waiting.len()).any(|next| {
        let operation = &waiting[next];
        let too_late = |other: &Operation| other.ret.is_some_and(|ret| ret < operation.call);
        if waiting.iter().any(too_late) {
            return false;
        }
        let mut register = register.clone();
        let result = execute(&operation.action, &mut register);
        let checked = operation.ret.is_some() && operation.outcome.is_some();
        if checked && operation.outcome.as_ref() != Some(&result) {
            return false;
        }
        let mut rest = waiting.to_vec();
        rest.remove(next);
        brute_force(&rest, &register)
    })
}

fn any_text() -> impl Strategy<Value = Bytes> {
    prop_oneof![Just(bytes("1")), Just(bytes("2")), Just(bytes("a")), Just(bytes("12"))]
}

fn any_action() -> impl Strategy<Value = Action> {
    let condition = prop_oneof![
        3 => Just(Condition::Always),
        1 => Just(Condition::IfAbsent),
        1 => Just(Condition::IfPresent),
        1 => any_text().prop_map(Condition::IfEqual),
    ];
    let any_set =
        (any_text(), condition).prop_map(|(value, condition)| Action::Set { value, condition });
    prop_oneof![
        4 => Just(Action::Get),
        1 => Just(Action::Exists),
        1 => Just(Action::Length),
        4 => any_set,
        2 => Just(Action::Delete),
        2 => any_text().prop_map(|old| Action::DeleteIfEqual { old }),
        2 => any_text().prop_map(|value| Action::Append { value }),
        2 => (any_text(), any_text()).prop_map(|(old, new)| Action::CompareAndSet { old, new }),
        2 => (1i64..3).prop_map(|delta| Action::Increment { delta }),
    ]
}

/// The inputs for one operation: its action, call time, delay until it takes effect, delay from
/// then to its return, how it ends (see `history_of`), and an arbitrary result to substitute.
type OperationSpec = (Action, u64, u64, u64, u8, Option<Outcome>);

fn any_spec() -> impl Strategy<Value = OperationSpec> {
    let substitute = prop_oneof![
        Just(Outcome::Nothing),
        Just(Outcome::Done),
        (0i64..4).prop_map(Outcome::Integer),
        any_text().prop_map(Outcome::Value),
    ];
    let substitute = prop_oneof![4 => Just(None), 1 => substitute.prop_map(Some)];
    (any_action(), 0u64..12, 0u64..5, 0u64..5, 0u8..10, substitute)
}

/// Executes the operations in the order in which they take effect. Without substituted results, the
/// history is linearizable.
fn history_of(specs: &[OperationSpec], substitute_results: bool) -> Vec<Operation> {
    let mut order: Vec<(u64, usize)> = Vec::new();
    order.extend(specs.iter().enumerate().map(|(i, spec)| (spec.1 + spec.2, i)));
    order.sort_unstable();
    let mut register = None;
    let mut history = Vec::new();
    for (instant, i) in order {
        let (action, call, _, until_return, ending, substitute) = &specs[i];
        let client = i as u64;
        if *ending == 0 {
            history.push(open(client, *call, action.clone())); // unknown, and not executed
            continue;
        }
        let outcome = execute(action, &mut register);
        if *ending <= 2 {
            history.push(open(client, *call, action.clone())); // unknown, but executed
            continue;
        }
        let outcome = substitute.clone().filter(|_| substitute_results).unwrap_or(outcome);
        let span = (*call, instant + until_return);
        history.push(done(client, span, action.clone(), outcome));
        if *ending == 3 {
            history.last_mut().expect("just pushed").outcome = None;
        }
    }
    history
}

fn fixed_runner(cases: u32) -> TestRunner {
    let config = Config { failure_persistence: None, cases, ..Config::default() };
    TestRunner::new_with_rng(config, TestRng::deterministic_rng(RngAlgorithm::ChaCha))
}

/// On histories of up to six operations the checker and the definition agree, both ways.
#[test]
fn the_checker_agrees_with_brute_force() {
    let mut verdicts = BTreeMap::new();
    let specs = prop::collection::vec(any_spec(), 1..=6);
    let seen = std::cell::RefCell::new(&mut verdicts);
    let agree = |specs: Vec<OperationSpec>| {
        let history = history_of(&specs, true);
        let expected = brute_force(&history, &None);
        let verdict = check(&history);
        *seen.borrow_mut().entry(expected).or_insert(0) += 1;
        prop_assert_eq!(matches!(verdict, Verdict::Linearizable), expected, "{}", verdict);
        Ok(())
    };
    let cases = if cfg!(full_tests) { 20_000 } else { 2_000 };
    fixed_runner(cases).run(&specs, agree).expect("the checker and brute force agree");
    let [accepted, rejected] = [verdicts[&true], verdicts[&false]];
    println!("{accepted} histories accepted, {rejected} rejected");
    assert!(accepted > cases / 10 && rejected > cases / 10, "both verdicts are exercised");
}

/// The history of a real register is always accepted, however long and concurrent.
#[test]
fn histories_of_a_real_register_are_accepted() {
    let specs = prop::collection::vec(any_spec(), 1..40);
    let accepted = |specs: Vec<OperationSpec>| {
        let spread = |(i, spec): (usize, &OperationSpec)| {
            let mut spec = spec.clone();
            spec.1 = spec.1 / 3 + 2 * i as u64; // a handful at a time
            spec
        };
        let specs: Vec<OperationSpec> = specs.iter().enumerate().map(spread).collect();
        let verdict = check(&history_of(&specs, false));
        prop_assert_eq!(&verdict, &Verdict::Linearizable, "{}", verdict);
        Ok(())
    };
    fixed_runner(500).run(&specs, accepted).expect("a real register's histories are accepted");
}

/// Without its last return, the reported prefix is linearizable.
#[test]
fn a_counterexample_is_the_shortest_prefix() {
    let specs = prop::collection::vec(any_spec(), 1..=6);
    let shortest = |specs: Vec<OperationSpec>| {
        if let Verdict::Violation(violation) = check(&history_of(&specs, true)) {
            prop_assert!(!brute_force(&violation.prefix, &None));
            let last = violation.prefix.iter().filter_map(|operation| operation.ret).max();
            let mut shorter = violation.prefix.clone();
            shorter.retain(|operation| Some(operation.call) <= last);
            for operation in shorter.iter_mut().filter(|operation| operation.ret == last) {
                operation.ret = None;
            }
            prop_assert!(brute_force(&shorter, &None));
            prop_assert!(!violation.stuck.is_empty());
        }
        Ok(())
    };
    let cases = if cfg!(full_tests) { 5000 } else { 500 };
    fixed_runner(cases).run(&specs, shortest).expect("prefixes are shortest");
}

/// A linearizable history of a counter whose clients take turns, for the tests below to corrupt.
fn counter_history(operations: u64, clients: u64) -> Vec<Operation> {
    let mut register = None;
    let mut history = Vec::new();
    for i in 0..operations {
        let action = match i % 4 {
            0 => Action::Increment { delta: 1 },
            1 | 2 => Action::Get,
            _ => Action::CompareAndSet { old: bytes("1000000"), new: bytes("0") },
        };
        let outcome = execute(&action, &mut register);
        let span = (10 * i, 10 * (i + clients));
        history.push(done(i % clients, span, action, outcome));
    }
    history
}

/// S21, S22: a read that returns a value from before an acknowledged write.
#[test]
fn a_stale_read_is_rejected() {
    let mut history = counter_history(400, 3);
    check(&history).expect_linearizable();
    let stale = value("20"); // at operation 201 the counter stands at 51
    assert_eq!(history[201].outcome, Some(value("51")));
    history[201].outcome = Some(stale.clone());
    let Verdict::Violation(violation) = check(&history) else { panic!("a stale read passed") };
    let text = violation.to_string();
    assert!(text.contains("GET -> \"20\", but the register would return"), "{text}");
    assert!(violation.prefix.len() < 210, "the rest of the history is left out:\n{text}");
}

/// An acknowledged write that no later read observes.
#[test]
fn a_lost_write_is_rejected() {
    let history = [
        done(1, (0, 1), set("x"), Outcome::Done),
        done(1, (2, 3), set("y"), Outcome::Done),
        done(2, (4, 5), Action::Get, value("x")),
    ];
    assert_matches!(check(&history), Verdict::Violation(_));
    let mut later = counter_history(400, 3);
    later.retain(|operation| operation.call != 2000); // an increment is now unexplained
    assert_matches!(check(&later), Verdict::Violation(_));
}

/// S71: a request that was sent again and applied twice.
#[test]
fn a_doubled_increment_is_rejected() {
    let increment = || Action::Increment { delta: 1 };
    let mut history = vec![
        done(1, (0, 1), increment(), Outcome::Integer(1)),
        done(1, (2, 3), increment(), Outcome::Integer(3)),
    ];
    assert_matches!(check(&history), Verdict::Violation(_));
    // Another client's unknown increment explains 3, but cannot be counted twice to explain 4.
    history.push(open(2, 0, increment()));
    check(&history).expect_linearizable();
    history.push(done(3, (4, 5), Action::Get, value("4")));
    assert_matches!(check(&history), Verdict::Violation(_));
}

/// S70: an operation with an unknown outcome may take effect at any time after its call, or never,
/// but not twice.
#[test]
fn an_unknown_outcome_stays_open() {
    let late = [
        open(1, 0, set("x")),
        done(2, (1, 2), set("y"), Outcome::Done),
        done(2, (3, 4), Action::Get, value("y")),
        done(2, (1000, 1001), Action::Get, value("x")),
    ];
    check(&late).expect_linearizable();
    let mut with_outcome = late.clone();
    with_outcome[0].outcome = Some(Outcome::Nothing); // ignored without a return
    check(&with_outcome).expect_linearizable();
    let mut twice = late.to_vec();
    twice.push(done(2, (1002, 1003), set("y"), Outcome::Done));
    check(&twice).expect_linearizable();
    twice.push(done(2, (1004, 1005), Action::Get, value("x")));
    assert_matches!(check(&twice), Verdict::Violation(_));
    let early = [done(2, (0, 1), Action::Get, value("x")), open(1, 2, set("x"))];
    assert_matches!(check(&early), Verdict::Violation(_));
}

#[test]
fn multi_key_commands_are_checked_per_key() {
    let pairs = vec![(bytes("a"), bytes("1")), (bytes("b"), bytes("2")), (bytes("a"), bytes("3"))];
    let command = Command::SetMany { pairs, if_absent: false };
    let mut history = Operation::per_key(1, &command, (0, Some(1)), Some(&Outcome::Done));
    assert_eq!(history.len(), 2);
    let keys = vec![bytes("a"), bytes("b"), bytes("c")];
    let delete = Command::Delete { keys };
    let sum = Outcome::Integer(2);
    history.extend(Operation::per_key(1, &delete, (2, Some(3)), Some(&sum)));
    let get = |key, outcome| Operation { key, ..done(2, (4, 5), Action::Get, outcome) };
    history.push(get(bytes("a"), Outcome::Nothing));
    check(&history).expect_linearizable();
    history.push(get(bytes("b"), value("2")));
    assert_matches!(check(&history), Verdict::Violation(v) if v.key == bytes("b"));
}

#[test]
fn a_search_that_exceeds_its_bound_is_undecided() {
    let undecided = Verdict::Undecided { key: bytes("k") };
    assert_eq!(check_within(&counter_history(400, 3), 10), undecided);
}

/// A history like that of a real cluster test: 30 clients and 100,000 operations, some with an
/// unknown outcome. Each takes effect at a random instant of its interval.
fn long_history(keys: u64, random: &mut Random) -> Vec<Operation> {
    const CLIENTS: usize = 30;
    let mut registers: BTreeMap<u64, Option<Vec<u8>>> = BTreeMap::new();
    // The operations in flight: client, call time, effect time, return time, action.
    let mut running: Vec<(u64, u64, u64, u64, Action)> = Vec::new();
    let mut history = Vec::new();
    let mut free: Vec<(u64, u64)> = (0..CLIENTS as u64).map(|client| (client, client)).collect();
    while history.len() < 100_000 {
        for (client, now) in free.drain(..) {
            let action = match random.below(10) {
                0..4 => Action::Get,
                4..6 => set(&format!("{}", random.below(1000))),
                6..8 => Action::Increment { delta: 1 },
                8 => Action::Delete,
                _ => {
                    let old = bytes(&random.below(1000).to_string());
                    Action::CompareAndSet { old, new: bytes("7") }
                }
            };
            let effect = now + 1 + random.below(100);
            running.push((client, now, effect, effect + random.below(100), action));
        }
        running.sort_by_key(|r| std::cmp::Reverse(r.2));
        let (client, call, _, ret, action) = running.pop().expect("there are clients");
        let key = random.below(keys);
        let outcome = execute(&action, registers.entry(key).or_default());
        let known = random.below(500) > 0;
        history.push(Operation {
            client,
            key: bytes(&key.to_string()),
            call,
            ret: known.then_some(ret),
            action,
            outcome: known.then_some(outcome),
        });
        free.push((client, ret + 1 + random.below(5)));
    }
    history
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn long_histories_are_accepted_and_rejected() {
    check_long_histories();
}

#[test]
#[ignore = "speed: limits the time of the checker"]
fn long_histories_are_checked_quickly() {
    let times = check_long_histories();
    assert!(times.iter().all(|it| *it < Duration::from_secs(20)), "{times:?}");
}

/// Returns how long it takes to accept each history of 100,000 operations.
fn check_long_histories() -> [Duration; 2] {
    let mut random = Random::new(1);
    [100, 20].map(|keys| {
        let mut history = long_history(keys, &mut random);
        let start = Instant::now();
        check(&history).expect_linearizable();
        let accepted = start.elapsed();
        let position = history.iter().rposition(|operation| {
            matches!(operation.outcome, Some(Outcome::Value(_))) && operation.action == Action::Get
        });
        history[position.expect("there are reads")].outcome = Some(value("never written"));
        let start = Instant::now();
        assert_matches!(check(&history), Verdict::Violation(_));
        println!("{keys} keys: accepted in {accepted:?}, rejected in {:?}", start.elapsed());
        accepted
    })
}
