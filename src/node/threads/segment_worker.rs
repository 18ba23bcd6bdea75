//! The segment worker: preallocates, recycles and removes journal files, so that no write waits for
//! that. The log writer gives it one task at a time.

use crossbeam_channel::{Receiver, Sender, bounded};

use crate::node::error::ServeError;
use crate::node::notifier::Notifier;
use crate::node::spawner::spawn;
use crate::storage::disk::{RealDisk, RealFile, Throttle};
use crate::storage::journal::maintenance::{self, SegmentTask};
use crate::storage::journal::reserve::Spare;
use crate::storage::journal::{Journal, JournalError};

type TaskResult = Result<Option<Spare<RealFile>>, JournalError>;

/// The log writer's channels to the worker.
pub struct SegmentTasks {
    tasks: Sender<SegmentTask>,
    results: Receiver<TaskResult>,
}

impl SegmentTasks {
    /// Starts a worker for the journal on `disk`, which notifies `log_writer` after each task.
    pub fn start(
        disk: RealDisk,
        throttle: Throttle,
        log_writer: Notifier,
    ) -> Result<SegmentTasks, ServeError> {
        let (tasks, queue) = bounded(1);
        let (finished, results) = bounded(1);
        spawn("segment-worker", move || {
            for task in queue {
                if finished.send(maintenance::perform(&disk, &task, &throttle)).is_err() {
                    return;
                }
                log_writer.notify();
            }
        })?;
        Ok(SegmentTasks { tasks, results })
    }

    /// Passes a finished task's result to the journal, and the journal's next task to the worker.
    /// Never blocks. An error is fatal.
    pub fn exchange(&self, journal: &mut Journal<RealDisk>) -> Result<(), JournalError> {
        if let Ok(result) = self.results.try_recv() {
            journal.finish_task(result)?;
        }
        if let Some(task) = journal.take_task() {
            self.tasks.send(task).expect("the segment worker runs until the process exits");
        }
        Ok(())
    }
}
