//! The server's totals of requests by command: how they ended, and how long they took.
//!
//! The counters are indexed by the position in the command table, so there is a fixed number of
//! them. Each connection adds to them in batches, through its [meter](super::meter).

use std::sync::atomic::{AtomicU64, Ordering};

use super::meter::RequestOutcome;
use crate::node::logging::histogram::{Distribution, Histogram};
use crate::protocol::commands::CommandId;

/// The name under which requests are counted that name no command of the table.
const UNKNOWN_COMMAND: &str = "unknown";

pub struct RequestStats {
    /// By [`CommandId::position`].
    commands: Vec<Vec<Counters>>,
    unknown: Counters,
}

#[derive(Default)]
pub(super) struct Counters {
    pub(super) outcomes: [AtomicU64; RequestOutcome::ALL.len()],
    pub(super) latency: Histogram,
    /// Of the latest request that was executed. It is 0 before the first.
    pub(super) latest_us: AtomicU64,
}

pub struct CommandTotals {
    /// `None` for requests that name no command.
    pub command: Option<CommandId>,
    outcomes: [u64; RequestOutcome::ALL.len()],
    /// From the arrival of a request until its reply could be sent.
    pub latency: Distribution,
}

impl CommandTotals {
    /// `get`, `config|get` or `unknown`.
    pub fn name(&self) -> String {
        self.command.map_or(UNKNOWN_COMMAND.to_owned(), CommandId::name)
    }

    pub fn count(&self, outcome: RequestOutcome) -> u64 {
        self.outcomes[outcome as usize]
    }
}

impl Default for RequestStats {
    fn default() -> RequestStats {
        let mut commands: Vec<Vec<Counters>> = Vec::new();
        for (row, _) in CommandId::all().map(CommandId::position) {
            commands.resize_with(commands.len().max(row + 1), Vec::new);
            commands[row].push(Counters::default());
        }
        RequestStats { commands, unknown: Counters::default() }
    }
}

impl RequestStats {
    pub(super) fn counters(&self, command: Option<CommandId>) -> &Counters {
        let position = command.map(CommandId::position);
        position.map_or(&self.unknown, |(row, part)| &self.commands[row][part])
    }

    /// The latency of the latest `command` that was executed, unless it was too short to measure.
    pub fn latest_us(&self, command: CommandId) -> Option<u64> {
        Some(self.counters(Some(command)).latest_us.load(Ordering::Relaxed)).filter(|us| *us > 0)
    }

    /// The totals of every command, in the order of the table, whether or not it has been used.
    pub fn totals(&self) -> impl Iterator<Item = CommandTotals> {
        CommandId::all().map(Some).chain([None]).map(|command| {
            let Counters { outcomes, latency, .. } = self.counters(command);
            let outcomes = outcomes.each_ref().map(|count| count.load(Ordering::Relaxed));
            CommandTotals { command, outcomes, latency: latency.read() }
        })
    }
}
