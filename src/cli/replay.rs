//! `--html FILE` of `sim` and `lab run`: writes a replay.

use std::fs::{self, OpenOptions};
use std::path::{Path, PathBuf};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::{Duration, Instant};
use std::{io, thread};

use crate::dashboard::Recording;
use clap::{Args, ValueHint};

use super::exit::Failure;
use super::output;

const PROGRESS_INTERVAL: Duration = Duration::from_secs(3);

#[derive(Args)]
pub struct ReplayArguments {
    /// Write a replay as one self-contained page: of the first seed that fails, or else of the
    /// first seed
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub(super) html: Option<PathBuf>,
    /// The step at which the replay of a long run starts [default: so that it ends with the
    /// violation, or else 0]
    #[arg(long, value_name = "STEP", requires = "html")]
    pub(super) html_from: Option<u64>,
}

impl ReplayArguments {
    /// Fails if the page could not be written, so that no long run is wasted. Changes no file.
    pub fn check(&self) -> Result<(), Failure> {
        let Some(path) = &self.html else { return Ok(()) };
        let opened = match OpenOptions::new().write(true).create_new(true).open(path) {
            Ok(_) => fs::remove_file(path),
            Err(error) if error.kind() != io::ErrorKind::AlreadyExists => Err(error),
            Err(_) => OpenOptions::new().append(true).open(path).map(drop),
        };
        opened.map_err(|error| cannot_write(path, &error))
    }

    /// Writes the page if one was requested. `record` gets the seed and the first step.
    pub fn write(
        &self,
        failed_seed: Option<u64>,
        first_seed: u64,
        record: &dyn Fn(u64, Option<u64>) -> Recording,
    ) -> Result<(), Failure> {
        let Some(path) = &self.html else { return Ok(()) };
        let seed = failed_seed.unwrap_or(first_seed);
        let activity = format!("recording seed {seed}");
        let recording = with_progress(&activity, || record(seed, self.html_from));
        if let Some(from_step) = self.html_from
            && let Some(steps) = recording.run_steps
            && from_step > steps
        {
            return Err(Failure::usage(format!(
                "--html-from {from_step} is too late: seed {seed} ends at step {steps}"
            )));
        }
        let page = recording.to_html();
        fs::write(path, page).map_err(|error| cannot_write(path, &error))?;
        let which = if failed_seed.is_some() { "" } else { " (no seed failed)" };
        output::confirm(&format!("wrote the replay of seed {seed}{which} to {}", path.display()));
        Ok(())
    }
}

/// A recording repeats the run an unknown number of times, so this shows only the time.
fn with_progress<T>(activity: &str, work: impl FnOnce() -> T) -> T {
    output::note(&format!("{activity}…"));
    let start = Instant::now();
    thread::scope(|scope| {
        let (_is_working, done) = mpsc::channel::<()>();
        scope.spawn(move || {
            while done.recv_timeout(PROGRESS_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                output::note(&format!("{activity}: {} s", start.elapsed().as_secs()));
            }
        });
        work()
    })
}

fn cannot_write(path: &Path, error: &io::Error) -> Failure {
    Failure::usage(format!("cannot write the replay to {}: {error}", path.display()))
}
