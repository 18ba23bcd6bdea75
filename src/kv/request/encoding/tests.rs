//! The codec, checked against the released types, whose serialization defines the format.

use byteview::ByteView;
use proptest::prelude::*;

use super::PROPOSAL_TAG;
use crate::kv::bytes::Bytes;
use crate::kv::command::encoding::*;
use crate::kv::command::{Command, Proposal, Write};
use crate::kv::request::{self, Cost, RequestId};
use crate::kv::tests::strategies::write_of;

fn any_bytes() -> BoxedStrategy<Bytes> {
    proptest::collection::vec(any::<u8>(), 0..6).prop_map(Bytes::from).boxed()
}

fn any_write() -> impl Strategy<Value = Write> {
    let released = |it| Proposal::from(it).into_write().expect("cluster version 1 has it");
    write_of(any_bytes(), any_bytes()).prop_map(released)
}

const REQUEST: RequestId = RequestId { server: 3, incarnation: 7, serial: 9 };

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
        let mut bytes = encode(&write);
        prop_assert!(bytes.len() <= HEADER_BYTES + write.bytes());
        prop_assert_eq!(check(&bytes), Err(DecodeError::Header { serial: 0, floor: 0 }));
        tag(&mut bytes, REQUEST, 4);
        prop_assert_eq!(needs_space(&bytes), write.needs_space());
        let serialized = postcard::to_stdvec(&write).expect("writing to memory cannot fail");
        prop_assert_eq!(&bytes[HEADER_BYTES..], &serialized[..], "the released layout");
        prop_assert_eq!(decode(&bytes), Ok((REQUEST, 4, write)));
        prop_assert_eq!(decode_shared(&bytes), decode(&bytes));
        let key = match decode(&bytes) {
            Ok((_, _, Write::Command(command))) => prefetched_key(command),
            _ => None,
        };
        let body = super::decode_committed(1, &bytes);
        prop_assert_eq!(body.key_to_set(), key.as_deref());
        let is_narrow = match decode(&bytes) {
            Ok((_, _, Write::Command(command))) => command != Command::Flush,
            _ => false,
        };
        prop_assert_eq!(touches_only_named_keys(&bytes), is_narrow);

        // A truncated or extended command must not decode as a different one.
        for length in 0..bytes.len() {
            prop_assert!(check(&bytes[..length]).is_err());
            let cut = bytes.slice(..length);
            prop_assert_eq!(decode_shared(&cut), decode(&cut));
        }
        let longer = ByteView::fused(&bytes, &[0]);
        prop_assert_eq!(check(&longer), Err(DecodeError::Command));
        prop_assert_eq!(decode_shared(&longer), Err(DecodeError::Command));
    }

    /// A revision changes nothing that the gateway and the fast paths learn from a write.
    #[test]
    fn a_revision_precedes_the_write(
        write in any_write(),
        number in 1..u64::MAX,
    ) {
        prop_assert_eq!(encode_as(&write, 0), encode(&write));
        let [mut plain, mut bytes] = [encode(&write), encode_as(&write, number)];
        tag(&mut plain, REQUEST, 4);
        tag(&mut bytes, REQUEST, 4);
        prop_assert_eq!((revision(&plain), revision(&bytes)), (0, number));
        prop_assert_eq!(decode(&bytes), decode(&plain));
        prop_assert_eq!(decode_shared(&bytes), decode_shared(&plain));
        prop_assert_eq!(touches_only_named_keys(&bytes), touches_only_named_keys(&plain));
        prop_assert_eq!(needs_space(&bytes), needs_space(&plain));
        prop_assert!((0..bytes.len()).all(|length| check(&bytes[..length]).is_err()));
    }

    /// `check` runs on bytes from peers.
    #[test]
    fn checking_arbitrary_bytes_never_panics(
        bytes in proptest::collection::vec(any::<u8>(), 0..80)
    ) {
        let _ = check(&bytes);
    }
}

/// The session table adds one to sequence numbers, and would ignore a request below its own
/// low-water mark.
#[test]
fn an_invalid_header_is_rejected() {
    let mut bytes = encode(&Command::Delete { keys: Vec::new() }.into()).to_vec();
    bytes[20] = 2; // the low-water mark
    bytes[12] = 1; // the sequence number
    assert_eq!(check(&bytes), Err(DecodeError::Header { serial: 1, floor: 2 }));
    bytes[12..20].fill(0xff);
    assert_eq!(check(&bytes), Err(DecodeError::Header { serial: u64::MAX, floor: 2 }));
    assert_eq!(check(&bytes[..27]), Err(DecodeError::Short { bytes: 27 }));
}

/// Every kind of limit, and TIME, survive both layouts, in the bytes that the released types have.
#[test]
fn time_and_range_limits_keep_their_released_bytes() {
    use request::{Action, Query, RangeLimit, Statement};
    let range = |limit| Query::Range { from: "a".into(), to: None, limit };
    let limits = [RangeLimit::First(3), RangeLimit::All, RangeLimit::Page(3)];
    for query in limits.map(range).into_iter().chain([Query::Time]) {
        for number in [0, 1] {
            let database = crate::kv::database::Database::new(number).expect("it exists");
            let statements = vec![Statement { database, action: Action::Query(query.clone()) }];
            let proposal = request::Proposal::Transaction { watches: Vec::new(), statements };
            let released = match Proposal::from(proposal.clone()).into_write() {
                Ok(write) => postcard::to_stdvec(&write),
                Err(proposal) => postcard::to_stdvec(&(PROPOSAL_TAG, proposal)),
            };
            let bytes = super::encode(&proposal, 0);
            assert_eq!(bytes[HEADER_BYTES..], released.expect("writing to memory cannot fail"));
            assert!(bytes.len() <= HEADER_BYTES + Cost::of(&proposal).bytes);
            assert_eq!(super::decode_untagged(&bytes), Some(proposal));
        }
    }
}
