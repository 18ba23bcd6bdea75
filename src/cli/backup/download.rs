//! Downloads one server's snapshot with BACKUP BEGIN and BACKUP READ, and verifies it.

use std::io;
use std::time::{Duration, Instant};

use crate::cli::client::Connector;
use crate::cli::client::ErrorKind;
use crate::config::limits::{BACKUP_READ_BYTES_MAX, BACKUP_WAIT_MS_MAX};
use crate::storage::snapshot::{Header, SnapshotError};
use crate::storage::state_file::StateFileError;

use super::spool::Spool;
use crate::cli::client::blocking::{self, Connection};
use crate::cli::client::resp::Received;
use crate::cli::exit::{DAMAGED, FAILED, Failure, REFUSED, USAGE, failure};
use crate::cli::output;

/// Longer than the server's own request deadline, so that its error reply arrives first.
const REPLY_TIMEOUT: Duration = Duration::from_secs(30);

/// How long a server may take to write its snapshot. Its disk may have hung.
const SNAPSHOT_TIMEOUT: Duration = Duration::from_secs(60 * 60);

pub enum DownloadError {
    /// The server failed, and another one may succeed. `text` follows the server's address.
    Server { code: i32, text: String },
    /// The local disk failed, so no other server can help.
    Local(Failure),
}

/// Which snapshot to request.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Wanted {
    /// One that is recent enough, even if the server has had it for long.
    Recent,
    /// One that the server writes now, from its memory.
    New,
}

impl DownloadError {
    /// Whether the server's snapshot file is to blame.
    pub fn is_bad_snapshot(&self) -> bool {
        matches!(self, DownloadError::Server { code, text }
            if *code == DAMAGED || text.contains("the snapshot cannot be read"))
    }
}

/// The reply to BACKUP BEGIN: the snapshot's last entry and its length.
struct Announced {
    index: u64,
    term: u64,
    bytes: u64,
}

/// Fills `file` with a verified snapshot that contains every write acknowledged so far.
pub fn download(
    address: &str,
    connector: &Connector,
    file: &Spool,
    wanted: Wanted,
) -> Result<Header, DownloadError> {
    let mut server = Connection::open(address, connector)?;
    let announced = begin(&mut server, address, wanted)?;
    file.clear()?;
    let index = announced.index.to_string();
    let count = BACKUP_READ_BYTES_MAX.to_string();
    let mut offset = 0;
    while offset < announced.bytes {
        let request = ["BACKUP", "READ", &index, &offset.to_string(), &count];
        match server.call(&request, REPLY_TIMEOUT)? {
            Received::Bulk(bytes) if !bytes.is_empty() => {
                file.append(offset, &bytes)?;
                offset += bytes.len() as u64;
            }
            Received::Bulk(_) => return Err(server_error(DAMAGED, "sent a truncated snapshot")),
            other => return Err(unexpected(&other)),
        }
    }
    drop(server); // lets the server release the snapshot while we verify our copy
    verify(file, &announced)
}

/// Waits until the server has a snapshot that is recent enough.
fn begin(
    server: &mut Connection,
    address: &str,
    wanted: Wanted,
) -> Result<Announced, DownloadError> {
    // LASTINDEX is linearizable: no write acknowledged earlier has a higher index.
    let index = match server.call(&["LASTINDEX"], REPLY_TIMEOUT)? {
        // No snapshot reaches the next index yet.
        Received::Integer(index) if wanted == Wanted::New => index.saturating_add(1).to_string(),
        Received::Integer(index) => index.to_string(),
        other => return Err(unexpected(&other)),
    };
    let timeout = REPLY_TIMEOUT + Duration::from_millis(BACKUP_WAIT_MS_MAX);
    let start = Instant::now();
    loop {
        let reply = server.call(&["BACKUP", "BEGIN", &index], timeout)?;
        let Received::Array(items) = &reply else { return Err(unexpected(&reply)) };
        match items[..] {
            [] => output::note(&format!("raft-server: {address} is still writing its snapshot")),
            [Received::Integer(index), Received::Integer(term), Received::Integer(bytes)] => {
                let [index, term, bytes] =
                    [index, term, bytes].map(|number| u64::try_from(number).unwrap_or_default());
                return Ok(Announced { index, term, bytes });
            }
            _ => return Err(unexpected(&reply)),
        }
        if start.elapsed() > SNAPSHOT_TIMEOUT {
            return Err(server_error(REFUSED, "did not write a snapshot within an hour"));
        }
    }
}

fn verify(file: &Spool, announced: &Announced) -> Result<Header, DownloadError> {
    let header = file.reader().map_err(unreadable)?.header().clone();
    let last = header.id.last;
    if (last.index.0, last.term.0) != (announced.index, announced.term) {
        return Err(server_error(DAMAGED, "sent a different snapshot than it announced"));
    }
    super::verify::verify(file).map_err(unreadable)?;
    Ok(header)
}

fn server_error(code: i32, text: impl Into<String>) -> DownloadError {
    DownloadError::Server { code, text: text.into() }
}

fn unexpected(reply: &Received) -> DownloadError {
    let Received::Error(error) = reply else {
        return blocking::unexpected(reply).into();
    };
    match ErrorKind::of(error) {
        ErrorKind::Unavailable | ErrorKind::Redirected => {
            server_error(REFUSED, format!("refused: {error}"))
        }
        _ => server_error(FAILED, format!("replied: {error}")),
    }
}

/// An I/O error is the local disk's fault; invalid content is the server's.
fn unreadable(error: impl Into<StateFileError>) -> DownloadError {
    match error.into() {
        error @ StateFileError::File(SnapshotError::Io { .. }) => failure(error).into(),
        error => server_error(DAMAGED, format!("sent an invalid backup: {error}")),
    }
}

/// A network error, or a rejection.
impl From<io::Error> for DownloadError {
    fn from(error: io::Error) -> DownloadError {
        if blocking::is_not_local(&error) {
            return server_error(
                USAGE,
                "serves backups only to its own host: run this command there, with an address of \
                 that host, or localhost if the server listens on 0.0.0.0. In a container, use \
                 docker exec",
            );
        }
        server_error(blocking::exit_code(&error), error.to_string())
    }
}

impl From<Failure> for DownloadError {
    fn from(failure: Failure) -> DownloadError {
        DownloadError::Local(failure)
    }
}
