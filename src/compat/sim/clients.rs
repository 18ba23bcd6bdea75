//! The released clients, as a wrapper that copies the history into the released types.

use std::fmt;

use crate::compat::gateway::{Answered, ClientId, Request, Slot};
use crate::compat::kv::command::{Operation, Outcome, Proposal, Query, Write};
use crate::sim::base::{CheckResult, HostId, Micros, Violation};
use crate::sim::workload::{self, ClientAction, ClientProfile, ClientRequest, HistoryEntry};

pub use crate::sim::workload::Counts;

#[derive(Clone, Debug)]
pub enum Asked {
    Write(Write),
    Read(Query),
    Stale(Query),
    Wait { index: u64, ticks: u64 },
}

#[derive(Clone, Debug)]
pub struct Recorded {
    pub client: u64,
    pub connection: u64,
    pub asked: Asked,
    pub call: u64,
    pub ret: Option<u64>,
    pub outcome: Option<Outcome>,
    pub refused: bool,
}

#[derive(Debug)]
pub enum Action {
    Wait,
    HangUp(HostId, u32, ClientId),
    Submit(HostId, u32, ClientId, Vec<(Slot, Request)>),
}

#[derive(Debug)]
pub struct Clients {
    inner: workload::Clients,
    pub history: Vec<Recorded>,
    pub quiet: bool,
    pub counts: Counts,
}

/// A proposal that no `Write` can express becomes the message of a transaction's only step.
impl From<ClientRequest> for Asked {
    fn from(request: ClientRequest) -> Asked {
        let wrap = |proposal: Proposal| {
            let bytes = postcard::to_stdvec(&proposal).expect("writing to memory cannot fail");
            let step = Operation::Query(Query::Echo { message: Some(bytes.into()) });
            Write::Transaction { watches: Vec::new(), operations: vec![step] }
        };
        match request {
            ClientRequest::Write(it) => {
                Asked::Write(Proposal::from(it).into_write().unwrap_or_else(wrap))
            }
            ClientRequest::Read(statement) => Asked::Read(statement.into()),
            ClientRequest::Stale(statement) => Asked::Stale(statement.into()),
            ClientRequest::Wait { index, ticks } => Asked::Wait { index, ticks },
        }
    }
}

impl fmt::Display for Asked {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Asked::Write(write) => write.fmt(out),
            Asked::Read(query) => query.fmt(out),
            Asked::Stale(query) => write!(out, "STALE {query}"),
            Asked::Wait { index, .. } => write!(out, "WAITINDEX {index}"),
        }
    }
}

fn recorded(entry: &HistoryEntry) -> Recorded {
    let HistoryEntry { client, connection, asked, call, ret, outcome, refused } = entry.clone();
    let outcome = outcome.map(Outcome::from);
    Recorded { client, connection, asked: asked.into(), call, ret, outcome, refused }
}

impl Clients {
    pub fn new(seed: u64, count: usize) -> Clients {
        let inner = workload::Clients::new(seed, count);
        Clients { inner, history: Vec::new(), quiet: false, counts: Counts::default() }
    }

    pub fn act(
        &mut self,
        client_index: u16,
        when: (Micros, u64),
        profile: &ClientProfile,
        servers: &[Option<(u32, u64)>],
        deadline_ticks: u64,
    ) -> Result<Action, Violation> {
        self.inner.quiet = self.quiet;
        let action = self.inner.act(client_index, when, profile, servers, deadline_ticks)?;
        self.history.extend(self.inner.history.iter().skip(self.history.len()).map(recorded));
        self.counts = self.inner.counts;
        Ok(match action {
            ClientAction::Wait => Action::Wait,
            ClientAction::HangUp(host, incarnation, id) => Action::HangUp(host, incarnation, id),
            ClientAction::Submit(host, incarnation, id, requests) => {
                let requests = requests.into_iter().map(|(slot, it)| (slot, it.into())).collect();
                Action::Submit(host, incarnation, id, requests)
            }
        })
    }

    pub fn on_reply(&mut self, when: (Micros, u64), host: HostId, reply: Answered) -> CheckResult {
        let Answered { client, slot, answer } = reply;
        let reply = crate::server::gateway::Answered { client, slot, answer: answer.into() };
        let op_id = self.inner.op_id_of(host, reply.client, reply.slot);
        let result = self.inner.on_reply(when, host, reply);
        if let Some(op_id) = op_id
            && let Some(entry) = self.history.get_mut(op_id)
        {
            *entry = recorded(&self.inner.history[op_id]);
        }
        self.counts = self.inner.counts;
        result
    }

    pub fn count(&self) -> u16 {
        self.inner.count()
    }

    pub fn host_of(&self, client: u16, now: Micros, profile: &ClientProfile) -> Option<HostId> {
        self.inner.host_of(client, now, profile)
    }

    pub fn expect_service(&mut self) {
        self.quiet = false;
        self.inner.expect_service();
    }

    pub fn remaining_requests_max(&self, profile: &ClientProfile) -> u64 {
        self.inner.remaining_requests_max(profile)
    }

    pub fn all_served(&self) -> bool {
        self.inner.all_served()
    }

    pub fn is_idle(&self) -> bool {
        self.inner.is_idle()
    }
}

impl Clients {
    deprecated!(
        fn place_of(&self, who: u16, now: Micros, habits: &ClientProfile)
            -> Option<HostId> => host_of
    );
    deprecated!(
        fn answered(&mut self, when: (Micros, u64), place: HostId, answered: Answered)
            -> CheckResult => on_reply
    );
    deprecated!(
        fn requests_to_come(&self, habits: &ClientProfile) -> u64 => remaining_requests_max
    );
    deprecated!(fn nobody_waits(&self) -> bool => is_idle);
}
