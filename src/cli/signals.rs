//! Which signals the caller has set to be ignored. A handler would undo the effect of `nohup`.

use std::fs;
use std::process::Command;

use signal_hook::consts::SIGHUP;

/// Call it before installing a handler. Without Linux's /proc, only SIGHUP can be recognized.
pub fn is_ignored(signal: i32) -> bool {
    match ignored_mask() {
        Some(mask) => mask & (1 << (signal - 1)) != 0,
        None => signal == SIGHUP && child_survives_hangup(),
    }
}

fn ignored_mask() -> Option<u64> {
    let status = fs::read_to_string("/proc/self/status").ok()?;
    let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:"))?;
    u64::from_str_radix(mask.trim(), 16).ok()
}

/// A child inherits the ignored signals. Asking the system directly would need unsafe code.
fn child_survives_hangup() -> bool {
    Command::new("/bin/sh").args(["-c", "kill -HUP $$"]).status().is_ok_and(|it| it.success())
}
