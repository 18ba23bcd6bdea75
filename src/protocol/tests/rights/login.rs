//! AUTH, HELLO and RESET, and what a connection can do before it has authenticated.

use crate::config::limits::{
    ACL_PASSWORD_BYTES_MAX, CONNECTION_NAME_BYTES_MAX, UNAUTHENTICATED_REQUEST_BYTES_MAX,
    USER_NAME_BYTES_MAX,
};

use super::Secured;
use crate::protocol::tests::server::{Server, array, words};

const NOAUTH: &str = "-NOAUTH Authentication required.";
const WRONGPASS: &str = "-WRONGPASS invalid username-password pair or user is disabled.";

#[test]
fn errors_reveal_nothing_before_authentication() {
    let mut secured = Secured::unauthenticated();
    for line in ["GTE k", "GET", "SET k \"open", "CLIENT NOPE", "EXEC", "SET k “v”", "ACL HELP"]
    {
        assert_eq!(secured.call(line), NOAUTH, "{line}");
    }
    assert_eq!(secured.receive(words("GET k")), format!("{NOAUTH}\r\n"));
    secured.expect(&[("HELLO 3", "-NOAUTH HELLO must be called"), ("AUTH root", "+OK")]);
    assert_eq!(secured.call("GET k"), "_");
}

#[test]
fn a_failed_attempt_changes_nothing() {
    let mut secured = Secured::with("+@all");
    secured.expect(&[
        ("AUTH wrong", WRONGPASS),
        ("AUTH nobody root", WRONGPASS),
        ("HELLO 3 AUTH default wrong SETNAME new", WRONGPASS),
        ("ACL WHOAMI\nCLIENT GETNAME", "+ann _"),
    ]);
    assert!(secured.receive("HELLO 3 AUTH default root SETNAME new\n").starts_with("%7\r\n"));
    assert_eq!(secured.receive("ACL WHOAMI\nCLIENT GETNAME\n"), "$7\r\ndefault\r\n$3\r\nnew\r\n");
}

#[test]
fn a_suppressed_reply_to_auth_stays_suppressed() {
    Secured::with("+@all").expect(&[("CLIENT REPLY SKIP\nAUTH root\nACL WHOAMI", "+default")]);
}

#[test]
fn reset_returns_to_the_user_of_a_new_connection() {
    Secured::with("").expect(&[("RESET", "+RESET"), ("PING", NOAUTH)]);
    let mut secured = Secured::open();
    secured.set_user("default", "-set");
    for line in ["RESET", "AUTH default any"] {
        secured.become_user("ann", "+@all ~*");
        assert!(secured.server.session.has_logged_in());
        secured.expect(&[(line, "+"), ("ACL WHOAMI", "+default"), ("SET k v", "-NOPERM")]);
        assert!(!secured.server.session.has_logged_in());
    }
}

#[test]
fn reset_grants_nothing_that_the_caller_has_not_given() {
    let mut server = Server::default();
    server.session.set_rights(None);
    server.receive(b"RESET\nPING\n");
    assert_eq!(String::from_utf8_lossy(&server.output), format!("+RESET\n{NOAUTH}\n"));
}

#[test]
fn an_open_cluster_answers_auth_as_redis_does() {
    Secured::open().expect(&[
        ("AUTH any", "-ERR AUTH <password> called without any password configured"),
        ("AUTH nobody any", WRONGPASS),
        ("MULTI\nAUTH default any\nEXEC", "+OK +QUEUED *1 +OK"),
    ]);
}

#[test]
fn a_large_array_is_refused_from_its_header_and_never_held() {
    let value = "x".repeat(100_000);
    for request in [array(&["SET", "k", &value]), array(&["MSET"; 501]), array(&[&value])] {
        let mut secured = Secured::unauthenticated();
        assert_eq!(secured.receive(&request[..40]), format!("{NOAUTH}\r\n"));
        for chunk in request[40..].chunks(1000) {
            assert_eq!(secured.receive(chunk), "");
            assert!(secured.server.session.held_bytes() <= UNAUTHENTICATED_REQUEST_BYTES_MAX);
        }
        secured.expect(&[("AUTH root", "+OK")]);
    }
    let medium = "x".repeat(1000);
    let reply =
        Secured::unauthenticated().receive(array(&[["HELLO"].as_slice(), &[&*medium; 5]].concat()));
    assert!(reply.starts_with("-TOOBIG bytes of the request"), "{reply}");
    assert!(reply.ends_with("the limit is 4096 before AUTH\r\n"), "{reply}");
}

#[test]
fn a_long_line_closes_an_unauthenticated_connection() {
    let mut secured = Secured::unauthenticated();
    assert_eq!(secured.receive("x".repeat(UNAUTHENTICATED_REQUEST_BYTES_MAX)), "");
    let expected =
        format!("{NOAUTH}\r\n-TOOBIG the line is longer than 4096 bytes (limits.line_bytes)\r\n");
    assert_eq!(secured.receive("x"), expected);
    assert!(secured.server.session.is_closed());
}

#[test]
fn a_large_request_may_follow_auth_in_the_same_write() {
    let value = "x".repeat(60_000);
    let input = [words("AUTH root"), array(&["SET", "k", &value])].concat();
    assert_eq!(Secured::unauthenticated().receive(input), "+OK\r\n+OK\r\n");
    Secured::unauthenticated().expect(&[(&format!("AUTH root\nSET k {value}"), "+OK +OK")]);
}

#[test]
fn the_longest_credentials_can_be_sent_before_authentication() {
    let user = "u".repeat(USER_NAME_BYTES_MAX);
    let password = "p".repeat(ACL_PASSWORD_BYTES_MAX);
    let name = "n".repeat(CONNECTION_NAME_BYTES_MAX);
    Secured::admin().expect(&[
        (&format!("ACL SETUSER {user} on >{password}p"), "-ERR Error in ACL SETUSER"),
        (&format!("ACL SETUSER {user} on >{password}\nRESET"), "+OK +RESET"),
        (&format!("HELLO 1 AUTH {user} {password} SETNAME {name}"), "*14"),
    ]);
}
