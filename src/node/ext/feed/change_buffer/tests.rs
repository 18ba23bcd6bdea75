use super::*;
use crate::kv::store::Change;

const A: ClientId = ClientId(1);
const B: ClientId = ClientId(2);

fn change(index: u64, key: &'static str) -> Event {
    Change { index, key: Bytes::from(key), value: Some(Bytes::from(&[b'x'; 100])) }.into()
}

fn append(buffer: &ChangeBuffer, changes: Vec<Event>, compacted_index: u64) -> Vec<ClientId> {
    let applied_index = changes.last().map_or(buffer.state.lock().applied_index, |it| it.index);
    buffer.append(changes, applied_index, compacted_index)
}

/// The log indexes of the client's next page.
fn read(buffer: &ChangeBuffer, client: ClientId) -> Vec<u64> {
    let page = buffer.read(client).expect("the changes are still kept");
    page.changes.iter().map(|change| change.index).collect()
}

/// The first page of a new subscriber to all keys.
fn read_from(buffer: &ChangeBuffer, from: u64) -> Result<Vec<u64>, Gone> {
    let client = ClientId(99);
    buffer.subscribe(client, (Database::FIRST, b""), from, None)?;
    let indexes = read(buffer, client);
    buffer.unsubscribe(client);
    Ok(indexes)
}

#[test]
fn a_compacted_change_waits_for_its_subscriber_but_not_forever() {
    for (ticks, is_kept) in [(UNREAD_TICKS_MAX, true), (UNREAD_TICKS_MAX + 1, false)] {
        let buffer = ChangeBuffer::new(0, usize::MAX);
        buffer.subscribe(A, (Database::FIRST, b""), 1, None).expect("nothing is gone");
        buffer.drop_compacted(0);
        buffer.append(vec![change(1, "a")], 1, 1);
        (0..ticks).for_each(|_| buffer.drop_compacted(1));
        assert_eq!(buffer.read(A).is_ok(), is_kept);
        buffer.drop_compacted(1);
        assert_eq!(buffer.bytes(), 0);
    }
}

#[test]
fn an_idle_buffer_drops_the_changes_of_compacted_entries() {
    let buffer = ChangeBuffer::new(0, usize::MAX);
    let deletion = |index| Event {
        index,
        database: Database::FIRST,
        key: "k".into(),
        effect: Effect::Deleted,
    };
    buffer.append((1..=3).map(deletion).collect(), 3, 0);
    buffer.drop_compacted(2);
    let subscribed = buffer.subscribe(ClientId(1), (Database::FIRST, b""), 2, None);
    assert_eq!(subscribed, Err(Gone { complete_from: 3 }));
}

#[test]
fn a_subscriber_continues_where_it_stopped() {
    let buffer = ChangeBuffer::new(0, 10_000);
    append(&buffer, vec![change(1, "a1"), change(2, "b1"), change(2, "a2")], 0);
    buffer.subscribe(A, (Database::FIRST, b"a"), 1, None).expect("nothing was dropped");
    assert_eq!(read(&buffer, A), [1, 2]);
    assert_eq!(read(&buffer, A), [0; 0]);
    append(&buffer, vec![change(5, "a1")], 0);
    assert_eq!(read(&buffer, A), [5]);
    assert_eq!(read_from(&buffer, 2), Ok(vec![2, 2, 5]));
}

#[test]
fn a_subscription_can_start_at_a_future_index() {
    let buffer = ChangeBuffer::new(0, 10_000);
    buffer.subscribe(A, (Database::FIRST, b""), 8, None).expect("future changes are never dropped");
    append(&buffer, vec![change(7, "a"), change(8, "a")], 0);
    assert_eq!(read(&buffer, A), [8]);
}

#[test]
fn only_subscribers_with_a_matching_prefix_are_woken() {
    let buffer = ChangeBuffer::new(0, 10_000);
    for (client, prefix) in [(A, "a"), (B, "ab")] {
        buffer
            .subscribe(client, (Database::FIRST, prefix.as_bytes()), 1, None)
            .expect("nothing was dropped");
        assert!(buffer.read(client).expect("nothing was dropped").is_caught_up);
    }
    assert_eq!(append(&buffer, vec![change(1, "b"), change(2, "")], 0), []);
    assert_eq!(append(&buffer, vec![change(3, "a"), change(4, "ac")], 0), [A]);
    assert_eq!(append(&buffer, vec![change(5, "abc")], 0), [B], "A has not read yet");
    assert_eq!((read(&buffer, A), read(&buffer, B)), (vec![3, 4, 5], vec![5]));
    buffer.unsubscribe(A);
    assert_eq!(append(&buffer, vec![change(6, "ab")], 0), [B]);
}

#[test]
fn a_subscriber_does_not_fall_behind_on_other_keys() {
    let buffer = ChangeBuffer::new(0, 2 * weight(change(1, "a").bytes()));
    buffer.subscribe(A, (Database::FIRST, b"a"), 1, None).expect("nothing was dropped");
    read(&buffer, A);
    buffer.subscribe(B, (Database::FIRST, b"a"), 1, None).expect("nothing was dropped");
    append(&buffer, (1..100).map(|index| change(index, "b")).collect(), 0);
    append(&buffer, vec![change(100, "a")], 0);
    assert_eq!(read(&buffer, A), [100]);
    assert_eq!(read(&buffer, B), [100], "it had not caught up");
}

#[test]
fn a_page_is_bounded_but_holds_at_least_one_change() {
    let buffer = ChangeBuffer::new(0, usize::MAX);
    let value = Some(Bytes::from(vec![0; READ_BYTES_MAX]));
    let large = |index| Event::from(Change { index, key: Bytes::from("a"), value: value.clone() });
    append(&buffer, vec![large(1), large(2), change(3, "a")], 0);
    buffer.subscribe(A, (Database::FIRST, b""), 1, None).expect("nothing was dropped");
    assert_eq!([(); 3].map(|()| read(&buffer, A)), [[1], [2], [3]]);
}

/// Entries that change nothing must also drop compacted changes, which keep their entries alive.
#[test]
fn compacted_changes_are_dropped_within_a_few_appends() {
    let buffer = ChangeBuffer::new(0, usize::MAX);
    append(&buffer, (1..=10_000).map(|index| change(index, "a")).collect(), 0);
    for changes in [vec![change(10_001, "a")], vec![], vec![]] {
        append(&buffer, changes, 10_000);
    }
    assert_eq!(read_from(&buffer, 10_000), Err(Gone { complete_from: 10_001 }));
    assert_eq!(read_from(&buffer, 10_001), Ok(vec![10_001]));
}

#[test]
fn a_page_shares_no_memory_with_the_log() {
    let buffer = ChangeBuffer::new(0, usize::MAX);
    let kept = change(1, "a key that is too long to be stored inline");
    append(&buffer, vec![kept.clone()], 0);
    buffer.subscribe(A, (Database::FIRST, b""), 1, None).expect("nothing was dropped");
    let page = buffer.read(A).expect("nothing was dropped");
    assert_eq!(page.changes[0], kept);
    assert_ne!(page.changes[0].key.as_ptr(), kept.key.as_ptr());
    let value = |change: &Event| match &change.effect {
        Effect::String(value) => value.as_ptr(),
        other => panic!("{other:?}"),
    };
    assert_ne!(value(&page.changes[0]), value(&kept));
}

#[test]
fn dropped_changes_are_reported_and_never_skipped() {
    // Dropped for the limit in bytes.
    let buffer = ChangeBuffer::new(0, 2 * weight(change(1, "a").bytes()));
    buffer.subscribe(A, (Database::FIRST, b""), 1, None).expect("nothing was dropped");
    append(&buffer, vec![change(1, "a"), change(3, "a"), change(4, "a")], 0);
    assert_eq!(buffer.read(A), Err(Gone { complete_from: 2 }));
    assert_eq!(read_from(&buffer, 1), Err(Gone { complete_from: 2 }));
    assert_eq!(read_from(&buffer, 2), Ok(vec![3, 4]));

    // Dropped with the compacted log.
    let buffer = ChangeBuffer::new(0, usize::MAX);
    append(&buffer, vec![change(1, "a"), change(3, "a"), change(4, "a"), change(5, "a")], 3);
    assert_eq!(read_from(&buffer, 3), Err(Gone { complete_from: 4 }));
    assert_eq!(read_from(&buffer, 4), Ok(vec![4, 5]));

    // Replaced by a snapshot, while a subscriber had caught up.
    buffer.subscribe(A, (Database::FIRST, b""), 6, None).expect("nothing was dropped");
    read(&buffer, A);
    assert_eq!(buffer.reset(20), [A]);
    assert_eq!(buffer.read(A), Err(Gone { complete_from: 21 }));

    // Before a restart from a snapshot.
    assert_eq!(read_from(&ChangeBuffer::new(9, 1), 9), Err(Gone { complete_from: 10 }));
}
