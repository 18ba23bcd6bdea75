//! Decides what each command means in the session's current state.

use crate::kv::cluster::ClusterVersion;
use crate::kv::command::{Bytes, Database, Query, Statement};
use crate::protocol::acl;
use crate::protocol::commands::permission::CommandId;
use crate::protocol::commands::{Hello, Invocation, SessionCommand, help};
use crate::protocol::types::{ClientRequest, Introspection, InvalidRequest, Reply};
use crate::protocol::wire::{Decoded, DecodedKind, Framing, Protocol};

use super::transaction::Transaction;
use super::{Incoming, REDIS_VERSION, Session, Step};

const HELLO_NEEDS_AUTH: &str = "NOAUTH HELLO must be called with the client already \
    authenticated, otherwise the HELLO <proto> AUTH <user> <pass> option can be used to \
    authenticate the client and select the RESP protocol version at the same time";

const OUT_OF_MEMORY: &str = "OOM command not allowed when used memory > 'maxmemory'.";

impl Session {
    /// An error reply that says why a partly received line has no ending, such as a file whose
    /// lines end with CR alone. Call it before `finish`, or before closing after a timeout.
    pub fn explain_partial_line(&mut self) -> Option<Incoming> {
        let decoded = self.parser.explain_partial_line()?;
        Some(self.handle(decoded, None))
    }

    /// With a `refusal`, the request is not parsed, and gets that reply.
    pub(super) fn handle(&mut self, decoded: Decoded, refusal: Option<Reply>) -> Incoming {
        let Decoded { what, form: framing, bytes } = decoded;
        let name = match &what {
            DecodedKind::Arguments(arguments) => Some(arguments[0].clone()),
            DecodedKind::Wrong { word, .. } => Some(word.clone()),
            DecodedKind::Close(_) => None,
        };
        let mut command = None;
        let mut step = match what {
            DecodedKind::Close(reason) => Step::Close(reason),
            DecodedKind::Wrong { word, .. } if self.needs_authentication(&word) => {
                self.reject(false, InvalidRequest::not_authenticated())
            }
            DecodedKind::Arguments(arguments) if self.needs_authentication(&arguments[0]) => {
                self.reject(false, InvalidRequest::not_authenticated())
            }
            DecodedKind::Wrong { wrong: error, word } => self.reject(is_watch(&word), error),
            DecodedKind::Arguments(arguments) if let Some(refusal) = refusal => {
                self.select_failed |= is_select(&arguments[0]);
                self.transaction.refuse();
                if arguments[0].eq_ignore_ascii_case(b"EXEC") {
                    let _discarded = self.transaction.take();
                }
                Step::Reply(refusal)
            }
            DecodedKind::Arguments(arguments) => {
                let is_watch = is_watch(&arguments[0]);
                let parsed = self.parse(arguments, framing);
                command = parsed.as_ref().ok().map(|(id, _)| *id);
                match parsed.and_then(|(id, it)| self.dispatch(id, it, framing, bytes)) {
                    Ok(step) => step,
                    Err(error) => self.reject(is_watch, error),
                }
            }
        };
        let filter = match (&mut step, &self.login.rights) {
            (Step::Execute(request), Some(rights)) => acl::confine(rights, request),
            _ => None,
        };
        if !self.is_for_node
            && let Step::Execute(request) = step
        {
            step = Step::Execute(request.simplified());
        }
        // Chosen last, because HELLO is answered in the version that it selects. Pushes, and the
        // changes of a feed, are sent even if replies are suppressed.
        let is_pushed = matches!(step, Step::Execute(ClientRequest::Feed { .. }) | Step::Push(_));
        let protocol = match self.suppressed_replies {
            1.. if !is_pushed => Protocol::Silence,
            _ => self.protocol(framing),
        };
        self.suppressed_replies = self.suppressed_replies.saturating_sub(1);
        let command = command.or_else(|| CommandId::find(&name?));
        Incoming { step, protocol, bytes, filter, command }
    }

    /// The protocol in which a request with this framing is answered.
    pub(super) fn protocol(&self, framing: Framing) -> Protocol {
        match (framing, self.version) {
            (Framing::Line(end), 1) => Protocol::Line(end),
            (_, 3) => Protocol::Resp3,
            _ => Protocol::Resp2,
        }
    }

    /// Parses a command, but refuses FLUSHDB after a failed SELECT that Redis accepts. Laravel
    /// keeps its cache in database 1 and ignores the error from SELECT, so clearing its cache would
    /// delete the keys of database 0.
    fn parse(
        &mut self,
        arguments: Vec<Bytes>,
        framing: Framing,
    ) -> Result<(CommandId, Invocation), InvalidRequest> {
        let has_databases = self.cluster_version >= ClusterVersion::V5;
        let is_select = is_select(&arguments[0]);
        if self.select_failed && arguments[0].eq_ignore_ascii_case(b"FLUSHDB") {
            let text = "FLUSHDB is refused because the last SELECT failed; send SELECT again";
            return Err(match has_databases {
                true => InvalidRequest::Other(text.to_owned()),
                false => InvalidRequest::DatabaseIndex,
            });
        }
        let parsed = self.parse_permitted(arguments, framing);
        if is_select && let Err(error) = &parsed {
            self.select_failed |= !has_databases || error.is_no_permission();
        }
        parsed
    }

    /// As in Redis, a misplaced MULTI, EXEC, DISCARD or WATCH leaves the transaction intact, and
    /// any other error poisons it.
    fn reject(&mut self, is_watch: bool, error: InvalidRequest) -> Step {
        if is_watch && (matches!(error, InvalidRequest::TooBig(_)) || error.is_no_permission()) {
            self.transaction.watch_failed();
        }
        if !matches!(error, InvalidRequest::Transaction(_)) {
            self.transaction.poison();
        }
        Step::Reply(error.into())
    }

    fn dispatch(
        &mut self,
        id: CommandId,
        invocation: Invocation,
        framing: Framing,
        request_bytes: usize,
    ) -> Result<Step, InvalidRequest> {
        if (self.has_feed || self.transaction.is_open()) && !self.login.has_users() {
            invocation.check_without_users()?;
        }
        if self.has_feed && !is_allowed_during_feed(&invocation) {
            let text = "after FEED only PING and QUIT are accepted; open another connection";
            return Err(InvalidRequest::Other(text.to_owned()));
        }
        self.check_subscribed_mode(id, &invocation, framing)?;
        let database = self.transaction.database().unwrap_or(self.database);
        let invocation = invocation.in_database(database);
        self.check_version(id, &invocation)?;
        self.check_max_memory(&invocation)?;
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
                self.dispatch(id, Invocation::Reply(Reply::Ok), framing, request_bytes)
            }
            invocation if self.transaction.is_open() && !ends_or_nests_multi(&invocation) => {
                self.queue(id, invocation, request_bytes)
            }
            Invocation::Session(SessionCommand::Select(selected))
                if self.is_for_node && selected != database =>
            {
                Ok(Step::Execute(ClientRequest::Select(selected)))
            }
            Invocation::Session(command) => self.execute(command, framing),
            Invocation::Reply(reply) => Ok(Step::Reply(reply)),
            Invocation::Request(request @ ClientRequest::Feed { .. }) => {
                if self.protocol(framing) == Protocol::Resp2 {
                    let text = "FEED needs RESP3, which has push messages: send HELLO 3 first";
                    return Err(InvalidRequest::Other(text.to_owned()));
                }
                self.has_feed = true;
                Ok(Step::Execute(request))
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
                self.transaction = Transaction::default();
                (self.version, self.name, self.database) = (1, Bytes::default(), Database::FIRST);
                (self.select_failed, self.suppressed_replies) = (false, 0);
                self.log_out();
                Reply::Text("RESET")
            }
            SessionCommand::Hello(_, None) if self.login.rights.is_none() => {
                return Err(InvalidRequest::Other(HELLO_NEEDS_AUTH.to_owned()));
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
            SessionCommand::LoadScript { name, kind } => {
                self.scripts.remember(name.clone(), kind);
                Reply::Value(name.into())
            }
            SessionCommand::SetName(name) => {
                self.name = name;
                Reply::Ok
            }
            SessionCommand::SetLibraryName(name) => self.set_library_name(name),
            SessionCommand::SetLibraryVersion(version) => self.set_library_version(version),
            SessionCommand::SuppressReplies { count } => {
                self.suppressed_replies = match count {
                    0 => 0,
                    _ => count.max(self.suppressed_replies), // SKIP does not end OFF
                };
                Reply::Ok
            }
            SessionCommand::GetName if self.name.is_empty() => Reply::Nothing,
            SessionCommand::GetName => Reply::Value(self.name.clone()),
            SessionCommand::Id => Reply::Integer(self.id()),
            SessionCommand::Info if self.is_for_node => {
                return Ok(Step::Execute(ClientRequest::Introspect(Introspection::ClientInfo)));
            }
            SessionCommand::Info => Reply::Lines(vec![self.client_info(framing)]),
            SessionCommand::Ping { message } => {
                self.exclusion_reply().unwrap_or_else(|| self.pong(message, framing))
            }
            SessionCommand::Echo { message } => Reply::Value(message),
            SessionCommand::Help { command } => help::help(command.as_ref()),
        };
        Ok(Step::Reply(reply))
    }

    /// Refuses a write that may grow the store, alone or in an EXEC, while that is at `maxmemory`.
    fn check_max_memory(&mut self, invocation: &Invocation) -> Result<(), InvalidRequest> {
        let grows = |statement: &Statement| statement.action.needs_space();
        let error = || InvalidRequest::Other(OUT_OF_MEMORY.to_owned());
        match invocation {
            _ if !self.is_at_max_memory => Ok(()),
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

    /// Every server reports the role `master`, so that replica-aware clients send it writes.
    pub(super) fn hello(&mut self, Hello { version, name }: Hello, framing: Framing) -> Reply {
        self.version = version.unwrap_or(self.version);
        self.name = name.unwrap_or_else(|| self.name.clone());
        let text = |text: &str| Reply::Value(Bytes::from(text.as_bytes()));
        Reply::Map(vec![
            (text("server"), text("raft-server")),
            (text("version"), text(REDIS_VERSION)),
            (text("proto"), Reply::Integer(self.protocol(framing).number())),
            (text("id"), Reply::Integer(self.id())),
            (text("mode"), text(self.mode)),
            (text("role"), text("master")),
            (text("modules"), Reply::List(Vec::new())),
        ])
    }

    fn id(&self) -> i64 {
        i64::try_from(self.client_id).unwrap_or(i64::MAX)
    }

    pub(super) fn client_info(&self, framing: Framing) -> String {
        let (id, peer) = (self.client_id, &self.peer);
        let name = String::from_utf8_lossy(&self.name);
        let user = self.rights().filter(|_| self.has_logged_in());
        let user = user.map_or(String::new(), |it| format!(" user={}", it.name().escape_ascii()));
        format!("id={id} addr={peer} name={name}{user} resp={}", self.protocol(framing).number())
    }
}

fn is_watch(word: &[u8]) -> bool {
    word.eq_ignore_ascii_case(b"WATCH")
}

pub(super) fn is_select(word: &[u8]) -> bool {
    word.eq_ignore_ascii_case(b"SELECT")
}

fn is_allowed_during_feed(invocation: &Invocation) -> bool {
    matches!(
        invocation,
        Invocation::Session(SessionCommand::Ping { .. })
            | Invocation::Request(ClientRequest::Quit | ClientRequest::Read(Query::AppliedIndex))
    )
}

/// Whether the command acts on an open transaction instead of being queued in it.
fn ends_or_nests_multi(invocation: &Invocation) -> bool {
    use SessionCommand::{Discard, Exec, Multi, Reset};
    matches!(invocation, Invocation::Session(Multi | Exec | Discard | Reset))
}
