//! A [`Connection`] follows the cluster version, which decides what its session accepts.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use super::Connection;
use crate::gateway::Slot;
use crate::kv::cluster::ClusterVersion;
use crate::node::client::reply_queue::Place;
use crate::node::client::settings::RuntimeSettings;
use crate::protocol::types::request::{ClientRequest, ServerCommand};
use crate::protocol::{Protocol, Reply};

/// The cluster version that this server has applied, shared by all connections.
#[derive(Clone, Default)]
pub struct AppliedVersion(Arc<AtomicU32>);

impl AppliedVersion {
    pub fn raise(&self, version: ClusterVersion) {
        if self.get() < version {
            self.0.fetch_max(version.0, Ordering::Release);
        }
    }

    pub fn get(&self) -> ClusterVersion {
        ClusterVersion(self.0.load(Ordering::Acquire)).max(ClusterVersion::V1)
    }
}

impl Connection {
    /// Makes a new connection follow the server's version and settings.
    pub fn following(
        self,
        version: &AppliedVersion,
        settings: &Arc<RuntimeSettings>,
    ) -> Connection {
        Connection { version: version.clone(), settings: Arc::clone(settings), ..self }
    }

    /// Has the driver bring the version up to date. The client has not sent this command, and gets
    /// no reply to it.
    pub(super) fn learn_version(&mut self) {
        if self.is_unavailable() && self.session.holds_sentinel_patterns() {
            return;
        }
        if self.refuse_request(&ClientRequest::Server(ServerCommand::LearnVersion)).is_none() {
            self.schedule(ServerCommand::LearnVersion, Place::new(Protocol::Silence, 0, None));
            self.is_learning_version = true;
        }
    }

    /// Refuses the request that has waited for the version.
    ///
    /// If that is a SELECT, the connection ends. Some clients ignore its error and would use
    /// database 0 from then on, but they send SELECT again on a new connection.
    pub(super) fn fail_to_learn_version(&mut self, slot: Slot, refusal: Reply) {
        if self.session.holds_select() {
            self.reply(slot, Reply::Ok); // the slot is silent
            return self.close_with(refusal);
        }
        self.session.refuse_held_request(refusal.clone());
        self.reply(slot, refusal);
    }
}
