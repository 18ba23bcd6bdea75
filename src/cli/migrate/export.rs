//! `raft-server export`: writes the keys of a cluster or of a backup to a Redis or to a file.
//!
//! A cluster is exported from a backup that is taken first, so all keys are from one moment.

use std::ffi::OsString;
use std::path::{Path, PathBuf};

use crate::config::{expand_home, is_standard_stream};
use clap::Args;

use super::file::{self, FileSource, Format};
use super::passes::{self, Migration, Policy};
use super::report::Report;
use super::scope::ScopeArguments;
use super::server::{Target, TargetArguments, Url};
use crate::cli::backup::spool::Spool;
use crate::cli::backup::{self, destination};
use crate::cli::connection::ConnectionArguments;
use crate::cli::exit::Failure;
use crate::cli::values;

#[derive(Args)]
#[command(after_help = "\
Exit codes: 0 the target holds what the cluster or the backup held, 1 a server failed or is full, or
the file exists, 2 usage error, or the cluster has no password and no ADDRESS is on this host,
3 unusable configuration, certificate or password file, 5 the backup is damaged, 7 disk error,
8 disk full, 9 TLS or authentication failed, or the user lacks a right, 10 refused: try again,
12 everything is copied but what is listed, which differs or could not be checked.")]
pub struct ExportArguments {
    /// Client addresses of servers, tried in order. If the cluster has no password, they must be
    /// on this host [default: the current members of the cluster in --config, RAFT_SERVER_CONFIG
    /// or ./cluster.toml]
    #[arg(value_name = "ADDRESS")]
    addresses: Vec<String>,
    /// Export this backup instead of a running cluster; - is standard input
    #[arg(long, value_name = "BACKUP", value_parser = values::path())]
    #[arg(conflicts_with = "addresses")]
    from: Option<PathBuf>,
    /// A Redis: redis://[USER@]HOST[:PORT][/DATABASE], rediss:// for TLS, or unix:///PATH. Or a
    /// file, named FILE.new until it is complete. With -, the keys go to standard output and the
    /// report to standard error
    #[arg(long, value_name = "TARGET")]
    to: OsString,
    /// The format of the file [default: rdb for .rdb; json for .jsonl, .ndjson, .json and -]
    #[arg(long)]
    format: Option<Format>,
    /// Replace the file if it exists
    #[arg(long)]
    force: bool,
    /// Print the report as JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    scope: ScopeArguments,
    #[command(flatten)]
    policy: Policy,
    #[command(flatten)]
    redis: TargetArguments,
    #[command(flatten)]
    connection: ConnectionArguments,
}

pub fn run(arguments: &ExportArguments) -> Result<i32, Failure> {
    let ExportArguments { from, to, redis, connection, .. } = arguments;
    let from_stdin = from.as_deref().map_or(connection.reads_stdin(), is_standard_stream);
    if from_stdin && redis.reads_stdin() {
        return Err(Failure::usage("only one argument can be -, which is standard input"));
    }
    match Url::in_argument(to)? {
        Some(url) => arguments.to_redis(url),
        None => arguments.to_file(&expand_home(Path::new(to)).map_err(Failure::usage)?),
    }
}

impl ExportArguments {
    fn to_redis(&self, url: Url) -> Result<i32, Failure> {
        if self.force || self.format.is_some() {
            let text = "--force and --format are for a file; to overwrite keys, use --replace";
            return Err(Failure::usage(text));
        }
        let mut scope = self.scope.scope(url.database)?;
        let mut report = Report::default();
        let endpoint = self.redis.endpoint(url)?;
        // A wrong password shows before the download, during which Redis may close an idle link.
        drop(endpoint.connect()?);
        let mut source = FileSource::of_backup(self.backup()?)?;
        let name = if self.from.is_some() { "the backup" } else { "the cluster" };
        source.check_deletion(self.policy, name)?;
        let mut target = Target::redis(&endpoint, &mut scope, &mut report)?;
        let migration = Migration::new(&mut target, &scope, self.policy, report);
        passes::run(&mut source, migration)?.print(self.json)
    }

    fn to_file(&self, path: &Path) -> Result<i32, Failure> {
        self.redis.check_unused()?;
        if self.policy != Policy::default() {
            return Err(Failure::usage(
                "--replace, --delete, --merge and --dry-run are for a Redis; to replace a file, \
                 use --force",
            ));
        }
        let scope = self.scope.scope(None)?;
        let format = self.format_of(path)?;
        if format != Format::Json {
            destination::check_not_terminal(path, "RDB")?;
        }
        let fill = |spool: &Spool| file::write(&self.backup()?, &scope, format, spool);
        let (report, _) = destination::write(path, self.force, fill)?;
        if !is_standard_stream(path) {
            return report.print(self.json);
        }
        // The export is complete, whatever becomes of its report.
        let _ = report.write(self.json, std::io::stderr());
        Ok(report.exit_code())
    }

    fn format_of(&self, path: &Path) -> Result<Format, Failure> {
        let extension = path.extension().unwrap_or_default().to_ascii_lowercase();
        match (self.format, extension.to_str()) {
            (Some(format), _) => Ok(format),
            (None, Some("rdb")) => Ok(Format::Rdb),
            (None, Some("jsonl" | "ndjson" | "json")) => Ok(Format::Json),
            _ if is_standard_stream(path) => Ok(Format::Json),
            _ => Err(Failure::usage(
                "--to must be a URL such as redis://HOST:PORT, or a file: end its name with .rdb \
                 or .jsonl, or give --format",
            )),
        }
    }

    fn backup(&self) -> Result<Spool, Failure> {
        match &self.from {
            Some(path) => Spool::open(path),
            None => backup::to_spool(&self.connection.target(&self.addresses, "an ADDRESS")?),
        }
    }
}
