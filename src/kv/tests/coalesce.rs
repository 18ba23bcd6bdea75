//! Coalescing: a pipelining client gets the same replies as one that sends requests one by one.

use std::iter;

use proptest::prelude::*;

use super::*;
use crate::kv::request::coalesce::COALESCED_KEYS_MAX;

/// Coalesces the writes, and returns each batch with its number of writes.
fn batches(writes: &[Statement]) -> Vec<(Statement, usize)> {
    let mut batches: Vec<(Statement, usize)> = Vec::new();
    for next in writes {
        if let Some((batch, count)) = batches.last_mut()
            && batch.coalesce(&mut next.clone())
        {
            *count += 1;
        } else {
            batches.push((next.clone(), 1));
        }
    }
    batches
}

fn any_write() -> impl Strategy<Value = Statement> {
    let key = proptest::sample::select(vec!["a", "b", "c"]);
    (0..12_u8, key, 0..20_u8).prop_map(|(kind, key, number)| {
        let value = number.to_string();
        let pairs = vec![(bytes(key), bytes(&value)), (bytes("b"), bytes("x"))];
        Statement::from(match kind {
            0 => increment(key),
            1 => delete(key),
            2 => Command::set(bytes(key), bytes(&value), Condition::IfAbsent),
            3 => set(key, &"long".repeat(300)),
            4 | 5 => Command::SetMany { pairs, if_absent: kind == 4 },
            _ => set(key, &value),
        })
    })
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(512))]

    #[test]
    fn a_coalesced_batch_is_equivalent_to_its_writes(
        version in any_version(),
        writes in proptest::collection::vec(any_write(), 0..80)
    ) {
        let (mut alone, mut together) = (Server::at(version), Server::at(version));
        let singles = writes.iter().cloned().map(Proposal::Single);
        let expected: Vec<Reply> = singles.map(|it| alone.write(it)).collect();
        let batches = batches(&writes).into_iter();
        let outcomes = batches.flat_map(|(batch, count)| {
            iter::repeat_n(together.write(Proposal::Single(batch)), count)
        });
        prop_assert_eq!(outcomes.collect::<Vec<_>>(), expected);
        for key in ["a", "b", "c"].map(get) {
            prop_assert_eq!(together.query(key.clone()), alone.query(key));
        }
    }
}

#[test]
fn consecutive_sets_and_gets_are_coalesced() {
    assert!(
        !Statement::from(set("a", "1")).coalesce(&mut set("a", "2").into()),
        "a key changes once"
    );
    let sets: Vec<Statement> = (0..40).map(|number| set(&number.to_string(), "x").into()).collect();
    let counts = batches(&sets).into_iter().map(|(_, count)| count);
    assert_eq!(counts.collect::<Vec<_>>(), [COALESCED_KEYS_MAX, 40 - COALESCED_KEYS_MAX]);

    for mut server in versions().map(Server::at) {
        server.write(set("a", "1"));
        let mut query = Statement::from(get("a"));
        let merged = ["none", "a"].map(|key| query.coalesce(&mut get(key).into()));
        assert_eq!(merged, [true, true]);
        assert!(!query.coalesce(&mut Query::Count.into()));
        assert_eq!(server.query(query), Reply::List(vec![value("1"), Reply::Nothing, value("1")]));
    }
}

/// Three values exceed the reply limit: MGET is refused, but three separate GETs are not.
#[test]
fn the_reply_limit_applies_to_each_coalesced_get() {
    for mut server in versions().map(Server::at) {
        server.write(set("a", "0123456789"));
        let mut query = Statement::from(get("a"));
        assert!(query.coalesce(&mut get("a").into()) && query.coalesce(&mut get("a").into()));
        let mut run = |query: &Statement, bytes_max| {
            server.machine.read_as_is(query, 0, bytes_max).into_reply()
        };
        assert_eq!(run(&query, 10), Reply::List(vec![value("0123456789"); 3]));
        assert_eq!(run(&query, 9), Reply::List(vec![Reply::reply_too_big(9); 3]));
        let many = Query::GetMany { keys: vec![bytes("a"); 3] };
        assert_eq!(run(&many.into(), 10), Reply::reply_too_big(10));
    }
}
