//! Fuzzes the session with mangled requests. It must never panic, must allocate in proportion to
//! the bytes received, and must give the same replies however the input is fragmented. A session
//! with restricted rights, or none, must return no request beyond them.
//!
//! `RAFT_TEST_WIDE=1` runs ten million cases (use `--release`), and
//! `RAFT_TEST_SEED=n` starts at seed n. Each case has its own seed, which a failure prints.
//!
//! This binary has a single test because the allocator counts for the whole process, so no other
//! test may allocate concurrently.

mod rights;

use std::assert_matches;

use fastrand::Rng;
use peak_alloc::PeakAlloc;
use raft_server::internals::kv::bytes::Bytes;
use raft_server::internals::kv::cluster::ClusterVersion;
use raft_server::internals::kv::reply::Reply;
use raft_server::internals::kv::store::Change;
use raft_server::internals::protocol::session::Step;
use raft_server::internals::protocol::types::ClientRequest;
use raft_server::internals::protocol::{Limits, Protocol, Session};

use rights::Login;

#[global_allocator]
static ALLOCATOR: PeakAlloc = PeakAlloc;

/// Peak allocation allowed per byte received: the buffer (twice its size while it grows, and once
/// more while it moves), the arguments, and the request built from them. A one-byte argument in a
/// line takes 40 bytes as a `Bytes` with its allocation.
const ALLOCATED_PER_BYTE_MAX: usize = 64;

/// Allocation allowed regardless of the input, for replies such as COMMAND that are as large as
/// the command table.
const ALLOCATED_CONSTANT: usize = 768 * 1024;

/// What COMMAND DOCS, which also describes every argument, may allocate in addition.
const ALLOCATED_FOR_DOCS: usize = 256 * 1024;

/// Command names, options and boundary values.
const WORDS: &[&[u8]] = &[
    b"GET",
    b"SET",
    b"DEL",
    b"MSET",
    b"MGET",
    b"INCR",
    b"INCRBY",
    b"APPEND",
    b"CAS",
    b"GETEX",
    b"SCAN",
    b"RANGE",
    b"PREFIX",
    b"KEYS",
    b"EXPIRE",
    b"PEXPIREAT",
    b"MULTI",
    b"EXEC",
    b"DISCARD",
    b"WATCH",
    b"UNWATCH",
    b"ONCE",
    b"HELLO",
    b"CLIENT",
    b"CONFIG",
    b"FEED",
    b"RESET",
    b"SELECT",
    b"ECHO",
    b"PING",
    b"GETRANGE",
    b"WAITINDEX",
    b"LOG",
    b"SETEX",
    b"DELEX",
    b"DELIFEQ",
    b"MSETEX",
    b"INCREX",
    b"XDELEX",
    b"XACKDEL",
    b"HSETEX",
    b"HEXPIRE",
    b"HGETEX",
    b"HTTL",
    b"FIELDS",
    b"GEORADIUS",
    b"STORE",
    b"TTL",
    b"AUTH",
    b"ACL",
    b"SETUSER",
    b"EXPLAIN",
    b"FLUSHALL",
    b"RENAME",
    b"NX",
    b"XX",
    b"IFEQ",
    b"IFVER",
    b"EX",
    b"PX",
    b"EXAT",
    b"PXAT",
    b"KEEPTTL",
    b"PERSIST",
    b"MATCH",
    b"COUNT",
    b"LIMIT",
    b"FROM",
    b"STALE",
    b"GT",
    b"LT",
    b"SETNAME",
    b"SETINFO",
    b"GETNAME",
    b"LIB-NAME",
    b"0",
    b"1",
    b"2",
    b"3",
    b"-1",
    b"10",
    b"9223372036854775807",
    b"-9223372036854775808",
    b"18446744073709551615",
    b"1.5",
    b"k",
    b"k2",
    b"value",
    b"",
    b"a b",
    b"\xff\x00\r\n",
    b"*",
    b"'",
    b"\"",
];

/// Fragments that are inserted into a stream to corrupt it.
const FRAGMENTS: &[&[u8]] = &[
    b"*",
    b"*1\r\n",
    b"*2\r\n",
    b"*-1\r\n",
    b"*0\r\n",
    b"*1025\r\n",
    b"*1048577\r\n",
    b"*99999999999999999999\r\n",
    b"$",
    b"$3\r\n",
    b"$-1\r\n",
    b"$0\r\n\r\n",
    b"$1048577\r\n",
    b"$536870912\r\n",
    b"$536870913\r\n",
    b"\r\n",
    b"\n",
    b"\r",
    b"\0",
    b"\x16",
    b" ",
    b"\"",
    b"'",
    b"\\x",
    b"\\",
    b"POST / HTTP/1.1\r\n",
    b"Host: x\r\n",
    b"+OK\r\n",
    b":1\r\n",
    b"-ERR\r\n",
    b"GET k\n",
    b"QUIT\r\n",
    b"COMMAND DOCS set\r\n",
    b"HELP SET\r\n",
    b"*1\r\n$4\r\nEXEC\r\n",
];

fn pick<'a>(rng: &mut Rng, from: &[&'a [u8]]) -> &'a [u8] {
    from[rng.usize(..from.len())]
}

/// A stream of requests, most of them well-formed, some broken on purpose.
fn stream(rng: &mut Rng, bytes: &mut Vec<u8>) {
    bytes.clear();
    for _ in 0..=rng.usize(..4) {
        let count = 1 + rng.usize(..6);
        if rng.bool() {
            bytes.extend_from_slice(format!("*{count}\r\n").as_bytes());
            for _ in 0..count {
                let word = pick(rng, WORDS);
                bytes.extend_from_slice(format!("${}\r\n", word.len()).as_bytes());
                bytes.extend_from_slice(word);
                bytes.extend_from_slice(b"\r\n");
            }
        } else {
            for _ in 0..count {
                bytes.extend_from_slice(pick(rng, WORDS));
                bytes.push(b' ');
            }
            bytes.extend_from_slice(if rng.bool() { b"\r\n" } else { b"\n" });
        }
    }
    for _ in 0..rng.usize(..3) {
        let at = rng.usize(..=bytes.len());
        match rng.usize(..4) {
            0 => {
                let fragment = pick(rng, FRAGMENTS);
                bytes.splice(at..at, fragment.iter().copied());
            }
            1 => bytes.truncate(at),
            2 if at < bytes.len() => bytes[at] = rng.u8(..),
            _ => {
                let end = (at + rng.usize(..8)).min(bytes.len());
                bytes.drain(at..end);
            }
        }
    }
}

/// Feeds `bytes` to a session in chunks of the given lengths, and records requests and replies.
fn run_session(
    bytes: &[u8],
    login: Login,
    mut length: impl FnMut() -> usize,
    encoded: &mut Vec<u8>,
) {
    let limits = Limits { transaction_commands: 3, ..Limits::default() };
    let mut session = Session::new(1, String::new(), limits);
    session.set_cluster_version(ClusterVersion::LATEST);
    login.start(&mut session);
    let mut rest = bytes;
    while !rest.is_empty() {
        let (piece, after) = rest.split_at(length().clamp(1, rest.len()));
        // Lending and pushing must be indistinguishable to the client.
        let mut lent = piece.to_vec();
        match piece.len() % 2 {
            0 => session.lend_buffer(&mut lent),
            _ => session.push(piece),
        }
        rest = after;
        while let Some(incoming) = session.next_request(|_| ()) {
            match incoming.step {
                Step::Reply(reply) => incoming.protocol.encode_into(&reply, encoded),
                Step::Push(all) => {
                    all.iter().for_each(|push| incoming.protocol.encode_push_into(push, encoded));
                }
                Step::Close(reason) => reason.encode_message(incoming.protocol, encoded),
                Step::Execute(request) => {
                    encoded.extend_from_slice(b"request\n");
                    match &request {
                        ClientRequest::Watch { keys, .. } => {
                            session.complete_watch(Some((1, vec![true; keys.len()])));
                        }
                        ClientRequest::Select(database) => session.complete_select(Some(*database)),
                        _ => {}
                    }
                    login.handle(&mut session, &request, incoming.filter.is_some());
                }
            }
            // A received byte is held at most twice (while the buffer grows), or as part of an
            // argument. A transaction also holds the reply to a queued COMMAND, within its limit.
            let has_reply = has_word(bytes, b"MULTI") && has_word(bytes, b"COMMAND");
            let constant = if has_reply { ALLOCATED_CONSTANT } else { 64 };
            assert!(session.held_bytes() <= ALLOCATED_PER_BYTE_MAX * bytes.len() + constant);
        }
        session.reclaim_buffer(&mut lent);
        assert!(lent.is_empty());
    }
    if let Some(incoming) = session.end_input() {
        assert_matches!(incoming.step, Step::Close(_));
    }
}

fn has_word(input: &[u8], word: &[u8]) -> bool {
    input.windows(word.len()).any(|it| it.eq_ignore_ascii_case(word))
}

/// Feeds `input` to a session in one piece, and checks the peak allocation.
fn check_allocation(input: &[u8], login: Login, encoded: &mut Vec<u8>) {
    ALLOCATOR.reset_peak_usage();
    let before = ALLOCATOR.current_usage();
    run_session(input, login, || input.len(), encoded);
    let allocated = ALLOCATOR.peak_usage().saturating_sub(before);
    let docs = if has_word(input, b"DOCS") { ALLOCATED_FOR_DOCS } else { 0 };
    let max = ALLOCATED_PER_BYTE_MAX * input.len() + ALLOCATED_CONSTANT + docs;
    assert!(allocated <= max, "{allocated} bytes allocated for {}", input.escape_ascii());
}

fn execute(seed: u64, input: &mut Vec<u8>, encoded: &mut [Vec<u8>; 2]) {
    let mut rng = Rng::with_seed(seed);
    stream(&mut rng, input);
    encoded.iter_mut().for_each(Vec::clear);
    let login = Login::of(seed);
    check_allocation(input, login, &mut encoded[0]);
    run_session(input, login, || rng.usize(..9), &mut encoded[1]);
    assert!(
        encoded[0] == encoded[1],
        "seed {seed}: fragmentation changed the replies to {}",
        input.escape_ascii()
    );
}

/// S75, S88, S89.
#[test]
fn mangled_requests_neither_panic_nor_allocate() {
    let number = |name: &str| std::env::var(name).ok().and_then(|value| value.parse::<u64>().ok());
    let first = number("RAFT_TEST_SEED").unwrap_or(1);
    let count = if cfg!(full_tests) { 300_000 } else { 5_000 };
    let count = if number("RAFT_TEST_WIDE") == Some(1) { 10_000_000 } else { count };
    let mut input = Vec::new();
    let mut encoded = [Vec::new(), Vec::new()];
    struct PrintSeedOnPanic(u64);
    impl Drop for PrintSeedOnPanic {
        fn drop(&mut self) {
            if std::thread::panicking() {
                eprintln!("RAFT_TEST_SEED={} reproduces this", self.0);
            }
        }
    }
    for seed in first..first + count {
        let name = PrintSeedOnPanic(seed);
        execute(seed, &mut input, &mut encoded);
        drop(name);
    }
    // These replies grow with the command table, and few random inputs ask for them.
    for input in ["COMMAND\r\n", "COMMAND DOCS\r\n"] {
        check_allocation(input.as_bytes(), Login::Unrestricted, &mut Vec::new());
    }
    check_declared_lengths();
}

/// Memory use follows the bytes received, not the declared lengths.
fn check_declared_lengths() {
    let value = vec![b'x'; 1024 * 1024];
    let large =
        [b"*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$1048576\r\n".as_slice(), &value, b"\r\n"].concat();
    let tiny = [b"*1024\r\n".as_slice(), &b"$0\r\n\r\n".repeat(1024)].concat();
    let skipped = [b"*2\r\n$4\r\nECHO\r\n$536870000\r\n".as_slice(), &value].concat();
    for (input, per_byte_max) in [
        (b"*1024\r\n".as_slice(), 1),
        (b"*1048576\r\n", 1),
        (b"*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$1048576\r\n", 1),
        (b"*2\r\n$4\r\nECHO\r\n$536870000\r\n", 1),
        (&large, 4),
        (&tiny, 16),
        (&skipped, 1),
    ] {
        let mut encoded = Vec::with_capacity(1024);
        ALLOCATOR.reset_peak_usage();
        let before = ALLOCATOR.current_usage();
        run_session(input, Login::Unrestricted, || 16 * 1024, &mut encoded);
        let allocated = ALLOCATOR.peak_usage().saturating_sub(before);
        let max = per_byte_max * input.len() + 64 * 1024;
        let shown = input[..input.len().min(40)].escape_ascii();
        assert!(allocated <= max, "{shown}: {allocated} bytes for {} received", input.len());
    }
    // Encoding a change adds only constant overhead.
    let change = Change { index: 1, key: Bytes::from(value), value: None };
    for protocol in [Protocol::Resp2, Protocol::Resp3] {
        let mut encoded = Vec::new();
        protocol.encode_into(&Reply::Change(Box::new(change.clone())), &mut encoded);
        assert!(encoded.len() < change.key.len() + 64);
    }
}
