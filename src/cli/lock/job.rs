//! The command's process group, and the signals for it.
//!
//! The group never becomes the terminal's foreground group, because taking the terminal back needs
//! `sigprocmask`, which is unsafe. So Ctrl-C reaches this process, which passes it on.

use std::io::{self, ErrorKind};
use std::os::unix::process::CommandExt;
use std::process::Command;
use std::sync::mpsc::Sender;
use std::time::Duration;
use std::{fs, thread};

use rustix::process::{
    Pid, Signal, WaitOptions, kill_process_group, test_kill_process_group, waitpgid,
};
use signal_hook::consts::signal::*;
use signal_hook::iterator::Signals;

use super::Event;
use super::watchdog::{Watchdog, uptime};
use crate::cli::exit::{FAILED, Failure};

// As in a shell.
const NOT_EXECUTABLE: i32 = 126;
const NOT_FOUND: i32 = 127;

/// The time for a killed process to finish its system call. The wait needs a limit, because a
/// zombie that nobody reaps stays in its group.
const KILL_TIMEOUT: Duration = Duration::from_secs(1);

pub struct Job {
    /// Also the id of the command's own process.
    group: Pid,
    deadline: Duration,
    watchdog: Watchdog,
}

impl Job {
    pub fn start(
        mut command: Command,
        watchdog: Watchdog,
        deadline: Duration,
    ) -> Result<Job, Failure> {
        let group = command.process_group(0).spawn().map(|child| Pid::from_child(&child));
        let group = group.map_err(|error| {
            let code = if error.kind() == ErrorKind::NotFound { NOT_FOUND } else { NOT_EXECUTABLE };
            Failure::new(code, format!("cannot run {}: {error}", command.get_program().display()))
        })?;
        watchdog.arm(group, deadline);
        Ok(Job { group, deadline, watchdog })
    }

    /// The [`uptime`] at which the group is killed.
    pub fn deadline(&self) -> Duration {
        self.deadline
    }

    pub fn set_deadline(&mut self, deadline: Duration) {
        self.deadline = deadline;
        self.watchdog.arm(self.group, deadline);
    }

    /// A stopped command would not act on the signal, so it is also continued.
    pub fn forward(&self, signal: Signal) {
        self.signal(signal);
        self.signal(Signal::CONT);
    }

    fn signal(&self, signal: Signal) {
        let _may_be_empty = kill_process_group(self.group, signal);
    }

    /// Returns the command's result once, when it has one. As the first process of a container,
    /// this process also inherits the group's orphans.
    pub fn reap(&self) -> Option<Result<i32, Failure>> {
        let options = WaitOptions::NOHANG | WaitOptions::UNTRACED;
        let mut changes = std::iter::from_fn(|| waitpgid(self.group, options).ok()?);
        let (_, status) = changes.find(|(pid, _)| *pid == self.group)?;
        // It would otherwise stay stopped, and hold the lock forever.
        if matches!(status.stopping_signal(), Some(SIGTTIN | SIGTTOU)) {
            let text = "the command cannot use the terminal: give it input from a file or a pipe";
            return Some(Err(Failure::new(FAILED, text)));
        }
        status.exit_status().or(status.terminating_signal().map(exit_code_after)).map(Ok)
    }

    /// Ends every process that is left in the group.
    pub fn stop(self, grace: Duration) {
        let kill_at = self.deadline.min(uptime() + grace);
        self.signal(Signal::TERM);
        if !self.is_empty_by(kill_at) {
            self.signal(Signal::KILL);
            self.is_empty_by(uptime() + KILL_TIMEOUT);
        }
    }

    fn is_empty_by(&self, deadline: Duration) -> bool {
        while uptime() < deadline {
            self.reap();
            if test_kill_process_group(self.group).is_err() {
                return true;
            }
            thread::sleep(Duration::from_millis(5));
        }
        false
    }
}

pub fn exit_code_after(signal: i32) -> i32 {
    128 + signal
}

/// Starts the thread that turns signals into events.
pub(super) fn report_signals(events: Sender<Event>) -> io::Result<()> {
    let ignored = ignored_signals().unwrap_or(0);
    let wanted = [SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGUSR1, SIGUSR2, SIGTSTP].into_iter();
    let wanted = wanted.filter(|signal| ignored & (1 << (signal - 1)) == 0);
    let mut signals = Signals::new(wanted.chain([SIGCHLD]))?;
    thread::spawn(move || {
        for signal in signals.forever().filter_map(Signal::from_named_raw) {
            match signal.as_raw() {
                // Ctrl-Z would stop the renewals, but not the command.
                SIGTSTP => {}
                SIGCHLD => drop(events.send(Event::ChildChanged)),
                _ => drop(events.send(Event::Signal(signal))),
            }
        }
    });
    Ok(())
}

/// A bit for each signal that is ignored, on Linux. A handler would undo the effect of nohup.
fn ignored_signals() -> Option<u64> {
    let status = fs::read_to_string("/proc/self/status").ok()?;
    let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:"))?;
    u64::from_str_radix(mask.trim(), 16).ok()
}
