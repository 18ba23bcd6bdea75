//! What a session contributes to CLIENT LIST, SLOWLOG and MONITOR.

use super::Session;
use crate::kv::bytes::Bytes;
use crate::kv::database::Database;
use crate::protocol::types::{Reply, TrackingMode};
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
}
