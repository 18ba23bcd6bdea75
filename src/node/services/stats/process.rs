//! The memory and processor time of this process.

use std::fs;
use std::time::Duration;

use nix::sys::resource::{UsageWho, getrusage};
use nix::sys::time::{TimeVal, TimeValLike};

/// A field is `None` on a system that does not report it.
pub struct ProcessUsage {
    pub resident_bytes: Option<u64>,
    pub peak_resident_bytes: Option<u64>,
    pub user_cpu: Option<Duration>,
    pub system_cpu: Option<Duration>,
}

impl ProcessUsage {
    pub fn read() -> ProcessUsage {
        // `sysinfo` reports neither the peak, nor user and system time separately.
        let status = fs::read("/proc/self/status").unwrap_or_default();
        let status = String::from_utf8_lossy(&status);
        let usage = getrusage(UsageWho::RUSAGE_SELF).ok();
        let duration = |time: TimeVal| Duration::from_micros(time.num_microseconds() as u64);
        ProcessUsage {
            resident_bytes: bytes(&status, "VmRSS:"),
            peak_resident_bytes: bytes(&status, "VmHWM:"),
            user_cpu: usage.map(|usage| duration(usage.user_time())),
            system_cpu: usage.map(|usage| duration(usage.system_time())),
        }
    }
}

pub fn system_memory_bytes() -> Option<u64> {
    Some(system_memory()?.total_memory()).filter(|bytes| *bytes > 0)
}

/// The current figures of the machine's memory. One that is unknown is 0.
pub fn system_memory() -> Option<sysinfo::System> {
    let mut system = sysinfo::System::new().ok()?;
    system.refresh_memory();
    Some(system)
}

/// The size in a line such as `VmRSS:  5120 kB`.
fn bytes(text: &str, label: &str) -> Option<u64> {
    let kib = text.lines().find_map(|line| line.strip_prefix(label)?.strip_suffix("kB"))?;
    Some(kib.trim().parse::<u64>().ok()? * 1024)
}
