//! Users in the state machine: entries, revisions, snapshots and restarts.

mod limits;
mod rules;

use super::snapshot::{items, restore, round_trip};
use super::*;
use crate::config::limits::{FIRST_PASSWORD_GRACE_MS, RESETS_REMEMBERED};
use crate::kv::cluster::{ClusterVersion, Control};
use crate::kv::request::{Annotations, StoreLimit};
use crate::kv::snapshot::record::{ByteSlice, Record};
use crate::kv::snapshot::{RestoreError, UserCount};
use crate::kv::users::{
    Commands, KeyPattern, PasswordHash, Rule, User, UserChange, Users, UsersError,
};

fn password(text: &str) -> PasswordHash {
    let mut hash = [0; 32];
    hash[..text.len()].copy_from_slice(text.as_bytes());
    PasswordHash::new(1000, [7; 16], hash)
}

/// Rules in the syntax of ACL SETUSER.
fn rules(text: &str) -> Vec<Rule> {
    let commands = |name: &str| match name.strip_prefix('@') {
        Some(category) => Commands::Category(category.to_owned()),
        None => Commands::Named(name.to_owned()),
    };
    let keys =
        |pattern: &str, read, write| Rule::Keys(KeyPattern::new(pattern.into(), read, write));
    let rule = |word: &str| match (word, word.split_at(1)) {
        ("on", _) => Rule::On,
        ("off", _) => Rule::Off,
        ("nopass", _) => Rule::NoPassword,
        ("resetpass", _) => Rule::ResetPasswords,
        ("allkeys", _) => Rule::AllKeys,
        ("resetkeys", _) => Rule::ResetKeys,
        ("resetchannels", _) => Rule::ResetChannels,
        ("reset", _) => Rule::Reset,
        (_, (">", text)) => Rule::AddPassword(password(text)),
        (_, ("<", text)) => Rule::RemovePassword(vec![password(text)]),
        (_, ("~", pattern)) => keys(pattern, true, true),
        (_, ("%", rest)) => keys(&rest[2..], rest.starts_with('R'), rest.starts_with('W')),
        (_, ("&", pattern)) => Rule::Channels(pattern.into()),
        (_, ("+", name)) => Rule::Allow(commands(name)),
        (_, ("-", name)) => Rule::Deny(commands(name)),
        _ => panic!("{word} is not a rule"),
    };
    text.split_whitespace().map(rule).collect()
}

fn set_user(name: &str, text: &str) -> UserChange {
    UserChange::Set { name: name.into(), rules: rules(text) }
}

fn delete_users(names: &[&str]) -> UserChange {
    UserChange::Delete { names: names.iter().map(|name| bytes(name)).collect() }
}

fn tagged(mut command: ByteView, sequence: u64) -> ByteView {
    encoding::tag(&mut command, RequestId { server: 1, incarnation: 1, sequence }, 1);
    command
}

impl Server {
    fn apply_new(&mut self, command: ByteView) -> Reply {
        self.apply_new_at(0, command)
    }

    fn apply_new_at(&mut self, time_ms: u64, command: ByteView) -> Reply {
        let index = self.machine.applied_index() + 1;
        let applied = self.apply(index, time_ms, &tagged(command, index));
        applied.reply.expect("each request is new")
    }

    fn change_as(&mut self, revision: u64, change: &UserChange) -> Reply {
        self.apply_new(encoding::encode_user_change(change, revision))
    }

    /// As `default`, with its current revision.
    fn change(&mut self, change: UserChange) -> Reply {
        self.change_as(self.revision("default"), &change)
    }

    fn write_as(&mut self, revision: u64, write: impl Into<Proposal>) -> Reply {
        self.apply_new(encoding::encode(&write.into(), revision))
    }

    fn user(&self, name: &str) -> &User {
        self.machine.users().get(name.as_bytes()).expect("the user exists")
    }

    fn revision(&self, name: &str) -> u64 {
        self.user(name).revision()
    }
}

#[test]
fn no_kind_of_request_is_executed_under_a_revoked_revision() {
    for version in versions_since(ClusterVersion::V6) {
        let mut server = Server::raised_to(version);
        server.change(set_user("ana", "on nopass ~* +@all"));
        let old = server.revision("ana");
        assert_eq!(server.write_as(old, set("k", "1")), Reply::Ok);
        server.change(set_user("ana", "-set"));

        let operations = vec![Statement::from(delete("k"))];
        let once = Proposal::once(bytes("client"), 1, increment("k"));
        let transaction = Proposal::transaction(Vec::new(), operations);
        for write in [set("k", "2").into(), once.clone(), transaction] {
            assert_eq!(server.write_as(old, write), UsersError::Revoked.into());
        }
        assert_eq!(server.change_as(old, &set_user("ana", "+set")), UsersError::Revoked.into());
        assert_eq!(server.query(get("k")), value("1"));
        let new = server.revision("ana");
        assert_eq!(server.write_as(new, once), Reply::Integer(2), "its sequence number is unused");
    }
}

#[test]
fn a_write_with_annotations_is_not_executed_under_a_revoked_revision() {
    let limit = Some(StoreLimit { bytes_max: 1 << 30, reserve_bytes: 1 << 20 });
    for annotations in [
        Annotations { hold: Some(1), ..Annotations::default() },
        Annotations { confirmed: vec![1], ..Annotations::default() },
        Annotations { limit, ..Annotations::default() },
    ] {
        let mut server = Server::at(ClusterVersion::V1);
        server.machine.apply_next_control(0, &Control::RaiseVersion(ClusterVersion::LATEST));
        server.change(set_user("ana", "on nopass ~* +@all"));
        let old = server.revision("ana");
        let write = |text| encoding::encode_annotated(&set("k", text).into(), old, &annotations);
        assert_eq!(server.apply_new(write("1")), Reply::Ok);
        server.change(set_user("ana", "-set"));
        assert_eq!(server.apply_new(write("2")), UsersError::Revoked.into(), "{annotations:?}");
        assert_eq!(server.query(get("k")), value("1"));
    }
}

#[test]
fn a_recreated_user_does_not_inherit_the_requests_of_the_deleted_one() {
    for version in versions_since(ClusterVersion::V6) {
        let mut server = Server::raised_to(version);
        server.change(set_user("ana", "on ~* +@all"));
        let id = server.user("ana").id();
        let revision = server.revision("ana");
        assert_eq!(server.change(delete_users(&["ana", "nobody", "ana"])), Reply::Integer(1));
        server.change(set_user("ana", "on ~* +@all"));
        assert_ne!(server.user("ana").id(), id);
        assert_eq!(server.write_as(revision, set("k", "1")), UsersError::Revoked.into());
    }
}

#[test]
fn turning_authentication_on_revokes_the_requests_of_anonymous_clients() {
    for version in versions_since(ClusterVersion::V6) {
        for rule in [">secret", "off", "resetpass"] {
            let mut server = Server::raised_to(version);
            server.change(set_user("default", rule));
            assert!(server.machine.users().requires_authentication());
            assert_eq!(server.write(set("k", "1")), UsersError::Revoked.into(), "{rule}");
        }
    }
}

#[test]
fn the_first_password_is_set_once_and_a_reset_always() {
    for version in versions_since(ClusterVersion::V6) {
        let mut server = Server::raised_to(version);
        assert_eq!(server.change(UserChange::FirstPassword(password("one"))), Reply::Ok);
        assert_eq!(server.change(UserChange::FirstPassword(password("two"))), Reply::Nothing);
        assert_eq!(server.user("default").passwords(), [password("one")]);

        server.change(set_user("default", "nopass -@all"));
        server.machine = round_trip(&server.machine);
        let again = UserChange::FirstPassword(password("one"));
        assert_eq!(server.change_as(0, &again), Reply::Nothing, "it was removed on purpose");

        let reset = UserChange::ResetDefault(password("new"));
        assert_eq!(server.change_as(0, &reset), Reply::Ok, "it needs no current revision");
        let user = server.user("default");
        assert_eq!(user.passwords(), [password("new")]);
        assert!(user.is_enabled() && user.has_all_keys() && user.starts_with_all_commands());
    }
}

#[test]
fn the_first_password_ends_revision_0_after_a_grace_period_or_at_a_revocation() {
    const START_MS: u64 = 50_000;
    let write = || encoding::encode(&set("k", "1").into(), 0);
    let first = || encoding::encode_user_change(&UserChange::FirstPassword(password("one")), 0);
    for version in versions_since(ClusterVersion::V6) {
        for is_restricted in [false, true] {
            let mut server = Server::raised_to(version);
            let recovered = server.machine.users_after([(2, START_MS, &tagged(first(), 2)[..])]);
            server.apply_new_at(START_MS, first());
            assert_eq!(*server.machine.users(), recovered);
            server.machine = round_trip(&server.machine);
            let mut end_ms = START_MS + FIRST_PASSWORD_GRACE_MS;
            assert_eq!(server.apply_new_at(end_ms - 1, write()), Reply::Ok);
            assert_eq!(server.change_as(0, &set_user("ana", "on")), UsersError::Revoked.into());
            if is_restricted {
                server.change(set_user("default", "-set"));
                end_ms -= 1;
            }
            assert_eq!(server.apply_new_at(end_ms, write()), UsersError::Revoked.into());
        }
    }
}

#[test]
fn a_reset_that_is_submitted_again_does_not_bring_its_password_back() {
    let reset = |salt| UserChange::ResetDefault(PasswordHash::new(1, [salt as u8; 16], [0; 32]));
    for version in versions_since(ClusterVersion::V6) {
        let mut server = Server::raised_to(version);
        for salt in 0..=RESETS_REMEMBERED {
            assert_eq!(server.change(reset(salt)), Reply::Ok);
        }
        server.change(set_user("default", "resetpass >final"));
        server.machine = round_trip(&server.machine);
        assert_eq!(server.change(reset(1)), Reply::Nothing);
        assert_eq!(server.user("default").passwords(), [password("final")]);
        assert_eq!(server.change(reset(0)), Reply::Ok, "only the last ones are kept");
    }
}

#[test]
fn a_change_below_version_6_is_not_executed() {
    let mut server = Server::at(ClusterVersion::V1);
    assert_eq!(server.change(set_user("ana", "on")), UsersError::NeedsVersion.into());
    assert_eq!(*server.machine.users(), Users::default());
}

/// A resent grant must not undo the revocation that followed it.
#[test]
fn duplicates_are_ignored_by_the_state_machine_and_by_a_restart() {
    let change =
        |text, sequence| tagged(encoding::encode_user_change(&set_user("a", text), 0), sequence);
    let mut next_incarnation = encoding::encode(&set("k", "1").into(), 0);
    encoding::tag(&mut next_incarnation, RequestId { server: 1, incarnation: 2, sequence: 1 }, 1);
    let log = [
        encoding::encode_control(&Control::RaiseVersion(ClusterVersion::V6)),
        change("+get", 1),
        change("-get", 2),
        change("+get", 1),
        next_incarnation,
        change("+set", 3),
    ];
    let mut states = vec![StateMachine::default()];
    for (index, command) in (1..).zip(&log) {
        let mut machine = states.last().expect("the initial state").clone();
        machine.apply_body(index, 0, encoding::decode_committed(index, command), &mut Vec::new());
        states.push(machine);
    }
    let users = states[log.len()].users();
    assert_eq!(users, states[3].users());
    assert_eq!(users.iter().len(), 2);
    for snapshot in &states {
        assert_eq!(snapshot.users_after((1..).zip(&log).map(|(at, it)| (at, 0, &it[..]))), *users);
    }
}

fn with_users() -> Server {
    let mut server = Server::raised_to(ClusterVersion::V6);
    server.change(set_user("ana", "on >one >two ~a:* %R~b:* &news +@read -keys +config|get"));
    server.change(set_user("default", ">secret"));
    server.change(set_user("ana", "-get"));
    server
}

#[test]
fn users_are_in_the_state_hash_the_snapshot_and_a_restored_cluster() {
    let [mut one, mut other] = [with_users(), with_users()];
    one.change(set_user("ana", ">three"));
    other.change(set_user("ana", ">four"));
    assert_ne!(one.machine.state_hash(), other.machine.state_hash());
    assert_eq!(round_trip(&one.machine), one.machine);

    let users = one.machine.users().clone();
    one.machine.reset_for_new_cluster(
        one.machine.applied_index() + crate::config::limits::RESTORE_INDEX_GAP,
    );
    one.machine = round_trip(&one.machine);
    assert_eq!(
        (one.machine.users(), one.machine.cluster().version()),
        (&users, ClusterVersion::V6)
    );
    assert_eq!(one.write_as(one.revision("ana"), set("a:1", "1")), Reply::Ok);
}

#[test]
fn users_are_counted_across_the_items_of_a_snapshot() {
    for version in versions_since(ClusterVersion::V6) {
        let count = |server: &Server| {
            let mut count = UserCount::default();
            items(&server.machine).iter().all(|item| count.item(item));
            count.finish()
        };
        let mut server = Server::raised_to(version);
        assert_eq!(count(&server), None);
        for number in 0..100 {
            server.change(set_user(&format!("user{number}"), &format!("~{}", "k".repeat(1000))));
        }
        assert!(items(&server.machine).len() > 2);
        assert_eq!(count(&server), Some(101));
    }
}

#[test]
fn a_snapshot_with_impossible_users_is_rejected() {
    let item = items(&with_users().machine).concat();
    let mut records = Vec::<Record<'_>>::new();
    let mut rest = &item[..];
    while let Ok((record, after)) = postcard::take_from_bytes(rest) {
        records.push(record);
        rest = after;
    }
    let error_after = |edit: &dyn Fn(&mut Vec<Record<'_>>)| {
        let mut records = records.clone();
        edit(&mut records);
        let encode = |record| postcard::to_vec(record).expect("writing to memory cannot fail");
        match restore(&records.iter().map(encode).collect::<Vec<_>>()) {
            Err(RestoreError::Damaged { what, .. }) => what,
            other => panic!("{other:?}"),
        }
    };
    // The records at 4, 5 and 6 are `Users`, ana and default.
    assert_eq!(error_after(&|it| it.swap(5, 6)), "users are not in order");
    assert_eq!(error_after(&|it| drop(it.remove(6))), "the default user is missing");
    assert_eq!(error_after(&|it| drop(it.remove(4))), "a record is out of order");
    let missing = error_after(&|it| drop(it.drain(4..7)));
    assert_eq!(missing, "the users do not match the cluster version");
    let twin = error_after(&|records| {
        let Record::User { user, .. } = records[5].clone() else { panic!("{:?}", records[5]) };
        records.insert(6, Record::User { name: ByteSlice(b"bob"), user });
    });
    assert_eq!(twin, "two users have the same revision");
    let early = |records: &mut Vec<Record<'_>>| {
        records[1] = Record::Header { applied_index: 2, clock_ms: 0, horizon: 0 };
    };
    assert_eq!(error_after(&early), "a user's revision is out of range");
}

#[test]
fn a_described_change_is_one_line_without_hashes() {
    let describe = |change, revision| {
        encoding::describe(&tagged(encoding::encode_user_change(&change, revision), 1))
    };
    let text = "ACL SETUSER \"a\\nb\" on >(hidden) <(hidden) %R~k* -@admin (user revision 9)";
    assert_eq!(describe(set_user("a\nb", "on >x <y %R~k* -@admin"), 9).as_deref(), Ok(text));
    let first = describe(UserChange::FirstPassword(password("x")), 0);
    assert_eq!(first.as_deref(), Ok("(first password of user default)"));
    assert_eq!(format!("{:?}", password("x")), "PasswordHash { .. }");
}

#[test]
fn a_truncated_or_extended_change_fails_the_check() {
    let change = set_user("ana", "on >x ~k +get");
    let command = tagged(encoding::encode_user_change(&change, 300), 1);
    assert!(encoding::check(&command).is_ok() && encoding::decode_untagged(&command).is_none());
    assert!((0..command.len()).all(|length| encoding::check(&command.slice(..length)).is_err()));
    assert!(encoding::check(&[&command[..], &[0]].concat().into()).is_err());
}
