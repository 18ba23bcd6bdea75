//! A connection to a server that has not applied its log: recovered users, and the password file.

use super::*;
use crate::node::client::connection::login::LoginVerdict;
use crate::node::services::auth::passwords::{Digest, Parameters};

fn hash_of(password: &str, salt: u8) -> PasswordHash {
    Parameters::of(&PasswordHash::new(1, [salt; 16], [0; 32]))
        .hash(&Digest::of(password.as_bytes()))
}

/// Its file has the password `secret`. The connection has used it, and its next slot is 1.
fn with_password_file(is_confirmed: bool) -> (Server, Driver) {
    let password = Digest::of(b"secret");
    let hash = hash_of("secret", 1);
    let server = Server::restarted(Users::default(), PasswordFile::Read { password, hash });
    let mut driver = server.connect();
    driver.receive("AUTH secret\n");
    let rights = server.auth.directory.current().rights(b"default").cloned().expect("it exists");
    let verdict = LoginVerdict::Accepted { rights, password: Some(hash), is_confirmed };
    driver.connection.complete_authentication(verdict, driver.now);
    assert_eq!(driver.send(), "+OK\n");
    (server, driver)
}

#[test]
fn a_client_with_the_files_password_moves_to_the_new_revision_without_a_refusal() {
    let (mut server, mut driver) = with_password_file(true);
    driver.receive("INCR n\nSTRLEN a\n");
    server.apply(UserChange::FirstPassword(hash_of("secret", 2)));
    assert_eq!(driver.receive("INCR n\n"), DriverAction::Wait);
    (1..=2).for_each(|slot| driver.answer(slot, 7));
    assert_eq!((driver.receive(""), driver.send()), (READ, ":7\n:7\n".to_owned()));
    assert_eq!(driver.revisions(), [Some(0), None, Some(1)]);
}

#[test]
fn an_unconfirmed_login_gets_nothing_until_the_password_file_has_been_compared() {
    for stored in ["secret", "other"] {
        let (mut server, mut driver) = with_password_file(false);
        driver.receive("STRLEN a\n");
        server.apply(UserChange::FirstPassword(hash_of(stored, 2)));
        driver.connection.follow_users(Instant::now());
        driver.answer(1, 7);
        assert!(!driver.connection.confirm_login());
        assert_eq!(
            (driver.receive("INCR n\n"), driver.send()),
            (DriverAction::Wait, String::new())
        );
        assert!(driver.connection.begin_user_change().is_err());

        server.auth.compare_password_file();
        driver.connection.recheck_user(Instant::now());
        let expected = if stored == "secret" { (READ, ":7\n") } else { (DriverAction::Close, "") };
        assert_eq!((driver.receive(""), &*driver.send()), expected);
    }
}

#[test]
fn a_recovered_grant_is_used_only_if_the_applied_users_confirm_it() {
    let allow_incr = Rule::Allow(Commands::Named("incr".to_owned()));
    for (restriction, grant) in
        [(Rule::ResetPasswords, Rule::NoPassword), (deny("incr"), allow_incr)]
    {
        for is_committed in [true, false] {
            let mut before = Server::new();
            before.set("default", restriction.clone());
            let without_grant = before.users.clone();
            before.set("default", grant.clone());
            let server = Server::restarted(before.users.clone(), PasswordFile::None);
            let mut driver = server.connect();
            driver.receive("INCR n\n");
            assert_eq!(driver.revisions(), [None, Some(2)]);

            let applied = if is_committed { before.users } else { without_grant };
            server.auth.directory.publish(applied, |_| true);
            driver.connection.follow_users(Instant::now());
            assert_eq!(driver.connection.is_closed(), !is_committed, "{grant:?}");
            (0..=1).for_each(|slot| driver.answer(slot, 7));
            driver.receive("INCR n\n");
            assert_eq!(driver.revisions().len(), 2 + usize::from(is_committed), "no second read");
        }
    }
}
