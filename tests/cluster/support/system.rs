//! Operating system helpers: descriptors, child processes and files.

use std::borrow::BorrowMut;
use std::path::Path;
use std::process::{Command, Output, Stdio};
use std::sync::mpsc;
use std::time::Duration;
use std::{env, fs, thread};

use rustix::process::{Pid, Resource, Rlimit, Signal, getrlimit, kill_process, setrlimit};
use tempfile::TempDir;

/// A directory for one cluster: in `TMPDIR` if that is set, and otherwise in memory if possible.
///
/// The tests run dozens of servers at once. On one disk, the syncs of one test can stall the
/// servers of another for longer than an election timeout. No test here can tell whether a sync has
/// reached a disk, because a killed process loses no page cache; `tests/storage` covers power loss.
pub fn cluster_directory() -> TempDir {
    const MEMORY: &str = "/dev/shm";
    const FREE_BYTES_MIN: u64 = 2 << 30;
    let free_bytes = rustix::fs::statvfs(MEMORY).map_or(0, |it| it.f_bavail * it.f_frsize);
    let uses_memory = env::var_os("TMPDIR").is_none() && free_bytes >= FREE_BYTES_MIN;
    let in_memory = uses_memory.then(|| TempDir::new_in(MEMORY).ok()).flatten();
    in_memory.unwrap_or_else(|| TempDir::new().expect("a temporary directory"))
}

/// All tests share one process, and several hold hundreds of connections. The default soft limit is
/// 1,024 on Linux and 256 on macOS.
pub fn raise_descriptor_limit() {
    /// The most that macOS accepts.
    const WANTED: u64 = 10_240;
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    let wanted = maximum.map_or(WANTED, |maximum| maximum.min(WANTED));
    if current.is_some_and(|current| current < wanted) {
        setrlimit(Resource::Nofile, Rlimit { current: Some(wanted), maximum }).expect("setrlimit");
    }
}

/// The exit status and both output streams, for assertions and failure messages.
pub fn text(output: &Output) -> String {
    let out = String::from_utf8_lossy(&output.stdout);
    let err = String::from_utf8_lossy(&output.stderr);
    format!("{}\n{out}{err}", output.status)
}

/// Runs a command, and panics if it does not exit within `timeout`.
pub fn output_within(mut command: impl BorrowMut<Command>, timeout: Duration) -> Output {
    let command = command.borrow_mut();
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let child = command.spawn().expect("start the binary");
    let pid = Pid::from_child(&child);
    let (sender, ended) = mpsc::channel();
    thread::spawn(move || sender.send(child.wait_with_output().expect("wait for the child")));
    ended.recv_timeout(timeout).unwrap_or_else(|_| {
        let _ = kill_process(pid, Signal::KILL);
        let printed = ended.recv_timeout(timeout).map(|it| text(&it)).unwrap_or_default();
        panic!("{command:?} did not exit within {timeout:?}: {printed}")
    })
}

/// Compiles C source into a library for `LD_PRELOAD`, and returns its path.
#[cfg(target_os = "linux")]
pub fn build_library(directory: &Path, source: &str) -> std::path::PathBuf {
    let file = directory.join("preload.c");
    let library = directory.join("preload.so");
    fs::write(&file, source).expect("a writable directory");
    let mut compiler = Command::new("cc");
    compiler.args(["-shared", "-fPIC", "-o"]).arg(&library).arg(file);
    let output = compiler.output().expect("start cc");
    assert!(output.status.success(), "{}", text(&output));
    library
}

/// Copies a directory tree with its permissions.
pub fn copy_dir(from: &Path, to: &Path) {
    fs::create_dir_all(to).expect("create the directory");
    let mode = fs::metadata(from).expect("read the metadata").permissions();
    fs::set_permissions(to, mode).expect("set the permissions");
    for entry in fs::read_dir(from).expect("list the directory") {
        let entry = entry.expect("list the directory");
        let target = to.join(entry.file_name());
        if entry.path().is_dir() {
            copy_dir(&entry.path(), &target);
        } else {
            fs::copy(entry.path(), target).expect("copy the file");
        }
    }
}
