//! A cluster as the membership commands see it: the leader's view, a way to send requests to the
//! leader, and a deadline. All three survive a change of leader.

use std::thread;
use std::time::{Duration, Instant};

use crate::cli::client::Rejection;
use crate::config::naming;
use crate::config::{ClusterConfig, PLACEHOLDER_CLUSTER};
use crate::protocol::WAITING;
use crate::protocol::introspect::MembersReport;

use super::view::View;
use crate::cli::client::blocking;
use crate::cli::client::resp::Received;
use crate::cli::client::servers::{self, Link, Query, Server, Servers};
use crate::cli::connection::Target;
use crate::cli::exit::{CONFIG, DENIED, FAILED, FALSE, Failure, REFUSED};
use crate::cli::output;

const POLL_INTERVAL: Duration = Duration::from_millis(40);

/// Longer than a follower waits for the leader, so that its error arrives first.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(7);

/// Many elections. A cluster that has no leader for longer has lost its majority.
const LEADERLESS_MAX: Duration = Duration::from_secs(8);

/// Progress is reported at most so often, and not for a command that is done sooner.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(500);

const NOT_LOCAL: &str = "this cluster has no password, so its servers take changes only from their \
    own hosts: run this command on the host of any running member (in a container, with docker \
    exec; behind NAT, with --server localhost:PORT), or set a password ([auth] in cluster.toml)";

/// The leader's answer to a request.
pub enum Answer {
    Done(Received),
    /// Repeat the request. The text says why.
    Waiting(String),
}

pub struct Cluster {
    pub servers: Servers,
    /// The file that the addresses are from.
    file: Option<ClusterConfig>,
    timeout: Duration,
    started: Instant,
    /// The latest leader's term, and when it was first seen.
    leadership: Option<(u64, Instant)>,
    /// Whether a request may have had an effect.
    has_requested: bool,
    progress: (String, Instant),
}

impl Cluster {
    pub fn new(target: Target, timeout: Duration) -> Cluster {
        Cluster {
            servers: Servers::new(&target.addresses, &target.connector, Query::Members),
            file: target.file,
            timeout,
            started: Instant::now(),
            leadership: None,
            has_requested: false,
            progress: (String::new(), Instant::now()),
        }
    }

    /// Waits for a current report of the leader.
    pub fn view(&mut self) -> Result<View, Failure> {
        let start = Instant::now();
        loop {
            if let Some(view) = self.try_view()? {
                return Ok(view);
            }
            if start.elapsed() > LEADERLESS_MAX && !self.has_requested {
                let why =
                    format!("no leader, so a majority may be down: {}", self.servers.describe());
                return Err(self.refusal(&why));
            }
            self.wait("waiting for a leader")?;
        }
    }

    /// One attempt of [`view`](Self::view). It fails if no server can be used.
    pub fn try_view(&mut self) -> Result<Option<View>, Failure> {
        self.servers.poll();
        let leaders = || self.links().filter(|(_, link)| link.report.is_from_leader());
        let latest = leaders().max_by_key(|(_, link)| link.report.term);
        let found = match latest {
            Some((server, Link { report, asked_at, .. })) => {
                if let Some((other, _)) = leaders().find(|it| it.1.report.cluster != report.cluster)
                {
                    let one = &server.address;
                    let other = &other.address;
                    let why = format!("{one} and {other} lead different clusters: use --server");
                    return Err(self.refusal(&why));
                }
                Some((report.clone(), *asked_at))
            }
            None => self.check_usable().map(|()| self.relayed_report())?,
        };
        let Some((report, asked_at)) = found else { return Ok(None) };
        let since = match self.leadership {
            Some((term, _)) if term > report.term => return Ok(None), // it has been deposed
            Some((term, since)) if term == report.term => since,
            _ => self.leadership.insert((report.term, Instant::now())).1,
        };
        Ok(Some(View { report, watched: asked_at.saturating_duration_since(since) }))
    }

    /// The report of the best informed server, whether or not it leads.
    pub fn any_report(&self) -> Option<&MembersReport> {
        let reports = self.links().map(|(_, link)| &link.report);
        reports.filter(|it| it.member(it.server).is_some()).max_by_key(|report| report.commit)
    }

    /// Sends `RAFT` with these words to the leader, or to a follower that accepts and relays it.
    pub fn request(&mut self, view: &View, words: &[&str]) -> Result<Answer, Failure> {
        let leader = &view.report;
        let command: Vec<&str> = ["RAFT"].iter().chain(words).copied().collect();
        let rank = |server: &Server| {
            let it = &server.link.as_ref().filter(|_| !server.is_remote)?.report;
            let can_relay = it.leader == leader.leader;
            let is_follower = it.server != leader.server;
            (it.cluster == leader.cluster && (!is_follower || can_relay)).then_some(is_follower)
        };
        loop {
            let usable = self.servers.all.iter_mut().filter_map(|it| Some((rank(it)?, it)));
            let Some((_, server)) = usable.min_by_key(|(rank, _)| *rank) else {
                return self.without_usable_server(leader);
            };
            let link = server.link.as_mut().expect("a ranked server has a link");
            let address = &server.address;
            let answer = match link.connection.call(&command, REQUEST_TIMEOUT) {
                Err(error) if blocking::is_not_local(&error) => {
                    server.is_remote = true;
                    continue;
                }
                Err(error) if Rejection::is_denial(&error) => {
                    return Err(Failure::new(DENIED, format!("{address} {error}")));
                }
                Err(error) => {
                    server.link = None; // its reply may still arrive
                    Answer::Waiting(format!("{address} {error}"))
                }
                Ok(Received::Error(ref error)) => match error.split_once(' ') {
                    Some(("ERR", why)) => return Err(self.refusal(why)),
                    Some(("UNKNOWN", _)) => Answer::Waiting(error.clone()),
                    _ => return Ok(Answer::Waiting(error.clone())),
                },
                Ok(Received::Bulk(ref text))
                    if let Some(step) = text.strip_prefix(WAITING.as_bytes()) =>
                {
                    Answer::Waiting(String::from_utf8_lossy(step).into_owned())
                }
                Ok(reply) => Answer::Done(reply),
            };
            self.has_requested = true;
            return Ok(answer);
        }
    }

    /// Repeats a request, to whichever server leads, until it is done. Returns the last reply.
    pub fn complete(&mut self, mut view: View, words: &[&str]) -> Result<Received, Failure> {
        loop {
            match self.request(&view, words)? {
                Answer::Done(reply) => return Ok(reply),
                Answer::Waiting(step) => self.wait(&step)?,
            }
            view = self.view()?;
        }
    }

    /// Reports what the command is waiting for, and pauses. Fails after the deadline.
    pub fn wait(&mut self, what: &str) -> Result<(), Failure> {
        if self.is_overdue() {
            let text = format!("not done within {} s: {what}", self.timeout.as_secs());
            return Err(match self.has_requested {
                true => Failure::new(FALSE, format!("{text}; run this again to continue")),
                false => self.refusal(&text),
            });
        }
        if self.progress.0 != what && self.progress.1.elapsed() >= PROGRESS_INTERVAL {
            output::note(&format!("raft-server: {what}"));
            self.progress = (what.to_owned(), Instant::now());
        }
        thread::sleep(POLL_INTERVAL);
        Ok(())
    }

    pub fn is_overdue(&self) -> bool {
        self.started.elapsed() >= self.timeout
    }

    pub fn refusal(&self, why: &str) -> Failure {
        let effect = if self.has_requested { "" } else { "; nothing was changed" };
        Failure::new(REFUSED, format!("refused: {why}{effect}"))
    }

    /// The answers from the clusters that the operator has named. A learned address may lead
    /// elsewhere from this host, and an address in the file may have been reused.
    fn links(&self) -> impl Iterator<Item = (&Server, &Link)> {
        let configured = self.file.as_ref().map(|file| file.cluster.id.as_str());
        let configured = configured.filter(|id| *id != PLACEHOLDER_CLUSTER);
        let is_named = move |cluster: &str| match configured {
            Some(id) => naming::configured_cluster(cluster) == id,
            None => self.servers.all.iter().any(|it| it.is_given && it.cluster == cluster),
        };
        self.servers.links().filter(move |(_, link)| is_named(&link.report.cluster))
    }

    /// Fails if no server of the cluster has ever answered, and waiting would not change that.
    fn check_usable(&self) -> Result<(), Failure> {
        let all = &self.servers.all;
        let codes =
            || all.iter().filter_map(|server| server.error.as_ref().map(blocking::exit_code));
        let is_settled = self.servers.is_settled();
        if !is_settled || self.leadership.is_some() || self.links().next().is_some() {
            return Ok(());
        }
        let code = match codes().max_by_key(|code| (*code == DENIED, *code)) {
            Some(REFUSED) => return Ok(()), // it is starting
            _ if self.servers.links().next().is_some() => CONFIG,
            code => code.unwrap_or(FAILED),
        };
        Err(Failure::new(
            code,
            format!("no server of the cluster answers: {}", self.servers.describe()),
        ))
    }

    /// The leader's report by way of a follower, for a leader that cannot be reached from here.
    fn relayed_report(&mut self) -> Option<(MembersReport, Instant)> {
        if self.servers.all.iter().any(|server| !server.is_known) {
            return None;
        }
        let (follower, _) =
            self.links().find(|(it, link)| !it.is_remote && link.report.leader.is_some())?;
        let address = follower.address.clone();
        let asked_at = Instant::now();
        let server = self.servers.all.iter_mut().find(|server| server.address == address)?;
        match server.link.as_mut()?.connection.call(&["RAFT", "MEMBERS", "RELAY"], REQUEST_TIMEOUT)
        {
            Ok(Received::Bulk(json)) => {
                let report = servers::parse_report(&json).ok();
                return report.filter(MembersReport::is_from_leader).map(|it| (it, asked_at));
            }
            Ok(_) => {}
            Err(error) if Rejection::is_denial(&error) => server.is_remote = true,
            Err(_) => server.link = None,
        }
        None
    }

    fn without_usable_server(&self, leader: &MembersReport) -> Result<Answer, Failure> {
        let all = &self.servers.all;
        // A server that is still answering, or follows another leader so far, may be the local one.
        let may_relay = |server: &Server| match &server.link {
            Some(link) => {
                link.report.term < leader.term && leader.member(link.report.server).is_some()
            }
            None => server.error.is_none(),
        };
        if !all.iter().any(|it| it.is_remote) || all.iter().any(|it| !it.is_remote && may_relay(it))
        {
            return Ok(Answer::Waiting("looking for a server that takes the request".to_owned()));
        }
        Err(Failure::new(DENIED, NOT_LOCAL.to_owned()))
    }
}
