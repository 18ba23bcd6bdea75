//! The `raft-server` binary, and the settings of its allocator. The subcommands are in `cli`.

#[allow(unsafe_code)]
mod allocator;

use std::env;
use std::ffi::c_long;
use std::os::unix::process::CommandExt;
use std::process::{Command, ExitCode};

use raft_server::internals::config::ADDED_VARIABLES;

#[global_allocator]
static ALLOCATOR: allocator::Allocator = allocator::Allocator;

/// Free pages go back to the system after a small multiple of this time. With the default of
/// seconds, the buffers of busy clients would add up to much more than their budget.
const PURGE_DELAY_MS: c_long = 25;

/// With these variables, mimalloc, glibc and the threads map little more memory than they use.
const SMALL_RESERVATIONS: [(&str, &str); 7] = [
    ("MIMALLOC_ARENA_RESERVE", "32MiB"),
    ("MIMALLOC_ARENA_EAGER_COMMIT", "0"),
    ("MIMALLOC_ARENA_MAX_OBJECT_SIZE", "4MiB"),
    ("MALLOC_ARENA_MAX", "1"),
    // `allocator::THRESHOLD_BYTES_MIN`. glibc would otherwise keep freed blocks of up to 32 MiB.
    ("MALLOC_MMAP_THRESHOLD_", "16384"),
    // Half of the mappings that Linux allows a process by default.
    ("MALLOC_MMAP_MAX_", "32768"),
    ("RUST_MIN_STACK", "524288"),
];

/// With this, a page of the allocator counts only as far as it is used. That splits the mappings,
/// whose number the kernel limits too, so it is set only for a small process.
const PARTIAL_PAGES: (&str, &str) = ("MIMALLOC_PAGE_COMMIT_ON_DEMAND", "1");
const PARTIAL_PAGES_LIMIT_BYTES_MAX: u64 = 2 << 30;

fn main() -> ExitCode {
    restart_if_memory_is_limited();
    mimalloc::option_set(mimalloc::sys::mi_option_purge_delay, PURGE_DELAY_MS);
    raft_server::internals::cli::run(option_env!("RAFT_BUILD_COMMIT"))
}

/// The allocator maps up to 1 GiB before `main` starts. `ulimit -d` and `ulimit -v` count all of
/// that, which can leave nothing for stacks. Only the environment can change it early enough, so
/// the program replaces itself once, in the same process.
fn restart_if_memory_is_limited() {
    let Some(limit_bytes) = *allocator::LIMIT_BYTES else { return };
    let partial_pages = (limit_bytes <= PARTIAL_PAGES_LIMIT_BYTES_MAX).then_some(PARTIAL_PAGES);
    let wanted = || SMALL_RESERVATIONS.into_iter().chain(partial_pages);
    let unset = || wanted().filter(|(name, _)| env::var_os(name).is_none());
    let mut arguments = env::args_os();
    // The settings cannot show a restart: the loader removes glibc's from a privileged program.
    if env::var_os(ADDED_VARIABLES).is_none()
        && unset().next().is_some()
        && let (Ok(program), Some(name)) = (env::current_exe(), arguments.next())
    {
        let names = Vec::from_iter(unset().map(|(name, _)| name)).join(" ");
        let mut command = Command::new(program);
        command.arg0(name).args(arguments).envs(unset()).env(ADDED_VARIABLES, names);
        let _continue_as_is = command.exec();
    }
}
