//! `serve --bootstrap` and `serve --join`: how a server with an empty directory gets an id.
//!
//! The rule, and why it is safe, is in `server/bootstrap`. This folder gives it sockets and files.
//!
//! 1. [`open`] locks the directory and stores its token.
//! 2. The server binds its ports. Clients get `LOADING`, and probes the reason for the wait.
//! 3. [`Start::finish`] runs rounds of inquiries (`rounds.rs`) while a thread answers those of the
//!    other empty servers, until the rule says to found the cluster, to join it, or to give up.
//! 4. It initializes the directory, and the start goes on like any other.

mod rounds;

use std::os::unix::process::CommandExt;
use std::process::Command;
use std::sync::Arc;
use std::{env, io};

use self::rounds::Conclusion;
use super::addresses::{self, Listing};
use super::error::ServeError;
use super::lifecycle::descriptors::Budget;
use super::lifecycle::progress::Progress;
use super::lifecycle::{host_names, options, recovery, shutdown};
use super::shared::peers::peer_tls;
use crate::config::{self, Addresses, ServerConfig};
use crate::kv::roster::{Record, State};
use crate::naming;
use crate::observe::logger::{self, Logger};
use crate::server::bootstrap::Mode;
use crate::storage::directory::{DataDirectory, DirectoryError, EmptyDirectory};
use crate::tls::TlsCredentials;
use crate::transport::listener::Listener;
use crate::transport::secure::PeerTls;

/// What a server does if its data directory is empty or missing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum WhenEmpty {
    /// It fails.
    Refuse,
    /// It founds the cluster if all servers are empty. Otherwise it joins under a new id, and
    /// replaces the former server of its place.
    Bootstrap,
    /// It waits until an operator has admitted its place, and joins.
    Join,
}

/// A locked data directory, and the settings with which to bind the ports.
pub struct Start {
    pub config: ServerConfig,
    directory: Directory,
}

enum Directory {
    Initialized(DataDirectory),
    Empty(EmptyServer),
}

/// A server that has no id yet.
struct EmptyServer {
    directory: EmptyDirectory,
    mode: Mode,
    tls: Option<PeerTls>,
}

/// Opens and locks the data directory, and returns once the ports can be bound.
pub fn open(
    config: &ServerConfig,
    when_empty: WhenEmpty,
    credentials: Option<&Arc<TlsCredentials>>,
) -> Result<Start, ServeError> {
    let initialized = |config: ServerConfig| -> Result<Start, ServeError> {
        Ok(Start { directory: Directory::Initialized(recovery::open_directory(&config)?), config })
    };
    let mode = match when_empty {
        WhenEmpty::Refuse => return initialized(config.clone()),
        WhenEmpty::Bootstrap => Mode::Bootstrap,
        WhenEmpty::Join => Mode::Join,
    };
    let (cluster, place) = (naming::configured_cluster(&config.cluster), naming::place(config.id));
    let start = match recovery::wait_for_lock(|| {
        EmptyDirectory::open(&config.data, cluster, place)
    })? {
        // The process that had the lock may have initialized it.
        None => initialized(addresses::adopt(config))?,
        Some(directory) => {
            log::info!("the data directory is empty: asking the other servers place={place}");
            let mut server = EmptyServer { directory, mode, tls: peer_tls(config, credentials) };
            // `member add` or `member replace` may have given it addresses that the file lacks.
            if mode == Mode::Join && !host_names::are_configured(config) {
                let conclusion = rounds::run(config, &mut server, None, &Progress::new(""))?.0;
                let (config, directory) = initialize(config, server.directory, conclusion)?;
                Start { config, directory: Directory::Initialized(directory) }
            } else {
                Start { config: config.clone(), directory: Directory::Empty(server) }
            }
        }
    };
    host_names::wait_until_local(&start.config);
    Ok(start)
}

impl Start {
    /// Founds or joins the cluster if the directory is empty. Returns the settings with the
    /// server's id, its directory, and the peer port.
    pub fn finish(
        self,
        listener: Listener,
        budget: Budget,
        progress: &Progress,
        logger: &Logger,
    ) -> Result<(ServerConfig, DataDirectory, Listener), ServeError> {
        let mut server = match self.directory {
            Directory::Initialized(directory) => return Ok((self.config, directory, listener)),
            Directory::Empty(server) => server,
        };
        let stage = progress.stage();
        let port = Some((listener, budget));
        let (conclusion, listener) = rounds::run(&self.config, &mut server, port, progress)?;
        progress.set_stage(stage);
        let (config, directory) = initialize(&self.config, server.directory, conclusion)?;
        if host_names::listen_addresses(&config) != host_names::listen_addresses(&self.config) {
            return Err(restart(&config, logger));
        }
        Ok((config, directory, listener.expect("the rounds return the listener they were given")))
    }
}

/// Initializes the directory, and returns the settings that follow from it.
fn initialize(
    config: &ServerConfig,
    directory: EmptyDirectory,
    conclusion: Conclusion,
) -> Result<(ServerConfig, DataDirectory), ServeError> {
    let directory = match conclusion {
        Conclusion::Found(record) => {
            let mut expected = options::expected(config);
            expected.membership = record.members().collect();
            let directory = directory.initialize(&expected, Some(&record.tokens))?;
            log::info!("all servers were empty: founded cluster={}", config.cluster);
            directory
        }
        Conclusion::Join { cluster, server, records } => {
            let config = config.with_identity(&cluster, server.0);
            // Before the identity: the server must be able to find a leader that its file lacks.
            addresses::write_cache(&config, records.into_iter().map(listing)).map_err(
                |source| DirectoryError::Io {
                    doing: "writing into",
                    path: config.data.clone(),
                    source,
                },
            )?;
            let mut expected = options::expected(&config);
            expected.membership.clear();
            let directory = directory.initialize(&expected, None)?;
            logger::set_context(server.0, 0, b'F');
            log::info!("admitted to cluster={cluster} as server={server}: joining as a learner");
            directory
        }
    };
    Ok((addresses::adopt(config), directory))
}

fn listing(record: Record) -> Listing {
    let Record { server, addresses, is_pinned, state } = record;
    let addresses = Addresses::new(addresses.client, addresses.peer, addresses.http);
    Listing { server, addresses, is_pinned, is_removed: state == State::Removed }
}

/// Starts the program again in this process, because the cluster knows this server by other
/// addresses than the ones it has bound. Returns only if that fails.
fn restart(config: &ServerConfig, logger: &Logger) -> ServeError {
    log::info!("the cluster has other addresses for this server: restarting to listen on them");
    logger.flush(shutdown::LOG_FLUSH_TIMEOUT);
    let source = match env::current_exe() {
        _ if config::is_standard_stream(&config.file) => {
            io::Error::other("standard input can be read only once; run the same command again")
        }
        Ok(program) => Command::new(program).args(env::args_os().skip(1)).exec(),
        Err(error) => error,
    };
    ServeError::System { doing: "restarting with new addresses", source }
}
