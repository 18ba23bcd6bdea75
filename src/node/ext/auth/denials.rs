//! ACL LOG: this server's recent denied commands and failed attempts.

use std::time::{SystemTime, UNIX_EPOCH};

use parking_lot::Mutex;

use crate::kv::reply::Reply;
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

fn unix_ms() -> u64 {
    let since_epoch = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    u64::try_from(since_epoch.as_millis()).unwrap_or(u64::MAX)
}
