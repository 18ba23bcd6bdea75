//! A second process, which kills the command's group if its parent is killed or stopped.
//!
//! The parent writes a line with the group and its deadline after each renewal. The watchdog kills
//! the group when the deadline passes or the pipe closes. It has a process group of its own, so a
//! signal for the shell's whole job does not reach it. The command is unprotected only between its
//! start and the first line, which follows at once.

use std::io::{self, PipeWriter, Write};
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::time::Duration;
use std::{env, thread};

use rustix::process::{Pid, Signal, kill_process_group};
use rustix::time::{ClockId, clock_gettime};
use signal_hook::consts::signal::*;
use signal_hook::iterator::Signals;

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
    pub fn arm(&self, group: Pid, deadline: Duration) {
        let line = format!("{} {}\n", group.as_raw_nonzero(), deadline.as_millis());
        drop((&self.pipe).write_all(line.as_bytes()));
    }
}

/// Once the group is empty, another group may get its id. After a panic it is not empty.
impl Drop for Watchdog {
    fn drop(&mut self) {
        if !thread::panicking() {
            drop(self.process.kill().and_then(|()| self.process.wait()));
        }
    }
}

/// The main function of the watchdog's process.
pub fn run() -> i32 {
    // `pkill raft-server` signals this process too, and it must outlive its parent.
    let _ignored = Signals::new([SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGUSR1, SIGUSR2]);
    let (sender, orders) = channel();
    thread::spawn(move || {
        io::stdin().lines().map_while(|line| parse(&line.ok()?)).try_for_each(|it| sender.send(it))
    });
    let Ok((group, mut deadline)) = orders.recv() else { return OK };
    loop {
        match orders.recv_timeout(CLOCK_CHECK_INTERVAL) {
            Ok((_, later)) => deadline = later,
            Err(RecvTimeoutError::Timeout) if uptime() < deadline => {}
            Err(_) => break,
        }
    }
    let _may_be_empty = kill_process_group(group, Signal::KILL);
    OK
}

fn parse(line: &str) -> Option<(Pid, Duration)> {
    let (group, deadline_ms) = line.split_once(' ')?;
    // Group 1 would mean every process.
    let group = Pid::from_raw(group.parse().ok().filter(|id| *id > 1)?)?;
    Some((group, Duration::from_millis(deadline_ms.parse().ok()?)))
}
