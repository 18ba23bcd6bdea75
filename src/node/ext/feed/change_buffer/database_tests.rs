//! Tests of databases and gaps in the change buffer.

use super::*;
use crate::kv::store::Change;

const A: ClientId = ClientId(1);
const B: ClientId = ClientId(2);

fn event(index: u64, database: i64, effect: Effect) -> Event {
    let key = Bytes::from(if effect == Effect::Gap { "" } else { "key" });
    let mut event = Event::from(Change { index, key, value: None });
    event.database = Database::new(database).expect("it exists");
    event.effect = effect;
    event
}

fn read(buffer: &ChangeBuffer, client: ClientId) -> Result<Vec<u64>, Gone> {
    Ok(buffer.read(client)?.changes.iter().map(|change| change.index).collect())
}

/// A follows database 0, and B database 1. Both have caught up.
fn subscribed(bytes_max: usize) -> ChangeBuffer {
    let buffer = ChangeBuffer::new(0, bytes_max);
    for (client, database) in [(A, 0), (B, 1)] {
        let database = Database::new(database).expect("it exists");
        buffer.subscribe(client, (database, b"k"), 1, None).expect("nothing was dropped");
        assert_eq!(read(&buffer, client), Ok(vec![]));
    }
    buffer
}

#[test]
fn a_subscriber_sees_only_its_database() {
    let buffer = subscribed(usize::MAX);
    assert_eq!(buffer.append(vec![event(1, 1, Effect::Deleted)], 1, 0), [B]);
    let events = vec![event(2, 0, Effect::Deleted), event(3, 1, Effect::Collection("set"))];
    assert_eq!(buffer.append(events, 3, 0), [A]);
    assert_eq!((read(&buffer, A), read(&buffer, B)), (Ok(vec![2]), Ok(vec![1, 3])));
}

#[test]
fn a_gap_ends_the_feeds_of_its_database_after_the_changes_before_it() {
    let buffer = subscribed(usize::MAX);
    let deleted = |index, database| event(index, database, Effect::Deleted);
    let events = vec![deleted(1, 0), deleted(1, 1), event(2, 1, Effect::Gap), deleted(3, 0)];
    buffer.append(events, 3, 0);
    assert_eq!((read(&buffer, A), read(&buffer, B)), (Ok(vec![1, 3]), Ok(vec![1])));
    assert_eq!(read(&buffer, B), Err(Gone { complete_from: 3 }));
}

#[test]
fn a_gap_that_has_been_dropped_still_ends_a_feed() {
    let buffer = subscribed(0);
    assert_eq!(buffer.append(vec![event(1, 1, Effect::Gap)], 1, 0), [B]);
    assert_eq!((read(&buffer, A), read(&buffer, B)), (Ok(vec![]), Err(Gone { complete_from: 2 })));
}
