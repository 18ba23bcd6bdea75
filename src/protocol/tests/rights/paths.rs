//! The indirect ways to a key: transactions, ONCE, scripts, listings and ranges.

use super::examples::load_script;
use super::{Secured, items};
use crate::kv::database::Database;

const KEY: &str = "-NOPERM No permissions to access a key";

/// A user with these rules, in a store that has keys of two owners.
fn with_keys(rules: &str) -> Secured {
    let mut secured = Secured::admin();
    secured.expect(&[("MSET a:1 x a:2 x b:1 x b:2 x", "+OK")]);
    secured.become_user("ann", rules);
    secured
}

#[test]
fn a_denied_command_aborts_its_transaction() {
    Secured::with("+@all -del ~a:*").expect(&[
        ("MULTI\nSET a:1 x\nGET b:1", &format!("+OK +QUEUED {KEY}")),
        ("EXEC", "-EXECABORT"),
        ("MULTI\nSET a:1 x\nDEL a:1", "+OK +QUEUED -NOPERM User ann"),
        ("EXEC", "-EXECABORT"),
        ("GET a:1", "_"),
    ]);
}

#[test]
fn a_denied_exec_ends_its_transaction() {
    Secured::with("+@all -exec ~*").expect(&[
        ("MULTI\nSET k x", "+OK +QUEUED"),
        ("EXEC", "-EXECABORT Transaction discarded because of: NOPERM User ann"),
        ("GET k", "_"),
    ]);
}

#[test]
fn a_transaction_never_runs_without_the_guard_that_was_denied() {
    Secured::with("+@all ~a:*").expect(&[
        ("WATCH b:1", KEY),
        ("MULTI\nSET a:1 x\nEXEC", "+OK +QUEUED -EXECABORT"),
        ("MULTI\nSET a:1 x\nEXEC", "+OK +QUEUED *1 +OK"),
    ]);
}

#[test]
fn a_key_watched_by_the_previous_user_cannot_be_probed() {
    let mut secured = Secured::admin();
    secured.expect(&[("WATCH b:1", "+OK")]);
    secured.become_user("ann", "+@all ~a:*");
    secured.expect(&[("MULTI\nEXEC", "+OK -NOPERM ACLs rules"), ("MULTI\nEXEC", "+OK *0")]);
}

#[test]
fn the_user_cannot_change_within_a_transaction() {
    let mut secured = Secured::with("+@all ~a:*");
    secured.expect(&[
        ("MULTI\nAUTH default root", "+OK -ERR connection commands are not allowed"),
        ("HELLO 1 AUTH default root", "-ERR connection commands are not allowed"),
        ("EXEC", "-EXECABORT"),
        ("ACL WHOAMI", "+ann"),
    ]);
}

#[test]
fn each_user_has_its_own_once_clients() {
    let mut secured = Secured::admin();
    secured.expect(&[("SET b:1 secret\nONCE till 1 GETDEL b:1", "+OK +secret")]);
    secured.become_user("ann", "+@all ~a:*");
    secured.expect(&[("ONCE till 1 INCR a:n", ":1"), ("ONCE till 2 INCR a:n", ":2")]);
    let id = secured.users.get(b"ann").expect("a user").id();
    secured.become_user("bob", "+@all ~*");
    secured.expect(&[
        ("ONCE till 1 INCRBY b:n 10", ":10"),
        ("AUTH default root\nONCE till 1 GETDEL b:1", "+OK +secret"),
        ("ONCE till 2 INCRBY b:n 10", ":20"),
        (&format!(r#"ONCE "\xffuser:{id}:till" 1 INCRBY b:n 10"#), ":30"),
        ("AUTH ann any\nONCE till 1 INCR a:n", "+OK :1"),
        ("AUTH default root\nACL DELUSER ann", "+OK +OK"),
    ]);
    secured.become_user("ann", "+@all ~a:*");
    secured.expect(&[("ONCE till 1 INCR a:n", ":3")]);
}

#[test]
fn a_denied_command_does_not_cache_its_script() {
    let name = Secured::admin().call(&load_script());
    Secured::with("+@all -script|load ~*").expect(&[
        (&load_script(), "-NOPERM"),
        (&format!("EXPLAIN {}", load_script()), "-NOPERM"),
        (&format!("ACL DRYRUN default {}", load_script()), "+OK"),
        (&format!("SCRIPT EXISTS {}", &name[1..]), "*1 :0"),
    ]);
}

#[test]
fn scan_and_keys_list_only_readable_keys() {
    let mut secured = with_keys("+@all ~a:1 %R~?:2 %W~b:*");
    for (line, skipped) in [("KEYS *", 0), ("KEYS ?:?", 0), ("SCAN 0 COUNT 100", 1)] {
        let reply = secured.call(line);
        let mut keys = items(&reply)[skipped..].to_vec();
        keys.sort_unstable();
        assert_eq!(keys, ["a:1", "a:2", "b:2"], "{line}");
    }
    secured.expect(&[("KEYS b:1", "*0")]);
    assert_eq!(with_keys("+@all").call("KEYS *"), "*0");
}

#[test]
fn the_keys_of_others_do_not_make_keys_fail() {
    let mut secured = Secured::admin();
    secured.server.reply_bytes_max = 1000;
    (0..1001).for_each(|number| secured.expect(&[(&format!("SET b:{number} x"), "+OK")]));
    secured.expect(&[("MSET a[1]x x a[1]y x a1x x", "+OK"), ("KEYS *", "-TOOBIG")]);
    secured.become_user("ann", r"+@all ~a\[1\]x* ~a\[1\]y*");
    secured.expect(&[("KEYS *", "*2 +a[1]x +a[1]y"), ("KEYS a1*", "*0")]);
}

/// Cursors and errors included. The second user needs no filter, because it has nothing else.
#[test]
fn a_listing_is_as_if_the_forbidden_keys_did_not_exist() {
    let fill = |secured: &mut Secured, prefix: &str, count: usize| {
        let pairs: Vec<String> = (0..count).map(|it| format!("{prefix}{it} x")).collect();
        pairs
            .chunks(200)
            .for_each(|it| secured.expect(&[(&format!("MSET {}", it.join(" ")), "+")]));
    };
    let mut shared = Secured::admin();
    let mut alone = Secured::admin();
    for secured in [&mut shared, &mut alone] {
        [("a:", 1000), ("c:x", 20)].into_iter().for_each(|(it, count)| fill(secured, it, count));
    }
    [("big:", 1001), ("c:y", 50)].into_iter().for_each(|(it, count)| fill(&mut shared, it, count));
    shared.become_user("ann", "+@all ~a:* ~a:1* %R~c:[x]* %W~big:*");
    for line in ["KEYS big:*", "KEYS [ab]*", "KEYS *", "KEYS c*", "KEYS a:1?", "KEYS *:?1"] {
        assert_eq!(shared.call(line), alone.call(line), "{line}");
    }
    for options in ["COUNT 1", "COUNT 70", "MATCH *1 COUNT 300", "MATCH big:* COUNT 1000"] {
        let mut cursor = "0".to_owned();
        loop {
            let line = format!("SCAN {cursor} {options}");
            let page = shared.call(&line);
            assert_eq!(page, alone.call(&line), "{line}");
            cursor = page.split([' ', '+']).nth(2).expect("a cursor").to_owned();
            if cursor == "0" {
                break;
            }
        }
    }
}

#[test]
fn a_listing_in_a_transaction_may_visit_only_readable_keys() {
    let mut secured = with_keys("+@all ~a:* ~b:1");
    for line in ["KEYS *", "KEYS a*", "KEYS b:1", "SCAN 0", "SCAN 0 MATCH a:*"] {
        let refusal = format!("+OK {KEY}: in a transaction");
        secured.expect(&[(&format!("MULTI\n{line}"), &refusal), ("EXEC", "-EXECABORT")]);
    }
    secured.expect(&[("MULTI\nKEYS a:?\nEXEC", "+OK +QUEUED *1 *2 +a:1 +a:2")]);
}

#[test]
fn a_range_is_allowed_only_if_all_of_it_is_readable() {
    with_keys("+@all ~a:* %R~c* %R~d* ~e %W~b:* ~f:?*").expect(&[
        ("PREFIX a:", "*4"),
        ("PREFIX a:1", "*2"),
        ("PREFIX a", KEY),
        ("PREFIX \"\"", KEY),
        ("PREFIX b:", KEY),
        ("PREFIX e", KEY),
        ("PREFIX f:", KEY),
        ("RANGE a: a;", "*4"),
        (r#"RANGE a: "a;\0""#, KEY),
        (r#"RANGE c "e\0""#, "*0"),
        ("RANGE c ea", KEY),
        ("RANGE a:1", KEY),
        // A cursor, here one at b, cannot move the range.
        ("PREFIX a: CURSOR k62", "*2 +0 *0"),
        ("PREFIX c CURSOR k61", "*2 +0 *0"),
        ("PREFIX a: LIMIT 1 CURSOR k613a31", "*2 +0 *2 +a:2 +x"),
    ]);
}

#[test]
fn a_running_feed_can_be_checked_again() {
    let may_go_on = |rules| {
        let secured = Secured::with(rules);
        secured
            .server
            .session
            .rights()
            .expect("a user")
            .check_feed_prefix(Database::FIRST, b"a:")
            .is_ok()
    };
    let users = ["+feed %R~a*", "+feed %W~a*", "+feed ~a:1*", "+get ~*"];
    assert_eq!(users.map(may_go_on), [true, false, false, false]);
}

#[test]
fn one_pattern_must_give_all_the_access_to_a_key() {
    with_keys("+@all %R~a:* %W~a* %W~b:*").expect(&[
        ("GETDEL a:1", KEY),
        ("RENAME a:1 b:9", KEY),
        ("COPY a:1 b:9", ":1"),
        ("COPY b:1 a:9", KEY),
    ]);
}

#[test]
fn subcommands_have_rights_of_their_own() {
    Secured::with("+client|id +acl -acl|setuser +config|get +command|count").expect(&[
        ("client id", ":7"),
        ("CLIENT INFO", "-NOPERM User ann has no permissions to run the 'client|info' command"),
        ("ACL USERS", "*2"),
        ("ACL SETUSER ann +@all", "-NOPERM User ann has no permissions to run the 'acl|setuser'"),
        ("CONFIG GET x", "*1"),
        ("COMMAND COUNT", ":"),
        ("COMMAND", "-NOPERM"),
        ("CLIENT REPLY OFF", "-NOPERM"),
        ("CLIENT ID", ":7"),
    ]);
}
