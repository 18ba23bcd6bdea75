//! The error for each invalid request, in the line protocol and in RESP. Redis clients and their
//! tests compare the text of Redis; people need to know what is wrong and where.

use crate::kv::reply::{InvalidRequest, Refused, Reply, Unknown};
use crate::protocol::Protocol;
use crate::protocol::wire::LineEnd;

use super::server::{replies, words};

/// The request, its error in the line protocol, and its error in RESP.
const INVALID_REQUESTS: &[(&str, &str, &str)] = &[
    (
        "foo a b",
        "ERR unknown command foo; type HELP to get started",
        "ERR unknown command 'foo', with args beginning with: 'a' 'b' ",
    ),
    (
        "FROBNICATE",
        "ERR unknown command FROBNICATE; type HELP to get started",
        "ERR unknown command 'FROBNICATE', with args beginning with: ",
    ),
    (
        "GTE x",
        "ERR unknown command GTE; did you mean GET?",
        "ERR unknown command 'GTE', with args beginning with: 'x' ",
    ),
    (
        "HELP nonsense",
        "ERR unknown command nonsense; type HELP to get started",
        "ERR unknown command 'nonsense', with args beginning with: ",
    ),
    ("GET", "ERR GET takes 1 or 2 arguments, got 0", ARITY_GET),
    ("GET color extra", "ERR GET takes 1 argument, got 2", ARITY_GET),
    (
        "PING a b",
        "ERR PING takes 0 or 1 arguments, got 2",
        "ERR wrong number of arguments for 'ping' command",
    ),
    (
        "DEL",
        "ERR DEL takes at least 1 argument, got 0",
        "ERR wrong number of arguments for 'del' command",
    ),
    (
        "DBSIZE x",
        "ERR DBSIZE takes no arguments, got 1",
        "ERR wrong number of arguments for 'dbsize' command",
    ),
    (
        "MSET a 1 b",
        "ERR MSET takes pairs of key and value, got 3 arguments",
        "ERR wrong number of arguments for 'mset' command",
    ),
    (
        "CLIENT SETNAME",
        "ERR CLIENT SETNAME takes 1 argument, got 0",
        "ERR wrong number of arguments for 'client|setname' command",
    ),
    (
        "CONFIG GET",
        "ERR CONFIG GET takes at least 1 argument, got 0",
        "ERR wrong number of arguments for 'config|get' command",
    ),
    (
        "RAFT STEPDOWN 2",
        "ERR RAFT STEPDOWN takes no arguments, got 1",
        "ERR wrong number of arguments for 'raft|stepdown' command",
    ),
    ("RAFT TRANSFER x", NOTINT, INTEGER),
    ("FAULT DISK x", NOTINT, INTEGER),
    (
        "FAULT DROP 101",
        "ERR FAULT DROP takes a number from 0 to 100",
        "ERR FAULT DROP takes a number from 0 to 100",
    ),
    (
        "FAULT PARTITION 1,2 | 2",
        "ERR FAULT PARTITION: expected servers as in 1,2 | 3, got 1,2 | 2",
        "ERR syntax error",
    ),
    (
        "EXPLAIN DBSIZE x",
        "ERR DBSIZE takes no arguments, got 1",
        "ERR wrong number of arguments for 'dbsize' command",
    ),
    (
        "BACKUP BEGIN",
        "ERR BACKUP takes 2 to 4 arguments, got 1",
        "ERR wrong number of arguments for 'backup' command",
    ),
    (
        "BACKUP READ 1 2",
        "ERR BACKUP READ takes 3 arguments, got 2",
        "ERR wrong number of arguments for 'backup|read' command",
    ),
    ("BACKUP BEGIN x", NOTINT, INTEGER),
    (
        "BACKUP READ 1 0 1048577",
        "ERR BACKUP READ returns from 1 to 1048576 bytes at once",
        "ERR BACKUP READ returns from 1 to 1048576 bytes at once",
    ),
    (
        "BACKUP NOW 1",
        "ERR BACKUP: unknown subcommand NOW; see HELP BACKUP",
        "ERR unknown subcommand 'NOW'. Try HELP BACKUP.",
    ),
    (
        "CLIENT PAUSE 10",
        "ERR CLIENT: unknown subcommand PAUSE; see HELP CLIENT",
        "ERR unknown subcommand 'PAUSE'. Try HELP CLIENT.",
    ),
    (
        "XINFO NOW",
        "ERR XINFO: unknown subcommand NOW; see HELP XINFO",
        "ERR unknown subcommand 'NOW'. Try XINFO HELP.",
    ),
    (
        "SET k v YY",
        "ERR SET: expected quotes around a value with spaces, or an option (NX, XX, IFEQ old, \
         IFNE old, IFVER n, GET, EX s, PX ms, EXAT s, PXAT ms or KEEPTTL), got YY",
        SYNTAX,
    ),
    ("SET k v IFEQ", "ERR SET: IFEQ takes the old value", SYNTAX),
    ("SET k v NX XX", "ERR SET takes only one of NX, XX, IFEQ, IFNE and IFVER", SYNTAX),
    ("SET k v EX", "ERR SET: EX takes an argument", SYNTAX),
    ("SET k v EX 1 KEEPTTL", "ERR SET takes only one of EX, PX, EXAT, PXAT and KEEPTTL", SYNTAX),
    ("SET k v EX 1 PX 1", "ERR SET takes only one of EX, PX, EXAT, PXAT and KEEPTTL", SYNTAX),
    ("SET k v EX 1.5", NOTINT, INTEGER),
    ("SET k v EX 0", "ERR SET: the expiry time", "ERR invalid expire time in 'set' command"),
    (
        "SET k v PX 9223372036854770000",
        "ERR SET: the expiry time",
        "ERR invalid expire time in 'set' command",
    ),
    ("SETEX k -1 v", "ERR SETEX: the expiry time", "ERR invalid expire time in 'setex' command"),
    (
        "EXPIRE k 9223372036854776",
        "ERR EXPIRE: the expiry time",
        "ERR invalid expire time in 'expire' command",
    ),
    (
        "EXPIRE k 1 NX GT",
        "ERR NX and XX, GT or LT options at the same time are not compatible",
        "ERR NX and XX, GT or LT options at the same time are not compatible",
    ),
    (
        "EXPIRE k 1 GT LT",
        "ERR GT and LT options at the same time are not compatible",
        "ERR GT and LT options at the same time are not compatible",
    ),
    ("EXPIRE k 1 ab", "ERR Unsupported option ab", "ERR Unsupported option ab"),
    (
        "DELEX k NE v",
        "ERR Invalid condition. Use IFEQ or IFNE",
        "ERR Invalid condition. Use IFEQ or IFNE",
    ),
    ("INCRBY n 1.5", NOTINT, INTEGER),
    ("INCRBY n 9223372036854775808", NOTINT, INTEGER),
    (
        "DECRBY n -9223372036854775808",
        "NOTINT the result would be out of range for a 64-bit integer; unchanged",
        "ERR increment or decrement would overflow",
    ),
    ("PREFIX a LIMIT", "ERR PREFIX: expected LIMIT n or CURSOR cursor, got LIMIT", SYNTAX),
    ("RANGE a b COUNT 3", "ERR RANGE: expected LIMIT n or CURSOR cursor, got COUNT", SYNTAX),
    (
        "RANGE a b LIMIT 1001",
        "ERR RANGE: LIMIT takes a number from 1 to 1000",
        "ERR RANGE: LIMIT takes a number from 1 to 1000",
    ),
    ("RANGE a b LIMIT 0", "ERR RANGE: LIMIT takes a number from 1 to 1000", "ERR RANGE: LIMIT"),
    ("SCAN x", "ERR SCAN: the cursor must be 0 or a cursor", "ERR invalid cursor"),
    ("SCAN -1", "ERR SCAN: the cursor must be 0 or a cursor", "ERR invalid cursor"),
    ("SCAN 0 COUNT 0", "ERR SCAN: COUNT takes a positive number", SYNTAX),
    ("SCAN 0 MATCH", "ERR SCAN: expected MATCH glob, COUNT n or TYPE type, got MATCH", SYNTAX),
    ("SELECT 16", "ERR DB index is out of range", "ERR DB index is out of range"),
    ("SELECT x", NOTINT, INTEGER),
    ("EXEC", "ERR EXEC without MULTI; start a transaction with MULTI", "ERR EXEC without MULTI"),
    (
        "DISCARD",
        "ERR DISCARD without MULTI; there is no transaction to discard",
        "ERR DISCARD without MULTI",
    ),
    (
        "ONCE me 1 GET k",
        "ERR ONCE takes a single write command, and GET is not one",
        "ERR ONCE takes a single write command, and GET is not one",
    ),
    ("ONCE me 1 EXEC", "ERR ONCE takes a single write command, and EXEC is not one", "ERR ONCE"),
    (
        "ONCE me 1 ONCE me 1 INCR k",
        "ERR ONCE takes a single write command, and ONCE is not one",
        "ERR ONCE takes",
    ),
    ("ONCE me 1 GETEX k", "ERR ONCE takes a single write command", "ERR ONCE takes"),
    ("ONCE me 0 INCR k", NOTINT, INTEGER),
    (
        "ONCE me 1 INCR",
        "ERR INCR takes 1 argument, got 0",
        "ERR wrong number of arguments for 'incr'",
    ),
    ("HELLO 0", "NOPROTO HELLO takes 1 (lines), 2 (RESP2) or 3 (RESP3)", "NOPROTO unsupported"),
    ("HELLO x", "ERR Protocol version is not an integer", "ERR Protocol version is not an integer"),
    ("HELLO 3 AUTH me pw", "WRONGPASS invalid username", "WRONGPASS invalid username-password"),
    ("AUTH me pw", "WRONGPASS invalid username", "WRONGPASS invalid username-password pair"),
    ("AUTH pw", "ERR AUTH <password> called without any", "ERR AUTH <password> called without"),
    (
        "AUTH default pw more",
        "ERR AUTH takes 1 or 2 arguments, got 3",
        "ERR wrong number of arguments",
    ),
    ("HELLO 3 FOO", "ERR Syntax error in HELLO option 'FOO'", "ERR Syntax error in HELLO option"),
    ("WAITINDEX 1 60001", "ERR WAITINDEX waits for at most 60000 ms", "ERR WAITINDEX waits"),
    ("LOG 1 101", "ERR LOG shows from 1 to 100 entries at once", "ERR LOG shows"),
    ("LOG 0", NOTINT, INTEGER),
    ("FEED x FROM", "ERR FEED: expected FROM index, got FROM", SYNTAX),
];

const ARITY_GET: &str = "ERR wrong number of arguments for 'get' command";
const SYNTAX: &str = "ERR syntax error\r";
const NOTINT: &str = "NOTINT value is not an integer or out of range";
const INTEGER: &str = "ERR value is not an integer or out of range\r";

/// An error says what is wrong and where, and the connection stays usable.
#[test]
fn every_error_says_what_and_where() {
    for (typed, as_line, as_resp) in INVALID_REQUESTS {
        let reply = replies(format!("{typed}\nPING\n"));
        assert!(reply.starts_with(&format!("-{as_line}")), "{typed}: {reply}");
        assert!(reply.ends_with("\n+PONG\n") && reply.lines().count() == 2, "{typed}: {reply}");

        let reply = replies([words(typed), words("PING")].concat());
        assert!(reply.starts_with(&format!("-{as_resp}")), "{typed}: {reply}");
        assert!(reply.ends_with("\r\n+PONG\r\n") && reply.lines().count() == 2, "{reply}");
    }
}

/// The error for a line that cannot be parsed names the column.
#[test]
fn a_bad_line_names_its_column() {
    for (typed, expected) in [
        ("GET \"abc", "ERR column 5: the quote that begins here is not closed"),
        ("GET 'abc", "ERR column 5: the quote that begins here is not closed"),
        ("GET \"a\"b", "ERR column 8: expected a space after the closing quote"),
        ("GET a\0b", "ERR column 6: NUL and CR need double quotes: \"\\0\", \"\\r\""),
        ("GET a\rb", "ERR column 6: NUL and CR need double quotes: \"\\0\", \"\\r\""),
    ] {
        assert_eq!(replies(format!("{typed}\nPING\n")), format!("-{expected}\n+PONG\n"), "{typed}");
    }
    for escape in ["q", "x", "x1", "xg0", "N"] {
        let reply = replies(format!("ECHO \"a\\{escape}\"\nPING\n"));
        assert!(reply.starts_with("-ERR column 8: unknown escape"), "{escape}: {reply}");
        assert!(reply.ends_with("\n+PONG\n"));
    }
}

fn both(reply: impl Into<Reply>) -> (String, String) {
    let reply = reply.into();
    let print = |protocol: Protocol| {
        let mut output = Vec::new();
        protocol.encode_into(&reply, &mut output);
        String::from_utf8(output).expect("errors are UTF-8")
    };
    assert_eq!(print(Protocol::Resp2), print(Protocol::Resp3), "errors are the same in both");
    (print(Protocol::Line(LineEnd::Lf)), print(Protocol::Resp2))
}

/// Refusals and unknown outcomes have their documented codes, and a reason.
#[test]
fn errors_have_their_code_and_their_reason() {
    let not_leader = Refused::NotLeader { server: 2, address: "localhost:7002".to_owned() };
    for (reply, line, resp) in [
        (
            Reply::no_leader("none is known for 5 s"),
            "-NOLEADER none is known for 5 s\n",
            "-CLUSTERDOWN No leader: none is known for 5 s\r\n",
        ),
        (
            Reply::from(not_leader),
            "-NOTLEADER server 2 at localhost:7002 is the leader; nothing was executed, retry \
             there\n",
            "-MOVED 0 localhost:7002\r\n",
        ),
        (
            Reply::try_again("bytes pending at this server", 67_108_864),
            "-TRYAGAIN bytes pending at this server reached its limit of 67108864; \
             nothing was executed, try again\n",
            "-TRYAGAIN bytes pending at this server reached its limit of 67108864; \
             nothing was executed, try again\r\n",
        ),
        (
            Reply::shutdown(),
            "-SHUTDOWN this server is stopping; nothing was executed, use another server\n",
            "-LOADING this server is stopping; nothing was executed, use another server\r\n",
        ),
        (
            Reply::unknown("may have been executed"),
            "-UNKNOWN may have been executed\n",
            "-UNKNOWN may have been executed\r\n",
        ),
    ] {
        assert_eq!(both(reply), (line.to_owned(), resp.to_owned()));
    }
}

#[test]
fn every_outcome_has_its_reply() {
    let watched = Reply::Watched { seen_at: 5, existed: [true].into() };
    for (outcome, line, resp) in [
        (Reply::Ok, "+OK", "+OK"),
        (watched, "+OK", "+OK"),
        (Reply::Nothing, "_", ""),
        (Reply::NullList, "_", ""),
        (Reply::Integer(-3), ":-3", ":-3"),
        (Reply::Text("string"), "+string", "+string"),
        (Reply::overflow(), "-NOTINT the result", "-ERR increment or decrement would overflow"),
        (Reply::no_such_key(), "-ERR no such key", "-ERR no such key"),
        (Reply::not_integer(), "-NOTINT value is not", "-ERR value is not an integer"),
        (Reply::bad_deadline(), "-ERR the expiry time", "-ERR invalid expire time in 'expire'"),
        (Reply::value_too_big(9, 8), "-TOOBIG bytes", "-TOOBIG bytes"),
        (Reply::reply_too_big(7), "-TOOBIG the reply", "-TOOBIG the reply"),
        (Reply::too_many_keys(5), "-TOOBIG more than 5 keys", "-TOOBIG more than 5 keys"),
        (
            Reply::from(Unknown::OnceUnknownClient),
            "-UNKNOWN ONCE: this client",
            "-UNKNOWN ONCE: this client",
        ),
        (
            Reply::from(InvalidRequest::OnceGap { expected: 4 }),
            "-ERR ONCE: the client's next sequence number is 4",
            "-ERR ONCE",
        ),
        (
            Reply::from(Unknown::OnceForgotten { last: 4 }),
            "-UNKNOWN ONCE: executed",
            "-UNKNOWN ONCE: executed",
        ),
    ] {
        for (protocol, expected) in
            [(Protocol::Line(LineEnd::Lf), line), (Protocol::Resp2, resp), (Protocol::Resp3, resp)]
        {
            let mut output = Vec::new();
            protocol.encode_into(&outcome, &mut output);
            let output = String::from_utf8_lossy(&output);
            assert!(output.starts_with(expected), "{outcome:?}: {output}");
        }
    }
}
