//! No reply and no debug output shows a password, however wrong the request that holds it.

use crate::protocol::{Limits, Session};

use super::Secured;
use crate::protocol::tests::server::{array, steps, words};

const PASSWORD: &str = "Zq7xw";

/// `$` stands for the password.
const REQUESTS: &[&str] = &[
    "AUTH $",
    "AUTH ann $",
    "AUTH ann $ $",
    "AUHT $",
    "ATUH ann $",
    "AUTHENTICATE ann $",
    "LOGIN ann $",
    "HELLO $",
    "HELLO 3 AUTH $",
    "HELLO 3 AUHT ann $",
    "HELLO 3 AUTH ann $",
    "HELLO 3 AUTH ann two $",
    "HELO 3 AUTH ann $",
    "HELP AUTH $",
    "ACL $",
    "ACL >$",
    "ACL SETUSR ann >$",
    "ALC SETUSER ann $",
    "SETUSER ann $",
    "ADDUSER ann >$",
    ">$",
    "ACL SETUSER >$",
    "ACL SETUSER ann>$ on",
    "ACL SETUSER ann<$",
    "ACL DELUSER ann >$",
    "ACL DRYRUN >$ GET a",
    "ACL CAT >$",
    "ACL CAT ann>$",
    "ACL SETUSER ann >$",
    "ACL SETUSER ann >$ bogus",
    "ACL SETUSER ann on $",
    "ACL SETUSER ann +$",
    "ACL SETUSER ann -@$",
    "ACL SETUSER ann %$",
    "ACL SETUSER ann (>$)",
    "ACL SETUSER ann <$",
    "ACL SETUSER ann #$",
    "ACL SETUSER ann !$",
    "ACL DRYRUN default AUTH $",
    "ACL DRYRUN default AUHT $",
    "CONFIG SET requirepass $",
];

const WRAPPERS: [&str; 5] = ["", "EXPLAIN ", "EXPLIAN ", "ONCE me 1 ", "EXPLAIN ONCE me 1 "];

fn assert_hidden(text: &str, request: &[u8]) {
    let in_numbers = format!("{:?}", PASSWORD.as_bytes());
    let is_shown = text.to_lowercase().contains(&PASSWORD.to_lowercase())
        || text.contains(in_numbers.trim_matches(['[', ']']));
    assert!(!is_shown, "{}: {text}", request.escape_ascii());
}

#[test]
fn no_reply_shows_a_password() {
    let in_transaction = || {
        let mut secured = Secured::open();
        secured.call("MULTI");
        secured
    };
    let connections: [&dyn Fn() -> Secured; 5] = [
        &Secured::open,
        &Secured::admin,
        &Secured::unauthenticated,
        &|| Secured::with("+explain +once"),
        &in_transaction,
    ];
    let cases = REQUESTS.iter().flat_map(|it| WRAPPERS.map(|wrapper| (it, wrapper)));
    for (request, wrapper) in cases.step_by(if cfg!(full_tests) { 1 } else { WRAPPERS.len() + 1 }) {
        let line = format!("{wrapper}{}", request.replace('$', PASSWORD));
        let forms = [format!("{line}\n").into(), format!("{line} \"\n").into(), words(&line)];
        for input in forms.into_iter().chain([array(&[&line])]) {
            assert_hidden(&format!("{:?}", steps(&input)), &input);
            for connect in connections {
                let mut secured = connect();
                assert_hidden(&secured.receive(&input), &input);
                assert_hidden(
                    &format!("{:?}", (&secured.server.session, &secured.denials)),
                    &input,
                );
            }
        }
    }
}

#[test]
fn with_users_an_unknown_word_never_quotes_its_arguments() {
    let lines = ["SIGNIN ann $", "HELLO 3 $", "AUTH$", "HELLO 3 AUTH default two $", "<$", "a>$"];
    for (line, wrapper) in lines.iter().flat_map(|it| WRAPPERS.map(|wrapper| (it, wrapper))) {
        let line = format!("{wrapper}{}", line.replace('$', PASSWORD));
        for request in [words(&line), array(&[&line])] {
            let mut open = Secured::open();
            open.set_user("ann", "on >other");
            for mut secured in [Secured::admin(), Secured::unauthenticated(), open] {
                assert_hidden(&secured.receive(&request), &request);
            }
        }
    }
}

#[test]
fn a_partial_or_malformed_request_shows_no_part_of_a_password() {
    let mut session = Session::new(7, String::new(), Limits::default());
    session.push(format!("AUTH {PASSWORD}").as_bytes());
    assert_hidden(&format!("{session:?}"), b"AUTH");
    let reply = Secured::open().receive(format!("*2\r\n$4\r\nAUTH\r\n{PASSWORD}\r\n"));
    assert_eq!(reply, "-ERR Protocol error: expected '$', got '?'\r\n");
}

#[test]
fn a_listed_password_is_an_identifier_that_cannot_be_set() {
    let mut admin = Secured::admin();
    admin.set_user("ann", &format!(">{PASSWORD} >other"));
    let hex: String = PASSWORD.bytes().map(|byte| format!("{byte:02x}")).collect();
    let list = admin.call("ACL LIST");
    let user = admin.call("ACL GETUSER ann");
    assert_hidden(&format!("{list} {user}"), b"ACL LIST");
    assert!(!format!("{list} {user}").contains(&hex), "{list}");
    let identifiers: Vec<&str> = list.split(' ').filter(|word| word.starts_with('#')).collect();
    assert!(identifiers.len() == 3 && identifiers[0] != identifiers[1], "{list}");
    assert!(user.contains(&identifiers[0][1..]), "{user}");
    let reply = admin.call(&format!("ACL SETUSER bob {}", identifiers[0]));
    assert!(reply.contains("identifiers that ACL LIST shows are not hashes"), "{reply}");
}
