//! What a command means beyond an ordinary read or write: commands about the connection, invalid
//! requests, and any command while the session is in a special state.

use crate::kv::bytes::Bytes;
use crate::kv::commands::Flag;
use crate::kv::database::Database;
use crate::kv::reply::{integer, text};
use crate::kv::request::{Proposal, Statement};
use crate::protocol::commands::{CommandId, Hello, Invocation, ReplyMode, SessionCommand, help};
use crate::protocol::types::{ClientRequest, Introspection, InvalidRequest, Reply, ServerCommand};
use crate::protocol::wire::parser::{Decoded, DecodedKind};
use crate::protocol::wire::{Framing, Protocol};

use super::admit::Envelope;
use super::sentinel::{self, Mode};
use super::transaction::Transaction;
use super::{Incoming, Session, Step};

const HELLO_NEEDS_AUTH: &str = "NOAUTH HELLO must be called with the client already \
    authenticated, otherwise the HELLO <proto> AUTH <user> <pass> option can be used to \
    authenticate the client and select the RESP protocol version at the same time";

pub(crate) const OUT_OF_MEMORY: &str = "OOM command not allowed when used memory > 'maxmemory'.";

impl Session {
    /// Refuses a request by its command alone, before its arguments are parsed.
    ///
    /// FLUSHDB is refused after a failed SELECT that Redis accepts. Laravel keeps its cache in
    /// database 1 and ignores the error from SELECT, so clearing its cache would delete the keys of
    /// database 0.
    pub(super) fn check_name(&self, envelope: Envelope) -> Result<(), InvalidRequest> {
        if self.needs_authentication(envelope.command) {
            return Err(InvalidRequest::not_authenticated());
        }
        if self.mode == Mode::Sentinel
            && let Some(id) = envelope.command
        {
            sentinel::check_command(id)?;
        }
        if self.select_failed && envelope.has(Flag::FlushesDatabase) {
            let text = "FLUSHDB is refused because the last SELECT failed; send SELECT again";
            return Err(InvalidRequest::other(text));
        }
        Ok(())
    }

    /// Remembers a failed SELECT that Redis would have accepted.
    pub(super) fn note_parse_error(&mut self, envelope: Envelope, error: &InvalidRequest) {
        if envelope.has(Flag::SelectsDatabase) {
            self.select_failed |= error.is_no_permission();
        }
    }

    /// Refuses a command that a feed or a subscription does not allow.
    pub(super) fn check_mode(
        &self,
        id: CommandId,
        invocation: &Invocation,
        framing: Framing,
    ) -> Result<(), InvalidRequest> {
        if self.mode == Mode::Sentinel {
            sentinel::check_command(id)?; // now with its subcommand
        }
        if (self.has_feed || self.transaction.is_open()) && !self.login.has_users {
            invocation.check_without_users()?;
        }
        self.check_feed_mode(invocation)?;
        self.check_subscribed_mode(id, invocation, framing)
    }

    /// The database of the next command, which a SELECT in the open transaction may have chosen.
    pub(crate) fn queued_database(&self) -> Database {
        self.transaction.database().unwrap_or(self.database)
    }

    /// CLIENT REPLY. Pushes, and the changes of a feed, are sent even if replies are suppressed.
    pub(super) fn suppress_reply(&mut self, step: &Step, protocol: Protocol) -> Protocol {
        let is_pushed = matches!(
            step,
            Step::Execute(ClientRequest::Server(ServerCommand::Feed(_))) | Step::Push(_)
        );
        let is_suppressed = self.reply_mode != ReplyMode::On && !is_pushed;
        self.reply_mode = match self.reply_mode {
            ReplyMode::Skip => ReplyMode::Skipping,
            ReplyMode::Skipping | ReplyMode::On => ReplyMode::On,
            ReplyMode::Off => ReplyMode::Off,
        };
        if is_suppressed { Protocol::Silence } else { protocol }
    }

    /// Answers input that the parser could not split into arguments.
    pub(super) fn reject_malformed(&mut self, decoded: Decoded) -> Incoming {
        let mut envelope = Envelope { command: None, framing: decoded.form, bytes: decoded.bytes };
        let step = match decoded.what {
            DecodedKind::Close(reason) => Step::Close(reason),
            DecodedKind::Wrong { mut wrong, word } => {
                envelope.command = CommandId::find(&word);
                if self.needs_authentication(envelope.command) {
                    wrong = InvalidRequest::not_authenticated();
                }
                self.dispatch(Err(wrong), envelope)
            }
            DecodedKind::Arguments(_) => unreachable!("a well-formed request goes to `admit`"),
        };
        self.conclude(step, envelope)
    }

    /// Acts on the result of [`check`](Self::check).
    pub(super) fn dispatch(
        &mut self,
        checked: Result<Invocation, InvalidRequest>,
        envelope: Envelope,
    ) -> Step {
        self.is_ordinary = false;
        let step = checked.and_then(|invocation| self.invoke(invocation, envelope));
        step.unwrap_or_else(|error| self.reject(envelope, error))
    }

    /// As in Redis, a misplaced MULTI, EXEC, DISCARD or WATCH leaves the transaction intact, and
    /// any other error poisons it.
    fn reject(&mut self, envelope: Envelope, error: InvalidRequest) -> Step {
        let is_denied = matches!(error, InvalidRequest::TooBig(_)) || error.is_no_permission();
        if is_denied && envelope.has(Flag::WatchesKeys) {
            self.transaction.watch_failed();
        }
        if !matches!(error, InvalidRequest::Transaction(_)) {
            self.transaction.poison();
        }
        Step::Reply(error.into())
    }

    fn invoke(
        &mut self,
        invocation: Invocation,
        envelope: Envelope,
    ) -> Result<Step, InvalidRequest> {
        let Envelope { command, framing, bytes } = envelope;
        match invocation {
            Invocation::Request(ClientRequest::Quit) => {
                self.parser.stop();
                Ok(Step::Execute(ClientRequest::Quit))
            }
            Invocation::Request(ClientRequest::Watch { database, keys }) => {
                let watched = keys.iter().map(|key| (database, key.clone()));
                self.transaction.watch(watched.collect(), &self.limits)?;
                Ok(Step::Execute(ClientRequest::Watch { database, keys }))
            }
            Invocation::Session(SessionCommand::Auth(credentials))
                if self.login.is_unchanged_by(&credentials) =>
            {
                self.invoke(Invocation::Reply(Reply::Ok), envelope)
            }
            Invocation::Session(SessionCommand::SetCaching(it)) if self.transaction.is_open() => {
                self.set_caching(it)?;
                self.invoke(Invocation::Reply(Reply::Ok), envelope)
            }
            invocation if self.transaction.is_open() && !ends_or_nests_multi(&invocation) => {
                self.queue(command.expect("the request has been parsed"), invocation, bytes)
            }
            Invocation::Session(SessionCommand::Select(selected)) if selected != self.database => {
                Ok(Step::Execute(ClientRequest::Select(selected)))
            }
            Invocation::Session(command) => self.execute(command, framing),
            Invocation::Reply(reply) => Ok(Step::Reply(reply)),
            Invocation::Request(ClientRequest::Server(ServerCommand::Feed(feed))) => {
                self.begin_feed(feed, framing)
            }
            Invocation::Request(request) => Ok(Step::Execute(request)),
        }
    }

    pub(super) fn execute(
        &mut self,
        command: SessionCommand,
        framing: Framing,
    ) -> Result<Step, InvalidRequest> {
        let reply = match command {
            SessionCommand::Multi => self.transaction.begin().map(|()| Reply::Ok)?,
            SessionCommand::Discard => self.transaction.discard().map(|()| Reply::Ok)?,
            SessionCommand::Exec => return self.exec(framing),
            SessionCommand::Select(database) => {
                self.complete_select(Some(database));
                Reply::Ok
            }
            SessionCommand::Unwatch => {
                self.transaction.unwatch();
                Reply::Ok
            }
            SessionCommand::Subscribe(kind, names) => return self.subscribe(kind, names, framing),
            SessionCommand::Unsubscribe(kind, names) => return Ok(self.unsubscribe(kind, names)),
            SessionCommand::Reset => {
                self.clear_subscriptions();
                self.cancel_feed();
                self.set_tracking(None);
                self.inspection.is_no_evict = false;
                self.inspection.is_no_touch = false;
                self.transaction = Transaction::default();
                self.version = 1;
                self.name = Bytes::default();
                self.database = Database::FIRST;
                self.select_failed = false;
                self.reply_mode = ReplyMode::On;
                self.log_out();
                Reply::Text("RESET")
            }
            SessionCommand::Hello(_, None) if self.login.rights.is_none() => {
                return Err(InvalidRequest::Coded(HELLO_NEEDS_AUTH.into()));
            }
            SessionCommand::Hello(hello, None) => self.hello(hello, framing),
            SessionCommand::Hello(hello, Some(credentials)) => {
                return self.authenticate(credentials, Some(hello), framing);
            }
            SessionCommand::Auth(credentials) => {
                return self.authenticate(credentials, None, framing);
            }
            SessionCommand::WhoAmI => {
                self.rights().map_or(Reply::Nothing, |rights| Reply::Value(rights.name().clone()))
            }
            SessionCommand::SetName(name) => {
                self.name = name;
                Reply::Ok
            }
            SessionCommand::SetLibraryName(name) => self.set_library_name(name),
            SessionCommand::SetLibraryVersion(version) => self.set_library_version(version),
            SessionCommand::SetReplyMode(ReplyMode::Skip) if self.reply_mode == ReplyMode::Off => {
                Reply::Ok
            }
            SessionCommand::SetReplyMode(mode) => {
                self.reply_mode = mode;
                Reply::Ok
            }
            SessionCommand::Track(options) => return self.track(options),
            SessionCommand::SetCaching(it) => self.set_caching(it).map(|()| Reply::Ok)?,
            SessionCommand::TrackingInfo => self.tracking_info(),
            SessionCommand::GetRedirect => Reply::Integer(self.redirect_id()),
            SessionCommand::SetNoEvict(is_on) => self.set_no_evict(is_on),
            SessionCommand::SetNoTouch(is_on) => self.set_no_touch(is_on),
            SessionCommand::GetName if self.name.is_empty() => Reply::Nothing,
            SessionCommand::GetName => Reply::Value(self.name.clone()),
            SessionCommand::Id => integer(self.client_id),
            SessionCommand::Info => {
                let command = ServerCommand::Introspect(Introspection::ClientInfo);
                return Ok(Step::Execute(ClientRequest::Server(command)));
            }
            SessionCommand::Ping { message } => {
                self.exclusion_reply().unwrap_or_else(|| self.pong(message, framing))
            }
            SessionCommand::Echo { message } => Reply::Value(message),
            SessionCommand::Help { command } => help::page(command.as_ref()),
        };
        Ok(Step::Reply(reply))
    }

    /// Refuses a write that may grow the store, alone or in an EXEC, while that is at `maxmemory`.
    pub(super) fn check_max_memory(
        &mut self,
        invocation: &Invocation,
    ) -> Result<(), InvalidRequest> {
        let grows = |it: &Statement| it.action.needs_space() && !it.action.adds_only_deadlines();
        let error = || InvalidRequest::Coded(OUT_OF_MEMORY.into());
        match invocation {
            _ if !self.is_at_max_memory => Ok(()),
            // A holder may repeat its LOCK. The entry carries a limit that lets it add nothing.
            Invocation::Request(ClientRequest::Write(Proposal::Single(it)))
                if it.action.takes_lock() =>
            {
                Ok(())
            }
            Invocation::Request(request) if request.statements().iter().any(grows) => Err(error()),
            Invocation::Session(SessionCommand::Exec)
                if self.transaction.queued().any(|(_, statement)| grows(statement)) =>
            {
                self.transaction.discard()?;
                Err(InvalidRequest::discarded_because(&error()))
            }
            _ => Ok(()),
        }
    }

    pub(super) fn hello(&mut self, Hello { version, name }: Hello, framing: Framing) -> Reply {
        self.version = version.unwrap_or(self.version);
        self.name = name.unwrap_or_else(|| self.name.clone());
        let mut fields = vec![
            [text("server"), text("raft-server")],
            [text("version"), text(self.parsing_version().redis_version().text)],
            [text("proto"), Reply::Integer(self.protocol(framing).number())],
            [text("id"), integer(self.client_id)],
            [text("mode"), text(self.mode.name())],
        ];
        let role = if self.accepts_writes { "master" } else { "replica" };
        fields.extend((self.mode != Mode::Sentinel).then(|| [text("role"), text(role)]));
        fields.push([text("modules"), Reply::List(Vec::new())]);
        Reply::Map(fields)
    }

    pub(crate) fn client_info(&self, framing: Framing) -> String {
        let id = self.client_id;
        let peer = &self.peer;
        let name = String::from_utf8_lossy(&self.name);
        let user = self.rights().filter(|_| self.has_logged_in());
        let user = user.map_or(String::new(), |it| format!(" user={}", it.name().escape_ascii()));
        format!("id={id} addr={peer} name={name}{user} resp={}", self.protocol(framing).number())
    }
}

/// Whether the command acts on an open transaction instead of being queued in it.
fn ends_or_nests_multi(invocation: &Invocation) -> bool {
    use SessionCommand::{Discard, Exec, Multi, Reset};
    matches!(invocation, Invocation::Session(Multi | Exec | Discard | Reset))
}
