//! What a session contributes to CLIENT LIST, SLOWLOG, MONITOR and MEMORY USAGE.

use super::{Session, Step};
use crate::kv::bytes::Bytes;
use crate::kv::commands::Flag;
use crate::kv::database::Database;
use crate::kv::request::{Action, Query, Statement};
use crate::protocol::commands::CommandId;
use crate::protocol::types::{InvalidRequest, Reply, TrackingMode};
use crate::protocol::wire::{InputBuffer, Protocol};

/// The part of a session that only those commands use.
#[derive(Clone, Debug, Default)]
pub(super) struct Inspection {
    /// From CLIENT SETINFO, or empty.
    library_name: Bytes,
    library_version: Bytes,
    /// CLIENT NO-EVICT and CLIENT NO-TOUCH, which change nothing but the flags.
    pub(super) is_no_evict: bool,
    pub(super) is_no_touch: bool,
    /// Those of the last EXEC.
    usage_steps: Vec<UsageStep>,
}

/// A MEMORY USAGE in a transaction. It is queued as an EXISTS and a STRLEN, which every version of
/// the state machine can execute, and the caller makes one reply of their two outcomes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct UsageStep {
    /// The position of the STRLEN among the statements.
    pub position: usize,
    pub key_bytes: usize,
}

/// A session as CLIENT LIST shows it.
#[derive(Clone, Debug)]
pub(crate) struct SessionReport {
    pub name: Bytes,
    /// `None` until the connection has authenticated.
    pub user: Option<Bytes>,
    pub database: Database,
    pub library_name: Bytes,
    pub library_version: Bytes,
    /// The protocol of the last reply, as HELLO numbers it.
    pub protocol: i64,
    /// `None` outside MULTI.
    pub queued_commands: Option<usize>,
    pub watched_keys: usize,
    pub transaction_bytes: usize,
    pub input: InputBuffer,
    /// `None` while tracking is off.
    pub tracking: Option<TrackingMode>,
    /// The reply to CLIENT GETREDIR.
    pub redirect_id: i64,
    pub is_redirect_broken: bool,
    pub is_no_evict: bool,
    pub is_no_touch: bool,
}

impl Session {
    /// Whether the client has named this library. Before CLIENT SETINFO existed, libraries put that
    /// in the name of the connection.
    pub(crate) fn uses_library(&self, library: &[u8]) -> bool {
        let names = [&self.inspection.library_name, &self.name];
        names.iter().any(|name| memchr::memmem::find(name, library).is_some())
    }

    pub(crate) fn report(&self) -> SessionReport {
        let Inspection { library_name, library_version, .. } = &self.inspection;
        SessionReport {
            name: self.name.clone(),
            user: self.rights().map(|rights| rights.name().clone()),
            database: self.database,
            library_name: library_name.clone(),
            library_version: library_version.clone(),
            protocol: self.last_protocol().number(),
            queued_commands: self.transaction.queued_commands(),
            watched_keys: self.transaction.watched_count(),
            transaction_bytes: self.transaction.held_bytes(),
            input: self.parser.input_buffer(),
            tracking: self.tracking().map(|options| options.mode),
            redirect_id: self.redirect_id(),
            is_redirect_broken: self.tracking.is_redirect_broken,
            is_no_evict: self.inspection.is_no_evict,
            is_no_touch: self.inspection.is_no_touch,
        }
    }

    /// The protocol of the last request.
    pub(crate) fn last_protocol(&self) -> Protocol {
        self.protocol(self.framing)
    }

    /// The client's address.
    pub(crate) fn peer(&self) -> &str {
        &self.peer
    }

    /// The MEMORY USAGE commands in the EXEC that `next` has just returned.
    pub(crate) fn take_usage_steps(&mut self) -> Vec<UsageStep> {
        std::mem::take(&mut self.inspection.usage_steps)
    }

    pub(super) fn set_library_name(&mut self, name: Bytes) -> Reply {
        self.inspection.library_name = name;
        Reply::Ok
    }

    pub(super) fn set_library_version(&mut self, version: Bytes) -> Reply {
        self.inspection.library_version = version;
        Reply::Ok
    }

    pub(super) fn set_no_evict(&mut self, is_on: bool) -> Reply {
        self.inspection.is_no_evict = is_on;
        Reply::Ok
    }

    pub(super) fn set_no_touch(&mut self, is_on: bool) -> Reply {
        self.inspection.is_no_touch = is_on;
        Reply::Ok
    }

    /// MEMORY USAGE after MULTI.
    pub(super) fn queue_usage(
        &mut self,
        id: CommandId,
        database: Database,
        key: Bytes,
    ) -> Result<Step, InvalidRequest> {
        for query in [Query::Exists { keys: vec![key.clone()] }, Query::Length { key }] {
            let statement = Statement { database, action: Action::Query(query) };
            self.transaction.queue(id, statement, &self.limits)?;
        }
        Ok(Step::Reply(Reply::Text("QUEUED")))
    }

    /// How many of them precede this position.
    pub(super) fn usage_steps_before(&self, position: usize) -> usize {
        self.inspection.usage_steps.partition_point(|step| step.position < position)
    }

    /// Call it before EXEC takes the queue.
    pub(super) fn find_usage_steps(&mut self) {
        let steps = self.transaction.queued().enumerate();
        let usages = steps.filter_map(|(position, (id, statement))| match &statement.action {
            Action::Query(Query::Length { key }) if id.has(Flag::ReportsMemory) => {
                Some(UsageStep { position, key_bytes: key.len() })
            }
            _ => None,
        });
        self.inspection.usage_steps = usages.collect();
    }
}
