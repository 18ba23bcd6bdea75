//! Runs the student's code in child processes, so that no mistake can hang or crash the grader.

use std::fs::{self, File};
use std::io::{self, Read, Seek, SeekFrom};
use std::os::unix::process::ExitStatusExt;
use std::path::Path;
use std::process::{ExitStatus, Stdio};
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use super::cargo::SOURCE_HASH;
use super::limits::{
    GRADER_FILE_BYTES_MAX, GRADER_MEMORY_BYTES_MAX, GRADER_OUTPUT_BYTES_MAX, GRADER_WAIT_FACTOR,
};
use super::{CourseError, Submission, from_root};
use crate::config::user_command;

/// The signals for exceeding the limits on processor time and on the size of a file.
const SIGXCPU: i32 = 24;
const SIGXFSZ: i32 = 25;

const POLL_INTERVAL: Duration = Duration::from_millis(2);

/// How a program has ended.
pub(super) enum Outcome {
    Passed,
    /// The program has failed. The string is the end of its standard error.
    Failed(String),
    /// The program has exceeded a limit. The strings are a sentence that says which limit, and the
    /// end of its standard error.
    Endless(&'static str, String),
}

/// Where a program's standard output goes.
pub(super) enum Output<'a> {
    Hidden,
    Shown,
    File(&'a File),
}

/// A program with a limit on its processor time. Unlike elapsed time, processor time does not grow
/// when the machine is busy.
pub(super) struct Program<'a> {
    pub path: &'a Path,
    /// The student's copy. A test of a cluster runs Cargo itself, which must find this copy and
    /// must consider its build up to date.
    pub submission: &'a Submission<'a>,
    pub seconds_max: u64,
    pub output: Output<'a>,
}

impl Program<'_> {
    pub(super) fn run(&self, arguments: &[&str]) -> Result<Outcome, CourseError> {
        let failed = |error| CourseError::io("run", self.path, &error);
        let mut stderr = unnamed_file(self.path).map_err(failed)?;
        let status = self.wait(arguments, &stderr).map_err(failed)?;
        let text = read_end(&mut stderr).map_err(failed)?;
        let signal = status.map_or(Some(SIGXCPU), |status| status.signal());
        let why = if status.is_some_and(|it| it.success()) {
            return Ok(Outcome::Passed);
        } else if signal == Some(SIGXCPU) {
            "it does not end: look for an endless loop"
        } else if signal == Some(SIGXFSZ) {
            "it prints too much: look for an endless loop"
        } else if text.contains("has overflowed its stack") {
            "it overflows the stack: look for an endless recursion"
        } else if text.contains("memory allocation of") {
            "it runs out of memory: look for an endless loop"
        } else {
            return Ok(Outcome::Failed(from_root(&text)));
        };
        Ok(Outcome::Endless(why, text))
    }

    /// `None` if the program had to be killed.
    fn wait(&self, arguments: &[&str], stderr: &File) -> io::Result<Option<ExitStatus>> {
        // Not every system has a limit on the address space, so a failed `ulimit` is ignored.
        let seconds = self.seconds_max;
        let kibibytes = GRADER_MEMORY_BYTES_MAX >> 10;
        let blocks = GRADER_FILE_BYTES_MAX / 512;
        let limits = format!(
            "ulimit -c 0; ulimit -S -t {seconds}; ulimit -f {blocks}; ulimit -v {kibibytes}"
        );
        let mut child = user_command("/bin/sh")
            .args(["-c", &format!("{{ {limits}; }} 2>/dev/null; exec \"$0\" \"$@\"")])
            .arg(self.path)
            .args(arguments)
            .env("RUST_BACKTRACE", "0")
            .env(SOURCE_HASH, self.submission.source_hash.to_string())
            .current_dir(self.submission.directory)
            // Otherwise glibc reserves 64 MiB of the address space for each thread.
            .env("MALLOC_ARENA_MAX", "2")
            .stdin(Stdio::null())
            .stdout(match self.output {
                Output::Hidden => Stdio::null(),
                Output::Shown => Stdio::inherit(),
                Output::File(file) => file.try_clone()?.into(),
            })
            .stderr(stderr.try_clone()?)
            .spawn()?;
        let start = Instant::now();
        let timeout = Duration::from_secs(seconds.saturating_mul(GRADER_WAIT_FACTOR));
        // A program whose output is shown may be waiting for a pager.
        while matches!(self.output, Output::Shown) || start.elapsed() < timeout {
            if let Some(status) = child.try_wait()? {
                return Ok(Some(status));
            }
            thread::sleep(POLL_INTERVAL);
        }
        child.kill()?;
        child.wait().map(|_| None)
    }
}

/// A file beside `program` that disappears when it is closed.
pub(super) fn unnamed_file(program: &Path) -> io::Result<File> {
    static COUNT: AtomicU64 = AtomicU64::new(0);
    let number = COUNT.fetch_add(1, Ordering::Relaxed);
    let path = program.with_file_name(format!("output-{}-{number}", std::process::id()));
    let file = File::options().read(true).write(true).create(true).truncate(true).open(&path)?;
    fs::remove_file(path).map(|()| file)
}

fn read_end(file: &mut File) -> io::Result<String> {
    let length = file.metadata()?.len();
    file.seek(SeekFrom::Start(length.saturating_sub(GRADER_OUTPUT_BYTES_MAX)))?;
    let mut bytes = Vec::new();
    file.read_to_end(&mut bytes)?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

/// Runs the jobs `0..count` in order, and starts none after an error or an endless job.
/// Returns the jobs that have not passed, with their numbers, and how many have.
pub(super) fn run_all(
    count: u64,
    is_parallel: bool,
    run: &(dyn Fn(u64) -> Result<Outcome, CourseError> + Sync),
) -> Result<(Vec<(u64, Outcome)>, u64), CourseError> {
    let jobs = Mutex::new(0..count);
    let is_over = AtomicBool::new(false);
    let passed = AtomicU64::new(0);
    let next = || jobs.lock().ok().filter(|_| !is_over.load(Ordering::Relaxed))?.next();
    let work = || {
        let mut failures = Vec::new();
        while let Some(job) = next() {
            let outcome = run(job);
            is_over
                .fetch_or(matches!(outcome, Ok(Outcome::Endless(..)) | Err(_)), Ordering::Relaxed);
            match outcome? {
                Outcome::Passed => _ = passed.fetch_add(1, Ordering::Relaxed),
                outcome => failures.push((job, outcome)),
            }
        }
        Ok(failures)
    };
    let mut failures = Vec::new();
    thread::scope(|scope| {
        let processors = thread::available_parallelism().map_or(1, usize::from);
        let workers = if is_parallel { processors } else { 1 };
        for worker in Vec::from_iter((0..workers).map(|_| scope.spawn(work))) {
            failures.extend(worker.join().expect("a worker does not panic")?);
        }
        Ok::<(), CourseError>(())
    })?;
    failures.sort_by_key(|(job, _)| *job);
    Ok((failures, passed.into_inner()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failure_and_an_endless_loop_are_told_apart() {
        let directory = tempfile::tempdir().expect("a directory");
        let path = &directory.path().join("sh");
        std::os::unix::fs::symlink("/bin/sh", path).expect("a link");
        let submission = &Submission::new(directory.path(), "").expect("a submission");
        let program = Program { path, submission, seconds_max: 1, output: Output::Hidden };
        let run = |script| program.run(&["-c", script]).expect("the shell starts");
        assert!(matches!(run("true"), Outcome::Passed));
        assert!(matches!(run("echo why >&2; exit 3"), Outcome::Failed(text) if text == "why\n"));
        assert!(matches!(run("while :; do :; done"), Outcome::Endless(..)));
    }
}
