//! S88: an oversized request is refused from its headers, before its body has been sent.

use crate::kv::rdb::{Value, encode_dump};
use crate::protocol::Limits;

use super::server::{Server, array};

/// Checks that `headers` alone get TOOBIG, and that the connection works again after `rest`.
fn assert_refused_early(headers: &str, rest: &str, error: &str) {
    let mut server = Server::default();
    server.receive(headers.as_bytes());
    let reply = String::from_utf8_lossy(&std::mem::take(&mut server.output)).into_owned();
    assert!(reply.starts_with(&format!("-TOOBIG {error}")), "{headers:?}: {reply:?}");
    for chunk in rest.as_bytes().chunks(500) {
        server.receive(chunk);
        assert!(server.session.held_bytes() < 2000, "the body is not buffered");
    }
    server.receive(b"DBSIZE\n");
    assert_eq!(server.output, b":0\n", "one reply, and nothing is executed");
}

fn body(bytes: usize) -> String {
    "x".repeat(bytes) + "\r\n"
}

#[test]
fn an_oversized_value_is_refused_from_its_length() {
    let headers = "*4\r\n$3\r\nSET\r\n$1\r\nk\r\n$1048577\r\n";
    assert_refused_early(headers, &(body(1_048_577) + "$2\r\nNX\r\n"), "bytes of an argument");
}

#[test]
fn an_oversized_key_is_refused_from_its_length() {
    for (start, after) in [
        ("*2\r\n$3\r\nget\r\n", ""),
        ("*3\r\n$3\r\nSET\r\n", "$1\r\nv\r\n"),
        ("*3\r\n$3\r\nDEL\r\n$1\r\na\r\n", ""),
        ("*3\r\n$6\r\nRENAME\r\n$1\r\na\r\n", ""),
        ("*5\r\n$4\r\nMSET\r\n$1\r\na\r\n$1\r\nv\r\n", "$1\r\nv\r\n"),
    ] {
        let rest = body(5000) + after;
        assert_refused_early(&format!("{start}$5000\r\n"), &rest, "bytes of the key: 5000");
    }
}

#[test]
fn too_many_arguments_are_refused_once_the_command_is_known() {
    assert_refused_early("*2000\r\n$3\r\nDEL\r\n", &"$1\r\nk\r\n".repeat(1999), "arguments: 2000");
}

#[test]
fn a_long_argument_that_is_not_a_key_is_received() {
    for (start, reply) in [
        ("*3\r\n$4\r\nMSET\r\n$1\r\na\r\n", "+OK"),
        ("*2\r\n$4\r\nECHO\r\n", "$5000"),
        ("*2\r\n$3\r\nSET\r\n", "-ERR wrong number of arguments"),
        ("*2\r\n$4\r\nNONE\r\n", "-ERR unknown command"),
    ] {
        let mut server = Server::default();
        server.receive(format!("{start}$5000\r\n{}", body(5000)).as_bytes());
        assert!(server.output.starts_with(reply.as_bytes()), "{start:?}");
    }
}

#[test]
fn a_header_just_above_a_default_limit_is_refused_with_the_name_of_the_setting() {
    for (headers, limit, setting) in [
        ("*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$N\r\n", 16 << 20, "value_bytes"),
        ("*2\r\n$3\r\nGET\r\n$N\r\n", 64 << 10, "key_bytes"),
        ("*N\r\n$3\r\nDEL\r\n", 1 << 20, "arguments"),
    ] {
        let reply = |number: usize| {
            let mut server = Server::with_limits(Limits::default());
            server.receive(headers.replace('N', &number.to_string()).as_bytes());
            String::from_utf8_lossy(&server.output).into_owned()
        };
        assert_eq!(reply(limit), "");
        assert!(
            reply(limit + 1).ends_with(&format!("the limit is {limit} (limits.{setting})\r\n"))
        );
    }
}

/// A script's commands are parsed when its entry is applied, so an old entry must still be refused.
#[test]
fn from_version_8_a_payload_is_limited_like_a_request_and_its_strings_like_values() {
    let limits = Limits { value_bytes: 1000, request_bytes: 5000, ..Limits::default() };
    let list = |len, bytes| encode_dump(&Value::List(vec![vec![b'x'; bytes]; len]));
    let call = |server: &mut Server, start: &str, last: &[u8]| {
        let words = Vec::from_iter(start.split(' ').map(str::as_bytes).chain([last]));
        server.call(array(&words))
    };
    let copy = "return redis.call('RESTORE', 'copy', 0, redis.call('DUMP', 'list'))";
    let mut server = Server::with_limits(limits);
    for _ in 0..3 {
        assert!(call(&mut server, "RPUSH list", &[b'x'; 600]).starts_with(':'));
    }
    let in_script = server.call(array(&["EVAL", copy, "0"]));
    let sent = ["RESTORE a 0", "ONCE client 1 restore b 0"];
    let replies = sent.map(|start| call(&mut server, start, &list(3, 1000)));
    for reply in replies.iter().chain([&in_script]) {
        assert!(reply.contains("+OK"), "{reply}");
    }
    for (start, last, setting) in [
        ("RESTORE c 0", list(5, 1000), "request_bytes"),
        ("RESTORE c 0", list(1, 1001), "value_bytes"),
        ("RESTORE c 0 payload", list(3, 1000), "value_bytes"),
        ("HSET c field", list(3, 1000), "value_bytes"),
    ] {
        let reply = call(&mut server, start, &last);
        assert!(reply.starts_with("-TOOBIG") && reply.contains(setting), "{start}: {reply}");
    }
}
