//! Redis clients: arrays in, RESP2 and RESP3 out.

use crate::config::limits::{SKIPPED_ARGUMENTS_MAX, SKIPPED_BYTES_MAX};
use crate::kv::bytes::Bytes;
use crate::kv::reply::Reply;
use crate::kv::store::Change;
use crate::protocol::wire::LineEnd;
use crate::protocol::wire::Malformed;
use crate::protocol::{CloseReason, Limits, Protocol, Session};
use proptest::prelude::*;

use super::server::{
    ARGUMENTS_MAX, KEY_BYTES_MAX, REQUEST_BYTES_MAX, Server, VALUE_BYTES_MAX, array, next_request,
    replies, words,
};

/// On one connection, a line gets a line back and an array gets RESP.
#[test]
fn each_request_is_answered_in_its_own_protocol() {
    let requests = [
        b"SET k \"two words\"\n".to_vec(),
        words("GET k"),
        b"GET k\nGET absent\n".to_vec(),
        words("GET absent"),
        words("MGET k absent"),
        words("STATUS"),
    ];
    let expected = "+OK\n$9\r\ntwo words\r\n+two words\n_\n$-1\r\n*2\r\n$9\r\ntwo words\r\n$-1\r\n\
        $5\r\nfine\n\r\n";
    assert_eq!(replies(requests.concat()), expected);
}

/// After HELLO 2 or 3, lines get RESP replies too; HELLO 1 undoes that. HELLO itself is answered in
/// the new protocol.
#[test]
fn hello_also_selects_the_protocol_for_lines() {
    let typed = "HELLO 3\nGET absent\nSTATUS\nHELLO 2\nGET absent\nHELLO 1\nGET absent\n";
    let reply = replies(typed);
    let expected = "%7\r\n$6\r\nserver\r\n$11\r\nraft-server\r\n$7\r\nversion\r\n$5\r\n7.4.0\r\n\
        $5\r\nproto\r\n:3\r\n$2\r\nid\r\n:7\r\n$4\r\nmode\r\n$10\r\nstandalone\r\n\
        $4\r\nrole\r\n$6\r\nmaster\r\n$7\r\nmodules\r\n*0\r\n\
        _\r\n=9\r\ntxt:fine\n\r\n*14\r\n";
    assert!(reply.starts_with(expected), "{reply}");
    let ends = ":2\r\n$2\r\nid\r\n:7\r\n$4\r\nmode\r\n$10\r\nstandalone\r\n$4\r\nrole\r\n\
        $6\r\nmaster\r\n$7\r\nmodules\r\n*0\r\n$-1\r\n*14\n+server\n+raft-server\n+version\n\
        +7.4.0\n+proto\n:1\n+id\n:7\n+mode\n+standalone\n+role\n+master\n+modules\n*0\n_\n";
    assert!(reply.ends_with(ends), "{reply}");

    // A newer client gets the newest supported version. HELLO without a version changes nothing.
    let reply = replies([words("HELLO 4"), words("HELLO"), words("GET absent")].concat());
    assert_eq!(reply.matches("$5\r\nproto\r\n:3\r\n").count(), 2);
    assert!(reply.ends_with("_\r\n"));
    assert!(replies([words("HELLO 1"), words("GET absent")].concat()).ends_with("$-1\r\n"));
}

/// No password is configured, so clients may give any for the default user, as in Redis.
#[test]
fn any_password_is_accepted_for_the_default_user() {
    assert_eq!(replies(words("AUTH default pw")), "+OK\r\n");
    let with_password = replies(words("HELLO 3 AUTH default pw SETNAME me"));
    assert_eq!(with_password, replies(words("HELLO 3")));
}

#[test]
fn every_reply_is_encoded_in_all_three_protocols() {
    let bytes = |text: &str| Bytes::from(text.as_bytes());
    let change = |value: Option<&str>| {
        Reply::Change(Box::new(Change { index: 15, key: bytes("color"), value: value.map(bytes) }))
    };
    let map = || Reply::Map(vec![[Reply::Value(bytes("a")), Reply::Integer(1)]]);
    for (reply, line, resp2, resp3) in [
        (Reply::Ok, "+OK\n", "+OK\r\n", "+OK\r\n"),
        (Reply::Text("PONG"), "+PONG\n", "+PONG\r\n", "+PONG\r\n"),
        (Reply::Integer(-5), ":-5\n", ":-5\r\n", ":-5\r\n"),
        (Reply::Nothing, "_\n", "$-1\r\n", "_\r\n"),
        (Reply::NullList, "_\n", "*-1\r\n", "_\r\n"),
        (Reply::Value(bytes("")), "+\"\"\n", "$0\r\n\r\n", "$0\r\n\r\n"),
        (Reply::List(vec![]), "*0\n", "*0\r\n", "*0\r\n"),
        (Reply::List(vec![map()]), "*1\n*2\n+a\n:1\n", "*1\r\n*2\r\n$1\r\na\r\n:1\r\n", ""),
        (map(), "*2\n+a\n:1\n", "*2\r\n$1\r\na\r\n:1\r\n", "%1\r\n$1\r\na\r\n:1\r\n"),
        (
            Reply::Lines(vec!["a b".to_owned()]),
            "*1\n+a b\n",
            "$4\r\na b\n\r\n",
            "=8\r\ntxt:a b\n\r\n",
        ),
        (
            Reply::Info(vec!["a b".to_owned()]),
            "*1\n+a b\n",
            "$5\r\na b\r\n\r\n",
            "=9\r\ntxt:a b\r\n\r\n",
        ),
        (
            change(Some("dark blue")),
            ">15 SET color \"dark blue\"\n",
            "",
            ">4\r\n$4\r\nfeed\r\n:15\r\n$5\r\ncolor\r\n$9\r\ndark blue\r\n",
        ),
        (change(Some("it's")), ">15 SET color \"it's\"\n", "", ""),
        (change(Some("")), ">15 SET color \"\"\n", "", ""),
        (change(None), ">15 DEL color\n", "", ">4\r\n$4\r\nfeed\r\n:15\r\n$5\r\ncolor\r\n_\r\n"),
    ] {
        let protocols = [
            (Protocol::Line(LineEnd::Lf), line),
            (Protocol::Resp2, resp2),
            (Protocol::Resp3, resp3),
        ];
        for (protocol, expected) in protocols.into_iter().filter(|(_, text)| !text.is_empty()) {
            let mut output = Vec::new();
            protocol.encode_into(&reply, &mut output);
            assert_eq!(String::from_utf8_lossy(&output), expected, "{protocol:?}");
        }
    }
}

/// All 256 bytes through RESP, read back by RESP and by lines (S95).
#[test]
fn every_byte_written_with_resp_can_be_read_as_a_line() {
    let all: Vec<u8> = (0..=255).collect();
    let mut server = Server::default();
    server.receive(&array(&[b"SET".as_slice(), &all, &all]));
    server.receive(&array(&[b"GET".as_slice(), &all]));
    assert_eq!(server.output, [b"+OK\r\n$256\r\n", all.as_slice(), b"\r\n"].concat());
    server.output.clear();
    server.receive(b"PREFIX \"\"\n");
    let text = String::from_utf8(server.output).expect("a terminal can show it");
    let mut lines = text.lines().skip(1);
    for _key_and_value in 0..2 {
        assert_eq!(super::read_back(format!("{}\n", lines.next().unwrap_or("")).as_bytes()), all);
    }
}

/// Malformed arrays get the errors of Redis, and nothing after them is executed.
#[test]
fn malformed_arrays_are_named_and_the_connection_closes() {
    let long = "1".repeat(32);
    for (input, expected) in [
        ("*x\r\n", Malformed::Count),
        ("*0\r\n*1\n", Malformed::Count),
        ("*\r\n", Malformed::Count),
        ("*3000000000\r\n", Malformed::Count),
        ("*01\r\n", Malformed::Count),
        (&format!("*{long}"), Malformed::CountTooLong),
        ("*1\r\nfoo\r\n", Malformed::Sigil(b'f')),
        ("*3\r\n$3\r\nSET\r\n$1\r\nx\r\nfooz\r\n", Malformed::Sigil(b'f')),
        ("*1\r\n$-10\r\n", Malformed::Length),
        ("*1\r\n$2000000000\r\n", Malformed::Length),
        ("*1\r\n$blabla\r\n", Malformed::Length),
        (&format!("*1\r\n${long}"), Malformed::LengthTooLong),
        ("*1\r\n$4\r\nPINGxx", Malformed::End),
    ] {
        let mut server = Server::default();
        for byte in input.as_bytes() {
            server.receive(&[*byte]);
        }
        server.receive(b"SET stolen 1\r\n");
        assert_eq!(server.closed, Some(CloseReason::Malformed(expected)), "{input}");
        let reply = String::from_utf8_lossy(&server.output).into_owned();
        assert_eq!(reply, format!("-ERR Protocol error: {expected}\r\n"));
        assert_eq!(server.machine.applied_index(), 0);
        assert!(server.session.is_closed() && server.session.held_bytes() == 0);
    }
    assert_eq!(Malformed::Sigil(b'f').to_string(), "expected '$', got 'f'");
}

#[test]
fn empty_arrays_are_ignored() {
    let input = [b"*0\r\n*-1\r\n*-10\r\n".to_vec(), words("PING"), b"*0\r\n".to_vec()].concat();
    assert_eq!(replies(input), "+PONG\r\n");
}

/// S74: a partial array is not executed.
#[test]
fn an_unterminated_array_is_never_executed() {
    let input = words("SET x 100");
    for length in 1..input.len() {
        let mut server = Server::default();
        server.receive(&input[..length]);
        assert!(server.session.has_partial_request(), "{length}");
        server.finish();
        let reply = String::from_utf8_lossy(&server.output).into_owned();
        assert_eq!(reply, "-ERR Protocol error: unterminated request\r\n");
        assert_eq!(server.machine.applied_index(), 0);
    }
}

/// An array that exceeds a limit is skipped, and the connection stays usable.
#[test]
fn limits_of_arrays_hold_at_the_limit_and_not_above() {
    let keys = |count: usize| vec!["EXISTS"; count];
    assert_eq!(replies(array(&keys(ARGUMENTS_MAX))), ":0\r\n");
    let reply = replies([array(&keys(ARGUMENTS_MAX + 1)), words("PING")].concat());
    assert_eq!(reply, "-TOOBIG arguments: 1025, the limit is 1024 (limits.arguments)\r\n+PONG\r\n");

    let value = vec![b'x'; VALUE_BYTES_MAX + 1];
    let full = &value[1..];
    let key = &value[..KEY_BYTES_MAX + 1];
    for word in [b"SET".as_slice(), b"APPEND"] {
        assert!(!replies(array(&[word, b"k", full])).starts_with('-'));
        let reply = replies([array(&[word, b"k", &value]), words("DBSIZE")].concat());
        let expected = "-TOOBIG bytes of an argument: 1048577, the limit is 1048576 \
                        (limits.value_bytes)\r\n:0\r\n";
        assert_eq!(reply, expected);
        assert!(!replies(array(&[word, &key[1..], b"v"])).starts_with('-'));
        let reply = replies([array(&[word, key, b"v"]), words("DBSIZE")].concat());
        let expected =
            "-TOOBIG bytes of the key: 1025, the limit is 1024 (limits.key_bytes)\r\n:0\r\n";
        assert_eq!(reply, expected);
    }
    // Every pattern is matched against every setting, on a thread that may serve many clients.
    let pattern = &value[..KEY_BYTES_MAX / 2 + 1];
    let reply = replies(array(&[b"CONFIG".as_slice(), b"GET", pattern, pattern]));
    let expected = "-TOOBIG bytes of the patterns: 1026, the limit is 1024 (limits.key_bytes)\r\n";
    assert_eq!(reply, expected);
    let rest = &value[..VALUE_BYTES_MAX - "MSETabcd".len()];
    let most: [&[u8]; 9] = [b"MSET", b"a", full, b"b", full, b"c", full, b"d", rest];
    assert_eq!(replies(array(&most)), "+OK\r\n");
    let above: [&[u8]; 9] = [b"MSET", b"a", full, b"b", full, b"c", full, b"dd", rest];
    let reply = replies([array(&above), words("DBSIZE")].concat());
    let bytes = REQUEST_BYTES_MAX + 1;
    let max = REQUEST_BYTES_MAX;
    let expected = format!(
        "-TOOBIG bytes of the request: {bytes} or more, the limit is {max} \
         (limits.request_bytes)\r\n:0\r\n"
    );
    assert_eq!(reply, expected);
}

/// The bytes of a refused request are skipped without buffering. An absurd size closes the
/// connection.
#[test]
fn an_oversized_request_is_dropped_as_it_arrives() {
    let mut server = Server::default();
    let size = 20 * VALUE_BYTES_MAX;
    server.receive(format!("*3\r\n$3\r\nSET\r\n$1\r\nk\r\n${size}\r\n").as_bytes());
    let chunk = vec![b'x'; 64 * 1024];
    for _ in 0..size / chunk.len() {
        server.receive(&chunk);
        let held = server.session.held_bytes();
        assert!(held <= 3 * chunk.len(), "{held}");
    }
    server.receive(b"\r\nPING\n");
    let reply = String::from_utf8_lossy(&server.output).into_owned();
    let error = "-TOOBIG bytes of an argument: 20971520, the limit is 1048576 (limits.value_bytes)";
    assert_eq!(reply, format!("{error}\r\n+PONG\n"));

    for (input, stays_open) in [
        (format!("*{SKIPPED_ARGUMENTS_MAX}\r\n"), true),
        (format!("*{}\r\n", SKIPPED_ARGUMENTS_MAX + 1), false),
        (format!("*2\r\n${SKIPPED_BYTES_MAX}\r\n"), true),
        (format!("*2\r\n${}\r\n", SKIPPED_BYTES_MAX + 1), false),
        (format!("*2\r\n$1\r\nx\r\n${SKIPPED_BYTES_MAX}\r\n"), false),
    ] {
        let mut server = Server::default();
        server.receive(input.as_bytes());
        assert_eq!(server.closed.is_none(), stays_open, "{input}");
    }
}

#[test]
fn configured_limits_are_enforced() {
    let limits =
        Limits { line_bytes: 20, key_bytes: 2, value_bytes: 4, arguments: 3, ..Limits::default() };
    for (input, expected) in [
        ("SET kk vvvv\n", "+OK\n"),
        ("SET kkk v\n", "-TOOBIG bytes of the key: 3, the limit is 2 (limits.key_bytes)\n"),
        ("SET k vvvvv\n", "-TOOBIG bytes of the value: 5, the limit is 4 (limits.value_bytes)\n"),
        ("MGET a b c\n", "-TOOBIG the line has more than 3 arguments (limits.arguments)\n"),
        ("ECHO 123456789012345\n", "+123456789012345\n"),
        (
            "ECHO 1234567890123456\n",
            "-TOOBIG the line is longer than 20 bytes (limits.line_bytes)\r\n",
        ),
    ] {
        let mut server = Server::with_limits(limits.clone());
        server.receive(input.as_bytes());
        assert_eq!(String::from_utf8_lossy(&server.output), expected);
    }
}

/// Also covers a large value that arrives slowly, which must not be rescanned.
#[test]
fn memory_is_released_after_a_huge_request() {
    let mut server = Server::default();
    let value = vec![b'x'; VALUE_BYTES_MAX];
    for chunk in array(&[b"SET".as_slice(), b"k", &value]).chunks(7) {
        server.receive(chunk);
    }
    assert_eq!(server.output, b"+OK\r\n");
    assert!(server.session.held_bytes() <= 64 * 1024);
}

/// If the last request is a WATCH, the caller waits for its result instead of calling `next`, so
/// the buffer is not shrunk then. Lending the next bytes must shrink it, because it goes unused.
#[test]
fn lending_a_buffer_releases_the_memory_of_a_huge_request() {
    let mut client = Session::new(7, String::new(), Limits::default());
    let huge = array(&[b"SET".as_slice(), b"k", &[b'x'; VALUE_BYTES_MAX]]);
    let (begin, end) = huge.split_at(100);
    client.push(begin);
    assert!(next_request(&mut client).is_none());
    client.push(&[end, &words("WATCH k")].concat());
    assert!(next_request(&mut client).is_some() && next_request(&mut client).is_some());
    assert!(client.held_bytes() > VALUE_BYTES_MAX);
    client.complete_watch(Some((1, vec![true])));

    let mut received = b"PING\r\nGET".to_vec();
    client.lend_buffer(&mut received);
    assert!(next_request(&mut client).is_some() && next_request(&mut client).is_none());
    client.reclaim_buffer(&mut received);
    assert!(received.is_empty() && received.capacity() > 0, "the buffer can be reused");
    let held = client.held_bytes();
    assert!(held < 65 * 1024, "{held}: an idle buffer, and the watched key");
    client.push(b" k\r\n");
    assert!(next_request(&mut client).is_some(), "the partial request is completed");
}

/// A thousand commands in both framings, and their expected replies.
fn a_thousand_requests() -> (Vec<u8>, Vec<u8>) {
    let mut input = Vec::new();
    let mut expected = Vec::new();
    for number in 0..1000 {
        match number % 4 {
            0 => {
                input.extend(format!("SET k{number} v{number}\n").into_bytes());
                expected.extend(b"+OK\n");
            }
            1 => {
                input.extend(words(&format!("GET k{}", number - 1)));
                let value = format!("v{}", number - 1);
                expected.extend(format!("${}\r\n{value}\r\n", value.len()).into_bytes());
            }
            2 => {
                input.extend(b"\r\nGET absent\r\n*0\r\n");
                expected.extend(b"_\r\n");
            }
            _ => {
                input.extend(words("INCR n"));
                expected.extend(format!(":{}\r\n", number / 4 + 1).into_bytes());
            }
        }
    }
    (input, expected)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]
    /// S75: the network may fragment the input anywhere.
    #[test]
    fn mixed_requests_in_random_chunks_are_answered_in_order(
        lengths in proptest::collection::vec(1_usize..200, 1..50)
    ) {
        let (input, expected) = a_thousand_requests();
        let mut server = Server::default();
        let mut rest = input.as_slice();
        for length in lengths.iter().cycle() {
            let (chunk, after) = rest.split_at((*length).min(rest.len()));
            server.receive(chunk);
            rest = after;
            if rest.is_empty() {
                break;
            }
        }
        let text = String::from_utf8_lossy(&server.output).into_owned();
        prop_assert_eq!(text, String::from_utf8_lossy(&expected));
    }
}

/// S75: requests of all kinds get the same replies wherever the input is split in two.
#[test]
fn every_split_of_arrays_gives_the_same_replies() {
    let long = "*2\r\n$4\r\nECHO\r\n$1048577\r\n".to_owned() + &"x".repeat(50);
    let script = [
        words("SET k v"),
        b"GET k\r\n*-1\r\n".to_vec(),
        words("MULTI"),
        words("INCR n"),
        b"EXEC\n".to_vec(),
        words("HELLO 3"),
        words("nonsense k"),
        b"GET k\n*1\r\n$4\r\nPING\r\n".to_vec(),
        long.into_bytes(),
    ]
    .concat();
    let mut whole = Server::default();
    whole.receive(&script);
    for first in 0..=script.len() {
        let mut server = Server::default();
        server.receive(&script[..first]);
        server.receive(&script[first..]);
        assert_eq!(server.output, whole.output, "{first}");
    }
}
