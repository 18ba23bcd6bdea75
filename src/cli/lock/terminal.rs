//! Lends the terminal to the command.
//!
//! The command runs in a background group, so the system stops it when it tries to use the
//! terminal. Only then does it get the terminal, because a pager after `lock` may need it too.

use std::fs::File;

use nix::sys::signal::{SigSet, Signal};
use rustix::process::{Pid, getpgrp};
use rustix::termios::{tcgetpgrp, tcsetpgrp};

/// Dropping it takes the terminal back, for the script that has started this process.
pub struct Foreground {
    terminal: File,
    group: Pid,
}

impl Foreground {
    /// `None` if this process is not in the foreground.
    pub fn give_to(group: Pid) -> Option<Foreground> {
        let terminal = File::open("/dev/tty").ok().filter(|it| tcgetpgrp(it) == Ok(getpgrp()))?;
        // Taking the terminal back from the background would otherwise stop this process.
        SigSet::from(Signal::SIGTTOU).thread_block().ok()?;
        tcsetpgrp(&terminal, group).ok()?;
        Some(Foreground { terminal, group })
    }
}

impl Drop for Foreground {
    fn drop(&mut self) {
        if tcgetpgrp(&self.terminal) == Ok(self.group) {
            let _has_hung_up = tcsetpgrp(&self.terminal, getpgrp());
        }
    }
}
