//! How a running server answers an empty one.

use std::collections::BTreeMap;

use super::{AdmissionReply, AdmissionRequest, Answer, FoundingRecord, Initialized, Inquiry, Mode};
use crate::config::naming;
use crate::server::{Admission, AdmissionError, AdmissionStep, Server};

/// What a running server's host knows, and its [`Server`] does not.
#[derive(Clone, Debug)]
pub(crate) struct Profile {
    /// The cluster's id in the data directory.
    pub(crate) cluster: String,
    /// The record in the data directory, if this server is a founder.
    pub(crate) founding: Option<FoundingRecord>,
    /// The peer addresses in force, by place.
    pub(crate) peer_addresses: BTreeMap<u32, String>,
}

impl Server {
    /// Answers an inquiry. On the leader, a request for admission may append an entry.
    pub(crate) fn answer_inquiry(&mut self, inquiry: &Inquiry, profile: &Profile) -> Answer {
        if let Some(refusal) = inquiry.refusal(&profile.cluster) {
            return refusal;
        }
        let request = inquiry.admission.as_ref().filter(|it| it.cluster == profile.cluster);
        let admission = (request.filter(|_| self.raft.is_leader()))
            .map(|request| self.answer_admission(inquiry.place, request, profile));
        let raft = &self.raft;
        let peer_addresses = (raft.membership().servers().chain(raft.leader()))
            .map(|server| naming::place(server.0))
            .filter_map(|place| Some((place, profile.peer_addresses.get(&place)?.clone())))
            .collect();
        Answer::Initialized(Box::new(Initialized {
            cluster: profile.cluster.clone(),
            server: raft.id(),
            founding: profile.founding.clone(),
            term: raft.current_term(),
            is_leader: raft.is_leader(),
            last_entry: raft.log().last(),
            voters: raft.membership().clone(),
            peer_addresses,
            occupant: self.occupant(inquiry.place),
            admission,
        }))
    }

    fn answer_admission(
        &mut self,
        place: u32,
        request: &AdmissionRequest,
        profile: &Profile,
    ) -> AdmissionReply {
        let is_outdated = request.occupant != self.occupant(place);
        let admission = Admission {
            addresses: request.addresses.clone(),
            directory: Some(request.token),
            is_claim_only: request.mode == Mode::Join || is_outdated,
            ..Admission::new(place)
        };
        // A founder that was removed before the roster existed has left no trace in the replicated
        // state. A server that joins may become the leader, and must not hand out that id again.
        let founders = profile.founding.iter().flat_map(|record| record.tokens.clone()).collect();
        let step = self.bind_directories(founders).unwrap_or_else(|| self.admit(admission));
        match (step, self.roster().get(place)) {
            (Ok(AdmissionStep::Admitted(server)), Some(record)) => {
                AdmissionReply::Admitted { server, addresses: record.addresses.clone() }
            }
            (Ok(AdmissionStep::NotAdmitted), _) if request.mode == Mode::Bootstrap => {
                AdmissionReply::Pending(AdmissionStep::Committing.to_string())
            }
            (Ok(step), _) => AdmissionReply::Pending(step.to_string()),
            (Err(AdmissionError::DirectoryUsed(_)), _) => AdmissionReply::TokenUsed,
            (Err(error), _) => AdmissionReply::Refused(error.to_string()),
        }
    }
}
