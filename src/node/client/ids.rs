//! The ids of client connections, which are unique in the cluster.
//!
//! CLIENT KILL may get an id that another server has given out, even before its last restart. So
//! the last three decimal digits are the server's place, and each run counts from another start.

use crate::config::naming;
use crate::server::gateway::ClientId;

const PLACES: u64 = 1000;

/// The distance between the starts of two runs. A run with more connections just counts on.
const CONNECTIONS_PER_RUN: u64 = 1_000_000_000;

/// The starts repeat after this many runs, so that ids stay below 2^53, as JavaScript needs.
const RUNS: u64 = 8000;

/// A replacement counts its incarnations from 1 again, so it skips this many runs.
const RUNS_PER_GENERATION: u64 = 1001;

#[derive(Clone, Copy, Default)]
pub struct ClientIds {
    start: u64,
}

impl ClientIds {
    pub fn new(server: u32, incarnation: u64) -> ClientIds {
        let skipped = u64::from(naming::generation(server)) * RUNS_PER_GENERATION;
        let run = (skipped + incarnation.saturating_sub(1) % RUNS) % RUNS;
        ClientIds { start: run * CONNECTIONS_PER_RUN * PLACES + u64::from(naming::place(server)) }
    }

    /// The id of the connection with this number, counted from 1.
    pub(super) fn nth(self, number: u64) -> ClientId {
        ClientId(self.start + number * PLACES)
    }

    /// The place of the server that has given out `id`.
    pub fn place(id: u64) -> u32 {
        (id % PLACES) as u32
    }
}
