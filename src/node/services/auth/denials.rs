//! ACL LOG: this server's recent denied commands and failed attempts.

use crate::kv::reply::Reply;
use crate::locks::Mutex;
use crate::node::shared_server::unix_ms;
use crate::protocol::acl::{Denial, DenialLog};

/// The bounded log, with a lock and a clock.
#[derive(Default)]
pub struct Denials(Mutex<DenialLog>);

impl Denials {
    /// Adds a denial, or counts it with an equal one.
    pub fn record(&self, denial: Denial) {
        self.0.lock().record(denial, unix_ms());
    }

    pub fn reply(&self, count: usize) -> Reply {
        self.0.lock().render(count, unix_ms())
    }

    /// ACL LOG RESET.
    pub fn clear(&self) {
        self.0.lock().clear();
    }
}
