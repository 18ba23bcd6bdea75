//! What becomes of a command after MULTI.
//!
//! A command on keys becomes a statement of the transaction's log entry. Every server executes that
//! entry, but only one of them has the connection. So a command about the connection or the server,
//! such as SELECT or INFO, becomes a *local step*: it runs on that server once the entry has been
//! executed, and its reply is put in its place. If EXEC fails or aborts, no local step runs.

use std::collections::VecDeque;

use super::transaction::LocalStep;
use super::{Session, Step};
use crate::kv::database::Database;
use crate::kv::request::{Action, Proposal, Query, Statement};
use crate::protocol::commands::{CommandId, Invocation, SessionCommand};
use crate::protocol::types::{ClientRequest, Introspection, InvalidRequest, Reply, ServerCommand};
use crate::protocol::wire::Framing;

/// The local steps of an EXEC that have yet to run.
#[derive(Clone, Debug)]
pub(crate) struct LocalSteps {
    steps: VecDeque<LocalStep>,
    /// That of the EXEC.
    framing: Framing,
}

impl Session {
    /// Queues a command. `request_bytes` is the size of its request.
    pub(super) fn queue(
        &mut self,
        id: CommandId,
        invocation: Invocation,
        request_bytes: usize,
    ) -> Result<Step, InvalidRequest> {
        use SessionCommand::{Echo, Ping, Unwatch};
        let keyless = |query| Statement { database: Database::FIRST, action: Action::Query(query) };
        let statement = match invocation {
            Invocation::Request(
                ClientRequest::Write(Proposal::Single(statement)) | ClientRequest::Read(statement),
            ) => statement,
            Invocation::Session(Ping { message }) => keyless(Query::Echo { message }),
            Invocation::Session(Echo { message }) => {
                keyless(Query::Echo { message: Some(message) })
            }
            // These have no effect, but each needs its place in the reply to EXEC.
            Invocation::Reply(Reply::Ok) | Invocation::Session(Unwatch) => {
                keyless(Query::Acknowledge)
            }
            invocation if is_local_step(&invocation) => {
                let bytes =
                    if let Invocation::Reply(it) = &invocation { it.heap_bytes() } else { 0 };
                let step = (invocation, request_bytes + bytes);
                self.transaction.queue_local(id, step, &self.limits)?;
                return Ok(Step::Reply(Reply::Text("QUEUED")));
            }
            invocation => return Err(not_queueable(&invocation)),
        };
        self.transaction.queue(id, statement, &self.limits)?;
        Ok(Step::Reply(Reply::Text("QUEUED")))
    }

    /// EXEC
    pub(super) fn exec(&mut self, framing: Framing) -> Result<Step, InvalidRequest> {
        self.check_transaction(framing)?;
        let Some((proposal, steps)) = self.transaction.take()? else {
            return Ok(Step::Reply(Reply::List(Vec::new())));
        };
        self.local_steps = (!steps.is_empty()).then(|| LocalSteps { steps: steps.into(), framing });
        Ok(Step::Execute(ClientRequest::Write(proposal)))
    }

    /// The local steps of the EXEC that `next` has just returned. If there are any, do not call
    /// `next` until they have run or been dropped.
    pub(crate) fn take_local_steps(&mut self) -> Option<LocalSteps> {
        self.local_steps.take()
    }

    /// Runs the next of `steps`. Returns its position among the replies of EXEC, and its reply or
    /// the request that produces it.
    pub(crate) fn run_local_step(&mut self, steps: &mut LocalSteps) -> Option<(usize, Step)> {
        let LocalStep { position, invocation } = steps.steps.pop_front()?;
        let step = match invocation {
            // As in Redis, WAIT does not wait in a transaction.
            Invocation::Request(ClientRequest::Server(ServerCommand::Introspect(
                Introspection::Replicas { replicas, on_disk, .. },
            ))) => {
                let query = Introspection::Replicas { replicas, on_disk, wait_ms: 0 };
                Step::Execute(ClientRequest::Server(ServerCommand::Introspect(query)))
            }
            Invocation::Request(request) => Step::Execute(request),
            Invocation::Reply(reply) => Step::Reply(reply),
            Invocation::Session(command) => {
                self.execute(command, steps.framing).unwrap_or_else(|it| Step::Reply(it.into()))
            }
        };
        Some((position, step))
    }
}

/// Those that are left out block, act on the cluster, or change the user or the form of replies.
pub(crate) fn is_local_step(invocation: &Invocation) -> bool {
    use SessionCommand::{GetName, Help, Id, Info, Select, SetLibraryName, SetLibraryVersion};
    use SessionCommand::{GetRedirect, SetNoEvict, SetNoTouch, TrackingInfo};
    use SessionCommand::{SetName, WhoAmI};
    match invocation {
        Invocation::Reply(_) => true,
        Invocation::Session(command) => matches!(
            command,
            Select(_)
                | SetName(_)
                | SetLibraryName(_)
                | SetLibraryVersion(_)
                | SetNoEvict(_)
                | SetNoTouch(_)
                | TrackingInfo
                | GetRedirect
                | GetName
                | Id
                | Info
                | WhoAmI
                | Help { .. }
        ),
        Invocation::Request(ClientRequest::Server(command)) => command.is_queueable(),
        Invocation::Request(_) => false,
    }
}

pub(crate) fn not_queueable(invocation: &Invocation) -> InvalidRequest {
    let text = match invocation {
        Invocation::Session(_) => {
            "connection commands are not allowed in a transaction; EXEC will execute nothing"
        }
        _ => {
            "a transaction can contain only commands on keys, without ONCE or STALE, and those \
             that describe the server; EXEC will execute nothing"
        }
    };
    InvalidRequest::other(text)
}
