//! The codec. `tests/storage/golden` pins the bytes of each variant.

use byteview::ByteView;
use proptest::prelude::*;
use serde::Serialize;

use super::*;
use crate::kv::request::cost::OVERHEAD_BYTES;
use crate::kv::request::{Cost, Query, RangeLimit, Watch};
use crate::kv::tests::strategies::write_of;

fn any_bytes() -> BoxedStrategy<Bytes> {
    proptest::collection::vec(any::<u8>(), 0..6).prop_map(Bytes::from).boxed()
}

fn any_write() -> impl Strategy<Value = Proposal> {
    write_of(any_bytes(), any_bytes())
}

/// The layout of cluster version 1, as serde derives it.
#[derive(Serialize)]
enum Version1<'a> {
    Command(&'a Command),
    Transaction(Vec<&'a Watch>, Vec<&'a Action>),
    Once(&'a Bytes, u64, &'a Command),
}

fn version_1_bytes(write: &Proposal) -> Vec<u8> {
    let layout = match write {
        Proposal::Single(Statement { action: Action::Command(it), .. }) => Version1::Command(it),
        Proposal::Transaction { watches, statements } => Version1::Transaction(
            watches.iter().map(|(_, watch)| watch).collect(),
            statements.iter().map(|statement| &statement.action).collect(),
        ),
        Proposal::Once { client, sequence, statement }
            if let Action::Command(command) = &statement.action =>
        {
            Version1::Once(client, *sequence, command)
        }
        _ => panic!("cluster version 1 has no {write}"),
    };
    postcard::to_vec(&layout).expect("writing to memory cannot fail")
}

const REQUEST: RequestId = RequestId { server: 3, incarnation: 7, sequence: 9 };

/// The key that the applier should prefetch for a command.
fn prefetched_key(command: Command) -> Option<Bytes> {
    match command {
        Command::Set { key, .. }
        | Command::Increment { key, .. }
        | Command::CompareAndSet { key, .. }
        | Command::Expire { key, .. }
        | Command::GetAndExpire { key, .. }
        | Command::Persist { key }
        | Command::GetAndDelete { key }
        | Command::DeleteIfEqual { key, .. } => Some(key),
        Command::Delete { mut keys } if keys.len() == 1 => keys.pop(),
        _ => None,
    }
}

proptest! {
    /// Every server applies the write that the gateway tagged.
    #[test]
    fn a_tagged_write_round_trips(write in any_write()) {
        let mut bytes = encode(&write, 0);
        let released = ByteView::new(&[&[0; HEADER_BYTES], &version_1_bytes(&write)[..]].concat());
        prop_assert_eq!(decode_untagged(&released), Some(write.clone()));
        let overhead = if matches!(write, Proposal::Single(_)) { OVERHEAD_BYTES } else { 0 };
        prop_assert!(bytes.len() <= HEADER_BYTES + Cost::of(&write).bytes + overhead);
        prop_assert_eq!(check(&bytes), Err(DecodeError::Header { sequence: 0, low_water_mark: 0 }));
        prop_assert_eq!(decode_untagged(&bytes), Some(write.clone()));
        tag(&mut bytes, REQUEST, 4);
        let key = match &write {
            Proposal::Single(Statement { action: Action::Command(command), .. }) => {
                prefetched_key(command.clone())
            }
            _ => None,
        };
        let body = decode_committed(1, &bytes);
        prop_assert_eq!(body.key_to_set(), key.as_deref());
        let header = Header { request: REQUEST, low_water_mark: 4, revision: 0 };
        prop_assert_eq!(body, EntryBody::Proposal(header, write));

        // A truncated or extended command must not decode as a different one.
        prop_assert!((0..bytes.len()).all(|length| check(&bytes.slice(..length)).is_err()));
        prop_assert_eq!(check(&ByteView::fused(&bytes, &[0])), Err(DecodeError::Command));
    }

    #[test]
    fn a_revision_precedes_the_write(write in any_write(), number in 1..u64::MAX) {
        let mut bytes = encode(&write, number);
        prop_assert_eq!(decode_untagged(&bytes), Some(write.clone()));
        tag(&mut bytes, REQUEST, 4);
        let header = Header { request: REQUEST, low_water_mark: 4, revision: number };
        prop_assert_eq!(decode(&bytes), Ok(EntryBody::Proposal(header, write)));
        prop_assert!((0..bytes.len()).all(|length| check(&bytes.slice(..length)).is_err()));
    }

    /// `check` runs on bytes from peers.
    #[test]
    fn checking_arbitrary_bytes_never_panics(
        bytes in proptest::collection::vec(any::<u8>(), 0..80)
    ) {
        let _ = check(&bytes.into());
    }
}

/// The session table adds one to sequence numbers, and would ignore a request below its own
/// low-water mark.
#[test]
fn an_invalid_header_is_rejected() {
    let check = |bytes: &[u8]| check(&bytes.into());
    let delete = Statement::in_first(Action::Command(Command::Delete { keys: Vec::new() }));
    let mut bytes = encode(&Proposal::Single(delete), 0).to_vec();
    bytes[20] = 2; // the low-water mark
    bytes[12] = 1; // the sequence number
    assert_eq!(check(&bytes), Err(DecodeError::Header { sequence: 1, low_water_mark: 2 }));
    bytes[12..20].fill(0xff);
    assert_eq!(check(&bytes), Err(DecodeError::Header { sequence: u64::MAX, low_water_mark: 2 }));
    assert_eq!(check(&bytes[..27]), Err(DecodeError::Short { bytes: 27 }));
}

/// Every kind of limit, and TIME, are ranges in both layouts.
#[test]
fn time_and_range_limits_keep_their_released_bytes() {
    let range = |limit| Query::Range { from: "a".into(), to: None, limit };
    let unlimited = [&b"\x07\x01a\x00"[..], &[0xff; 9], &[1]].concat();
    for (query, query_bytes) in [
        (range(RangeLimit::First(3)), &b"\x07\x01a\x00\x03"[..]),
        (range(RangeLimit::All), &unlimited),
        (range(RangeLimit::Page(3)), b"\x07\x01a\x00\x83\x80\x80\x80\x04"),
        (Query::Time, b"\x07\x04TIME\x01\x00\x00"),
    ] {
        let statements = vec![Statement::in_first(Action::Query(query))];
        let proposal = Proposal::Transaction { watches: Vec::new(), statements };
        let bytes = encode(&proposal, 0);
        assert!(bytes.len() <= HEADER_BYTES + Cost::of(&proposal).bytes);
        // No watches, one statement, in the general layout its database, and `Action::Query`.
        let layouts = [&[PROPOSAL_TAG, TRANSACTION, 0, 1, 0, 1][..], &[TRANSACTION, 0, 1, 1]];
        let entries = layouts.map(|prefix| [&[0; HEADER_BYTES], prefix, query_bytes].concat());
        assert_eq!(bytes[..], entries[0]);
        for entry in entries {
            assert_eq!(decode_untagged(&ByteView::new(&entry)), Some(proposal.clone()));
        }
    }
}
