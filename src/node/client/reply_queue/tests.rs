use super::Merged::{Get, No, Set};
use super::*;
use crate::kv::bytes::Bytes;

fn queue(limits: &LimitsSection) -> ReplyQueue {
    ReplyQueue::new(limits, &ClientBudget::unlimited(), &Arc::default(), Instant::now())
}

fn reserve(queue: &mut ReplyQueue, merged: Merged) -> Slot {
    queue.push(PendingReply { merged, ..PendingReply::new(Protocol::FALLBACK, 1, None) })
}

fn take_output(queue: &mut ReplyQueue) -> String {
    let mut output = Vec::new();
    queue.output.copy_to(&mut output, usize::MAX);
    queue.output.consume(output.len());
    String::from_utf8_lossy(&output).into_owned()
}

#[test]
fn replies_leave_in_the_order_of_their_requests() {
    let mut queue = queue(&LimitsSection::default());
    let [first, second] = [(); 2].map(|()| reserve(&mut queue, No));
    queue.fill(second, Reply::Integer(2));
    assert_eq!(take_output(&mut queue), "");
    queue.fill(first, Reply::Integer(1));
    assert_eq!(take_output(&mut queue), ":1\r\n:2\r\n");
}

/// A list that answers a single request, as for MGET, is not split.
#[test]
fn each_merged_request_gets_its_own_reply() {
    let mut queue = queue(&LimitsSection::default());
    for merged in [No, Set, No, Get, Get, No, No] {
        reserve(&mut queue, merged);
    }
    let list =
        |texts: &[&'static str]| Reply::List(texts.iter().map(|it| Reply::Text(it)).collect());
    let replies = [Reply::Ok, list(&["a", "b", "c"]), list(&["d", "e"]), Reply::Ok];
    for (slot, reply) in [0, 2, 5, 6].into_iter().zip(replies) {
        queue.fill(Slot(slot), reply);
    }
    let expected = "+OK\r\n+OK\r\n+a\r\n+b\r\n+c\r\n*2\r\n+d\r\n+e\r\n+OK\r\n";
    assert_eq!(take_output(&mut queue), expected);
}

#[test]
fn unread_replies_stop_the_parsing_until_they_are_sent() {
    let mut queue = queue(&LimitsSection { unread_reply_bytes: 5, ..LimitsSection::default() });
    for _ in 0..2 {
        assert!(queue.has_capacity());
        let slot = reserve(&mut queue, No);
        queue.fill(slot, Reply::Ok);
    }
    assert!(!queue.has_capacity());
    assert_eq!(take_output(&mut queue), "+OK\r\n+OK\r\n");
    assert!(queue.has_capacity());
}

#[test]
fn a_reply_is_charged_while_it_waits_for_an_earlier_one() {
    let budget = ClientBudget::unlimited();
    let mut queue =
        ReplyQueue::new(&LimitsSection::default(), &budget, &Arc::default(), Instant::now());
    let [first, second, _] = [No, No, Get].map(|it| reserve(&mut queue, it));
    let replies =
        vec![Reply::Lines(vec!["x".repeat(50_000)]), Reply::Value(vec![1; 70_000].into())];
    queue.fill(second, Reply::List(replies));
    assert!(queue.held_bytes() > 50_000);
    assert_eq!((queue.shared_bytes(), budget.used_bytes()), (70_000, 70_000));
    queue.fill(first, Reply::Ok);
    assert!(take_output(&mut queue).starts_with("+OK\r\n*1\r\n+xx"));
    assert_eq!((queue.held_bytes(), queue.shared_bytes(), budget.used_bytes()), (0, 0, 0));
}

#[test]
fn an_idle_connection_keeps_little_memory() {
    let mut queue = queue(&LimitsSection::default());
    let slots: Vec<Slot> = (0..1000).map(|_| reserve(&mut queue, No)).collect();
    let reply = Reply::Value(Bytes::from(vec![b'x'; 1000]));
    slots.into_iter().for_each(|slot| queue.fill(slot, reply.clone()));
    assert!(take_output(&mut queue).len() > 1_000_000);
    assert_eq!(queue.held_bytes(), 0);
    assert!(queue.places.capacity() <= IDLE_PLACES_MAX);
}

/// Fills the window, answers all with replies of `reply_bytes`, and returns how many it took.
fn round_trip(window: &mut ReadWindow, reply_bytes: usize) -> usize {
    let budget = ClientBudget::unlimited();
    while window.is_open(&budget) {
        window.begin_read();
    }
    let reads = window.reads;
    (0..reads).for_each(|_| window.end_read(reply_bytes));
    reads
}

#[test]
fn short_replies_double_the_window_and_long_ones_shrink_it() {
    let mut window = ReadWindow::new();
    assert_eq!([100; 4].map(|bytes| round_trip(&mut window, bytes)), [8, 16, 32, 64]);
    let long = [WINDOW_BYTES / 2, 2 * WINDOW_BYTES, 100];
    assert_eq!(long.map(|bytes| round_trip(&mut window, bytes)), [128, 2, 1]);
}
