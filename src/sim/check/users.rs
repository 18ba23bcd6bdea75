//! Checks that users are replicated, and that revoking a right is linearizable.
//!
//! At the end of a run, a model that knows rights but no revisions follows the committed log:
//!
//! - A request is executed only if its user has the right at the request's own index, whatever its
//!   server believed.
//! - It is refused only if its user was restricted after its server allowed it.
//! - A read is answered only if its user had the right at some moment of the read.
//! - No request gets through on a password that was removed before the login began.
//! - Every server has the model's users at its applied index, also after loading a snapshot.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use byteview::ByteView;

use super::SafetyChecker;
use crate::kv::StateMachine;
use crate::kv::bytes::Bytes;
use crate::kv::cluster::{ClusterVersion, Control};
use crate::kv::reply::Reply;
use crate::kv::request::encoding::EntryBody;
use crate::kv::request::{Action, Command, Proposal, encoding};
use crate::kv::users::{DEFAULT_USER, Rule, UserChange, Users, UsersError};
use crate::raft::types::Payload;
use crate::server::Server;
use crate::sim::base::{CheckResult, HostId, ensure, id_of};
use crate::sim::workload::{Claim, Rights};
use crate::storage::state_file;

/// What the servers did with users during a run.
#[derive(Debug, Default)]
pub(crate) struct UsersChecker {
    /// Whether the command at each index was refused as revoked. Duplicates are left out.
    is_refused: BTreeMap<u64, bool>,
    /// The distinct users that servers had at each applied index.
    seen: BTreeMap<u64, Vec<(HostId, Users)>>,
    /// The answered reads: who has read which key, between which commit indexes.
    pub(crate) reads: Vec<(Claim, Bytes, RangeInclusive<u64>)>,
}

#[derive(Debug, Default)]
struct Model {
    version: ClusterVersion,
    rights: BTreeMap<Bytes, Rights>,
    /// For each name, the index of the last change with a rule that can take a right away.
    restricted_at: BTreeMap<Bytes, u64>,
    /// For each name and password, the last index at which the user had it.
    had_password_at: BTreeMap<(Bytes, u8), u64>,
}

impl UsersChecker {
    pub(crate) fn on_outcome(&mut self, index: u64, outcome: &Reply) {
        let is_refused = *outcome == UsersError::Revoked.into();
        self.is_refused.entry(index).or_insert(is_refused);
    }

    pub(crate) fn on_state(&mut self, host: HostId, state: &StateMachine) {
        let seen = self.seen.entry(state.applied_index()).or_default();
        if seen.iter().all(|(_, users)| users != state.users()) {
            seen.push((host, state.users().clone()));
        }
    }

    /// Whether the command at `index` was refused. [`check`](Self::check) verifies the decision.
    pub(crate) fn is_refused(&self, index: u64) -> bool {
        self.is_refused.get(&index) == Some(&true)
    }

    /// Call at the end of a run.
    pub(crate) fn check(&self, log: &SafetyChecker) -> CheckResult {
        let mut model = Model::default();
        let mut unjustified = Vec::from_iter(&self.reads);
        for entry in log.committed() {
            let index = entry.id.index.0;
            if let Payload::Command(command) = &entry.payload {
                model.check_version(index, &command.0)?;
                if let Some(&is_refused) = self.is_refused.get(&index) {
                    model.follow(index, &command.0, is_refused)?;
                }
            }
            for (name, rights) in &model.rights {
                let passwords = rights.passwords.iter().map(|it| ((name.clone(), *it), index));
                model.had_password_at.extend(passwords);
            }
            unjustified.retain(|(claim, key, indexes)| {
                !(indexes.contains(&index) && model.allows(claim, |it| it.may_get(key)))
            });
            for (host, users) in self.seen.get(&index).into_iter().flatten() {
                let users = users.iter().filter(|(name, _)| ***name != *DEFAULT_USER);
                let found: BTreeMap<Bytes, Rights> =
                    users.map(|(name, user)| (name.clone(), Rights::of(user))).collect();
                ensure(found == model.rights, "Every server has the users of its log", || {
                    format!("{} has {found:?} at {index}, not {:?}", id_of(*host), model.rights)
                })?;
            }
        }
        ensure(unjustified.is_empty(), "A revoked right is never used", || {
            format!("a read is answered without the right: {:?}", unjustified[0])
        })
    }
}

impl Model {
    fn check_version(&mut self, index: u64, command: &ByteView) -> CheckResult {
        if let Some(Control::RaiseVersion(version)) = encoding::decode_control(command) {
            self.version = self.version.max(version);
        }
        let is_served = self.version >= ClusterVersion::OLDEST_SERVED;
        ensure(is_served, "No entry precedes its cluster version", || {
            format!("entry {index} is a command at cluster version {}", self.version)
        })
    }

    fn follow(&mut self, index: u64, command: &[u8], is_refused: bool) -> CheckResult {
        let (sender, change) = match encoding::decode(&command.into()) {
            Ok(EntryBody::UserChange(_, change)) => {
                let sender = match &change {
                    UserChange::Set { rules, .. } if let [.., Rule::Channels(it)] = &rules[..] => {
                        self.judge(it, Rights::may_change_users)
                    }
                    _ => None,
                };
                (sender, Some(change))
            }
            Ok(EntryBody::Proposal(_, Proposal::Single(statement))) => match statement.action {
                Action::Command(Command::Set { key, value, .. }) => {
                    (self.judge(&value, |rights| rights.may_set(&key)), None)
                }
                _ => (None, None),
            },
            _ => (None, None),
        };
        let text = || encoding::describe(command).expect("the servers decoded it");
        // A request without a claim is from `default`, which never loses a right.
        let (has_right, was_restricted) = sender.unwrap_or((true, false));
        ensure(is_refused || has_right, "A revoked right is never used", || {
            format!("entry {index} is executed: {}; the rights are {:?}", text(), self.rights)
        })?;
        ensure(!is_refused || was_restricted, "Only a revocation refuses a request", || {
            format!("entry {index} is refused: {}", text())
        })?;
        if let Some(change) = change.filter(|_| !is_refused) {
            self.apply(index, change);
        }
        Ok(())
    }

    /// Whether the sender has the right, and whether it was restricted since its server checked.
    fn judge(&self, claim: &[u8], allows: impl Fn(&Rights) -> bool) -> Option<(bool, bool)> {
        let claim = Claim::decode(claim)?;
        let was_restricted = self.restricted_at.get(&claim.user) > Some(&claim.allowed_at);
        Some((self.allows(&claim, allows), was_restricted))
    }

    fn allows(&self, claim: &Claim, allows: impl Fn(&Rights) -> bool) -> bool {
        let had_password_at = self.had_password_at.get(&(claim.user.clone(), claim.password));
        let is_logged_in = claim.password == 0 || had_password_at >= Some(&claim.login_at);
        is_logged_in && self.rights.get(&claim.user).is_some_and(allows)
    }

    fn apply(&mut self, index: u64, change: UserChange) {
        match change {
            UserChange::Set { name, rules } => {
                let rights = self.rights.entry(name.clone()).or_default();
                for rule in rules {
                    if matches!(
                        rule,
                        Rule::Deny(_) | Rule::ResetKeys | Rule::Reset | Rule::Databases(_)
                    ) {
                        self.restricted_at.insert(name.clone(), index);
                    }
                    match rule {
                        Rule::Allow(it) => drop(rights.commands.insert(it.name().to_owned())),
                        Rule::Deny(it) => rights.commands.retain(|name| name != it.name()),
                        Rule::Keys(keys) => drop(rights.keys.insert(keys.pattern)),
                        Rule::ResetKeys => rights.keys.clear(),
                        Rule::AddPassword(it) => drop(rights.passwords.insert(it.hash[0])),
                        Rule::ResetPasswords => rights.passwords.clear(),
                        Rule::AllDatabases => rights.databases = None,
                        Rule::Databases(databases) => rights.databases = Some(databases),
                        Rule::Reset => *rights = Rights::default(),
                        _ => {}
                    }
                }
            }
            UserChange::Delete { names } => {
                self.rights.retain(|name, _| !names.contains(name));
                self.restricted_at.extend(names.into_iter().map(|name| (name, index)));
            }
            UserChange::FirstPassword(_)
            | UserChange::ResetDefault(_)
            | UserChange::PeerSecret(_)
            | UserChange::DemandPeerSecret => {}
        }
    }
}

/// Checks that a server starts with the users that applying its whole log would give it.
pub(crate) fn check_recovered_users(server: &Server, snapshot: &StateMachine) -> CheckResult {
    let log = server.raft().log();
    let mut state = snapshot.clone();
    for entry in log.slice(log.base().index.next(), usize::MAX) {
        state_file::replay(&mut state, &entry);
    }
    let found = server.recovered_users(snapshot).users;
    ensure(found == *state.users(), "A restart keeps the users of its log", || {
        format!("{} starts with {found:?}, not {:?}", server.raft().id(), state.users())
    })
}
