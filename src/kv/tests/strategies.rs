//! Proptest strategies for writes and queries.

use proptest::prelude::*;

use crate::kv::tests::prelude::*;

fn condition(value: BoxedStrategy<Bytes>) -> impl Strategy<Value = Condition> {
    prop_oneof![
        4 => Just(Condition::Always),
        1 => Just(Condition::IfAbsent),
        1 => Just(Condition::IfPresent),
        1 => value.prop_map(Condition::IfEqual),
        1 => (0..12_u64).prop_map(Condition::IfVersion),
    ]
}

fn deadline() -> impl Strategy<Value = Deadline> {
    let near = prop_oneof![8 => -3..40_i64, 1 => Just(i64::MAX), 1 => Just(i64::MIN)];
    (any::<bool>(), near).prop_map(|(is_relative, ms)| {
        if is_relative { Deadline::In(ms) } else { Deadline::At(ms.saturating_mul(3)) }
    })
}

fn expiry() -> impl Strategy<Value = Expiry> {
    prop_oneof![Just(Expiry::Never), Just(Expiry::Keep), deadline().prop_map(Expiry::Set)]
}

fn expire_condition() -> impl Strategy<Value = ExpireCondition> {
    proptest::sample::select(vec![
        ExpireCondition::Always,
        ExpireCondition::IfNone,
        ExpireCondition::IfSome,
        ExpireCondition::IfLater,
        ExpireCondition::IfSooner,
        ExpireCondition::IfSomeAndSooner,
    ])
}

fn set(key: BoxedStrategy<Bytes>, value: BoxedStrategy<Bytes>) -> BoxedStrategy<Command> {
    let answers = vec![SetReply::Done, SetReply::Old, SetReply::Flag];
    let answer = proptest::sample::select(answers);
    (key, value.clone(), condition(value), expiry(), answer)
        .prop_map(|(key, value, condition, expiry, answer)| Command::Set {
            key,
            value,
            condition,
            expiry,
            answer,
        })
        .boxed()
}

/// Any command over the given keys and values.
fn command_of(key: BoxedStrategy<Bytes>, value: BoxedStrategy<Bytes>) -> BoxedStrategy<Command> {
    let keys = proptest::collection::vec(key.clone(), 0..4);
    let pairs = proptest::collection::vec((key.clone(), value.clone()), 0..4);
    let key = || key.clone();
    let value = || value.clone();
    prop_oneof![
        4 => set(key(), value()),
        1 => keys.prop_map(|keys| Command::Delete { keys }),
        1 => (key(), value()).prop_map(|(key, old)| Command::DeleteIfEqual { key, old }),
        1 => key().prop_map(|key| Command::GetAndDelete { key }),
        1 => (key(), expiry()).prop_map(|(key, expiry)| Command::GetAndExpire { key, expiry }),
        1 => (key(), value(), 0..20_u64).prop_map(|(key, value, value_bytes_max)| {
            Command::Append { key, value, value_bytes_max }
        }),
        1 => (key(), value(), value())
            .prop_map(|(key, old, new)| Command::CompareAndSet { key, old, new }),
        1 => (key(), prop_oneof![Just(i64::MAX), Just(i64::MIN), -3..3_i64])
            .prop_map(|(key, delta)| Command::Increment { key, delta }),
        1 => (pairs, any::<bool>())
            .prop_map(|(pairs, if_absent)| Command::SetMany { pairs, if_absent }),
        2 => (key(), deadline(), expire_condition()).prop_map(|(key, deadline, condition)| {
            Command::Expire { key, deadline, condition }
        }),
        1 => key().prop_map(|key| Command::Persist { key }),
        1 => Just(Command::Flush),
        1 => (key(), 0..9_u64, value(), 0..20_u64).prop_map(
            |(key, offset, value, value_bytes_max)| {
                Command::SetRange { key, offset, value, value_bytes_max }
            }
        ),
        1 => (key(), key(), any::<bool>()).prop_map(|(key, new_key, if_absent)| {
            Command::Rename { key, new_key, if_absent }
        }),
        1 => (key(), key(), any::<bool>())
            .prop_map(|(key, new_key, replace)| Command::Copy { key, new_key, replace }),
    ]
    .boxed()
}

/// Any query over the given keys.
pub(super) fn query_of(key: BoxedStrategy<Bytes>) -> BoxedStrategy<Query> {
    let keys = proptest::collection::vec(key.clone(), 0..4).boxed();
    let key = || key.clone();
    let keys = || keys.clone();
    let format = proptest::sample::select(vec![
        DeadlineFormat::Seconds,
        DeadlineFormat::Milliseconds,
        DeadlineFormat::UnixSeconds,
        DeadlineFormat::UnixMilliseconds,
    ]);
    prop_oneof![
        key().prop_map(|key| Query::Get { key }),
        key().prop_map(|key| Query::GetVersioned { key }),
        (key(), -4..4_i64, -4..4_i64).prop_map(|(key, start, end)| Query::GetRange {
            key,
            start,
            end
        }),
        keys().prop_map(|keys| Query::Exists { keys }),
        key().prop_map(|key| Query::Type { key }),
        key().prop_map(|key| Query::Length { key }),
        keys().prop_map(|keys| Query::GetMany { keys }),
        keys().prop_map(|keys| Query::GetEach { keys }),
        (key(), proptest::option::of(key()), 0..4_usize).prop_map(|(from, to, pairs_max)| {
            Query::Range { from, to, limit: RangeLimit::First(pairs_max) }
        }),
        (0..2_u64, proptest::option::of(key()), 0..9_usize)
            .prop_map(|(cursor, pattern, count)| Query::Scan { cursor, pattern, count }),
        key().prop_map(|pattern| Query::Keys { pattern }),
        Just(Query::Count),
        (key(), format).prop_map(|(key, format)| Query::TimeToLive { key, format }),
        keys().prop_map(|keys| Query::Watch { keys }),
        Just(Query::AppliedIndex),
        proptest::option::of(key()).prop_map(|message| Query::Echo { message }),
        Just(Query::Acknowledge),
    ]
    .boxed()
}

fn operation(
    key: BoxedStrategy<Bytes>,
    value: BoxedStrategy<Bytes>,
) -> impl Strategy<Value = Statement> {
    prop_oneof![
        command_of(key.clone(), value).prop_map(Statement::from),
        query_of(key).prop_map(Statement::from),
    ]
}

/// Any write over the given keys and values.
pub(in crate::kv) fn write_of(
    key: BoxedStrategy<Bytes>,
    value: BoxedStrategy<Bytes>,
) -> BoxedStrategy<Proposal> {
    let watch = (key.clone(), 0..30_u64, any::<bool>()).prop_map(|(key, seen_at, existed)| Watch {
        key,
        seen_at,
        existed,
    });
    let watches = proptest::collection::vec(watch, 0..2);
    let operations = proptest::collection::vec(operation(key.clone(), value.clone()), 0..4);
    let command = command_of(key.clone(), value);
    prop_oneof![
        4 => command.clone().prop_map(Proposal::from),
        1 => (watches, operations)
            .prop_map(|(watches, operations)| Proposal::transaction(watches, operations)),
        1 => (key, 0..4_u64, command)
            .prop_map(|(client, sequence, command)| Proposal::once(client, sequence, command)),
    ]
    .boxed()
}
