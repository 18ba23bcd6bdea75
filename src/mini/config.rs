//! The command line.

use std::net::{SocketAddr, ToSocketAddrs};
use std::path::PathBuf;

use crate::raft::types::ServerId;

const USAGE: &str = "\
usage: mini --id N --log FILE --clients ADDRESSES --peers ADDRESSES [--init] [--machine NAME]

  --id N       which of the servers this is, counting from 1
  --log FILE   where it keeps its term, its vote and its log
  --clients    the HOST:PORT of each server for clients, separated by commas
  --peers      the HOST:PORT of each server for the other servers
  --init       create FILE if it is missing; only for the first start of a new cluster
  --machine    the state machine to replicate";

const SERVERS_MAX: usize = 9;

/// Which server this is, where its log is, and the addresses of all servers.
pub struct Config {
    pub(crate) id: ServerId,
    pub(crate) log: PathBuf,
    pub(crate) init: bool,
    /// The `NAME` of the state machine to replicate.
    pub machine: String,
    client_addresses: Vec<SocketAddr>,
    peer_addresses: Vec<SocketAddr>,
}

impl Config {
    /// Reads the command line: `--id N --log FILE --clients ADDRESSES --peers ADDRESSES [--init]
    /// [--machine NAME]`. If it is invalid, this prints the usage and exits with code 2.
    pub fn from_args(default_machine: &str) -> Config {
        Config::parse(default_machine.to_owned()).unwrap_or_else(|error| {
            eprintln!("mini: {error}\n\n{USAGE} (default: {default_machine})");
            std::process::exit(2)
        })
    }

    fn parse(mut machine: String) -> Result<Config, String> {
        let mut id = None;
        let mut log = None;
        let mut clients = None;
        let mut peers = None;
        let mut init = false;
        let mut arguments = std::env::args_os().skip(1);
        while let Some(option) = arguments.next() {
            let mut value = || arguments.next().ok_or(format!("{option:?} needs a value"));
            match option.to_str() {
                Some("--id") => id = value()?.to_string_lossy().parse().ok().map(ServerId),
                Some("--log") => log = Some(PathBuf::from(value()?)),
                Some("--clients") => clients = Some(addresses(&value()?.to_string_lossy())?),
                Some("--peers") => peers = Some(addresses(&value()?.to_string_lossy())?),
                Some("--machine") => machine = value()?.to_string_lossy().into_owned(),
                Some("--init") => init = true,
                _ => return Err(format!("unknown option {option:?}")),
            }
        }
        let config = Config {
            id: id.ok_or("--id needs a number")?,
            log: log.ok_or("--log is missing")?,
            client_addresses: clients.ok_or("--clients is missing")?,
            peer_addresses: peers.ok_or("--peers is missing")?,
            init,
            machine,
        };
        let count = config.peer_addresses.len();
        if count != config.client_addresses.len() || count > SERVERS_MAX {
            return Err(format!(
                "--clients and --peers must list the same 1 to {SERVERS_MAX} servers"
            ));
        }
        if !config.servers().any(|server| server == config.id) {
            return Err(format!("--id must be from 1 to {count}"));
        }
        Ok(config)
    }

    /// All servers of the cluster.
    pub(crate) fn servers(&self) -> impl Iterator<Item = ServerId> {
        (1..=self.peer_addresses.len() as u32).map(ServerId)
    }

    /// All servers but this one.
    pub(crate) fn peers(&self) -> impl Iterator<Item = ServerId> {
        self.servers().filter(|server| *server != self.id)
    }

    pub(crate) fn client_address(&self, server: ServerId) -> SocketAddr {
        self.client_addresses[server.0 as usize - 1]
    }

    pub(crate) fn peer_address(&self, server: ServerId) -> SocketAddr {
        self.peer_addresses[server.0 as usize - 1]
    }

    /// What must never change about a server, and what all servers must agree on. Servers that
    /// disagree about the size of the cluster would count majorities that need not overlap.
    pub(crate) fn describe(&self, server: ServerId) -> String {
        format!("server {} of {} ({})", server.0, self.peer_addresses.len(), self.machine)
    }
}

fn addresses(list: &str) -> Result<Vec<SocketAddr>, String> {
    let resolve = |text: &str| text.to_socket_addrs().ok()?.next();
    list.split(',')
        .map(|text| resolve(text).ok_or(format!("{text:?} is not a HOST:PORT")))
        .collect()
}
