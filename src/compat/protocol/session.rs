//! The released interface of a [`Session`], for a caller that is not this crate's server.
//!
//! Such a caller cannot run local steps, learn the cluster version or hold back a SELECT. It also
//! gets a write or read in the simplest of two forms that can express it.

use crate::compat::kv::command::{Action, Proposal, Query, Statement, Write};
use crate::kv::bytes::Bytes;
use crate::kv::database::Database;
use crate::protocol::acl::{AclCommand, KeyFilter, Secret};
use crate::protocol::commands::{Invocation, SessionCommand};
use crate::protocol::session::queueing::{is_local_step, not_queueable};
use crate::protocol::session::{self, Session};
use crate::protocol::types::request::{self, FeedStart, ServerCommand};
use crate::protocol::types::{AdminCommand, Introspection, InvalidRequest, Reply};
use crate::protocol::wire::{CloseReason, Framing, Protocol};

/// One request from the client, parsed.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Incoming {
    /// What the caller must do.
    pub step: Step,
    /// The protocol in which to encode the reply.
    pub protocol: Protocol,
    /// The memory that the request occupies until it is answered, in bytes.
    pub bytes: usize,
    /// For a SCAN or KEYS of a user who cannot read all keys. The request then yields a deferred
    /// query over all keys, which must be run with [`KeyFilter::run`].
    pub filter: Option<KeyFilter>,
}

/// What the caller must do for one request. Replies must be sent in request order.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Step {
    /// Execute this request and send its reply.
    Execute(ClientRequest),
    /// Send this reply. There is nothing to execute.
    Reply(super::Reply),
    /// Send each of these with [`Protocol::encode_push`]. They take the place of a reply.
    Push(Vec<super::Reply>),
    /// Send the pending replies, then [`CloseReason::encode_message`], and close the connection.
    Close(CloseReason),
}

/// A request that the session cannot answer itself, classified by its path through the server.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ClientRequest {
    /// A write, which is replicated through the log.
    Write(Write),
    /// A linearizable read, answered once the state machine has reached the read index.
    Read(Query),
    /// A read of this server's current state, which may be stale.
    StaleRead(Query),
    /// A write in its general form. Unless a [`Write`] can express it, it needs cluster version 6.
    Propose(Proposal),
    /// A read in its general form. Pass it on with [`Query::carrying`].
    Evaluate { statement: Statement, is_stale: bool },
    /// WATCH key…: a linearizable read whose result must be passed to
    /// [`Session::complete_watch`](crate::protocol::Session::complete_watch).
    Watch { database: Database, keys: Vec<Bytes> },
    /// MEMORY USAGE key: a linearizable read of the memory that the key and its value take.
    MemoryUsage { database: Database, key: Bytes },
    /// WAITINDEX index ms: returns the applied index once it reaches `index` or the wait times out.
    WaitIndex { index: u64, wait_ms: u64 },
    /// FEED prefix [FROM index] [PROGRESS ms]: subscribes to changes of keys.
    Feed {
        database: Database,
        prefix: Bytes,
        /// The log index of the first change to send, or `None` for future changes only.
        from: Option<u64>,
        /// The interval between progress messages, or `None` for no such messages.
        progress_ms: Option<u64>,
    },
    /// A request for this server's own state.
    Introspect(Introspection),
    /// An admin command. Without authentication, accept it only from the server's own host.
    Admin(AdminCommand),
    /// AUTH, or HELLO with AUTH. The result must be passed to
    /// [`Session::complete_authentication`](crate::protocol::Session::complete_authentication).
    Authenticate {
        /// The name of the user, who may not exist.
        user: Bytes,
        password: Secret,
    },
    /// SELECT of another database, which must not take effect if an earlier request of its pipeline
    /// is refused. Only the sessions of a running server return this.
    Select(Database),
    /// The next request depends on the cluster version, and the session's may be out of date.
    /// Only the sessions of a running server return this.
    LearnVersion,
    /// A subcommand of ACL.
    Acl(AclCommand),
    /// QUIT: reply OK, then close the connection. The session ignores all later input.
    Quit,
}

impl Session {
    /// The next request, or `None` until more bytes are pushed.
    ///
    /// ```
    /// use std::sync::Arc;
    /// use raft_server::node::Scripts;
    /// use raft_server::protocol::{ClientRequest, Limits, Session, Step};
    ///
    /// let scripts = Arc::new(Scripts::default());
    /// let mut session = Session::new(1, "127.0.0.1:5000".into(), Limits::default(), scripts);
    /// session.push(b"GET col");
    /// assert!(session.next().is_none());
    /// session.push(b"or\n");
    /// let incoming = session.next().expect("the line is complete");
    /// assert!(matches!(incoming.step, Step::Execute(ClientRequest::Read(_))));
    /// ```
    // Not an iterator: `None` does not mean the end.
    #[doc(hidden)]
    #[allow(clippy::should_implement_trait)]
    pub fn next(&mut self) -> Option<Incoming> {
        self.next_adapted(Session::without_server).map(Incoming::from)
    }

    /// Signals the end of the input. Call it after `next` has returned `None`. Returns a
    /// [`Step::Close`] if the input ended within a request.
    #[doc(hidden)]
    pub fn finish(&mut self) -> Option<Incoming> {
        self.end_input().map(Incoming::from)
    }

    /// An error reply that says why a partly received line has no ending.
    #[doc(hidden)]
    pub fn explain_partial_line(&mut self) -> Option<Incoming> {
        self.reject_partial_line().map(Incoming::from)
    }

    /// Answers or refuses the commands that would need a running server.
    fn without_server(
        &mut self,
        invocation: Invocation,
        framing: Framing,
    ) -> Result<Invocation, InvalidRequest> {
        use SessionCommand::{Info, Select, SetLibraryName, SetLibraryVersion};
        let is_queued = self.is_in_transaction();
        let reply = match invocation {
            Invocation::Session(Select(database)) if !is_queued => {
                self.complete_select(Some(database));
                Reply::Ok
            }
            Invocation::Session(Info) if !is_queued => {
                Reply::Lines(vec![self.client_info(framing)])
            }
            Invocation::Session(SessionCommand::Track(None)) if !is_queued => Reply::Ok,
            Invocation::Session(SessionCommand::Track(_)) => {
                return Err(InvalidRequest::Other("CLIENT TRACKING needs a server".to_owned()));
            }
            Invocation::Request(request::ClientRequest::Server(ServerCommand::Feed(feed)))
                if feed.from == FeedStart::Initial || feed.has_marks || feed.channel.is_some() =>
            {
                return Err(InvalidRequest::other("this form of FEED needs a server"));
            }
            _ if !is_queued => return Ok(invocation),
            Invocation::Session(Select(database)) if database == self.database() => Reply::Ok,
            Invocation::Session(SetLibraryName(_) | SetLibraryVersion(_))
            | Invocation::Reply(Reply::Ok) => Reply::Ok,
            Invocation::Request(request::ClientRequest::MemoryUsage { .. }) => {
                return Err(not_queueable(&invocation));
            }
            _ if is_local_step(&invocation) => return Err(not_queueable(&invocation)),
            _ => return Ok(invocation),
        };
        Ok(Invocation::Reply(reply))
    }
}

impl From<session::Incoming> for Incoming {
    fn from(incoming: session::Incoming) -> Incoming {
        let session::Incoming { step, protocol, bytes, filter, .. } = incoming;
        let step = match step {
            session::Step::Execute(request) => Step::Execute(request.into()),
            session::Step::Reply(reply) => Step::Reply(reply.into()),
            session::Step::Push(pushes) => Step::Push(pushes.into_iter().map(Into::into).collect()),
            session::Step::Close(reason) => Step::Close(reason),
        };
        Incoming { step, protocol, bytes, filter }
    }
}

impl From<request::ClientRequest> for ClientRequest {
    fn from(request: request::ClientRequest) -> ClientRequest {
        use request::ClientRequest as New;
        let read = |statement: Statement, is_stale| match statement {
            Statement { database: Database::FIRST, action: Action::Query(query) } => match is_stale
            {
                true => ClientRequest::StaleRead(query),
                false => ClientRequest::Read(query),
            },
            statement => ClientRequest::Evaluate { statement, is_stale },
        };
        match request {
            New::Write(proposal) => {
                Proposal::from(proposal).into_write().map_or_else(Self::Propose, Self::Write)
            }
            New::Read(statement) => read(statement.into(), false),
            New::StaleRead(statement) => read(statement.into(), true),
            New::Watch { database, keys } => Self::Watch { database, keys },
            New::MemoryUsage { database, key } => Self::MemoryUsage { database, key },
            New::WaitIndex { index, wait_ms } => Self::WaitIndex { index, wait_ms },
            New::Server(ServerCommand::Introspect(query)) => Self::Introspect(query),
            New::Server(ServerCommand::Admin(command)) => Self::Admin(command),
            New::Server(ServerCommand::Acl(command)) => Self::Acl(command),
            New::Server(ServerCommand::Feed(feed)) => {
                let request::FeedRequest { database, prefix, from, progress_ms, .. } = *feed;
                let from = match from {
                    FeedStart::Now => None,
                    FeedStart::Index(index) => Some(index),
                    FeedStart::Initial => unreachable!("`without_server` refuses it"),
                };
                Self::Feed { database, prefix, from, progress_ms }
            }
            New::Server(ServerCommand::LearnVersion) => Self::LearnVersion,
            New::Server(ServerCommand::Track(_)) => unreachable!("`without_server` refuses it"),
            New::Authenticate { user, password } => Self::Authenticate { user, password },
            New::Select(database) => Self::Select(database),
            New::Quit => Self::Quit,
        }
    }
}

impl ClientRequest {
    /// The size of this request, as counted against the byte limits.
    pub fn bytes(&self) -> usize {
        match self {
            ClientRequest::Write(write) => write.bytes(),
            ClientRequest::Read(query) | ClientRequest::StaleRead(query) => query.bytes(),
            ClientRequest::Propose(proposal) => proposal.bytes(),
            ClientRequest::Evaluate { statement, .. } => statement.bytes(),
            ClientRequest::Watch { keys, .. } => keys.iter().map(|key| key.len()).sum(),
            ClientRequest::MemoryUsage { key, .. } => key.len(),
            ClientRequest::Feed { prefix, .. } => prefix.len(),
            _ => 0,
        }
    }

    /// Whether handling the request may take long or needs file I/O. If so, it must not hold up
    /// earlier replies or other clients.
    pub fn may_block(&self) -> bool {
        use AdminCommand::{Add, BackupBegin, Fault, FaultAction, KillClients, Member};
        matches!(
            self,
            ClientRequest::Introspect(
                Introspection::ClientList
                    | Introspection::SelectedClients(_)
                    | Introspection::Replicas { .. }
            ) | ClientRequest::Admin(
                Add { .. }
                    | BackupBegin { .. }
                    | Fault { .. }
                    | FaultAction { .. }
                    | KillClients { .. }
                    | Member(_)
            )
        )
    }
}
