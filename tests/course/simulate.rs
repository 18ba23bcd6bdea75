//! The simulator with only the modules that it needs. The grader runs it for one seed at a time:
//!
//! - `simulate check SEED` runs the seed;
//! - `simulate trace SEED` also prints every event;
//! - `simulate record SEED PAGE COMMAND` also writes a replay, which names `COMMAND`.
//!
//! After a violation it exits with 1, and the last line of its standard error describes it in JSON.

#[path = "../../src/dashboard/mod.rs"]
mod dashboard;
#[path = "../../src/gateway/mod.rs"]
mod gateway;
#[path = "../../src/kv/mod.rs"]
mod kv;
#[path = "../../src/limits/mod.rs"]
mod limits;
#[path = "../../src/lua/mod.rs"]
mod lua;
#[path = "../../src/naming.rs"]
mod naming;
#[path = "../../src/raft/mod.rs"]
mod raft;
#[path = "../../src/server/mod.rs"]
mod server;
#[path = "../../src/sim/mod.rs"]
mod sim;
#[path = "../../src/state_file.rs"]
mod state_file;
#[path = "../../src/storage/mod.rs"]
mod storage;

use std::process::ExitCode;

use sim::{CheckResult, Options, Violation};

/// The run length for which the mutants' seeds were found.
const STEPS: u64 = 15_000;

/// Makes Cargo rebuild whenever the grader has seen a change.
const _: Option<&str> = option_env!("RAFT_SOURCE_HASH");

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [mode, seed, rest @ ..] = &arguments[..] else { panic!("a mode and a seed are needed") };
    let seed = seed.parse().expect("a seed is a number");
    let options = Options { steps: STEPS, trace: mode == "trace", ..Options::default() };
    let (result, location) = match rest {
        [page, command] => record(&options, seed, page, command),
        _ => (sim::run_seed(&options, seed).1, None),
    };
    let Err(Violation { property, detail }) = result else { return ExitCode::SUCCESS };
    let report = serde_json::json!({"property": property, "detail": detail, "location": location});
    eprintln!("\n{report}");
    ExitCode::FAILURE
}

/// Also returns the location of a panic.
fn record(
    options: &Options,
    seed: u64,
    page: &str,
    command: &str,
) -> (CheckResult, Option<String>) {
    let mut replay = sim::record(options, seed, None);
    replay.recording.command = Some(command.to_owned());
    if let Some(omitted) = &mut replay.recording.omitted {
        *omitted = "This page shows only the steps before the violation.".to_owned();
    }
    let source = replay.recording.violation.as_mut().and_then(|it| it.source.as_mut());
    let location = source.and_then(|source| {
        *source = source.replace("../../src/", "src/");
        source.split_whitespace().find(|word| word.contains(".rs:")).map(str::to_owned)
    });
    // The grader names the page only if it exists, and the verdict does not depend on it.
    let _ = std::fs::write(page, replay.recording.to_html());
    (replay.result, location)
}
