//! `serve --bootstrap` and `serve --join`: how a server with an empty directory gets an id.
//!
//! The rule, and why it is safe, is in `server/bootstrap`. This folder gives it sockets and files.
//!
//! 1. [`open`] locks the directory and stores its token.
//! 2. The server binds its ports. Clients get `LOADING`, and probes the reason for the wait.
//! 3. [`Start::finish`] runs rounds of inquiries (`rounds.rs`) while a thread answers those of the
//!    other empty servers, until the rule says to found the cluster, to join it, or to give up.
//! 4. It initializes the directory, and the start goes on like any other.
//!
//! With `--bootstrap`, a server whose files are damaged takes the same steps (`damage.rs`). It sets
//! those files aside in the last one.

mod damage;
pub mod inquirer;
pub(crate) mod inquiries;
mod lost_data;
pub mod responder;
mod rounds;
pub mod undecided;

use std::os::unix::process::CommandExt;
use std::process::Command;
use std::{env, io};

use self::rounds::Conclusion;
use crate::config::{self, ServerConfig, naming};
use crate::kv::roster::Record;
use crate::node::error::ServeError;
use crate::node::lifecycle::progress::Progress;
use crate::node::lifecycle::{host_names, options, recovery, shutdown};
use crate::node::logging::logger::{self, Logger};
use crate::node::peers::addresses::{self, Listing};
use crate::node::peers::port::PeerPort;
use crate::server::bootstrap::Mode;
use crate::storage::directory::{DamagedDirectory, DataDirectory, DirectoryError, EmptyDirectory};
use crate::transport::secure::PeerSecurity;

/// What a server does if its data directory is empty or missing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WhenEmpty {
    /// It fails.
    Refuse,
    /// It founds the cluster if all servers are empty. Otherwise it joins under a new id, and
    /// replaces the former server of its place. A damaged server joins in the same way.
    Bootstrap,
    /// It waits until an operator has admitted its place, and joins.
    Join,
}

/// A locked data directory, and the settings with which to bind the ports.
pub struct Start {
    pub config: ServerConfig,
    when_empty: WhenEmpty,
    security: PeerSecurity,
    directory: Directory,
}

enum Directory {
    Initialized(DataDirectory),
    Unnamed(Unnamed),
}

/// The directory of a server that has no id yet.
enum Unnamed {
    Empty(EmptyDirectory, Mode),
    Damaged(DamagedDirectory),
}

/// Opens and locks the data directory, and returns once the ports can be bound.
pub fn open(
    config: &ServerConfig,
    when_empty: WhenEmpty,
    security: &PeerSecurity,
) -> Result<Start, ServeError> {
    let config = &damage::resume(config)?;
    let (config, directory) = match open_directory(config, when_empty, security) {
        Ok(opened) => opened,
        Err(error) => {
            (config.clone(), Directory::Unnamed(damage::accept(config, when_empty, error)?))
        }
    };
    if when_empty != WhenEmpty::Refuse {
        host_names::wait_until_local(&config);
    }
    Ok(Start { config, when_empty, security: security.clone(), directory })
}

fn open_directory(
    config: &ServerConfig,
    when_empty: WhenEmpty,
    security: &PeerSecurity,
) -> Result<(ServerConfig, Directory), ServeError> {
    let initialized = |config: ServerConfig| -> Result<_, ServeError> {
        let directory = recovery::open_directory(&config)?;
        Ok((config, Directory::Initialized(directory)))
    };
    let mode = match when_empty {
        WhenEmpty::Refuse => return initialized(config.clone()),
        WhenEmpty::Bootstrap => Mode::Bootstrap,
        WhenEmpty::Join => Mode::Join,
    };
    let cluster = naming::configured_cluster(&config.cluster);
    let place = naming::place(config.id);
    let opened = recovery::wait_for_lock(|| EmptyDirectory::open(&config.data, cluster, place))?;
    // The process that had the lock may have initialized it.
    let Some(directory) = opened else { return initialized(addresses::adopt(config)) };
    log::info!("the data directory is empty: asking the other servers place={place}");
    let mut directory = Unnamed::Empty(directory, mode);
    // `member add` or `member replace` may have given it addresses that the file lacks.
    if mode == Mode::Join && !host_names::are_configured(config) {
        let conclusion = rounds::run(config, &mut directory, security, None, &Progress::new(""))?;
        let (config, directory) = initialize(config, directory, conclusion)?;
        return Ok((config, Directory::Initialized(directory)));
    }
    Ok((config.clone(), Directory::Unnamed(directory)))
}

impl Start {
    /// Founds or joins the cluster if the directory is empty, and calls `recover`. If that finds
    /// damage, the server may join anew. Returns the settings with the server's id, its directory,
    /// and what was recovered.
    pub fn finish<T>(
        self,
        port: &PeerPort,
        progress: &Progress,
        logger: &Logger,
        recover: impl Fn(&ServerConfig, &DataDirectory) -> Result<T, ServeError>,
    ) -> Result<(ServerConfig, DataDirectory, T), ServeError> {
        let stage = progress.stage();
        let bound = &self.config;
        let mut unnamed = match self.directory {
            Directory::Unnamed(unnamed) => unnamed,
            Directory::Initialized(directory) => match recover(bound, &directory) {
                Ok(recovered) => return Ok((self.config, directory, recovered)),
                Err(error) => {
                    drop(directory);
                    damage::accept(bound, self.when_empty, error)?
                }
            },
        };
        let conclusion = rounds::run(bound, &mut unnamed, &self.security, Some(port), progress)?;
        progress.set_stage(stage);
        let (config, directory) = initialize(bound, unnamed, conclusion)?;
        if host_names::listen_addresses(&config) != host_names::listen_addresses(bound) {
            return Err(restart(&config, logger));
        }
        let recovered = recover(&config, &directory)?;
        Ok((config, directory, recovered))
    }
}

/// Initializes the directory, and returns the settings that follow from it.
fn initialize(
    config: &ServerConfig,
    directory: Unnamed,
    conclusion: Conclusion,
) -> Result<(ServerConfig, DataDirectory), ServeError> {
    let directory = match (conclusion, directory) {
        (Conclusion::Found(record), Unnamed::Empty(directory, _)) => {
            let mut expected = options::expected(config);
            expected.membership = record.members().collect();
            let directory = directory.initialize(&expected, Some(&record.tokens))?;
            log::info!("all servers were empty: founded cluster={}", config.cluster);
            directory
        }
        (Conclusion::Found(_), Unnamed::Damaged(_)) => {
            unreachable!("a damaged server never founds a cluster")
        }
        (Conclusion::Join { cluster, server, records }, directory) => {
            let directory = join(config.with_identity(&cluster, server.0), directory, records)?;
            logger::set_context(server.0, 0, b'F');
            log::info!("admitted to cluster={cluster} as server={server}: joining as a learner");
            directory
        }
    };
    Ok((addresses::adopt(config), directory))
}

/// Gives the directory the identity in `config`.
fn join(
    mut config: ServerConfig,
    directory: Unnamed,
    records: Vec<Record>,
) -> Result<DataDirectory, DirectoryError> {
    let mut expected = options::expected(&config);
    expected.membership.clear();
    // Before the identity: the server must be able to find a leader that its file lacks.
    if let Unnamed::Damaged(directory) = &directory {
        config.data = directory.stage()?;
    }
    addresses::write_cache(&config, records.iter().map(Listing::from)).map_err(|source| {
        DirectoryError::Io { doing: "writing into", path: config.data, source }
    })?;
    match directory {
        Unnamed::Empty(directory, _) => directory.initialize(&expected, None),
        Unnamed::Damaged(directory) => {
            let (directory, aside) = directory.replace(&expected)?;
            damage::report_set_aside(&aside);
            Ok(directory)
        }
    }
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
