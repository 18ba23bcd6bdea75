//! A cluster without users gives the replies of a server that has no access control.

use super::Secured;
use crate::protocol::tests::server::words;

const NO_PASSWORD: &str = "-ERR AUTH <password> called without any password configured";
const WRONGPASS: &str = "-WRONGPASS";

#[test]
fn an_unknown_command_is_quoted_with_its_arguments() {
    let lines =
        ["MIGRATE authors a b", "SYNC l #1", "DEBUG hello >you", "PASSIVE x", "FOO <a> hello"];
    for line in lines {
        let (name, arguments) = line.split_once(' ').expect("an argument");
        let quoted: String = arguments.split(' ').map(|it| format!("'{it}' ")).collect();
        let expected = format!("-ERR unknown command '{name}', with args beginning with: {quoted}");
        assert_eq!(Secured::open().receive(words(line)), expected + "\r\n");
    }
}

#[test]
fn wrong_credentials_are_the_first_error() {
    for (line, error) in [
        ("AUTH x", NO_PASSWORD),
        ("AUTH bob x", WRONGPASS),
        ("HELLO 1 AUTH bob x", WRONGPASS),
        ("HELLO 1 AUTH bob x FOO", WRONGPASS),
        ("HELLO 1 AUTH bob x SETNAME \"a b\"", WRONGPASS),
        ("HELLO 1 AUTH bob x AUTH default x", WRONGPASS),
        ("HELLO 1 AUTH default x FOO", "-ERR Syntax error in HELLO option 'FOO'"),
    ] {
        Secured::open().expect(&[
            (line, error),
            (&format!("EXPLAIN {line}"), error),
            ("MULTI", "+OK"),
            (line, error),
            ("EXEC", "-EXECABORT"),
            ("FEED a", "+OK"),
            (line, error),
        ]);
    }
}

#[test]
fn the_credentials_of_an_existing_user_are_not_called_wrong() {
    let mut secured = Secured::open();
    secured.set_user("bob", "on >x");
    secured.expect(&[
        ("EXPLAIN AUTH bob x", "*1"),
        ("HELLO 1 AUTH bob x FOO", "-ERR Syntax error"),
        ("MULTI\nAUTH bob x", "+OK -ERR connection commands are not allowed"),
    ]);
}
