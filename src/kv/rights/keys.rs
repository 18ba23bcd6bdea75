//! Whether an action is within a user's rights to keys and channels.
//!
//! The row of a command says which access it needs, and the action says to which keys. If the two
//! disagree, the command is denied.

use super::target::{Target, command_target, query_target};
use super::{Denied, Permissions};
use crate::kv::access::KeyAccess;
use crate::kv::bytes::Bytes;
use crate::kv::commands::{Keys, after_prefix};
use crate::kv::glob;
use crate::kv::request::{Action, Call, Query, ScriptAction};

impl Permissions {
    /// `is_logged` says that the action is a step of a transaction or a script.
    pub(crate) fn check_action(
        &self,
        needed: Keys,
        action: &Action,
        is_logged: bool,
    ) -> Result<(), Denied> {
        match action {
            Action::Command(command) => self.check_target(needed, command_target(command)),
            Action::Query(query) if is_logged => self.check_logged_query(needed, query),
            Action::Query(query) => self.check_target(needed, query_target(query)),
            Action::Call(call) => self.check_call(needed, call, is_logged),
            // Its commands are checked when it runs.
            Action::Script(ScriptAction::Run(call)) if call.is_read_only => {
                self.check_each(&call.keys, KeyAccess::Read)
            }
            Action::Script(ScriptAction::Run(call)) => {
                self.check_each(&call.keys, KeyAccess::ReadAndWrite)
            }
            Action::Script(_) => Ok(()),
        }
    }

    /// A SCAN or KEYS in the log does not skip forbidden keys. All keys that it may visit must be
    /// readable.
    pub(crate) fn check_logged_query(&self, needed: Keys, query: &Query) -> Result<(), Denied> {
        let prefix = match query {
            Query::Keys { pattern } => glob::literal_prefix(pattern),
            Query::Scan { .. } => Vec::new(),
            _ => return self.check_target(needed, query_target(query)),
        };
        self.check_prefix(&prefix).map_err(|_| Denied::Listing)
    }

    /// The row of a call lists the keys among its arguments. Some calls also reach keys that they
    /// do not name, and need access to all keys.
    fn check_call(&self, needed: Keys, call: &Call, is_logged: bool) -> Result<(), Denied> {
        call.keys().try_for_each(|(key, access)| self.check_each([key], access))?;
        if let (Keys::Channel, [channel, ..]) = (needed, call.arguments())
            && !self.allows_channel(channel)
        {
            return Err(Denied::Channel(channel.clone()));
        }
        match access_to_all_keys(needed, call) {
            Some(access) if !self.keys.allows_all(access) => match call.lists_keys() {
                true if is_logged => Err(Denied::Listing),
                true => Ok(()),
                false => Err(Denied::AllKeys),
            },
            _ => Ok(()),
        }
    }

    pub(crate) fn check_target(&self, needed: Keys, target: Target<'_>) -> Result<(), Denied> {
        match (needed, target) {
            (Keys::Keyless, Target::Nothing) | (Keys::Filtered, Target::Listing) => Ok(()),
            (Keys::Inner, _) => Ok(()),
            (Keys::Listed(&[(_, access)]), Target::Keys(keys)) => self.check_each(keys, access),
            (Keys::Listed(&[(_, access)]), Target::Inspected(key)) => {
                self.check_each([key], access.and_read())
            }
            (Keys::Listed(&[(_, access)]), Target::Pairs(pairs)) => {
                self.check_each(pairs.iter().map(|(key, _)| key), access)
            }
            (Keys::Listed(&[(_, source), (_, destination)]), Target::FromTo(from, to)) => {
                self.check_each([from], source).and_then(|()| self.check_each([to], destination))
            }
            (Keys::Script, Target::Keys(keys)) => self.check_each(keys, KeyAccess::ReadAndWrite),
            (Keys::Script, Target::Inspected(key)) => {
                self.check_each([key], KeyAccess::ReadAndWrite)
            }
            (Keys::Range, Target::Range(from, to)) => self.check_range(from, to.map(|it| &**it)),
            (Keys::Range, Target::Prefix(prefix)) => self.check_prefix(prefix),
            (Keys::All(access), _) if self.keys.allows_all(access) => Ok(()),
            (Keys::All(_), _) => Err(Denied::AllKeys),
            _ => Err(Denied::Command),
        }
    }

    fn check_each<'a>(
        &self,
        keys: impl IntoIterator<Item = &'a Bytes>,
        access: KeyAccess,
    ) -> Result<(), Denied> {
        let forbidden = keys.into_iter().find(|key| !self.keys.allows(key, access));
        forbidden.map_or(Ok(()), |key| Err(Denied::Key(key.clone())))
    }

    pub(crate) fn check_prefix(&self, prefix: &[u8]) -> Result<(), Denied> {
        self.check_range(prefix, after_prefix(prefix).as_deref())
    }

    fn check_range(&self, from: &[u8], to: Option<&[u8]>) -> Result<(), Denied> {
        if self.keys.allows_reading(from, to) { Ok(()) } else { Err(Denied::Range(from.into())) }
    }
}

fn access_to_all_keys(needed: Keys, call: &Call) -> Option<KeyAccess> {
    let lists_no_key = call.spec().keys.listed().is_empty();
    match needed {
        Keys::Keyless | Keys::Channel => None,
        Keys::All(access) => Some(access),
        _ if lists_no_key && call.writes() => Some(KeyAccess::ReadAndWrite),
        _ if lists_no_key || call.has_key_pattern() => Some(KeyAccess::Read),
        _ => None,
    }
}
