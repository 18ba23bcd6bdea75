//! `raft-server backup`: saves a snapshot of a running cluster to a file.
//!
//! A backup is a byte-for-byte copy of a server's snapshot file. It is downloaded under a temporary
//! name, loaded, checked against its hash and synced, and only then renamed. So a file with the
//! requested name is always a complete backup. Standard output likewise gets no byte before the
//! whole backup is verified.

mod download;
mod temp_file;

use std::io::{self, IsTerminal};
use std::path::{Path, PathBuf};
use std::time::Instant;

use crate::cli::client::Connector;
use crate::config::is_standard_stream;
use crate::storage::snapshot::Header;
use clap::Args;
use serde::Serialize;

use super::connection::{ConnectionArguments, Target};
use super::exit::{self, FAILED, Failure, REFUSED};
use super::spool::Spool;
use super::{output, status, values};
use download::{DownloadError, download};
pub use temp_file::TempFile;

#[derive(Args)]
#[command(after_help = "\
Exit codes: 0 the backup is written and verified, 1 no server could be reached, or FILE exists,
2 usage error, or the cluster has no password and no ADDRESS is on this host, 3 unusable
configuration, certificate or password file, 5 the received data is damaged, 7 disk error, 8 disk
full, 9 TLS or authentication failed, or the user lacks a right, 10 refused: try again. With code 0,
FILE is complete; otherwise it is untouched, or complete but perhaps not durable (7).
With --to -, any other code means that the output must be discarded.")]
pub struct BackupArguments {
    /// Client addresses of servers, tried in order. If the cluster has no password, they must be
    /// on this host [default: the current members of the cluster in --config, RAFT_SERVER_CONFIG
    /// or ./cluster.toml]
    #[arg(value_name = "ADDRESS")]
    addresses: Vec<String>,
    /// The file to write; named FILE.new until it is complete. With -, the backup goes to standard
    /// output and the report to standard error
    #[arg(long, value_name = "FILE", value_parser = values::path())]
    to: PathBuf,
    /// Replace FILE if it exists
    #[arg(long)]
    force: bool,
    /// Print JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    connection: ConnectionArguments,
}

#[derive(Serialize)]
struct Report<'a> {
    file: &'a Path,
    address: &'a str,
    cluster: String,
    index: u64,
    term: u64,
    keys: u64,
    bytes: u64,
    ms: u64,
}

/// Takes a backup from the first server that provides one.
pub fn run(arguments: &BackupArguments) -> Result<i32, Failure> {
    let BackupArguments { addresses, to, force, json, connection } = arguments;
    let target = connection.target(addresses, "an ADDRESS")?;
    let start = Instant::now();
    check_destination(to, *force)?;
    let (addresses, connector) = (addresses_to_try(&target), target.connector);
    let (address, header, bytes) = if is_standard_stream(to) {
        let spool = Spool::temporary("(temporary file in TMPDIR)");
        let (address, header) = download_from_any(&addresses, &connector, &spool)?;
        (address, header, spool.copy_to_stdout()?)
    } else {
        let mut temp_file = TempFile::create(to)?;
        let (address, header) = download_from_any(&addresses, &connector, &temp_file.spool)?;
        check_destination(to, *force)?;
        (address, header, temp_file.publish()?)
    };
    let ms = u64::try_from(start.elapsed().as_millis()).unwrap_or(u64::MAX);
    let (index, term) = (header.id.last.index.0, header.id.last.term.0);
    let Header { cluster_id: cluster, keys, .. } = header;
    print(&Report { file: to, address, cluster, index, term, keys, bytes, ms }, *json)
}

/// Downloads a verified backup to a temporary file.
pub fn to_spool(target: &Target) -> Result<Spool, Failure> {
    let spool = Spool::temporary("(temporary file in TMPDIR)");
    download_from_any(&addresses_to_try(target), &target.connector, &spool)?;
    Ok(spool)
}

fn addresses_to_try(target: &Target) -> Vec<String> {
    let Some(file) = &target.file else { return target.addresses.clone() };
    let mut members = status::members::survey(file, &target.connector).members;
    // A frozen server would hold up the others for the whole timeout of a download.
    members.sort_by_key(|probe| probe.code != exit::OK);
    members.into_iter().map(|probe| probe.address).collect()
}

/// Returns the address of the server that provided the backup, and the backup's header.
fn download_from_any<'a>(
    addresses: &'a [String],
    connector: &Connector,
    spool: &Spool,
) -> Result<(&'a str, Header), Failure> {
    let mut failures = Vec::new();
    for (number, address) in addresses.iter().enumerate() {
        match download(address, connector, spool) {
            Ok(header) => return Ok((address, header)),
            Err(DownloadError::Local(failure)) => return Err(failure),
            Err(DownloadError::Server { code, text }) => {
                if let Some(next) = addresses.get(number + 1) {
                    output::note(&format!("raft-server: {address} {text}; trying {next}"));
                }
                failures.push((code, format!("{address} {text}")));
            }
        }
    }
    // A retryable error takes precedence, so that a script retries.
    let refused = failures.iter().any(|(code, _)| *code == REFUSED);
    let code = if refused { REFUSED } else { failures.first().map_or(FAILED, |it| it.0) };
    let texts: Vec<String> = failures.into_iter().map(|(_, text)| text).collect();
    Err(Failure::new(code, format!("backup failed: {}", texts.join("; "))))
}

fn print(report: &Report<'_>, json: bool) -> Result<i32, Failure> {
    let line = if json {
        serde_json::to_string(report).expect("a report serializes to JSON")
    } else {
        let Report { file, address, cluster, index, term, keys, bytes, ms } = report;
        let file = if is_standard_stream(file) { Path::new("standard output") } else { file };
        format!(
            "{} holds cluster {cluster} up to index {index}, term {term}: keys={keys} \
             bytes={bytes} ms={ms} from {address}, verified",
            file.display()
        )
    };
    match is_standard_stream(report.file) {
        true => output::note(&line),
        false => output::print_lines(&[line])?,
    }
    Ok(exit::OK)
}

/// Checks that `file` may be created or replaced. The rename would replace a device or a symlink
/// instead of writing through it, so those are always refused.
pub fn check_destination(file: &Path, force: bool) -> Result<(), Failure> {
    if is_standard_stream(file) {
        let text = "standard output is a terminal, but a backup is binary: use > FILE or a pipe";
        return if io::stdout().is_terminal() { Err(Failure::usage(text)) } else { Ok(()) };
    }
    let why = match file.symlink_metadata() {
        Err(_) => return Ok(()),
        Ok(metadata) if !metadata.is_file() => {
            "is not a regular file and will not be replaced; for standard output, use --to -"
        }
        Ok(_) if force => return Ok(()),
        Ok(_) => "already exists: use --force to replace it",
    };
    Err(Failure::new(FAILED, format!("{} {why}", file.display())))
}
