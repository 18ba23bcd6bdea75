//! DUMP and RESTORE. `tests/fuzz/rdb` tests the format, and `tests/external/redis/dump.py`
//! compares the commands with Redis.

use std::sync::LazyLock;

use super::entry_budget::repeated;
use super::full_store::parsed;
use super::hostile::{KEYS, LONG, SETUP};
use super::{Client, render, unescape};
use crate::kv::budget::EntryBudget;
use crate::kv::bytes::Bytes;
use crate::kv::commands::Random;
use crate::kv::rdb::{self, Value};
use crate::kv::reply::Reply;
use crate::kv::request::Cost;
use crate::kv::tests::snapshot::round_trip;

/// What Redis 7.0 returns for the string `v`.
pub(super) const STRING: &str = r"\x00\x01v\x0a\x00\x91\x08\xce\xb2\x19\x38\x8a\xce";

/// As words of a script: the payloads of the keys of [`SETUP`], and some that expand.
pub(super) static PAYLOADS: LazyLock<String> = LazyLock::new(|| {
    let mut client = filled();
    let mut payloads: Vec<_> = all_keys().map(|key| client.dump(key)).collect();
    payloads.extend([long_string(15_000), long_list(7_000), long_names(4_000, 100)]);
    payloads.iter().map(|it| word(it) + " ").collect()
});

fn filled() -> Client {
    let mut client = Client::new();
    client.check(&SETUP.replace("LONG", LONG));
    client
}

fn all_keys() -> impl Iterator<Item = &'static str> {
    KEYS.split(' ').skip(1).chain(["stream", "stream1"])
}

fn word(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("\\x{byte:02x}")).collect()
}

/// Adds the version and the checksum.
fn sealed(body: &[u8]) -> Vec<u8> {
    let covered = [body, &[10, 0]].concat();
    let checksum = crc::Crc::<u64>::new(&crc::CRC_64_REDIS).checksum(&covered);
    [covered, checksum.to_le_bytes().into()].concat()
}

fn length(length: usize) -> Vec<u8> {
    [&[0x80][..], &u32::try_from(length).expect("32 bits").to_be_bytes()].concat()
}

/// A compressed string of parts, each of which is repeated a number of times.
fn compressed(parts: &[(&[u8], usize)]) -> Vec<u8> {
    let mut lzf = Vec::new();
    for (part, count) in parts {
        let distance = part.len() as u8 - 1;
        let mut left = part.len() * (count - 1);
        lzf.extend([&[distance], *part].concat());
        while left > 0 {
            let run = if left <= 264 { left } else { (left - 9).min(264) };
            lzf.extend([0xe0, (run - 9) as u8, distance]);
            left -= run;
        }
    }
    let expanded = parts.iter().map(|(part, count)| part.len() * count).sum();
    [vec![0xc3], length(lzf.len()), length(expanded), lzf].concat()
}

/// A compressed listpack of such parts.
fn listpack(parts: &[(&[u8], usize)]) -> Vec<u8> {
    let bytes = 7 + parts.iter().map(|(part, count)| part.len() * count).sum::<usize>() as u32;
    let header = [&bytes.to_le_bytes()[..], &[0xff, 0xff]].concat();
    compressed(&[&[(&header[..], 1)], parts, &[(&[0xff][..], 1)]].concat())
}

fn long_string(bytes: usize) -> Vec<u8> {
    sealed(&[vec![0], compressed(&[(b"x", bytes)])].concat())
}

fn long_list(len: usize) -> Vec<u8> {
    sealed(&[vec![18, 1, 2], listpack(&[(&[7, 1], len)])].concat())
}

/// A stream of up to 127 entries that share one field name of 200 to 16,000 bytes.
fn long_names(name_bytes: u32, len: u8) -> Vec<u8> {
    let start = [&[len, 1, 0, 1, 1, 1, 0xf0][..], &name_bytes.to_le_bytes()].concat();
    let entries: Vec<_> = (1..=len).map(|ms| [2, 1, ms, 1, 0, 1, 7, 1, 4, 1]).collect();
    let mut parts = vec![(&start[..], 1), (b"n", name_bytes as usize), (&[0, 0, 0, 1], 1)];
    parts.extend(entries.iter().map(|entry| (&entry[..], 1)));
    let end = [length(len.into()), length(len.into()), vec![0, 0]].concat();
    sealed(&[&[15, 1, 16][..], &[0; 16], &listpack(&parts), &end].concat())
}

impl Client {
    fn dump(&mut self, key: &str) -> Vec<u8> {
        match self.execute(vec!["DUMP".into(), key.into()]) {
            Reply::Value(payload) => payload.to_vec(),
            other => panic!("DUMP {key}: {other:?}"),
        }
    }

    fn restore(&mut self, key: &str, payload: &[u8]) -> String {
        let words = [b"RESTORE", key.as_bytes(), b"0", payload, b"REPLACE"];
        render(&self.execute(words.map(Bytes::from).into()))
    }
}

#[test]
fn a_restored_value_of_any_type_equals_the_original() {
    let mut client = filled();
    client.check("XDEL stream 2\nXGROUP CREATECONSUMER stream 1 idle");
    for key in all_keys() {
        let payload = client.dump(key);
        assert_eq!(client.restore("copy", &payload), "OK");
        let reads = "GET #;HGETALL #;LRANGE # 0 -1;SMEMBERS #;ZRANGE # 0 -1 WITHSCORES;\
                     XINFO STREAM # FULL;OBJECT ENCODING #";
        for read in reads.split(';') {
            let [original, copy] = [key, "copy"].map(|it| client.run(&read.replace('#', it)));
            assert_eq!(original, copy, "{read} of {key}");
        }
        client.check("PTTL copy => :-1");
    }
    client.check("DUMP none => _");
    client.restore("zero", &rdb::encode_dump(&Value::SortedSet(vec![(b"m".into(), -0.0)])));
    client.check("ZADD zero 0 a 0 z\nZRANGE zero 0 -1 => [a m z]\nZCOUNT zero 0 0 => :3");
    assert!(client.run("ZSCORE zero m").contains("-0"));
}

#[test]
fn options_and_errors_are_those_of_redis() {
    let script = "
        RESTORE k 0 V => OK
        GET k => v
        RESTORE k 0 V => -BUSYKEY Target key name already exists.
        RESTORE k soon damaged => -BUSYKEY Target key name already exists.
        RESTORE k 5000 V replace IDLETIME 0 IDLETIME 9 => OK
        PTTL k => :5000
        RESTORE k 0 V FREQ 255 REPLACE => OK
        PTTL k => :-1
        RESTORE k 1 V REPLACE ABSTTL => OK
        EXISTS k => :0
        RESTORE k 0 V ABSTTL => OK
        PTTL k => :-1
        RESTORE k 1 damaged REPLACE ABSTTL => -ERR DUMP payload version or checksum are wrong
        RESTORE k -1 V REPLACE => -ERR Invalid TTL value, must be >= 0
        RESTORE k soon V REPLACE => -NotInteger
        RESTORE k 9223372036854775807 V REPLACE => -ERR invalid expire time in 'restore' command
        RESTORE k 0 V IDLETIME -1 => -ERR Invalid IDLETIME value, must be >= 0
        RESTORE k 0 V FREQ 256 => -ERR Invalid FREQ value, must be >= 0 and <= 255
        RESTORE k 0 V FREQ 1 IDLETIME 1 => -ERR syntax error
        RESTORE k 0 V IDLETIME 1 FREQ 1 => -ERR syntax error
        RESTORE k 0 V IDLETIME => -ERR syntax error
        GET k => v";
    Client::new().check(&script.replace(" V ", &format!(" {STRING} ")));
}

#[test]
fn a_payload_that_cannot_be_stored_leaves_the_old_value() {
    let mut client = Client { value_bytes_max: 5000, ..filled() };
    let mut flipped = unescape(STRING).to_vec();
    flipped[2] ^= 1;
    let long = || vec![b'x'; 5001];
    let short = || vec![b'x'];
    let last_id = rdb::StreamId { ms: 1, sequence: 0 };
    let entries = vec![rdb::StreamEntry { id: last_id, fields: vec![(short(), long())] }];
    let stream = rdb::Stream { entries, last_id, entries_added: 1, ..Default::default() };
    let name = vec![0; 4097];
    let consumers = Vec::new();
    let pending = Vec::new();
    let groups = vec![rdb::Group { name, last_id, entries_read: None, consumers, pending }];
    let named = Value::Stream(rdb::Stream { groups, ..Default::default() });
    let mut cases = vec![
        (flipped, "-ERR DUMP payload version or checksum are wrong"),
        (sealed(b"\x02\x02\x01a\x01a"), "-ERR Bad data format"),
        (sealed(b"\x01\x00"), "-ERR Bad data format"),
        (sealed(b"\x07\x00\x00"), "-ERR the payload holds a value of module type AAAAAAAAA"),
        (rdb::encode_dump(&named), "-TOOBIG the name of a group or a consumer has 4097 bytes"),
    ];
    let too_long = [
        Value::String(long()),
        Value::List(vec![short(), long()]),
        Value::Set(vec![long()]),
        Value::SortedSet(vec![(long(), 1.0)]),
        Value::Hash(vec![(long(), short())]),
        Value::Hash(vec![(short(), long())]),
        Value::Stream(stream),
    ];
    let refusal = "-TOOBIG bytes of a value in the payload: 5001, the limit is 5000";
    cases.extend(too_long.iter().map(|value| (rdb::encode_dump(value), refusal)));
    for (payload, expected) in cases {
        let outcome = client.restore("string", &payload);
        assert!(outcome.starts_with(expected), "{outcome} instead of {expected}");
        client.check("GET string => 12");
    }
}

#[test]
fn the_budget_stops_a_payload_that_expands_and_a_large_dump() {
    let mut client = Client::new();
    client.check(&format!("SET k v\nRPUSH list{}", repeated(20_000, " #")));
    let time = (EntryBudget { time_ms: 1, memory_bytes: 1 << 30 }, "limits.entry_time_ms");
    let memory = (EntryBudget { time_ms: 1000, memory_bytes: 1 << 20 }, "entry_memory_bytes");
    let payloads = [long_string(1_500_000), long_list(20_000), long_names(16_000, 100)];
    let restores = payloads.map(|payload| format!("RESTORE k 0 {} REPLACE", word(&payload)));
    let in_transaction = format!("DEL k; {}", restores[1]);
    for lines in restores.iter().chain([&in_transaction, &"DEL k; DUMP list".to_owned()]) {
        for (budget, setting) in [time, memory] {
            let mut client = client.with_budget(budget);
            let refusal = render(&client.lines(lines));
            assert!(refusal.starts_with("-TOOBIG") && refusal.ends_with(setting), "{refusal:.200}");
            client.check("GET k => v");
        }
        assert!(!render(&client.clone().lines(lines)).contains("-TOOBIG"), "{lines:.40}");
    }
}

#[test]
fn the_estimated_growth_covers_what_a_payload_expands_to() {
    for payload in [long_string(1_000_000), long_list(100_000), long_names(16_000, 127)] {
        let mut client = Client::new();
        let line = format!("RESTORE k 0 {}", word(&payload));
        let estimate = Cost::of_statement(&parsed(&line)).growth.bytes_in(0);
        client.check(&line);
        let added = client.server.machine.memory_bytes();
        assert!((100_000..=estimate).contains(&added), "{added} bytes instead of {estimate}");
    }
}

#[test]
fn whatever_a_damaged_payload_restores_survives_a_snapshot_and_another_dump() {
    let payloads: Vec<_> = PAYLOADS.split_whitespace().map(unescape).take(16).collect();
    let mut client = Client::new();
    let mut restored = 0;
    for seed in 0..3000 {
        let random = Random::new(seed);
        let payload = &payloads[random.below(payloads.len())];
        let mut body = payload[..payload.len() - 10].to_vec();
        let at = random.below(body.len());
        body[at] = [0, 1, 0x7f, 0xff, random.below(256) as u8][random.below(5)];
        if client.restore("k", &sealed(&body)) == "OK" {
            let machine = client.server.machine.clone();
            let dumped = client.dump("k");
            assert_eq!(round_trip(&machine).state_hash(), machine.state_hash(), "seed {seed}");
            assert_eq!(client.restore("k", &dumped), "OK", "seed {seed}");
            restored += 1;
        }
    }
    assert!(restored > 500, "only {restored} payloads were accepted");
}

#[test]
fn records_are_the_keys_that_exist_with_their_deadlines() {
    let mut client = Client::new();
    client.check(&format!(
        "SELECT 3\nRESTORE k 4000000000000 {STRING} ABSTTL\nSELECT 0\nSET gone v PX 1\nRPUSH l a"
    ));
    let record = |database, key: &str, expires_at_ms, value| rdb::Record {
        database,
        key: key.into(),
        expires_at_ms,
        value,
    };
    let list = record(0, "l", None, Value::List(vec![b"a".into()]));
    let string = record(3, "k", Some(4_000_000_000_000), Value::String(b"v".into()));
    let mut verifier = crate::kv::snapshot::Verifier::new(true);
    let items = crate::kv::tests::snapshot::items(&client.server.machine);
    let records = items.iter().flat_map(|item| verifier.item(item).expect("it is valid"));
    assert_eq!(Vec::from_iter(records), [list, string]);
    assert_eq!(verifier.finish().map(|it| it.keys), Ok(2));
}
