//! `raft-server import`: copies the keys of a running Redis into a cluster.
//!
//! It is an ordinary client of both. It uses neither replication nor DUMP, which hosted services
//! forbid and whose format changes between versions.
//!
//! | file | content |
//! |---|---|
//! | `source` | the URL, and the connection to Redis |
//! | `passes` | compares both sides and copies the differences, until there are none |
//! | `read`, `write` | a key from either side, and to the cluster |
//! | `stream` | a stream from either side |
//! | `link` | pipelined RESP |
//! | `report` | progress and the result |

mod link;
mod passes;
mod read;
mod report;
mod source;
mod stream;
mod write;

use clap::Args;

use super::connection::ConnectionArguments;
use super::exit::Failure;
use link::Destination;
use passes::Import;
use report::Report;
use source::SourceArguments;

#[derive(Args)]
#[command(after_help = "\
Exit codes: 0 everything is copied and verified, 1 a server failed or is full: run it again to
continue, 2 usage error, 3 unusable configuration, certificate or password file, 9 TLS or
authentication failed, 12 everything is copied but what is listed.")]
pub struct ImportArguments {
    #[command(flatten)]
    source: SourceArguments,
    /// Client addresses of the cluster's servers [default: those in --config, RAFT_SERVER_CONFIG or
    /// ./cluster.toml]
    #[arg(value_name = "ADDRESS")]
    addresses: Vec<String>,
    /// Overwrite a key that the cluster has with other contents, instead of listing it
    #[arg(long)]
    replace: bool,
    /// Print JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    connection: ConnectionArguments,
}

pub fn run(arguments: &ImportArguments) -> Result<i32, Failure> {
    let url = arguments.source.url()?;
    let target = arguments.connection.target(&arguments.addresses, "an ADDRESS")?;
    let mut source = arguments.source.connect(&url)?;
    let mut destination = Destination::connect(target.addresses, target.connector)?;
    let mut report = Report::default();
    for (database, keys) in source::databases(&mut source, &url, &mut report)? {
        let (source, destination, report) = (&mut source, &mut destination, &mut report);
        Import::new(source, destination, database, arguments.replace, report).run(keys)?;
    }
    report.print(arguments.json)
}
