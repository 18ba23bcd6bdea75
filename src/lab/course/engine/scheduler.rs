//! Chooses the steps of a run at random, with faults.
//!
//! Uniformly random faults rarely build a situation like Figure 8. So each seed draws its own mix
//! of steps, and a partition tends to strike a leader just after its log or commit index has grown.

use super::{Action, Packet, ServerId, Step};

/// Puts the rarest schedules, such as Figure 8, among the default seeds. Some mutants show in one
/// seed of a few hundred, so try other values if `tests/course/mistakes` fails after a change.
const SEED_OFFSET: u64 = 1420;

/// A cluster, as the scheduler sees it.
pub trait Simulated {
    type Message;
    type Violation;

    /// All messages that were ever sent.
    fn network(&self) -> &[Packet<Self::Message>];

    /// Executes a step and checks it. A step that is impossible in this state is skipped.
    fn step(&mut self, step: Step) -> Result<(), Self::Violation>;

    /// Rises when a leader is elected, appends or commits. A partition may then strike it.
    fn growth(&self, id: ServerId) -> u64;

    /// What can happen at `id`, each with its chance out of 400. `other` is a random server.
    fn choices(&self, mix: &Scheduler, id: ServerId, other: ServerId) -> Vec<(usize, Action)>;

    /// The position of a packet that this server should receive before anything else.
    fn urgent_packet(&self, _: ServerId) -> Option<usize> {
        None
    }
}

/// SplitMix64.
pub struct Rng(pub u64);

impl Rng {
    pub fn below(&mut self, bound: usize) -> usize {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let z = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        ((z ^ (z >> 31)) % bound as u64) as usize
    }

    pub fn percent(&mut self, chance: usize) -> bool {
        self.below(100) < chance
    }

    pub fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.below(choices.len())]
    }
}

pub struct Scheduler {
    rng: Rng,
    pub size: u32,
    // The chances of these steps, out of 400. What remains is for receiving a message.
    pub proposals: usize,
    pub reads: usize,
    pub snapshots: usize,
    pub changes: usize,
    pub restarts: usize,
    pub duplicates: usize,
    // Chances in percent.
    pub loss: usize,
    reordering: usize,
    pub strikes: usize,
    /// The messages in flight, as positions in `Simulated::network`.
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

    pub fn run_with_faults<C: Simulated>(
        &mut self,
        cluster: &mut C,
        steps: u32,
    ) -> Result<(), C::Violation> {
        for number in 1..=steps {
            let (server, action) = self.choose(cluster);
            let sent_before = cluster.network().len();
            let before = cluster.growth(server);
            cluster.step(Step { number, server, action })?;
            let sent = sent_before..cluster.network().len();
            self.in_flight.extend(sent.filter(|_| !self.rng.percent(self.loss)));
            let is_target = cluster.growth(server) > before && !self.is_cut_off(server);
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

    pub fn is_stalled(&self, server: ServerId) -> bool {
        self.stalled >> server.0 & 1 == 1
    }

    pub fn is_cut_off(&self, server: ServerId) -> bool {
        self.cut_off >> server.0 & 1 == 1
    }

    fn partition(&mut self, cluster: &impl Simulated, leader: ServerId) {
        self.reconnect(cluster);
        let other = 1 << self.any_server().0;
        let minority = if self.size > 3 { 1 << leader.0 | other } else { 1 << leader.0 };
        self.cut_off = self.rng.pick(&[other, minority, minority, 1 << leader.0]);
        self.stalled = self.rng.pick(&[0, 0, self.cut_off, other]);
    }

    /// Ends the partition. The messages that it has held up are either lost or arrive late.
    fn reconnect(&mut self, cluster: &impl Simulated) {
        if self.rng.percent(70) {
            self.in_flight = self.deliverable(cluster).map(|at| self.in_flight[at]).collect();
        }
        self.cut_off = 0;
    }

    fn deliverable(&self, cluster: &impl Simulated) -> impl Iterator<Item = usize> {
        (0..self.in_flight.len()).filter(|&at| {
            let packet = &cluster.network()[self.in_flight[at]];
            self.is_cut_off(packet.from) == self.is_cut_off(packet.to)
        })
    }

    /// Draws steps until one makes sense.
    fn choose(&mut self, cluster: &impl Simulated) -> (ServerId, Action) {
        loop {
            let id = self.any_server();
            let other = self.any_server();
            if let Some(position) = cluster.urgent_packet(id) {
                return cluster.network()[position].receive();
            }
            let mut draw = self.rng.below(400);
            for (weight, action) in cluster.choices(self, id, other) {
                if draw < weight {
                    return (id, action);
                }
                draw -= weight;
            }
            if let Some(position) = self.choose_message(cluster, draw) {
                return cluster.network()[position].receive();
            }
        }
    }

    fn choose_message(&mut self, cluster: &impl Simulated, draw: usize) -> Option<usize> {
        let sent = cluster.network().len();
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
