//! The rights to channels.

use super::Secured;

const DENIED: &str = "-NOPERM No permissions to access a channel";

#[test]
fn a_channel_must_match_a_pattern_and_a_pattern_must_be_equal_to_one() {
    for rules in ["+@all ~*", "+@pubsub +acl"] {
        let mut secured = Secured::with(&format!("{rules} &+s*"));
        secured.expect(&[
            ("SUBSCRIBE +sdown -sdown", DENIED),
            ("PSUBSCRIBE +sd*", DENIED),
            ("ACL LOG 1", "*1 *20 +count :1 +reason +channel +context +toplevel +object ++sd* "),
            (
                "ACL DRYRUN ann PSUBSCRIBE *",
                "+User ann has no permissions to access the '*' channel",
            ),
            ("SUBSCRIBE +sdown", "*3 +subscribe ++sdown :1"),
            ("PSUBSCRIBE +s*", "*3 +psubscribe ++s* :2"),
        ]);
        assert!(secured.server.session.may_keep_subscriptions());
        secured.set_user("ann", "resetchannels &+sdown");
        assert!(!secured.server.session.may_keep_subscriptions());
    }
}
