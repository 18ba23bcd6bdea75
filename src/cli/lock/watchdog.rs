//! A second process, which kills the job if its parent is killed or stopped.
//!
//! The parent writes a line with the job's groups and deadline after each renewal. The watchdog
//! kills the job when the deadline passes or the pipe closes. It has a process group of its own, so
//! a signal for the shell's whole job does not reach it. The command is unprotected only between
//! its start and the first line, which follows at once.
//!
//! A killed parent loses the orphans that it had adopted. So the watchdog looks for new groups at
//! each renewal, and can miss only an orphan in a group that was created since then.

use std::io::{self, PipeWriter, Write};
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::time::Duration;
use std::{env, thread};

use rustix::process::Signal;
use rustix::time::{ClockId, clock_gettime};
use signal_hook::consts::signal::*;
use signal_hook::iterator::Signals;

use super::groups::Groups;
use crate::cli::exit::OK;

/// A timeout does not count the time for which the host is suspended, so deadlines are polled.
pub const CLOCK_CHECK_INTERVAL: Duration = Duration::from_millis(25);

/// Unlike an `Instant`, it means the same in both processes, and goes on during a suspend.
pub fn uptime() -> Duration {
    #[cfg(target_os = "linux")]
    let now = clock_gettime(ClockId::Boottime);
    #[cfg(not(target_os = "linux"))]
    let now = clock_gettime(ClockId::Monotonic);
    now.try_into().expect("the uptime is not negative")
}

pub struct Watchdog {
    process: Child,
    pipe: PipeWriter,
}

impl Watchdog {
    pub fn start() -> io::Result<Watchdog> {
        let (reader, pipe) = io::pipe()?;
        rustix::io::ioctl_fionbio(&pipe, true)?;
        let mut command = Command::new(env::current_exe()?);
        command.arg("lock-watchdog").process_group(0).stdin(reader).stdout(Stdio::null());
        Ok(Watchdog { process: command.spawn()?, pipe })
    }

    /// If the watchdog is dead or stopped, the parent still enforces the deadline itself.
    pub fn arm(&self, groups: &Groups, deadline: Duration) {
        let line = serde_json::to_string(&(groups, deadline)).expect("numbers serialize") + "\n";
        drop((&self.pipe).write_all(line.as_bytes()));
    }
}

/// The job has ended by now, except after a panic.
impl Drop for Watchdog {
    fn drop(&mut self) {
        // A dead watchdog may have been reaped with the orphans, and its id given to another.
        if !thread::panicking() && matches!(self.process.try_wait(), Ok(None)) {
            drop(self.process.kill().and_then(|()| self.process.wait()));
        }
    }
}

/// The main function of the watchdog's process.
pub fn run() -> i32 {
    // `pkill raft-server` signals this process too, and it must outlive its parent.
    let _ignored = Signals::new([SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGUSR1, SIGUSR2]);
    let (sender, orders) = channel::<(Groups, Duration)>();
    thread::spawn(move || {
        let parse = |line: io::Result<String>| serde_json::from_str(&line.ok()?).ok();
        io::stdin().lines().map_while(parse).try_for_each(|it| sender.send(it).ok())
    });
    let Ok((mut groups, mut deadline)) = orders.recv() else { return OK };
    loop {
        groups.remove_empty();
        match orders.recv_timeout(CLOCK_CHECK_INTERVAL) {
            Ok((Groups { only_session, .. }, later)) => {
                // The parent looks for new groups less often, so its list would be the older one.
                deadline = later;
                groups.only_session = only_session;
                groups.discover();
            }
            Err(RecvTimeoutError::Timeout) if uptime() < deadline => {}
            Err(_) => break,
        }
    }
    groups.signal_all(Signal::KILL);
    OK
}
