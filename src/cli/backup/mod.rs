//! `raft-server backup`: saves a snapshot of a running cluster to a file.
//!
//! A backup is a byte-for-byte copy of a server's snapshot file. It is checked against its hash
//! before it reaches its [destination].

pub(crate) mod destination;
mod download;
pub(crate) mod file_kind;
pub(crate) mod spool;
pub(crate) mod verify;

use std::collections::VecDeque;
use std::path::{Path, PathBuf};
use std::time::Instant;

use crate::config::is_standard_stream;
use crate::storage::snapshot::Header;
use clap::Args;
use serde::Serialize;

use self::spool::{Spool, TEMPORARY_NAME};
use super::connection::{ConnectionArguments, Target};
use super::exit::{self, FAILED, Failure, REFUSED};
use super::{output, status, values};
use download::{DownloadError, Wanted, download};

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
    address: String,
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
    destination::check_not_terminal(to, "a backup")?;
    let ((address, header), bytes) =
        destination::write(to, *force, |spool| download_from_any(&target, spool))?;
    let ms = u64::try_from(start.elapsed().as_millis()).unwrap_or(u64::MAX);
    let index = header.id.last.index.0;
    let term = header.id.last.term.0;
    let Header { cluster_id: cluster, keys, .. } = header;
    let line = if *json {
        let report = Report { file: to, address, cluster, index, term, keys, bytes, ms };
        serde_json::to_string(&report).expect("a report serializes to JSON")
    } else {
        let file = if is_standard_stream(to) { Path::new("standard output") } else { to };
        format!(
            "{} holds cluster {cluster} up to index {index}, term {term}: keys={keys} \
             bytes={bytes} ms={ms} from {address}, verified",
            file.display()
        )
    };
    destination::report(to, &[line])
}

/// Downloads a verified backup to a temporary file.
pub fn to_spool(target: &Target) -> Result<Spool, Failure> {
    let spool = Spool::temporary(TEMPORARY_NAME);
    download_from_any(target, &spool)?;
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
fn download_from_any(target: &Target, spool: &Spool) -> Result<(String, Header), Failure> {
    let addresses = addresses_to_try(target);
    let mut attempts: VecDeque<_> = addresses.iter().map(|it| (it, Wanted::Recent)).collect();
    let mut failures = Vec::new();
    while let Some((address, wanted)) = attempts.pop_front() {
        let result = download(address, &target.connector, spool, wanted);
        if wanted == Wanted::Recent && result.as_ref().is_err_and(DownloadError::is_bad_snapshot) {
            attempts.push_back((address, Wanted::New));
        }
        match result {
            Ok(header) => return Ok((address.clone(), header)),
            Err(DownloadError::Local(failure)) => return Err(failure),
            Err(DownloadError::Server { code, text }) => {
                if let Some((next, wanted)) = attempts.front() {
                    let how = if *wanted == Wanted::New { " with a new snapshot" } else { "" };
                    output::note(&format!("raft-server: {address} {text}; trying {next}{how}"));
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
