//! EXPLAIN as a sequence diagram. `web/panels/sequence.js` describes the JSON.
//!
//! The steps follow from the command's route and the server's status, like the reply to EXPLAIN.
//! The command is not executed, so each time was measured on another request, and says on which.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use serde::Serialize;

use super::cluster::latest_times;
use crate::node::commands::status;
use crate::node::context::Node;
use crate::node::services::stats::measurements::{Timed, Timing};
use crate::protocol::Route;
use crate::protocol::commands::CommandId;
use crate::protocol::introspect::{PeerReport, PeerState, StatusReport, voters_and_quorum};
use crate::server::gateway::answer::Answer;

/// How long the diagram of a read waits for the ReadIndex request that it times.
const EXPLAIN_READ_MS_MAX: u64 = 2000;

/// The client's place among the ids of the servers, which start at 1.
const CLIENT: u32 = 0;

#[derive(Serialize)]
pub struct Diagram {
    participants: Vec<Participant>,
    steps: Vec<Step>,
}

#[derive(Serialize)]
struct Participant {
    id: u32,
    role: &'static str,
    is_reachable: bool,
}

/// Messages from each of `from` to each of `to`. Without `to`, something that each of `from` does.
#[derive(Default, Serialize)]
struct Step {
    from: Vec<u32>,
    to: Vec<u32>,
    label: String,
    text: String,
    /// What `times` are, if the step has any.
    measure: Option<String>,
    times: Vec<Time>,
}

#[derive(Serialize)]
struct Time {
    participant: u32,
    /// `None` if it has not been measured.
    duration_us: Option<u64>,
    age_ms: Option<u64>,
}

struct Builder<'a> {
    node: &'a Node,
    command: &'a str,
    report: StatusReport,
    /// By server.
    timings: BTreeMap<u32, Vec<Timing>>,
    steps: Vec<Step>,
}

/// The path that `command` would take from this server now.
pub fn diagram(node: &Node, command: &str, route: Route) -> Diagram {
    let is_replicated = matches!(route, Route::Write | Route::Read);
    let timings = if is_replicated { latest_times(node) } else { BTreeMap::new() };
    let mut builder = Builder { node, command, report: status(node), timings, steps: Vec::new() };
    let own = builder.report.server;
    let leader = builder.report.leader;
    builder.add(&[CLIENT], &[own], command, format!("The client sends {command} to n{own}."));
    match (route, leader) {
        (Route::Write, Some(leader)) => builder.write(leader),
        (Route::Read, Some(leader)) => builder.read(leader),
        (Route::Write | Route::Read, None) => builder.wait_for_leader(),
        (route, _) => builder.local(route),
    }
    let mut participants = builder.participants();
    participants.retain(|it| is_replicated || it.id == CLIENT || it.id == own);
    Diagram { participants, steps: builder.steps }
}

impl Builder<'_> {
    fn write(&mut self, leader: u32) {
        let StatusReport { server: own, term, last_index, .. } = self.report;
        let followers = self.followers();
        let (voters, quorum) = voters_and_quorum(&self.report);
        let all = [&[leader], &followers[..]].concat();
        let mut text = format!("n{leader} leads term {term}, and appends an entry to its log");
        if own == leader {
            text += &format!(", at index {} or later", last_index + 1);
        } else {
            self.add(&[own], &[leader], "forward", format!("n{own} forwards it to the leader."));
        }
        self.add(&[leader], &[], "append", text + " (§5.3).");
        self.send(&[leader], &followers, "AppendEntries", "It sends the entry to the followers.");

        self.add(&all, &[], "fsync", "Each server writes the entry to its disk.");
        let times = all.iter().map(|id| self.time(*id, *id, Timed::Fsync)).collect();
        self.measure("each server's last write and sync", times);

        if self.send(&followers, &[leader], "stored", "Each follower replies once it is on disk.") {
            let times = followers.iter().map(|id| self.time(*id, leader, Timed::Stored(*id)));
            self.measure("a recent entry, from its append to that reply", times.collect());
        }
        let text = format!("On {quorum} of {voters} disks, the entry is committed (§5.3, §5.4).");
        self.add(&[leader], &[], "commit", text + &self.missing_majority());
        let time = self.time(leader, leader, Timed::Commit);
        self.measure("the last entry, from its append to its commit", vec![time]);

        self.send(&[leader], &followers, "commit index", "The followers learn of the commit.");
        self.add(&all, &[], "apply", "Each server applies the entry, in log order.");
        self.reply();
    }

    fn read(&mut self, leader: u32) {
        let StatusReport { server: own, term, commit, .. } = self.report;
        let mut others = self.followers();
        let (voters, quorum) = voters_and_quorum(&self.report);
        others.retain(|id| *id != own && self.peer(*id).is_some_and(|peer| peer.votes));
        let mut text = format!("n{leader} leads term {term}. Its commit index is the read index");
        if own == leader {
            text += &format!(", {commit}");
        } else {
            self.add(&[own], &[leader], "ReadIndex", format!("n{own} requests the read index."));
        }
        self.add(&[leader], &[], "read index", text + " (diss. §6.4).");

        let mut text = format!("{quorum} of {voters} servers must confirm that it leads (§8).");
        let is_requester_counted = own != leader && self.report.votes;
        if is_requester_counted {
            text += &format!(" The request counts as n{own}'s acknowledgement.");
        }
        if quorum > 1 + usize::from(is_requester_counted) {
            self.send(&[leader], &others, "heartbeat", "It sends a round of heartbeats.");
            self.send(&others, &[leader], "ack", "Followers in its term acknowledge them.");
        }
        self.add(&[leader], &[], "confirm", text + &self.missing_majority());
        if own != leader {
            self.add(&[leader], &[own], "read index", "The leader sends the read index.");
        }
        let text = format!("Once n{own} has applied the read index, it executes {}.", self.command);
        self.add(&[own], &[], "execute", text);
        self.time_read_index();
        self.reply();
    }

    /// A ReadIndex request changes nothing, so it can be timed on the spot.
    fn time_read_index(&mut self) {
        let start = Instant::now();
        let answer = self.node.catch_up(Duration::from_millis(EXPLAIN_READ_MS_MAX));
        let duration_us = start.elapsed().as_micros() as u64;
        let duration_us = matches!(answer, Answer::Done(_)).then_some(duration_us);
        let measure = match duration_us {
            Some(_) => "all steps so far, for a ReadIndex request made just now".to_owned(),
            None => {
                format!("a ReadIndex request was not confirmed within {EXPLAIN_READ_MS_MAX} ms")
            }
        };
        let time = Time { participant: self.report.server, duration_us, age_ms: None };
        self.measure(&measure, vec![time]);
    }

    fn wait_for_leader(&mut self) {
        let own = self.report.server;
        let text = format!("n{own} knows no leader, and waits for one. WHY gives the reason.");
        self.add(&[own], &[], "wait", text);
        let text = "If none is elected in time, it refuses the command. Nothing is executed.";
        self.add(&[own], &[CLIENT], "NOLEADER", text);
    }

    fn local(&mut self, route: Route) {
        let StatusReport { server: own, applied, .. } = self.report;
        let text = match route {
            Route::StaleRead => format!("It reads its state as of entry {applied}, maybe stale."),
            Route::AppliedLog => format!("It follows the entries that it applies after {applied}."),
            Route::Admin => format!("It checks the user's right. See HELP {}.", self.command),
            _ => "It answers by itself. No other server is contacted.".to_owned(),
        };
        self.add(&[own], &[], "execute", text);
        self.reply();
    }

    fn reply(&mut self) {
        let own = self.report.server;
        let command = self.command;
        self.add(&[own], &[CLIENT], "reply", format!("n{own} replies."));
        let id = CommandId::find(command.as_bytes());
        let duration_us = id.and_then(|id| self.node.stats.requests.latest_us(id));
        let time = Time { participant: own, duration_us, age_ms: None };
        self.measure(&format!("the last {command} on n{own}, from arrival to reply"), vec![time]);
    }

    // ---- Steps. ----

    fn add(&mut self, from: &[u32], to: &[u32], label: &str, text: impl Into<String>) {
        let from = from.to_vec();
        let to = to.to_vec();
        let label = label.to_owned();
        let text = text.into();
        self.steps.push(Step { from, to, label, text, ..Step::default() });
    }

    /// Adds a step unless it lacks a sender or a receiver. Returns whether it has.
    fn send(&mut self, from: &[u32], to: &[u32], label: &str, text: &str) -> bool {
        let is_sent = !from.is_empty() && !to.is_empty();
        if is_sent {
            self.add(from, to, label, text);
        }
        is_sent
    }

    /// Gives the last step its times.
    fn measure(&mut self, measure: &str, times: Vec<Time>) {
        let step = self.steps.last_mut().expect("the client's request is the first step");
        step.measure = Some(measure.to_owned());
        step.times = times;
    }

    /// What `server` has measured, to be shown at `participant`.
    fn time(&self, participant: u32, server: u32, step: Timed) -> Time {
        let step = step.name();
        let timing = self.timings.get(&server).into_iter().flatten().find(|it| it.step == step);
        let (duration_us, age_ms) = timing.map(|it| (it.duration_us, it.age_ms)).unzip();
        Time { participant, duration_us, age_ms }
    }

    // ---- Servers. ----

    fn peer(&self, id: u32) -> Option<&PeerReport> {
        self.report.peers.iter().find(|peer| peer.id == id)
    }

    /// As far as this server knows. A follower does not notice a silent follower.
    fn is_reachable(&self, peer: &PeerReport) -> bool {
        let timeout_ms = self.node.config.raft.election_ms[1];
        peer.state != PeerState::Down && peer.last_contact_ms.is_none_or(|ms| ms <= timeout_ms)
    }

    /// The client, then the servers by id.
    fn participants(&self) -> Vec<Participant> {
        let report = &self.report;
        let server = |id, votes, is_reachable| {
            let role = match votes {
                _ if report.leader == Some(id) => "leader",
                false => "learner",
                true if report.leader.is_some() => "follower",
                true => "voter",
            };
            Participant { id, role, is_reachable }
        };
        let client = Participant { id: CLIENT, role: "client", is_reachable: true };
        let mut all = vec![client, server(report.server, report.votes, true)];
        all.extend(report.peers.iter().map(|it| server(it.id, it.votes, self.is_reachable(it))));
        if let Some(leader) = report.leader.filter(|id| all.iter().all(|it| it.id != *id)) {
            all.push(server(leader, true, false));
        }
        all.sort_by_key(|it| it.id);
        all
    }

    /// The reachable servers to which the leader replicates.
    fn followers(&self) -> Vec<u32> {
        let follows = |it: &Participant| matches!(it.role, "follower" | "learner");
        let followers = self.participants().into_iter().filter(|it| it.is_reachable && follows(it));
        followers.map(|it| it.id).collect()
    }

    /// A sentence to append to the step that needs a majority, if that step would not end.
    fn missing_majority(&self) -> String {
        let peers = self.report.peers.iter().filter(|it| it.votes && self.is_reachable(it));
        let reachable = peers.count() + usize::from(self.report.votes);
        match reachable < voters_and_quorum(&self.report).1 {
            true => format!(" n{} reaches only {reachable}, so it may wait.", self.report.server),
            false => String::new(),
        }
    }
}
