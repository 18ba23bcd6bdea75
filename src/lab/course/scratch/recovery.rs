//! A period without faults, in which the servers must make progress.

use std::collections::BTreeMap;

use super::cluster::{Cluster, Server};
use super::limits::{
    SCRATCH_COMPACTED_BYTES_MAX, SCRATCH_RECOVERY_TICKS_MAX, SCRATCH_SETTLE_EVENTS_MAX,
};
use super::properties::{Check, LIVENESS, Violation};
use super::protocol::Role;
use super::schedule::Stage;
use crate::lab::course::engine::scheduler::Rng;
use crate::lab::course::engine::{Action, Packet};
use crate::raft::types::ServerId;

/// Longer than any election timeout, so that a leader lasts only if its heartbeats work.
const STABLE_TICKS: u32 = 120;
/// A follower that misses this many writes usually needs a snapshot.
const WRITES_TO_FILL_A_DISK: usize = 18;

/// The latest recovery of a run, and how much of the `Trace` precedes it.
#[derive(Clone, Copy, Default)]
pub struct Recovery {
    pub plan: Plan,
    pub steps: usize,
    pub condensed: usize,
    pub scenes: usize,
    /// The scene from which the servers have made no more progress.
    pub stuck_at: usize,
    /// The server that the others are waiting for.
    pub stuck_server: Option<ServerId>,
}

/// Which servers must make progress.
#[derive(Clone, Copy, Default)]
pub struct Plan {
    /// At first, only a majority can reach each other.
    is_partitioned: bool,
    /// That majority includes the server that knows the most.
    keeps_leader: bool,
    /// Then all servers can reach each other.
    is_reunited: bool,
    /// One write suffices in every stage.
    is_brief: bool,
}

impl Plan {
    pub fn only_a_majority(keeps_leader: bool) -> Plan {
        Plan { is_partitioned: true, keeps_leader, is_reunited: false, is_brief: true }
    }
}

impl Cluster<'_, '_> {
    /// Ends the faults, sometimes with a crash of all servers, and checks Liveness. The crashes
    /// are not part of the recovery, so shrinking removes those that play no part. A minority may
    /// stay behind until the last recovery.
    pub fn recover(&mut self, is_last: bool) -> Check {
        let mut rng = Rng(if is_last { !self.seed } else { self.seed });
        if self.stage >= Stage::Persistence && rng.percent(40) {
            self.at_each(&self.ids(), Action::Restart)?;
        }
        let is_partitioned = self.seed > 3 && rng.percent(40);
        let is_reunited = is_last || !is_partitioned;
        self.check_liveness(Plan { is_partitioned, is_reunited, ..Plan::default() })
    }

    pub fn check_liveness(&mut self, plan: Plan) -> Check {
        let steps = self.trace.steps.len();
        let condensed = self.trace.condensed.len();
        let scenes = self.trace.scenes.len();
        self.trace.recovery = Recovery { plan, steps, condensed, scenes, ..Recovery::default() };
        if plan.is_partitioned {
            let mut ids = self.ids();
            // The majority that knows the least must still have everything that was applied.
            ids.sort_by_key(|id| (self.servers[id].applied, self.servers[id].role == Role::Leader));
            ids.rotate_right(usize::from(plan.keeps_leader));
            self.check_progress(&ids[..ids.len() / 2 + 1])?;
        }
        if plan.is_reunited { self.check_progress(&self.ids()) } else { Ok(()) }
    }

    fn check_progress(&mut self, ids: &[ServerId]) -> Check {
        let operations = self.operations(ids);
        let stable_ticks = if self.seed % 32 <= 1 { STABLE_TICKS } else { 0 };
        self.delivered = self.network.len();
        let mut missing = "they agree on no leader".to_owned();
        let mut reign = None;
        let mut since = 0;
        let mut done = 0;
        let mut pending = None;
        let mut first_scenes = BTreeMap::new();
        self.trace.recovery.stuck_at = self.trace.scenes.len();
        for tick in 0..SCRATCH_RECOVERY_TICKS_MAX {
            self.at_each(ids, Action::Tick)?;
            self.settle(ids)?;
            let Some((leader, term)) = self.agreed_leader(ids) else { continue };
            if reign.replace(term) != reign {
                since = tick;
                done = 0;
                pending = None;
            } else if let Some(&is_done) = pending.and_then(|id| self.history.replies.get(&id)) {
                done += usize::from(is_done);
                pending = None;
            }
            let is_behind = |id: &&ServerId| self.servers[id].applied < self.history.applied.len();
            (self.trace.recovery.stuck_server, missing) = if tick < since + stable_ticks {
                (None, format!("no leader lasts for {stable_ticks} ticks"))
            } else if let Some(&operation) = operations.get(done) {
                if pending.is_none() {
                    let action =
                        if operation == "get" { Action::Read(leader) } else { Action::Propose };
                    self.next((leader, action))?;
                    pending = self.history.awaited;
                }
                (Some(leader), format!("the leader {leader} does not serve a {operation}"))
            } else if let Some(id) = ids.iter().find(is_behind) {
                (Some(*id), format!("{id} does not apply all requests"))
            } else if let Some(id) = ids.iter().find(|&&id| self.needs_compaction(id)) {
                (None, format!("{id} keeps over {SCRATCH_COMPACTED_BYTES_MAX} bytes on its disk"))
            } else {
                return Ok(());
            };
            let first = first_scenes.entry((done, missing.clone()));
            self.trace.recovery.stuck_at = *first.or_insert(self.trace.scenes.len());
        }
        let names = Vec::from_iter(ids.iter().map(ServerId::to_string)).join(", ");
        let period = format!("{SCRATCH_RECOVERY_TICKS_MAX} ticks pass without faults");
        Err(Violation::new(LIVENESS, format!("{period} among {names}, but {missing}")))
    }

    /// What the leader of these servers must serve, in order.
    fn operations(&self, ids: &[ServerId]) -> Vec<&'static str> {
        let writes = match self.stage {
            Stage::Election => 0,
            Stage::Replication | Stage::Persistence | Stage::Reads => 1,
            _ if self.trace.recovery.plan.is_brief => 1,
            Stage::Snapshots if ids.len() < self.servers.len() => WRITES_TO_FILL_A_DISK,
            Stage::Retries | Stage::Snapshots => 3,
        };
        let write = if self.stage < Stage::Retries { "set" } else { "set or an append" };
        let gets = vec!["get"; usize::from(self.stage >= Stage::Reads)];
        [&gets[..], &vec![write; writes], &gets].concat()
    }

    fn needs_compaction(&self, id: ServerId) -> bool {
        self.stage == Stage::Snapshots
            && self.servers[&id].disk_bytes() > SCRATCH_COMPACTED_BYTES_MAX
    }

    fn agreed_leader(&self, ids: &[ServerId]) -> Option<(ServerId, u64)> {
        let leader = ids.iter().find(|id| self.servers[id].role == Role::Leader)?;
        let term = self.servers[leader].term;
        let agrees = |it: &Server| it.term == term && it.role != Role::Candidate;
        ids.iter().all(|id| agrees(&self.servers[id])).then_some((*leader, term))
    }

    /// Completes all writes and delivers all messages among these servers.
    fn settle(&mut self, ids: &[ServerId]) -> Check {
        for _ in 0..=SCRATCH_SETTLE_EVENTS_MAX {
            match self.next_sync(ids).or_else(|| self.next_packet(ids)) {
                Some(step) => self.next(step)?,
                None => return Ok(()),
            }
        }
        let detail = "the servers write or send without end, although no time passes";
        Err(Violation::new(LIVENESS, detail.into()))
    }

    /// The first of these servers has the slowest disk.
    pub fn next_sync(&self, ids: &[ServerId]) -> Option<(ServerId, Action)> {
        let can_sync = |it: &Server| !it.writes.is_empty() && !it.is_stalled;
        ids.iter().rfind(|id| can_sync(&self.servers[id])).map(|&id| (id, Action::Sync))
    }

    /// Takes the oldest packet in flight among these servers. Other packets before it are lost.
    pub fn next_packet(&mut self, ids: &[ServerId]) -> Option<(ServerId, Action)> {
        let mut in_flight = self.network[self.delivered..].iter();
        let packet = in_flight.find(|it| ids.contains(&it.from) && ids.contains(&it.to));
        self.delivered = self.network.len() - in_flight.len();
        packet.map(Packet::receive)
    }
}
