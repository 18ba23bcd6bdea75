//! A running server: the threads, sockets and files around one [`Server`](crate::server::Server).
//!
//! ```text
//! client thread ── submit ──▶ ┌────────────────┐ ──▶ log writer ───▶ write, fsync
//! ticker ───────── tick ────▶ │ Mutex<Server>  │ ──▶ peer sender ──▶ socket      (one per peer)
//! peer receiver ── step ────▶ └────────────────┘ ──▶ applier ──────▶ client writer ──▶ socket
//!                                          crossbeam channels
//! ```
//!
//! The threads on the left block on a socket or a timer, and give the server an input under its
//! mutex. The threads on the right block on a channel, take all the work that has accumulated, and
//! do the slow part outside the mutex. Batching needs nothing more than that.
//!
//! | folder or file | contents |
//! |---|---|
//! | `threads/` | one file per thread; `start.rs` starts them all |
//! | `shared/` | the mutex (`server.rs`), the channels, and the other shared state |
//! | `client/` | a client connection as a state machine without I/O |
//! | `client_port.rs` | the way of a new connection: accept, TLS handshake, startup gate |
//! | `auth/`, `users.rs` | passwords, and the replicated users as this server enforces them |
//! | `addresses/` | which server is in each place, and where |
//! | `apply.rs` | what the applier does with a batch |
//! | `blocking.rs` | the requests and answers of clients that wait for a key |
//! | `tracking/` | the invalidations for clients that cache values |
//! | `commands/` | STATUS, INFO, RAFT, BACKUP, FAULT, ACL: what is not about keys |
//! | `cut_off.rs` | disconnects Redis clients while there is no leader |
//! | `http_port.rs`, `http/`, `metrics/` | probes, status and metrics over HTTP |
//! | `dashboard/` | the servers' reports for the live picture |
//! | `disk_monitor/` | disk space reservation, and the response to a full disk |
//! | `scheduled_backups/` | the directory of `[backup]`: names, verification, retention |
//! | `lifecycle/` | recovery before the threads start, and graceful shutdown |
//! | `inputs.rs`, `dry_run.rs` | the certificates and the password; `serve --check-config` |
//! | `bootstrap/`, `inquiries.rs` | how an empty or damaged server gets an id, and the answers |
//! | `crash.rs` | the wait between FAULT CRASH and FAULT RESTART |
//! | `fast_path.rs` | shortcuts that let a thread do the next short step itself |
//!
//! There are two departures from the diagram: those shortcuts, and a polling thread that replaces
//! the client threads and writers while many connections are open. `[tuning] fast_paths = false`
//! turns both off. The [architecture](crate::docs::architecture) page lists every thread and lock.

mod apply;
mod client;
mod commands;
mod context;
pub(crate) mod error;
pub(crate) mod ext;
mod fast_path;
pub(crate) mod lifecycle;
mod links;
pub(crate) mod logging;
mod notifier;
mod own_requests;
pub(crate) mod peers;
mod shared_server;
mod snapshots;
mod spawner;
mod start;
#[cfg(test)]
mod testing;
mod threads;

use std::io;
use std::mem::ManuallyDrop;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

pub(crate) use self::error::is_rolled_back;
pub use self::error::{MajorityLost, ServeError};
pub use self::ext::auth::passwords::reset::request_password_reset;
pub use self::ext::faults::crash::allow_crash_fault;
pub use self::ext::membership::bootstrap::WhenEmpty;
pub use self::ext::scripts::cache::Scripts;
pub use self::peers::addresses::cached_addresses;
#[doc(hidden)]
pub use crate::compat::node::*;

use self::threads::client_port::ClientPort;
// `ShutdownReason` is the released enum here.
use self::error::ShutdownReason as Stop;
use self::ext::faults;
use self::ext::http::port::HttpPort;
use self::ext::membership::bootstrap;
use self::ext::tls;
use self::ext::tls::certificate_watcher;
use self::lifecycle::descriptors::Budget;
use self::lifecycle::inputs::Inputs;
use self::lifecycle::progress::Progress;
use self::lifecycle::{listen, recovery, service_manager, shutdown};
use self::peers::addresses;
use self::peers::port::PeerPort;
use self::spawner::spawn;
use crate::config::{LogFormat, ServerConfig};
use crate::node::logging::logger::{self, Logger};
use crate::raft::types::ServerId;
use crate::storage::directory::DataDirectory;

/// Runs a server until a signal stops it (`Ok`) or it cannot continue. Its last log line gives the
/// reason. Call this once per process: it installs the logger and the signal handlers.
///
/// If the cluster admits the server at other addresses than it has bound, the program is executed
/// again with its arguments.
pub(crate) fn run_server(config: &ServerConfig, when_empty: WhenEmpty) -> Result<(), ServeError> {
    let config = &lifecycle::options::fit_to_memory(addresses::adopt(config));
    let logger = start_logger(config)?;
    let result = run(config, when_empty, &logger);
    logger.silence_other_threads();
    match &result {
        Ok(()) => log::info!("stopped"),
        Err(reason) => log::error!("{reason}"),
    }
    logger.flush(shutdown::LOG_FLUSH_TIMEOUT);
    result
}

fn run(config: &ServerConfig, when_empty: WhenEmpty, logger: &Logger) -> Result<(), ServeError> {
    let (shutdown_sender, shutdown_reasons) = crossbeam_channel::bounded(4);
    let is_starting = Arc::new(AtomicBool::new(true));
    shutdown::exit_on_panic(logger.clone());
    shutdown::forward_disk_failures(shutdown_sender.clone());
    let (sighup, sighups) = crossbeam_channel::bounded(1);
    shutdown::forward_signals(
        shutdown_sender.clone(),
        sighup,
        logger.clone(),
        is_starting.clone(),
    )?;
    let inputs = load_inputs(config, when_empty)?;
    let tls = inputs.tls.clone();

    let start = bootstrap::open(config, when_empty, tls.as_ref())?;
    let config = &start.config;
    // Before recovery, so that a start which cannot listen does not use up an incarnation.
    let (client_listener, peer_listener) = listen::bind(config)?;
    let addresses = listen::addresses(&client_listener, &peer_listener)?;

    let mut progress = Progress::new("verifying the newest snapshot");
    let budget = Budget::new(config);
    let http = HttpPort::start(config, addresses[0], tls.as_ref(), budget, progress.clone())?;
    let peer_tls = peers::peer_tls(config, tls.as_ref());
    let peer_port = PeerPort::start(peer_listener, peer_tls, budget.peer_handshakes)?;
    let (faults, client_listener) =
        faults::start(config, client_listener, &peer_port, &mut progress, &sighups)?;
    let port = ClientPort::start(client_listener, config, tls.as_ref(), budget, progress.clone())?;
    let recover = |config: &ServerConfig, directory: &DataDirectory| {
        recovery::recover(config, directory, &progress, faults.clone())
    };
    let (config, directory, (state, storage)) =
        start.finish(&peer_port, &progress, logger, recover)?;
    // Never dropped: the directory must stay locked for as long as any thread may write to it.
    let (config, _directory) = (&config, ManuallyDrop::new(directory));
    // Recovery carries on without what it can spare, but a failed disk must not serve.
    if let Ok(Stop::Disk(error)) = shutdown_reasons.try_recv() {
        return Err(error.into());
    }
    is_starting.store(false, Ordering::Release);

    let node =
        start::start_threads(config, state, storage, &peer_port, budget, inputs, shutdown_sender)?;
    let needs_password = node.auth.directory.requires_authentication();
    let optional_ports = [http.address(), port.sentinel_address];
    listen::warn_if_unprotected(config, addresses, optional_ports, needs_password);
    port.open(&node);
    http.open(&node);
    service_manager::report_ready();

    match tls::run(&node, &sighups, &shutdown_reasons) {
        Stop::Signal(signal) => {
            node.readiness.stop();
            log::info!("signal={signal}: stops accepting connections, finishing pending requests");
            service_manager::report_stopping();
            port.stop_accepting();
            node.faults.stop();
            node.links.say_goodbye();
            let has_pops = || ext::redelivery::settler::has_unsettled_pops(&node);
            let result =
                shutdown::stop_gracefully(&node.server, &node.clients, has_pops, &shutdown_reasons);
            node.links.wait_for_goodbyes();
            ext::rollback::record(&node)?;
            ext::backups::log_archiver::wait_until_archived(&node);
            result.inspect(|()| node.discovery.store_latest())
        }
        Stop::Disk(error) => Err(error.into()),
        Stop::Diverged(error) => {
            ext::rollback::rule_out_rollback(&node, error.index)?;
            Err(error.into())
        }
        Stop::RolledBack(error) => Err(error.into()),
    }
}

/// Reads the certificates and the password, and from then on watches the certificates' files.
fn load_inputs(config: &ServerConfig, when_empty: WhenEmpty) -> Result<Inputs, ServeError> {
    let inputs = Inputs::load(config, when_empty)?;
    inputs.warnings.iter().for_each(|warning| log::warn!("{warning}"));
    if let Some(credentials) = inputs.tls.clone() {
        tls::describe("certificates loaded", &credentials);
        spawn("certificate-watcher", move || certificate_watcher::run(&credentials))?;
    }
    Ok(inputs)
}

fn start_logger(config: &ServerConfig) -> Result<Logger, ServeError> {
    if config.log.format == LogFormat::Json {
        logger::use_json();
    }
    let logger = logger::install().map_err(|error| ServeError::System {
        doing: "installing the logger",
        source: io::Error::other(error),
    })?;
    let writer = logger.clone();
    spawn("logger", move || writer.run())?;
    logger::set_context(config.id, 0, b'F');
    log::info!(
        "raft-server version={} config={} data={} cluster={} server={}",
        env!("CARGO_PKG_VERSION"),
        config.file.display(),
        config.data.display(),
        config.cluster,
        ServerId(config.id),
    );
    Ok(logger)
}
