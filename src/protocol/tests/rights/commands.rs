//! The replies to the subcommands of ACL.

use crate::config::limits::{ACL_LOG_ENTRIES_MAX, ACL_LOG_GROUPING_MS};

use super::{Secured, items};
use crate::protocol::tests::server::words;

#[test]
fn users_are_described_as_in_redis() {
    let mut admin = Secured::open();
    admin.set_user("ann", "ON nopass ~a* %r~b* %W~c &news +@READ -GET +client|id");
    admin.set_user("bob", "sanitize-payload clearselectors");
    let list = "*3\n\
        +user ann on nopass ~a* %R~b* %W~c resetchannels &news -@all +@read -get +client|id\n\
        +user bob off resetchannels -@all\n\
        +user default on nopass ~* &* +@all\n";
    assert_eq!(admin.receive("ACL LIST\n"), list);
    let ann = "*12 +flags *2 +on +nopass +passwords *0 +commands +-@all +@read -get +client|id \
        +keys +~a* %R~b* %W~c +channels +&news +selectors *0";
    admin.expect(&[
        ("ACL GETUSER ann", ann),
        ("ACL GETUSER nobody", "_"),
        ("ACL USERS", "*3 +ann +bob +default"),
    ]);
    assert!(admin.receive(words("ACL GETUSER bob")).starts_with("*12\r\n$5\r\nflags\r\n*1\r\n"));
    admin.call("HELLO 3");
    assert!(admin.receive(words("ACL GETUSER bob")).starts_with("%6\r\n$5\r\nflags\r\n*1\r\n"));
}

#[test]
fn an_invalid_rule_is_named_by_its_position_and_changes_nothing() {
    let mut admin = Secured::admin();
    for (rule, why) in [
        ("bogus", "Syntax error"),
        ("%X~k", "Syntax error"),
        ("%~k", "Syntax error"),
        ("\"~a b\"", "Syntax error: a pattern cannot contain spaces"),
        ("+NoPe", "Unknown command or category name in ACL"),
        ("+select|0", "Unknown command or category name in ACL"),
        ("(+get ~k)", "Selectors are not supported"),
        (&format!("#{}", "A".repeat(64)), "The password hash must be exactly 64 characters"),
    ] {
        let expected = format!("-ERR Error in ACL SETUSER modifier number 2: {why}");
        admin.expect(&[(&format!("ACL SETUSER ann on {rule}"), &expected)]);
    }
    admin.expect(&[("ACL USERS", "*1 +default")]);
}

#[test]
fn a_rule_may_name_any_command_of_redis() {
    let mut admin = Secured::admin();
    let rules = "+get -debug -shutdown +config|set -client|kill +publish +hget +xinfo|stream";
    admin.become_user("ann", &format!("~* +acl|list {}", rules.to_uppercase()));
    assert!(admin.call("ACL LIST").contains(rules));
    admin.expect(&[("GET k", "_"), ("CONFIG GET x", "-NOPERM"), ("AUTH root", "+OK")]);
    for rule in ["+nope", "-@nope", "+client|nope", "-DEBUG|SLEEP", "+"] {
        let why = "Unknown command or category name in ACL";
        let expected = format!("-ERR Error in ACL SETUSER modifier '{rule}': {why}");
        admin.expect(&[(&format!("ACL SETUSER ann {rule}"), &expected)]);
    }
}

#[test]
fn a_rule_of_a_newer_server_is_stored_and_grants_nothing() {
    let mut admin = Secured::admin();
    let rules = "+arcount +commandlog|get +json.get -ft._list +@search -@array";
    admin.become_user("ann", &format!("~* alldbs +acl|list {}", rules.to_uppercase()));
    assert!(admin.call("ACL LIST").contains(rules));
    admin.expect(&[("GET k", "-NOPERM")]);
}

#[test]
fn a_hash_rule_holds_the_bytes_that_its_digits_spell() {
    let hash = format!("{:0<64}", "6f6b");
    Secured::admin().expect(&[
        (&format!("ACL SETUSER ann on #{hash}\nAUTH ann ok\nAUTH root"), "+OK +OK +OK"),
        (&format!("ACL SETUSER ann !{hash}\nAUTH ann ok"), "+OK -WRONGPASS"),
    ]);
}

#[test]
fn the_small_subcommands_check_their_arguments() {
    let mut admin = Secured::admin();
    admin.expect(&[
        ("ACL CAT", "*21 +keyspace +read +write"),
        ("ACL CAT Scripting", "*20 +eval +evalsha +eval_ro +evalsha_ro +script|load"),
        ("ACL CAT geo", "*10 +geoadd +geopos"),
        ("ACL CAT nope", "-ERR Unknown category 'nope'"),
        ("ACL GENPASS 0", "-ERR ACL GENPASS argument must be"),
        ("ACL GENPASS 4097", "-ERR ACL GENPASS argument must be"),
        ("ACL LOG many", "-NOTINT"),
        ("ACL GETUSER", "-ERR ACL GETUSER takes 1 argument, got 0"),
        ("ACL SAVE", "-ERR ACL SAVE and ACL LOAD are not needed"),
        ("ACL load", "-ERR ACL SAVE and ACL LOAD are not needed"),
    ]);
    let digits = ["", " 1", " 5", " 4096"].map(|it| admin.call(&format!("ACL GENPASS{it}")).len());
    assert_eq!(digits, [1 + 64, 1 + 1, 1 + 2, 1 + 1024]);
    let admin_commands = admin.call("ACL CAT admin");
    for name in ["raft", "backup", "fault", "log", "acl|setuser", "config|get", "client|list"] {
        assert!(items(&admin_commands).contains(&name), "{name}");
    }
}

#[test]
fn a_dry_run_explains_a_denial_and_executes_nothing() {
    let mut admin = Secured::admin();
    admin.set_user("ann", "+set ~a:*");
    admin.expect(&[
        ("ACL DRYRUN ann SET a:1 x", "+OK"),
        ("ACL DRYRUN ann SET b:1 x", "+User ann has no permissions to access the 'b:1' key"),
        ("ACL DRYRUN ann GET a:1", "+User ann has no permissions to run the 'get' command"),
        ("ACL DRYRUN ann SET a:1", "-ERR SET takes"),
        ("ACL DRYRUN bob PING", "-ERR User 'bob' not found"),
        ("GET a:1\nACL LOG", "_ *0"),
    ]);
}

#[test]
fn the_log_groups_equal_denials_and_keeps_the_newest() {
    let mut secured = Secured::with("+@all -del ~a:*");
    secured.call("CLIENT SETNAME x=y\nGET b:1\nAUTH bob wrong\nMULTI\nDEL a:1\nDISCARD");
    secured.now_ms = 1000;
    secured.call("GET b:1");
    secured.now_ms = 2500;
    let log = secured.call("ACL LOG");
    let entries: Vec<&str> = log.split(" *20 ").skip(1).collect();
    let expected = [
        "+count :2 +reason +key +context +toplevel +object +b:1 +username +ann +age-seconds +1.500 \
         +client-info +id=7 addr=127.0.0.1:5000 name=x\\x3dy user=ann resp=1 age=0",
        "+count :1 +reason +command +context +multi +object +del +username +ann",
        "+count :1 +reason +auth +context +toplevel +object +AUTH +username +bob",
    ];
    assert_eq!(entries.len(), expected.len(), "{log}");
    assert!(entries.iter().zip(expected).all(|(entry, start)| entry.starts_with(start)), "{log}");

    secured.now_ms += ACL_LOG_GROUPING_MS;
    secured.call("GET b:1");
    secured.expect(&[("ACL LOG 1", "*1 *20 +count :1")]);
    (0..200).for_each(|number| secured.expect(&[(&format!("GET {number}"), "-NOPERM")]));
    secured.expect(&[
        ("ACL LOG 1000", &format!("*{ACL_LOG_ENTRIES_MAX} ")),
        ("ACL LOG", "*10 *20 +count :1 +reason +key +context +toplevel +object +199 "),
        ("ACL LOG RESET\nACL LOG", "+OK *0"),
    ]);
}
