//! The job, which is the command and all its descendants, and the signals for it.
//!
//! The command has a process group of its own. So a signal for the shell's job, such as Ctrl-C,
//! reaches only this process, which passes it on once.

use std::collections::HashSet;
use std::io::{self, ErrorKind};
use std::os::unix::process::CommandExt;
use std::process::Command;
use std::sync::mpsc::Sender;
use std::time::Duration;
use std::{iter, thread};

use rustix::process::{Pid, Signal, WaitOptions, wait};
use signal_hook::consts::signal::*;
use signal_hook::iterator::Signals;

use super::Event;
use super::groups::{Groups, signal_group};
use super::terminal::Foreground;
use super::watchdog::{Watchdog, uptime};
use crate::cli::exit::{FAILED, Failure};
use crate::cli::signals::is_ignored;

// As in a shell.
const NOT_EXECUTABLE: i32 = 126;
const NOT_FOUND: i32 = 127;

/// The time for a killed process to finish its system call. The wait needs a limit, because a
/// zombie that nobody reaps stays in its group.
const KILL_TIMEOUT: Duration = Duration::from_secs(1);

pub struct Job {
    /// The id of the command's own process, and of its group.
    group: Pid,
    pub groups: Groups,
    foreground: Option<Foreground>,
    /// The last SIGINT or SIGTERM. The groups that the command leaves behind get it too.
    termination: Option<Forwarded>,
    deadline: Duration,
    watchdog: Watchdog,
}

/// A signal, and the groups that have got it.
struct Forwarded {
    signal: Signal,
    groups: HashSet<i32>,
}

impl Job {
    pub fn start(
        mut command: Command,
        watchdog: Watchdog,
        deadline: Duration,
    ) -> Result<Job, Failure> {
        let mut groups = Groups::start_adopting();
        let group = command.process_group(0).spawn().map(|child| Pid::from_child(&child));
        let group = group.map_err(|error| {
            let code = if error.kind() == ErrorKind::NotFound { NOT_FOUND } else { NOT_EXECUTABLE };
            Failure::new(code, format!("cannot run {}: {error}", command.get_program().display()))
        })?;
        groups.ids.insert(group.as_raw_pid());
        watchdog.arm(&groups, deadline);
        Ok(Job { group, groups, foreground: None, termination: None, deadline, watchdog })
    }

    /// The [`uptime`] at which the job is killed.
    pub fn deadline(&self) -> Duration {
        self.deadline
    }

    pub fn set_deadline(&mut self, deadline: Duration) {
        self.deadline = deadline;
        self.watchdog.arm(&self.groups, deadline);
    }

    pub fn exclude_daemons(&mut self) {
        self.groups.exclude_daemons();
        self.watchdog.arm(&self.groups, self.deadline);
    }

    /// A process that starts a group, such as `timeout` or a nested lock, passes signals on to it.
    /// So only the topmost groups get the signal.
    pub fn forward(&mut self, signal: Signal) {
        let mut forwarded = Forwarded { signal, groups: HashSet::new() };
        self.deliver(&mut forwarded);
        if [Signal::INT, Signal::TERM].contains(&signal) {
            self.termination = Some(forwarded);
        }
    }

    fn deliver(&self, forwarded: &mut Forwarded) {
        let own = self.groups.ids.get(&self.group.as_raw_pid()).copied();
        for id in self.groups.topmost().chain(own).filter(|id| forwarded.groups.insert(*id)) {
            signal_group(id, forwarded.signal);
            signal_group(id, Signal::CONT); // a stopped process would not act on the signal
        }
    }

    /// Returns the command's result once, when it has one. It also reaps the adopted orphans.
    pub fn reap(&mut self) -> Option<Result<i32, Failure>> {
        let changes = iter::from_fn(|| wait(WaitOptions::NOHANG | WaitOptions::UNTRACED).ok()?);
        let change = changes.filter(|(pid, _)| *pid == self.group).last();
        self.groups.remove_empty();
        let (_, status) = change?;
        if let Some(signal) = status.stopping_signal() {
            return self.continue_after(signal).err().map(Err);
        }
        self.foreground = None;
        if let Some(mut termination) = self.termination.take() {
            self.deliver(&mut termination);
        } else if status.exited() {
            // A command that exits by itself has meant to leave its daemons running.
            self.exclude_daemons();
        }
        status.exit_status().or(status.terminating_signal().map(exit_code_after)).map(Ok)
    }

    /// A command that the terminal has stopped would otherwise hold the lock forever.
    fn continue_after(&mut self, signal: i32) -> Result<(), Failure> {
        match signal {
            SIGTTIN | SIGTTOU => {
                let text = "the command needs the terminal, but lock runs in the background";
                self.foreground = None;
                let foreground = Foreground::give_to(self.group);
                self.foreground = Some(foreground.ok_or_else(|| Failure::new(FAILED, text))?);
            }
            SIGTSTP if self.foreground.is_some() => {}
            _ => return Ok(()),
        }
        self.groups.signal_all(Signal::CONT);
        Ok(())
    }

    /// Whether no process was left at the last [`reap`](Self::reap). A process that starts during
    /// the search is not missed: one of its ancestors is our child, and stays until we reap it.
    pub fn has_ended(&mut self) -> bool {
        if self.groups.ids.is_empty() {
            self.groups.discover();
        }
        self.groups.ids.is_empty()
    }

    /// Ends every process that is left.
    pub fn stop(mut self, grace: Duration) {
        let kill_at = self.deadline.min(uptime() + grace);
        self.groups.signal_all(Signal::TERM);
        let give_up_at = kill_at.max(uptime()) + KILL_TIMEOUT;
        while !self.has_ended() && uptime() < give_up_at {
            if uptime() >= kill_at {
                self.groups.signal_all(Signal::KILL);
            }
            thread::sleep(Duration::from_millis(5));
            self.reap();
        }
    }
}

pub fn exit_code_after(signal: i32) -> i32 {
    128 + signal
}

/// Starts the thread that turns signals into events.
pub(super) fn report_signals(events: Sender<Event>) -> io::Result<()> {
    let wanted = [SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGUSR1, SIGUSR2, SIGTSTP].into_iter();
    let wanted = wanted.filter(|signal| !is_ignored(*signal));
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
