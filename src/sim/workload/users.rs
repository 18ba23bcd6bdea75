//! The requests of users, and of an administrator who keeps changing their rights.
//!
//! A request is authorized as a real connection would do it: against the users that its server has
//! applied, however old they are. It embeds a [`Claim`], so that the checker can tell from the log
//! who sent it without trusting the revision.

use std::collections::BTreeSet;

use crate::kv::StateMachine;
use crate::kv::bytes::Bytes;
use crate::kv::request::{Action, Command, Condition, Proposal, Statement};
use crate::kv::users::{Commands, KeyPattern, PasswordHash, Rule, User, UserChange};
use crate::server::gateway::request::Request;
use crate::sim::base::{PerTenThousand, Random, stream};

/// `default` keeps its rights, because all other clients use them.
const NAMES: [&str; 2] = ["ana", "bob"];
const KEYS: [&str; 2] = ["guarded:1", "guarded:2"];
const SET: &str = "set";
const ACL: &str = "acl";

/// The share of runs with one of the `RATES`. The others have the `LOW_RATE`.
const RUNS_ABOUT_USERS: PerTenThousand = 2_500;

/// The probability, per tick, that a server receives a request.
const RATES: [PerTenThousand; 3] = [300, 1_000, 3_000];
const LOW_RATE: PerTenThousand = 100;

/// The probability that a change is submitted although the cluster version does not allow it.
const IGNORES_VERSION: PerTenThousand = 500;

/// What a user may do. The workload uses no categories and no wildcards.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Rights {
    pub(crate) commands: BTreeSet<String>,
    pub(crate) keys: BTreeSet<Bytes>,
}

impl Rights {
    pub(crate) fn of(user: &User) -> Rights {
        let allowed = user.command_rules().iter().filter(|rule| rule.is_allowed);
        Rights {
            commands: allowed.map(|rule| rule.commands.name().to_owned()).collect(),
            keys: user.key_patterns().iter().map(|keys| keys.pattern.clone()).collect(),
        }
    }

    pub(crate) fn may_set(&self, key: &Bytes) -> bool {
        self.commands.contains(SET) && self.keys.contains(key)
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
    /// The applied index of the server.
    pub(crate) allowed_at: u64,
}

impl Claim {
    fn encode(user: &str, allowed_at: u64) -> Bytes {
        format!("{user}@{allowed_at}").into()
    }

    pub(crate) fn decode(bytes: &[u8]) -> Option<Claim> {
        let (user, index) = std::str::from_utf8(bytes).ok()?.split_once('@')?;
        Some(Claim { user: user.into(), allowed_at: index.parse().ok()? })
    }
}

/// The source of a run's requests that involve users.
#[derive(Debug)]
pub(crate) struct UserRequests {
    random: Random,
    rate: PerTenThousand,
}

impl UserRequests {
    pub(crate) fn draw(seed: u64) -> UserRequests {
        let mut random = Random::stream(seed, stream::USERS);
        let rate = if random.chance(RUNS_ABOUT_USERS) { random.pick(&RATES) } else { LOW_RATE };
        UserRequests { random, rate }
    }

    /// The command, if any, that a server with this state receives in this tick.
    pub(crate) fn next(&mut self, state: &StateMachine, has_version: bool) -> Option<Request> {
        if !self.random.chance(self.rate) || !(has_version || self.random.chance(IGNORES_VERSION)) {
            return None;
        }
        let (name, key) = (self.random.pick(&NAMES), Bytes::from(self.random.pick(&KEYS)));
        let user = state.users().get(name.as_bytes());
        let rights = user.map(|user| Rights::of(user)).unwrap_or_default();
        let revision = user.map_or(0, |user| user.revision());
        let claim = Claim::encode(name, state.applied_index());
        Some(match self.random.below(4) {
            0 | 1 if rights.may_set(&key) => {
                let set = Action::Command(Command::set(key, claim, Condition::Always));
                Request::write(&Proposal::Single(Statement::in_first(set)), revision)
            }
            2 if rights.may_change_users() => {
                let change = self.set_user(key, [Rule::ResetChannels, Rule::Channels(claim)]);
                Request::user_change(&change, revision)
            }
            _ => Request::user_change(&self.change_as_default(key), 0),
        })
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
        let command = named(self.random.pick(&[SET, ACL]));
        let key = Rule::Keys(KeyPattern::new(key, true, true));
        let mut rules = match self.random.below(8) {
            0 => vec![Rule::Deny(command)],
            1 => vec![Rule::ResetKeys],
            2 => vec![Rule::Reset, Rule::On, Rule::Allow(command), key],
            3 => vec![Rule::ResetPasswords, Rule::AddPassword(self.password())],
            _ => vec![Rule::Allow(command), key],
        };
        rules.extend(last);
        UserChange::Set { name: self.random.pick(&NAMES).into(), rules }
    }

    fn password(&mut self) -> PasswordHash {
        PasswordHash::new(1, [0; 16], [self.random.pick(&[1, 2]); 32])
    }
}
