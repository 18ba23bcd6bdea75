//! The memory and processor time of this process, from `/proc`.

use std::fs;
use std::time::Duration;

/// The unit of the times in `/proc/self/stat`, whatever the frequency of the kernel's own timer.
const CLOCK_TICK_MS: u64 = 10;

/// A field is `None` on a system that does not report it.
pub struct ProcessUsage {
    pub resident_bytes: Option<u64>,
    pub peak_resident_bytes: Option<u64>,
    pub user_cpu: Option<Duration>,
    pub system_cpu: Option<Duration>,
}

impl ProcessUsage {
    pub fn read() -> ProcessUsage {
        let [status, stat] = ["/proc/self/status", "/proc/self/stat"].map(read);
        // The second field is the program's name in parentheses, which may contain spaces.
        let fields = stat.rsplit(')').next().unwrap_or_default().split_whitespace();
        let cpu = |field: usize| {
            let ticks: u64 = fields.clone().nth(field - 3)?.parse().ok()?;
            Some(Duration::from_millis(ticks * CLOCK_TICK_MS))
        };
        ProcessUsage {
            resident_bytes: bytes(&status, "VmRSS:"),
            peak_resident_bytes: bytes(&status, "VmHWM:"),
            user_cpu: cpu(14),
            system_cpu: cpu(15),
        }
    }
}

pub fn system_memory_bytes() -> Option<u64> {
    bytes(&read("/proc/meminfo"), "MemTotal:")
}

fn read(file: &str) -> String {
    String::from_utf8_lossy(&fs::read(file).unwrap_or_default()).into_owned()
}

/// The size in a line such as `VmRSS:  5120 kB`.
fn bytes(text: &str, label: &str) -> Option<u64> {
    let kib = text.lines().find_map(|line| line.strip_prefix(label)?.strip_suffix("kB"))?;
    Some(kib.trim().parse::<u64>().ok()? * 1024)
}
