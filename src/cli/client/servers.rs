//! Keeps a connection to every server that it can find, and their latest reports.
//!
//! Each query has a thread of its own, and a round does not wait for a slow one. So a dead or
//! frozen server costs little. Any one report leads to the other members.

use std::io;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread;
use std::time::{Duration, Instant};

use crate::cli::client::{Connector, Rejection};
use crate::config::naming::PLACE_MAX;
use crate::protocol::introspect::MembersReport;

use crate::cli::client::blocking::{self, Connection};
use crate::cli::client::resp::Received;
use crate::cli::status::probe::{self, REPLY_TIMEOUT};

/// How long a round waits. A later answer counts for a later round.
const ROUND: Duration = Duration::from_millis(300);

/// No more addresses are learned beyond this. Each member may also be given under another name.
const SERVERS_MAX: usize = 2 * PLACE_MAX as usize;

/// What is known about one client address.
#[derive(Default)]
pub struct Server {
    pub address: String,
    /// It is from the command line or the file, not from another server.
    pub is_given: bool,
    /// The cluster that it has last reported; empty at first.
    pub cluster: String,
    /// The answer to the latest query, unless another query is in progress.
    pub link: Option<Link>,
    /// Why the latest completed query has failed.
    pub error: Option<io::Error>,
    /// Whether any query has been completed.
    pub is_known: bool,
    /// It takes admin commands only from its own host, which is not this one.
    pub is_remote: bool,
    is_querying: bool,
}

/// An idle connection, and the report that has come over it.
pub struct Link {
    pub connection: Connection,
    pub report: MembersReport,
    /// The report is no older than this.
    pub asked_at: Instant,
}

type Answer = (usize, io::Result<Link>);

pub struct Servers {
    pub all: Vec<Server>,
    pub connector: Connector,
    answers: (Sender<Answer>, Receiver<Answer>),
}

impl Servers {
    pub fn new(addresses: Vec<String>, connector: Connector) -> Servers {
        let mut servers = Servers { all: Vec::new(), connector, answers: channel() };
        for address in addresses {
            servers.add(address, true);
        }
        servers
    }

    /// Queries all servers, including those that the answers name.
    pub fn poll(&mut self) {
        let mut awaited: Vec<usize> = (0..self.all.len()).filter(|at| self.query(*at)).collect();
        let end = Instant::now() + ROUND;
        loop {
            let left = end.saturating_duration_since(Instant::now());
            let timeout = if awaited.is_empty() { Duration::ZERO } else { left };
            let Ok((at, answer)) = self.answers.1.recv_timeout(timeout) else { return };
            awaited.retain(|it| *it != at);
            let members = answer.iter().flat_map(|link| &link.report.members);
            for address in members.filter_map(|member| member.client.clone()) {
                awaited.extend(self.add(address, false).filter(|new| self.query(*new)));
            }
            let server = &mut self.all[at];
            (server.is_querying, server.is_known) = (false, true);
            (server.link, server.error) = match answer {
                Ok(link) => {
                    server.cluster.clone_from(&link.report.cluster);
                    (Some(link), None)
                }
                Err(error) => (None, Some(error)),
            };
        }
    }

    /// Whether every server has answered or failed.
    pub fn is_settled(&self) -> bool {
        self.all.iter().all(|server| server.link.is_some() || server.error.is_some())
    }

    /// The state of every server, for an error message.
    pub fn describe(&self) -> String {
        let describe = |server: &Server| match (&server.link, &server.error) {
            (Some(Link { report, .. }), _) => {
                format!("{} is n{} of cluster {}", server.address, report.server, report.cluster)
            }
            (_, Some(error)) => format!("{} {error}", server.address),
            _ => format!("{} has not answered", server.address),
        };
        self.all.iter().map(describe).collect::<Vec<_>>().join("; ")
    }

    /// The servers that have answered.
    pub fn links(&self) -> impl Iterator<Item = (&Server, &Link)> {
        self.all.iter().filter_map(|server| Some((server, server.link.as_ref()?)))
    }

    /// Returns the position of the address, if it is new.
    fn add(&mut self, address: String, is_given: bool) -> Option<usize> {
        let is_full = !is_given && self.all.len() >= SERVERS_MAX;
        if is_full || self.all.iter().any(|server| server.address == address) {
            return None;
        }
        self.all.push(Server { address, is_given, ..Server::default() });
        Some(self.all.len() - 1)
    }

    /// Returns whether it has started a query. Repeating a wrong password would get this host
    /// throttled.
    fn query(&mut self, at: usize) -> bool {
        let server = &mut self.all[at];
        if server.is_querying || server.error.as_ref().is_some_and(Rejection::is_denial) {
            return false;
        }
        server.is_querying = true;
        let connection = server.link.take().map(|link| link.connection);
        let (address, connector) = (server.address.clone(), self.connector.clone());
        let answers = self.answers.0.clone();
        thread::spawn(move || {
            let connection = connection.map_or_else(|| Connection::open(&address, &connector), Ok);
            drop(answers.send((at, connection.and_then(|it| ask(it, &address)))));
        });
        true
    }
}

/// Parses the reply to RAFT MEMBERS.
pub fn parse_report(json: &[u8]) -> io::Result<MembersReport> {
    serde_json::from_slice(json).map_err(|_| blocking::unexpected(&String::from_utf8_lossy(json)))
}

fn ask(mut connection: Connection, address: &str) -> io::Result<Link> {
    let asked_at = Instant::now();
    let report = match connection.call(&["RAFT", "MEMBERS"], REPLY_TIMEOUT) {
        Ok(Received::Bulk(json)) => parse_report(&json)?,
        Ok(Received::Error(error)) if error.starts_with("ERR") => {
            ask_status(&mut connection, address)?
        }
        Ok(Received::Error(error)) => return Err(Rejection::Refused(error).into()),
        Ok(other) => return Err(blocking::unexpected(&format!("{other:?}"))),
        // A user who is no administrator may still have the right to STATUS.
        Err(error) if error.to_string().contains("NOPERM") => ask_status(&mut connection, address)?,
        Err(error) => return Err(error),
    };
    Ok(Link { connection, report, asked_at })
}

/// For a server that does not know RAFT MEMBERS.
fn ask_status(connection: &mut Connection, address: &str) -> io::Result<MembersReport> {
    let (status, mut details) = probe::query(connection)?;
    let addresses = &mut details.client_addresses;
    addresses.insert(status.server, address.to_owned());
    // Release 0.1.0 names the leader's address only in a redirection. This transfer would do
    // nothing even if the server had become the leader meanwhile.
    let own = status.server.to_string();
    if let Some(leader) = status.leader.filter(|leader| !addresses.contains_key(leader))
        && let Ok(Received::Error(error)) =
            connection.call(&["RAFT", "TRANSFER", &own], REPLY_TIMEOUT)
        && let Some(address) = error.strip_prefix("MOVED 0 ")
    {
        addresses.insert(leader, address.to_owned());
    }
    Ok(MembersReport::from_status(&status, &details))
}
