//! All users, by name.

use std::sync::Arc;

use imbl::OrdMap;
use imbl::ordmap::DiffItem;

use super::revocation::keeps_rights;
use super::{History, PeerSecret, Rule, User, UserChange, UsersError};
use crate::config::limits::{
    USER_CHANGE_RULES_MAX, USER_NAME_BYTES_MAX, USERS_BYTES_MAX, USERS_MAX,
};
use crate::kv::bytes::Bytes;
use crate::kv::digest::{Digest, Kind, Sum};
use crate::kv::validate::{Validation, ensure};

/// The name of the user that always exists, and that a connection has before it authenticates.
pub const DEFAULT_USER: &[u8] = b"default";

/// The users. At first there is only `default`, as `on nopass ~* &* +@all`.
///
/// A clone shares its memory, and comparing it with the unchanged original takes constant time.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Users(Arc<UserTable>);

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct UserTable {
    /// The sum of the users' hashes. It comes first so that unequal tables compare quickly.
    sum: Sum,
    /// The total size of the names and the encoded users.
    bytes: usize,
    was_ever_protected: bool,
    history: History,
    peer_secret: Option<PeerSecret>,
    by_name: OrdMap<Bytes, Arc<User>>,
    by_revision: OrdMap<u64, Arc<User>>,
}

impl Default for Users {
    fn default() -> Users {
        let user = User::with_rules(all_rights(Rule::NoPassword)).expect("the rules are valid");
        let mut table = UserTable::default();
        table.insert(DEFAULT_USER.into(), user);
        Users(Arc::new(table))
    }
}

fn all_rights(password: Rule) -> [Rule; 6] {
    [Rule::Reset, Rule::On, password, Rule::AllKeys, Rule::AllChannels, Rule::AllCommands]
}

impl Users {
    /// The user with this name.
    pub fn get(&self, name: &[u8]) -> Option<&Arc<User>> {
        self.0.by_name.get(name)
    }

    /// The user `default`.
    pub fn default_user(&self) -> &Arc<User> {
        self.get(DEFAULT_USER).expect("the default user cannot be deleted")
    }

    /// Every user, in the order of their names.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = (&Bytes, &Arc<User>)> {
        self.0.by_name.iter()
    }

    /// The users that differ in `earlier`, with `None` for a deleted one. If this table was made
    /// from that one, the time depends only on the number of changes.
    pub(crate) fn changes_since<'a>(
        &'a self,
        earlier: &'a Users,
    ) -> impl Iterator<Item = (&'a Bytes, Option<&'a Arc<User>>)> {
        earlier.0.by_name.diff(&self.0.by_name).map(|change| match change {
            DiffItem::Add(name, user) | DiffItem::Update { new: (name, user), .. } => {
                (name, Some(user))
            }
            DiffItem::Remove(name, _) => (name, None),
        })
    }

    /// Whether authentication is on: `default` is off or needs a password.
    pub fn requires_authentication(&self) -> bool {
        !self.default_user().is_open()
    }

    /// Whether authentication is on or has been. If so, [`UserChange::FirstPassword`] does nothing.
    pub fn was_ever_protected(&self) -> bool {
        self.0.was_ever_protected
    }

    pub(crate) fn peer_secret(&self) -> Option<&PeerSecret> {
        self.0.peer_secret.as_ref()
    }

    /// Whether more than the peer secret differs.
    pub(crate) fn differ_for_clients(&self, other: &Users) -> bool {
        UserTable { peer_secret: other.0.peer_secret, ..UserTable::clone(&self.0) } != *other.0
    }

    pub(in crate::kv) fn set_peer_secret(&mut self, secret: PeerSecret) {
        Arc::make_mut(&mut self.0).peer_secret = Some(secret);
    }

    /// Whether a request that was authorized under this revision is still authorized.
    pub fn has_revision(&self, revision: u64) -> bool {
        self.0.by_revision.contains_key(&revision)
    }

    /// The user who has sent a write that is [allowed](Self::allows_write) under this revision.
    pub(in crate::kv) fn author_of(&self, revision: u64) -> &User {
        self.0.by_revision.get(&revision).unwrap_or_else(|| self.default_user())
    }

    /// The name of that user.
    pub(in crate::kv) fn name_of_author(&self, revision: u64) -> &[u8] {
        let id = self.author_of(revision).id;
        self.iter().find(|(_, user)| user.id == id).map_or(DEFAULT_USER, |(name, _)| name)
    }

    /// Whether a write in an entry with this timestamp is executed.
    ///
    /// Servers enforce their password file before the first password is stored, and below cluster
    /// version 6 a write cannot carry a revision. So the writes of clients that know the password
    /// have revision 0 like anonymous ones, and it ends only after a grace period.
    pub(in crate::kv) fn allows_write(&self, revision: u64, timestamp_ms: u64) -> bool {
        self.has_revision(revision)
            || self.only_first_password_ended(revision)
                && self.0.history.is_in_grace_period(timestamp_ms)
    }

    /// Whether only the first password has ended this revision, so that those who know the password
    /// have lost no right.
    pub(crate) fn only_first_password_ended(&self, revision: u64) -> bool {
        revision == 0 && self.0.history.first_password_index() == Some(self.default_user().revision)
    }

    /// Whether the user with this name has every right that it has in `other`, under the same
    /// revision, and needs no password if it needs none there.
    pub(crate) fn confirms(&self, other: &Users, name: &[u8]) -> bool {
        self.get(name).zip(other.get(name)).is_some_and(|(user, other)| {
            user.revision == other.revision
                && keeps_rights(other, user)
                && (user.is_open() || !other.is_open())
        })
    }

    /// Like [`apply_at`](Self::apply_at), for users outside a state machine, which have no time.
    pub fn apply(&mut self, index: u64, change: UserChange) -> Result<usize, UsersError> {
        self.apply_at(index, 0, change)
    }

    /// Applies the change in the entry at `index`, which must be above that of every earlier one.
    /// Returns the number of users that it set or deleted.
    pub fn apply_at(
        &mut self,
        index: u64,
        timestamp_ms: u64,
        change: UserChange,
    ) -> Result<usize, UsersError> {
        match change {
            UserChange::Set { name, rules } => self.set(index, name, rules)?,
            UserChange::Delete { names } => return self.delete(&names),
            UserChange::FirstPassword(_) if self.was_ever_protected() => return Ok(0),
            UserChange::FirstPassword(hash) => {
                self.set(index, DEFAULT_USER.into(), vec![Rule::AddPassword(hash)])?;
                Arc::make_mut(&mut self.0).history.record_first_password(index, timestamp_ms);
            }
            UserChange::ResetDefault(hash) if self.0.history.has_reset(&hash) => return Ok(0),
            UserChange::ResetDefault(hash) => {
                self.set(index, DEFAULT_USER.into(), all_rights(Rule::AddPassword(hash)).into())?;
                Arc::make_mut(&mut self.0).history.record_reset(&hash);
            }
            UserChange::PeerSecret(_) if self.0.peer_secret.is_some() => return Ok(0),
            UserChange::PeerSecret(secret) => {
                self.set_peer_secret(PeerSecret { secret, is_demanded: false });
            }
            UserChange::DemandPeerSecret => match self.0.peer_secret {
                Some(it) => self.set_peer_secret(PeerSecret { is_demanded: true, ..it }),
                None => return Ok(0),
            },
        }
        Ok(1)
    }

    fn set(&mut self, index: u64, name: Bytes, rules: Vec<Rule>) -> Result<(), UsersError> {
        check_name(&name)?;
        if rules.len() > USER_CHANGE_RULES_MAX {
            return Err(UsersError::ChangeTooLong);
        }
        let old = self.get(&name);
        let user = old.map_or(&User::default(), Arc::as_ref).after(rules)?;
        if old.is_none() && self.0.by_name.len() >= USERS_MAX {
            return Err(UsersError::TooManyUsers);
        }
        let user = self.revised(index, &name, user);
        // `default` is exempt, so that a full table cannot keep authentication off.
        let old_bytes = old.map_or(0, |old| size(&name, old));
        let bytes = size(&name, &user);
        let is_too_big = bytes > old_bytes && self.0.bytes - old_bytes + bytes > USERS_BYTES_MAX;
        if is_too_big && *name != *DEFAULT_USER {
            return Err(UsersError::UsersTooBig);
        }
        self.put(name, user);
        Ok(())
    }

    /// Gives the new definition of a user its id and its revision.
    fn revised(&self, index: u64, name: &[u8], mut user: User) -> User {
        let Some(old) = self.get(name) else {
            user.id = index;
            user.revision = index;
            return user;
        };
        // Connections that never authenticated lose the rights of `default`.
        let turns_authentication_on = name == DEFAULT_USER && old.is_open() && !user.is_open();
        if turns_authentication_on || !keeps_rights(old, &user) {
            user.revision = index;
        }
        user
    }

    fn put(&mut self, name: Bytes, user: User) {
        if self.get(&name).is_none_or(|old| **old != user) {
            let table = Arc::make_mut(&mut self.0);
            table.was_ever_protected |= *name == *DEFAULT_USER && !user.is_open();
            table.remove(&name);
            table.insert(name, user);
        }
    }

    fn delete(&mut self, names: &[Bytes]) -> Result<usize, UsersError> {
        if names.iter().any(|name| **name == *DEFAULT_USER) {
            return Err(UsersError::DefaultIsPermanent);
        }
        let before = self.0.by_name.len();
        for name in names {
            if self.get(name).is_some() {
                Arc::make_mut(&mut self.0).remove(name);
            }
        }
        Ok(before - self.0.by_name.len())
    }

    /// Equal on two servers if they have the same users, with the same passwords and rights.
    pub(crate) fn fingerprint(&self) -> u64 {
        self.0.sum.value()
    }

    pub(in crate::kv) fn hash(&self) -> u64 {
        let digest = Digest::of(Kind::Table).number(self.0.by_name.len() as u64);
        let mut digest = self.0.history.add_to(digest);
        if let Some(PeerSecret { secret, is_demanded }) = self.0.peer_secret {
            // State hashes are public, so they cover only a part of the secret.
            digest = digest.bytes(&secret.0[..8]).number(is_demanded.into());
        }
        digest.number(self.0.sum.value()).number(u64::from(self.0.was_ever_protected)).value()
    }

    pub(in crate::kv) fn history(&self) -> &History {
        &self.0.history
    }

    pub(in crate::kv) fn recompute_sums(&mut self) {
        let sum = self.iter().map(|(name, user)| hash(name, user)).collect();
        Arc::make_mut(&mut self.0).sum = sum;
    }

    /// An empty table, for the users of a snapshot. Call `check_loaded` before any other use.
    pub(in crate::kv) fn start_loading(was_ever_protected: bool) -> Users {
        Users(Arc::new(UserTable { was_ever_protected, ..UserTable::default() }))
    }

    /// Validates and adds the next user of a snapshot.
    pub(in crate::kv) fn load(&mut self, name: &[u8], user: User, last_index: u64) -> Validation {
        let last = self.0.by_name.get_max();
        ensure(last.is_none_or(|(last, _)| **last < *name), "users are not in order")?;
        ensure(self.0.by_name.len() < USERS_MAX, "there are too many users")?;
        ensure(check_name(name).and(user.check_limits()).is_ok(), "a user exceeds a limit")?;
        ensure((user.id == 0) == (name == DEFAULT_USER), "a user's id is out of range")?;
        let is_possible = (user.id..=last_index).contains(&user.revision);
        ensure(is_possible, "a user's revision is out of range")?;
        ensure(!self.has_revision(user.revision), "two users have the same revision")?;
        Arc::make_mut(&mut self.0).insert(name.into(), user);
        Ok(())
    }

    pub(in crate::kv) fn load_history(&mut self, history: History) -> Validation {
        Arc::make_mut(&mut self.0).history = history;
        self.0.history.validate()
    }

    pub(in crate::kv) fn check_loaded(&self) -> Validation {
        ensure(self.get(DEFAULT_USER).is_some(), "the default user is missing")?;
        let is_consistent = self.was_ever_protected() || !self.requires_authentication();
        ensure(is_consistent, "authentication is on, but recorded as never on")
    }
}

impl UserTable {
    fn insert(&mut self, name: Bytes, user: User) {
        self.sum.add(hash(&name, &user));
        self.bytes += size(&name, &user);
        let user = Arc::new(user);
        let other = self.by_revision.insert(user.revision, Arc::clone(&user));
        assert!(other.is_none(), "a revision belongs to one user");
        self.by_name.insert(name, user);
    }

    fn remove(&mut self, name: &[u8]) {
        if let Some(user) = self.by_name.remove(name) {
            self.sum.subtract(hash(name, &user));
            self.bytes -= size(name, &user);
            self.by_revision.remove(&user.revision);
        }
    }
}

fn check_name(name: &[u8]) -> Result<(), UsersError> {
    if name.len() > USER_NAME_BYTES_MAX {
        Err(UsersError::NameTooLong)
    } else if name.iter().any(|byte| matches!(byte, 0 | b'\t'..=b'\r' | b' ')) {
        Err(UsersError::InvalidName)
    } else {
        Ok(())
    }
}

fn hash(name: &[u8], user: &User) -> u64 {
    Digest::of(Kind::User).bytes(name).bytes(&user.encode()).value()
}

fn size(name: &[u8], user: &User) -> usize {
    name.len() + user.encode().len()
}
