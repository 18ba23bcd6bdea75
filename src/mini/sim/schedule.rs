//! Chooses the steps of a run: first at random and with faults, then fairly and without.

use raft_mini::raft::RoleName;
use raft_mini::raft::message::Message;
use raft_mini::raft::types::ServerId;

use crate::cluster::{Action, Cluster, Packet, Server, Step};
use crate::engine::scheduler::{Scheduler, Simulated};
use crate::properties::{Check, LIVENESS, Violation};

pub const FAULTY_STEPS: u32 = 250;
/// Several election timeouts at their longest backoff.
const RECOVERY_TICKS_MAX: u32 = 300;

impl Simulated for Cluster {
    type Message = Message;
    type Violation = Violation;

    fn network(&self) -> &[Packet] {
        &self.network
    }

    fn step(&mut self, step: Step) -> Check {
        self.execute(step)
    }

    fn growth(&self, id: ServerId) -> u64 {
        let raft = &self.server(id).raft;
        if raft.is_leader() { raft.log().last_index().0 + raft.commit_index().0 } else { 0 }
    }

    fn choices(&self, mix: &Scheduler, id: ServerId, other: ServerId) -> Vec<(usize, Action)> {
        let Server { raft, write, received, .. } = self.server(id);
        let only = |holds: bool, weight: usize| if holds { weight } else { 0 };
        let is_near = |it| mix.is_cut_off(it) == mix.is_cut_off(id);
        let is_led =
            raft.leader().is_some_and(|it| is_near(it) && self.server(it).raft.is_leader());
        let leads = raft.is_leader();
        let backlog = raft.log().last_index().0.saturating_sub(raft.commit_index().0);
        let timeouts = if mix.is_cut_off(id) && !leads { 2 } else { 8 };
        let can_snapshot = raft.last_applied() > raft.snapshots().newest().last.index;
        // A snapshot is most interesting if uncommitted entries follow it.
        let snapshots = mix.snapshots * if leads && backlog > 0 { 8 } else { 1 };
        let change = if raft.membership().contains(other) { Action::Remove } else { Action::Add };
        vec![
            (if raft.role().name() == RoleName::Candidate { 30 } else { 3 }, Action::Tick),
            (mix.restarts, Action::Restart),
            (only(leads || !is_led, timeouts), Action::Timeout),
            (only(write.is_some() && !mix.is_stalled(id), 150), Action::Sync),
            (only(received.is_some(), 60), Action::Install),
            (only(can_snapshot, snapshots), Action::Snapshot),
            (only(leads && backlog <= 5, mix.proposals), Action::Propose),
            (only(leads, mix.reads), Action::Read(id)),
            (only(leads, mix.reads), Action::Read(other)),
            (only(leads && other != id, mix.changes), change(other)),
        ]
    }

    /// A delayed AppendEntries that extends the log while a snapshot waits to be installed [IS6].
    fn urgent_packet(&self, id: ServerId) -> Option<usize> {
        let raft = &self.server(id).raft;
        let (_, snapshot) = self.server(id).received?;
        self.network.iter().position(|packet| {
            matches!(&packet.message, Message::AppendEntries(it) if packet.to == id
                && it.term == raft.current_term() && it.prev == raft.log().last()
                && !it.entries.is_empty() && it.leader_commit < snapshot.last.index)
        })
    }
}

/// Ends the faults, and checks Liveness: a leader is elected, commits a new entry on every member
/// and answers a read. The messages that were in flight are lost.
pub fn recover(cluster: &mut Cluster) -> Check {
    let mut delivered = cluster.network.len();
    let committed = cluster.history.last_committed();
    let mut asked_in = None;
    let mut reads_done = 0;
    let mut missing = String::new();
    let mut suspects = "";
    for _ in 0..RECOVERY_TICKS_MAX {
        for id in (1..=cluster.servers.len() as u32).map(ServerId) {
            settle(cluster, (id, Action::Tick), &mut delivered)?;
        }
        let leaders = cluster.servers.iter().map(|it| &it.raft).filter(|it| it.is_leader());
        let Some(leader) = leaders.max_by_key(|it| it.current_term()) else {
            missing = "no leader is elected".into();
            suspects = "has_vote_request can_send_vote_reply tick_election count_votes";
            continue;
        };
        let id = leader.id();
        if asked_in.replace(leader.current_term()) != asked_in {
            reads_done = cluster.history.reads_done;
            settle(cluster, (id, Action::Propose), &mut delivered)?;
            settle(cluster, (id, Action::Read(id)), &mut delivered)?;
        }
        let leader = &cluster.server(id).raft;
        let goal = leader.log().last_index().max(committed.index.next());
        if let Some(it) =
            leader.membership().servers().find(|&it| cluster.server(it).applied < goal)
        {
            missing = format!("{it} does not apply entry {goal} of the leader {id}");
            suspects = match leader.status().peers.iter().any(|it| it.snapshot.is_some()) {
                true => "handle_install_snapshot accept_chunk restore_from",
                false => "handle_append_entries durable_match_index take_append_entries take_write",
            };
        } else if cluster.history.reads_done == reads_done {
            missing = format!("the leader {id} does not answer a read");
            suspects = "confirm_reads is_confirmed has_local_read request_read_for";
        } else {
            return Ok(());
        }
    }
    Err(stuck(format!("{missing} within {RECOVERY_TICKS_MAX} ticks without faults"), suspects))
}

fn stuck(detail: String, suspects: &str) -> Violation {
    Violation { property: LIVENESS, detail, suspects: suspects.to_owned(), entry: None }
}

/// Executes a step, and then all the writes and messages that follow from it.
fn settle(cluster: &mut Cluster, first: (ServerId, Action), delivered: &mut usize) -> Check {
    let mut next = Some(first);
    for _ in 0..1000 {
        let Some((server, action)) = next else { return Ok(()) };
        cluster.execute(Step { number: cluster.now + 1, server, action })?;
        next = cluster.servers.iter().find_map(|server| match (&server.write, server.received) {
            (Some(_), _) => Some((server.raft.id(), Action::Sync)),
            (None, received) => received.map(|_| (server.raft.id(), Action::Install)),
        });
        if next.is_none() && *delivered < cluster.network.len() {
            next = Some(cluster.network[*delivered].receive());
            *delivered += 1;
        }
    }
    let detail = "the servers write or send without end, although no time passes".to_owned();
    Err(stuck(detail, "back_up reject_append take_write persisted"))
}
