//! Checks that no write is executed with more memory than one of the voters has, and that each
//! gateway has the smallest voter's limit on the store.
//!
//! Each server has a size of its own. Some of its incarnations declare less, which keeps the
//! records changing. Entries that were appended before such a restart cannot respect it, so the
//! check is against the full size. A founder of the cluster counts from its first report.

use std::collections::BTreeSet;

use crate::kv::budget::{EntryBudget, StateLimits};
use crate::kv::request::encoding;
use crate::raft::quorum::Membership;
use crate::raft::types::{Entry, Payload, ServerId};
use crate::server::Server;
use crate::sim::base::{CheckResult, Feature, Random, ensure, stream};

/// The budget that a server declares in one incarnation.
pub(crate) fn own_budget(seed: u64, server: ServerId, incarnation: u64) -> EntryBudget {
    let divisor = if incarnation.is_multiple_of(3) { 2 } else { 1 };
    EntryBudget::new(EntryBudget::default().time_ms, size_bytes(seed, server) / divisor)
}

/// The limits that a server declares in one incarnation. A run can reach only that of the
/// store, because the reference model forgets no deletion.
pub(crate) fn own_limits(seed: u64, server: ServerId, incarnation: u64) -> StateLimits {
    let bytes = own_budget(seed, server, incarnation).memory_bytes;
    let store_bytes = Feature::FullStore.choose(seed, bytes >> 16, bytes << 16);
    StateLimits { store_bytes, once_bytes: bytes, tombstone_bytes: bytes / 4 }
}

/// Checks a server right after a tick. Another voter counts with what it declared in the
/// incarnation that its applied record names, whether it is running or not.
pub(crate) fn check_store_limit(seed: u64, server: &Server) -> CheckResult {
    let id = server.raft().id();
    let records = server.cluster().member_budgets();
    let recorded = |voter: ServerId| {
        let record = records.get(voter.0).filter(|it| it.limits.is_some())?;
        Some(own_limits(seed, voter, record.incarnation).store_bytes)
    };
    let own = own_limits(seed, id, server.gateway().incarnation()).store_bytes;
    let smallest = server.raft().membership().peers_of(id).filter_map(recorded).fold(own, u64::min);
    let bytes = server.gateway().options().store_bytes_max;
    ensure(bytes == smallest, "The store fits the smallest voter", || {
        format!("{id} allows a store of {bytes} bytes, but the smallest voter allows {smallest}")
    })
}

fn size_bytes(seed: u64, server: ServerId) -> u64 {
    Random::stream(seed ^ u64::from(server.0) << 32, stream::BUDGETS).between(64, 256) << 20
}

/// Follows the committed log from its first entry, at which the `voters` are given.
pub(crate) fn check_budgets<'a>(
    seed: u64,
    mut voters: &'a Membership,
    committed: impl Iterator<Item = &'a Entry>,
) -> CheckResult {
    let mut bytes = u64::MAX;
    let mut unreported: BTreeSet<ServerId> = voters.servers().collect();
    for entry in committed {
        match &entry.payload {
            Payload::Noop => {}
            Payload::Membership(membership) => voters = membership,
            Payload::Command(command) => match encoding::decode_control(&command.0) {
                Some(control) => {
                    let Some(records) = control.into_budgets() else { continue };
                    unreported.retain(|founder| records.get(founder.0).is_none());
                    let records = records.servers().filter_map(|server| records.get(server));
                    bytes = records.map(|it| it.budget.memory_bytes).fold(u64::MAX, u64::min);
                }
                None => voters.servers().try_for_each(|voter| {
                    let size_bytes = size_bytes(seed, voter);
                    let is_exempt = unreported.contains(&voter) && bytes < u64::MAX;
                    ensure(
                        bytes <= size_bytes || is_exempt,
                        "Every voter can afford every entry",
                        || {
                            format!(
                                "{} may take {bytes} bytes, but {voter} has {size_bytes}",
                                entry.id
                            )
                        },
                    )
                })?,
            },
        }
    }
    Ok(())
}
