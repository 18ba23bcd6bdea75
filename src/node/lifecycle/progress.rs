//! Logs the progress of a slow start, once a second.

use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use crossbeam_channel::{RecvTimeoutError, Sender, bounded};

use crate::locks::Mutex;

const LOG_INTERVAL: Duration = Duration::from_secs(1);

/// The current stage of the start. Clones share it.
#[derive(Clone, Debug)]
pub struct Progress {
    /// When recovery began.
    pub started: Instant,
    stage: Arc<Mutex<&'static str>>,
}

impl Progress {
    /// The stage between FAULT CRASH and FAULT RESTART.
    pub const CRASHED: &'static str = "crashed by FAULT CRASH";

    pub fn new(stage: &'static str) -> Progress {
        Progress { started: Instant::now(), stage: Arc::new(Mutex::new(stage)) }
    }

    pub fn stage(&self) -> &'static str {
        *self.stage.lock()
    }

    pub fn set_stage(&self, stage: &'static str) {
        *self.stage.lock() = stage;
    }

    /// Starts a thread that logs the stage until the result is dropped.
    pub fn log_periodically(&self) -> Sender<()> {
        let (sender, dropped) = bounded(0);
        let progress = self.clone();
        let log = move || {
            while dropped.recv_timeout(LOG_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                let seconds = progress.started.elapsed().as_secs();
                log::info!("still {} seconds={seconds}", progress.stage());
            }
        };
        if let Err(error) = thread::Builder::new().name("progress".to_owned()).spawn(log) {
            log::warn!("cannot start a thread to log the progress: {error}");
        }
        sender
    }
}
