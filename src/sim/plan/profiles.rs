//! Draws the behaviour of the network and the disks, and the servers' options.
//!
//! The ranges reach far below production values, so that a short run fills windows, rotates
//! segments and takes snapshots.

use crate::raft;
use crate::raft::SnapshotOptions;
use crate::server::gateway;
use crate::sim::base::{Micros, PerTenThousand, Random, stream};
use crate::sim::nemesis::Kinds;
use crate::sim::workload::database_limits;
use crate::storage::journal::reserve::Reservation;

/// How the network behaves.
#[derive(Clone, Debug)]
pub struct NetworkProfile {
    /// Connections preserve order and break as a whole, like TCP. Otherwise each message is an
    /// independent datagram.
    pub ordered: bool,
    /// The minimum delay.
    pub delay_min: Micros,
    /// The maximum delay of a message that is not late.
    pub delay_max: Micros,
    /// The probability that a message is late.
    pub late: PerTenThousand,
    /// The maximum delay of a late message.
    pub late_max: Micros,
    /// The probability that a message is lost. On an ordered network this breaks its connection.
    pub loss: PerTenThousand,
    /// The probability that a message is duplicated.
    pub twice: PerTenThousand,
    /// Whether there are delayed duplicates, which arrive in a later term or incarnation.
    pub stragglers: bool,
    /// The probability that a receiver notices a closed connection only when it is replaced.
    pub silent_close: PerTenThousand,
}

impl NetworkProfile {
    pub(super) fn draw(random: &mut Random, kinds: Kinds) -> NetworkProfile {
        let delay_min = random.between(20, 500);
        let mut rate = |choices: &[PerTenThousand]| {
            let drawn = random.pick(choices);
            if kinds.messages { drawn } else { 0 }
        };
        let loss = rate(&[0, 1, 20, 100, 500, 2_000]);
        let twice = rate(&[0, 0, 100, 1_000]);
        let late = rate(&[0, 50, 500, 2_000]);
        NetworkProfile {
            ordered: random.chance(5_000),
            delay_min,
            delay_max: delay_min + random.pick(&[1, 200, 3_000, 15_000]),
            late,
            late_max: random.pick(&[20_000, 100_000, 1_000_000]),
            loss,
            twice,
            stragglers: random.chance(7_000) && kinds.messages,
            silent_close: random.pick(&[0, 2_000, 8_000]),
        }
    }
}

/// How disks behave.
#[derive(Clone, Debug)]
pub struct DiskProfile {
    /// The minimum duration of a sync.
    pub sync_min: Micros,
    /// The maximum duration of a sync, unless a fault slows the disk.
    pub sync_max: Micros,
    /// The log writer's batch limit.
    pub write_bytes_max: usize,
    /// The size at which the journal starts a new segment.
    pub segment_bytes: u64,
    /// The journal's preallocation. Without it, a full disk shuts the server down.
    pub reservation: Option<Reservation>,
}

impl DiskProfile {
    pub(super) fn draw(random: &mut Random, kinds: Kinds) -> DiskProfile {
        let slowest: &[Micros] =
            if kinds.disks { &[100, 3_000, 30_000, 100_000] } else { &[100, 1_000] };
        let sync_max = random.pick(slowest);
        DiskProfile {
            // Either occasionally slow or always slow.
            sync_min: random.pick(&[20, sync_max / 2]),
            sync_max,
            write_bytes_max: random.pick(&[1, 300, 1_000_000]),
            segment_bytes: random.pick(&[500, 5_000, 50_000]),
            reservation: None,
        }
    }
}

pub(super) fn draw_reservation(random: &mut Random) -> Option<Reservation> {
    random.chance(8_000).then(|| Reservation {
        step_bytes: random.pick(&[100, 1_000, 10_000]),
        ahead_bytes: random.pick(&[1_500, 5_000, 20_000]),
        kept_bytes: 1_000,
        ready_max: random.position(4),
        block_bytes: 64,
    })
}

pub(super) fn draw_raft_options(random: &mut Random, seed: u64) -> raft::Options {
    let heartbeat_ticks = random.ticks(1, 5);
    let election_min_ticks = heartbeat_ticks * random.ticks(2, 7) + 1;
    let election_max_ticks = election_min_ticks + random.ticks(2, 15);
    let append_bytes_max = random.pick(&[100, 1_000, 100_000]);
    raft::Options {
        heartbeat_ticks,
        election_min_ticks,
        election_max_ticks,
        append_bytes_max,
        window_bytes_max: append_bytes_max * random.pick(&[1, 3, 20]),
        quick_commits: Random::stream(seed, stream::COMMIT_NOTICES).pick(&[0, 1, u32::MAX]),
        backlog_bytes_max: random.pick(&[500, 5_000, 500_000]),
        snapshots: draw_snapshot_options(&mut Random::stream(seed, stream::SNAPSHOT_OPTIONS)),
    }
}

pub(super) fn draw_gateway_options(random: &mut Random, seed: u64) -> gateway::Options {
    let pending_bytes_max = random.pick(&[1_000, 20_000, 1_000_000]);
    let deadline_ticks = random.between(20, 200);
    gateway::Options {
        pending_bytes_max,
        deadline_ticks,
        resend_ticks: random.between(3, 20).min(deadline_ticks - 1),
        backoff_ticks: random.between(1, 5),
        forward_bytes_max: random.pick(&[64, 1_000, 100_000]),
        store_bytes_max: u64::MAX,
        database_bytes_max: database_limits(seed),
    }
}

fn draw_snapshot_options(random: &mut Random) -> SnapshotOptions {
    let chunk_bytes = random.pick(&[30, 300, 100_000]);
    SnapshotOptions {
        log_bytes_max: random.pick(&[300, 3_000, u64::MAX]),
        log_entries_max: random.pick(&[3, 20, 100, u64::MAX]),
        age_ticks_max: random.pick(&[50, 500, u64::MAX]),
        retry_ticks: random.between(1, 50),
        tail_bytes: random.pick(&[0, 200, 2_000]),
        fully_replicated_tail_bytes: random.pick(&[0, 500, 5_000, u64::MAX]),
        forget_entries_max: random.pick(&[1, 7, u64::MAX]),
        // With less, a slow follower of a busy cluster would need one snapshot after another (S83).
        catch_up_bytes_max: random.pick(&[80_000, 400_000]),
        chunk_bytes,
        window_bytes_max: chunk_bytes * random.pick(&[1, 3]),
    }
}
