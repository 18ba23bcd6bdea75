//! Estimates how long a restart would take to apply the log since the last snapshot.
//!
//! The size of the log bounds that time only while entries are cheap. A script of a few bytes can
//! run for a second, so slow entries are timed, and enough of them cause a snapshot.

use std::time::Duration;

use crate::locks::Mutex;
use crate::server::apply::Task;

/// A snapshot is taken once slow entries, such as scripts, have taken this long to apply.
const REPLAY_SECONDS_MAX: u64 = 10;

/// A large store is allowed longer: a second for each this many bytes.
const STORE_BYTES_PER_REPLAY_SECOND: u64 = 10 << 20;

/// The time that slow entries have taken since the last snapshot.
#[derive(Debug, Default)]
pub struct ReplayTime(Mutex<Duration>);

impl ReplayTime {
    /// Starts a batch. Returns whether it has an entry that may be slow.
    pub fn start(&self, tasks: &[Task]) -> bool {
        if tasks.iter().any(|task| matches!(task, Task::Freeze(_) | Task::Restore(_))) {
            *self.0.lock() = Duration::ZERO;
        }
        let may_be_slow = |task: &Task| matches!(task, Task::Apply(_)) && !task.is_short();
        tasks.iter().any(may_be_slow)
    }

    /// Adds the duration of such a batch. Returns whether a snapshot is due. A large store allows
    /// more time, because its snapshot costs more.
    pub fn add(&self, duration: Duration, store_bytes: u64) -> bool {
        let seconds_max = REPLAY_SECONDS_MAX.max(store_bytes / STORE_BYTES_PER_REPLAY_SECOND);
        let mut total = self.0.lock();
        *total += duration;
        let is_due = total.as_secs() >= seconds_max;
        if is_due {
            *total = Duration::ZERO;
        }
        is_due
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::types::SnapshotId;

    const HALF: Duration = Duration::from_secs(REPLAY_SECONDS_MAX / 2);

    #[test]
    fn slow_entries_make_a_snapshot_due_once() {
        let time = ReplayTime::default();
        assert_eq!([(); 3].map(|()| time.add(HALF, 0)), [false, true, false]);
        assert!(!time.start(&[Task::Freeze(SnapshotId::default())]));
        assert!(!time.add(HALF, 0), "any snapshot resets the time");
        assert!(!time.add(HALF, 2 * REPLAY_SECONDS_MAX * STORE_BYTES_PER_REPLAY_SECOND));
    }
}
