//! Each limit on users can be reached, cannot be exceeded, and is named in its error.

use super::*;
use crate::config::limits::*;

/// Rules that each consist of `prefix` and a different number, padded to `bytes`.
fn many(prefix: &str, count: usize, bytes: usize) -> String {
    (0..count).map(|number| format!("{prefix}{number:0bytes$} ")).collect()
}

fn assert_limit(limit: usize, error: UsersError, change: impl Fn(usize) -> UserChange) {
    assert_eq!(Users::default().apply(1, change(limit)), Ok(1), "{error:?}");
    assert_eq!(Users::default().apply(1, change(limit + 1)), Err(error));
    assert!(error.to_string().contains(&format!(" {limit} ")), "{error}");
}

#[test]
fn one_user_is_bounded() {
    let with = |text: String| set_user("ana", &text);
    assert_limit(USER_NAME_BYTES_MAX, UsersError::NameTooLong, |n| set_user(&"a".repeat(n), ""));
    assert_limit(USER_PASSWORDS_MAX, UsersError::TooManyPasswords, |n| with(many(">", n, 1)));
    assert_limit(USER_CHANGE_RULES_MAX, UsersError::ChangeTooLong, |n| with("+get ".repeat(n)));
    for prefix in ["~", "&", "+"] {
        assert_limit(USER_RULES_MAX, UsersError::TooManyRules, |n| with(many(prefix, n, 1)));
        assert_limit(USER_RULE_BYTES_MAX, UsersError::RuleTooLong, |n| with(many(prefix, 1, n)));
    }
    let with_iterations =
        |count: usize| UserChange::ResetDefault(PasswordHash::new(count as u32, [0; 16], [0; 32]));
    assert_limit(STORED_HASH_ITERATIONS_MAX as usize, UsersError::InvalidHash, with_iterations);
    assert_eq!(Users::default().apply(1, with_iterations(0)), Err(UsersError::InvalidHash));
    let huge = with(many("~", USER_BYTES_MAX / 1024, 1024));
    assert_eq!(Users::default().apply(1, huge), Err(UsersError::UserTooBig));
    assert!(UsersError::UserTooBig.to_string().contains(&format!(" {} KiB", USER_BYTES_MAX >> 10)));
}

/// Creates users until that fails, and checks what a full table must still allow.
fn fill(text: &str) -> (usize, UsersError) {
    let mut users = Users::default();
    let rules = rules(text);
    let create =
        |number: u64| UserChange::Set { name: number.to_string().into(), rules: rules.clone() };
    let error = (1..).find_map(|index| users.apply(index, create(index)).err()).expect("a limit");
    let count = users.iter().len();
    for (index, change) in (1 << 20..).zip([
        set_user("default", &format!(">secret resetkeys {text}")),
        set_user("1", "off"),
        delete_users(&["1"]),
        delete_users(&["2"]),
        create(0),
    ]) {
        assert_eq!(users.apply(index, change), Ok(1));
    }
    (count, error)
}

#[test]
fn all_users_are_bounded() {
    assert_eq!(fill(""), (USERS_MAX, UsersError::TooManyUsers));
    assert!(UsersError::TooManyUsers.to_string().contains(&format!(" {USERS_MAX} ")));
    let (count, error) = fill(&many("~", 25, 4000));
    assert_eq!((count - 1, error), (USERS_BYTES_MAX / 100_100, UsersError::UsersTooBig));
    assert!(error.to_string().contains(&format!(" {} MiB", USERS_BYTES_MAX >> 20)));
}
