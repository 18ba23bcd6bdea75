//! The main thread: opens the ports, recovers, starts the other threads, and stops the server.

use std::mem::ManuallyDrop;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use crossbeam_channel::{Receiver, bounded, select};

use super::context::Node;
use super::error::{ServeError, ShutdownReason};
use super::events;
use super::ext::membership::bootstrap::{self, WhenEmpty};
use super::ext::{faults, http, rollback, tls};
use super::lifecycle::descriptors::DescriptorLimits;
use super::lifecycle::inputs::{self, Inputs};
use super::lifecycle::progress::Progress;
use super::lifecycle::{listen, recovery, service_manager, shutdown};
use super::logging::logger::{self, Logger};
use super::peers::addresses;
use super::peers::port::PeerPort;
use super::services::memory;
use super::services::memory::socket_buffers::LastOutput;
use super::spawner::spawn;
use super::start::{Started, start_threads};
use super::threads::client_port::ClientPort;
use super::threads::peer_acceptor::RunningService;
use crate::config::{LogFormat, ServerConfig};
use crate::raft::types::ServerId;
use crate::storage::directory::DataDirectory;

/// Runs a server until a signal stops it (`Ok`) or it cannot continue. Its last log line gives the
/// reason. Call this once per process: it installs the logger and the signal handlers.
///
/// If the cluster admits the server at other addresses than it has bound, the program is executed
/// again with its arguments.
pub(crate) fn run_server(config: &ServerConfig, when_empty: WhenEmpty) -> Result<(), ServeError> {
    let config = &memory::available::fit_to_memory(addresses::adopt(config));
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
    let (shutdown, reasons) = bounded(4);
    let (sighup, sighups) = bounded(1);
    let is_starting = Arc::new(AtomicBool::new(true));
    shutdown::exit_on_panic(logger.clone());
    shutdown::forward_disk_failures(shutdown.clone());
    shutdown::forward_signals(shutdown.clone(), sighup, logger.clone(), is_starting.clone())?;
    let inputs = Inputs::load(config, when_empty)?;
    inputs.warnings.iter().for_each(|warning| log::warn!("{warning}"));
    let credentials = inputs.tls.as_ref();
    tls::start(credentials)?;
    let start = bootstrap::open(config, when_empty, &inputs.peers)?;
    let config = &start.config;

    // Before recovery, so that a start which cannot listen does not use up an incarnation.
    let (clients, peers) = listen::bind(config)?;
    let addresses = [listen::address(&clients)?, listen::address(&peers)?];
    let mut progress = Progress::new("verifying the newest snapshot");
    let descriptors = DescriptorLimits::new(config, &memory::available::plan(config));
    let peers = PeerPort::start(peers, inputs.peers.clone(), descriptors.peer_handshakes)?;
    let http = http::start(config, addresses[0], credentials, descriptors, progress.clone())?;
    let (faults, clients) = faults::start(config, clients, &peers, &mut progress, &sighups)?;
    let clients = ClientPort::start(clients, config, &inputs, descriptors, progress.clone())?;

    let optional_ports = [http.address(), clients.sentinel_address];
    let ports = addresses.map(Some).into_iter().chain(optional_ports);
    let ports = ["client", "peer", "http", "sentinel"].into_iter().zip(ports);
    let ports: Vec<_> = ports.filter_map(|(kind, address)| Some((kind, address?))).collect();
    if inputs.password.is_none() && inputs::is_empty(config) {
        listen::refuse_if_open(config, &ports)?; // before it becomes a member
    }

    let recover =
        |config: &_, directory: &DataDirectory| recovery::recover(config, directory, &progress);
    let (config, directory, (state, storage)) = start.finish(&peers, &progress, logger, recover)?;
    // Never dropped: the directory must stay locked for as long as any thread may write to it.
    let _directory = ManuallyDrop::new(directory);
    // Recovery ignores the failure of a step that it can do without, but a failed disk must not
    // serve.
    if let Ok(ShutdownReason::Disk(error)) = reasons.try_recv() {
        return Err(error.into());
    }
    let users = state.server.recovered_users(&state.machine).users;
    if !inputs::has_password(&users, inputs.password.is_some()) {
        listen::refuse_if_open(&config, &ports)?;
    }
    is_starting.store(false, Ordering::Release);

    let exposed_port = listen::exposed_port(&config, &ports);
    let node = start_threads(
        &config,
        state,
        storage,
        Started { inputs, descriptors, faults, http, exposed_port, shutdown },
    )?;
    let needs_password = node.auth.directory.requires_authentication();
    listen::warn_if_unprotected(&config, addresses, optional_ports, needs_password);
    peers.serve_with(RunningService { node: Arc::clone(&node), events: Default::default() });
    clients.open(&node);
    node.http.open(&node);
    service_manager::report_ready();

    let reason = loop {
        select! {
            recv(reasons) -> reason => break reason.expect("the signal thread keeps its sender"),
            recv(sighups) -> _ => events::reload(&node),
        }
    };
    match reason {
        ShutdownReason::Signal(signal) => return stop(&node, signal, &clients, &reasons),
        ShutdownReason::Diverged(error) => rollback::rule_out_rollback(&node, error.index)?,
        ShutdownReason::Disk(_) | ShutdownReason::RolledBack(_) | ShutdownReason::NoState(_) => {}
    }
    reason.into_result()
}

fn stop(
    node: &Node,
    signal: i32,
    port: &ClientPort,
    reasons: &Receiver<ShutdownReason>,
) -> Result<(), ServeError> {
    events::stopping(node);
    log::info!("signal={signal}: stops accepting connections, finishing pending requests");
    service_manager::report_stopping();
    node.links.say_goodbye();
    let mut output = LastOutput::default();
    let hooks = shutdown::Hooks {
        must_keep_clients: &mut events::before_clients_leave(node),
        start_transfer: &|| super::successor::transfer(node, None),
        // Until the leadership has moved, the other servers name this one to new connections.
        send_clients_away: &|| {
            port.stop_accepting();
            events::send_clients_away(node)
        },
        pass_on_output: &mut || output.pass_on(node),
        has_unfinished_work: &mut events::before_exit(node),
    };
    let result = shutdown::stop_gracefully(&node.server, &node.clients, hooks, reasons);
    node.links.wait_for_goodbyes();
    events::stopped(node, result)
}

fn start_logger(config: &ServerConfig) -> Result<Logger, ServeError> {
    if config.log.format == LogFormat::Json {
        logger::use_json();
    }
    let logger =
        logger::install().map_err(|error| ServeError::other("installing the logger", error))?;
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
