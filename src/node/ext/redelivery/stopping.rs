//! Lets servers confirm their pops before a planned stop, so that the stop repeats no job.
//!
//! A stopping server first pauses its blocking pops, and goes on serving everything else. A worker
//! such as Celery's can therefore record its last job over another connection. Only when the pops
//! are settled does the server close its port and its connections.
//!
//! A confirmation needs a majority. So if the stopping servers would leave none, every server
//! pauses its pops, and the stopping servers wait for the pops of the others too.

use std::time::{Duration, Instant};

use crate::kv::store::{HeldPop, HeldPops, PopId};
use crate::node::context::Node;
use crate::raft::types::{Index, ServerId};
use crate::server::Server;
use crate::server::waiters::Pause;

/// The time for the notice of a shutdown to reach the other servers, and for the last pops to enter
/// the log. Of two servers that are stopped together, at least one then knows about the other.
const NOTICE_TIME: Duration = Duration::from_millis(150);

/// Whether this server should pause its blocking pops, and confirm the others soon.
pub fn is_leaving(node: &Node) -> bool {
    node.links.is_stopping() || is_majority_leaving(node)
}

/// The pops that this server holds back.
///
/// Ending a connection between a write and its pop could make a library repeat the write. So such
/// pops are served for as long as the server can still confirm them. It can always delay its own
/// exit for that, but not the exit of another server.
pub(crate) fn pause(node: &Node) -> Pause {
    let plain = is_leaving(node);
    let pipelined = plain && is_majority_leaving(node) && is_any_peer_stopping(node);
    Pause { plain, pipelined }
}

fn is_any_peer_stopping(node: &Node) -> bool {
    let stopping = node.links.stopping_peers();
    node.server.read(|server| stopping.iter().any(|id| is_running(server, *id)))
}

/// Whether some server is stopping, and the rest could not commit anything without those that are.
fn is_majority_leaving(node: &Node) -> bool {
    let mut stopping = node.links.stopping_peers();
    if node.links.is_stopping() {
        stopping.push(ServerId(node.config.id));
    }
    !stopping.is_empty()
        && node.server.read(|server| {
            let stays = |id| is_running(server, id) && !stopping.contains(&id);
            stopping.iter().any(|id| is_running(server, *id))
                && !server.raft().membership().has_majority(stays)
        })
}

fn is_running(server: &Server, id: ServerId) -> bool {
    id == server.raft().id() || server.raft().is_connected(id)
}

/// The pops that a stopping server waits for: those that are in the log at some moment.
pub struct UnsettledPops {
    /// That moment is the first check after this time.
    not_before: Instant,
    /// The last index of the log at that moment.
    last_index: Option<Index>,
}

impl UnsettledPops {
    /// The pops up to the pause that is about to begin. Even if no pop is held, a server that
    /// `has_workers` gives them time to record their last jobs.
    pub fn once_paused(node: &Node, has_workers: bool) -> UnsettledPops {
        let mut not_before = Instant::now();
        if has_workers || node.redelivery.settler.is_started() {
            not_before += NOTICE_TIME;
        }
        UnsettledPops { not_before, last_index: None }
    }

    pub fn at_first_check() -> UnsettledPops {
        UnsettledPops { not_before: Instant::now(), last_index: None }
    }

    /// Whether stopping now could repeat a job, and waiting can prevent that.
    pub fn remain(&mut self, node: &Node) -> bool {
        if Instant::now() < self.not_before {
            return true;
        }
        if !node.redelivery.settler.is_started() || node.server.read(Server::lacks_leader_for_long)
        {
            return false;
        }
        let mut awaited = vec![ServerId(node.config.id)];
        if is_majority_leaving(node) {
            awaited.extend(node.links.ids());
        }
        let log_end = node.server.read(|server| {
            awaited.retain(|id| is_running(server, *id));
            server.raft().log().last_index()
        });
        // A new leader may have replaced the end of the log with fewer entries.
        let last_index = log_end.min(*self.last_index.get_or_insert(log_end));

        let Some(machine) = node.state_machine.try_lock() else { return true };
        let is_applied = machine.applied_index() >= last_index.0;
        let visible_index = last_index.0 + machine.cluster().index_offset();
        let held = machine.held_pops();
        drop(machine);
        let is_awaited = |(id, pop): (PopId, &HeldPop)| {
            pop.index <= visible_index && awaited.contains(&ServerId(id.host.server))
        };
        !is_applied || held.iter().flat_map(HeldPops::iter).any(is_awaited)
    }
}
