//! A limit that the kernel enforces on one server's memory.

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::{env, fs, io, process};

use super::MIB;

/// What a server subtracts from `ulimit -d` for the stacks of its threads.
const STACKS_BYTES: usize = 64 * MIB;

/// The files that limit memory and swap, in each version of cgroups.
const VERSION_1: [&str; 2] = ["memory.limit_in_bytes", "memory.memsw.limit_in_bytes"];
const VERSION_2: [&str; 2] = ["memory.max", "memory.swap.max"];

/// Must outlive its server, because only an empty cgroup can be removed.
pub enum Cap {
    Cgroup(Cgroup),
    Ulimit { bytes: usize },
}

impl Cap {
    pub fn new(bytes: usize) -> Cap {
        match env::var("RAFT_TEST_CAP_BY").ok().as_deref() {
            None => Cgroup::create(bytes).map_or(Cap::Ulimit { bytes }, Cap::Cgroup),
            Some("cgroup") => Cap::Cgroup(Cgroup::create(bytes).expect("create a cgroup")),
            Some("ulimit") => Cap::Ulimit { bytes },
            Some(other) => panic!("RAFT_TEST_CAP_BY is cgroup or ulimit, not {other}"),
        }
    }

    /// The command that puts a shell, and what it then executes, under the cap.
    pub fn shell_command(&self) -> String {
        let limit = match self {
            Cap::Cgroup(Cgroup(path)) => format!("echo $$ >'{}/cgroup.procs'", path.display()),
            Cap::Ulimit { bytes } => format!("ulimit -d {}", (bytes + STACKS_BYTES) >> 10),
        };
        format!("ulimit -c 0; {limit} || exit")
    }

    /// The kind of cap, and what the kernel has recorded about it.
    pub fn describe(&self) -> String {
        let Cap::Cgroup(Cgroup(path)) = self else { return "ulimit -d".to_owned() };
        let read = |name| fs::read_to_string(path.join(name)).unwrap_or_default();
        let events = read("memory.oom_control") + &read("memory.events");
        let kills = events.lines().find_map(|line| line.strip_prefix("oom_kill "));
        format!("a cgroup with {} OOM kills", kills.unwrap_or("unknown"))
    }
}

pub struct Cgroup(PathBuf);

impl Cgroup {
    fn create(bytes: usize) -> io::Result<Cgroup> {
        static NEXT: AtomicUsize = AtomicUsize::new(0);
        let name = format!("raft-test-{}-{}", process::id(), NEXT.fetch_add(1, Ordering::Relaxed));
        let path = parent()?.join(name);
        fs::create_dir(&path)?;
        let cgroup = Cgroup(path);
        // The second limit of version 1 is on memory and swap together.
        let ([memory, swap], swap_bytes) = match cgroup.0.join(VERSION_1[0]).exists() {
            true => (VERSION_1, bytes),
            false => (VERSION_2, 0),
        };
        if !cgroup.0.join(memory).exists() {
            return Err(io::Error::other("a new cgroup has no memory controller"));
        }
        fs::write(cgroup.0.join(memory), bytes.to_string())?;
        if cgroup.0.join(swap).exists() {
            fs::write(cgroup.0.join(swap), swap_bytes.to_string())?;
        } else if fs::read_to_string("/proc/swaps").is_ok_and(|it| it.lines().count() > 1) {
            return Err(io::Error::other("the machine has swap that a cgroup cannot limit"));
        }
        Ok(cgroup)
    }
}

impl Drop for Cgroup {
    fn drop(&mut self) {
        if let Err(error) = fs::remove_dir(&self.0) {
            eprintln!("cannot remove {}: {error}", self.0.display());
        }
    }
}

/// Where to create cgroups. In version 2, only the root and cgroups without processes can pass the
/// memory controller on, so most machines need `RAFT_TEST_CGROUP` to name a delegated one.
fn parent() -> io::Result<PathBuf> {
    if let Some(path) = env::var_os("RAFT_TEST_CGROUP") {
        return Ok(path.into());
    }
    let cgroups = fs::read_to_string("/proc/self/cgroup")?;
    let below = |marker: &str, mount: &str| {
        let (_, own) = cgroups.lines().find_map(|line| line.split_once(marker))?;
        Some(Path::new(mount).join(own))
    };
    let own = below(":memory:/", "/sys/fs/cgroup/memory");
    let own = own.or_else(|| below("0::/", "/sys/fs/cgroup"));
    own.ok_or_else(|| io::Error::other("this process is in no cgroup"))
}
