//! The servers' processes.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufRead, BufReader, IsTerminal, Write};
use std::os::unix::process::ExitStatusExt;
use std::process::{Child, ChildStderr, Command, ExitStatus, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};

use super::console::Console;
use super::instructions::{self, Access};
use super::{Cluster, files};
use crate::cli::exit::{self, Failure, failed};

const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// A graceful shutdown takes less than this.
const STOP_TIMEOUT: Duration = Duration::from_secs(5);

/// Dropping this stops the servers.
pub struct Servers<'a> {
    cluster: &'a Cluster,
    console: &'a Console,
    running: BTreeMap<u16, Child>,
    log_readers: Vec<JoinHandle<()>>,
    /// Whether the console shows routine log lines. The log files always get them.
    shows_routine: Arc<AtomicBool>,
}

impl<'a> Servers<'a> {
    pub fn start(cluster: &'a Cluster, console: &'a Console) -> Result<Servers<'a>, Failure> {
        let running = Default::default();
        let log_readers = Default::default();
        // The lines about the start would bury the instructions, unless the user wants to see them.
        let shows_routine = Arc::new(AtomicBool::new(std::env::var_os("RUST_LOG").is_some()));
        let mut servers = Servers { cluster, console, running, log_readers, shows_routine };
        console.say(format!("Starting; the logs are in {}.", cluster.directory.display()));
        for id in cluster.ids() {
            servers.start_one(id).map_err(failed(format!("start server {id}")))?;
        }
        Ok(servers)
    }

    fn start_one(&mut self, id: u16) -> io::Result<()> {
        let log = File::options().append(true).create(true).open(files::log(self.cluster, id))?;
        let mut server = self.cluster.server_command("serve", id).stderr(Stdio::piped()).spawn()?;
        let lines = server.stderr.take().expect("it is piped");
        let console = self.console.clone();
        self.running.insert(id, server);
        let shows_routine = Arc::clone(&self.shows_routine);
        let reader = move || copy(id, lines, log, &console, &shows_routine);
        self.log_readers.push(thread::Builder::new().spawn(reader)?);
        Ok(())
    }

    pub fn process_ids(&self) -> Vec<(u16, u32)> {
        self.running.iter().map(|(id, server)| (*id, server.id())).collect()
    }

    /// Waits for as long as the servers run, because a busy host or a large data set can delay them
    /// by any time. `None` if the cluster is to stop first.
    pub fn wait_for_leader(&mut self) -> Result<Option<Access>, Failure> {
        let mut note = Some("No leader yet. Waiting while the servers run; Ctrl-C stops them.");
        loop {
            let mut status = self.cluster.command(["status", "--wait-leader", "10", "--config"]);
            status.arg(self.cluster.file()).args(self.cluster.ids().map(|id| self.address(id)));
            match self.run(status)? {
                None => return Ok(None),
                Some(exit::OK) => return Ok(Some(Access::Granted)),
                Some(exit::DENIED) => return self.wait_until_loaded(),
                Some(_) => note.take().into_iter().for_each(|note| self.console.say(note)),
            }
        }
    }

    /// Without a password that works, a denial is all that shows that a server is up. None is sent,
    /// because the servers would throttle this host for repeating a wrong one.
    fn wait_until_loaded(&mut self) -> Result<Option<Access>, Failure> {
        for id in self.cluster.ids() {
            loop {
                let mut status = self.cluster.command(["status", &self.address(id)]);
                if self.cluster.is_secure {
                    status.arg("--cacert").arg(self.cluster.directory.join("tls/ca.pem"));
                }
                match self.run(status)? {
                    None => return Ok(None),
                    Some(exit::OK | exit::DENIED) => break,
                    Some(_) => {}
                }
            }
        }
        Ok(Some(Access::Denied))
    }

    fn address(&self, id: u16) -> String {
        format!("127.0.0.1:{}", self.cluster.client_port(id))
    }

    /// Runs a command while the servers start, and returns its exit code. A server that exits in
    /// the meantime is a failure.
    fn run(&mut self, mut command: Command) -> Result<Option<i32>, Failure> {
        let mut child = command.stderr(Stdio::null()).spawn().map_err(failed("run this binary"))?;
        let result = loop {
            thread::sleep(POLL_INTERVAL);
            if self.console.must_stop() {
                break Ok(None);
            }
            if let Some((id, code)) = self.take_exited() {
                let text = format!(
                    "server {id} did not start (exit code {code}); its last lines are above"
                );
                break Err(Failure::new(code.max(exit::FAILED), text));
            }
            if let Ok(Some(status)) = child.try_wait() {
                break Ok(Some(exit_code(status)));
            }
        };
        let _usually_ended = child.kill().and_then(|()| child.wait());
        result
    }

    /// Reports each server that exits, until the cluster is to stop.
    pub fn watch(&mut self) -> Result<(), Failure> {
        self.shows_routine.store(true, Ordering::Relaxed);
        while !self.console.must_stop() {
            while let Some((id, code)) = self.take_exited() {
                self.console.say(format!(
                    "server {id} exited with code {code}; the others keep running. Restart it \
                     with:\n{}",
                    instructions::serve_command(self.cluster, id)
                ));
            }
            if self.running.is_empty() {
                return Err(Failure::new(exit::FAILED, "all servers have exited"));
            }
            thread::sleep(POLL_INTERVAL);
        }
        // As all servers stop at once, each would report lost peers and a failed transfer.
        self.shows_routine.store(false, Ordering::Relaxed);
        self.console.say("Stopping the servers. Their data is kept.");
        Ok(())
    }

    fn take_exited(&mut self) -> Option<(u16, i32)> {
        let exited = |(id, server): (&u16, &mut Child)| Some((*id, server.try_wait().ok()??));
        let (id, status) = self.running.iter_mut().find_map(exited)?;
        self.running.remove(&id);
        Some((id, exit_code(status)))
    }
}

impl Drop for Servers<'_> {
    fn drop(&mut self) {
        for server in self.running.values() {
            let _already_ended = kill_process(Pid::from_child(server), Signal::TERM);
        }
        let deadline = Instant::now() + STOP_TIMEOUT;
        while !self.running.is_empty() && Instant::now() < deadline {
            if self.take_exited().is_none() {
                thread::sleep(POLL_INTERVAL);
            }
        }
        for server in self.running.values_mut() {
            let _already_ended = server.kill().and_then(|()| server.wait());
        }
        self.log_readers.drain(..).for_each(|reader| drop(reader.join()));
    }
}

/// As a shell reports it.
fn exit_code(status: ExitStatus) -> i32 {
    status.code().or(status.signal().map(|signal| 128 + signal)).unwrap_or(exit::FAILED)
}

/// Copies a server's log lines to its file and, with a prefix, to the console.
fn copy(id: u16, lines: ChildStderr, mut log: File, console: &Console, shows_routine: &AtomicBool) {
    let mut prefix = format!("n{id} | ");
    if io::stdout().is_terminal() && std::env::var_os("NO_COLOR").is_none_or(|it| it.is_empty()) {
        prefix = format!("\x1b[{}m{prefix}\x1b[0m", 31 + id % 6);
    }
    for line in BufReader::new(lines).split(b'\n').map_while(Result::ok) {
        let line = String::from_utf8_lossy(&line);
        let _shown_below = log.write_all(format!("{line}\n").as_bytes());
        let is_routine = line.split(' ').nth(1) == Some("INFO");
        if !is_routine || shows_routine.load(Ordering::Relaxed) {
            console.say(format!("{prefix}{line}"));
        }
    }
}
