//! The users in force at this server, with their rights evaluated.
//!
//! They are the state machine's, with two exceptions:
//!
//! - A restarted server applies the end of its log again. Until it has, the users as of the
//!   end of that log are in force, so that a removed password does not come back. They are
//!   *provisional* if they differ from the snapshot's, because the last entries may never commit.
//! - The password from `[auth] password_file` is in force before the cluster has stored one.
//!
//! A server that other hosts can reach does not start without a password. If `default` loses its
//! password later, such a server admits nobody as that user.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use imbl::OrdMap;

use crate::kv::bytes::Bytes;
use crate::kv::users::{DEFAULT_USER, PasswordHash, UserChange, Users};
use crate::locks::{Mutex, RwLock};
use crate::protocol::acl::Rights;
use crate::server::RecoveredUsers;

/// Where the applier publishes the users, and connections find them.
pub struct Directory {
    /// The generation of `current`. A connection locks `current` only if this number has changed.
    generation: AtomicU64,
    current: RwLock<Arc<Accounts>>,
    /// Only the holder of the apply batch locks this.
    published: Mutex<Published>,
    /// What `default` needs for as long as the replicated users have never had a password.
    first_password: Option<PasswordHash>,
    exposed_port: OnceLock<String>,
}

struct Published {
    /// The users that `current` was made from.
    users: Users,
    /// Present until the state machine's users are at least as new.
    recovered: Option<RecoveredUsers>,
}

/// The users at one moment.
pub struct Accounts {
    /// Counts the changes, from 1.
    pub generation: u64,
    pub users: Users,
    /// The password of `default` is this server's own, and not yet replicated.
    pub awaits_first_password: bool,
    /// They come from the recovered log, and may hold a grant that never commits.
    pub is_provisional: bool,
    /// `default` has no password, and this server has a port that needs one.
    pub is_default_locked: bool,
    rights: OrdMap<Bytes, Arc<Rights>>,
}

impl Directory {
    /// Starts with the users as of the end of the recovered log.
    pub fn new(recovered: RecoveredUsers, first_password: Option<PasswordHash>) -> Directory {
        let users = recovered.users.clone();
        let mut accounts = Accounts::new(users.clone(), first_password, None);
        accounts.is_provisional = recovered.is_provisional;
        Directory {
            generation: AtomicU64::new(accounts.generation),
            current: RwLock::new(Arc::new(accounts)),
            published: Mutex::new(Published { users, recovered: Some(recovered) }),
            first_password,
            exposed_port: OnceLock::new(),
        }
    }

    /// Names a port that only a password closes to other hosts. Call it before any user changes.
    pub fn set_exposed_port(&self, port: String) {
        self.exposed_port.set(port).expect("it is set only at the start");
    }

    pub fn exposed_port(&self) -> Option<&str> {
        self.exposed_port.get().map(String::as_str)
    }

    /// The generation of [`current`](Self::current).
    pub fn generation(&self) -> u64 {
        self.generation.load(Ordering::Acquire)
    }

    pub fn current(&self) -> Arc<Accounts> {
        Arc::clone(&self.current.read())
    }

    pub fn requires_authentication(&self) -> bool {
        self.current.read().users.requires_authentication()
    }

    /// Takes the state machine's users. `is_superseded` tells whether they replace the recovered
    /// ones. Returns the users in force, if they have changed.
    pub fn publish(
        &self,
        users: Users,
        is_superseded: impl FnOnce(&RecoveredUsers) -> bool,
    ) -> Option<Arc<Accounts>> {
        let recovered = self.published.lock().recovered.clone();
        if recovered.is_some_and(|recovered| !is_superseded(&recovered)) {
            return None;
        }
        let published = Published { users: users.clone(), recovered: None };
        let old = std::mem::replace(&mut *self.published.lock(), published);
        if old.users == users && !old.recovered.is_some_and(|recovered| recovered.is_provisional) {
            return None;
        }
        let mut accounts = Accounts::new(users, self.first_password, Some(&self.current()));
        accounts.is_default_locked =
            self.exposed_port().is_some() && !accounts.users.requires_authentication();
        let accounts = Arc::new(accounts);
        *self.current.write() = Arc::clone(&accounts);
        self.generation.store(accounts.generation, Ordering::Release);
        Some(accounts)
    }
}

impl Accounts {
    /// Reuses the rights of the users that have not changed since `previous`.
    fn new(mut users: Users, first: Option<PasswordHash>, previous: Option<&Accounts>) -> Accounts {
        let first = first.filter(|_| !users.was_ever_protected());
        if let Some(hash) = first
            && users.apply(0, UserChange::FirstPassword(hash)).is_err()
        {
            // The password does not fit beside the rules of `default`.
            users = Users::default();
            users.apply(0, UserChange::FirstPassword(hash)).expect("a new `default` has space");
        }
        let mut rights = previous.map(|it| it.rights.clone()).unwrap_or_default();
        let changes = match previous {
            Some(previous) => Vec::from_iter(users.changes_since(&previous.users)),
            None => Vec::from_iter(users.iter().map(|(name, user)| (name, Some(user)))),
        };
        for (name, user) in changes {
            match user {
                Some(user) => rights.insert(name.clone(), Arc::new(Rights::of(name, user))),
                None => rights.remove(name),
            };
        }
        Accounts {
            generation: previous.map_or(1, |previous| previous.generation + 1),
            rights,
            awaits_first_password: first.is_some(),
            is_provisional: false,
            is_default_locked: false,
            users,
        }
    }

    pub fn rights(&self, name: &[u8]) -> Option<&Arc<Rights>> {
        self.rights.get(name).filter(|_| !(self.is_default_locked && name == DEFAULT_USER))
    }

    /// The rights of the user with this id, unless that user has another revision by now.
    pub fn rights_at(&self, (id, revision): (u64, u64)) -> Option<&Arc<Rights>> {
        self.rights.values().find(|it| it.id() == id && it.revision() == revision)
    }

    /// Whether `default` is the only user and is open, as in a cluster that does not use users.
    /// There is then no password to guess and no name to hide.
    pub fn has_no_secrets(&self) -> bool {
        self.rights.len() == 1 && self.anonymous_rights().is_some()
    }

    /// The rights of a connection that has not authenticated: none if authentication is on.
    pub fn anonymous_rights(&self) -> Option<&Arc<Rights>> {
        self.rights(DEFAULT_USER).filter(|_| !self.users.requires_authentication())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kv::users::Rule;
    use crate::node::services::auth::passwords::unmatchable;
    use crate::raft::types::{EntryId, Index, Term};

    fn recovered(users: Users) -> RecoveredUsers {
        RecoveredUsers { users, last: EntryId::new(Term(1), Index(10)), is_provisional: true }
    }

    fn default_with(rules: &[Rule]) -> Users {
        let mut users = Users::default();
        for (index, rule) in (1..).zip(rules) {
            let change = UserChange::Set { name: DEFAULT_USER.into(), rules: vec![rule.clone()] };
            users.apply(index, change).expect("a valid rule");
        }
        users
    }

    #[test]
    fn the_recovered_users_are_in_force_until_they_are_superseded() {
        let directory = Directory::new(recovered(default_with(&[Rule::Off])), None);
        assert!(directory.publish(Users::default(), |_| false).is_none());
        assert!(directory.requires_authentication());
        assert!(directory.publish(Users::default(), |_| true).is_some());
        assert!(!directory.requires_authentication());
    }

    #[test]
    fn the_rights_follow_every_change_among_many_users() {
        let mut users = Users::default();
        let mut random = fastrand::Rng::with_seed(1);
        let mut accounts = Accounts::new(users.clone(), None, None);
        let name = |number: u32| Bytes::from(format!("user{number}"));
        for index in 1..3_000 {
            let name = name(random.u32(..400));
            let change = match random.u8(..4) {
                0 => UserChange::Delete { names: vec![name] },
                1 => UserChange::Set { name, rules: vec![Rule::Reset] },
                _ => UserChange::Set { name, rules: vec![Rule::AllKeys, Rule::AllCommands] },
            };
            users.apply(index, change).expect("a valid change");
            if random.bool() {
                accounts = Accounts::new(users.clone(), None, Some(&accounts));
            }
        }
        let accounts = Accounts::new(users.clone(), None, Some(&accounts));
        for name in (0..400).map(name) {
            let expected = users.get(&name).map(|user| Rights::of(&name, user).may_back_up());
            assert_eq!(accounts.rights(&name).map(|it| it.may_back_up()), expected, "{name:?}");
        }
    }

    #[test]
    fn the_first_password_is_in_force_until_the_cluster_has_had_one() {
        let directory = Directory::new(recovered(Users::default()), Some(unmatchable()));
        assert!(directory.requires_authentication());
        directory.publish(default_with(&[Rule::ResetKeys]), |_| true);
        assert!(directory.requires_authentication() && directory.current().awaits_first_password);
        directory.publish(default_with(&[Rule::Off, Rule::On]), |_| true);
        assert!(!directory.requires_authentication());
    }
}
