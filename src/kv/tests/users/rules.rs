//! What each rule does to a user, and which changes raise its revision.

use proptest::prelude::*;

use super::*;

fn user(text: &str) -> User {
    User::with_rules(rules(text)).expect("valid rules")
}

#[test]
fn equivalent_rules_give_the_same_user() {
    for (one, other) in [
        ("", "off resetchannels -@all"),
        ("on >a ~k &c +@all reset", ""),
        (">a >b >a <b", ">a"),
        (">a nopass", "nopass"),
        ("nopass >a", ">a"),
        ("nopass resetpass", ""),
        ("%R~k %W~k", "~k"),
        ("~k ~*", "allkeys"),
        ("~k %R~* %W~*", "allkeys"),
        ("allkeys resetkeys ~k", "~k"),
        ("&a &a &*", "&*"),
        ("+get +set -get", "+set -get"),
        ("-config|set +configure +config", "+configure +config"),
        ("+get -@read +@all", "+@all"),
    ] {
        assert_eq!(user(one), user(other), "{one}");
    }
    let rules = user("+config -config|set +@read +read").command_rules().to_vec();
    let rules: Vec<String> = rules.iter().map(ToString::to_string).collect();
    assert_eq!(rules, ["+config", "-config|set", "+@read", "+read"]);
}

#[test]
fn a_change_that_fails_changes_nothing() {
    for version in versions_since(ClusterVersion::V6) {
        let mut server = Server::raised_to(version);
        server.change(set_user("ana", ">a allkeys &*"));
        let before = server.machine.users().clone();
        for (change, error) in [
            (set_user("ana", "on <b"), UsersError::NoSuchPassword),
            (set_user("new", "on <b"), UsersError::NoSuchPassword),
            (set_user("ana", "on ~k"), UsersError::PatternAfterAllKeys),
            (set_user("ana", "on &c"), UsersError::PatternAfterAllChannels),
            (set_user("two words", "on"), UsersError::InvalidName),
            (delete_users(&["ana", "default"]), UsersError::DefaultIsPermanent),
        ] {
            assert_eq!(server.change(change), error.into());
            assert_eq!(*server.machine.users(), before);
        }
    }
}

/// The user `first`, and that user after `then`.
fn before_and_after(first: &str, then: &str) -> (User, User) {
    let mut users = Users::default();
    let mut apply = |index, text| {
        // A change may fail, and then the user stays as it is.
        let _ = users.apply(index, set_user("ana", text));
        User::clone(users.get(b"ana").expect("it was created"))
    };
    apply(1, "");
    (apply(2, first), apply(3, then))
}

#[test]
fn the_revision_rises_for_a_revocation_and_not_for_a_grant() {
    let first = "on >a ~k %R~r &c +@read -keys +set";
    for then in ["-set", "-@read", "-@all", "resetkeys", "reset", "resetkeys %R~k %R~r"] {
        assert_eq!(before_and_after(first, then).1.revision(), 3, "{then}");
    }
    for then in ["+del", "+keys", "+@read", "+@all", "~r", "allkeys", "resetpass >b", "off"] {
        let (before, after) = before_and_after(first, then);
        assert_eq!(after.revision(), before.revision(), "{then}");
    }
}

const COMMAND_RULES: &str =
    "+get -get +config -config +config|set -config|set +@read -@read +@admin -@admin +@all -@all";
const KEY_RULES: &str = "~a %R~a %W~a ~b %R~* %W~* allkeys resetkeys";

fn any_rules() -> impl Strategy<Value = String> {
    let words: Vec<_> = COMMAND_RULES.split(' ').chain(KEY_RULES.split(' ')).collect();
    proptest::collection::vec(proptest::sample::select(words), 0..8).prop_map(|it| it.join(" "))
}

/// The rights of a user in a small command table, and to a few keys.
fn rights(user: &User) -> Vec<bool> {
    let table: [&[&str]; 4] = [
        &["get", "@read"],
        &["config|get", "config", "@read", "@admin"],
        &["config|set", "config", "@admin"],
        &["ping"],
    ];
    let commands = table.map(|names| {
        let covers = |text: String| names.contains(&&text[1..]);
        let last = user.command_rules().iter().rfind(|rule| covers(rule.to_string()));
        last.map_or(user.starts_with_all_commands(), |rule| rule.is_allowed)
    });
    let keys = ["a", "b", "c"].map(|key| {
        [(true, false), (false, true), (true, true)].map(|(read, write)| {
            user.key_patterns().iter().any(|rule| {
                [key, "*"].map(bytes).contains(&rule.pattern)
                    && rule.read >= read
                    && rule.write >= write
            })
        })
    });
    [&commands[..], keys.as_flattened()].concat()
}

/// Tries every two changes of up to two rules each.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_user_that_keeps_its_revision_keeps_its_rights() {
    for words in [COMMAND_RULES, KEY_RULES] {
        let words = || words.split(' ').chain([""]);
        let pairs = || words().flat_map(|one| words().map(move |other| format!("{one} {other}")));
        for (first, then) in pairs().flat_map(|first| pairs().map(move |it| (first.clone(), it))) {
            let (before, after) = before_and_after(&first, &then);
            let keeps =
                || rights(&before).into_iter().zip(rights(&after)).all(|(old, new)| new >= old);
            assert!(after.revision() == 3 || keeps(), "{first}, then {then}");
        }
    }
}

proptest! {
    /// Deployment tools define their users again at every run.
    #[test]
    fn defining_a_user_again_changes_nothing(text in any_rules()) {
        let text = format!("reset on >a {text}");
        let (before, after) = before_and_after(&text, &text);
        prop_assert_eq!(before, after);
    }
}
