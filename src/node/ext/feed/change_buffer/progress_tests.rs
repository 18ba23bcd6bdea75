//! What a subscriber learns besides its changes: how far it has come, and that it must move on.

use std::collections::VecDeque;

use proptest::prelude::*;

use super::*;
use crate::kv::store::Change;

const A: ClientId = ClientId(1);
const B: ClientId = ClientId(2);

fn change(index: u64, key: &'static str, value_bytes: usize) -> Event {
    Change { index, key: Bytes::from(key), value: Some(Bytes::from(vec![0; value_bytes])) }.into()
}

fn page(buffer: &ChangeBuffer, client: ClientId) -> Page {
    buffer.read(client).expect("the changes are still kept")
}

#[test]
fn entries_that_change_other_keys_or_none_are_progress() {
    let buffer = ChangeBuffer::new(4, 10_000);
    buffer.subscribe(A, (Database::FIRST, b"a"), 5, None).expect("nothing was dropped");
    assert_eq!(page(&buffer, A).resume_from, 5);
    buffer.append(vec![change(5, "b", 1)], 9, 0);
    assert_eq!(page(&buffer, A).resume_from, 10);
}

#[test]
fn progress_is_reported_only_on_request_and_once_for_a_slow_reader() {
    let buffer = ChangeBuffer::new(0, 10_000);
    buffer.subscribe(A, (Database::FIRST, b"a"), 1, Some(2)).expect("nothing was dropped");
    buffer.subscribe(B, (Database::FIRST, b"a"), 1, None).expect("nothing was dropped");
    assert!(!page(&buffer, A).is_progress_due);
    assert_eq!([(); 5].map(|()| buffer.tick(Ok(())).len()), [0, 1, 0, 0, 0]);
    assert_eq!([A, A, B].map(|it| page(&buffer, it).is_progress_due), [true, false, false]);
    assert_eq!([(); 2].map(|()| buffer.tick(Ok(()))), [vec![], vec![A]]);
    page(&buffer, A);
    [A, B].into_iter().for_each(|client| buffer.unsubscribe(client));
    let state = buffer.state.lock();
    assert!(state.progress_timers.is_empty() && state.groups.iter().all(|it| it.is_empty()));
}

#[test]
fn an_unhealthy_server_ends_a_subscription_after_its_last_change() {
    let buffer = ChangeBuffer::new(0, usize::MAX);
    buffer.subscribe(A, (Database::FIRST, b"a"), 1, None).expect("nothing was dropped");
    buffer.append(vec![change(1, "a", READ_BYTES_MAX), change(2, "a", 1)], 2, 0);
    assert_eq!(buffer.tick(Err(Unhealthy::CutOff)), [A]);
    assert_eq!(buffer.tick(Err(Unhealthy::CutOff)), [], "it is woken once");
    let pages = [(); 2].map(|()| page(&buffer, A)).map(|it| (it.resume_from, it.end));
    assert_eq!(pages, [(2, None), (3, Some(Unhealthy::CutOff))]);
    buffer.tick(Ok(()));
    assert_eq!(buffer.health(), Ok(()));
}

#[test]
fn a_snapshot_does_not_disturb_a_subscription_that_starts_after_it() {
    let buffer = ChangeBuffer::new(0, 10_000);
    buffer.subscribe(A, (Database::FIRST, b"a"), 21, None).expect("nothing was dropped");
    buffer.subscribe(B, (Database::FIRST, b"a"), 20, None).expect("nothing was dropped");
    buffer.reset(20);
    buffer.append(vec![change(21, "a", 1)], 21, 0);
    assert_eq!(page(&buffer, A).changes.len(), 1);
    assert_eq!(buffer.read(B), Err(Gone { complete_from: 21 }));
}

proptest! {
    /// A step appends an entry with some changes, or reads a page. Two large values fill a page,
    /// and few of them the buffer.
    #[test]
    fn progress_never_passes_an_unread_change_and_only_a_lost_change_is_an_error(
        steps in proptest::collection::vec(proptest::option::weighted(0.6,
            proptest::collection::vec((any::<bool>(), any::<bool>()), 0..4)), 0..40),
        from in 1..5_u64,
    ) {
        let buffer = ChangeBuffer::new(0, 3 * READ_BYTES_MAX);
        buffer.subscribe(A, (Database::FIRST, b"a"), from, None).expect("nothing was dropped");
        let (mut unread, mut applied) = (VecDeque::new(), 0);
        for step in steps {
            if let Some(keys) = step {
                applied += 1;
                let new = |&(is_watched, is_large): &(bool, bool)| {
                    let value_bytes = usize::from(is_large) * READ_BYTES_MAX / 2;
                    change(applied, if is_watched { "a" } else { "b" }, value_bytes)
                };
                let changes: Vec<Event> = keys.iter().map(new).collect();
                let wanted = changes.iter().filter(|it| &it.key[..] == b"a" && it.index >= from);
                unread.extend(wanted.map(|it| it.index));
                buffer.append(changes, applied, 0);
                continue;
            }
            let page = match buffer.read(A) {
                Ok(page) => page,
                Err(gone) => {
                    prop_assert!(unread.front().is_some_and(|it| *it < gone.complete_from));
                    break;
                }
            };
            for change in page.changes {
                prop_assert_eq!(Some(change.index), unread.pop_front());
            }
            prop_assert!(page.resume_from <= *unread.front().unwrap_or(&from.max(applied + 1)));
            prop_assert!(!page.is_caught_up || unread.is_empty() && page.resume_from > applied);
        }
    }
}
