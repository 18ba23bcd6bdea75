//! The mutant records, one file for each area of the code.

use super::record::{self, Mutant};

const FILES: &[(&str, &str)] = &[
    ("raft/election.diff", include_str!("raft/election.diff")),
    ("raft/follower.diff", include_str!("raft/follower.diff")),
    ("raft/membership.diff", include_str!("raft/membership.diff")),
    ("raft/membership_snapshots.diff", include_str!("raft/membership_snapshots.diff")),
    ("raft/durability.diff", include_str!("raft/durability.diff")),
    ("raft/leader.diff", include_str!("raft/leader.diff")),
    ("raft/snapshot.diff", include_str!("raft/snapshot.diff")),
    ("raft/read.diff", include_str!("raft/read.diff")),
    ("server.diff", include_str!("server.diff")),
    ("identity.diff", include_str!("identity.diff")),
    ("bootstrap.diff", include_str!("bootstrap.diff")),
    ("read_replicas.diff", include_str!("read_replicas.diff")),
    ("time.diff", include_str!("time.diff")),
    ("clock_offset.diff", include_str!("clock_offset.diff")),
    ("read_leases.diff", include_str!("read_leases.diff")),
    ("gateway.diff", include_str!("gateway.diff")),
    ("health.diff", include_str!("health.diff")),
    ("pipelines.diff", include_str!("pipelines.diff")),
    ("upgrade.diff", include_str!("upgrade.diff")),
    ("budget.diff", include_str!("budget.diff")),
    ("users.diff", include_str!("users.diff")),
    ("kv.diff", include_str!("kv.diff")),
    ("types.diff", include_str!("types.diff")),
    ("jobs/scripts.diff", include_str!("jobs/scripts.diff")),
    ("jobs/groups.diff", include_str!("jobs/groups.diff")),
    ("jobs/blocking.diff", include_str!("jobs/blocking.diff")),
    ("jobs/redelivery.diff", include_str!("jobs/redelivery.diff")),
    ("locks.diff", include_str!("locks.diff")),
    ("memory.diff", include_str!("memory.diff")),
    ("storage.diff", include_str!("storage.diff")),
];

/// Parses all records. Panics on a malformed one, which is a bug in this crate.
pub(super) fn all() -> Vec<Mutant> {
    let parse = |&(file, text)| {
        record::parse(text).unwrap_or_else(|error| panic!("src/lab/mutants/{file}: {error}"))
    };
    FILES.iter().flat_map(parse).collect()
}
