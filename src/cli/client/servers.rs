//! How the tools find servers: a connection to each known address, and its latest report.
//!
//! Each query has a thread of its own, and a round need not wait for a slow one. So a dead or
//! frozen server costs little.

use std::io;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread;
use std::time::{Duration, Instant};

use super::blocking::{self, Connection};
use super::rejection::not_a_server;
use super::resp::Received;
use super::{Connector, Rejection};
use crate::config::naming::PLACE_MAX;
use crate::protocol::introspect::{MembersReport, ServerStatus};

/// A server that takes longer counts as unreachable.
const REPLY_TIMEOUT: Duration = Duration::from_secs(2);

/// How long [`Servers::poll`] waits. A later reply counts for a later round.
const ROUND: Duration = Duration::from_millis(300);

/// No more addresses are learned beyond this. Each member may also be given under another name.
const SERVERS_MAX: usize = 2 * PLACE_MAX as usize;

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Query {
    /// Sends STATUS, and only to the given addresses.
    Status,
    /// Sends RAFT MEMBERS, also to every member that a reply names.
    Members,
}

/// What is known about one client address.
#[derive(Default)]
pub struct Server {
    pub address: String,
    /// The address is from the command line or the file, not from another server.
    pub is_given: bool,
    /// The cluster that the server has last reported; empty at first.
    pub cluster: String,
    /// The result of the latest query, unless another query is in progress.
    pub link: Option<Link>,
    /// Why the latest completed query has failed.
    pub error: Option<io::Error>,
    /// Whether any query has been completed.
    pub is_known: bool,
    /// Whether the latest completed query had a connection, even if it got no report.
    pub is_listening: bool,
    /// The server takes admin commands only from its own host, which is not this one.
    pub is_remote: bool,
    is_querying: bool,
}

/// An idle connection, and the report that has come over it.
pub struct Link {
    pub connection: Connection,
    pub report: MembersReport,
    /// With [`Query::Status`], the reply that `report` is derived from.
    pub status: Option<ServerStatus>,
    /// The report is no older than this.
    pub asked_at: Instant,
}

struct Answer {
    position: usize,
    is_listening: bool,
    link: io::Result<Link>,
}

pub struct Servers {
    pub all: Vec<Server>,
    pub connector: Connector,
    query: Query,
    answers: (Sender<Answer>, Receiver<Answer>),
}

impl Servers {
    pub fn new(addresses: &[String], connector: &Connector, query: Query) -> Servers {
        let given =
            |it: &String| Server { address: it.clone(), is_given: true, ..Server::default() };
        let all = addresses.iter().map(given).collect();
        Servers { all, connector: connector.clone(), query, answers: channel() }
    }

    /// Queries all servers, and waits briefly for their replies.
    pub fn poll(&mut self) {
        self.poll_for(ROUND);
    }

    /// Queries all servers, and waits until each has replied or failed, or `limit` has passed.
    pub fn poll_for(&mut self, limit: Duration) {
        let mut awaited: Vec<usize> = (0..self.all.len()).filter(|at| self.query(*at)).collect();
        let start = Instant::now();
        loop {
            let left = limit.saturating_sub(start.elapsed());
            let timeout = if awaited.is_empty() { Duration::ZERO } else { left };
            let Ok(answer) = self.answers.1.recv_timeout(timeout) else { return };
            awaited.retain(|it| *it != answer.position);
            let members = answer.link.iter().flat_map(|link| &link.report.members);
            for address in members.filter_map(|member| member.client.clone()) {
                awaited.extend(self.learn(address).filter(|new| self.query(*new)));
            }
            self.all[answer.position].record(answer);
        }
    }

    /// Whether every server has answered or failed.
    pub fn is_settled(&self) -> bool {
        self.all.iter().all(|server| server.link.is_some() || server.error.is_some())
    }

    /// The state of every server, for an error message.
    pub fn describe(&self) -> String {
        self.all.iter().map(Server::describe).collect::<Vec<_>>().join("; ")
    }

    /// The servers that have answered.
    pub fn links(&self) -> impl Iterator<Item = (&Server, &Link)> {
        self.all.iter().filter_map(|server| Some((server, server.link.as_ref()?)))
    }

    /// Returns the position of the address, if it is new and is to be queried.
    fn learn(&mut self, address: String) -> Option<usize> {
        let is_wanted = self.query == Query::Members && self.all.len() < SERVERS_MAX;
        if !is_wanted || self.all.iter().any(|server| server.address == address) {
            return None;
        }
        self.all.push(Server { address, ..Server::default() });
        Some(self.all.len() - 1)
    }

    /// Returns whether it has started a query. A denied one is not repeated, because a server
    /// throttles a host that keeps sending a wrong password.
    fn query(&mut self, position: usize) -> bool {
        let server = &mut self.all[position];
        if server.is_querying || server.is_denied() {
            return false;
        }
        server.is_querying = true;
        let connection = server.link.take().map(|link| link.connection);
        let address = server.address.clone();
        let connector = self.connector.clone();
        let query = self.query;
        let answers = self.answers.0.clone();
        thread::spawn(move || {
            let connection = connection.map_or_else(|| Connection::open(&address, &connector), Ok);
            let is_listening = connection.is_ok();
            let link = connection.and_then(|connection| query.run(connection, &address));
            drop(answers.send(Answer { position, is_listening, link }));
        });
        true
    }
}

impl Server {
    pub fn is_denied(&self) -> bool {
        self.error.as_ref().is_some_and(Rejection::is_denial)
    }

    pub fn describe(&self) -> String {
        match (&self.link, &self.error) {
            (Some(Link { report, .. }), _) => {
                format!("{} is n{} of cluster {}", self.address, report.server, report.cluster)
            }
            (_, Some(error)) => format!("{} {error}", self.address),
            _ => format!("{} has not answered", self.address),
        }
    }

    fn record(&mut self, answer: Answer) {
        self.is_querying = false;
        self.is_known = true;
        self.is_listening = answer.is_listening;
        (self.link, self.error) = match answer.link {
            Ok(link) => {
                self.cluster.clone_from(&link.report.cluster);
                (Some(link), None)
            }
            Err(error) => (None, Some(error)),
        };
    }
}

impl Query {
    fn run(self, mut connection: Connection, address: &str) -> io::Result<Link> {
        let asked_at = Instant::now();
        let (report, status) = match self {
            Query::Status => status(&mut connection).map(|it| (it.members(), Some(it)))?,
            Query::Members => (members(&mut connection, address)?, None),
        };
        Ok(Link { connection, report, status, asked_at })
    }
}

/// Parses the reply to RAFT MEMBERS.
pub fn parse_report(json: &[u8]) -> io::Result<MembersReport> {
    serde_json::from_slice(json).map_err(|_| not_a_server(json))
}

fn status(connection: &mut Connection) -> io::Result<ServerStatus> {
    let items = match connection.call_line("STATUS", REPLY_TIMEOUT)? {
        Received::Array(items) => items,
        other => return Err(blocking::unexpected(&other)),
    };
    let lines = items.into_iter().map(|item| match item {
        Received::Text(line) => Ok(line),
        other => Err(blocking::unexpected(&other)),
    });
    ServerStatus::parse_lines(&lines.collect::<io::Result<Vec<_>>>()?).map_err(io::Error::other)
}

pub fn members(connection: &mut Connection, address: &str) -> io::Result<MembersReport> {
    match connection.call(&["RAFT", "MEMBERS"], REPLY_TIMEOUT) {
        Ok(Received::Bulk(json)) => parse_report(&json),
        Ok(other) => Err(blocking::unexpected(&other)),
        // A user who is no administrator may still have the right to STATUS.
        Err(it) if it.to_string().contains("NOPERM") => members_by_status(connection, address),
        Err(error) => Err(error),
    }
}

fn members_by_status(connection: &mut Connection, address: &str) -> io::Result<MembersReport> {
    let mut status = status(connection)?;
    let ServerStatus { report, details, .. } = &mut status;
    let addresses = &mut details.client_addresses;
    // `address` may be that of a proxy, so it only stands in for a server that does not name its
    // own.
    addresses.entry(report.server).or_insert_with(|| address.to_owned());
    Ok(status.members())
}
