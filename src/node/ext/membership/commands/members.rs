//! RAFT MEMBERS, and the leader's part of the requests behind `raft-server member`.

use crate::config;
use crate::kv::cluster::IdUse;
use crate::kv::reply::{Refused, Reply};
use crate::kv::roster::{Addresses, State};
use crate::node::commands::status;
use crate::node::context::Node;
use crate::node::ext::membership::{commands, for_roster};
use crate::node::successor::nearest_first;
use crate::protocol::introspect::MembersReport;
use crate::protocol::{MemberOutcome as Outcome, MemberRequest};
use crate::raft::types::ServerId;
use crate::server::{Admission, AdmissionError, AdmissionStep};

/// This server's view of the members, as JSON.
pub fn report(node: &Node) -> String {
    let applied_term = node.server.read(|it| it.raft().log().term_at(it.executed_index()));
    let (status, details) = status::with_details(node);
    let mut report = MembersReport::from_status(&status, &details);
    // Until a new leader has also applied its no-op, its roster can lack committed changes.
    report.committed_in_term &= applied_term.is_some_and(|term| term.0 == status.term);
    report.election_timeout_ms = Some(node.config.raft.election_ms[1]);
    let (cluster, progress) =
        node.server.read(|server| (server.cluster().clone(), server.raft().status().peers));
    for member in &mut report.members {
        let id = ServerId(member.id);
        let record = cluster.roster().of_server(member.id);
        let in_force = node.peers.addresses(id).map(for_roster);
        // A server keeps its own old addresses until it restarts.
        let pinned = record.filter(|it| it.is_pinned).map(|it| it.addresses.clone());
        if let Some(it) = pinned.or(in_force).or(record.map(|it| it.addresses.clone())) {
            member.client = Some(it.client);
            member.peer = Some(it.peer);
            member.http = it.http;
        }
        member.claimed =
            !cluster.roster().is_non_voter(member.id) || cluster.id_use(member.id) != IdUse::Unused;
        let snapshot = progress.iter().find(|peer| peer.id == id).and_then(|peer| peer.snapshot);
        member.snapshot_percent = snapshot.map(|(stored, total)| stored * 100 / total.max(1));
        member.dial_error =
            node.links.get(id).and_then(|link| Some(link.outage.lock().clone()?.error));
    }
    let vacant = cluster.roster().iter().filter(|it| report.occupant(it.place()).is_none());
    report.removed = vacant.map(|record| record.server).collect();
    report.successors = nearest_first(&node.server, &node.links).iter().map(|it| it.0).collect();
    serde_json::to_string(&report).expect("a report serializes to JSON")
}

/// Executes a request if this server leads. It never waits for a commit.
pub fn execute(node: &Node, request: MemberRequest) -> Outcome {
    if !node.server.read(|server| server.raft().is_leader()) {
        return Outcome::NotLeader;
    }
    let result = match request {
        MemberRequest::List => Ok(Outcome::Done(report(node))),
        MemberRequest::Transfer { to } => Ok(outcome_of(commands::transfer(node, to))),
        MemberRequest::Remove { server } => remove(node, server),
        MemberRequest::Admit { place, replaces, addresses } => {
            let replaces = replaces.map(ServerId);
            admit(node, Admission { addresses, replaces, ..Admission::new(place) })
        }
        MemberRequest::Address { place, addresses } => set_addresses(node, place, addresses),
        MemberRequest::AdmitReadReplica { place, addresses } => {
            admit(node, Admission { addresses, is_read_replica: true, ..Admission::new(place) })
        }
        MemberRequest::Promote { server } => {
            let id = commands::resolve(node, server);
            node.server.update(|server| server.promote(id)).map(outcome_of_step)
        }
    };
    result.unwrap_or_else(|error| match error {
        AdmissionError::NotLeader { .. } => Outcome::NotLeader,
        error => Outcome::Refused(error.to_string()),
    })
}

fn remove(node: &Node, server: u32) -> Result<Outcome, AdmissionError> {
    let id = commands::resolve(node, server);
    node.server.read(|server| server.check_removal(id))?;
    Ok(outcome_of(commands::remove(node, id)))
}

fn admit(node: &Node, admission: Admission) -> Result<Outcome, AdmissionError> {
    admission.addresses.iter().try_for_each(check)?;
    let Admission { place, replaces, .. } = admission;
    if let Some(former) = replaces.filter(|former| config::naming::place(former.0) != place) {
        return Ok(Outcome::Refused(format!("{former} is not a server of place {place}")));
    }
    node.server.update(|server| {
        let removed = server.roster().get(place).filter(|it| it.state == State::RemovedReplica);
        match removed.filter(|_| replaces.is_some() && server.occupant(place).is_none()) {
            // The successor would be a voter.
            Some(record) => Ok(Outcome::Refused(format!(
                "n{} was a read replica and has been removed, so there is nothing to replace: use \
                 `member add {place} --learner`, or `member add {place}` for a voter",
                record.server
            ))),
            None => server.admit(admission).map(outcome_of_step),
        }
    })
}

fn outcome_of_step(step: AdmissionStep) -> Outcome {
    match step {
        AdmissionStep::Admitted(server) => Outcome::Admitted(server.0),
        step => Outcome::Waiting(step.to_string()),
    }
}

fn set_addresses(node: &Node, place: u32, addresses: Addresses) -> Result<Outcome, AdmissionError> {
    check(&addresses)?;
    Ok(match node.server.update(|server| server.set_addresses(place, addresses))? {
        true => Outcome::Done("the addresses are committed".to_owned()),
        false => Outcome::Waiting(AdmissionStep::Committing.to_string()),
    })
}

fn check(addresses: &Addresses) -> Result<(), AdmissionError> {
    addresses
        .iter()
        .try_for_each(config::check_advertised)
        .map_err(AdmissionError::InvalidAddresses)
}

fn outcome_of(reply: Reply) -> Outcome {
    match reply {
        Reply::Text(text) => Outcome::Done(text.to_owned()),
        _ if let Some(&Refused::Busy(text)) = reply.as_refused() => {
            Outcome::Waiting(text.to_owned())
        }
        _ if let Some(invalid) = reply.as_invalid() => Outcome::Refused(invalid.to_string()),
        _ => Outcome::NotLeader,
    }
}
