//! The `raft-server` binary. The subcommands are in `cli`.

use std::process::ExitCode;

fn main() -> ExitCode {
    // A huge page is resident as a whole, however little of it is in use. A failure costs memory
    // and nothing else.
    #[cfg(target_os = "linux")]
    let _ = rustix::thread::disable_transparent_huge_pages(true);
    raft_server::cli::run()
}
