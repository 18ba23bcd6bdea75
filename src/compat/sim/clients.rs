//! The released clients, as a wrapper that copies the history into the released types.

use std::collections::BTreeMap;
use std::fmt;

use crate::compat::gateway::{Answered, ClientId, Request, Slot};
use crate::compat::kv::command::{Operation, Outcome, Proposal, Query, Write};
use crate::raft::types::Index;
use crate::server::gateway::{self, answer::Answer};
use crate::sim::base::{CheckResult, HostId, Micros, Violation, ensure};
use crate::sim::workload::{self, ClientAction, ClientProfile, ClientRequest, HistoryEntry};

pub use crate::sim::workload::Counts;

/// A reply may arrive this long after its deadline.
const GRACE_TICKS: u64 = 4;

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
    /// The host, its incarnation and its tick count when each request in flight was sent.
    in_flight: BTreeMap<(ClientId, Slot), (HostId, u32, u64)>,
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
    let HistoryEntry { client, connection, asked, call, ret, outcome, refused, .. } = entry.clone();
    let outcome = outcome.map(Outcome::from);
    Recorded { client, connection, asked: asked.into(), call, ret, outcome, refused }
}

fn to_gateway(request: ClientRequest) -> Request {
    use gateway::request::Request;
    let request = match request {
        ClientRequest::Write(proposal) => Request::write(&proposal, 0),
        ClientRequest::Read(statement) => Request::read(statement),
        ClientRequest::Stale(statement) => Request::stale_read(statement),
        ClientRequest::Wait { index, ticks } => Request::wait(Index(index), ticks),
    };
    request.into()
}

impl Clients {
    pub fn new(seed: u64, count: usize) -> Clients {
        let inner = workload::Clients::new(seed, count);
        Clients {
            inner,
            in_flight: BTreeMap::new(),
            history: Vec::new(),
            quiet: false,
            counts: Counts::default(),
        }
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
        let ticks_of = |host: HostId, incarnation| {
            servers[usize::from(host)].filter(|it| it.0 == incarnation).map(|it| it.1)
        };
        for (request, &(host, incarnation, sent)) in &self.in_flight {
            let waited = ticks_of(host, incarnation).map_or(0, |ticks| ticks - sent);
            ensure(waited <= deadline_ticks + GRACE_TICKS, "Every request is answered", || {
                format!("{request:?} has waited for {waited} ticks")
            })?;
        }
        let incarnations: Vec<_> = servers.iter().map(|it| it.map(|it| it.0)).collect();
        let action = self.inner.act(client_index, when, profile, &incarnations);
        self.history.extend(self.inner.history.iter().skip(self.history.len()).map(recorded));
        self.counts = self.inner.counts;
        Ok(match action {
            ClientAction::Wait => Action::Wait,
            ClientAction::HangUp(host, incarnation, id) => {
                self.in_flight.retain(|request, _| request.0 != id);
                let is_up = ticks_of(host, incarnation).is_some();
                if is_up { Action::HangUp(host, incarnation, id) } else { Action::Wait }
            }
            ClientAction::Submit(host, incarnation, id, requests) => {
                let sent = (host, incarnation, ticks_of(host, incarnation).unwrap_or(0));
                self.in_flight.extend(requests.iter().map(|(slot, _)| ((id, *slot), sent)));
                let request = |(slot, op_id): (Slot, usize)| {
                    (slot, to_gateway(self.inner.history[op_id].asked.clone()))
                };
                Action::Submit(host, incarnation, id, requests.into_iter().map(request).collect())
            }
        })
    }

    pub fn on_reply(&mut self, when: (Micros, u64), host: HostId, reply: Answered) -> CheckResult {
        let Answered { client, slot, answer } = reply;
        let (answer, op_id): (Answer, _) = (answer.into(), self.inner.op_id_of(host, client, slot));
        let Some(op_id) = op_id else {
            let is_connected = self.inner.is_connected(client);
            return ensure(!is_connected, "A request is answered once", || format!("{answer:?}"));
        };
        self.in_flight.remove(&(client, slot));
        let is_write = |op_id: usize| self.inner.history[op_id].asked.proposal().is_some();
        let earlier = self.in_flight.range((client, Slot(0))..(client, slot));
        let mut earlier = earlier.filter_map(|(it, _)| self.inner.op_id_of(host, client, it.1));
        let overtakes = answer.is_done() && earlier.any(|it| is_write(it) || is_write(op_id));
        ensure(!overtakes, "A connection's requests are executed in order", || {
            format!("{answer:?} overtook the reply to an earlier request")
        })?;
        self.inner.on_reply(when, op_id, answer.into());
        self.history[op_id] = recorded(&self.inner.history[op_id]);
        self.counts = self.inner.counts;
        Ok(())
    }

    forward!(fn count(&self) -> u16 => inner.count);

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

    forward!(fn all_served(&self) -> bool => inner.all_served);
    forward!(fn is_idle(&self) -> bool => inner.is_idle);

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
