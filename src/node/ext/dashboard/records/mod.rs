//! What a server keeps for the dashboard between two requests.
//!
//! | file | contents |
//! |---|---|
//! | `report.rs` | a server's report, and a viewer's position in it |
//! | `timeline.rs` | the recent events and messages |
//! | `capture.rs` | the latest copy of the Raft state |
//! | `tail.rs` | which entries of the log that copy includes |
//! | `store.rs` | the latest copies of the keys and values that viewers have selected |
//! | `mirror.rs` | what is known of a peer's report |

pub mod capture;
pub mod mirror;
pub mod report;
pub mod store;
mod tail;
pub mod timeline;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use self::capture::{Capture, Captures};
use self::mirror::Mirror;
use self::report::{Sample, unix_time_ms};
use self::store::LatestStores;
use self::timeline::Timeline;
use crate::dashboard::Narration;
use crate::locks::Mutex;
use crate::node::services::memory::PoolReport;
use crate::server::Server;

/// No thread waits for the server mutex while it holds one of these locks.
pub struct Records {
    /// Tells this process from all earlier ones, whose sequence numbers mean something else.
    pub run: u32,
    pub timeline: Arc<Timeline>,
    pub captures: Captures,
    pub store: LatestStores,
    pub samples: Mutex<VecDeque<Sample>>,
    /// The memory as of the last sample.
    pub pools: Mutex<Vec<PoolReport>>,
    /// By server id. It is empty without a viewer.
    pub mirrors: Mutex<BTreeMap<u32, Arc<Mirror>>>,
}

impl Records {
    pub fn new(timeline: Arc<Timeline>) -> Records {
        let captures = Default::default();
        let store = Default::default();
        let samples = Default::default();
        let pools = Default::default();
        let mirrors = Default::default();
        Records { run: fastrand::u32(1..), timeline, captures, store, samples, pools, mirrors }
    }

    /// Adds a sentence about a fault to the timeline.
    pub fn narrate_fault(&self, text: String) {
        self.timeline.narrate(Narration::new(None, "fault", text), unix_time_ms());
    }

    /// Call it at the start of a pause. Reports show this state while the mutex is held.
    pub fn remember_state(&self, server: &Server) {
        self.captures.store(Capture::of(server), Vec::new());
    }
}
