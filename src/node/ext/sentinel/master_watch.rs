//! Which server this one names to Sentinel and Cluster clients, and the queries that wait for it.
//!
//! A client that loses its server asks at once, while the election is still running. If it got the
//! old leader or no answer, it would back off, node-redis for a whole second. So its query waits
//! for the result of the election. The wait has an end, because the missing leader may mean that
//! this server is cut off. From then on queries are answered at once, and clients ask another.

use crate::config::limits::TICK_MS;
use crate::protocol::TopologyQuery;
use crate::protocol::topology::{Endpoint, MasterChange};
use crate::raft::types::ServerId;
use crate::server::gateway::ClientId;

/// While the old master still runs, a new one is announced this much later. The old master needs
/// the time to note who its clients were before the announcement (`write_pause`).
pub const ANNOUNCEMENT_DELAY_TICKS: u64 = 100 / TICK_MS;

/// A leader, and its client address.
pub type Master = (ServerId, Endpoint);

/// The master, as last announced to subscribers.
#[derive(Debug, Default)]
pub struct MasterWatch {
    /// The last live leader.
    master: Option<Master>,
    /// It was live at the last tick.
    is_live: bool,
    /// The wait for a leader has ended without one.
    is_down: bool,
    /// For how long the announcement of a new master has been delayed.
    delayed_ticks: u64,
    /// At most one query per connection.
    pub waiting: Vec<(ClientId, TopologyQuery)>,
}

impl MasterWatch {
    /// The last live leader.
    pub fn master(&self) -> Option<&Master> {
        self.master.as_ref()
    }

    /// Whether this tick must not announce `leader` yet.
    pub fn delays(&mut self, leader: Option<&Master>, is_master_running: bool) -> bool {
        let is_switch = leader.zip(self.master()).is_some_and(|(new, old)| new.1 != old.1);
        if is_switch && is_master_running && !self.is_down {
            self.delayed_ticks += 1;
        } else {
            self.delayed_ticks = 0;
        }
        (1..=ANNOUNCEMENT_DELAY_TICKS).contains(&self.delayed_ticks)
    }

    /// Takes the live leader of this tick. Without one, the master is down unless the server
    /// still `expects_leader`.
    pub fn tick(&mut self, leader: Option<Master>, expects_leader: bool) -> Option<MasterChange> {
        let old = self.master.as_ref().map(|(_, endpoint)| endpoint.clone());
        let was_down = self.is_down;
        self.is_live = leader.is_some();
        let Some((id, new)) = leader else {
            self.is_down |= !expects_leader;
            return old.filter(|_| self.is_down && !was_down).map(MasterChange::Down);
        };
        self.master = Some((id, new.clone()));
        self.is_down = false;
        match old? {
            old if old != new => Some(MasterChange::Switched { old, new }),
            _ => was_down.then_some(MasterChange::Up(new)),
        }
    }

    /// Whether a query can be answered while this is the live leader. A new one is named only once
    /// it has been announced, so that no client gets the event for a change that it has followed.
    pub fn is_settled(&self, leader: Option<&Master>) -> bool {
        if leader.is_some() { leader == self.master() && !self.is_down } else { self.is_down }
    }

    /// Whether there was a live leader at the last tick.
    pub fn has_live_master(&self) -> bool {
        self.is_live
    }

    /// The queries that can be answered after the last tick.
    pub fn take_settled(&mut self) -> Vec<(ClientId, TopologyQuery)> {
        let is_settled = self.is_live || self.is_down;
        if is_settled { std::mem::take(&mut self.waiting) } else { Vec::new() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn endpoint(port: u16) -> Endpoint {
        Endpoint { host: "a".to_owned(), port }
    }

    fn leader(port: u16) -> Option<Master> {
        Some((ServerId(port.into()), endpoint(port)))
    }

    fn watching_server_1() -> MasterWatch {
        let mut watch = MasterWatch::default();
        assert_eq!(watch.tick(leader(1), true), None);
        assert!(watch.is_settled(leader(1).as_ref()));
        watch
    }

    #[test]
    fn a_query_waits_until_the_next_leader_has_been_announced() {
        let mut watch = watching_server_1();
        assert!(!watch.is_settled(None));
        watch.waiting.push((ClientId(7), TopologyQuery::Role));
        assert_eq!((watch.tick(None, true), watch.take_settled()), (None, vec![]));
        assert!(!watch.is_settled(leader(2).as_ref()));
        let switch = MasterChange::Switched { old: endpoint(1), new: endpoint(2) };
        assert_eq!(watch.tick(leader(2), true), Some(switch));
        assert_eq!(watch.take_settled(), [(ClientId(7), TopologyQuery::Role)]);
    }

    #[test]
    fn without_a_leader_the_wait_ends_and_the_master_is_reported_down_once() {
        let mut watch = watching_server_1();
        watch.waiting.push((ClientId(7), TopologyQuery::Role));
        let changes = [true, false, false].map(|expects_leader| watch.tick(None, expects_leader));
        assert_eq!(changes, [None, Some(MasterChange::Down(endpoint(1))), None]);
        assert!(watch.is_settled(None) && watch.take_settled().len() == 1);
        assert_eq!(watch.tick(leader(1), true), Some(MasterChange::Up(endpoint(1))));
        assert_eq!(watch.tick(leader(1), true), None);
    }

    #[test]
    fn a_switch_is_delayed_only_while_the_old_master_runs() {
        let mut watch = watching_server_1();
        assert!(!watch.delays(leader(1).as_ref(), true));
        assert!(!watch.delays(leader(2).as_ref(), false));
        let delayed = (0..100).take_while(|_| watch.delays(leader(2).as_ref(), true)).count();
        assert_eq!(delayed as u64, ANNOUNCEMENT_DELAY_TICKS);
    }

    #[test]
    fn a_replacement_at_the_same_address_is_no_switch() {
        let mut watch = watching_server_1();
        assert_eq!(watch.tick(Some((ServerId(1001), endpoint(1))), true), None);
    }
}
