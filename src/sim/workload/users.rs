//! The requests of users, and of an administrator who keeps changing their rights.
//!
//! A user logs in on a connection, and reads and writes a few keys. ACL commands block a thread,
//! so the changes go straight to the gateway, authorized against the users that its server has
//! applied. A write embeds a [`Claim`], so that the checker can tell from the log who sent it
//! without trusting the revision.

use std::collections::BTreeSet;

use crate::kv::StateMachine;
use crate::kv::bytes::Bytes;
use crate::kv::cluster::since;
use crate::kv::database::{Database, DatabaseSet};
use crate::kv::users::{Commands, KeyPattern, PasswordHash, Rule, User, UserChange};
use crate::server::gateway::request::Request;
use crate::sim::base::{Feature, PerTenThousand, Random, stream};

/// `default` keeps its rights, because all other clients use them.
const NAMES: [&str; 2] = ["ana", "bob"];
const PASSWORDS: [u8; 2] = [1, 2];
const KEYS: [&str; 2] = ["guarded:1", "guarded:2"];
const GET: &str = "get";
const SET: &str = "set";
const ACL: &str = "acl";

const RATES: [PerTenThousand; 3] = [1_000, 3_000, 6_000];
const LOW_RATE: PerTenThousand = 100;

/// What a user may do. The workload uses no categories and no wildcards.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Rights {
    pub(crate) commands: BTreeSet<String>,
    pub(crate) keys: BTreeSet<Bytes>,
    pub(crate) passwords: BTreeSet<u8>,
    /// `None` for all. The users stay in database 0.
    pub(crate) databases: Option<DatabaseSet>,
}

impl Rights {
    pub(crate) fn of(user: &User) -> Rights {
        let allowed = user.command_rules().iter().filter(|rule| rule.is_allowed);
        Rights {
            commands: allowed.map(|rule| rule.commands.name().to_owned()).collect(),
            keys: user.key_patterns().iter().map(|keys| keys.pattern.clone()).collect(),
            passwords: user.passwords().iter().map(|it| it.hash[0]).collect(),
            databases: user.listed_databases(),
        }
    }

    fn may_use(&self, key: &Bytes) -> bool {
        self.keys.contains(key) && self.databases.is_none_or(|it| it.contains(Database::FIRST))
    }

    pub(crate) fn may_set(&self, key: &Bytes) -> bool {
        self.commands.contains(SET) && self.may_use(key)
    }

    pub(crate) fn may_get(&self, key: &Bytes) -> bool {
        self.commands.contains(GET) && self.may_use(key)
    }

    pub(crate) fn may_change_users(&self) -> bool {
        self.commands.contains(ACL)
    }
}

/// Who sent a request, and when its server allowed it. It is the value of a SET, or the channel
/// pattern in a change, which gives no right.
#[derive(Clone, Debug)]
pub(crate) struct Claim {
    pub(crate) user: Bytes,
    /// The applied index of the server, or an earlier one.
    pub(crate) allowed_at: u64,
    /// The password of the login, and how many entries were committed before it. 0 for neither.
    pub(crate) password: u8,
    pub(crate) login_at: u64,
}

impl Claim {
    fn encode(&self) -> String {
        let Claim { user, allowed_at, password, login_at } = self;
        format!("{}@{allowed_at}@{password}@{login_at}", user.escape_ascii())
    }

    pub(crate) fn decode(bytes: &[u8]) -> Option<Claim> {
        let mut parts = std::str::from_utf8(bytes).ok()?.split('@');
        Some(Claim {
            user: parts.next()?.into(),
            allowed_at: parts.next()?.parse().ok()?,
            password: parts.next()?.parse().ok()?,
            login_at: parts.next()?.parse().ok()?,
        })
    }
}

/// The source of a run's requests that involve users.
#[derive(Debug)]
pub(crate) struct UserRequests {
    pub(crate) random: Random,
    /// The probability, per tick, that a server receives a request.
    pub(crate) rate: PerTenThousand,
    /// In every other run, the users gain and lose databases.
    changes_databases: bool,
}

impl UserRequests {
    pub(crate) fn draw(seed: u64) -> UserRequests {
        let mut random = Random::stream(seed, stream::USERS);
        let rate = Feature::Users.choose(seed, random.pick(&RATES), LOW_RATE);
        UserRequests { random, rate, changes_databases: seed.is_multiple_of(2) }
    }

    /// A user who is about to log in, after `login_at` entries have been committed.
    pub(crate) fn login(&mut self, login_at: u64) -> Claim {
        let user = self.random.pick(&NAMES).into();
        let password = self.random.pick(&PASSWORDS);
        Claim { user, allowed_at: 0, password, login_at }
    }

    /// The next line of a user who has logged in, and its key if it reads. KEEPTTL keeps two
    /// writes from being merged.
    pub(crate) fn next_line(&mut self, claim: &Claim) -> (String, Option<Bytes>) {
        match (self.random.pick(&KEYS), self.random.chance(4_000)) {
            (key, true) => (format!("GET {key}"), Some(key.into())),
            (key, false) => (format!("SET {key} {} KEEPTTL", claim.encode()), None),
        }
    }

    /// The change to the users, if any, that a server with this state receives.
    pub(crate) fn next_change(&mut self, state: &StateMachine) -> Request {
        let name = self.random.pick(&NAMES);
        let key = Bytes::from(self.random.pick(&KEYS));
        let user = state.users().get(name.as_bytes());
        let has_database_rights = state.cluster().version() >= since::DATABASE_RIGHTS;
        match user.filter(|it| Rights::of(it).may_change_users()) {
            Some(user) if self.random.chance(3_000) => {
                let allowed_at = state.applied_index();
                let claim = Claim { user: name.into(), allowed_at, password: 0, login_at: 0 };
                let last = [Rule::ResetChannels, Rule::Channels(claim.encode().into())];
                Request::user_change(&self.set_user(key, last), user.revision())
            }
            _ if self.changes_databases && has_database_rights && self.random.chance(2_000) => {
                let rules = vec![self.database_rule()];
                Request::user_change(&UserChange::Set { name: name.into(), rules }, 0)
            }
            _ => Request::user_change(&self.change_as_default(key), 0),
        }
    }

    fn database_rule(&mut self) -> Rule {
        let first = DatabaseSet::only(Database::FIRST);
        match self.random.below(3) {
            0 => Rule::AllDatabases,
            1 => Rule::Databases(first),
            _ => Rule::Databases(DatabaseSet::ALL.without(first)),
        }
    }

    fn change_as_default(&mut self, key: Bytes) -> UserChange {
        match self.random.below(12) {
            0 => UserChange::Delete { names: vec![self.random.pick(&NAMES).into()] },
            // Not for `default`: the other clients of the run write without a revision.
            1 => UserChange::Set {
                name: "idle".into(),
                rules: vec![Rule::AddPassword(self.password())],
            },
            _ => self.set_user(key, []),
        }
    }

    fn set_user(&mut self, key: Bytes, last: impl IntoIterator<Item = Rule>) -> UserChange {
        let named = |name: &str| Commands::Named(name.to_owned());
        let command = named(self.random.pick(&[GET, SET, SET, ACL]));
        let password = Rule::AddPassword(self.password());
        let key = Rule::Keys(KeyPattern::new(key, true, true));
        let mut rules = match self.random.below(8) {
            0 => vec![Rule::Deny(command)],
            1 => vec![Rule::ResetKeys],
            2 => vec![Rule::Reset, Rule::On, Rule::Allow(command), key],
            3 => vec![Rule::ResetPasswords, password],
            _ => vec![Rule::On, password, Rule::Allow(command), key],
        };
        rules.extend(last);
        UserChange::Set { name: self.random.pick(&NAMES).into(), rules }
    }

    fn password(&mut self) -> PasswordHash {
        password_hash(self.random.pick(&PASSWORDS))
    }
}

/// A password is a number, and its hash repeats that number.
pub(crate) fn password_hash(password: u8) -> PasswordHash {
    PasswordHash::new(1, [0; 16], [password; 32])
}
