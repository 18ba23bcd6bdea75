//! Compares what the servers decide about held pops with what has become of the replies.

use std::collections::BTreeSet;

use crate::kv::commands::Settlement;
use crate::kv::store::{HeldPops, Host, PopId};
use crate::raft::types::ServerId;
use crate::server::redelivery::HELD_MS_MAX;
use crate::server::{Contact, Server};
use crate::sim::base::{CheckResult, ensure};

/// The fate of the replies to held pops. A reply in neither set is in transit, or was lost
/// unnoticed.
#[derive(Debug, Default)]
pub(crate) struct DeliveryChecker {
    pub(crate) received: BTreeSet<PopId>,
    pub(crate) lost: BTreeSet<PopId>,
}

impl DeliveryChecker {
    /// Checks that `server` proposes to return exactly those pops that a failure has affected.
    pub(crate) fn check_settlements(
        &self,
        settlements: &[Settlement],
        held: &[HeldPops],
        own: Host,
        server: &Server,
    ) -> CheckResult {
        for (id, pop) in held.iter().flat_map(HeldPops::iter) {
            let returns =
                |it: &Settlement| matches!(it, Settlement::Return(ids) if ids.contains(&id));
            let is_returned = settlements.iter().any(returns);
            let has_restarted = id.host.server == own.server && id.host != own;
            let is_silent = server.raft().is_leader()
                && matches!(server.contact(ServerId(id.host.server)), None | Some(Contact::Silent));
            let is_overdue = server.log_time().0 > pop.popped_ms + HELD_MS_MAX;
            let is_lost = id.host == own && self.lost.contains(&id) || has_restarted || is_silent;
            ensure(is_returned || !is_lost, "Every held pop is settled", || {
                format!("n{} does not return {id:?}: {pop:?}", own.server)
            })?;
            ensure(!is_returned || is_lost || is_overdue, "Only a failure returns a pop", || {
                format!("n{} returns {id:?}: {pop:?}", own.server)
            })?;
        }
        Ok(())
    }

    /// Checks the pops that the committed log has confirmed.
    pub(super) fn check_confirmed(&self, confirmed: &[PopId]) -> CheckResult {
        confirmed.iter().try_for_each(|id| {
            ensure(self.received.contains(id), "No popped element is lost", || {
                format!("{id:?} is confirmed, but its reply has never arrived")
            })
        })
    }
}
