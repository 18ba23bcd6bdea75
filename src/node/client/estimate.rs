//! Estimates the memory that a request takes when it is executed, so that it can be reserved first.
//!
//! A reply that only refers to stored values needs next to none, and is limited by the
//! [read window](super::read_window) instead. The exception is a value that the pipeline itself
//! creates: in `SETRANGE k 0 x`, `GET k`, repeated, each reply keeps another copy of a possibly
//! large value alive.

use crate::config::LimitsSection;
use crate::kv::request::{Cost, Proposal};
use crate::limits::USUAL_REQUEST_BYTES_MAX;
use crate::protocol::session::{Incoming, Step};
use crate::protocol::types::request::ClientRequest;

/// No value and no reply is estimated at more than this. With the limits themselves, a few ordinary
/// requests would reserve the whole budget. What a reply takes beyond is charged when it arrives.
const VALUE_BYTES: usize = 1024 * 1024;
const REPLY_BYTES: usize = USUAL_REQUEST_BYTES_MAX;

/// The estimates for the requests of one connection, in their order.
pub struct Estimator {
    value_bytes: usize,
    /// Values that unanswered writes derive from stored ones, and no later reply was charged for.
    derived_values: usize,
}

impl Estimator {
    /// The estimator for a new connection.
    pub fn new(limits: &LimitsSection) -> Estimator {
        Estimator { value_bytes: limits.value_bytes.min(VALUE_BYTES), derived_values: 0 }
    }

    /// The memory needed beyond `incoming.bytes`, to which this adds the commands of an EXEC.
    /// `is_first` says that all earlier requests have been answered.
    pub fn estimate(&mut self, incoming: &mut Incoming, is_first: bool) -> usize {
        if is_first {
            self.derived_values = 0;
        }
        let Step::Execute(request) = &incoming.step else { return 0 };
        let bytes = match request {
            ClientRequest::Write(_) | ClientRequest::Read(_) | ClientRequest::StaleRead(_) => {
                if let ClientRequest::Write(proposal @ Proposal::Transaction { .. }) = request {
                    incoming.bytes += Cost::of(proposal).bytes;
                }
                let estimates =
                    request.statements().iter().map(|it| self.charge(Cost::of_statement(it)));
                estimates.fold(0, usize::saturating_add)
            }
            ClientRequest::Server(command) => command.reply_bytes(),
            _ => 0,
        };
        bytes.min(REPLY_BYTES)
    }

    fn charge(&mut self, cost: Cost) -> usize {
        self.derived_values += cost.values_derived;
        cost.memory_bytes.saturating_add(self.returned_values(cost.values_returned))
    }

    /// The memory of the derived values that a reply with `values` values may keep alive.
    fn returned_values(&mut self, values: usize) -> usize {
        let derived = values.min(self.derived_values);
        self.derived_values -= derived;
        derived.saturating_mul(self.value_bytes)
    }
}
