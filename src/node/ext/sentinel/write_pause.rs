//! Keeps a planned change of the leader from executing a write twice.
//!
//! When a new master is announced, some libraries close their connections to the old one, and send
//! the unanswered commands to the new one. So no write may be both unanswered and executed then.
//! The old leader:
//!
//! 1. pauses the writes of its Redis clients, and answers those that came earlier;
//! 2. transfers its leadership;
//! 3. notes which clients are still connected, before any server announces the new master;
//! 4. gives them time to hear the announcement;
//! 5. refuses the paused writes of those that have closed since, and forwards all others.
//!
//! Step 3 spares a client that connects, sends its writes and closes without waiting for the
//! replies. It has not closed because of the announcement, and will not send them again. One that
//! has connected earlier cannot be told from a library that will, and loses its writes. So there
//! is no pause unless some client of the cluster has subscribed to the announcement. A server that
//! runs 0.2.0, or does not report whether it has such subscribers, counts as having some.

use std::thread;
use std::time::{Duration, Instant};

use super::master_watch::ANNOUNCEMENT_DELAY_TICKS;
use crate::config::limits::TICK_MS;
use crate::node::context::Node;
use crate::node::ext::client_list;
use crate::raft::Refused;
use crate::raft::types::ServerId;
use crate::server::Server;
use crate::server::gateway::ClientId;

/// The longest wait for the earlier writes, and for the end of an earlier pause.
const WAIT_MAX: Duration = Duration::from_millis(500);
const CHECK_INTERVAL: Duration = Duration::from_millis(2);

/// The time for the last replies to be sent and read.
const REPLY_MARGIN: Duration = Duration::from_millis(20);

/// For this long after the leader has stepped down, a client that has just been given its address
/// can still connect.
const CONNECTING_TICKS: u64 = 30 / TICK_MS;
const _: () = assert!(2 * CONNECTING_TICKS < ANNOUNCEMENT_DELAY_TICKS);

/// The time for the announcement to reach the clients, and for their connections to close.
const HEARING_TICKS: u64 = 200 / TICK_MS;

/// A pause that has begun.
#[derive(Debug, Default)]
pub struct WritePause {
    age_ticks: u64,
    /// The transfer has not started yet.
    is_preparing: bool,
    ticks_since_step_down: u64,
    ticks_since_announcement: u64,
    /// The clients of step 3.
    connected: Vec<ClientId>,
}

/// What a tick finds.
#[derive(Clone, Copy, Debug)]
struct Observed {
    is_leader: bool,
    is_transferring: bool,
    /// This server has announced the leader that it now knows.
    is_announced: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Action {
    Wait,
    NoteClients,
    Resume,
}

impl WritePause {
    fn tick(&mut self, observed: Observed, age_ticks_max: u64) -> Action {
        self.age_ticks += 1;
        if self.has_stepped_down() || !observed.is_leader {
            self.ticks_since_step_down += 1;
        }
        if self.has_stepped_down() && observed.is_announced {
            self.ticks_since_announcement += 1;
        } else {
            self.ticks_since_announcement = 0;
        }
        let has_failed =
            !(self.is_preparing || observed.is_transferring || self.has_stepped_down());
        let is_heard = self.ticks_since_announcement > HEARING_TICKS;
        if has_failed || is_heard || self.age_ticks > age_ticks_max {
            Action::Resume
        } else if self.ticks_since_step_down == CONNECTING_TICKS {
            Action::NoteClients
        } else {
            Action::Wait
        }
    }

    fn has_stepped_down(&self) -> bool {
        self.ticks_since_step_down > 0
    }
}

/// Takes the first step, and calls `start_transfer` for the second. [`tick`] takes the others.
pub fn transfer_leadership(
    node: &Node,
    start_transfer: impl FnOnce() -> Result<ServerId, Refused>,
) -> Result<ServerId, Refused> {
    let is_leader = node.server.read(|server| server.raft().is_leader());
    if !is_leader || !client_list::awaits_announcement(node) {
        return start_transfer();
    }
    let pause = &node.sentinel.write_pause;
    let _one_at_a_time = node.sentinel.starting_transfer.lock();
    // The leadership may have come back before the clients have heard of the last transfer.
    wait_until(|| !pause.lock().as_ref().is_some_and(WritePause::has_stepped_down));
    {
        let mut pause = pause.lock();
        pause.get_or_insert_default().is_preparing = true;
        node.server.update(Server::pause_writes);
    }
    wait_until(|| !node.server.read(|server| server.gateway().has_writes_before_pause()));
    thread::sleep(REPLY_MARGIN);
    let result = start_transfer();
    if let Some(pause) = pause.lock().as_mut() {
        pause.is_preparing = false;
    }
    result
}

fn wait_until(condition: impl Fn() -> bool) {
    let deadline = Instant::now() + WAIT_MAX;
    while !condition() && Instant::now() < deadline {
        thread::sleep(CHECK_INTERVAL);
    }
}

pub fn tick(node: &Node) {
    let mut current = node.sentinel.write_pause.lock();
    let Some(pause) = current.as_mut() else { return };
    let is_announced = node.sentinel.watch.lock().has_live_master();
    let observed = node.server.read(|server| Observed {
        is_leader: server.raft().is_leader(),
        is_transferring: server.raft().is_transferring_leadership(),
        is_announced,
    });
    // A paused write keeps the other half of its deadline for its execution.
    let age_ticks_max = node.config.limits.request_deadline_ms / TICK_MS / 2;
    match pause.tick(observed, age_ticks_max) {
        Action::Wait => {}
        Action::NoteClients => {
            let mut clients = node.clients.all();
            clients.retain(|client| !client.socket.is_read_closed());
            pause.connected = clients.iter().map(|client| client.id).collect();
        }
        Action::Resume => {
            let mut departed = std::mem::take(&mut pause.connected);
            departed
                .retain(|id| node.clients.get(*id).is_some_and(|it| it.socket.is_read_closed()));
            node.server.update(|server| server.resume_writes(&departed));
            *current = None;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LEADING: Observed =
        Observed { is_leader: true, is_transferring: false, is_announced: true };
    const TRANSFERRING: Observed = Observed { is_transferring: true, ..LEADING };
    const ELECTING: Observed = Observed { is_leader: false, is_announced: false, ..LEADING };
    const FOLLOWING: Observed = Observed { is_announced: true, ..ELECTING };

    /// The ticks at which the pause acts, if each observation lasts for its number of ticks.
    fn actions(phases: &[(Observed, usize)]) -> Vec<(usize, Action)> {
        let mut pause = WritePause::default();
        let mut actions = Vec::new();
        let ticks = phases.iter().flat_map(|&(observed, ticks)| vec![observed; ticks]);
        for (tick, observed) in (1..).zip(ticks) {
            match pause.tick(observed, 100) {
                Action::Wait => {}
                Action::NoteClients => actions.push((tick, Action::NoteClients)),
                Action::Resume => {
                    actions.push((tick, Action::Resume));
                    break;
                }
            }
        }
        actions
    }

    #[test]
    fn the_pause_ends_after_the_clients_have_heard_of_the_new_master() {
        let phases = [(TRANSFERRING, 2), (ELECTING, 10), (FOLLOWING, 50)];
        assert_eq!(actions(&phases), [(5, Action::NoteClients), (33, Action::Resume)]);
    }

    #[test]
    fn a_leadership_that_comes_back_does_not_shorten_the_pause() {
        let phases = [(ELECTING, 10), (FOLLOWING, 5), (ELECTING, 5), (LEADING, 50)];
        assert_eq!(actions(&phases), [(3, Action::NoteClients), (41, Action::Resume)]);
    }

    #[test]
    fn the_pause_ends_if_the_transfer_or_the_election_fails() {
        assert_eq!(actions(&[(TRANSFERRING, 30), (LEADING, 5)]), [(31, Action::Resume)]);
        assert_eq!(actions(&[(ELECTING, 200)]), [(3, Action::NoteClients), (101, Action::Resume)]);
    }
}
