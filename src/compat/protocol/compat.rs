//! The protocol of the first release, as an adapter over the adapters for the later releases.
//!
//! Released programs match exhaustively on these enums, so they never gain a variant. When
//! `Session` learns a request that has no equivalent here, convert it to an `Input::Reply` with an
//! error.

use std::sync::Arc;

use self::request::Admin;
use super::explain::Way;
use super::{ClientRequest, Dialect, Incoming, InvalidRequest, Reply, Step, functions};
use crate::compat::kv::command::{Query, Write};
use crate::kv::bytes::Bytes;
use crate::protocol::{
    AdminCommand, CloseReason, Introspection, Limits, Route, ScriptCache, Session,
};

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

    forward!(fn push(&mut self, bytes: &[u8]) => 0.push);
    forward!(fn lend(&mut self, received: &mut Vec<u8>) => 0.lend_buffer);
    forward!(fn give_back(&mut self, lent: &mut Vec<u8>) => 0.reclaim_buffer);

    #[allow(clippy::should_implement_trait)]
    pub fn next(&mut self) -> Option<Parsed> {
        let incoming = self.0.next();
        self.0.clear_subscriptions();
        incoming.map(Parsed::of)
    }

    pub fn finish(&mut self) -> Option<Parsed> {
        self.0.finish().map(Parsed::of)
    }

    forward!(fn watched(&mut self, seen: Option<(u64, Vec<bool>)>) => 0.complete_watch);
    forward!(fn is_within_request(&self) -> bool => 0.has_partial_request);
    forward!(fn is_closed(&self) -> bool => 0.is_closed);
    forward!(fn held_bytes(&self) -> usize => 0.held_bytes);
    forward!(fn name(&self) -> &[u8] => 0.name);
    forward!(fn feed_refused(&mut self) => 0.cancel_feed);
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

/// The first release's sections of HELP.
pub(super) mod help {
    use crate::compat::protocol::commands::Category;

    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    pub enum Group {
        Data,
        Transactions,
        Expiry,
        Scan,
        Insight,
        Connection,
    }

    impl Group {
        pub const ALL: [Group; 6] = [
            Group::Data,
            Group::Transactions,
            Group::Expiry,
            Group::Scan,
            Group::Insight,
            Group::Connection,
        ];

        pub(crate) const fn of(category: Category) -> Group {
            match category {
                Category::Transactions => Group::Transactions,
                Category::Expiry => Group::Expiry,
                Category::Scan => Group::Scan,
                Category::Server => Group::Insight,
                Category::Connection => Group::Connection,
                _ => Group::Data,
            }
        }
    }
}
