//! What a [`Connection`] adds to its writes from the [applied scripts](super::AppliedScripts).

use crate::kv::cluster::since;
use crate::kv::request::{Proposal, StoreLimit};
use crate::node::client::Connection;

impl Connection {
    pub fn prepare_scripts(&self, proposal: &mut Proposal) {
        let prepare = |call| self.ext.scripts.prepare(call, self.settings.is_at_max_memory());
        proposal.script_calls().for_each(prepare);
    }

    /// The limit for a write that drains the store, if there is one and the log can carry it.
    pub fn store_limit(&self) -> Option<StoreLimit> {
        self.ext.scripts.store_limit().filter(|_| self.settings.version() >= since::STORE_RESERVE)
    }
}
