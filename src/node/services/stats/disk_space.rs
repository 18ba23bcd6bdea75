//! What the disk monitor has last found, and the problems that follow from it.

use std::path::PathBuf;

use crate::node::services::problems::Problem;
use crate::server::gateway::{Level, Space};

/// Space is low once less than this part of the limit is left beyond the reserve.
const LOW_DIVISOR: u64 = 5;

#[derive(Default)]
pub struct SpaceReport {
    pub space: Space,
    /// What is kept for the next snapshot and for deletions.
    pub reserve_bytes: u64,
    pub limit: Limit,
    /// The directories that a repair or a restore has set aside, with their sizes. They are
    /// measured only while the file system is short of space.
    pub set_aside: Vec<(PathBuf, u64)>,
    /// Why the last measurement has failed.
    pub error: Option<String>,
}

/// What limits the size of the data directory.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub enum Limit {
    Quota,
    #[default]
    FileSystem,
    /// The file system reports free space, but refuses to allocate it.
    Refusal,
}

impl SpaceReport {
    pub fn is_short(&self) -> bool {
        let Space { level, used_bytes, limit_bytes } = self.space;
        let spare_bytes = limit_bytes.saturating_sub(used_bytes + self.reserve_bytes);
        level < Level::Ample || spare_bytes < limit_bytes / LOW_DIVISOR
    }

    pub fn problems(&self) -> Vec<Problem> {
        let mut problems = Vec::from_iter(self.is_short().then(|| self.shortage()));
        if !self.set_aside.is_empty() {
            let describe =
                |(path, bytes): &(PathBuf, u64)| format!("{} ({bytes} bytes)", path.display());
            let list = Vec::from_iter(self.set_aside.iter().map(describe)).join(", ");
            problems.push(Problem::warning(
                "set-aside-files",
                format!("files that were set aside take space that the server needs: {list}"),
                "move them to another volume, or delete them if the other servers are intact",
            ));
        }
        let advice = "check that the volume is mounted, and that the server may read it";
        problems.extend(self.error.iter().map(|it| Problem::error("disk-unreadable", it, advice)));
        problems
    }

    fn shortage(&self) -> Problem {
        let Space { level, used_bytes, limit_bytes } = self.space;
        let (cause, advice) = match self.limit {
            Limit::Quota => ("the limit is storage.quota_bytes", "raise it, or delete keys"),
            Limit::FileSystem => {
                ("the limit is the space on the file system", "free or add space, or delete keys")
            }
            Limit::Refusal => {
                ("the file system refuses to allocate more", "check its quotas, or delete keys")
            }
        };
        let state = format!(
            "used={used_bytes} limit={limit_bytes} reserve={}: {cause}",
            self.reserve_bytes
        );
        let effect = match level {
            Level::Ample => {
                return Problem::warning("disk-low", format!("disk nearly full {state}"), advice);
            }
            Level::Low => {
                "The reserve is kept for a snapshot and for deletions, so writes that need space \
                 are refused"
            }
            Level::None => "Only terms and votes are stored, and no entry is acknowledged",
        };
        Problem::error("disk-full", format!("disk full {state}. {effect}"), advice)
    }
}
