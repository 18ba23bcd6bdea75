//! The segment worker: preallocates, recycles and removes journal files, so that no write waits for
//! that. The log writer gives it one task at a time.

use crossbeam_channel::{Receiver, Sender, bounded};

use crate::node::notifier::Notifier;
use crate::storage::disk::{RealDisk, RealFile, Throttle};
use crate::storage::journal::maintenance::{self, SegmentTask};
use crate::storage::journal::reserve::Spare;
use crate::storage::journal::{Journal, JournalError};

type TaskResult = Result<Option<Spare<RealFile>>, JournalError>;

/// The worker's side.
pub struct SegmentWorker {
    disk: RealDisk,
    throttle: Throttle,
    tasks: Receiver<SegmentTask>,
    results: Sender<TaskResult>,
    log_writer: Notifier,
}

/// The log writer's side.
pub struct SegmentTasks {
    tasks: Sender<SegmentTask>,
    results: Receiver<TaskResult>,
}

impl SegmentWorker {
    /// A worker for the journal on `disk`, which notifies `log_writer` after each task.
    pub fn new(disk: RealDisk, throttle: Throttle, log_writer: Notifier) -> (Self, SegmentTasks) {
        let (task_sender, tasks) = bounded(1);
        let (results, result_receiver) = bounded(1);
        let worker = SegmentWorker { disk, throttle, tasks, results, log_writer };
        (worker, SegmentTasks { tasks: task_sender, results: result_receiver })
    }

    /// The body of the thread.
    pub fn run(self) {
        for task in &self.tasks {
            let result = maintenance::perform(&self.disk, &task, &self.throttle);
            if self.results.send(result).is_err() {
                return;
            }
            self.log_writer.notify();
        }
    }
}

impl SegmentTasks {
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
