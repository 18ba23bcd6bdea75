//! Finds the first step of a failing run that breaks a rule of Figure 2, 3 or 13.
//!
//! The damage that fails a stage often comes long after that step, and on another server.

use std::collections::{BTreeMap, BTreeSet};

use super::cluster::Server;
use super::protocol::Role;
use super::state::State;
use crate::raft::types::ServerId;

#[derive(Default)]
pub struct Rules {
    /// The longest prefix that any server has committed.
    pub committed: Vec<u64>,
    /// The latest state of each term's leader.
    leaders: BTreeMap<u64, State>,
    /// The last entry with which a candidate has campaigned in a term.
    candidates: BTreeMap<(u64, ServerId), (u64, usize)>,
    /// By the position of each packet in the network.
    senders: Vec<Sender>,
}

/// A server at the moment when it sent a packet.
struct Sender {
    id: ServerId,
    state: State,
    durable: State,
}

type Servers = BTreeMap<ServerId, Server>;

impl Rules {
    /// The server `id` has sent packets, so that the network now has `packet_count`.
    pub fn note_packets(&mut self, id: ServerId, server: &Server, packet_count: usize) {
        let sender = || Sender { id, state: server.state.clone(), durable: server.durable.clone() };
        self.senders.resize_with(packet_count, sender);
    }

    /// What the server `id` has done wrong since its state was `old`.
    pub fn check(&mut self, id: ServerId, old: &State, servers: &Servers) -> Option<String> {
        let server @ Server { role, state: new, .. } = &servers[&id];
        if new.new_vote(old) == Some(id) {
            self.candidates.insert((new.term, id), new.last_entry());
        }
        let mistake = match role {
            _ if server.has_just_started => check_restart(old, new),
            Role::Leader => self.check_leader(id, old, servers),
            _ => self.check_vote(old, new).or_else(|| self.check_follower(old, new)),
        };
        if *role == Role::Leader {
            self.leaders.insert(new.term, new.clone());
        }
        if new.commit_index > self.committed.len() {
            self.committed = new.log[..new.commit_index].to_vec();
        }
        let mistake = self.check_snapshot(old, server).or(mistake);
        mistake.map(|it| format!("{id} {it}"))
    }

    fn check_snapshot(&self, old: &State, server: &Server) -> Option<String> {
        let index = server.state.snapshot_index;
        let commit = old.commit_index;
        if index == old.snapshot_index || server.has_just_started {
            return None;
        }
        if server.state.commit_index < commit {
            return Some(format!(
                "goes back from entry {commit} to a snapshot of entry {index} (§7)"
            ));
        }
        // A program need not report its commit index.
        (1..index)
            .contains(&self.committed.len())
            .then(|| format!("compacts entry {index}, which is not committed (§7)"))
    }

    fn check_vote(&self, old: &State, new: &State) -> Option<String> {
        let term = new.term;
        if term < old.term {
            return Some(format!("goes back from term {} to term {term} (§5.1)", old.term));
        } else if self.leaders.get(&term).is_some_and(|it| it.voted_for == new.voted_for) {
            // Some designs record their leader as their vote, which elects nobody.
            return None;
        } else if let Some(first) = new.lost_vote(old) {
            return Some(format!("withdraws its vote for {first} in term {term} (§5.2)"));
        }
        let candidate = new.new_vote(old)?;
        (*self.candidates.get(&(term, candidate))? < old.last_entry().min(new.last_entry()))
            .then(|| format!("votes for {candidate}, whose log is less up-to-date (§5.4.1)"))
    }

    fn check_follower(&self, old: &State, new: &State) -> Option<String> {
        let leader = self.leaders.get(&new.term).map_or(&self.committed, |it| &it.log);
        let kept = new.shared(&old.log);
        let matching = new.shared(leader);
        let committed = new.shared(&self.committed);
        Some(if kept < old.shared(leader) {
            let rule = if new.snapshot_index == old.snapshot_index { "§5.3" } else { "Figure 13" };
            format!("drops entry {}, which does not conflict with its leader ({rule})", kept + 1)
        } else if kept.max(matching).max(committed) < new.log.len() {
            let index = matching + 1;
            let term = new.term;
            format!("appends, but its entry {index} does not match a leader of term {term} (§5.3)")
        } else if new.commit_index > committed {
            format!("commits its entry {}, which no leader has committed (§5.3)", committed + 1)
        } else {
            return None;
        })
    }

    fn check_leader(&self, id: ServerId, old: &State, servers: &Servers) -> Option<String> {
        let new @ &State { term, commit_index: index, .. } = &servers[&id].state;
        let size = servers.len();
        let commits = index > new.shared(&self.committed);
        let disks = || servers.values().map(|it| &it.durable);
        // A server in a later term no longer shows its vote.
        let may_have_voted =
            |it: &&State| it.term > term || it.term == term && it.voted_for == Some(id);
        let votes = disks().filter(may_have_voted).count();
        let copies = disks().filter(|it| it.shared(&new.log) >= index).count();
        let is_newest = self.leaders.keys().all(|&it| it < term);
        Some(if new.voted_for.is_some() && votes <= size / 2 && size > 1 {
            format!("leads term {term} with the durable votes of {votes} of {size} servers (§5.2)")
        } else if is_newest && !new.log.starts_with(&self.committed) {
            "is elected without all committed entries (Leader Completeness)".into()
        } else if !new.log.starts_with(&old.log) {
            "drops entries while it leads (Leader Append-Only)".into()
        } else if commits && copies <= size / 2 {
            format!("commits entry {index}, which is durable on {copies} of {size} servers (§5.3)")
                + &self.early_acknowledgements(&servers[&id], servers)
        } else if commits && copies < size && new.log[index - 1] != term {
            format!("commits entry {index} of an earlier term by counting its replicas (§5.4.2)")
        } else {
            return None;
        })
    }

    /// Names the followers that have replied to the leader while its last committed entry was only
    /// in their memory. The message itself is opaque, so this does not prove what it acknowledges.
    fn early_acknowledgements(&self, leader: &Server, servers: &Servers) -> String {
        let has_entry = |it: &State| it.shared(&leader.state.log) >= leader.state.commit_index;
        let is_early = |sender: &&Sender| {
            sender.state.term == leader.term
                && has_entry(&sender.state)
                && !has_entry(&sender.durable)
        };
        let senders = leader.received.iter().map(|&at| &self.senders[at]).filter(is_early);
        let ids = senders.map(|it| it.id).filter(|id| !has_entry(&servers[id].durable));
        let names = Vec::from_iter(BTreeSet::from_iter(ids).iter().map(ServerId::to_string));
        match names.is_empty() {
            true => String::new(),
            false => format!(
                ". {} replied before writing it to disk, so the mistake may be an early \
                 acknowledgement there",
                names.join(" and ")
            ),
        }
    }
}

fn check_restart(durable: &State, new: &State) -> Option<String> {
    let lost = match new.lost_vote(durable) {
        _ if new.term < durable.term => format!("its term {}", durable.term),
        Some(candidate) => format!("its vote for {candidate}"),
        _ if new.log.starts_with(&durable.log) => return None,
        _ => format!("its entry {}", new.shared(&durable.log) + 1),
    };
    Some(format!("restarts without {lost}, which is persistent state (Figure 2)"))
}
