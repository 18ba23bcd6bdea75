//! The state of a connection: protocol, name, transaction, watched keys and feed.

use std::assert_matches;

use crate::kv::bytes::Bytes;
use crate::kv::cluster::ClusterVersion;
use crate::kv::database::Database;
use crate::kv::reply::Reply;
use crate::kv::request::{Command, Proposal, Query, Statement, Watch};
use crate::protocol::session::Step;
use crate::protocol::types::{ClientRequest, ServerCommand};
use crate::protocol::{Limits, Protocol, Session};

use super::server::{
    Server, TRANSACTION_BYTES_MAX, TRANSACTION_COMMANDS_MAX, array, low_limits, next_request,
    replies, specs, steps, transcript, words,
};

fn bytes(text: &str) -> Bytes {
    Bytes::from(text.as_bytes())
}

fn next(session: &mut Session, typed: &str) -> Step {
    session.push(typed.as_bytes());
    next_request(session).expect("a whole line").step
}

fn session() -> Session {
    Session::new(7, "127.0.0.1:5000".to_owned(), low_limits())
}

fn encoded(input: &Step) -> String {
    let Step::Reply(reply) = input else { panic!("a reply, and not {input:?}") };
    let mut output = Vec::new();
    Protocol::Resp2.encode_into(reply, &mut output);
    String::from_utf8(output).expect("text")
}

/// A client would mistake an unwanted reply for the reply to its next command.
#[test]
fn client_reply_suppresses_the_right_replies() {
    let mut client = session();
    let mut gets_reply = |typed: &str| {
        client.push(typed.as_bytes());
        next_request(&mut client).expect("a whole line").protocol != Protocol::Silence
    };
    for (typed, expected) in [
        ("CLIENT REPLY SKIP\n", false),
        ("INCR n\n", false),
        ("GET n\n", true),
        ("CLIENT REPLY SKIP\n", false),
        ("CLIENT REPLY SKIP\n", false),
        ("NOCOMMAND\n", false),
        ("CLIENT REPLY NEVER\n", true),
        ("CLIENT REPLY OFF\n", false),
        ("GET n\n", false),
        ("GET n\n", false),
        ("CLIENT REPLY ON\n", true),
        ("CLIENT REPLY OFF\n", false),
        ("RESET\n", true),
    ] {
        assert_eq!(gets_reply(typed), expected, "{typed}");
    }
}

/// EXEC combines the queued commands and the results of WATCH into one write.
#[test]
fn exec_is_one_write_with_what_watch_saw() {
    let mut client = session();
    let keys = vec![bytes("a"), bytes("b")];
    assert_eq!(
        next(&mut client, "WATCH a b\n"),
        Step::Execute(ClientRequest::Watch { database: Database::FIRST, keys })
    );
    client.complete_watch(Some((5, vec![true, false])));
    next(&mut client, "WATCH a c\n");
    client.complete_watch(Some((9, vec![true, true])));
    for typed in ["MULTI\n", "INCR n\n", "GET a\n"] {
        let expected = if typed == "MULTI\n" { "+OK\r\n" } else { "+QUEUED\r\n" };
        assert_eq!(encoded(&next(&mut client, typed)), expected);
    }
    let watch = |key, seen_at, existed| Watch { key: bytes(key), seen_at, existed };
    let expected = Proposal::transaction(
        vec![watch("a", 5, true), watch("b", 5, false), watch("c", 9, true)],
        vec![
            Command::Increment { key: bytes("n"), delta: 1 }.into(),
            Query::Get { key: bytes("a") }.into(),
        ],
    );
    assert_eq!(next(&mut client, "EXEC\n"), Step::Execute(ClientRequest::Write(expected)));

    // EXEC clears the watches.
    next(&mut client, "MULTI\n");
    next(&mut client, "INCR n\n");
    let Step::Execute(ClientRequest::Write(Proposal::Transaction { watches, .. })) =
        next(&mut client, "EXEC\n")
    else {
        panic!("a transaction")
    };
    assert!(watches.is_empty());
}

/// After each of these, the next transaction is no longer guarded.
#[test]
fn watches_end_with_unwatch_discard_and_reset() {
    for ending in ["UNWATCH\n", "MULTI\nDISCARD\n", "RESET\n", "MULTI\nnonsense\nEXEC\n"] {
        let mut client = session();
        next(&mut client, "WATCH a\n");
        client.complete_watch(Some((5, vec![true])));
        client.push(ending.as_bytes());
        while next_request(&mut client).is_some() {}
        next(&mut client, "MULTI\n");
        next(&mut client, "GET a\n");
        let Step::Execute(ClientRequest::Write(Proposal::Transaction { watches, .. })) =
            next(&mut client, "EXEC\n")
        else {
            panic!("a transaction")
        };
        assert!(watches.is_empty(), "{ending}");
    }
    // An EXEC without MULTI ends no watch.
    let mut client = session();
    next(&mut client, "WATCH a\n");
    client.complete_watch(Some((5, vec![true])));
    next(&mut client, "EXEC\n");
    assert!(client.held_bytes() > 64);
}

/// A client may poll a key with WATCH many times before it sends EXEC.
#[test]
fn watching_a_key_again_uses_no_more_memory() {
    let mut client = session();
    let mut held = 0;
    for round in 0..20_000 {
        let result = next(&mut client, "WATCH a\n");
        assert_matches!(result, Step::Execute(ClientRequest::Watch { .. }), "{round}: {result:?}");
        client.complete_watch(Some((5, vec![true])));
        held = if round == 0 { client.held_bytes() } else { held };
    }
    assert_eq!(client.held_bytes(), held);
}

/// A transaction must not execute if its WATCH failed or was never completed.
#[test]
fn a_failed_watch_fails_exec() {
    for is_completed in [true, false] {
        let mut client = session();
        next(&mut client, "WATCH a\n");
        if is_completed {
            client.complete_watch(None);
        }
        next(&mut client, "WATCH b\n");
        client.complete_watch(Some((1, vec![true])));
        next(&mut client, "MULTI\n");
        next(&mut client, "INCR n\n");
        let reply = encoded(&next(&mut client, "EXEC\n"));
        assert_eq!(reply, "-EXECABORT Transaction discarded because WATCH failed.\r\n");
        next(&mut client, "MULTI\n");
        next(&mut client, "INCR n\n");
        assert_matches!(next(&mut client, "EXEC\n"), Step::Execute(_), "only the next one");
    }
}

/// If a command fails to queue, nothing is executed. Misplaced transaction commands do not count.
#[test]
fn an_error_in_the_queue_discards_the_transaction() {
    let discarded = "-EXECABORT Transaction discarded because of previous errors.\r\n";
    for invalid in [
        "nonsense",
        "GET",
        "SET k v XX NX",
        "RAFT SNAPSHOT",
        "MONITOR",
        "HELLO 3",
        "FEED x",
        "GET k STALE",
        "ONCE me 1 INCR n",
    ] {
        let input = [
            words("MULTI"),
            words("INCR n"),
            words(invalid),
            words("INCR n"),
            words("EXEC"),
            words("EXISTS n"),
        ];
        let reply = replies(input.concat());
        assert!(reply.starts_with("+OK\r\n+QUEUED\r\n-ERR"), "{invalid}: {reply}");
        assert!(reply.ends_with(&format!("+QUEUED\r\n{discarded}:0\r\n")), "{invalid}: {reply}");
    }
    let input = [words("MULTI"), words("MULTI"), words("WATCH k"), words("EXEC")].concat();
    let expected = "+OK\r\n-ERR MULTI calls can not be nested\r\n\
        -ERR WATCH inside MULTI is not allowed\r\n*0\r\n";
    assert_eq!(replies(input), expected);
    // An oversized array and an unparsable line also fail to queue.
    for invalid in [array(&vec!["x"; 1025]), b"\"\n".to_vec()] {
        let reply = replies([words("MULTI"), words("INCR n"), invalid, words("EXEC")].concat());
        assert!(reply.ends_with(discarded), "{reply}");
    }
}

#[test]
fn transactions_work_in_the_line_protocol() {
    transcript(
        "> MULTI
        +OK
        > MULTI
        -ERR MULTI is already open; end it with EXEC or DISCARD
        > SET k v
        +QUEUED
        > DISCARD
        +OK
        > GET k
        _
        > MULTI
        +OK
        > GET
        -ERR GET takes 1 or 2 arguments, got 0
        > EXEC
        -EXECABORT a queued command had an error; the transaction was not executed
        > MULTI
        +OK
        > EXEC
        *0",
    );
}

/// Some clients ignore the error from SELECT and believe they use another database. Clearing it
/// must not delete the keys of database 0.
#[test]
fn flushdb_is_refused_after_a_failed_select() {
    let mut client = session();
    let is_refused = |client: &mut Session, line: &str| {
        let step = next(client, &format!("{line}\n"));
        matches!(step, Step::Reply(_)) && encoded(&step).contains("the last SELECT failed")
    };
    for line in ["SELECT 0", "RESET"] {
        client.complete_select(None);
        assert!(is_refused(&mut client, "FLUSHDB") && !is_refused(&mut client, "FLUSHALL"));
        next(&mut client, &format!("{line}\n"));
        assert!(!is_refused(&mut client, "FLUSHDB"), "after {line}");
    }
}

/// The queue is bounded in number and in bytes, at the limit and one above.
#[test]
fn the_queue_is_bounded() {
    let exec = |count: usize| {
        let mut input = words("MULTI");
        (0..count).for_each(|_| input.extend(words("INCR n")));
        input.extend(words("EXEC"));
        steps(input).pop()
    };
    let Some(Step::Execute(ClientRequest::Write(Proposal::Transaction { statements, .. }))) =
        exec(TRANSACTION_COMMANDS_MAX)
    else {
        panic!("a transaction of full size")
    };
    assert_eq!(statements.len(), TRANSACTION_COMMANDS_MAX);
    assert!(encoded(&exec(TRANSACTION_COMMANDS_MAX + 1).expect("EXEC")).starts_with("-EXECABORT"));

    let weight =
        Statement::from(Command::set(bytes("k"), Bytes::default(), Default::default())).bytes();
    for (above, expected) in [(0, "+QUEUED\r\n"), (1, "-TOOBIG bytes of queued commands: 1048577")]
    {
        let mut client = session();
        next(&mut client, "MULTI\n");
        let value = vec![b'x'; TRANSACTION_BYTES_MAX - weight + above];
        client.push(&array(&[b"SET".as_slice(), b"k", &value]));
        let reply = encoded(&next_request(&mut client).expect("a whole array").step);
        assert!(reply.starts_with(expected), "{reply}");
        assert_eq!(client.held_bytes() > TRANSACTION_BYTES_MAX, above == 0, "freed when refused");
    }
    let mut client = session();
    let keys: Vec<String> = (0..1000).map(|number| number.to_string()).collect();
    next(&mut client, &format!("WATCH {}\n", keys.join(" ")));
    client.complete_watch(Some((1, vec![true; 1000])));
    let reply = encoded(&next(&mut client, &format!("WATCH {}\n", ["x"; 25].join(" "))));
    assert!(reply.starts_with("-TOOBIG watched keys: 1025, the limit is 1024"), "{reply}");
    next(&mut client, "MULTI\n");
    next(&mut client, "INCR n\n");
    assert!(encoded(&next(&mut client, "EXEC\n")).starts_with("-EXECABORT"), "not guarded");
}

/// During a feed, replies would be interleaved with the changes.
#[test]
fn after_feed_only_ping_and_quit_are_accepted() {
    let typed = "FEED x FROM 5\nPING\nGET k\nMULTI\nFEED y\nRESET\nQUIT\nPING\n";
    let reply = replies(typed);
    let lines: Vec<&str> = reply.lines().collect();
    assert_eq!((lines[0], lines[1], lines[6]), ("+OK", "+PONG", "+OK"), "{reply}");
    let refused = "-ERR after FEED only PING and QUIT are accepted; open another connection";
    assert!(lines[2..6].iter().all(|line| *line == refused) && lines.len() == 7, "{reply}");

    let refused = "-ERR FEED needs RESP3, which has push messages: send HELLO 3 first\r\n:0\r\n";
    assert_eq!(replies([words("FEED x"), words("DBSIZE")].concat()), refused);
    let feed = ServerCommand::Feed(Box::new(crate::protocol::types::request::FeedRequest {
        prefix: bytes("x"),
        ..Default::default()
    }));
    let result = steps([words("HELLO 3"), words("FEED x")].concat());
    assert_eq!(result[1], Step::Execute(ClientRequest::Server(feed)));
}

/// CLIENT, READONLY, SELECT, RESET: what clients send when they connect.
#[test]
fn connection_setup_commands_are_accepted() {
    transcript(
        "> CLIENT GETNAME
        _
        > CLIENT SETNAME teacher
        +OK
        > CLIENT GETNAME
        +teacher
        > CLIENT SETNAME \"two words\"
        -ERR Client names cannot contain spaces, newlines or special characters.
        > CLIENT ID
        :7
        > CLIENT SETINFO LIB-NAME redis-py
        +OK
        > client setinfo lib-ver 5.2.0
        +OK
        > CLIENT SETINFO color blue
        -ERR Unrecognized option 'color'
        > READONLY
        +OK
        > READWRITE
        +OK
        > SELECT 0
        +OK
        > RESET
        +RESET
        > CLIENT GETNAME
        _",
    );
    let mut server = Server::default();
    server.receive(&words("HELLO 3 SETNAME teacher"));
    assert_eq!(server.session.name(), b"teacher");
    server.receive(&words("RESET"));
    server.output.clear();
    server.receive(b"GET k\n");
    assert_eq!(
        (server.session.name(), server.output.as_slice()),
        (b"".as_slice(), b"_\n".as_slice())
    );
}

/// COMMAND has the shape that redis-cli and client libraries read.
#[test]
fn command_describes_the_table() {
    let count = specs().count();
    assert_eq!(replies(words("COMMAND COUNT")), format!(":{count}\r\n"));
    assert!(
        replies(words("COMMAND")).starts_with(&format!("*{count}\r\n*10\r\n$3\r\nget\r\n:-2\r\n"))
    );
    let list = replies(words("COMMAND LIST"));
    let names: Vec<&str> = list.lines().skip(2).step_by(2).collect();
    assert!(names[0] == "get" && names.contains(&"config|get"), "{names:?}");
    assert_eq!(names.iter().filter(|name| !name.contains('|')).count(), count);
    let mset = "*2\r\n*10\r\n$4\r\nmset\r\n:-3\r\n*1\r\n+write\r\n:1\r\n:-1\r\n:2\r\n\
        *3\r\n+@write\r\n+@string\r\n+@slow\r\n*0\r\n*0\r\n*0\r\n*-1\r\n";
    assert_eq!(replies(words("COMMAND INFO mset nonsense")), mset);
    assert_eq!(replies(words("COMMAND DOCS nonsense")), "*0\r\n");
    let docs = replies("COMMAND DOCS mget delex\n");
    let expected = "*4\n+mget\n*10\n+summary\n+returns the values of the keys, with _ for each \
        missing key\n\
        +since\n+1.0.0\n+group\n+string\n+complexity\n+O(N) in the keys and bytes given\n\
        +arguments\n*2\n*4\n+name\n+key\n+type\n+key\n\
        *6\n+name\n+key\n+type\n+key\n+flags\n*2\n+optional\n+multiple\n\
        +delex\n";
    assert!(docs.starts_with(expected), "{docs}");
    assert!(
        docs.ends_with("+token\n+IFEQ\n*6\n+name\n+old\n+type\n+string\n+token\n+IFNE\n"),
        "{docs}"
    );
    let set = replies("COMMAND DOCS set\n");
    assert!(
        set.contains("+name\n+options\n+type\n+oneof\n+flags\n*1\n+optional\n+arguments\n*5\n"),
        "{set}"
    );
    assert!(set.contains("*6\n+name\n+nx\n+type\n+pure-token\n+token\n+NX\n"), "{set}");
    assert!(set.contains("*6\n+name\n+seconds\n+type\n+integer\n+token\n+EX\n"), "{set}");
}

#[test]
fn repeated_names_cannot_make_a_description_of_unlimited_size() {
    let mut session = Session::new(7, String::new(), Limits::default());
    for (subcommand, header) in [("INFO", "*10000\r\n"), ("DOCS", "*20000\r\n")] {
        let refusal = "-TOOBIG command names: 10001, the limit is 10000\r\n";
        for (names, start) in [(10_000, header), (10_001, refusal)] {
            let request = format!("COMMAND {subcommand}{}\n", " get".repeat(names));
            let Step::Reply(reply) = next(&mut session, &request) else { panic!("no reply") };
            let mut encoded = Vec::new();
            Protocol::Resp2.encode_into(&reply, &mut encoded);
            assert_eq!(String::from_utf8_lossy(&encoded[..start.len()]), start);
        }
    }
}

#[test]
fn the_first_page_of_help_fits_one_screen() {
    let help = replies("HELP\n");
    assert!(help.lines().count() <= 22 && help.lines().all(|line| line.len() < 80), "{help}");
}

#[test]
fn a_word_from_elsewhere_leads_to_the_command_that_was_meant() {
    for (typed, meant) in
        [("exit", "QUIT"), ("delete k", "DEL"), ("ls", "KEYS"), ("put k v", "SET")]
    {
        let reply = replies(format!("{typed}\n"));
        assert!(reply.ends_with(&format!("did you mean {meant}?\n")), "{reply}");
    }
}

/// HELP and the topics that it names teach the reply types, the kinds of error and every command.
#[test]
fn help_covers_every_command_and_error_kind() {
    let mut help = replies("HELP\n");
    for topic in help.clone().split_whitespace().filter(|word| word.starts_with('@')) {
        let page = replies(format!("HELP {topic}\n"));
        assert!(page.starts_with('*'), "{topic}: {page}");
        help += &page;
    }
    assert!(help.lines().all(|line| line.len() <= 132), "{help}");
    assert!(!help.contains("+\""), "nothing needs quotes");
    for spec in specs() {
        let mut listed = help.lines().filter_map(|line| line.strip_prefix("+  "));
        assert!(listed.any(|line| line.split(' ').any(|it| it == spec.name)), "{}", spec.name);
        let more = replies(format!("HELP {}\n", spec.name));
        assert!(more.contains(spec.summary), "{more}");
    }
    for word in ["invalid", "refused", "unknown", "UNKNOWN", "TRYAGAIN", "HELP SET", "_ nothing"] {
        assert!(help.contains(word), "{word}");
    }
    let set = replies("HELP set\n");
    assert!(set.contains("IFVER") && set.contains("Example: SET lock me NX EX 10"), "{set}");
}

/// Every example in HELP can be typed verbatim.
#[test]
fn the_examples_in_help_are_valid_commands() {
    let mut examples = 0;
    for spec in specs() {
        let more = replies(format!("HELP {}\n", spec.name));
        for example in more.lines().filter_map(|line| line.strip_prefix("+Example: ")) {
            let mut client = session();
            client.set_cluster_version(ClusterVersion::LATEST);
            let separator = if example.starts_with("EVAL") { ", then " } else { ", " };
            for typed in example.split(", then ").flat_map(|part| part.split(separator)) {
                let input = next(&mut client, &format!("{typed}\n"));
                client.complete_watch(Some((1, vec![true])));
                assert!(!matches!(input, Step::Reply(Reply::Error(_))), "{typed}: {input:?}");
                examples += 1;
            }
        }
    }
    assert!(examples > 20);
}

/// A refused WATCH watches nothing, but a pipelined EXEC relies on the guard and must abort. This
/// covers both an overlong key and a request that was skipped entirely.
#[test]
fn a_watch_that_was_too_big_fails_the_next_exec() {
    let long = "k".repeat(2000);
    let many: Vec<&str> = std::iter::once("WATCH").chain(["k"; 2000]).collect();
    for watch in [format!("WATCH ok {long}\n").into_bytes(), array(&many)] {
        let mut client = session();
        client.push(&watch);
        let refused = next_request(&mut client).expect("a whole request").step;
        assert!(encoded(&refused).starts_with("-TOOBIG"), "{refused:?}");
        for typed in ["MULTI\n", "SET k v\n"] {
            next(&mut client, typed);
        }
        assert!(encoded(&next(&mut client, "EXEC\n")).starts_with("-EXECABORT"));
        // Only that EXEC aborts: later transactions do not rely on the guard.
        for typed in ["MULTI\n", "SET k v\n"] {
            next(&mut client, typed);
        }
        assert_matches!(next(&mut client, "EXEC\n"), Step::Execute(ClientRequest::Write(_)));
    }
}

#[test]
fn a_refused_feed_leaves_the_connection_as_it_was() {
    let mut client = session();
    assert_matches!(
        next(&mut client, "FEED a\n"),
        Step::Execute(ClientRequest::Server(ServerCommand::Feed(_)))
    );
    client.cancel_feed();
    assert_matches!(next(&mut client, "GET a\n"), Step::Execute(ClientRequest::Read(_)));
}

/// These commands do not touch the store, but each has its place in the reply to EXEC.
#[test]
fn ping_echo_select_and_unwatch_are_queued() {
    let output = replies("MULTI\nPING\nECHO hi\nSELECT 0\nUNWATCH\nEXEC\n");
    assert_eq!(output, format!("+OK\n{}*4\n+PONG\n+hi\n+OK\n+OK\n", "+QUEUED\n".repeat(4)));
}
