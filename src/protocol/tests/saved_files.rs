//! A file of commands, as editors save it, is read as meant or refused with its cause.

use super::server::{LINE_BYTES_MAX, Server, array, replies, steps};

/// The replies, which must not depend on how the input is fragmented, and the entries written.
fn run(input: impl AsRef<[u8]>) -> (String, u64) {
    let mut server = Server::default();
    input.as_ref().iter().for_each(|byte| server.receive(&[*byte]));
    server.finish();
    let whole = replies(input);
    assert_eq!(String::from_utf8_lossy(&server.output), whole);
    (whole, server.machine.applied_index())
}

fn assert_refused(input: impl AsRef<[u8]>, cause: &str) {
    let (replies, written) = run(input);
    let first = replies.lines().next().unwrap_or_default();
    assert!(first.starts_with("-ERR") && first.contains(cause), "{replies:?} lacks {cause:?}");
    assert_eq!(written, 0, "{replies}");
}

#[test]
fn marks_comments_and_blank_lines_are_skipped() {
    for input in [
        "\u{feff}SET a 1\nGET a\n",
        "\u{feff}SET a 1\n\u{feff}\u{feff}GET a\n\u{feff}",
        "\u{feff}# it's “ours\n\n \t#\nSET a 1\n\u{a0}\n\u{a0} GET a\n# no newline",
    ] {
        assert_eq!(run(input).0, "+OK\n+1\n", "{input:?}");
    }
    assert_eq!(run("MULTI\n# why\nINCR n\nEXEC\n").0, "+OK\n+QUEUED\n*1\n:1\n");
    assert_eq!(run(["\u{feff}".as_bytes(), &array(&["PING"])].concat()).0, "+PONG\r\n");
    assert_eq!(run("\u{a0}POST / HTTP/1.1\nSET a 1\n").1, 0, "HTTP is still detected");
}

#[test]
fn utf_16_is_named_in_every_form() {
    for text in ["SET a 1\r\n\r\nSET b 2\r\n", "# note\nSET a 1\n", "SET a 1"] {
        for mark in ["", "\u{feff}"] {
            for order in [u16::to_le_bytes, u16::to_be_bytes] {
                let bytes: Vec<u8> =
                    format!("{mark}{text}").encode_utf16().flat_map(order).collect();
                let (replies, written) = run(bytes);
                let mut errors = replies.lines().filter(|line| *line != "-ERR unterminated line");
                assert!(errors.all(|line| line.contains("UTF-16")), "{replies}");
                assert!(replies.contains("UTF-16") && written == 0);
            }
        }
    }
}

#[test]
fn lines_that_end_with_cr_alone_are_named() {
    assert_refused("SET a 1\rSET b 2\r", "CR alone");
    assert_refused("SET a \"1\"\rSET b \"2\"\r", "CR alone");
    assert_refused("# note\rSET a 1\r", "CR alone");
    assert_refused("# note\rSET a 1\r\n", "CR alone");
    assert_refused("SET a 1\r".repeat(LINE_BYTES_MAX / 8 + 1), "CR alone");
}

#[test]
fn what_only_looks_like_syntax_is_refused() {
    for (line, cause) in [
        ("MSET a “dark blue” b “light red”", "column 8: a typographic quote"),
        ("MSET a ‘dark blue’ b ‘light red’", "typographic quote"),
        ("SET a “blue”", "typographic quote"),
        ("SET a “”", "typographic quote"),
        ("DEL „a b“", "typographic quote"),
        ("DEL ”a b”", "typographic quote"),
        ("DEL « a b »", "typographic quote"),
        ("DEL “a b\"", "typographic quote"),
        ("DEL \"a b”", "typographic quote"),
        ("DEL a\u{a0}b", "no-break space"),
        ("SET\u{a0}a\u{a0}1", "no-break space"),
        ("SET a\u{200b} 1", "zero-width space"),
        ("INCRBY n –5", "typographic dash"),
        ("DEL a\u{feff}DEL b", "byte order mark"),
        ("# end\u{feff}SET a 1", "byte order mark"),
    ] {
        assert_refused(format!("{line}\n"), cause);
    }
    assert_refused(b"DEL \x93a b\x94\n", "typographic quote");
    assert_refused(b"DEL a\xa0b\n", "no-break space");
}

#[test]
fn data_is_stored_as_it_is() {
    let stored = |set: &[u8], value: &[u8]| {
        let check = array(&[b"CAS", &b"k"[..], value, b"new"]);
        assert!(run([set, &check].concat()).0.ends_with(":1\r\n"), "{}", set.escape_ascii());
    };
    let bare = ["it’s", "’90s", "dogs’", "5”", "»", "1–5", "—", "#fff", "voilà", "{“a”:1}"];
    for value in bare.map(str::as_bytes).into_iter().chain([&b"caf\xe9"[..], b"\xff\xfe"]) {
        stored(&[b"SET k ", value, b"\n"].concat(), value);
    }
    for value in ["“dark blue”", "10\u{a0}€", "\u{feff}a", "–5", "a\rb", "# ‘b’"] {
        stored(format!("SET k \"{value}\"\n").as_bytes(), value.as_bytes());
        stored(format!("SET k '{value}'\n").as_bytes(), value.as_bytes());
        stored(&array(&["SET", "k", value]), value.as_bytes());
    }
}

#[test]
fn a_server_may_be_named_as_the_logs_name_it() {
    for command in ["RAFT ADD n2", "RAFT REMOVE n2", "RAFT TRANSFER n2", "FAULT PARTITION n1,n2|n3"]
    {
        let line = format!("{command}\n");
        assert_eq!(steps(&line), steps(line.replace('n', "")), "{command}");
        assert_eq!(replies(line.replace('n', "N")), "*1\n+fine\n");
    }
    assert!(replies("RAFT ADD two\n").starts_with('-'));
    for id in ["n", "nn2", "n-2"] {
        assert_eq!(replies(format!("RAFT ADD {id}\n")), replies("RAFT ADD two\n"), "{id}");
    }
}
