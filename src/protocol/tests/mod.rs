//! Byte-level tests of the client protocol: parser, command table, state machine and encoder,
//! without a network or a cluster.

mod calls;
mod errors;
mod faults;
mod grammar;
mod oversized;
mod resp;
mod rights;
mod saved_files;
mod server;
mod session;
mod subscriptions;

use self::server::{
    ARGUMENTS_MAX, KEY_BYTES_MAX, LINE_BYTES_MAX, Server, VALUE_BYTES_MAX, replies, transcript,
};
use crate::config::limits::RANGE_PAIRS_MAX;
use crate::kv::bytes::Bytes;
use crate::kv::reply::Reply;
use crate::protocol::wire::{LineEnd, quoting};
use crate::protocol::{CloseReason, Protocol};
use proptest::prelude::*;

/// The README's first example must work as shown.
#[test]
fn the_readme_example_works() {
    let typed = "SET color blue\nGET color\nGET nothing\nCAS color blue \"dark blue\"\n\
        INCR visits\nPREFIX c LIMIT 2\nGET color extra\n";
    let expected = "+OK\n+blue\n_\n:1\n:1\n*2\n+color\n+dark blue\n\
        -ERR GET takes 1 argument, got 2\n";
    assert_eq!(replies(typed), expected);
}

/// Every command, in each of its forms.
#[test]
fn every_command_does_what_help_says() {
    transcript(
        r#"
        > PING
        +PONG
        > ping "hello world"
        +hello world
        > Echo ""
        +""
        > SET k v NX
        +OK
        > SET k w nx
        _
        > SET k w XX
        +OK
        > SET other w XX
        _
        > SET k x IFEQ v
        _
        > SET k x IFEQ w
        +OK
        > GET k
        +x
        > STRLEN k
        :1
        > STRLEN absent
        :0
        > APPEND k yz
        :3
        > EXISTS k k absent
        :2
        > CAS k no new
        :0
        > CAS absent no new
        _
        > CAS k xyz new
        :1
        > INCR n
        :1
        > DECR n
        :0
        > INCRBY n 40
        :40
        > DECRBY n -2
        :42
        > MSET a 1 b 2 a 3
        +OK
        > MGET a b absent
        *3
        +3
        +2
        _
        > DBSIZE
        :4
        > RANGE a k
        *4
        +a
        +3
        +b
        +2
        > RANGE b zzz limit 1
        *2
        +b
        +2
        > PREFIX x
        *0
        > PREFIX "" LIMIT 1
        *2
        +a
        +3
        > DEL a b absent a
        :2
        > HELP get
        *4
        +GET key [STALE]
        +returns the key's value, or _ if there is none
        +The read is linearizable: it reflects every write acknowledged by any server.
        +GET key STALE returns this server's current value immediately, which may be stale.
        > STATUS
        *1
        +fine
        > QUIT
        +OK
        > PING
        "#,
    );
}

/// An error quotes the client's input, which must not be able to forge a second reply (S95).
#[test]
fn an_error_stays_on_its_line() {
    assert_eq!(
        replies("\"a\\n+OK\"\n"),
        "-ERR unknown command a\\n+OK; type HELP to get started\n"
    );
    let mut output = Vec::new();
    Protocol::Line(LineEnd::Lf).encode_into(&Reply::no_leader("one\r\ntwo"), &mut output);
    assert_eq!(output, b"-NOLEADER one??two\n");
}

#[test]
fn quotes_are_special_only_at_the_start_of_an_argument() {
    transcript(
        r#"
        > ECHO {"a":1}
        +{"a":1}
        > ECHO it's
        +it's
        > ECHO 'it\'s "so"'
        +it's "so"
        > ECHO '\n'
        +\n
        > ECHO "tab\there"
        +"tab\there"
        > ECHO "\"\\\x41\xfF\0\r\n"
        +"\"\\A\xff\0\r\n"
        > ECHO """
        -ERR column 8: expected a space after the closing quote
        > 	 ECHO 	 blanks 	
        +blanks
        >  
        > ECHO ünï
        +ünï
        "#,
    );
}

/// Mirrored line ends keep `[ "$(... | nc ...)" = "+blue" ]` true, and suit Redis tools.
#[test]
fn a_reply_mirrors_the_line_ending_of_its_request() {
    assert_eq!(replies("PING\r\nPING\n\r\n\nMGET a b\r\n"), "+PONG\r\n+PONG\n*2\r\n_\r\n_\r\n");
    assert_eq!(replies("GTE\r\n"), "-ERR unknown command GTE; did you mean GET?\r\n");
}

#[test]
fn limits_hold_at_the_limit_and_not_above() {
    let key = "k".repeat(KEY_BYTES_MAX);
    assert_eq!(replies(format!("GET {key}\nRANGE {key}k z\n")), "_\n*0\n");
    let over = "-TOOBIG bytes of the key: 1025, the limit is 1024 (limits.key_bytes)\n+PONG\n";
    assert_eq!(replies(format!("GET {key}k\nPING\n")), over);

    let keys = " k".repeat(ARGUMENTS_MAX - 1);
    assert_eq!(replies(format!("EXISTS{keys}\n")), ":0\n");
    let reply = replies(format!("EXISTS{keys} k\nPING\n"));
    assert_eq!(reply, "-TOOBIG the line has more than 1024 arguments (limits.arguments)\n+PONG\n");

    let text = "x".repeat(LINE_BYTES_MAX - "ECHO ".len());
    for end in ["\n", "\r\n"] {
        assert_eq!(replies(format!("ECHO {text}{end}")), format!("+{text}{end}"));
        let reply = replies(format!("ECHO {text}x{end}PING\n"));
        assert_eq!(reply, "-TOOBIG the line is longer than 65536 bytes (limits.line_bytes)\r\n");
    }

    assert!(replies(format!("RANGE a b LIMIT {RANGE_PAIRS_MAX}\n")).starts_with("*0"));
}

#[test]
fn append_to_a_full_value_is_too_big() {
    let append = format!("APPEND k {}\n", "x".repeat(LINE_BYTES_MAX / 2));
    let reply = replies(append.repeat(VALUE_BYTES_MAX / (LINE_BYTES_MAX / 2) + 1));
    let last = "-TOOBIG bytes of the resulting value: 1081344, the limit is 1048576 \
        (limits.value_bytes); the string exceeds maximum allowed size";
    assert_eq!(reply.lines().last(), Some(last));
}

/// S94: a client of another protocol is disconnected, and nothing after its first line is executed.
#[test]
fn foreign_protocols_are_disconnected_immediately() {
    for (input, reason, close_message) in [
        ("POST / HTTP/1.1\r\n", CloseReason::Http, "HTTP/1.1 400 Bad Request\r\n"),
        ("GET /key HTTP/1.0\n", CloseReason::Http, "HTTP/1.1 400 Bad Request\r\n"),
        ("Host: localhost\r\n", CloseReason::CrossProtocol, ""),
        ("host:localhost\r\n", CloseReason::CrossProtocol, ""),
        ("POST x\r\n", CloseReason::CrossProtocol, ""),
        ("\x16\x03\x01", CloseReason::Tls, ""),
        ("$4\r\n", CloseReason::RespSigil, "-ERR protocol: expected '*' or a command word\r\n"),
        ("*0\r\n:1", CloseReason::RespSigil, "-ERR protocol: "),
        ("*0\r\n+OK", CloseReason::RespSigil, "-ERR protocol: "),
        ("*0\r\n-ERR", CloseReason::RespSigil, "-ERR protocol: "),
        ("*0\r\n$ nc", CloseReason::RespSigil, "-ERR protocol: "),
        ("*1\n$12\n", CloseReason::RespSigil, "-ERR this line looks like a reply"),
        ("*3\nSET\nk\n", CloseReason::RespSigil, "-ERR this line looks like a reply"),
        ("*3\n$ 3\n", CloseReason::RespSigil, "-ERR this line looks like a reply"),
        ("*2\n*1\n+k\n", CloseReason::RespSigil, "-ERR this line looks like a reply"),
        ("$-1\r\n", CloseReason::RespSigil, "-ERR protocol: "),
        ("- item\n", CloseReason::RespSigil, "-ERR protocol: "),
    ] {
        let mut server = Server::default();
        server.receive(input.as_bytes());
        server.receive(b"SET stolen 1\r\n");
        server.finish();
        assert_eq!(server.closed, Some(reason), "{input}");
        let output = String::from_utf8(server.output).expect("a close message is UTF-8");
        assert!(
            output.starts_with(close_message) && output.is_empty() == close_message.is_empty(),
            "{output}"
        );
        assert_eq!(server.machine.applied_index(), 0, "{input}");
        assert!(server.session.is_closed() && server.session.held_bytes() == 0);
    }
}

/// S74: a broken connection could truncate `SET x 100` to `SET x 10`.
#[test]
fn an_unterminated_line_is_never_executed() {
    let line = "SET x 100";
    for length in 1..=line.len() {
        let mut server = Server::default();
        server.receive(format!("PING\n{}", &line[..length]).as_bytes());
        assert!(server.session.has_partial_request());
        server.finish();
        assert_eq!(String::from_utf8_lossy(&server.output), "+PONG\n-ERR unterminated line\n");
        assert_eq!(server.machine.applied_index(), 0);
    }
    assert_eq!(replies("PING\n"), "+PONG\n");
    assert_eq!(replies(""), "");
}

/// S75: the network may fragment the input anywhere.
#[test]
fn every_split_gives_the_same_replies() {
    let script =
        b"SET k v\r\n\r\nGET k\nECHO \"a\\x41 \\\"b\"\r\nINCR n\nINCR n\n'unclosed\n\xff\xfe\n\
        MGET k n absent\r\nQUIT\nINCR n\n";
    let whole = replies(script);
    assert_eq!(whole.lines().count(), 12);
    for first in 0..=script.len() {
        for second in first..=script.len() {
            let mut server = Server::default();
            server.receive(&script[..first]);
            server.receive(&script[first..second]);
            server.receive(&script[second..]);
            assert_eq!(String::from_utf8_lossy(&server.output), whole, "{first} {second}");
        }
    }
}

/// S75: a thousand commands, sent at once in chunks of any size, are answered in order.
#[test]
fn pipelined_requests_are_answered_in_order() {
    let script: String = (0..1000).map(|number| format!("ECHO {number}\n")).collect();
    let expected: String = (0..1000).map(|number| format!("+{number}\n")).collect();
    for chunk in [1, 7, 4096, script.len()] {
        let mut server = Server::default();
        script.as_bytes().chunks(chunk).for_each(|bytes| server.receive(bytes));
        assert_eq!(String::from_utf8_lossy(&server.output), expected);
    }
}

/// S88, S89: neither large declared lengths nor deep nesting cost memory.
#[test]
fn declared_lengths_and_nesting_allocate_nothing() {
    let nested = "*1\r\n".repeat(100_000);
    let inputs = ["*67108865\r\n", "*1\r\n$536870913\r\n", nested.as_str(), &"[".repeat(200_000)];
    for input in inputs {
        let mut server = Server::default();
        for chunk in input.as_bytes().chunks(1000) {
            server.receive(chunk);
            assert!(
                server.session.held_bytes() <= 4 * LINE_BYTES_MAX,
                "{}",
                server.session.held_bytes()
            );
        }
        assert!(server.closed.is_some());
    }
}

/// A long line that arrives slowly is searched once, not once per byte.
#[test]
fn a_line_of_full_length_may_arrive_byte_by_byte() {
    let mut server = Server::default();
    let line = format!("ECHO {}\n", "x".repeat(LINE_BYTES_MAX - "ECHO ".len()));
    line.bytes().for_each(|byte| server.receive(&[byte]));
    assert_eq!(server.output.len(), line.len() - "ECHO ".len() + 1);
}

/// Decodes a `+` line as a client would.
fn read_back(encoded: &[u8]) -> Vec<u8> {
    let text = encoded.strip_prefix(b"+").and_then(|text| text.strip_suffix(b"\n"));
    let text = text.expect("a value is one + line");
    if !text.starts_with(b"\"") {
        return text.to_vec();
    }
    let arguments = quoting::split(text, 2).expect("the parser reads what the encoder writes");
    assert_eq!(arguments.len(), 1);
    arguments[0].to_vec()
}

fn check_round_trip(value: &[u8]) {
    let mut encoded = Vec::new();
    Protocol::Line(LineEnd::Lf)
        .encode_into(&Reply::Value(Bytes::from(value.to_vec())), &mut encoded);
    assert!(std::str::from_utf8(&encoded).is_ok(), "a terminal can show it");
    assert!(encoded[..encoded.len() - 1].iter().all(|byte| !byte.is_ascii_control()));
    assert_eq!(read_back(&encoded), value);
}

/// S95: all 256 bytes, alone and beside others.
#[test]
fn every_byte_round_trips_through_a_line() {
    for byte in 0..=255 {
        for value in [vec![byte], vec![b'a', byte, b'b'], vec![byte, b'"'], vec![b' ', byte]] {
            check_round_trip(&value);
        }
    }
    check_round_trip(&(0..=255).collect::<Vec<u8>>());
    check_round_trip(b"");
}

proptest! {
    /// S95, for any bytes.
    #[test]
    fn any_value_round_trips_through_a_line(value in prop::collection::vec(any::<u8>(), 0..40)) {
        check_round_trip(&value);
    }

    /// S75, S88: on any input a session does not panic, holds at most twice the bytes received plus
    /// a constant, and behaves the same however the input is fragmented.
    #[test]
    fn fragmentation_never_changes_the_result(
        chunks in proptest::collection::vec(
            prop_oneof![
                proptest::collection::vec(any::<u8>(), 0..50),
                "(SET|GET|ECHO|del|INCR|'|\"|\\\\|x|\r|\n| ){0,9}".prop_map(String::into_bytes),
            ], 0..20,
        )
    ) {
        let (mut pieces, mut whole) = (Server::default(), Server::default());
        let mut received = 0;
        for chunk in &chunks {
            received += chunk.len();
            pieces.receive(chunk);
            prop_assert!(pieces.session.held_bytes() <= 2 * received + 64);
        }
        whole.receive(&chunks.concat());
        pieces.finish();
        whole.finish();
        prop_assert_eq!(pieces.output, whole.output);
        prop_assert_eq!(pieces.closed, whole.closed);
        prop_assert_eq!(pieces.machine, whole.machine);
    }
}
