//! What a server learns from an encoded proposal without applying it.

use std::assert_matches;

use byteview::ByteView;

use super::Client;
use crate::config::limits::{ARGUMENTS_CEILING, ENTRY_CREATED_BYTES_MAX};
use crate::kv::tests::bytes;
use crate::kv::tests::prelude::*;

const REQUEST: RequestId = RequestId { server: 3, incarnation: 7, sequence: 9 };

fn tagged(proposal: Proposal, revision: u64) -> ByteView {
    let mut entry = encoding::encode(&proposal, revision);
    encoding::tag(&mut entry, REQUEST, 4);
    entry
}

/// The statement alone, under ONCE, and in a transaction.
fn proposals(line: &str) -> [Proposal; 3] {
    let client = Client::new();
    let statement = client.statement(line);
    let watch = Watch { key: bytes("w"), seen_at: 300, existed: true };
    let watches = vec![(statement.database, watch)];
    [
        Proposal::Single(statement.clone()),
        Proposal::Once { client: bytes("c"), sequence: 300, statement: statement.clone() },
        Proposal::Transaction { watches, statements: vec![client.statement("GET k"), statement] },
    ]
}

#[test]
fn an_entry_tells_whether_it_is_short_and_whether_it_needs_space() {
    let cases = [
        ("SET k v", true, true),
        ("9 SET k v", true, true),
        ("9 DEL k", true, false),
        ("LPUSH k v", true, true),
        ("SADD k v", true, true),
        ("HSET k f v", true, true),
        ("9 ZADD k 1 v", true, true),
        ("RPOP k", true, false),
        ("LPUSH k MIB", false, true),
        ("LPOP k 1000000", false, false),
        ("LREM k 0 v", false, false),
        ("SUNIONSTORE k a b", false, true),
        ("SETBIT k 1 1", false, true),
        ("COPY k c", false, true),
        ("9 RENAME k c", false, true),
        ("FLUSHALL", false, false),
    ];
    for (line, is_short, needs_space) in cases {
        for (number, proposal) in proposals(line).into_iter().enumerate() {
            let entry = tagged(proposal.clone(), 300 * (line.len() as u64 % 2));
            assert_eq!(encoding::check(&entry), Ok(REQUEST));
            assert_eq!(encoding::low_water_mark(&entry), 4);
            let body = encoding::decode(&entry);
            assert_matches!(body, Ok(encoding::EntryBody::Proposal(_, it)) if it == proposal);
            assert_eq!(proposal.is_short(), is_short && number == 0, "{line}");
            assert_eq!(Cost::of(&proposal).needs_space(), needs_space, "{line}");
            for length in 0..entry.len().min(100) {
                assert!(encoding::check(&entry.slice(..length)).is_err());
                assert!(encoding::decode(&entry.slice(..length)).is_err());
            }
        }
    }
    let is_short = |line| Client::new().statement(line).is_short();
    assert_eq!(["9 GET k", "HGET k f", "ZSCORE k m"].map(is_short), [true; 3]);
    assert_eq!(["9 KEYS *", "HGETALL k", "SRANDMEMBER k 9"].map(is_short), [false; 3]);
}

#[test]
fn a_short_write_that_can_create_much_counts_with_that() {
    let small = 50_000_000;
    let large = u64::MAX;
    let most = ENTRY_CREATED_BYTES_MAX as u64;
    let cases = [
        ("COPY a b", small, small),
        ("COPY a b DB 1", large, most),
        ("ZUNIONSTORE b 1 a", small, small),
        ("SORT a GET k* STORE b", 0, most),
        ("SETBIT k 8000000 1", large, 1_000_000),
        ("BITFIELD k SET u64 #100000 1", large, 800_000),
        ("SORT a", large, 0),
        ("LPUSH k v", large, 0),
    ];
    for (line, store_bytes, expected) in cases {
        for proposal in proposals(line) {
            let bytes = Cost::of(&proposal).growth.bytes_in(store_bytes);
            assert!((expected..expected + 2000).contains(&bytes), "{line}: {bytes}");
        }
    }
}

#[test]
fn a_proposal_is_described_in_one_short_line() {
    let described = proposals(r"9 RPUSH k\x0a MIB 1 2 3 4 5 6 7 8")
        .map(|it| encoding::describe(&tagged(it, 0)).expect("it is valid"));
    let call = format!(r#"[9] RPUSH "k\n" {}…(1048576 bytes) 1 2 3 4 5 6 …(+2)"#, "x".repeat(32));
    let transaction = format!("[9] WATCH w@300; MULTI; GET k; {call}");
    assert_eq!(described, [call.clone(), format!("ONCE c 300 {call}"), transaction]);
}

/// Decoding either would take many times the memory of the entry.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn an_entry_with_more_items_than_a_client_can_send_is_rejected() {
    let entry = |prefix: &[u8], count: usize, item: &[u8]| {
        let header = &tagged(Command::Flush.into(), 0)[..encoding::HEADER_BYTES];
        let count_bytes = postcard::to_vec(&count).expect("it fits");
        encoding::check(&[header, prefix, &count_bytes, &item.repeat(count)].concat().into())
    };
    let delete = [0, 1];
    let transaction = [1, 0];
    let count_query = [1, 10];
    assert!(entry(&delete, 9, &[0]).is_ok() && entry(&transaction, 9, &count_query).is_ok());
    assert!(entry(&delete, 2 * ARGUMENTS_CEILING + 1, &[0]).is_err());
    assert!(entry(&transaction, ARGUMENTS_CEILING + 1, &count_query).is_err());
}
