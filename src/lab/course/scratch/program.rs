//! Runs a student's program, and explains a hang, a crash or a line that is not an answer.

use std::io::{self, BufRead, BufReader, ErrorKind, Read, Write};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{self, Receiver};
use std::thread;
use std::time::{Duration, Instant};

use super::limits::{SCRATCH_ANSWER_TIMEOUT, SCRATCH_LINE_BYTES_MAX, SCRATCH_SHOWN_BYTES_MAX};
use super::properties::{Check, NO_CRASH, NO_HANG, VALID_ANSWER, Violation};
use super::protocol::{Answer, Event, Input};
use crate::config::user_command;
use crate::lab::course::CourseError;
use crate::lab::course::grader::DESCRIPTION;
use crate::lab::course::grader::limits::GRADER_MEMORY_BYTES_MAX;

/// How long a program that has closed its output may take to finish its error message.
const EXIT_TIMEOUT: Duration = Duration::from_secs(1);

/// A shell command that starts one server.
#[derive(Clone)]
pub struct Program {
    pub(super) directory: PathBuf,
    command: String,
}

/// How much of a process appears on this process's standard error.
#[derive(Clone, Copy, PartialEq)]
pub enum Echo {
    Nothing,
    Stderr,
    StderrAndLines,
}

pub struct Process {
    child: Child,
    /// Kills the program's whole process group when its own input closes. So no endless loop
    /// outlives the grader, however the grader ends.
    watchdog: Child,
    /// Sockets, because pipes have no timeouts.
    input: UnixStream,
    output: BufReader<UnixStream>,
    stderr_tail: Receiver<String>,
    echo: Echo,
    /// The size of the cluster, from the last `start`.
    size: u32,
    name: String,
}

/// An event and its answer, as lines.
pub struct Exchange {
    pub event: String,
    pub answer: String,
}

impl Program {
    /// Whether this is the exercise `scratch`. A student may add a `run` to any other exercise.
    pub fn is_in(directory: &Path) -> bool {
        directory.join("run").is_file() && !directory.join(DESCRIPTION).exists()
    }

    /// The given command, or else the directory's `run` script after its `build` script.
    pub fn prepare(directory: &Path, command: Option<&str>) -> Result<Program, CourseError> {
        if !directory.is_dir() {
            return Err(CourseError::Usage(format!("{directory:?} is not a directory")));
        } else if command.is_none() && !Program::is_in(directory) {
            return Err(CourseError::Usage(format!(
                "{directory:?} is not the exercise scratch. Name a program with --run COMMAND"
            )));
        } else if command.is_none() && directory.join("build").is_file() {
            let status = shell("./build >&2").current_dir(directory).status();
            if !status.map_err(|it| CourseError::io("build", directory, &it))?.success() {
                return Err(CourseError::Failed(format!("./build has failed in {directory:?}")));
            }
        }
        Ok(Program { directory: directory.into(), command: command.unwrap_or("exec ./run").into() })
    }

    pub(super) fn spawn(&self, echo: Echo) -> Check<Process> {
        let failed = |error| Violation::new(NO_CRASH, format!("cannot start the program: {error}"));
        self.try_spawn(echo).map_err(failed)
    }

    fn try_spawn(&self, echo: Echo) -> io::Result<Process> {
        let (input, stdin) = UnixStream::pair()?;
        let (output, stdout) = UnixStream::pair()?;
        input.set_write_timeout(Some(SCRATCH_ANSWER_TIMEOUT))?;
        output.set_read_timeout(Some(SCRATCH_ANSWER_TIMEOUT))?;
        let watchdog = shell("read _; kill -9 0").stdin(Stdio::piped()).process_group(0).spawn()?;
        // Not the address space, of which the runtimes of Go, Java and Node.js reserve far more.
        let limits = format!("ulimit -c 0; ulimit -S -d {}", GRADER_MEMORY_BYTES_MAX >> 10);
        // A JVM sizes its default heap by the host's memory, and cannot start if that is too much.
        let java_options = std::env::var("JAVA_TOOL_OPTIONS").unwrap_or_default();
        let mut child = shell(&format!("{{ {limits}; }} 2>/dev/null; {}", self.command))
            .current_dir(&self.directory)
            .env("PYTHONHASHSEED", "0")
            .env("JAVA_TOOL_OPTIONS", format!("-XX:ErgoHeapSizeLimit=1g {java_options}"))
            .process_group(watchdog.id().cast_signed())
            .stdin(OwnedFd::from(stdin))
            .stdout(OwnedFd::from(stdout))
            .stderr(if echo == Echo::Nothing { Stdio::piped() } else { Stdio::inherit() })
            .spawn()?;
        let (sender, stderr_tail) = mpsc::channel();
        if let Some(stderr) = child.stderr.take() {
            thread::Builder::new().spawn(move || sender.send(tail(stderr)))?;
        }
        let output = BufReader::new(output);
        let name = String::new();
        Ok(Process { child, watchdog, input, output, stderr_tail, echo, size: 0, name })
    }
}

impl Process {
    /// Sends one event, and waits for its answer. After an error, the process is unusable.
    pub fn exchange(&mut self, input: &Input) -> Check<(Answer, Exchange)> {
        if let Event::Start { id, servers, .. } = input.event {
            self.name = id.to_string();
            self.size = servers.len() as u32;
        }
        let event = serde_json::to_string(input).expect("an event is JSON") + "\n";
        self.show('>', &event);
        // If the program has gone, then what it has printed says more than a failed write.
        let _ = self.input.write_all(event.as_bytes());
        let mut line = Vec::new();
        let result = self.read_line(&mut line).map_err(|it| it.kind());
        let answer = String::from_utf8_lossy(&line).into_owned();
        self.show('<', &answer);
        let (property, problem) = match result
            .map(|()| Answer::parse(&answer, input.seq, self.size))
        {
            Ok(Ok(parsed)) => return Ok((parsed, Exchange { event, answer })),
            Ok(Err(why)) => (VALID_ANSWER, format!("prints a line that is not an answer: {why}")),
            Err(ErrorKind::InvalidData) => (VALID_ANSWER, "prints a line of over 1 MiB".into()),
            Err(ErrorKind::WouldBlock | ErrorKind::TimedOut) => {
                let advice = "Look for an endless loop, or a missing newline or flush";
                (NO_HANG, format!("does not answer within {SCRATCH_ANSWER_TIMEOUT:?}. {advice}"))
            }
            Err(_) => (NO_CRASH, "exits without an answer".into()),
        };
        // Ending the program closes its standard error. One that crashes may still be writing it.
        self.watchdog.stdin.take_if(|_| property != NO_CRASH);
        let stderr = self.stderr_tail.recv_timeout(EXIT_TIMEOUT).unwrap_or_default();
        let violation = Violation::new(property, format!("{} {problem}", self.name));
        Err(violation
            .quoting("event", &event)
            .quoting("answer", &answer)
            .quoting("stderr", &stderr))
    }

    fn show(&self, direction: char, line: &str) {
        if self.echo == Echo::StderrAndLines {
            let _ = writeln!(io::stderr(), "{} {direction} {}", self.name, line.trim_end());
        }
    }

    fn read_line(&mut self, line: &mut Vec<u8>) -> io::Result<()> {
        let start = Instant::now();
        while !line.ends_with(b"\n") {
            let count = match self.output.fill_buf() {
                Err(error) if error.kind() == ErrorKind::Interrupted => continue,
                buffer => buffer?.read_until(b'\n', line)?,
            };
            self.output.consume(count);
            if count == 0 {
                return Err(ErrorKind::UnexpectedEof.into());
            } else if line.len() > SCRATCH_LINE_BYTES_MAX {
                return Err(ErrorKind::InvalidData.into());
            } else if !line.ends_with(b"\n") && start.elapsed() > SCRATCH_ANSWER_TIMEOUT {
                return Err(ErrorKind::TimedOut.into());
            }
        }
        Ok(())
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // `wait` closes the watchdog's input first.
        let _ = self.watchdog.wait();
        let _ = self.child.kill().and_then(|()| self.child.wait());
    }
}

fn shell(script: &str) -> Command {
    let mut command = user_command("/bin/sh");
    command.args(["-c", script]);
    command
}

fn tail(mut stream: impl Read) -> String {
    let mut tail = Vec::new();
    let mut buffer = [0; 4096];
    while let Ok(count @ 1..) = stream.read(&mut buffer) {
        tail.extend(&buffer[..count]);
        tail.drain(..tail.len().saturating_sub(SCRATCH_SHOWN_BYTES_MAX));
    }
    String::from_utf8_lossy(&tail).into_owned()
}
