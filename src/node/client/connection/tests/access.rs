//! A connection whose user authenticates, changes or is deleted.

mod restart;

use std::assert_matches;

use super::*;
use crate::config::limits::{
    CONNECTION_FAILURES_MAX, UNAUTHENTICATED_REPLY_BYTES_MAX, UNAUTHENTICATED_REQUESTS_MAX,
};
use crate::kv::request::encoding;
use crate::kv::users::{Commands, PasswordHash, Rule, UserChange, Users, UsersError};
use crate::node::client::connection::login::LoginVerdict;
use crate::node::services::auth::Auth;
use crate::node::services::auth::passwords::file::PasswordFile;
use crate::node::spawner::Spawner;
use crate::raft::types::{EntryId, Index, Term};
use crate::server::RecoveredUsers;

const TIMEOUT: Duration = Duration::from_secs(60);

/// A server's users. At first authentication is off, and `alice` may do everything.
struct Server {
    auth: Arc<Auth>,
    settings: Arc<RuntimeSettings>,
    users: Users,
    index: u64,
}

fn hash() -> PasswordHash {
    PasswordHash::new(1, [1; 16], [1; 32])
}

fn deny(command: &str) -> Rule {
    Rule::Deny(Commands::Named(command.to_owned()))
}

impl Server {
    fn new() -> Server {
        let mut server = Server::restarted(Users::default(), PasswordFile::None);
        server.create_alice();
        server
    }

    /// With these users at the end of its log, and none in its snapshot.
    fn restarted(users: Users, password_file: PasswordFile) -> Server {
        let last = EntryId::new(Term(0), Index(0));
        let is_provisional = users != Users::default();
        let recovered = RecoveredUsers { users: users.clone(), last, is_provisional };
        let auth = Auth::new(recovered, password_file, TIMEOUT, &Spawner::new());
        let settings = Arc::<RuntimeSettings>::default();
        settings.raise_version(ClusterVersion::OLDEST_SERVED);
        Server { auth: Arc::new(auth), settings, users, index: 0 }
    }

    fn with_authentication() -> Server {
        let mut server = Server::new();
        server.set("default", Rule::AddPassword(hash()));
        server
    }

    fn create_alice(&mut self) {
        let rules = vec![Rule::On, Rule::AddPassword(hash()), Rule::AllKeys, Rule::AllCommands];
        self.apply(UserChange::Set { name: "alice".into(), rules });
    }

    fn delete_alice(&mut self) {
        self.apply(UserChange::Delete { names: vec!["alice".into()] });
    }

    fn set(&mut self, name: &str, rule: Rule) {
        self.apply(UserChange::Set { name: name.into(), rules: vec![rule] });
    }

    fn apply(&mut self, change: UserChange) {
        self.index += 1;
        self.users.apply(self.index, change).expect("a valid change");
        self.auth.directory.publish(self.users.clone(), |_| true);
        self.settings.advance_generation();
    }

    fn connect(&self) -> Driver {
        let mut driver = driver();
        driver.connection.settings = Arc::clone(&self.settings);
        Driver { connection: driver.connection.with_users(&self.auth), ..driver }
    }

    fn accept_alice(&self, is_confirmed: bool) -> LoginVerdict {
        let rights = self.auth.directory.current().rights(b"alice").cloned().expect("she exists");
        LoginVerdict::Accepted { rights, password: Some(hash()), is_confirmed }
    }

    /// A connection whose next request has slot 1.
    fn log_in(&self, is_confirmed: bool) -> Driver {
        let mut driver = self.connect();
        assert_matches!(driver.receive("AUTH alice secret\n"), DriverAction::Authenticate(_));
        driver.connection.complete_authentication(self.accept_alice(is_confirmed), driver.now);
        assert_eq!(driver.send(), "+OK\n");
        driver
    }
}

impl Driver {
    /// The revision of each write submitted, and `None` for each read.
    fn revisions(&self) -> Vec<Option<u64>> {
        let revision = |(_, _, request): &Submission| match &request.kind {
            gateway::request::RequestKind::Write(command) => Some(encoding::revision(&command.0)),
            _ => None,
        };
        self.requests.iter().map(revision).collect()
    }

    fn revoke(&mut self, slot: u64) {
        self.connection.accept_answer(Slot(slot), Answer::Done(UsersError::Revoked.into()));
    }
}

#[test]
fn auth_waits_for_the_requests_before_it_and_those_behind_it_wait_for_auth() {
    let server = Server::new();
    let mut driver = server.connect();
    assert_eq!(driver.receive("INCR n\nAUTH alice secret\nINCR n\n"), DriverAction::Wait);
    driver.answer(0, 1);
    assert_matches!(driver.receive(""), DriverAction::Authenticate(_));
    assert_eq!((driver.receive(""), driver.revisions()), (DriverAction::Wait, vec![Some(0)]));
    driver.connection.complete_authentication(server.accept_alice(true), driver.now);
    assert_eq!((driver.receive(""), driver.revisions()), (READ, vec![Some(0), Some(1)]));
}

/// Otherwise the retry would run its first request as the new user.
#[test]
fn auth_is_refused_with_the_rest_of_its_pipeline() {
    let mut driver = Server::new().connect();
    driver.receive("INCR n\nAUTH alice secret\nINCR n\n");
    driver.refuse(0);
    assert_eq!(driver.receive(""), DriverAction::Continue);
    assert!(driver.pause());
    assert_eq!(driver.send_words(), ["-TRYAGAIN"; 3]);
    assert_eq!(driver.slots(), [0]);
}

#[test]
fn nothing_runs_under_a_new_revision_behind_a_revoked_write() {
    for between in ["", "RESET\n"] {
        let mut server = Server::new();
        let mut driver = server.log_in(true);
        driver.receive(&format!("INCR n\n{between}"));
        server.set("alice", deny("del"));
        assert_eq!(driver.receive("INCR n\n"), DriverAction::Wait);
        driver.revoke(1);
        assert!(driver.pause());
        assert_eq!(driver.send().matches("-TRYAGAIN").count(), 2);
        assert_eq!(driver.revisions(), [Some(1)]);
        driver.receive("INCR n\n");
        assert_eq!(driver.revisions()[1], Some(if between.is_empty() { 2 } else { 0 }));
    }
}

#[test]
fn a_read_under_a_revoked_revision_gets_no_value() {
    let mut server = Server::new();
    let mut driver = server.log_in(true);
    driver.receive("STRLEN a\nINCR n\nSTRLEN a\n");
    server.set("alice", deny("strlen"));
    driver.connection.follow_users(Instant::now());
    (1..=3).for_each(|slot| driver.answer(slot, 7));
    assert!(driver.pause());
    // The write was executed, so the read before it must not invite a retry.
    assert_eq!(driver.send_words(), ["-UNKNOWN", ":7", "-TRYAGAIN"]);
}

#[test]
fn a_command_that_waited_for_its_turn_is_refused_after_a_revocation() {
    let mut server = Server::new();
    let mut driver = server.log_in(true);
    driver.receive("INCR n\nLOG 1\n");
    server.set("alice", deny("log"));
    driver.answer(1, 7);
    assert_eq!(driver.receive(""), DriverAction::Continue);
    assert!(driver.pause());
    assert_eq!(driver.send_words(), [":7", "-TRYAGAIN"]);
}

#[test]
fn a_revoked_exec_keeps_its_watches() {
    let mut server = Server::new();
    let mut driver = server.log_in(true);
    driver.watch(1);
    driver.receive("MULTI\nINCR a\nEXEC\n");
    server.set("alice", deny("del"));
    driver.connection.follow_users(Instant::now());
    driver.revoke(4);
    assert!(driver.pause());
    driver.receive("MULTI\nINCR a\nEXEC\n");
    assert_eq!(driver.watched_at(), [7]);
}

#[test]
fn only_deletion_closes_a_connection_even_if_the_name_is_used_again() {
    let mut server = Server::new();
    let mut driver = server.log_in(true);
    driver.receive("STRLEN a\n");
    server.set("alice", Rule::ResetPasswords);
    server.set("alice", Rule::Off);
    driver.connection.follow_users(Instant::now());
    driver.answer(1, 7);
    assert_eq!(driver.send(), ":7\n");
    server.delete_alice();
    server.create_alice();
    assert_eq!(driver.receive("PING\n"), DriverAction::Close);
}

#[test]
fn a_user_deleted_while_its_verdict_waited_is_not_let_in() {
    let mut server = Server::new();
    let mut driver = server.connect();
    driver.receive("AUTH alice secret\n");
    let verdict = server.accept_alice(true);
    server.delete_alice();
    driver.connection.follow_users(Instant::now());
    driver.connection.complete_authentication(verdict, driver.now);
    assert_eq!(driver.receive("PING\n"), DriverAction::Close);
}

#[test]
fn a_login_without_a_leader_writes_only_behind_a_read_and_ends_with_its_password() {
    for rule in [Rule::ResetPasswords, Rule::Off] {
        let mut server = Server::new();
        let [mut confirmed, mut unconfirmed] = [(); 2].map(|()| server.log_in(false));
        confirmed.receive("INCR n\nINCR n\n");
        assert_eq!(confirmed.revisions(), [None, Some(1), Some(1)]);
        (1..=3).for_each(|slot| confirmed.answer(slot, 7));
        assert_eq!(confirmed.send(), ":7\n:7\n");
        server.set("alice", rule);
        assert_eq!((confirmed.receive(""), unconfirmed.receive("")), (READ, DriverAction::Close));
    }
}

#[test]
fn being_local_matters_only_to_a_client_without_a_password_in_an_open_cluster() {
    let mut server = Server::new();
    let mut anonymous = server.connect();
    let mut alice = server.log_in(true);
    assert!(!anonymous.connection.is_identified() && alice.connection.is_identified());
    alice.receive("RESET\n");
    assert!(!alice.connection.is_identified());

    assert_matches!(anonymous.receive("RAFT SNAPSHOT\n"), DriverAction::Execute(_));
    server.set("default", Rule::AddPassword(hash()));
    anonymous.connection.follow_users(Instant::now());
    assert!(anonymous.connection.authorized_revision().is_err(), "it was parsed too early");
}

#[test]
fn a_connection_is_closed_after_a_few_failures() {
    let mut driver = Server::with_authentication().connect();
    let mut action = driver.receive(&"AUTH guess\n".repeat(100));
    while matches!(action, DriverAction::Authenticate(_)) {
        let verdict = LoginVerdict::Wrong { is_known_user: true };
        driver.connection.complete_authentication(verdict, driver.now);
        action = driver.receive("");
    }
    assert_eq!(driver.send_words(), ["-WRONGPASS"; CONNECTION_FAILURES_MAX as usize]);
    assert_eq!(driver.receive(""), DriverAction::ShutDownOutput);
}

#[test]
fn junk_before_authentication_takes_little_memory_and_has_an_end() {
    let mut driver = Server::with_authentication().connect();
    let read_bytes = driver.connection.read_bytes_max().expect("reads are limited");
    assert_eq!(driver.receive(&"x\n".repeat(read_bytes / 2)), DriverAction::Wait);
    assert!(read_bytes + driver.connection.unsent_bytes() < 4 * UNAUTHENTICATED_REPLY_BYTES_MAX);
    let mut replies = 0;
    for _ in 0..UNAUTHENTICATED_REQUESTS_MAX {
        replies += driver.send().lines().count();
        driver.receive("x\nx\n");
    }
    assert_eq!(replies, UNAUTHENTICATED_REQUESTS_MAX as usize);
}

#[test]
fn a_connection_has_a_deadline_whenever_it_has_no_user() {
    let server = Server::with_authentication();
    let overdue = |after| server.auth.unauthenticated.overdue(Instant::now() + after).len();
    let mut driver = server.log_in(true);
    assert_eq!(overdue(TIMEOUT), 0);
    driver.receive("RESET\n");
    assert_eq!((overdue(Duration::ZERO), overdue(TIMEOUT)), (0, 1));
    assert!(!driver.connection.time_out_authentication(Instant::now() + TIMEOUT));
    assert!(driver.connection.time_out_authentication(Instant::now() + TIMEOUT * 2), "never read");
    assert_eq!(driver.send_words(), ["+RESET", "-NOAUTH"]);
    drop(driver);
    assert_eq!(server.auth.unauthenticated.count(), 0);
}

#[test]
fn reset_does_not_save_the_write_of_a_login_with_a_removed_password() {
    let mut server = Server::with_authentication();
    let mut driver = server.log_in(false);
    driver.receive("INCR n\nRESET\n");
    server.set("alice", Rule::ResetPasswords);
    assert_eq!(driver.receive(""), DriverAction::Close);
}
