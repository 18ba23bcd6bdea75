//! The frame codec: the reader returns the encoded frames however their bytes are split, and
//! rejects invalid input (S56, S57).

use std::assert_matches;

use crate::config::limits::{APPEND_BYTES_MAX, FORWARD_BYTES_MAX, FRAME_BYTES_MAX};
use crate::kv::request::encoding;
use crate::raft::message::{
    AppendEntries, AppendEntriesReply, HeartbeatSeq, Message, Mismatch, PreVoteReply,
};
use crate::raft::types::{Command, Entry, EntryId, Index, NUMBER_MAX, Payload, Term, Timestamp};
use crate::server::gateway::message::{MessageBatch, PeerMessage, ReadRequestId};
use crate::transport::frame::{FrameError, FrameReader};

/// Length of a frame's header, in bytes.
const HEADER_BYTES: usize = 12;

fn encoded(frame: &MessageBatch) -> Vec<u8> {
    let mut bytes = Vec::new();
    frame.encode(&mut bytes);
    bytes
}

/// A frame that is identified by its term, with one message of each kind.
fn frame(term: u64) -> MessageBatch {
    let reply = PreVoteReply { term: Term(term), granted: true, leader_heard: false };
    let request = ReadRequestId { incarnation: 3, sequence: term };
    MessageBatch {
        raft: vec![Message::PreVoteReply(reply)],
        gateway: vec![PeerMessage::ReadIndexRequest { request }],
    }
}

/// Prefixes any payload with a valid header.
fn with_header(payload: &[u8]) -> Vec<u8> {
    let length = u32::try_from(payload.len()).expect("short");
    claiming(length, payload)
}

/// The same, with a header that claims this length.
fn claiming(length: u32, payload: &[u8]) -> Vec<u8> {
    let mut bytes = length.to_le_bytes().to_vec();
    bytes.extend(crc32fast::hash(payload).to_le_bytes());
    let check = crc32fast::hash(&bytes);
    bytes.extend(check.to_le_bytes());
    bytes.extend(payload);
    bytes
}

/// Reads everything, in parts that end at these positions.
fn read(bytes: &[u8], ends: &[usize]) -> Result<Vec<MessageBatch>, FrameError> {
    let mut reader = FrameReader::default();
    let mut frames = Vec::new();
    let mut start = 0;
    for end in ends.iter().copied().chain([bytes.len()]) {
        let mut part = &bytes[start..end];
        while !part.is_empty() {
            reader.read_from(&mut part).expect("memory can be read");
            while let Some(frame) = reader.next_batch()? {
                frames.push(frame);
            }
        }
        start = end;
    }
    Ok(frames)
}

/// TCP is a byte stream, so a read may end anywhere.
#[test]
fn frames_survive_being_split_at_every_byte() {
    let frames = [frame(1), frame(u64::from(u32::MAX)), frame(3)];
    let bytes: Vec<u8> = frames.iter().flat_map(encoded).collect();
    for first in 0..bytes.len() {
        for second in first..bytes.len() {
            assert_eq!(
                read(&bytes, &[first, second]).as_deref(),
                Ok(&frames[..]),
                "{first} {second}"
            );
        }
    }
    let every_byte: Vec<usize> = (1..bytes.len()).collect();
    assert_eq!(read(&bytes, &every_byte).as_deref(), Ok(&frames[..]));
}

/// A connection may end in the middle of a frame.
#[test]
fn a_truncated_frame_is_not_delivered() {
    let bytes = encoded(&frame(1));
    for end in 0..bytes.len() {
        assert_eq!(read(&bytes[..end], &[]), Ok(vec![]), "{end} bytes");
    }
}

/// S57: any flipped bit is an error at once, never a panic and never a frame.
#[test]
fn every_flipped_bit_is_detected_at_once() {
    let good = encoded(&frame(1));
    for bit in 0..good.len() * 8 {
        let mut bytes = good.clone();
        bytes[bit / 8] ^= 1 << (bit % 8);
        let error = read(&bytes, &[]).expect_err("damaged");
        let expected = bit / 8 >= HEADER_BYTES;
        assert_eq!(matches!(error, FrameError::Payload(_)), expected, "bit {bit}: {error}");
    }
}

/// S57: an invalid length is rejected as soon as the header arrives.
#[test]
fn impossible_lengths_are_refused_by_the_header() {
    for length in [0, FRAME_BYTES_MAX + 1, u32::MAX as usize] {
        let bytes = claiming(u32::try_from(length).expect("32 bits"), &[]);
        assert_eq!(read(&bytes, &[]), Err(FrameError::Length(length)));
    }
    let bytes = claiming(u32::try_from(FRAME_BYTES_MAX).expect("32 bits"), &[]);
    assert_eq!(read(&bytes, &[]), Ok(vec![]), "the largest is waited for");
}

/// S57: invalid payloads with valid checksums. Decoding must stop at the end of the bytes, even if
/// a count claims more elements than fit in memory.
#[test]
fn hostile_payloads_are_undecodable() {
    let count = |count: u64| postcard::to_vec(&count).expect("in-memory I/O");
    let huge = || [1 << 60, u64::MAX, 1 << 40, 1 << 32].map(count).into_iter();
    let append = vec![1, 4, 1, 0, 0]; // one AppendEntries: term 1, prev 0@T0
    let mut payloads: Vec<Vec<u8>> = huge().collect(); // Raft's messages
    payloads.extend(huge().map(|count| [vec![0], count].concat())); // the gateway's
    payloads.extend(huge().map(|count| [append.clone(), count].concat())); // entries
    payloads.extend(huge().map(|count| [vec![0, 1, 0, 1, 1, 0], count].concat())); // commands
    payloads.extend(huge().map(|count| [vec![0, 1, 0, 1, 1, 0, 1], count].concat())); // bytes
    payloads.push(b"GET / HTTP/1.1".to_vec());
    payloads.push([&encoded(&frame(1))[HEADER_BYTES..], b"more"].concat());
    for payload in payloads {
        let expected = Err(FrameError::Undecodable(payload.len()));
        assert_eq!(read(&with_header(&payload), &[]), expected, "{payload:?}");
    }
    assert_eq!(read(&with_header(&[0, 0]), &[]), Ok(vec![MessageBatch::default()]), "harmless");
}

/// S93: a message that would break the core's arithmetic is refused with its frame.
#[test]
fn a_malformed_message_is_refused() {
    let error = read(&encoded(&frame(u64::MAX)), &[]).expect_err("beyond any term");
    assert_matches!(error, FrameError::Message(_), "{error}");
}

// ---- Sizes. ----

/// The largest command that is sent without fragments, to a server below cluster version 6.
fn largest_command() -> Command {
    Command::from(&vec![b'x'; 15 * 1024 * 1024 + 1024][..])
}

fn entries(command: &Command, count: usize) -> Vec<Entry> {
    let id = |index| EntryId { term: Term(NUMBER_MAX), index: Index(index) };
    let first = NUMBER_MAX - count as u64;
    let payload = || Payload::Command(command.clone());
    (1..=count as u64)
        .map(|at| Entry { id: id(first + at), timestamp: Timestamp(at), payload: payload() })
        .collect()
}

/// More than one `take_messages` can return: replies of each kind, a full AppendEntries and a full
/// Forward.
fn largest_frame(entries: Vec<Entry>, commands: Vec<Command>) -> MessageBatch {
    let far = EntryId { term: Term(NUMBER_MAX), index: Index(NUMBER_MAX) };
    let last = entries.last().map_or(far, |entry| entry.id);
    let prev = EntryId { index: Index(last.index.0 - entries.len() as u64), ..last };
    let reply = AppendEntriesReply {
        term: far.term,
        heartbeat_seq: HeartbeatSeq(NUMBER_MAX),
        match_index: far.index,
        mismatch: Some(Mismatch { prev_index: far.index, hint: far }),
    };
    let term = far.term;
    let leader_commit = far.index;
    let heartbeat_seq = HeartbeatSeq(NUMBER_MAX);
    let append = AppendEntries { term, prev, entries, leader_commit, heartbeat_seq };
    let incarnation = u64::MAX;
    let attempt = u64::MAX;
    let part = u64::MAX;
    let forward = PeerMessage::Forward { incarnation, attempt, part, commands };
    let request = ReadRequestId { incarnation, sequence: u64::MAX };
    let mut gateway = vec![PeerMessage::ReadRefused { request }; 10_000];
    gateway.push(forward);
    MessageBatch {
        raft: vec![Message::AppendEntriesReply(reply), Message::AppendEntries(append)],
        gateway,
    }
}

/// S56: the largest output of the core and the gateway fits in one frame, whether it is one huge
/// command or as many tiny ones as the limits allow.
#[test]
fn the_largest_batch_fits_one_frame() {
    let huge = largest_command();
    let tiny = Command::from(&[0; encoding::HEADER_BYTES + 1][..]);
    let many_entries = APPEND_BYTES_MAX / (Entry::OVERHEAD_BYTES + tiny.len());
    let many_commands = FORWARD_BYTES_MAX / tiny.len();
    let largest = [
        largest_frame(entries(&huge, 1), Vec::new()),
        largest_frame(Vec::new(), vec![huge.clone()]),
        largest_frame(entries(&tiny, many_entries), vec![tiny.clone(); many_commands]),
    ];
    for frame in largest {
        let bytes = encoded(&frame);
        assert!(bytes.len() <= HEADER_BYTES + FRAME_BYTES_MAX, "{} bytes", bytes.len());
        let half = bytes.len() / 2;
        assert!(read(&bytes, &[half]) == Ok(vec![frame]), "one frame, the same again");
    }
}

/// The byte limits of the core and the gateway rely on this.
#[test]
fn an_entrys_counted_size_bounds_its_encoded_size() {
    for entry in entries(&largest_command(), 1) {
        let bytes = postcard::to_vec(&entry).expect("in-memory I/O").len();
        assert!(bytes <= entry.bytes(), "{bytes} bytes are counted as {}", entry.bytes());
    }
}

/// Replies that accumulate while a peer is unreachable have no byte limit, and a panic in `encode`
/// would stop the server.
#[test]
fn an_oversized_frame_is_split_in_order() {
    let request = |sequence| ReadRequestId { incarnation: u64::MAX, sequence: u64::MAX - sequence };
    let refused = |sequence| PeerMessage::ReadRefused { request: request(sequence) };
    let command = largest_command();
    let forward = |part| {
        let commands = vec![command.clone()];
        PeerMessage::Forward { incarnation: 1, attempt: 1, part, commands }
    };
    let mut sent = frame(1);
    sent.gateway.extend((0..6).map(forward));
    sent.gateway.extend((0..1000).map(refused));

    let frames = read(&encoded(&sent), &[]).expect("good frames");
    assert!(frames.len() > 1);
    assert!(!frames.iter().any(MessageBatch::is_empty));
    let raft: Vec<_> = frames.iter().flat_map(|frame| frame.raft.clone()).collect();
    let gateway: Vec<_> = frames.iter().flat_map(|frame| frame.gateway.clone()).collect();
    assert!(raft == sent.raft && gateway == sent.gateway, "the same messages, in order");
}

#[test]
fn an_empty_frame_is_not_sent() {
    assert!(encoded(&MessageBatch::default()).is_empty());
}
