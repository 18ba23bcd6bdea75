//! Chooses the steps of a run: first at random and with faults, then fairly and without.
//!
//! Uniformly random faults rarely build a situation like Figure 8. So each seed draws its own mix
//! of steps, and a partition tends to strike a leader just after its log or commit index has grown.

use raft_mini::raft::RoleName;
use raft_mini::raft::message::Message;
use raft_mini::raft::types::ServerId;

use crate::cluster::{Action, Cluster, Server, Step};
use crate::properties::{Check, LIVENESS, Violation};

/// Puts the rarest schedules, such as Figure 8, among the default seeds.
const SEED_OFFSET: u64 = 1420;
const FAULTY_STEPS: u32 = 250;
/// Several election timeouts at their longest backoff.
const RECOVERY_TICKS_MAX: u32 = 300;

/// SplitMix64.
struct Rng(u64);

impl Rng {
    fn below(&mut self, bound: usize) -> usize {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let z = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        ((z ^ (z >> 31)) % bound as u64) as usize
    }

    fn percent(&mut self, chance: usize) -> bool {
        self.below(100) < chance
    }

    fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.below(choices.len())]
    }
}

pub struct Scheduler {
    rng: Rng,
    pub size: u32,
    // The chances of these steps, out of 400. What remains is for receiving a message.
    proposals: usize,
    reads: usize,
    snapshots: usize,
    changes: usize,
    restarts: usize,
    duplicates: usize,
    // Chances in percent.
    loss: usize,
    reordering: usize,
    strikes: usize,
    /// The messages in flight, as positions in `Cluster::network`.
    in_flight: Vec<usize>,
    /// A bit for each server on the far side of the partition. Messages across it are delayed.
    cut_off: u32,
    /// A bit for each server whose disk hangs.
    stalled: u32,
}

impl Scheduler {
    pub fn new(seed: u64) -> Scheduler {
        let mut rng = Rng(seed.wrapping_add(SEED_OFFSET));
        Scheduler {
            size: rng.pick(&[1, 2, 3, 3, 3, 3, 3, 3, 3, 3, 3, 3, 3, 4, 5, 5]),
            proposals: rng.pick(&[6, 20, 60]),
            reads: rng.pick(&[0, 1, 6]),
            snapshots: rng.pick(&[0, 4, 12]),
            changes: rng.pick(&[0, 0, 12]),
            restarts: rng.pick(&[0, 1, 2]),
            duplicates: rng.pick(&[0, 3, 10]),
            loss: rng.pick(&[0, 0, 10]),
            reordering: rng.pick(&[0, 10, 50]),
            strikes: rng.pick(&[3, 10, 25]),
            in_flight: Vec::new(),
            cut_off: 0,
            stalled: 0,
            rng,
        }
    }

    pub fn run_with_faults(&mut self, cluster: &mut Cluster) -> Check {
        for number in 1..=FAULTY_STEPS {
            let (server, action) = self.choose(cluster);
            let (sent_before, before) = (cluster.network.len(), growth(cluster.server(server)));
            cluster.execute(Step { number, server, action })?;
            let sent = sent_before..cluster.network.len();
            self.in_flight.extend(sent.filter(|_| !self.rng.percent(self.loss)));
            let is_target = growth(cluster.server(server)) > before && !self.is_cut_off(server);
            if is_target && self.rng.percent(self.strikes) {
                self.partition(cluster, server);
            } else if self.rng.below(60) == 0 {
                // A disk may stay stalled, so that its server hears of what it has missed first.
                self.stalled = if self.cut_off == 0 { 0 } else { self.stalled };
                self.reconnect(cluster);
            }
        }
        Ok(())
    }

    fn any_server(&mut self) -> ServerId {
        ServerId(1 + self.rng.below(self.size as usize) as u32)
    }

    fn is_cut_off(&self, server: ServerId) -> bool {
        self.cut_off >> server.0 & 1 == 1
    }

    fn partition(&mut self, cluster: &Cluster, leader: ServerId) {
        self.reconnect(cluster);
        let other = 1 << self.any_server().0;
        let minority = if self.size > 3 { 1 << leader.0 | other } else { 1 << leader.0 };
        self.cut_off = self.rng.pick(&[other, minority, minority, 1 << leader.0]);
        self.stalled = self.rng.pick(&[0, 0, self.cut_off, other]);
    }

    /// Ends the partition. The messages that it has held up are either lost or arrive late.
    fn reconnect(&mut self, cluster: &Cluster) {
        if self.rng.percent(70) {
            self.in_flight = self.deliverable(cluster).map(|at| self.in_flight[at]).collect();
        }
        self.cut_off = 0;
    }

    fn deliverable(&self, cluster: &Cluster) -> impl Iterator<Item = usize> {
        (0..self.in_flight.len()).filter(|&at| {
            let packet = &cluster.network[self.in_flight[at]];
            self.is_cut_off(packet.from) == self.is_cut_off(packet.to)
        })
    }

    /// Draws steps until one makes sense.
    fn choose(&mut self, cluster: &Cluster) -> (ServerId, Action) {
        loop {
            let (id, other) = (self.any_server(), self.any_server());
            if let Some(position) = overtaken_entries(cluster, id) {
                return receive(cluster, position);
            }
            let mut draw = self.rng.below(400);
            for (weight, action) in self.choices(cluster, id, other) {
                if draw < weight {
                    return (id, action);
                }
                draw -= weight;
            }
            if let Some(position) = self.choose_message(cluster, draw) {
                return receive(cluster, position);
            }
        }
    }

    fn choices(&self, cluster: &Cluster, id: ServerId, other: ServerId) -> [(usize, Action); 10] {
        let Server { raft, write, received, .. } = cluster.server(id);
        let only = |holds: bool, weight: usize| if holds { weight } else { 0 };
        let is_near = |it| self.is_cut_off(it) == self.is_cut_off(id);
        let is_led =
            raft.leader().is_some_and(|it| is_near(it) && cluster.server(it).raft.is_leader());
        let (leads, backlog) =
            (raft.is_leader(), raft.log().last_index().0.saturating_sub(raft.commit_index().0));
        let timeouts = if self.is_cut_off(id) && !leads { 2 } else { 8 };
        let can_snapshot = raft.last_applied() > raft.snapshots().newest().last.index;
        // A snapshot is most interesting if uncommitted entries follow it.
        let snapshots = self.snapshots * if leads && backlog > 0 { 8 } else { 1 };
        let change = if raft.membership().contains(other) { Action::Remove } else { Action::Add };
        [
            (if raft.role().name() == RoleName::Candidate { 30 } else { 3 }, Action::Tick),
            (self.restarts, Action::Restart),
            (only(leads || !is_led, timeouts), Action::Timeout),
            (only(write.is_some() && self.stalled >> id.0 & 1 == 0, 150), Action::Sync),
            (only(received.is_some(), 60), Action::Install),
            (only(can_snapshot, snapshots), Action::Snapshot),
            (only(leads && backlog <= 5, self.proposals), Action::Propose),
            (only(leads, self.reads), Action::Read(id)),
            (only(leads, self.reads), Action::Read(other)),
            (only(leads && other != id, self.changes), change(other)),
        ]
    }

    fn choose_message(&mut self, cluster: &Cluster, draw: usize) -> Option<usize> {
        let sent = cluster.network.len();
        if draw < self.duplicates && sent > 0 {
            let age_max = self.rng.pick(&[4, 20, sent]).min(sent);
            return Some(sent - 1 - self.rng.below(age_max));
        }
        let skipped = if self.rng.percent(self.reordering) { self.rng.below(4) } else { 0 };
        let at = self.deliverable(cluster).take(skipped + 1).last()?;
        let is_duplicated = self.rng.percent(2 * self.duplicates);
        Some(if is_duplicated { self.in_flight[at] } else { self.in_flight.remove(at) })
    }
}

/// Rises when a leader is elected, appends or commits.
fn growth(server: &Server) -> u64 {
    let raft = &server.raft;
    if raft.is_leader() { raft.log().last_index().0 + raft.commit_index().0 } else { 0 }
}

/// A delayed AppendEntries that extends the log while a snapshot waits to be installed [IS6].
fn overtaken_entries(cluster: &Cluster, id: ServerId) -> Option<usize> {
    let (raft, (_, snapshot)) = (&cluster.server(id).raft, cluster.server(id).received?);
    cluster.network.iter().position(|packet| {
        matches!(&packet.message, Message::AppendEntries(it) if packet.to == id
            && it.term == raft.current_term() && it.prev == raft.log().last()
            && !it.entries.is_empty() && it.leader_commit < snapshot.last.index)
    })
}

fn receive(cluster: &Cluster, position: usize) -> (ServerId, Action) {
    let packet = &cluster.network[position];
    (packet.to, Action::Receive(packet.from, packet.kind, packet.serial))
}

/// Ends the faults, and checks Liveness: a leader is elected, commits a new entry on every member
/// and answers a read. The messages that were in flight are lost.
pub fn recover(cluster: &mut Cluster) -> Check {
    let (mut delivered, committed) = (cluster.network.len(), cluster.history.last_committed());
    let (mut asked_in, mut reads_done) = (None, 0);
    let (mut missing, mut suspects) = (String::new(), "");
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
        next = cluster.servers.iter().find_map(|it| match (&it.write, it.received) {
            (Some(_), _) => Some((it.raft.id(), Action::Sync)),
            (None, received) => received.map(|_| (it.raft.id(), Action::Install)),
        });
        if next.is_none() && *delivered < cluster.network.len() {
            next = Some(receive(cluster, *delivered));
            *delivered += 1;
        }
    }
    let detail = "the servers write or send without end, although no time passes".to_owned();
    Err(stuck(detail, "back_up reject_append take_write persisted"))
}
