//! `raft-server member` and `raft-server leader`: change a running cluster, from any of its hosts.
//!
//! Each command is a loop: get the leader's view, decide from it what is left to do, and send one
//! request. So a change of leader, or running the command twice, needs no special handling.

mod addresses;
mod admit;
mod arrival;
mod cluster;
mod list;
mod name;
mod promote;
mod reachability;
mod remove;
mod start_command;
mod transfer;
mod update;
mod view;

use std::time::Duration;

use crate::config::naming::configured_cluster;
use crate::config::{ClusterConfig, parse_duration};
use crate::kv::roster::Addresses;
use clap::{Args, Subcommand};

use self::addresses::AddressArguments;
use self::cluster::Cluster;
use self::name::Name;
use super::connection::ConnectionArguments;
use super::exit::{Failure, OK};
use super::output;

const AFTER_HELP: &str = "\
An ID such as 2 is a [[server]] id, and means its current server. n2 and n1002 mean exactly that
server. Without a password, run a change on the host of any member.

Exit codes: 0 done, or done before, 1 no server can be reached, 2 usage error, 3 unusable
configuration, certificate or password file, 9 TLS or authentication failed, or this user or host
may not make changes, 10 refused, 12 no such member, or begun but not done: --timeout has passed,
or the leader cannot reach the new server.";

/// A week.
const TIMEOUT_S_MAX: u64 = 7 * 24 * 3600;

#[derive(Args)]
#[command(after_help = AFTER_HELP)]
pub struct MemberArguments {
    #[command(subcommand)]
    command: MemberCommand,
    #[command(flatten)]
    common: Common,
}

#[derive(Args)]
#[command(after_help = AFTER_HELP)]
pub struct LeaderArguments {
    #[command(subcommand)]
    command: LeaderCommand,
    #[command(flatten)]
    common: Common,
}

#[derive(Subcommand)]
enum MemberCommand {
    /// Show the members, with their states and addresses
    #[command(after_help = AFTER_HELP)]
    List {
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
    /// Add a server. Start it with `serve --join`, before or after this
    #[command(after_help = AFTER_HELP)]
    Add {
        /// Its id; its block in cluster.toml, if any, supplies the addresses [default: the lowest
        /// that was never used]
        #[arg(value_parser = Name::parse)]
        id: Option<Name>,
        /// Add a read replica: it serves clients, but has no vote until `member promote`
        #[arg(long)]
        learner: bool,
        #[command(flatten)]
        addresses: AddressArguments,
    },
    /// Make a read replica a voter, once it has caught up
    #[command(after_help = AFTER_HELP)]
    Promote {
        /// The read replica
        #[arg(value_parser = Name::parse)]
        id: Name,
    },
    /// Remove a server, running or not. A leader first transfers its leadership
    #[command(after_help = AFTER_HELP)]
    Remove {
        /// The server
        #[arg(value_parser = Name::parse)]
        id: Name,
    },
    /// Replace a server that has lost its data. Start the new one with `serve --join` and the same
    /// --id, before or after this
    #[command(after_help = AFTER_HELP)]
    Replace {
        /// The lost server. The new one keeps its addresses, except those given
        #[arg(value_parser = Name::parse)]
        id: Name,
        #[command(flatten)]
        addresses: AddressArguments,
    },
    /// Change a server's addresses for the whole cluster; then restart that server
    #[command(after_help = AFTER_HELP)]
    Update {
        /// The server. Without any address, it gets those of its block in cluster.toml
        #[arg(value_parser = Name::parse)]
        id: Name,
        #[command(flatten)]
        addresses: AddressArguments,
    },
}

#[derive(Subcommand)]
enum LeaderCommand {
    /// Make another server the leader, without an outage
    #[command(after_help = AFTER_HELP)]
    Transfer {
        /// The next leader [default: the nearest voter that is up to date]
        #[arg(value_parser = Name::parse)]
        id: Option<Name>,
    },
}

#[derive(Args)]
struct Common {
    /// The client address of any member; repeat it, or separate several by commas [default: the
    /// servers in --config, RAFT_SERVER_CONFIG or ./cluster.toml]
    #[arg(long, global = true, value_name = "HOST:PORT", value_delimiter = ',')]
    server: Vec<String>,
    /// Give up after this long; the cluster finishes what has begun
    #[arg(long, global = true, value_name = "SECONDS", default_value = "60")]
    #[arg(value_parser = seconds)]
    timeout: u64,
    /// Return as soon as the leader has accepted the change
    #[arg(long, global = true)]
    no_wait: bool,
    /// With add and replace: keep waiting although the new server is not running yet, or cannot
    /// be reached
    #[arg(long, global = true, conflicts_with = "no_wait")]
    wait: bool,
    #[command(flatten)]
    connection: ConnectionArguments,
}

fn seconds(text: &str) -> Result<u64, String> {
    let seconds = parse_duration(text, Duration::from_secs(1))?;
    let is_valid = (1..=TIMEOUT_S_MAX).contains(&seconds);
    is_valid.then_some(seconds).ok_or_else(|| format!("use 1 to {TIMEOUT_S_MAX} seconds"))
}

/// Whether to wait until a new server has caught up.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Wait {
    No,
    IfRunning,
    Yes,
}

struct Context {
    cluster: Cluster,
    /// For its `[[server]]` blocks.
    file: Option<ClusterConfig>,
    wait: Wait,
}

pub fn run(arguments: &MemberArguments) -> Result<i32, Failure> {
    let mut context = Context::new(&arguments.common)?;
    if let MemberCommand::Add { addresses, .. } | MemberCommand::Update { addresses, .. } =
        &arguments.command
        && addresses.is_empty()
    {
        context.use_default_file(&arguments.common.connection)?;
    }
    let done = match &arguments.command {
        MemberCommand::List { json } => {
            return list::run(&mut context.cluster, *json).map(|()| OK);
        }
        MemberCommand::Add { id, learner, addresses } => {
            admit::add(&mut context, *id, *learner, addresses)?
        }
        MemberCommand::Promote { id } => promote::run(&mut context, *id)?,
        MemberCommand::Replace { id, addresses } => admit::replace(&mut context, *id, addresses)?,
        MemberCommand::Update { id, addresses } => update::run(&mut context, *id, addresses)?,
        MemberCommand::Remove { id } => remove::run(&mut context, *id)?,
    };
    output::confirm(&done);
    Ok(OK)
}

pub fn run_leader(arguments: &LeaderArguments) -> Result<i32, Failure> {
    let Context { mut cluster, wait, .. } = Context::new(&arguments.common)?;
    let LeaderCommand::Transfer { id } = arguments.command;
    output::confirm(&transfer::run(&mut cluster, id, wait != Wait::No)?);
    Ok(OK)
}

impl Context {
    fn new(common: &Common) -> Result<Context, Failure> {
        let target = common.connection.target(&common.server, "--server HOST:PORT")?;
        // With --server, a file that was not named may be that of another cluster.
        let file = target.file.clone().map(Ok).or_else(|| common.connection.named_file());
        let wait = match (common.no_wait, common.wait) {
            (true, _) => Wait::No,
            (_, true) => Wait::Yes,
            _ => Wait::IfRunning,
        };
        let cluster = Cluster::new(target, Duration::from_secs(common.timeout));
        Ok(Context { cluster, file: file.transpose()?, wait })
    }

    /// With `--server`, reads the default file after all, if it is that of this cluster.
    fn use_default_file(&mut self, connection: &ConnectionArguments) -> Result<(), Failure> {
        if self.file.is_none()
            && let Some(path) = connection.config_path()?
        {
            let file = ClusterConfig::load(&path)?;
            let report = self.cluster.view()?.report;
            self.file =
                Some(file).filter(|it| it.cluster.id == configured_cluster(&report.cluster));
        }
        Ok(())
    }

    /// The addresses that the file has for a place.
    fn block(&self, place: u32) -> Option<Addresses> {
        self.file.as_ref()?.blocks().get(&place).map(addresses::of_block)
    }
}
