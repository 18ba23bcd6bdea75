//! Carries the requests of users to the servers.

use super::{World, describe};
use crate::server::gateway::{ClientId, Slot};
use crate::sim::base::{HostId, id_of};

/// The connection of those requests. They are checked in the log, and are not part of the history.
pub(super) const USERS_CLIENT: ClientId = ClientId(u64::MAX - 1);

impl World {
    /// Call at each tick of `host`, so that servers which are cut off receive requests too.
    pub(super) fn run_users(&mut self, host: HostId) {
        if self.nemesis.stopped {
            return;
        }
        let process = self.hosts[usize::from(host)].running();
        let has_version = process.server.check_users_supported().is_ok();
        let Some(request) = self.user_requests.next(&process.state, has_version) else { return };
        let request = [(Slot(self.stats.steps), request)];
        self.trace(|| format!("a user sends to {}: {}", id_of(host), describe::requests(&request)));
        self.record_requests(None, host, &request);
        self.server(host).end_pipeline(USERS_CLIENT);
        self.server(host).submit_requests(request.map(|(slot, it)| (USERS_CLIENT, slot, it)));
    }
}
