//! `raft-server import`: copies the keys of a running Redis or of a file into a cluster.

use std::ffi::OsString;
use std::path::Path;

use crate::config::{expand_home, is_standard_stream};
use clap::Args;

use super::file::FileSource;
use super::follow;
use super::passes::{self, Migration, Policy};
use super::past::{PastArguments, PastSource};
use super::report::Report;
use super::scope::ScopeArguments;
use super::server::{ServerSource, SourceArguments, Target, Url};
use super::source::Source;
use crate::cli::connection::ConnectionArguments;
use crate::cli::exit::Failure;

#[derive(Args)]
#[command(after_help = "\
Exit codes: 0 the cluster holds what the source holds, 1 a server failed or is full: run it again to
continue, 2 usage error, or the file is empty, 3 unusable configuration, certificate or password
file, 5 the file is damaged, incomplete or in another format, and nothing was written, 7 the file
cannot be read, 9 TLS or authentication failed, 12 everything is copied but what is listed, which
differs or could not be checked; or the source has no keys at --until, or does not reach it.")]
pub struct ImportArguments {
    /// A Redis: redis://[USER@]HOST[:PORT][/DATABASE], rediss:// for TLS, or unix:///PATH. Or a
    /// file: RDB, JSON lines, or a backup; - is standard input
    #[arg(value_name = "SOURCE")]
    source: OsString,
    /// Client addresses of the cluster's servers [default: those in --config, RAFT_SERVER_CONFIG or
    /// ./cluster.toml]
    #[arg(value_name = "ADDRESS")]
    addresses: Vec<String>,
    /// After the copy, keep copying the keys that change in Redis. Stop the writers, and then press
    /// Ctrl-C: the command copies and verifies the rest. A second Ctrl-C ends it with code 1
    #[arg(long, conflicts_with_all = ["dry_run", "until"])]
    follow: bool,
    /// Print JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    scope: ScopeArguments,
    #[command(flatten)]
    policy: Policy,
    #[command(flatten)]
    past: PastArguments,
    #[command(flatten)]
    redis: SourceArguments,
    #[command(flatten)]
    connection: ConnectionArguments,
}

pub fn run(arguments: &ImportArguments) -> Result<i32, Failure> {
    let ImportArguments { source, addresses, json, scope, policy, past, redis, connection, .. } =
        arguments;
    let url = Url::in_argument(source)?;
    let path = || expand_home(Path::new(source)).map_err(Failure::usage);
    past.check(Path::new(source), url.is_some())?;
    let mut scope = scope.scope(url.as_ref().and_then(|url| url.database))?;
    if url.is_none() {
        redis.check_unused()?;
        if arguments.follow {
            return Err(Failure::usage("--follow is for a URL, not for a file"));
        }
    }
    if (redis.reads_stdin() || is_standard_stream(Path::new(source))) && connection.reads_stdin() {
        return Err(Failure::usage("only one argument can be -, which is standard input"));
    }
    let cluster = connection.target(addresses, "an ADDRESS")?;
    let mut report = Report::default();
    let mut source: Box<dyn Source> = match url {
        Some(url) => {
            let mut server = ServerSource::open(redis.endpoint(url)?, &mut scope, &mut report)?;
            if arguments.follow {
                let mut target = Target::cluster(cluster.addresses, cluster.connector)?;
                let migration = Migration::new(&mut target, &scope, *policy, report);
                return follow::run(&mut server, migration)?.print(*json);
            }
            Box::new(server)
        }
        None if past.until.is_some() => {
            let file = cluster.file.map(Ok).or_else(|| connection.named_file()).transpose()?;
            Box::new(PastSource::open(&path()?, past, file.as_ref())?)
        }
        None => {
            let file = FileSource::open(&path()?)?;
            file.check_deletion(*policy, "the file")?;
            Box::new(file)
        }
    };
    let mut target = Target::cluster(cluster.addresses, cluster.connector)?;
    if past.until.is_some() && !policy.replace {
        target.never_overwrite();
    }
    let migration = Migration::new(&mut target, &scope, past.adjust(*policy), report);
    passes::run(&mut *source, migration)?.print(*json)
}
