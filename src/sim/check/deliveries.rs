//! Compares what the servers decide about held pops with what has become of the replies.

use std::collections::{BTreeMap, BTreeSet};

use super::Origin;
use crate::kv::commands::Settlement;
use crate::kv::store::{HeldPops, Host, PopId};
use crate::raft::types::ServerId;
use crate::server::pop_ledger::HELD_MS_MAX;
use crate::server::{Contact, Server};
use crate::sim::base::{CheckResult, ensure};

/// The fate of the replies to held pops.
#[derive(Debug, Default)]
pub(crate) struct DeliveryChecker {
    /// The request of each held pop.
    pub(crate) origins: BTreeMap<PopId, Origin>,
    /// The requests whose replies have arrived, or that a server may take for received.
    pub(crate) received: BTreeSet<Origin>,
    /// The requests that have failed, or whose connection has ended before its client showed that
    /// it had the reply.
    pub(crate) in_doubt: BTreeSet<Origin>,
}

impl DeliveryChecker {
    /// Checks that `server` proposes to return the pops of failed servers, and no others that a
    /// failure has not affected. Only the servers that are `down` have failed: any other may merely
    /// be stalled.
    pub(crate) fn check_settlements(
        &self,
        settlements: &[Settlement],
        held: &[HeldPops],
        own: Host,
        server: &Server,
        down: &[ServerId],
    ) -> CheckResult {
        let is_about_to_return = settlements.iter().any(|it| matches!(it, Settlement::Barrier(_)));
        for (id, pop) in held.iter().flat_map(HeldPops::iter) {
            let returns =
                |it: &Settlement| matches!(it, Settlement::Return(ids) if ids.contains(&id));
            let is_returned = settlements.iter().any(returns);
            let has_restarted = id.host.server == own.server && id.host != own;
            let popper = ServerId(id.host.server);
            let is_known_dead = server.raft().is_leader()
                && down.contains(&popper)
                && matches!(server.contact(popper), None | Some(Contact::Silent));
            let is_overdue = server.log_time().0 > pop.popped_ms + HELD_MS_MAX;
            let is_lost = has_restarted || is_known_dead;
            let is_in_doubt = id.host == own && self.has(&self.in_doubt, &id);
            ensure(
                is_returned || is_about_to_return || !is_lost,
                "Every held pop is settled",
                || format!("n{} does not return {id:?}: {pop:?}", own.server),
            )?;
            ensure(
                !is_returned || is_lost || is_in_doubt || is_overdue,
                "Only a failure returns a pop",
                || format!("n{} returns {id:?}: {pop:?}", own.server),
            )?;
        }
        Ok(())
    }

    fn has(&self, requests: &BTreeSet<Origin>, id: &PopId) -> bool {
        self.origins.get(id).is_some_and(|origin| requests.contains(origin))
    }

    /// Checks the pops that the committed log has confirmed.
    pub(super) fn check_confirmed(&self, confirmed: &[PopId]) -> CheckResult {
        confirmed.iter().try_for_each(|id| {
            ensure(self.has(&self.received, id), "No popped element is lost", || {
                format!("{id:?} is confirmed, but its reply has never arrived")
            })
        })
    }
}
