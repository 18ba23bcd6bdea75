//! Names from earlier releases.
//!
//! Released programs match exhaustively on `Input`, `Request`, `Local`, `Insight`, `Admin` and
//! `Way`, so these never gain a variant. Each is converted from its current counterpart, and only
//! when a program uses it. When `Session` learns a request that has no equivalent here, convert it
//! to an `Input::Reply` with an error.
#![allow(deprecated)]

use std::sync::Arc;

use crate::compat::kv::command::{Query, Write};
use crate::kv::bytes::Bytes;

pub use crate::protocol::Protocol as Dialect;
use crate::protocol::wire::Parser;
use crate::protocol::{
    AdminCommand, CloseReason, Fault, Introspection, Limits, Protocol, Route, ScriptCache, Session,
};
pub use error::{Error, InvalidRequest, Refused, TransactionError, Unknown};
pub use reply::Reply;
pub use session::{ClientRequest, Incoming, Step};

pub(crate) mod commands;
pub mod error;
mod functions;
pub mod reply;
mod session;

pub(crate) mod acl {
    pub use super::functions::{generated_password, get_user, list, user_names};
}

pub(crate) mod wire {
    pub use super::functions::{Decoded, DecodedKind, resp};

    pub(crate) mod line {
        pub use crate::compat::protocol::functions::encode_line as encode;
    }
}

pub mod explain {
    use crate::protocol::Route;
    use crate::protocol::introspect::{self, StatusReport};

    #[deprecated(note = "use `protocol::Route`")]
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    pub enum Way {
        Log,
        Read,
        StaleRead,
        Progress,
        Here,
        Operator,
    }

    #[deprecated(note = "use `introspect::explain`")]
    pub fn explain(command: &str, way: Way, report: &StatusReport) -> Vec<String> {
        let route = match way {
            Way::Log => Route::Write,
            Way::Read => Route::Read,
            Way::StaleRead => Route::StaleRead,
            Way::Progress => Route::AppliedLog,
            Way::Here => Route::Local,
            Way::Operator => Route::Admin,
        };
        introspect::explain(command, route, report)
    }
}

pub mod line {
    pub use crate::protocol::wire::line::{
        LineEnd, encode as print, encode_error_text as print_sentence,
    };
}

pub mod parser {
    pub use crate::protocol::wire::{
        Decoded as Found, DecodedKind as Piece, Framing as Form, Parser,
    };
}

pub mod quoting {
    pub use crate::protocol::wire::quoting::{QuotingError, split};
}

pub mod request {
    pub use super::{Insight, Local, Request};
    pub use crate::protocol::Fault;

    #[deprecated(note = "use `protocol::AdminCommand`")]
    #[derive(Clone, Debug, PartialEq, Eq)]
    pub enum Admin {
        Transfer { to: Option<u32> },
        StepDown,
        Add { server: u32 },
        Remove { server: u32 },
        Snapshot,
        Fault { fault: Fault, is_here: bool },
        BackupBegin { index: u64 },
        BackupRead { index: u64, offset_bytes: u64, count_bytes: usize },
    }
}

pub mod resp {
    pub use crate::protocol::wire::resp::{Version, encode as print};
}

pub mod status {
    pub use crate::protocol::introspect::{
        PeerReport, PeerState, RoleName, StatusError, StatusReport,
    };
}

pub mod why {
    pub use crate::protocol::introspect::{voters_and_quorum as servers_and_majority, why};
}

use explain::Way;
use request::Admin;

#[deprecated(note = "use `Session`")]
#[derive(Clone, Debug)]
pub struct Conversation(Session);

#[deprecated(note = "use `Incoming`")]
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Parsed {
    pub input: Input,
    pub dialect: Dialect,
    pub bytes: usize,
}

#[deprecated(note = "use `Step`")]
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Input {
    Request(Request),
    Reply(Reply),
    Close(CloseReason),
}

#[deprecated(note = "use `ClientRequest`")]
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Request {
    Write(Write),
    Read(Query),
    StaleRead(Query),
    Watch { keys: Vec<Bytes> },
    WaitIndex { index: u64, wait_ms: u64 },
    Feed { prefix: Bytes, from: Option<u64> },
    Local(Local),
}

#[deprecated(note = "use `ClientRequest`")]
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Local {
    Ping { message: Option<Bytes> },
    Echo { message: Bytes },
    Help { command: Option<Bytes> },
    Quit,
    Insight(Insight),
    Admin(Admin),
}

#[deprecated(note = "use `Introspection`")]
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Insight {
    Status,
    Why,
    Explain { command: &'static str, way: Way },
    Info { sections: Vec<Bytes> },
    Log { from: u64, count: usize },
    ConfigGet { patterns: Vec<Bytes> },
    ClientList,
}

impl Conversation {
    pub fn new(
        client_id: u64,
        peer: String,
        limits: Limits,
        scripts: Arc<dyn ScriptCache>,
    ) -> Conversation {
        Conversation(Session::new(client_id, peer, limits, scripts))
    }

    pub fn push(&mut self, bytes: &[u8]) {
        self.0.push(bytes);
    }

    pub fn lend(&mut self, received: &mut Vec<u8>) {
        self.0.lend_buffer(received);
    }

    pub fn give_back(&mut self, lent: &mut Vec<u8>) {
        self.0.reclaim_buffer(lent);
    }

    #[allow(clippy::should_implement_trait)]
    pub fn next(&mut self) -> Option<Parsed> {
        let incoming = self.0.next();
        self.0.clear_subscriptions();
        incoming.map(Parsed::of)
    }

    pub fn finish(&mut self) -> Option<Parsed> {
        self.0.finish().map(Parsed::of)
    }

    pub fn watched(&mut self, seen: Option<(u64, Vec<bool>)>) {
        self.0.complete_watch(seen);
    }

    pub fn is_within_request(&self) -> bool {
        self.0.has_partial_request()
    }

    pub fn is_closed(&self) -> bool {
        self.0.is_closed()
    }

    pub fn held_bytes(&self) -> usize {
        self.0.held_bytes()
    }

    pub fn name(&self) -> &[u8] {
        self.0.name()
    }

    pub fn feed_refused(&mut self) {
        self.0.cancel_feed();
    }
}

impl Parsed {
    fn of(Incoming { step, protocol, bytes, .. }: Incoming) -> Parsed {
        let input = match step {
            Step::Execute(request) => {
                Request::of(request).map_or_else(|error| Input::Reply(error.into()), Input::Request)
            }
            Step::Reply(reply) => Input::Reply(reply),
            Step::Push(_) => Input::Reply(unsupported().into()),
            Step::Close(reason) => Input::Close(reason),
        };
        Parsed { input, dialect: protocol, bytes }
    }
}

pub(super) fn unsupported() -> InvalidRequest {
    InvalidRequest::Other("this server does not have this command".to_owned())
}

pub(super) fn without_users() -> InvalidRequest {
    InvalidRequest::Other("this server has no users".to_owned())
}

impl Request {
    pub(super) fn of(request: ClientRequest) -> Result<Request, InvalidRequest> {
        Ok(match request {
            ClientRequest::Write(write) => Request::Write(write),
            ClientRequest::Read(query) => Request::Read(query),
            ClientRequest::StaleRead(query) => Request::StaleRead(query),
            ClientRequest::Watch { keys, .. } => Request::Watch { keys },
            ClientRequest::WaitIndex { index, wait_ms } => Request::WaitIndex { index, wait_ms },
            ClientRequest::Feed { prefix, from, .. } => Request::Feed { prefix, from },
            ClientRequest::Introspect(it) => Request::Local(Local::Insight(insight(it)?)),
            ClientRequest::Admin(command) => Request::Local(Local::Admin(admin(command)?)),
            ClientRequest::Quit => Request::Local(Local::Quit),
            ClientRequest::MemoryUsage { .. }
            | ClientRequest::Select(_)
            | ClientRequest::LearnVersion
            | ClientRequest::Propose(_)
            | ClientRequest::Evaluate { .. } => return Err(unsupported()),
            ClientRequest::Authenticate { .. } | ClientRequest::Acl(_) => {
                return Err(without_users());
            }
        })
    }

    pub fn bytes(&self) -> usize {
        match self {
            Request::Write(write) => write.bytes(),
            Request::Read(query) | Request::StaleRead(query) => query.bytes(),
            Request::Watch { keys } => keys.iter().map(|key| key.len()).sum(),
            Request::Feed { prefix, .. } => prefix.len(),
            Request::Local(
                Local::Ping { message: Some(bytes) } | Local::Echo { message: bytes },
            ) => bytes.len(),
            Request::Local(_) | Request::WaitIndex { .. } => 0,
        }
    }
}

impl Local {
    pub fn waits(&self) -> bool {
        matches!(
            self,
            Local::Insight(Insight::ClientList)
                | Local::Admin(Admin::Add { .. } | Admin::BackupBegin { .. } | Admin::Fault { .. })
        )
    }

    pub fn reply(&self) -> Option<Reply> {
        match self {
            Local::Ping { message: None } => Some(Reply::Text("PONG")),
            Local::Ping { message: Some(message) } | Local::Echo { message } => {
                Some(Reply::Value(message.clone()))
            }
            Local::Help { command } => Some(functions::help(command.as_ref())),
            Local::Quit => Some(Reply::Ok),
            Local::Insight(_) | Local::Admin(_) => None,
        }
    }
}

fn insight(introspection: Introspection) -> Result<Insight, InvalidRequest> {
    Ok(match introspection {
        Introspection::Status => Insight::Status,
        Introspection::Why => Insight::Why,
        Introspection::Explain { command, route } => Insight::Explain { command, way: way(route) },
        Introspection::Info { sections } => Insight::Info { sections },
        Introspection::Log { from, count } => Insight::Log { from, count },
        Introspection::ConfigGet { patterns } => Insight::ConfigGet { patterns },
        Introspection::ClientList => Insight::ClientList,
        _ => return Err(unsupported()),
    })
}

fn way(route: Route) -> Way {
    match route {
        Route::Write => Way::Log,
        Route::Read => Way::Read,
        Route::StaleRead => Way::StaleRead,
        Route::AppliedLog => Way::Progress,
        Route::Local => Way::Here,
        Route::Admin => Way::Operator,
    }
}

fn admin(command: AdminCommand) -> Result<Admin, InvalidRequest> {
    Ok(match command {
        AdminCommand::Transfer { to } => Admin::Transfer { to },
        AdminCommand::StepDown => Admin::StepDown,
        AdminCommand::Add { server } => Admin::Add { server },
        AdminCommand::Remove { server } => Admin::Remove { server },
        AdminCommand::Snapshot => Admin::Snapshot,
        AdminCommand::Fault { fault, local_only } => Admin::Fault { fault, is_here: local_only },
        AdminCommand::BackupBegin { index } => Admin::BackupBegin { index },
        AdminCommand::BackupRead { index, offset_bytes, count_bytes } => {
            Admin::BackupRead { index, offset_bytes, count_bytes }
        }
        _ => return Err(unsupported()),
    })
}

impl Protocol {
    #[doc(hidden)]
    #[deprecated(note = "use `encode`")]
    pub fn print(self, reply: &Reply, out: &mut Vec<u8>) {
        self.encode(reply, out);
    }
}

impl CloseReason {
    #[doc(hidden)]
    #[deprecated(note = "use `encode_message`")]
    pub fn farewell(self, dialect: Protocol, out: &mut Vec<u8>) {
        self.encode_message(dialect, out);
    }
}

impl Error {
    deprecated!(fn for_programs(&self) -> String => resp_message);
}

impl Fault {
    deprecated!(fn concerns_all(&self) -> bool => is_cluster_wide);
}

impl Parser {
    deprecated!(fn lend(&mut self, received: &mut Vec<u8>) => lend_buffer);
    deprecated!(fn give_back(&mut self, lent: &mut Vec<u8>) => reclaim_buffer);
    deprecated!(fn is_within_request(&self) -> bool => has_partial_request);
}
