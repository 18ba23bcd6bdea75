//! A client that waits in LOCK.
//!
//! Unlike the line for a list, the queue of a lock is replicated (`kv/store/leases/locks.rs`). So
//! the waiter makes one attempt, which takes the lock or a place, and then only watches for the
//! entry that decides its request. At the timeout it must give up the place through the log before
//! it may answer null, or the lock could still be granted to a client that has stopped waiting.
//!
//! ```text
//! join ─▶ local read ─▶ LOCKQUEUE ─▶ queued ── timeout, UNBLOCK ─▶ LOCKLEAVE
//!                           │          │                              │
//!                           ▼          ▼                              ▼
//!                         token   token or NOLEASE              null or token
//! ```
//!
//! A client that disconnects keeps its place, because it may be about to ask again.

use super::waiter::{Interruption, UNBLOCKED};
use super::{Order, WaiterRequest};
use crate::kv::commands::{LockAttempt, LockRequest};
use crate::kv::database::Database;
use crate::kv::reply::Reply;
use crate::kv::request::Call;
use crate::kv::store::leases::{LeaseId, LockName, LockOutcome, LockResult};
use crate::server::gateway::Answer;

#[derive(Clone, Debug)]
enum Stage {
    /// The read with which every wait begins is in flight.
    Reading,
    Ready,
    Queueing,
    /// With the index at which the place was requested, as in `Leaving`.
    Queued(u64),
    Leaving(u64),
    Finished(Answer),
}

#[derive(Clone, Debug)]
pub(super) struct LockWait {
    database: Database,
    request: LockRequest,
    stage: Stage,
    /// The outcomes for this lease and lock, with their indexes. They are observed before the
    /// answer to LOCKQUEUE tells which of them belong to earlier requests.
    outcomes: Vec<(u64, LockOutcome)>,
}

impl LockWait {
    pub(super) fn new(database: Database, request: LockRequest) -> LockWait {
        LockWait { database, request, stage: Stage::Reading, outcomes: Vec::new() }
    }

    pub(super) fn subject(&self) -> (LeaseId, LockName) {
        (self.request.lease, LockName { database: self.database, key: self.request.key.clone() })
    }

    pub(super) fn observe(&mut self, result: &LockResult) {
        self.outcomes.push((result.index, result.outcome));
    }

    pub(super) fn answered(&mut self, answer: Answer) {
        self.stage = match (&self.stage, answer) {
            (Stage::Reading, Answer::Done(_)) => Stage::Ready,
            (Stage::Queueing, Answer::Done(reply)) => match LockAttempt::from(reply) {
                LockAttempt::Queued(index) => Stage::Queued(index),
                LockAttempt::Finished(reply) => Stage::Finished(Answer::Done(reply)),
            },
            // Without an outcome the lease may still have its place, so even a refusal of LOCKLEAVE
            // leaves the result of LOCK unknown.
            (Stage::Leaving(index), answer) => Stage::Finished(match self.reply_since(*index) {
                Some(reply) => Answer::Done(reply),
                None if answer.is_done() => answer,
                None => Answer::Unknown,
            }),
            (_, answer) => Stage::Finished(answer),
        };
    }

    /// Decides what happens next. It gives [`Order::Block`] at every step while it is queued.
    pub(super) fn step(&mut self, interruption: Option<Interruption>) -> Option<Order> {
        Some(match (&self.stage, interruption) {
            (Stage::Reading | Stage::Queueing | Stage::Leaving(_), _) => return None,
            (Stage::Ready, _) => self.submit(Stage::Queueing, self.request.queueing_call()),
            (&Stage::Queued(index), _) if let Some(reply) = self.reply_since(index) => {
                // A late request of the same lease, or a snapshot, has taken the place away. A
                // client that waits without a limit does not expect null, and must ask again.
                let is_lost = reply == Reply::Nothing && self.request.wait_ms == Some(0);
                Order::Finish(if is_lost { Answer::Unknown } else { Answer::Done(reply) })
            }
            (Stage::Queued(_), None) => Order::Block,
            (Stage::Queued(_), Some(Interruption::Unhealthy(why))) => Order::Dismiss(why),
            (&Stage::Queued(index), Some(Interruption::Timeout | Interruption::Error)) => {
                self.submit(Stage::Leaving(index), self.request.leaving_call(index))
            }
            (Stage::Finished(Answer::Done(Reply::Nothing)), Some(Interruption::Error)) => {
                Order::Finish(Answer::Done(Reply::error(UNBLOCKED)))
            }
            (Stage::Finished(answer), _) => Order::Finish(answer.clone()),
        })
    }

    fn submit(&mut self, stage: Stage, call: Call) -> Order {
        self.stage = stage;
        Order::Submit(WaiterRequest::call(self.database, call, false))
    }

    fn reply_since(&self, requested_index: u64) -> Option<Reply> {
        let (_, outcome) = self.outcomes.iter().find(|(index, _)| *index >= requested_index)?;
        Some(self.request.reply(*outcome))
    }
}
