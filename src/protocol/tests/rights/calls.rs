//! Rights to the data types, and in other databases.

use super::Secured;

#[test]
fn a_listing_shows_only_readable_keys_in_every_database() {
    let mut secured = Secured::admin();
    secured.call("SELECT 3\nHSET own:h f v\nSET own:s v");
    for number in 0..50 {
        secured.call(&format!("HSET secret:{number} f v"));
    }
    secured.become_user("ann", "+@all ~own:*");
    assert_eq!(secured.call("SCAN 0 TYPE hash COUNT 100"), "*2 +0 *1 +own:h");
    assert_eq!(secured.call("SCAN 0 MATCH *:h COUNT 100"), "*2 +0 *1 +own:h");
    assert_eq!(secured.call("KEYS *"), "*2 +own:h +own:s");
    secured.expect(&[("RANDOMKEY", "+own:"), ("DEL own:h own:s", ":2"), ("RANDOMKEY", "_")]);
    for listing in ["RANDOMKEY", "SCAN 0 TYPE hash", "KEYS *"] {
        secured.expect(&[("MULTI", "+OK"), (listing, "-NOPERM"), ("EXEC", "-EXECABORT")]);
    }
}

#[test]
fn the_client_names_of_once_belong_to_their_user() {
    let mut secured = Secured::admin();
    secured.expect(&[("RPUSH secret a", ":1"), ("ONCE till 1 LPOP secret", "+a")]);
    secured.become_user("ann", "+@all ~own:*");
    secured.expect(&[("ONCE till 1 LPOP own:list", "_")]);
}

#[test]
fn rules_name_the_types_and_their_commands() {
    let mut secured = Secured::admin();
    secured.become_user("ann", "~* +@hash +@bitmap +object -hdel -object|freq");
    let allowed = [("HSET h f v", ":1"), ("GETBIT b 0", ":0"), ("OBJECT REFCOUNT h", ":1")];
    secured.expect(&allowed);
    for line in ["HDEL h f", "OBJECT FREQ h", "LLEN l", "SCARD s", "ZCARD z", "SELECT 1"] {
        secured.expect(&[(line, "-NOPERM")]);
    }
}

/// A client that ignores the error would otherwise clear database 0.
#[test]
fn a_forbidden_select_disables_flushdb() {
    let mut secured = Secured::admin();
    secured.become_user("ann", "~* +@all -select");
    secured.expect(&[("SELECT 1", "-NOPERM"), ("FLUSHDB", "-ERR FLUSHDB is refused")]);
}
