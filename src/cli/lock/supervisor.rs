//! Decides when the job is over, or must be stopped.

use std::sync::mpsc::Receiver;
use std::thread;
use std::time::Duration;

use rustix::process::Signal;

use super::job::{Job, exit_code_after};
use super::watchdog::{CLOCK_CHECK_INTERVAL, uptime};
use super::{Event, lost};
use crate::cli::exit::{Failure, LOCK_LOST, OK};
use crate::cli::output;
use crate::config::naming::list;

/// The end of a pipeline often outlasts its script by a moment, and cron mails every message.
const SILENT_LINGER: Duration = Duration::from_secs(2);

/// A daemon may leave its session only just after the command has exited.
const LINGER_MIN: Duration = Duration::from_millis(200);

pub(super) struct Supervisor {
    pub job: Job,
    pub events: Receiver<Event>,
    /// From SIGTERM to SIGKILL.
    pub grace: Duration,
    /// The [`uptime`] until which the lock is kept even if the job has ended.
    pub release_at: Duration,
}

enum Step {
    /// The command has just exited with this code.
    Exited(i32),
    Forwarded(Signal),
    Other,
}

impl Supervisor {
    /// Returns when the lock can be released.
    pub fn run(mut self, linger: Duration) -> Result<i32, Failure> {
        let result = self.wait_for_job(linger);
        if result.is_ok() {
            self.job.exclude_daemons();
        }
        let daemons = self.job.groups.describe_daemons();
        let unfinished = self.job.groups.ids.clone();
        self.job.stop(self.grace);
        let code = result?;
        if !daemons.is_empty() {
            let daemons = daemons.join(", ");
            output::warn(&format!(
                "these daemons go on without the lock: {daemons}; to keep the lock for a program \
                 under setsid, use `setsid --wait`"
            ));
        }
        hold_until(self.release_at, &self.events);
        if unfinished.is_empty() || linger.is_zero() {
            return Ok(code);
        }
        let unfinished = list(unfinished, " ");
        let text = format!(
            "stopped the process groups {unfinished}, which outlasted the command by {linger:?}: \
             let the command wait for them, or raise --linger"
        );
        Err(Failure::new(if code == OK { LOCK_LOST } else { code }, text))
    }

    /// Returns the command's exit code once its descendants have ended, or have had their time.
    fn wait_for_job(&mut self, linger: Duration) -> Result<i32, Failure> {
        let mut code = loop {
            if let Step::Exited(code) = self.step()? {
                break code;
            }
        };
        let exited_at = uptime();
        let mut is_silent = true;
        while !self.job.has_ended() && uptime() < exited_at + linger.max(LINGER_MIN) {
            if is_silent && uptime() >= exited_at + SILENT_LINGER {
                is_silent = false;
                let groups = list(&self.job.groups.ids, " ");
                let text = format!(
                    "the command has exited; waiting up to {linger:?} (--linger) for its \
                     background processes, in the groups {groups}"
                );
                thread::spawn(move || output::warn(&text)); // printing can block
            }
            // The signal may end a process that has not finished, such as a compressor.
            if let (Step::Forwarded(signal), OK) = (self.step()?, code) {
                code = exit_code_after(signal.as_raw());
            }
        }
        Ok(code)
    }

    /// Handles the next event.
    fn step(&mut self) -> Result<Step, Failure> {
        let event = self.events.recv_timeout(CLOCK_CHECK_INTERVAL);
        // The deadline is checked after this. If the watchdog has killed the command while this
        // process was paused, the result must be the lost lock, and not the exit code.
        let result = self.job.reap();
        if uptime() + self.grace >= self.job.deadline() {
            return Err(lost("its lease could not be renewed in time"));
        }
        let mut step = Step::Other;
        match event {
            Ok(Event::Confirmed { until, .. }) => self.job.set_deadline(until),
            Ok(Event::Failed(failure)) => return Err(failure),
            Ok(Event::Signal(signal)) => {
                self.job.forward(signal);
                step = Step::Forwarded(signal);
                if [Signal::INT, Signal::TERM].contains(&signal) {
                    self.release_at = uptime();
                }
            }
            Ok(Event::LeaseGranted(_) | Event::ChildChanged) | Err(_) => {}
        }
        Ok(result.transpose()?.map_or(step, Step::Exited))
    }
}

/// `--hold-at-least`. The job is over, so neither a signal nor a lost lock changes its result.
fn hold_until(release_at: Duration, events: &Receiver<Event>) {
    while uptime() < release_at {
        if let Ok(Event::Signal(_) | Event::Failed(_)) = events.recv_timeout(CLOCK_CHECK_INTERVAL) {
            return;
        }
    }
}
