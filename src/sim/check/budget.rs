//! Checks that no write is executed with more memory than one of the voters has.
//!
//! Each server has a size of its own. Some of its incarnations declare less, which keeps the
//! records changing. Entries that were appended before such a restart cannot respect it, so the
//! check is against the full size.

use crate::kv::budget::EntryBudget;
use crate::kv::cluster::{ClusterVersion, Control, since};
use crate::kv::request::encoding;
use crate::raft::quorum::Membership;
use crate::raft::types::{Entry, Payload, ServerId};
use crate::sim::base::{CheckResult, Random, ensure, stream};

/// The budget that a server declares in one incarnation.
pub(crate) fn own_budget(seed: u64, server: ServerId, incarnation: u64) -> EntryBudget {
    let divisor = if incarnation.is_multiple_of(3) { 2 } else { 1 };
    EntryBudget::new(EntryBudget::default().time_ms, size_bytes(seed, server) / divisor)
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
    let (mut version, mut bytes) = (ClusterVersion::V1, u64::MAX);
    for entry in committed {
        match &entry.payload {
            Payload::Noop => {}
            Payload::Membership(membership) => voters = membership,
            Payload::Command(command) => match encoding::decode_control(&command.0) {
                Some(Control::RaiseVersion(raised)) => version = version.max(raised),
                Some(Control::RecordBudgets(records)) if version >= since::ENTRY_BUDGETS => {
                    let records = records.servers().filter_map(|server| records.get(server));
                    bytes = records.map(|it| it.budget.memory_bytes).fold(u64::MAX, u64::min);
                }
                None if version >= since::ENTRY_BUDGETS => voters.servers().try_for_each(|it| {
                    let size_bytes = size_bytes(seed, it);
                    ensure(bytes <= size_bytes, "Every voter can afford every entry", || {
                        format!("{} may take {bytes} bytes, but {it} has {size_bytes}", entry.id)
                    })
                })?,
                _ => {}
            },
        }
    }
    Ok(())
}
