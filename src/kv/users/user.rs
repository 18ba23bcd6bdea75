//! One user, and what each rule does to it.

use serde::{Deserialize, Serialize};

use super::{CommandRule, Commands, KeyPattern, PasswordHash, Rule, UsersError};
use crate::config::limits::{
    STORED_HASH_ITERATIONS_MAX, USER_BYTES_MAX, USER_PASSWORDS_MAX, USER_RULE_BYTES_MAX,
    USER_RULES_MAX,
};
use crate::kv::bytes::Bytes;
use crate::kv::database::DatabaseSet;

/// A user's credentials and rights. The default value is a new user: `off resetchannels -@all`.
///
/// Its fields, in order, are part of the snapshot format.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct User {
    pub(super) id: u64,
    pub(super) revision: u64,
    is_enabled: bool,
    accepts_any_password: bool,
    passwords: Vec<PasswordHash>,
    key_patterns: Vec<KeyPattern>,
    channel_patterns: Vec<Bytes>,
    starts_with_all_commands: bool,
    command_rules: Vec<CommandRule>,
    /// `None` for `alldbs`. A snapshot has it beside the other fields, and only if it is set.
    #[serde(skip)]
    pub(in crate::kv) listed_databases: Option<DatabaseSet>,
}

impl User {
    /// A new user after these rules, outside any state. Its id and revision are 0.
    pub fn with_rules(rules: impl IntoIterator<Item = Rule>) -> Result<User, UsersError> {
        User::default().after(rules)
    }

    /// The index of the entry that created the user, and 0 for `default`. A user that is deleted
    /// and created again has another id.
    pub fn id(&self) -> u64 {
        self.id
    }

    /// The index of the last entry that may have taken a right away; at first the [`id`](Self::id).
    pub fn revision(&self) -> u64 {
        self.revision
    }

    /// `on`: whether the user can authenticate.
    pub fn is_enabled(&self) -> bool {
        self.is_enabled
    }

    /// `nopass`. Such a user has no passwords.
    pub fn accepts_any_password(&self) -> bool {
        self.accepts_any_password
    }

    /// `on nopass`: whether anyone can act as this user.
    pub fn is_open(&self) -> bool {
        self.is_enabled && self.accepts_any_password
    }

    /// The hashes of the passwords, oldest first.
    pub fn passwords(&self) -> &[PasswordHash] {
        &self.passwords
    }

    /// The key patterns, each once. `allkeys` is the single pattern `~*`.
    pub fn key_patterns(&self) -> &[KeyPattern] {
        &self.key_patterns
    }

    /// Whether the user has `allkeys`.
    pub fn has_all_keys(&self) -> bool {
        self.key_patterns == [KeyPattern::all()]
    }

    /// The channel patterns, each once. `allchannels` is the single pattern `*`.
    pub fn channel_patterns(&self) -> &[Bytes] {
        &self.channel_patterns
    }

    /// Whether the command rules follow `+@all` rather than `-@all`.
    pub fn starts_with_all_commands(&self) -> bool {
        self.starts_with_all_commands
    }

    /// The rules since `+@all` or `-@all`. The last one that covers a command decides.
    pub fn command_rules(&self) -> &[CommandRule] {
        &self.command_rules
    }

    /// The databases that the user may use.
    pub fn databases(&self) -> DatabaseSet {
        self.listed_databases.unwrap_or(DatabaseSet::ALL)
    }

    /// Those that `db=` or `resetdbs` has left, or `None` for `alldbs`.
    pub fn listed_databases(&self) -> Option<DatabaseSet> {
        self.listed_databases
    }

    /// The user after these rules, with the same id and revision.
    pub(super) fn after(&self, rules: impl IntoIterator<Item = Rule>) -> Result<User, UsersError> {
        let mut user = self.clone();
        rules.into_iter().try_for_each(|rule| user.apply(rule))?;
        user.check_limits().map(|()| user)
    }

    fn apply(&mut self, rule: Rule) -> Result<(), UsersError> {
        match rule {
            Rule::On => self.is_enabled = true,
            Rule::Off => self.is_enabled = false,
            Rule::NoPassword => {
                self.accepts_any_password = true;
                self.passwords = Vec::new();
            }
            Rule::ResetPasswords => {
                self.accepts_any_password = false;
                self.passwords = Vec::new();
            }
            Rule::AddPassword(hash) => {
                self.accepts_any_password = false;
                if !self.passwords.contains(&hash) {
                    self.passwords.push(hash);
                }
            }
            Rule::RemovePassword(hashes) => {
                if !self.passwords.iter().any(|hash| hashes.contains(hash)) {
                    return Err(UsersError::NoSuchPassword);
                }
                self.passwords.retain(|hash| !hashes.contains(hash));
            }
            Rule::AllKeys => self.key_patterns = vec![KeyPattern::all()],
            Rule::ResetKeys => self.key_patterns.clear(),
            Rule::Keys(keys) => self.add_keys(keys)?,
            Rule::AllChannels => self.add_channels("*".into())?,
            Rule::ResetChannels => self.channel_patterns.clear(),
            Rule::Channels(pattern) => self.add_channels(pattern)?,
            Rule::AllCommands => self.reset_commands(true),
            Rule::NoCommands => self.reset_commands(false),
            Rule::Allow(commands) => self.add_command_rule(true, commands),
            Rule::Deny(commands) => self.add_command_rule(false, commands),
            Rule::AllDatabases => self.listed_databases = None,
            Rule::Databases(databases) => self.listed_databases = Some(databases),
            Rule::Reset => *self = User { id: self.id, revision: self.revision, ..User::default() },
        }
        Ok(())
    }

    fn add_keys(&mut self, mut keys: KeyPattern) -> Result<(), UsersError> {
        let position = self.key_patterns.iter().position(|it| it.pattern == keys.pattern);
        if let Some(old) = position.map(|position| &self.key_patterns[position]) {
            keys.read = keys.read || old.read;
            keys.write = keys.write || old.write;
        }
        match position {
            _ if keys == KeyPattern::all() => self.key_patterns = vec![keys],
            Some(position) => self.key_patterns[position] = keys,
            // Whoever adds this pattern probably believes that it restricts the user.
            None if self.has_all_keys() => return Err(UsersError::PatternAfterAllKeys),
            None => self.key_patterns.push(keys),
        }
        Ok(())
    }

    fn add_channels(&mut self, pattern: Bytes) -> Result<(), UsersError> {
        let all = Bytes::from("*");
        if pattern == all {
            self.channel_patterns = vec![all];
        } else if self.channel_patterns == [all] {
            return Err(UsersError::PatternAfterAllChannels);
        } else if !self.channel_patterns.contains(&pattern) {
            self.channel_patterns.push(pattern);
        }
        Ok(())
    }

    fn reset_commands(&mut self, is_allowed: bool) {
        self.starts_with_all_commands = is_allowed;
        self.command_rules = Vec::new();
    }

    /// Drops the rules that the new one overrides, so that repeated changes do not grow the list.
    fn add_command_rule(&mut self, is_allowed: bool, commands: Commands) {
        if matches!(&commands, Commands::Category(name) if name == "all") {
            return self.reset_commands(is_allowed);
        }
        self.command_rules.retain(|rule| !commands.includes(&rule.commands));
        self.command_rules.push(CommandRule { is_allowed, commands });
    }

    pub(super) fn check_limits(&self) -> Result<(), UsersError> {
        let keys = self.key_patterns.iter().map(|keys| keys.pattern.len());
        let channels = self.channel_patterns.iter().map(|pattern| pattern.len());
        let commands = self.command_rules.iter().map(|rule| rule.commands.name().len());
        let iterations = 1..=STORED_HASH_ITERATIONS_MAX;
        if keys.len().max(channels.len()).max(commands.len()) > USER_RULES_MAX {
            Err(UsersError::TooManyRules)
        } else if keys.chain(channels).chain(commands).any(|bytes| bytes > USER_RULE_BYTES_MAX) {
            Err(UsersError::RuleTooLong)
        } else if self.passwords.len() > USER_PASSWORDS_MAX {
            Err(UsersError::TooManyPasswords)
        } else if !self.passwords.iter().all(|hash| iterations.contains(&hash.iterations)) {
            Err(UsersError::InvalidHash)
        } else if self.encode().len() > USER_BYTES_MAX {
            Err(UsersError::UserTooBig)
        } else {
            Ok(())
        }
    }

    /// The user as a snapshot holds it.
    pub(super) fn encode(&self) -> Vec<u8> {
        let encoded = match self.listed_databases {
            Some(databases) => postcard::to_vec(&(self, databases)),
            None => postcard::to_vec(self),
        };
        encoded.expect("writing to memory cannot fail")
    }
}
