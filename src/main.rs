//! The `raft-server` binary. The subcommands are in `cli`.

mod cli;

use std::process::ExitCode;

/// Unlike the allocator of glibc, mimalloc returns free pages from the middle of its heap.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    // A huge page is resident as a whole, however little of it is in use. A failure costs memory
    // and nothing else.
    #[cfg(target_os = "linux")]
    let _ = rustix::thread::disable_transparent_huge_pages(true);
    cli::run()
}
