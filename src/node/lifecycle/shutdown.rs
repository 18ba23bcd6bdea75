//! Stopping: signals, panics, and the graceful shutdown after SIGTERM or SIGINT.

use std::ops::ControlFlow;
use std::process;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use crossbeam_channel::{Receiver, Sender};
use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM, SIGXFSZ};
use signal_hook::iterator::Signals;

use crate::node::client::Clients;
use crate::node::error::{ServeError, ShutdownReason};
use crate::node::ext::replay;
use crate::node::logging::logger::Logger;
use crate::node::shared_server::SharedServer;
use crate::node::spawner::spawn;
use crate::raft::types::{ServerId, Term};
use crate::raft::{Raft, Refused, RoleName};
use crate::server::Server;
use crate::storage::disk::failure;
use crate::storage::journal::JournalError;

/// How long the last log lines may take to be written.
pub const LOG_FLUSH_TIMEOUT: Duration = Duration::from_millis(500);

const SHUTDOWN_TIMEOUT: Duration = Duration::from_millis(4500);

/// For how long a feature can keep all clients at the server.
const KEEPING_TIMEOUT: Duration = Duration::from_secs(1);

/// For how long a client that always has a request in progress is served, before it gets refusals.
const LEAVING_TIMEOUT: Duration = Duration::from_secs(1);

/// If no feed ends for this long, the remaining ones are not being read.
const FEED_END_TIMEOUT: Duration = Duration::from_secs(1);

/// How often a graceful shutdown checks its progress.
const CHECK_INTERVAL: Duration = Duration::from_millis(5);

/// Starts the thread that turns signals into a [`ShutdownReason`], and SIGHUP into a message on
/// `reload`. While `is_starting` is set, no request has been accepted, and the process exits at
/// once.
pub fn forward_signals(
    shutdown: Sender<ShutdownReason>,
    reload: Sender<()>,
    logger: Logger,
    is_starting: Arc<AtomicBool>,
) -> Result<(), ServeError> {
    let mut signals = Signals::new([SIGTERM, SIGINT, SIGHUP, SIGXFSZ])
        .map_err(|source| ServeError::System { doing: "installing signal handlers", source })?;
    spawn("signals", move || {
        for signal in signals.forever() {
            match signal {
                SIGXFSZ => {} // the write that exceeds the file size limit also returns an error
                SIGHUP => {
                    log::info!("signal={signal}: the server goes on, with its settings");
                    let _already_pending = reload.try_send(());
                }
                _ if is_starting.load(Ordering::Acquire) => {
                    log::info!("signal={signal}: stopped before it had started");
                    replay::watch::withdraw_record();
                    logger.flush(LOG_FLUSH_TIMEOUT);
                    process::exit(0);
                }
                _ => drop(shutdown.try_send(ShutdownReason::Signal(signal))),
            }
        }
    })
}

/// Turns a failed write or sync of any file, on any thread, into a [`ShutdownReason`].
pub fn forward_disk_failures(shutdown: Sender<ShutdownReason>) {
    failure::on_failure(move |doing, file, source| {
        let error = JournalError::Io { doing, file: file.to_path_buf(), source };
        // If the channel is full, the server is about to stop anyway.
        drop(shutdown.try_send(ShutdownReason::Disk(error)));
    });
}

/// Makes a panic in any thread end the process: a server that lacks one of its threads is worse
/// than no server.
pub fn exit_on_panic(logger: Logger) {
    std::panic::set_hook(Box::new(move |panic| {
        let thread = std::thread::current();
        let name = thread.name().unwrap_or("without a name");
        log::error!("thread {name} panicked, the process ends: {panic}");
        logger.flush(LOG_FLUSH_TIMEOUT);
        process::exit(1);
    }));
}

/// What a graceful shutdown needs from the rest of the server.
pub struct Hooks<'a> {
    /// Returns whether a feature still needs the server to accept and serve all connections.
    pub must_keep_clients: &'a mut dyn FnMut() -> bool,
    /// Starts the transfer of the leadership, and returns the successor.
    pub start_transfer: &'a dyn Fn() -> Result<ServerId, Refused>,
    /// Makes clients go to another server. Returns whether that is still in progress.
    pub send_clients_away: &'a dyn Fn() -> bool,
    /// Returns whether unread output is still worth waiting for.
    pub pass_on_output: &'a mut dyn FnMut() -> bool,
    pub has_unfinished_work: &'a mut dyn FnMut() -> bool,
}

/// Lets the features prepare, transfers leadership, lets the clients leave, answers the requests
/// that were accepted, and waits for the features to finish their work. Returns early at a second
/// signal, and with an error if the disk fails in the meantime.
pub fn stop_gracefully(
    server: &SharedServer,
    clients: &Clients,
    hooks: Hooks<'_>,
    reasons: &Receiver<ShutdownReason>,
) -> Result<(), ServeError> {
    let shutdown = Shutdown { server, reasons, deadline: Instant::now() + SHUTDOWN_TIMEOUT };
    let run = || {
        let deadline = Instant::now() + KEEPING_TIMEOUT;
        shutdown.wait_until(|| !(hooks.must_keep_clients)() || Instant::now() > deadline)?;
        shutdown.transfer_leadership(hooks.start_transfer)?;
        shutdown.wait_until(|| !server.read(|it| it.gateway().has_paused_writes()))?;
        let deadline = Instant::now() + LEAVING_TIMEOUT;
        shutdown.wait_until(|| !(hooks.send_clients_away)() || Instant::now() > deadline)?;
        shutdown.drain(clients, hooks.pass_on_output)?;
        shutdown.wait_until(|| !(hooks.has_unfinished_work)())
    };
    let result = run().break_value().unwrap_or(Ok(()));
    clients.all().iter().for_each(|client| client.socket.end_tls());
    result
}

/// A shutdown step either continues, or ends the shutdown with this result.
type Step<T = ()> = ControlFlow<Result<(), ServeError>, T>;

struct Shutdown<'a> {
    server: &'a SharedServer,
    reasons: &'a Receiver<ShutdownReason>,
    deadline: Instant,
}

impl Shutdown<'_> {
    /// Spares the cluster an election timeout (diss. §3.10). The server keeps serving meanwhile.
    fn transfer_leadership(&self, start: &dyn Fn() -> Result<ServerId, Refused>) -> Step {
        let (term, leads) =
            self.server.read(|it| (it.raft().current_term(), it.raft().is_leader()));
        match leads.then(start) {
            Some(Ok(successor)) => {
                let start = Instant::now();
                self.wait_until(|| !self.server.read(|it| is_undecided(it.raft(), term)))?;
                // Having stepped down is not enough: a leader without a majority does that too.
                let has_successor = |raft: &Raft| raft.leader().is_some_and(|it| it != raft.id());
                let is_done = self.server.read(|server| has_successor(server.raft()));
                let outcome = if is_done { "done" } else { "failed" };
                let ms = start.elapsed().as_millis();
                log::info!("leadership transfer to={successor} {outcome} ms={ms}");
            }
            Some(Err(reason)) => log::info!("keeps its leadership until it stops: {reason}"),
            None => {}
        }
        Step::Continue(())
    }

    fn drain(&self, clients: &Clients, mut pass_on_output: impl FnMut() -> bool) -> Step {
        self.server.update(Server::stop);
        let pending = || self.server.read(|server| server.gateway().pending_requests());
        let are_idle = || clients.all().iter().all(|it| it.with_connection(|it| it.is_idle()));
        if !self.wait_until(|| !pass_on_output() && pending() == 0 && are_idle())? {
            match pending() {
                0 => log::warn!("some clients have not read their last replies"),
                requests => log::warn!("requests={requests} are left without an answer"),
            }
        }
        self.wait_for_feeds(clients)
    }

    /// Lets feeds read their last changes, and the error that says where to resume.
    fn wait_for_feeds(&self, clients: &Clients) -> Step {
        let feeds =
            || clients.all().iter().filter(|it| it.with_connection(|it| it.has_feed())).count();
        while let before @ 1.. = feeds() {
            let deadline = Instant::now() + FEED_END_TIMEOUT;
            let has_time = self.wait_until(|| feeds() < before || Instant::now() > deadline)?;
            if !has_time || feeds() >= before {
                break;
            }
        }
        Step::Continue(())
    }

    /// Continues with whether the condition held before the deadline.
    fn wait_until(&self, mut condition: impl FnMut() -> bool) -> Step<bool> {
        while !condition() {
            if Instant::now() > self.deadline {
                return Step::Continue(false);
            }
            match self.reasons.recv_timeout(CHECK_INTERVAL) {
                Ok(ShutdownReason::Signal(_)) => {
                    log::warn!("a second signal: stopping at once");
                    return Step::Break(Ok(()));
                }
                Ok(failure) => return Step::Break(failure.into_result()),
                Err(_timeout) => {}
            }
        }
        Step::Continue(true)
    }
}

/// Whether the transfer from `term` is still running, or its election has no winner yet.
fn is_undecided(raft: &Raft, term: Term) -> bool {
    let awaits_leader = raft.status().role == RoleName::Follower && raft.leader().is_none();
    raft.is_transferring_leadership() || (raft.current_term() > term && awaits_leader)
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use crossbeam_channel::bounded;

    use super::*;
    use crate::kv::request::{Action, Query, Statement};
    use crate::node::testing::Harness;
    use crate::server::gateway::{ClientId, Request, Slot};

    /// A requested shutdown must not hide the failure from the operator.
    #[test]
    fn a_disk_that_fails_while_the_server_stops_ends_it_at_once() {
        let harness = Harness::follower_of_three();
        let read = Request::read(Statement::in_first(Action::Query(Query::Count)));
        harness.server.update(|server| server.submit_requests([(ClientId(1), Slot(0), read)]));
        let (shutdown, reasons) = bounded(1);
        shutdown.send(ShutdownReason::Disk(JournalError::Poisoned)).expect("the channel is empty");
        let start = Instant::now();
        let clients = Clients::new(1, Default::default(), Default::default());
        let hooks = Hooks {
            must_keep_clients: &mut || false,
            start_transfer: &|| Err(Refused::NoSuccessor),
            send_clients_away: &|| false,
            pass_on_output: &mut || false,
            has_unfinished_work: &mut || false,
        };
        let result = stop_gracefully(&harness.server, &clients, hooks, &reasons);
        assert_matches!(result, Err(ServeError::Journal(JournalError::Poisoned)));
        assert!(start.elapsed() < SHUTDOWN_TIMEOUT);
    }
}
