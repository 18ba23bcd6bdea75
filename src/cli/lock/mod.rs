//! `lock`: runs a command while it holds a lock.
//!
//! A lease never ends early, so the lock is certain for one TTL from when the last successful
//! renewal was *sent*. The command must be dead by then. So the thread that stops the command does
//! no I/O that can block, and prints nothing until the job has ended.
//!
//! | file | contents |
//! |---|---|
//! | `failover.rs` | sends a request to one server after another, until one answers |
//! | `members.rs` | learns the addresses of new servers |
//! | `holder.rs` | the thread that takes the lock, and then keeps confirming it |
//! | `supervisor.rs` | decides when the job is over, or must be stopped |
//! | `job.rs` | the command and its descendants, and the signals for them |
//! | `groups.rs` | finds the process groups of the descendants |
//! | `terminal.rs` | lends the terminal to the command |
//! | `watchdog.rs` | a second process, which kills the job if this process is killed or stopped |

mod failover;
mod groups;
mod holder;
mod job;
mod members;
mod supervisor;
mod terminal;
pub mod watchdog;

use std::ffi::OsString;
use std::process;
use std::sync::mpsc::{Receiver, channel};
use std::thread;
use std::time::Duration;

use crate::config::parse_duration;
use crate::config::user_command;
use clap::Args;
use rustix::process::Signal;

use self::failover::Client;
use self::holder::Holder;
use self::job::Job;
use self::members::Members;
use self::supervisor::Supervisor;
use self::watchdog::{Watchdog, uptime};
use super::connection::ConnectionArguments;
use super::exit::{Failure, LOCK_LOST, failed};
use super::{host, output};

const AFTER_HELP: &str = "\
The command gets RAFT_LOCK_TOKEN, RAFT_LOCK_NAME and RAFT_LOCK_LEASE in its environment. The lock
covers the command and its descendants (see --linger). If the lock is lost or cannot be renewed
in time, they get SIGTERM and then SIGKILL. A paused host can still outlive its lock: only the
token protects an outside resource. See Coordination in the manual (src/docs/use/coordination.md).

Exit codes: the command's own, or 128 + N after signal N; 1 no server answers, or another failure,
2 usage error, 3 unusable configuration, 9 TLS or authentication failed, or the user lacks a right,
12 the lock is taken, 13 the lock was lost or --linger stopped a process, 126 the command cannot be
run, 127 it was not found.";

const REVOKE_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Args)]
#[command(after_help = AFTER_HELP)]
pub struct LockArguments {
    /// The key of the lock
    name: String,
    /// The program to run, and its arguments
    #[arg(last = true, required = true)]
    command: Vec<OsString>,
    /// How long the lock outlives a crash of this host. The command survives an outage of the
    /// cluster for half as long
    #[arg(long, value_name = "SECONDS", default_value = "10", value_parser = seconds)]
    ttl: Duration,
    /// Give up if the lock is still taken after this time [default: no limit]
    #[arg(long, value_name = "SECONDS", value_parser = seconds)]
    wait: Option<Duration>,
    /// Give up at once if the lock is taken
    #[arg(long, conflicts_with = "wait")]
    no_wait: bool,
    /// Keep the lock for this long even if the command ends sooner, so that a short cron job runs
    /// on one host only. Without --wait, it implies --no-wait
    #[arg(long, value_name = "SECONDS", value_parser = seconds)]
    hold_at_least: Option<Duration>,
    /// How long to wait for processes that outlast the command, before they are stopped. With 0,
    /// the exit code is always the command's. Daemons in their own session are left running
    #[arg(long, value_name = "SECONDS", default_value = "20", value_parser = seconds_or_zero)]
    linger: Duration,
    /// What GET shows while this process holds the lock [default: HOST:PID]
    #[arg(long, value_name = "TEXT")]
    value: Option<String>,
    /// The client addresses of all servers, separated by commas [default: from cluster.toml]
    #[arg(long, value_name = "HOST:PORT", value_delimiter = ',')]
    server: Vec<String>,
    #[command(flatten)]
    connection: ConnectionArguments,
}

fn seconds(text: &str) -> Result<Duration, String> {
    const YEAR_S: u64 = 365 * 24 * 3600;
    match parse_duration(text, Duration::from_secs(1))? {
        seconds @ 1..=YEAR_S => Ok(Duration::from_secs(seconds)),
        _ => Err("it must be from a second to a year".to_owned()),
    }
}

fn seconds_or_zero(text: &str) -> Result<Duration, String> {
    match parse_duration(text, Duration::from_secs(1))? {
        0 => Ok(Duration::ZERO),
        _ => seconds(text),
    }
}

#[derive(Clone, Copy)]
struct Timing {
    ttl: Duration,
    /// For how long a renewal is relied on. The rest of the TTL is for clock drift and scheduling.
    validity: Duration,
    /// From SIGTERM to SIGKILL.
    grace: Duration,
    /// It also bounds how long a deleted lock goes unnoticed.
    renewal_interval: Duration,
    attempt_timeout: Duration,
}

impl Timing {
    fn of(ttl: Duration) -> Timing {
        Timing {
            ttl,
            validity: ttl * 9 / 10,
            grace: (ttl / 5).min(Duration::from_secs(5)),
            renewal_interval: (ttl / 10).min(Duration::from_secs(1)),
            attempt_timeout: (ttl / 20).min(Duration::from_millis(500)),
        }
    }
}

/// What the other threads report to the main thread.
enum Event {
    LeaseGranted(String),
    /// The lock has this token, and its lease lasts at least until this [`uptime`].
    Confirmed {
        token: i64,
        until: Duration,
    },
    Failed(Failure),
    Signal(Signal),
    ChildChanged,
}

pub fn run(arguments: &LockArguments) -> Result<i32, Failure> {
    let target = arguments.connection.target(&arguments.server, "--server")?;
    let timing = Timing::of(arguments.ttl);
    let (sender, events) = channel();
    let watchdog = Watchdog::start().map_err(failed("supervise a command"))?;
    job::report_signals(sender.clone()).map_err(failed("supervise a command"))?;
    let members = Members::follow(target);
    let gives_up = arguments.no_wait || arguments.hold_at_least.is_some();
    let wait = arguments.wait.unwrap_or(if gives_up { Duration::ZERO } else { Duration::MAX });
    let default_value = || format!("{}:{}", host::name(), process::id());
    let holder = Holder {
        client: Client::new(&members, timing.attempt_timeout),
        name: arguments.name.clone(),
        value: arguments.value.clone().unwrap_or_else(default_value),
        timing,
        wait_until: uptime().saturating_add(wait),
        events: sender,
    };
    thread::spawn(|| holder.run());

    let mut lease = None;
    let result = run_when_held(arguments, events, watchdog, &mut lease);
    let mut client = Client::new(&members, timing.attempt_timeout);
    if let Some(lease) = lease
        && let Err(error) = client.call(&["LEASE", "REVOKE", &lease], REVOKE_TIMEOUT)
    {
        output::warn(&format!("lease {lease} may last until it runs out: {error}"));
    }
    result
}

/// It drops `events`, which keeps the holder from asking for the lock with another lease.
fn run_when_held(
    arguments: &LockArguments,
    events: Receiver<Event>,
    watchdog: Watchdog,
    lease: &mut Option<String>,
) -> Result<i32, Failure> {
    let grace = Timing::of(arguments.ttl).grace;
    let (token, until) = loop {
        match events.recv().expect("the thread for signals never ends") {
            Event::LeaseGranted(id) => *lease = Some(id),
            Event::Confirmed { token, until } if uptime() + grace < until => break (token, until),
            Event::Failed(failure) => return Err(failure),
            Event::Signal(signal) => return Ok(job::exit_code_after(signal.as_raw())),
            Event::Confirmed { .. } | Event::ChildChanged => {}
        }
    };
    let mut command = user_command(&arguments.command[0]);
    command.args(&arguments.command[1..]).env("RAFT_LOCK_NAME", &arguments.name);
    command.env("RAFT_LOCK_TOKEN", token.to_string());
    command.envs(lease.iter().map(|id| ("RAFT_LOCK_LEASE", id)));
    let job = Job::start(command, watchdog, until)?;
    let release_at = uptime() + arguments.hold_at_least.unwrap_or_default();
    Supervisor { job, events, grace, release_at }.run(arguments.linger)
}

fn lost(reason: &str) -> Failure {
    Failure::new(
        LOCK_LOST,
        format!("lost the lock, so the command may not have finished: {reason}"),
    )
}
