//! Whether a parsed command is within a user's rights.
//!
//! The command table says which access a command needs, and the parsed request says to which keys.
//! The matches below have no wildcard, so a new kind of request does not compile until its keys are
//! listed. If the table and the request disagree, the command is denied.

use std::cell::Cell;

use super::denial::Forbidden;
use super::rights::Rights;
use crate::kv::command::{
    Action, Bytes, Command, Condition, Proposal, Query, SetReply, Statement, Write,
};
use crate::kv::glob;
use crate::protocol::commands::permission::{CommandId, Guard, KeyAccess, Keys};
use crate::protocol::commands::{Invocation, SessionCommand, after_prefix, writing_commands};
use crate::protocol::types::{ClientRequest, InvalidRequest};

/// The keys that a request refers to.
enum Target<'a> {
    Nothing,
    Keys(&'a [Bytes]),
    /// A key whose old value or version an option of the command returns or compares.
    Inspected(&'a Bytes),
    Pairs(&'a [(Bytes, Bytes)]),
    FromTo(&'a Bytes, &'a Bytes),
    Range(&'a Bytes, Option<&'a Bytes>),
    Prefix(&'a Bytes),
    /// The names of any keys.
    Listing,
    Everything,
}

/// Checks one request while it is parsed, and remembers what was forbidden.
pub(in crate::protocol) struct Checker<'a> {
    rights: &'a Rights,
    /// The request will be queued in a transaction.
    is_queued: bool,
    forbidden: Cell<Option<Forbidden>>,
}

impl<'a> Checker<'a> {
    pub(in crate::protocol) fn new(rights: &'a Rights, is_queued: bool) -> Checker<'a> {
        Checker { rights, is_queued, forbidden: Cell::new(None) }
    }

    pub(in crate::protocol) fn into_forbidden(self) -> Option<Forbidden> {
        self.forbidden.into_inner()
    }

    fn deny(&self, forbidden: Forbidden) -> InvalidRequest {
        let error = forbidden.error(self.rights.name());
        self.forbidden.set(Some(forbidden));
        error
    }
}

impl Guard for Checker<'_> {
    fn check_command(&self, id: CommandId) -> Result<(), InvalidRequest> {
        self.rights.check_command(id).map_err(|forbidden| self.deny(forbidden))
    }

    fn check_keys(&self, id: CommandId, invocation: &Invocation) -> Result<(), InvalidRequest> {
        let rights = self.rights;
        let result = match invocation {
            Invocation::Request(ClientRequest::Write(Write::Command(command))) => {
                rights.check_write(id, command)
            }
            Invocation::Request(ClientRequest::Read(query)) if self.is_queued => {
                rights.check_queued_query(id, query)
            }
            Invocation::Request(
                ClientRequest::Propose(Proposal::Single(statement))
                | ClientRequest::Evaluate { statement, .. },
            ) => rights.check_action(id, &statement.action, self.is_queued),
            Invocation::Request(request) => rights.check_target(id, request_target(request)),
            Invocation::Session(SessionCommand::Subscribe(kind, names)) => {
                rights.check_channels(*kind, names)
            }
            Invocation::Reply(_) | Invocation::Session(_) => {
                rights.check_target(id, Target::Nothing)
            }
        };
        result.map_err(|forbidden| self.deny(forbidden))
    }
}

impl Rights {
    /// Checks a transaction again at EXEC: the user or its rights may have changed since a command
    /// was queued or a key was watched.
    pub(in crate::protocol) fn check_transaction<'a>(
        &self,
        watched: impl Iterator<Item = &'a Bytes>,
        queued: impl Iterator<Item = (CommandId, &'a Statement)>,
    ) -> Result<(), Forbidden> {
        for (id, statement) in queued {
            self.check_command(id)?;
            self.check_action(id, &statement.action, true)?;
        }
        self.check_each(watched, KeyAccess::ReadOrWrite)
    }

    pub(super) fn check_prefix(&self, prefix: &[u8]) -> Result<(), Forbidden> {
        self.check_range(prefix, after_prefix(prefix).as_deref())
    }

    fn check_action(
        &self,
        id: CommandId,
        action: &Action,
        is_queued: bool,
    ) -> Result<(), Forbidden> {
        match action {
            Action::Command(command) => self.check_write(id, command),
            Action::Query(query) if is_queued => self.check_queued_query(id, query),
            Action::Query(query) => self.check_target(id, query_target(query)),
            Action::Call(call) => self.check_call(id, call, is_queued),
        }
    }

    /// Every server executes a transaction without knowing its user, so its SCAN and KEYS cannot
    /// skip forbidden keys. All keys that they may visit must be readable.
    fn check_queued_query(&self, id: CommandId, query: &Query) -> Result<(), Forbidden> {
        let prefix = match query {
            Query::Keys { pattern } => glob::literal_prefix(pattern),
            Query::Scan { .. } => Vec::new(),
            _ => return self.check_target(id, query_target(query)),
        };
        self.check_prefix(&prefix).map_err(|_| Forbidden::QueuedListing(id))
    }

    fn check_write(&self, id: CommandId, command: &Command) -> Result<(), Forbidden> {
        self.check_target(id, command_target(command))?;
        if id.keys() != Keys::Script {
            return Ok(());
        }
        let ids = writing_commands(command).iter().filter_map(|it| CommandId::find(it.as_bytes()));
        match ids.clone().any(|id| self.check_command(id).is_ok()) {
            true => Ok(()),
            false => Err(Forbidden::Command(ids.clone().next().unwrap_or(id))),
        }
    }

    fn check_target(&self, id: CommandId, target: Target<'_>) -> Result<(), Forbidden> {
        match (id.keys(), target) {
            (Keys::Keyless, Target::Nothing) | (Keys::Filtered, Target::Listing) => Ok(()),
            (Keys::Inner, _) => Ok(()),
            (Keys::Named(access), Target::Keys(keys)) => self.check_each(keys, access),
            (Keys::Named(access), Target::Inspected(key)) => {
                self.check_each([key], access.and_read())
            }
            (Keys::Named(access), Target::Pairs(pairs)) => {
                self.check_each(pairs.iter().map(|(key, _)| key), access)
            }
            (Keys::FromTo(source, destination), Target::FromTo(from, to)) => {
                self.check_each([from], source).and_then(|()| self.check_each([to], destination))
            }
            (Keys::Script, Target::Keys(keys)) => self.check_each(keys, KeyAccess::ReadAndWrite),
            (Keys::Script, Target::Inspected(key)) => {
                self.check_each([key], KeyAccess::ReadAndWrite)
            }
            (Keys::Range, Target::Range(from, to)) => self.check_range(from, to.map(|it| &**it)),
            (Keys::Range, Target::Prefix(prefix)) => self.check_prefix(prefix),
            (Keys::All(access), _) if self.keys.allows_all(access) => Ok(()),
            (Keys::All(_), _) => Err(Forbidden::AllKeys(id)),
            _ => Err(Forbidden::Command(id)),
        }
    }

    pub(super) fn check_each<'a>(
        &self,
        keys: impl IntoIterator<Item = &'a Bytes>,
        access: KeyAccess,
    ) -> Result<(), Forbidden> {
        let forbidden = keys.into_iter().find(|key| !self.keys.allows(key, access));
        forbidden.map_or(Ok(()), |key| Err(Forbidden::Key(key.clone())))
    }

    fn check_range(&self, from: &[u8], to: Option<&[u8]>) -> Result<(), Forbidden> {
        if self.keys.allows_reading(from, to) { Ok(()) } else { Err(Forbidden::Range(from.into())) }
    }
}

fn request_target(request: &ClientRequest) -> Target<'_> {
    match request {
        ClientRequest::Write(Write::Command(command) | Write::Once { command, .. }) => {
            command_target(command)
        }
        ClientRequest::Write(Write::Transaction { .. })
        | ClientRequest::Propose(_)
        | ClientRequest::Evaluate { .. } => Target::Everything,
        ClientRequest::Read(query) | ClientRequest::StaleRead(query) => query_target(query),
        ClientRequest::Watch { keys, .. } => Target::Keys(keys),
        ClientRequest::MemoryUsage { key, .. } => Target::Keys(std::slice::from_ref(key)),
        ClientRequest::Feed { prefix, .. } => Target::Prefix(prefix),
        ClientRequest::WaitIndex { .. }
        | ClientRequest::Introspect(_)
        | ClientRequest::Admin(_)
        | ClientRequest::Authenticate { .. }
        | ClientRequest::Select(_)
        | ClientRequest::LearnVersion
        | ClientRequest::Acl(_)
        | ClientRequest::Quit => Target::Nothing,
    }
}

fn command_target(command: &Command) -> Target<'_> {
    match command {
        Command::Set { key, answer: SetReply::Old, .. }
        | Command::Set {
            key, condition: Condition::IfEqual(_) | Condition::IfVersion(_), ..
        }
        | Command::DeleteIfEqual { key, .. } => Target::Inspected(key),
        Command::Set { key, .. }
        | Command::GetAndDelete { key }
        | Command::GetAndExpire { key, .. }
        | Command::Append { key, .. }
        | Command::CompareAndSet { key, .. }
        | Command::Increment { key, .. }
        | Command::Expire { key, .. }
        | Command::Persist { key }
        | Command::SetRange { key, .. } => Target::Keys(std::slice::from_ref(key)),
        Command::Delete { keys } => Target::Keys(keys),
        Command::SetMany { pairs, .. } => Target::Pairs(pairs),
        Command::Rename { key, new_key, .. } | Command::Copy { key, new_key, .. } => {
            Target::FromTo(key, new_key)
        }
        Command::Flush => Target::Everything,
    }
}

fn query_target(query: &Query) -> Target<'_> {
    match query {
        Query::Get { key }
        | Query::GetVersioned { key }
        | Query::GetRange { key, .. }
        | Query::Type { key }
        | Query::Length { key }
        | Query::TimeToLive { key, .. } => Target::Keys(std::slice::from_ref(key)),
        Query::Exists { keys }
        | Query::GetMany { keys }
        | Query::Watch { keys }
        | Query::GetEach { keys } => Target::Keys(keys),
        Query::Range { .. } if query.is_time() => Target::Nothing,
        Query::Range { from, to, .. } => Target::Range(from, to.as_ref()),
        Query::Scan { .. } | Query::Keys { .. } => Target::Listing,
        Query::Count | Query::AppliedIndex | Query::Echo { .. } | Query::Acknowledge => {
            Target::Nothing
        }
    }
}
