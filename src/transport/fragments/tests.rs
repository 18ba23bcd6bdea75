use super::*;
use crate::config::limits::{COMMAND_BYTES_MAX, FRAGMENT_BYTES, UNFRAGMENTED_BYTES_MAX};
use crate::raft::message::{AppendEntries, HeartbeatSeq};
use crate::raft::types::{EntryId, Index, Term, Timestamp};
use crate::transport::frame::{FrameError, FrameReader};

/// Both ends of a connection.
#[derive(Default)]
struct Connection {
    queue: FragmentQueue,
    reader: FrameReader,
}

impl Connection {
    /// Returns the frames that arrive at once.
    fn send(&mut self, frame: &MessageBatch) -> Vec<MessageBatch> {
        let mut frame = frame.clone();
        let mut bytes = Vec::new();
        self.queue.hold_back(&mut frame);
        frame.encode(&mut bytes);
        self.receive(&bytes).expect("the frame is valid")
    }

    fn send_waiting(&mut self, steps: usize) -> Vec<MessageBatch> {
        let mut bytes = Vec::new();
        for _ in 0..steps {
            let start = bytes.len();
            self.queue.encode_next(&mut bytes);
            assert!(bytes.len() - start < FRAGMENT_BYTES + 100);
        }
        self.receive(&bytes).expect("the frames are valid")
    }

    fn receive(&mut self, mut bytes: &[u8]) -> Result<Vec<MessageBatch>, FrameError> {
        let mut frames = Vec::new();
        while self.reader.read_from(&mut bytes).expect("reading from memory cannot fail") > 0 {
            while let Some(frame) = self.reader.next_batch()? {
                frames.extend((!frame.is_empty()).then_some(frame));
            }
        }
        Ok(frames)
    }
}

/// No two of its fragments are equal.
fn large() -> Command {
    Command::from(&b"1234567".repeat(UNFRAGMENTED_BYTES_MAX / 7 + 1)[..])
}

fn small() -> Command {
    Command::from(&b"small"[..])
}

fn append(prev: u64, command: Option<Command>, heartbeat_seq: u64) -> MessageBatch {
    let id = |index| EntryId::new(Term(1), Index(index));
    let entry =
        |it| Entry { id: id(prev + 1), timestamp: Timestamp(0), payload: Payload::Command(it) };
    let request = AppendEntries {
        term: Term(1),
        prev: id(prev),
        entries: command.into_iter().map(entry).collect(),
        leader_commit: Index(heartbeat_seq),
        heartbeat_seq: HeartbeatSeq(heartbeat_seq),
    };
    MessageBatch { raft: vec![Message::AppendEntries(request)], gateway: Vec::new() }
}

fn forward(attempt: u64, part: u64, command: Command) -> MessageBatch {
    let forward = PeerMessage::Forward { incarnation: 1, attempt, part, commands: vec![command] };
    MessageBatch { raft: Vec::new(), gateway: vec![forward] }
}

#[test]
fn heartbeats_pass_a_large_entry_with_a_prev_that_the_follower_has() {
    let mut connection = Connection::default();
    let sent = [(5, Some(large())), (6, None), (6, Some(small())), (7, None), (7, None)];
    let sent: Vec<MessageBatch> =
        sent.into_iter().zip(1..).map(|(it, n)| append(it.0, it.1, n)).collect();
    for (frame, heartbeat_seq) in sent.iter().zip(1..) {
        assert!(
            connection.send(frame) == [append(5, None, heartbeat_seq)],
            "round {heartbeat_seq}"
        );
        assert!(connection.send_waiting(2).is_empty());
    }
    assert!(connection.send_waiting(100).iter().eq([&sent[0], &sent[2], &sent[4]]));
    assert_eq!(connection.send(&append(7, None, 6)), [append(7, None, 6)]);
}

#[test]
fn forwarded_writes_stay_in_order_while_other_messages_pass() {
    let mut connection = Connection::default();
    let sent = [forward(1, 0, large()), forward(1, 1, small()), forward(1, 2, large())];
    assert!(sent.iter().all(|frame| connection.send(frame).is_empty()));
    assert!(connection.send_waiting(2).is_empty());
    let hash = PeerMessage::StateHash { index: Index(1), hash: 2 };
    let other = MessageBatch { raft: Vec::new(), gateway: vec![hash] };
    assert_eq!(connection.send(&other), [other]);
    assert!(connection.send_waiting(100) == sent);
}

#[test]
fn starting_over_drops_the_waiting_messages() {
    for (first, again) in [
        (append(5, Some(large()), 1), append(3, None, 2)),
        (forward(1, 0, large()), forward(2, 0, small())),
    ] {
        let mut connection = Connection::default();
        connection.send(&first);
        connection.send_waiting(2);
        assert_eq!(connection.send(&again), [again]);
        assert!(connection.send_waiting(1).is_empty() && connection.queue.is_empty());
        connection.send(&first);
        assert!(connection.send_waiting(100) == [first]);
    }
}

#[test]
fn fragments_that_do_not_fit_together_end_the_connection() {
    let result = |fragments: &[(usize, usize, &[u8])], frame: MessageBatch| {
        let mut buffer = Vec::new();
        for &(total_bytes, offset, bytes) in fragments {
            Fragment { total_bytes, offset, bytes }.encode(&mut buffer);
        }
        frame.encode(&mut buffer);
        Connection::default().receive(&buffer)
    };
    let whole = [(5, 0, &b"sm"[..]), (5, 2, b"all")];
    let empty = Command::from(&[][..]);
    assert_eq!(result(&whole, forward(1, 0, empty)), Ok(vec![forward(1, 0, small())]));
    assert!(result(&whole, forward(1, 0, small())).is_err());
    assert!(result(&whole, append(1, None, 1)).is_err());
    for second in [(5, 3, &b"l"[..]), (6, 2, b"all"), (5, 2, b"alls"), (5, usize::MAX, b"a")] {
        assert!(result(&[whole[0], second], MessageBatch::default()).is_err(), "{second:?}");
    }
    for first in [whole[1], (COMMAND_BYTES_MAX + 1, 0, b"a"), (0, 0, b"a")] {
        assert!(result(&[first], MessageBatch::default()).is_err(), "{first:?}");
    }
}

/// Servers of different releases exchange these.
#[test]
fn a_fragment_keeps_its_bytes() {
    let mut buffer = Vec::new();
    Fragment { total_bytes: 300, offset: 2, bytes: b"ab" }.encode(&mut buffer);
    assert_eq!(buffer[12..], [0, 0, 0x40, 0xac, 0x02, 2, b'a', b'b']);
}
