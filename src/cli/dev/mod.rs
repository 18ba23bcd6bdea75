//! `raft-server dev`: runs a cluster on this machine until Ctrl-C. `run_cluster.sh` builds the
//! binary and then runs this.
//!
//! Each server is a process of its own, started as an operator would start it, so that it can be
//! killed and restarted by hand.
//!
//! | file | contents |
//! |---|---|
//! | `files.rs` | the directory `data/N`: its `cluster.toml`, password and certificates |
//! | `console.rs` | standard output, and the signals that stop the cluster |
//! | `servers.rs` | starts, watches and stops the processes |
//! | `instructions.rs` | what the user is told to try |

mod console;
mod files;
mod instructions;
mod servers;

use std::env;
use std::ffi::OsStr;
use std::net::TcpStream;
use std::os::unix::process::CommandExt;
use std::path::{self, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use crate::config::ENVIRONMENT_PREFIX;
use crate::transport::bind;
use clap::Args;

use super::exit::{self, Failure, failed};
use super::values;
use console::Console;
use servers::Servers;

/// A server's port for clients is the base port plus its id. These are added for its other ports.
const PEER_PORT_OFFSET: u16 = 100;
const HTTP_PORT_OFFSET: u16 = 200;
const SENTINEL_PORT_OFFSET: u16 = 300;

#[derive(Args)]
#[command(after_help = "\
Exit codes: 0 stopped by Ctrl-C or SIGTERM, 1 failure, 2 usage error, 3 cluster.toml is invalid,
4 and 5 a data directory cannot be used, 6 a port is in use, 7 disk error, 8 disk full.")]
pub struct DevArguments {
    /// The number of servers, 1 to 9
    #[arg(value_name = "N", default_value_t = 3,
        value_parser = clap::value_parser!(u16).range(1..=9))]
    servers: u16,
    /// TLS on all ports and a random password. The data is kept, and the cluster stays secure
    /// until --clean
    #[arg(long)]
    secure: bool,
    /// Start with an empty cluster: remove the data of earlier runs
    #[arg(long)]
    clean: bool,
    /// Give each step its own thread, and enable the FAULT command, which injects
    /// partitions, pauses and slow disks
    #[arg(long)]
    teaching: bool,
    /// Server I listens for clients on port P+I, for peers on P+100+I, for HTTP on P+200+I, and
    /// as a Redis Sentinel on P+300+I
    #[arg(long, value_name = "P", default_value_t = 7000,
        value_parser = clap::value_parser!(u16).range(1..=65426))]
    base_port: u16,
    /// Take the settings from this file, but not its cluster id or servers [default: cluster.toml,
    /// if there is one]
    #[arg(long, value_name = "FILE", value_parser = values::path())]
    config: Option<PathBuf>,
    /// Keep the data and logs in DIR/N
    #[arg(long, value_name = "DIR", default_value = "data", value_parser = values::path())]
    data: PathBuf,
}

/// The local cluster.
struct Cluster {
    binary: PathBuf,
    /// `data/N`.
    directory: PathBuf,
    size: u16,
    base_port: u16,
    has_http: bool,
    has_sentinel: bool,
    is_secure: bool,
    is_teaching: bool,
    needs_client_certificate: bool,
}

pub fn run(arguments: &DevArguments) -> Result<i32, Failure> {
    let console = Console::start().map_err(failed("handle signals"))?;
    let result = run_cluster(arguments, &console);
    console.finish();
    result.map(|()| exit::OK)
}

fn run_cluster(arguments: &DevArguments, console: &Console) -> Result<(), Failure> {
    let size = arguments.servers;
    if size.is_multiple_of(2) {
        console.say(format!("note: {size} servers tolerate no more failures than {} do", size - 1));
    }
    let directory = path::absolute(arguments.data.join(size.to_string()));
    let mut cluster = Cluster {
        binary: env::current_exe().map_err(failed("find this binary"))?,
        directory: directory.map_err(failed("find the data directory"))?,
        size,
        base_port: arguments.base_port,
        has_http: false,
        has_sentinel: false,
        is_secure: arguments.secure,
        is_teaching: arguments.teaching,
        needs_client_certificate: false,
    };
    cluster.check_ports(console)?;
    files::prepare(&mut cluster, arguments, console)?;

    let mut servers = Servers::start(&cluster, console)?;
    let Some(access) = servers.wait_for_leader()? else { return Ok(()) };
    console.say(instructions::text(&cluster, &servers.process_ids(), access));
    servers.watch()
}

impl Cluster {
    fn ids(&self) -> impl Iterator<Item = u16> + use<> {
        1..=self.size
    }

    fn file(&self) -> PathBuf {
        self.directory.join("cluster.toml")
    }

    fn client_port(&self, id: u16) -> u16 {
        self.base_port + id
    }

    fn peer_port(&self, id: u16) -> u16 {
        self.base_port + PEER_PORT_OFFSET + id
    }

    fn http_port(&self, id: u16) -> Option<u16> {
        self.base_port.checked_add(HTTP_PORT_OFFSET + id)
    }

    fn sentinel_port(&self, id: u16) -> Option<u16> {
        self.base_port.checked_add(SENTINEL_PORT_OFFSET + id)
    }

    /// An early check, for a better message. The server's own bind decides, with the same code.
    fn check_ports(&mut self, console: &Console) -> Result<(), Failure> {
        let is_in_use = |port: &u16| {
            let mut addresses = bind::resolve(&format!("localhost:{port}")).into_iter().flatten();
            addresses.any(|it| TcpStream::connect_timeout(&it, Duration::from_secs(1)).is_ok())
        };
        let mut needed = self.ids().flat_map(|id| [self.client_port(id), self.peer_port(id)]);
        if let Some(port) = needed.find(is_in_use) {
            let text = format!(
                "port {port} is in use; stop its owner (an earlier cluster?) or pass --base-port"
            );
            return Err(Failure::new(exit::ADDRESS_IN_USE, text));
        }
        self.has_http = self.ids().all(|id| self.http_port(id).is_some_and(|it| !is_in_use(&it)));
        if !self.has_http {
            console.say("note: the HTTP ports are not free, so there is no dashboard or metrics");
        }
        self.has_sentinel =
            self.ids().all(|id| self.sentinel_port(id).is_some_and(|it| !is_in_use(&it)));
        if !self.has_sentinel {
            console.say("note: the Sentinel ports are not free; use the client ports as sentinels");
        }
        Ok(())
    }

    /// This binary, without the variables that would configure every server alike or carry another
    /// cluster's password.
    fn command<S: AsRef<OsStr>>(&self, arguments: impl IntoIterator<Item = S>) -> Command {
        let mut command = Command::new(&self.binary);
        for (name, _) in env::vars_os() {
            if name.to_string_lossy().starts_with(ENVIRONMENT_PREFIX) {
                command.env_remove(name);
            }
        }
        command.env_remove("RAFT_PASSWORD").env_remove("RAFT_PASSWORD_FILE");
        command.env_remove("REDISCLI_AUTH");
        // In a process group of its own, it does not get the terminal's Ctrl-C in addition to our
        // SIGTERM. A second signal would make a server skip its graceful shutdown.
        command.args(arguments).stdin(Stdio::null()).stdout(Stdio::null()).process_group(0);
        command
    }

    /// A subcommand that takes the cluster's file and a server's id.
    fn server_command(&self, subcommand: &str, id: u16) -> Command {
        let mut command = self.command([subcommand, "--id", &id.to_string(), "--config"]);
        command.arg(self.file());
        command
    }
}
