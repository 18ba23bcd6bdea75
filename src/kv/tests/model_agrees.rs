//! Compares random writes and queries with the simulator's reference model as time advances.

use proptest::prelude::*;

use super::strategies::{query_of, write_of};
use super::*;
use crate::sim::check::ReferenceModel;

const KEYS: [&str; 4] = ["", "a", "ab", "b"];

/// How far the clock of a read is ahead of log time.
const LATER_MS: u64 = 3;

fn keys() -> BoxedStrategy<Bytes> {
    proptest::sample::select(KEYS.map(bytes).to_vec()).boxed()
}

fn values() -> BoxedStrategy<Bytes> {
    proptest::sample::select(["", "1", "x", "01"].map(bytes).to_vec()).boxed()
}

fn has_scan(write: &Proposal) -> bool {
    let is_scan = |it: &Statement| matches!(it.action, Action::Query(Query::Scan { .. }));
    write.statements().iter().any(is_scan)
}

fn answer(model: &ReferenceModel, query: &Query, index: u64) -> Reply {
    model.answer_like(&query.clone().into(), index, &Reply::Nothing)
}

/// Makes the watches valid. The strategy does not know the length of the log, so its `seen_at` is
/// taken as a distance from the end, and `existed` is looked up in the model of that time.
fn look_back(write: &mut Proposal, model: &ReferenceModel, index: u64) {
    let Proposal::Transaction { watches, .. } = write else { return };
    for (_, watch) in watches {
        watch.seen_at = index.saturating_sub(1 + watch.seen_at / 4);
        let get = Query::Get { key: watch.key.clone() };
        watch.existed = answer(model, &get, watch.seen_at) != Reply::Nothing;
    }
}

/// What the model says that a read returns, `LATER_MS` after the entry at `index`.
fn expected(model: &ReferenceModel, query: &Query, index: u64) -> Reply {
    let ttl = |key: &Bytes| {
        let format = DeadlineFormat::Milliseconds;
        answer(model, &Query::TimeToLive { key: key.clone(), format }, index)
    };
    match query {
        Query::TimeToLive { key, format } if let Reply::Integer(ms @ 0..) = ttl(key) => {
            let left_ms = i128::from((ms - LATER_MS as i64).max(0));
            match format {
                DeadlineFormat::Milliseconds => Reply::Integer(left_ms as i64),
                DeadlineFormat::Seconds => Reply::Integer(((left_ms + 500) / 1000) as i64),
                _ => answer(model, query, index),
            }
        }
        _ => answer(model, query, index),
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(if cfg!(full_tests) { 4000 } else { 400 }))]

    #[test]
    fn the_state_machine_agrees_with_the_model(
        version in any_version(),
        steps in proptest::collection::vec((
            proptest::option::weighted(0.9, write_of(keys(), values())),
            prop_oneof![Just(0_u64), 0..12_u64],
            query_of(keys()),
        ), 0..40),
        removed_max in 0..3_usize,
    ) {
        let (mut machine, mut model) = (machine_at(version), ReferenceModel::default());
        let mut mirror: std::collections::BTreeMap<Bytes, Bytes> = Default::default();
        let mut timestamp_ms = 0;
        for (index, (write, step_ms, query)) in (1_u64..).zip(steps) {
            // Sometimes the timestamp goes backwards, which log time must not.
            timestamp_ms = if step_ms == 11 { timestamp_ms / 2 } else { timestamp_ms + step_ms };
            model.append(timestamp_ms);

            let mut changes = Vec::new();
            let mut entry = machine.advance_to(index, timestamp_ms, removed_max, &mut changes);
            if let Some(mut write) = write.filter(|write| !has_scan(write)) {
                look_back(&mut write, &model, index);
                let expected = model.execute_like(&write, &Reply::Nothing);
                let outcome = machine.execute(&mut entry, 0, write);
                prop_assert_eq!(outcome, expected);
            }
            machine.store().check();
            prop_assert_eq!(machine.state_hash(), machine.recomputed_hash());

            let now_ms = machine.clock_ms() + LATER_MS;
            machine.prefetch_gets(KEYS.iter().map(|key| key.as_bytes()));
            let of_each_key = KEYS.map(bytes).into_iter().flat_map(|key| {
                let format = DeadlineFormat::UnixMilliseconds;
                let deadline = Query::TimeToLive { key: key.clone(), format };
                [Query::Get { key: key.clone() }, Query::GetVersioned { key }, deadline]
            });
            for query in of_each_key.chain([query]).filter(|it| !matches!(it, Query::Scan { .. })) {
                let result = machine.read_as_is(&query.clone().into(), now_ms, V1_REPLY_BYTES_MAX);
                let outcome = result.into_reply();
                prop_assert_eq!(outcome, expected(&model, &query, index), "{}", query);
            }

            // Replaying the changes yields the same keys, except that expired ones may linger.
            for change in changes.into_iter().filter_map(Event::into_change) {
                prop_assert_eq!(change.index, index);
                match change.value {
                    Some(value) => mirror.insert(change.key, value),
                    None => mirror.remove(&change.key),
                };
            }
            let mut live = mirror.clone();
            live.retain(|key, _| machine.store().get(key).is_some());
            let pairs = KEYS.iter().filter_map(|key| match answer(&model, &get(key), index) {
                Reply::Value(value) => Some((bytes(key), value)),
                _ => None,
            });
            prop_assert!(removed_max == 0 || mirror.len() <= live.len() + 4);
            prop_assert_eq!(live, pairs.collect());
        }
    }
}
