//! What must be true in every state (Figure 3), and the history that is needed to check it.
//!
//! Each server asserts its own invariants while it runs; here are those that need all servers.

use std::collections::BTreeMap;
use std::rc::Rc;

use raft_server::raft::types::{Entry, Index, ServerId, Term};

use super::world::{ReadRequest, Server, World, id};
use crate::render;

/// Past events that a later state could contradict. They are part of the state, because two worlds
/// that differ only here can differ in what is still allowed.
#[derive(Clone, Default, Hash)]
pub struct History {
    /// The leader seen in each term.
    leaders: BTreeMap<Term, ServerId>,
    /// The committed entries from index 1, each with the term in which it was committed.
    committed: Vec<(Entry, Term)>,
}

impl History {
    /// How many entries are committed.
    pub fn committed(&self) -> usize {
        self.committed.len()
    }
}

impl World {
    /// Checks the world after an action on the server at `changed`, which applied these entries.
    /// The error names the violated property.
    pub fn check(&mut self, changed: usize, applied: &[Entry]) -> Result<(), String> {
        self.check_election_safety(changed)?;
        self.check_state_machine_safety(changed, applied)?;
        self.check_leader_completeness()?;
        self.check_log_matching(changed)?;
        self.check_durability()?;
        self.check_linearizability()
    }

    /// At most one leader can be elected in a given term (§5.2).
    fn check_election_safety(&mut self, changed: usize) -> Result<(), String> {
        let raft = &self.servers[changed].raft;
        let term = raft.current_term();
        let server = raft.id();
        if !raft.is_leader() || self.history.leaders.get(&term) == Some(&server) {
            return Ok(());
        }
        match Rc::make_mut(&mut self.history).leaders.insert(term, server) {
            None => Ok(()),
            Some(other) => Err(format!("Election Safety: {other} and {server} both led {term}")),
        }
    }

    /// If a server has applied an entry at an index, no other server will ever apply a different
    /// one there (§5.4.3). A restarted server applies from the first entry again.
    fn check_state_machine_safety(
        &mut self,
        changed: usize,
        applied: &[Entry],
    ) -> Result<(), String> {
        let raft = &self.servers[changed].raft;
        let term = raft.current_term();
        let server = raft.id();
        for entry in applied {
            let before = entry.id.index.previous().0 as usize;
            match self.history.committed.get(before) {
                Some((other, _)) if other == entry => {}
                Some((other, _)) => {
                    let entry = render::entry(entry);
                    let other = render::entry(other);
                    return Err(format!(
                        "State Machine Safety: {server} applied {entry} where {other} was applied"
                    ));
                }
                None => Rc::make_mut(&mut self.history).committed.push((entry.clone(), term)),
            }
        }
        Ok(())
    }

    /// An entry committed in a term is in the logs of the leaders of all later terms (§5.4). A
    /// deposed leader that has not learned of the later term may lack entries committed since.
    fn check_leader_completeness(&self) -> Result<(), String> {
        for Server { raft, .. } in
            self.servers.iter().map(Rc::as_ref).filter(|s| s.raft.is_leader())
        {
            let leads = raft.current_term();
            for (entry, committed_in) in &self.history.committed {
                if *committed_in <= leads
                    && raft.log().term_at(entry.id.index) != Some(entry.id.term)
                {
                    let leader = raft.id();
                    let entry = render::entry(entry);
                    return Err(format!(
                        "Leader Completeness: {leader} leads {leads} without {entry}, committed in \
                         {committed_in}"
                    ));
                }
            }
        }
        Ok(())
    }

    /// If two logs hold an entry with the same index and term, they agree up to it (§5.3).
    fn check_log_matching(&self, changed: usize) -> Result<(), String> {
        let log = self.servers[changed].raft.log();
        for other in (0..self.servers.len()).filter(|&other| other != changed) {
            let other_log = self.servers[other].raft.log();
            let shorter = log.last_index().min(other_log.last_index());
            let same_term =
                |&index: &u64| log.term_at(Index(index)) == other_log.term_at(Index(index));
            let Some(agreed) = (1..=shorter.0).rev().find(same_term) else { continue };
            let up_to = |log: &raft_server::raft::log::Log| {
                log.slice_up_to(Index(1), Index(agreed), usize::MAX)
            };
            if up_to(log) != up_to(other_log) {
                let one = id(changed as u8);
                let two = id(other as u8);
                return Err(format!(
                    "Log Matching: {one} and {two} agree on the term of entry {agreed}, but not on \
                     all up to it"
                ));
            }
        }
        Ok(())
    }

    /// What is committed survives a crash of all servers at once: a majority has it on disk. (What
    /// is in memory, or given to the disk and not synced, does not count.)
    fn check_durability(&self) -> Result<(), String> {
        for (entry, _) in &self.history.committed {
            let holders = self.servers.iter().filter(|server| server.disk.holds(entry)).count();
            if holders <= self.servers.len() / 2 {
                let entry = render::entry(entry);
                return Err(format!("Durability: {entry} is committed and on {holders} disks"));
            }
        }
        Ok(())
    }

    /// A read sees all entries that were committed when it began (§8): its read index covers them.
    fn check_linearizability(&self) -> Result<(), String> {
        for (ReadRequest { from, to, committed, .. }, index) in &self.answered {
            if index.0 < *committed as u64 {
                return Err(format!(
                    "Linearizability: {to} tells {from} to read at {index}, and {committed} were \
                     committed when it asked"
                ));
            }
        }
        Ok(())
    }
}
