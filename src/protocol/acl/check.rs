//! Whether a parsed command is within a user's rights.
//!
//! The command table says which access a command needs, and the parsed request says to which keys.
//! [`kv::rights`](crate::kv::rights) compares them with the user's patterns. The matches below have
//! no wildcard, so a new kind of request does not compile until its keys are listed.

use std::cell::Cell;

use super::denial::Forbidden;
use super::rights::Rights;
use crate::kv::bytes::Bytes;
use crate::kv::commands::Flag;
use crate::kv::database::{Database, DatabaseSet};
use crate::kv::request::{Action, Proposal, Statement};
use crate::kv::rights::{Denied, Target, command_target};
use crate::protocol::commands::permission::{CommandId, Guard, KeyAccess};
use crate::protocol::commands::{Invocation, SessionCommand};
use crate::protocol::types::{ClientRequest, InvalidRequest, ServerCommand};

/// Checks one request while it is parsed, and remembers what was forbidden.
pub(in crate::protocol) struct Checker<'a> {
    rights: &'a Rights,
    /// The database in which the request would be executed.
    selected: Database,
    /// The request will be queued in a transaction.
    is_queued: bool,
    forbidden: Cell<Option<Forbidden>>,
}

impl<'a> Checker<'a> {
    pub(in crate::protocol) fn new(
        rights: &'a Rights,
        selected: Database,
        is_queued: bool,
    ) -> Checker<'a> {
        Checker { rights, selected, is_queued, forbidden: Cell::new(None) }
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
        self.rights.check_command_in(id, self.selected).map_err(|forbidden| self.deny(forbidden))
    }

    fn check_keys(&self, id: CommandId, invocation: &Invocation) -> Result<(), InvalidRequest> {
        let rights = self.rights;
        let result = match invocation {
            Invocation::Request(
                ClientRequest::Write(Proposal::Single(statement)) | ClientRequest::Read(statement),
            ) => rights.check_action(id, &statement.action, self.is_queued),
            Invocation::Request(ClientRequest::StaleRead(statement)) => {
                rights.check_action(id, &statement.action, false)
            }
            // It has been checked as a FEED.
            Invocation::Request(ClientRequest::Server(ServerCommand::Feed(feed)))
                if feed.channel.is_some() =>
            {
                Ok(())
            }
            Invocation::Request(request) => rights.check_target(id, request_target(request)),
            Invocation::Session(SessionCommand::Subscribe(kind, names)) => {
                rights.check_channels(*kind, names)
            }
            Invocation::Session(SessionCommand::Select(database)) => {
                rights.check_named_databases(id, DatabaseSet::only(*database))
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
        watched: impl Iterator<Item = (Database, &'a Bytes)>,
        queued: impl Iterator<Item = (CommandId, &'a Statement)>,
    ) -> Result<(), Forbidden> {
        for (id, statement) in queued {
            self.check_command_in(id, statement.database)?;
            self.check_action(id, &statement.action, true)?;
        }
        for (database, key) in watched {
            if !self.may_use(database) || !self.permissions.keys.allows(key, KeyAccess::ReadOrWrite)
            {
                return Err(Forbidden::Key(key.clone()));
            }
        }
        Ok(())
    }

    /// Checks a blocking command again: the user's rights may have changed while it waited.
    pub(crate) fn check_blocking_call(
        &self,
        action: &Action,
        database: Database,
    ) -> Result<(), InvalidRequest> {
        let Action::Call(call) = action else { return Ok(()) };
        let Some(id) = CommandId::find(call.name().as_bytes()) else { return Ok(()) };
        let result =
            self.check_command_in(id, database).and_then(|()| self.check_action(id, action, false));
        result.map_err(|forbidden| forbidden.error(self.name()))
    }

    /// Checks what does not depend on the arguments.
    pub(super) fn check_command_in(
        &self,
        id: CommandId,
        selected: Database,
    ) -> Result<(), Forbidden> {
        let permissions = &self.permissions;
        if !permissions.allows_all_databases() {
            if id.part().is_some_and(|part| part.flags.contains(Flag::ReachesAllDatabases)) {
                return Err(Forbidden::Database(id, None));
            }
            permissions
                .check_implied_databases(id.spec(), id.categories(), id.keys(), selected)
                .map_err(forbid(id))?;
        }
        self.check_command(id)
    }

    fn check_named_databases(&self, id: CommandId, named: DatabaseSet) -> Result<(), Forbidden> {
        self.permissions.check_named_databases(named).map_err(forbid(id))
    }

    fn check_action(
        &self,
        id: CommandId,
        action: &Action,
        is_queued: bool,
    ) -> Result<(), Forbidden> {
        self.check_named_databases(id, action.named_databases())?;
        match action {
            Action::Command(command) => self.check_target(id, command_target(command)),
            _ => self.permissions.check_action(id.keys(), action, is_queued).map_err(forbid(id)),
        }
    }

    pub(super) fn check_target(&self, id: CommandId, target: Target<'_>) -> Result<(), Forbidden> {
        self.permissions.check_target(id.keys(), target).map_err(forbid(id))
    }
}

/// Adds the command to the reason for its denial.
fn forbid(id: CommandId) -> impl Fn(Denied) -> Forbidden {
    move |denied| match denied {
        Denied::Command => Forbidden::Command(id),
        Denied::Database(named) => Forbidden::Database(id, named),
        Denied::Key(key) => Forbidden::Key(key),
        Denied::Channel(channel) => Forbidden::Channel(channel),
        Denied::Range(from) => Forbidden::Range(from),
        Denied::AllKeys => Forbidden::AllKeys(id),
        Denied::Listing => Forbidden::QueuedListing(id),
    }
}

fn request_target(request: &ClientRequest) -> Target<'_> {
    match request {
        ClientRequest::Write(_) | ClientRequest::Read(_) | ClientRequest::StaleRead(_) => {
            Target::Everything
        }
        ClientRequest::Watch { keys, .. } => Target::Keys(keys),
        ClientRequest::Server(ServerCommand::Feed(feed)) => Target::Prefix(&feed.prefix),
        ClientRequest::WaitIndex { .. }
        | ClientRequest::Server(
            ServerCommand::Introspect(_)
            | ServerCommand::Admin(_)
            | ServerCommand::Acl(_)
            | ServerCommand::Track(_)
            | ServerCommand::LearnVersion(_),
        )
        | ClientRequest::Authenticate { .. }
        | ClientRequest::Select(_)
        | ClientRequest::Quit => Target::Nothing,
    }
}
