//! Fuzzes the RDB decoders with mangled files and payloads of real servers. Their checksums are
//! repaired, so that the damage reaches the parsers. A decoder must never panic, must allocate no
//! more than its allowance, and must accept only values that can be written and read again.
//!
//! `RAFT_TEST_WIDE=1` runs ten million cases, and `RAFT_TEST_SEED=n` starts at
//! seed n. Each case has its own seed, which a failure prints.
//!
//! This binary has a single test because the allocator counts for the whole process, so no other
//! test may allocate concurrently.

#[allow(dead_code)]
mod fixtures;

use std::panic::{AssertUnwindSafe, catch_unwind};

use crc::{CRC_64_REDIS, Crc};
use fastrand::Rng;
use peak_alloc::PeakAlloc;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use fixtures::{Fixture, NAMES};
use raft_server::internals::kv::rdb::{
    Allowance, Error, Field, Item, Reader, Value, decode_dump, encode_dump,
};

#[global_allocator]
static ALLOCATOR: PeakAlloc = PeakAlloc;

static CRC: Crc<u64> = Crc::<u64>::new(&CRC_64_REDIS);

/// The kernel's limit for the process, which ends a runaway case before it harms the machine.
const PROCESS_BYTES_MAX: u64 = 256 << 20;

/// Allocation allowed besides the allowance, for the first space of a vector and for an error.
const ALLOCATED_CONSTANT: usize = 1024;

/// Lengths, counts and encodings at their bounds.
const FRAGMENTS: &[&[u8]] = &[
    b"\x00",
    b"\x01",
    b"\x3f",
    b"\x7f\xff",
    b"\xff\xff",
    b"\xff\xff\xff\x7f",
    b"\x80\x00\x01\x00\x00",
    b"\x80\xff\xff\xff\xff",
    b"\x81\x7f\xff\xff\xff\xff\xff\xff\xff",
    b"\x81\xff\xff\xff\xff\xff\xff\xff\xff",
    b"\xc2\x00\x00\x00\x80",
    b"\xc3\x05\x41\x09\x00x\xe0\xff\x00",
    b"\xc3\x02\x80\x7f\xff\xff\xff\x00x",
    b"\xf0\xff\xff\xff\xff",
    b"\xf4\xff\xff\xff\xff\xff\xff\xff\x7f\x09",
    b"\xf4\x00\x00\x00\x00\x00\x00\x00\x80\x09",
    b"\x00\x00\x00\x00\x00\x00\xf8\x7f",
];

struct Corpus {
    files: Vec<Vec<u8>>,
    /// By their type, so that the many strings do not crowd out the streams.
    payloads: Vec<Vec<Vec<u8>>>,
}

impl Corpus {
    fn load() -> Corpus {
        let mut files = Vec::new();
        let mut payloads = vec![Vec::new(); 256];
        for Fixture { file, lines, .. } in NAMES.map(Fixture::named) {
            files.push(file);
            for (_, payload) in lines.into_iter().filter(|(_, payload)| !payload.is_empty()) {
                // Only our encoder writes a list without packing it.
                if let Ok(value) = decode_dump(&payload, &mut Allowance::new(1 << 14)) {
                    let own = encode_dump(&value);
                    payloads[usize::from(own[0])].push(own);
                }
                payloads[usize::from(payload[0])].push(payload);
            }
        }
        // The hashes of the fixtures have only one field that expires. The vectors for this number
        // of fields have just doubled.
        let field = |ms: i64| {
            let expires_at_ms = (ms % 3 > 0).then_some(ms);
            Field { name: vec![ms as u8], value: Vec::new(), expires_at_ms }
        };
        let many = encode_dump(&Value::of_fields((0..129).map(field)));
        payloads[usize::from(many[0])].push(many);
        payloads.retain(|it| !it.is_empty());
        Corpus { files, payloads }
    }
}

fn pick<'a, T>(rng: &mut Rng, from: &'a [T]) -> &'a T {
    &from[rng.usize(..from.len())]
}

/// Most changes keep the length, because a packed collection states its own.
fn mangle(rng: &mut Rng, bytes: &mut Vec<u8>) {
    for _ in 0..*pick(rng, &[1, 1, 1, 2, 4]) {
        let at = rng.usize(..=bytes.len());
        let fragment = *pick(rng, FRAGMENTS);
        let end = |len: usize| (at + len).min(bytes.len());
        let (range, new) = match rng.usize(..10) {
            0 => (at..at, fragment.to_vec()),
            1 => (at..end(1), fragment.to_vec()),
            2 | 3 => (at..end(fragment.len()), fragment.to_vec()),
            4 => (at..end(rng.usize(..20)), Vec::new()),
            5 => (at..at, bytes[at..end(rng.usize(..60))].to_vec()),
            6 => (0..bytes.len().min(1), vec![rng.u8(..30)]),
            7 => (at..end(1), bytes[at..end(1)].iter().map(|it| it ^ 1 << rng.u8(..8)).collect()),
            _ => (at..end(1), vec![rng.u8(..)]),
        };
        bytes.splice(range, new);
    }
}

/// Mangles what lies between a header and a trailer of these sizes, and repairs the checksum.
fn mangled(rng: &mut Rng, original: &[u8], header: usize, trailer: usize) -> Vec<u8> {
    let (header, rest) = original[..original.len() - 8].split_at(header);
    let (body, trailer) = rest.split_at(rest.len() - trailer);
    let mut body = body.to_vec();
    mangle(rng, &mut body);
    let mut bytes = [header, &body, trailer].concat();
    bytes.extend(CRC.checksum(&bytes).to_le_bytes());
    bytes
}

/// Runs a decoder, and returns how much it has allocated at most.
fn measured<T>(decode: impl FnOnce() -> T) -> (T, usize) {
    ALLOCATOR.reset_peak_usage();
    let before = ALLOCATOR.current_usage();
    let result = decode();
    (result, ALLOCATOR.peak_usage().saturating_sub(before).saturating_sub(ALLOCATED_CONSTANT))
}

fn check_accepted(mut value: Value) {
    if let Value::Stream(stream) = &mut value {
        let consumers = stream.groups.iter_mut().flat_map(|group| &mut group.consumers);
        consumers.for_each(|consumer| consumer.active_ms = None);
    }
    let again = decode_dump(&encode_dump(&value), &mut Allowance::new(usize::MAX));
    assert_eq!(again.expect("what was accepted can be written"), value);
}

fn fuzz_payload(payload: &[u8], bytes_max: usize) -> Result<(), Error> {
    let mut allowance = Allowance::new(bytes_max);
    let (decoded, allocated) = measured(|| decode_dump(payload, &mut allowance));
    let charged = allowance.requested_bytes().min(bytes_max);
    assert!(allocated <= charged, "{allocated} bytes were allocated, and {charged} charged");
    decoded.map(check_accepted)
}

fn fuzz_file(file: &[u8], bytes_max: usize) -> Result<(), Error> {
    let mut reader = Reader::new(file, bytes_max)?;
    loop {
        let (item, allocated) = measured(|| reader.next_item());
        assert!(allocated <= bytes_max, "{allocated} bytes were allocated of {bytes_max}");
        match item? {
            Some(Item::Record(record)) => check_accepted(record.value),
            Some(_) => {}
            None => return Ok(()),
        }
    }
}

fn execute(corpus: &Corpus, seed: u64) -> Result<(), Error> {
    let rng = &mut Rng::with_seed(seed);
    let bytes_max = *pick(rng, &[1 << 10, 1 << 14, 1 << 20, 1 << 20]);
    // A file takes about as long as fifty payloads.
    if rng.usize(..50) == 0 {
        let file = pick(rng, &corpus.files);
        return fuzz_file(&mangled(rng, file, 9, 1), bytes_max);
    }
    let of_one_type = pick(rng, &corpus.payloads);
    let payload = pick(rng, of_one_type);
    fuzz_payload(&mangled(rng, payload, 0, 2), bytes_max)
}

#[test]
fn mangled_files_and_payloads_neither_panic_nor_exceed_their_memory() {
    let maximum = getrlimit(Resource::Data).maximum;
    // Other systems do not apply this limit to mapped memory.
    if cfg!(target_os = "linux") {
        let limit = Rlimit { current: Some(PROCESS_BYTES_MAX), maximum };
        setrlimit(Resource::Data, limit).expect("a lower limit");
    }
    let number = |name: &str| std::env::var(name).ok().and_then(|value| value.parse::<u64>().ok());
    let first = number("RAFT_TEST_SEED").unwrap_or(1);
    let count = if cfg!(full_tests) { 100_000 } else { 5_000 };
    let count = if number("RAFT_TEST_WIDE") == Some(1) { 10_000_000 } else { count };
    let corpus = Corpus::load();
    let mut outcomes = [0; 3];
    for seed in first..first + count {
        match catch_unwind(AssertUnwindSafe(|| execute(&corpus, seed))) {
            Ok(Ok(())) => outcomes[0] += 1,
            Ok(Err(Error::Malformed(_))) => outcomes[1] += 1,
            Ok(Err(Error::TooLarge { .. })) => outcomes[2] += 1,
            Ok(Err(_)) => {}
            Err(_) => panic!("RAFT_TEST_SEED={seed} reproduces this"),
        }
    }
    println!("accepted, malformed, too large: {outcomes:?} of {count}");
    assert!(outcomes.iter().all(|it| *it > count / 50), "the cases do not get far enough");
}
