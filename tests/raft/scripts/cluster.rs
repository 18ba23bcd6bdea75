//! A small cluster whose network and disks the script controls. No message is delivered or lost
//! unless the script says so.
//!
//! After each command, every server does all the work that is due. It sends messages, applies
//! entries and issues writes. A disk syncs at once unless the script has slowed it down.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use raft_server::internals::dashboard::Narration;
use raft_server::raft::durability::Write;
use raft_server::raft::event::Event;
use raft_server::raft::message::Message;
use raft_server::raft::quorum::Membership;
use raft_server::raft::types::{Bytes, Entry, EntryId, ServerId, Term};
use raft_server::raft::{Apply, ConnectionId, Options, Raft, ReadId, ReadOutcome, Recovered};

use super::disk::{Disk, SNAPSHOT_BYTES, persist, work_on_snapshot};
use super::observer::Observer;
use crate::render;
use crate::support::{entry, options};

/// A one-way link between two servers.
pub type Wire = (ServerId, ServerId);

pub struct Cluster {
    nodes: BTreeMap<ServerId, Node>,
    wires: BTreeMap<Wire, VecDeque<Message>>,
    /// Copies of messages that will arrive a second time, late.
    copies: BTreeMap<Wire, Vec<Message>>,
    /// The wires on which everything is lost.
    cut: BTreeSet<Wire>,
    /// The members at the beginning.
    members: Membership,
    /// The timings and bounds of all servers.
    options: Options,
    connections: u64,
    reads: u64,
    /// While this is set, messages are left out of the transcript.
    pub events_only: bool,
    output: Vec<String>,
    pub observer: Observer,
    /// The leader seen in each term (Election Safety).
    leaders: BTreeMap<Term, ServerId>,
    /// The first entry that any server applied at each index (State Machine Safety).
    applied: BTreeMap<u64, Entry>,
}

struct Node {
    /// `None` while it is down.
    raft: Option<Raft>,
    disk: Recovered,
    slow: bool,
    writing: Option<Write>,
    /// By peer, the newest connection that it has opened to us.
    connections: BTreeMap<ServerId, ConnectionId>,
}

impl Cluster {
    pub fn new(servers: u32) -> Cluster {
        let mut cluster = Cluster {
            nodes: BTreeMap::new(),
            wires: BTreeMap::new(),
            copies: BTreeMap::new(),
            cut: BTreeSet::new(),
            members: Membership::new((1..=servers).map(ServerId)),
            options: options(),
            connections: 0,
            reads: 0,
            events_only: false,
            output: Vec::new(),
            observer: Observer::default(),
            leaders: BTreeMap::new(),
            applied: BTreeMap::new(),
        };
        for id in (1..=servers).map(ServerId) {
            let disk = Recovered::default();
            let connections = BTreeMap::new();
            let node = Node { raft: None, disk, slow: false, writing: None, connections };
            cluster.nodes.insert(id, node);
        }
        cluster.servers().into_iter().for_each(|id| cluster.start(id));
        cluster.output.clear();
        cluster
    }

    pub fn servers(&self) -> Vec<ServerId> {
        self.nodes.keys().copied().collect()
    }

    pub fn raft(&mut self, id: ServerId) -> Result<&mut Raft, String> {
        let node = self.nodes.get_mut(&id).ok_or(format!("there is no {id}"))?;
        node.raft.as_mut().ok_or(format!("{id} is down"))
    }

    /// Limits each message to one entry. Call it first, because it restarts all servers.
    pub fn one_entry_a_message(&mut self) {
        self.options.append_bytes_max = 1;
        self.servers().into_iter().for_each(|id| self.start(id));
    }

    /// Sets the initial voters. The others can be added later. Call it first.
    pub fn begin_with(&mut self, members: Vec<ServerId>) {
        self.members = Membership::new(members);
        self.servers().into_iter().for_each(|id| self.start(id));
        self.output.clear();
    }

    /// Adds a line to the transcript.
    pub fn note(&mut self, line: String) {
        self.output.push(line);
    }

    pub fn take_output(&mut self) -> Vec<String> {
        std::mem::take(&mut self.output)
    }

    /// Ends a step of the recording. One command may take several steps.
    pub fn end_step(&mut self) {
        let servers = self.nodes.iter().map(|(&id, node)| (id, node.raft.as_ref()));
        self.observer.end_step(servers, &self.cut, &self.applied);
    }

    // ---- Disks and processes. ----

    /// Sets a server's persistent state: a log, given by the terms of its entries, and a current
    /// term.
    pub fn set_past(&mut self, id: ServerId, terms: &[u64], current_term: Term) {
        let node = self.nodes.get_mut(&id).expect("checked by the caller");
        let id_at = |(before, &term): (usize, &u64)| crate::support::at(before as u64 + 1, term);
        node.disk.entries = terms.iter().enumerate().map(id_at).map(entry).collect();
        node.disk.hard_state.current_term = current_term;
        node.disk.hard_state.voted_for = None;
        self.start(id);
        self.output.clear();
    }

    /// The process comes up with what its disk holds; it and all others connect to each other.
    pub fn start(&mut self, id: ServerId) {
        let votes = self.members.contains(id);
        let membership = if votes { self.members.clone() } else { Membership::default() };
        let node = self.nodes.get_mut(&id).expect("checked by the caller");
        let recovered = node.disk.clone();
        let options = self.options.clone();
        node.raft = Some(Raft::new(id, membership, options, recovered, u64::from(id.0)));
        for peer in self.servers() {
            if peer != id && self.nodes[&peer].raft.is_some() && !self.cut.contains(&(id, peer)) {
                self.connect(id, peer);
                self.connect(peer, id);
            }
        }
    }

    /// The process dies. What was not synced is gone, and its connections close.
    pub fn crash(&mut self, id: ServerId) {
        let node = self.nodes.get_mut(&id).expect("checked by the caller");
        node.raft = None;
        node.writing = None;
        node.connections.clear();
        self.observer.crashed(id);
        for peer in self.servers() {
            self.clear_wire((peer, id));
            self.clear_wire((id, peer));
            if !self.cut.contains(&(id, peer)) {
                self.disconnect(id, peer);
            }
        }
    }

    fn connect(&mut self, from: ServerId, to: ServerId) {
        self.connections += 1;
        let connection = ConnectionId(self.connections);
        let receiver = self.nodes.get_mut(&to).expect("a server of the cluster");
        receiver.connections.insert(from, connection);
        if let Some(raft) = &mut receiver.raft {
            raft.connected(from, connection);
        }
        if let Ok(raft) = self.raft(from) {
            raft.link_renewed(to);
        }
    }

    fn disconnect(&mut self, from: ServerId, to: ServerId) {
        let receiver = self.nodes.get_mut(&to).expect("a server of the cluster");
        if let Some(connection) = receiver.connections.remove(&from)
            && let Some(raft) = &mut receiver.raft
        {
            raft.disconnected(from, connection);
        }
    }

    /// From now on this disk works only when the script says so.
    pub fn slow_disk(&mut self, id: ServerId) {
        self.nodes.get_mut(&id).expect("checked by the caller").slow = true;
    }

    /// A slow disk begins a write of at most `bytes_max` bytes of entries, but at least one entry.
    pub fn begin_write(&mut self, id: ServerId, bytes_max: usize) -> Result<(), String> {
        let write =
            self.raft(id)?.take_write(bytes_max).ok_or(format!("{id} has nothing to write"))?;
        let hard_state = write.hard_state.map_or(String::new(), |state| {
            let vote = state.voted_for.map_or("-".to_string(), |candidate| candidate.to_string());
            format!(" term={} vote={vote}", state.current_term)
        });
        self.note(format!("{id}  writes{hard_state} entries={}", render::ids(&write.entries)));
        self.nodes.get_mut(&id).expect("a running server").writing = Some(write);
        Ok(())
    }

    /// A slow disk ends the write that it has begun.
    pub fn end_write(&mut self, id: ServerId) -> Result<(), String> {
        let node = self.nodes.get_mut(&id).expect("checked by the caller");
        let write = node.writing.take().ok_or(format!("{id} has begun no write"))?;
        persist(node.raft.as_mut().expect("a crash ends the write"), &mut node.disk, write);
        Ok(())
    }

    // ---- Wires. ----

    /// Everything between servers of different groups is lost from now on.
    pub fn partition(&mut self, groups: &[Vec<ServerId>]) {
        let group_of = |id: ServerId| groups.iter().position(|group| group.contains(&id));
        for from in self.servers() {
            for to in self.servers() {
                if group_of(from) != group_of(to) {
                    self.cut.insert((from, to));
                    self.clear_wire((from, to));
                }
            }
        }
    }

    pub fn heal(&mut self) {
        self.cut.clear();
    }

    /// The wires with something on them.
    pub fn busy_wires(&self) -> Vec<Wire> {
        self.wires.iter().filter(|(_, queue)| !queue.is_empty()).map(|(&wire, _)| wire).collect()
    }

    /// Loses what is on a wire. It is an error if there is nothing.
    pub fn drop_wire(&mut self, wire: Wire) -> Result<(), String> {
        self.take_wire(wire, usize::MAX)?;
        self.clear_wire(wire);
        Ok(())
    }

    fn clear_wire(&mut self, wire: Wire) {
        self.wires.remove(&wire);
        self.observer.lost(wire);
    }

    /// Takes what is on a wire: all of it, or the first `count`.
    fn take_wire(&mut self, wire: Wire, count: usize) -> Result<Vec<Message>, String> {
        let nothing = format!("no message is in flight from {} to {}", wire.0, wire.1);
        let queue = self.wires.get_mut(&wire).filter(|queue| !queue.is_empty()).ok_or(nothing)?;
        Ok(queue.drain(..count.min(queue.len())).collect())
    }

    /// Sets aside a copy of what is on a wire.
    pub fn copy(&mut self, wire: Wire) {
        let copies = self.wires.get(&wire).into_iter().flatten().cloned().collect();
        self.copies.insert(wire, copies);
    }

    /// Puts the copies that were set aside behind what is on the wire.
    pub fn put_copies(&mut self, wire: Wire) -> Result<(), String> {
        let copies = self.copies.remove(&wire).ok_or("no message was duplicated".to_string())?;
        for message in copies {
            self.note(format!("{} -> {}  {}  (late)", wire.0, wire.1, render::message(&message)));
            self.observer.sent(wire, &message);
            self.wires.entry(wire).or_default().push_back(message);
        }
        Ok(())
    }

    pub fn deliver(&mut self, wire: Wire, count: usize) -> Result<(), String> {
        if self.observer.is_sent_in_this_step(wire, count) {
            self.end_step();
        }
        for message in self.take_wire(wire, count)? {
            self.observer.arrived(wire);
            message.check_shape().map_err(|problem| problem.to_string())?;
            self.raft(wire.1)?.step(wire.0, message);
            self.note_events(wire.1);
        }
        Ok(())
    }

    // ---- After every command. ----

    pub fn read(&mut self, id: ServerId) -> Result<(), String> {
        self.reads += 1;
        let read = self.reads;
        match self.raft(id)?.request_read(ReadId(read)) {
            Ok(()) => {
                self.observer.read_begun(id);
                self.note(format!("{id}  takes read {read}"));
            }
            Err(refused) => self.note(format!("{id}  refuses read {read}: {refused}")),
        }
        Ok(())
    }

    /// All servers do the work that is due, until none is left.
    pub fn work(&mut self) {
        while self.servers().into_iter().any(|id| self.work_of(id)) {}
        self.check();
    }

    fn work_of(&mut self, id: ServerId) -> bool {
        self.note_events(id);
        let node = self.nodes.get_mut(&id).expect("a server of the cluster");
        let slow = node.slow;
        let Some(raft) = &mut node.raft else { return false };
        let peers: Vec<ServerId> = raft.peers().filter(|&peer| raft.has_messages(peer)).collect();
        let write = if slow { None } else { raft.take_write(usize::MAX) };
        let applies = raft.take_applies(usize::MAX);
        work_on_snapshot(raft, &mut node.disk);
        let worked = write.is_some() || !applies.is_empty() || !peers.is_empty();
        if let Some(write) = write {
            persist(raft, &mut node.disk, write);
        }
        self.note_events(id);
        self.apply(id, applies);
        for to in peers {
            for mut message in self.raft(id).expect("a running server").take_messages(to) {
                if let Message::InstallSnapshot(part) = &mut message {
                    part.data = Bytes(vec![0; part.length_bytes as usize].into());
                }
                self.send((id, to), message);
            }
        }
        worked
    }

    fn apply(&mut self, id: ServerId, applies: Vec<Apply>) {
        let mut entries = Vec::new();
        let mut reads = Vec::new();
        for apply in applies {
            match apply {
                Apply::Restore(snapshot) => {
                    self.note(format!("{id}  restores snapshot={snapshot}"));
                }
                Apply::Freeze(snapshot) => {
                    let node = self.nodes.get_mut(&id).expect("a server of the cluster");
                    node.disk.begin_after(snapshot);
                    self.raft(id)
                        .expect("a running server")
                        .snapshot_saved(snapshot, SNAPSHOT_BYTES);
                }
                Apply::Entry(entry) => {
                    entries.push(render::entry(&entry));
                    let first = self.applied.entry(entry.id.index.0).or_insert(entry.clone());
                    assert_eq!(
                        *first, entry,
                        "State Machine Safety: {id} applies a different entry"
                    );
                }
                Apply::Read(ReadOutcome::Ready { read, index }) => {
                    self.observer.read_ended(id, Some(index));
                    reads.push(format!("{id}  answers read {} at index {index}", read.0));
                }
                Apply::Read(ReadOutcome::Failed { read }) => {
                    self.observer.read_ended(id, None);
                    reads.push(format!("{id}  fails read {}", read.0))
                }
            }
        }
        if !entries.is_empty() {
            self.note(format!("{id}  applies {}", entries.join(", ")));
        }
        reads.into_iter().for_each(|line| self.note(line));
    }

    fn send(&mut self, wire: Wire, message: Message) {
        let down = self.nodes[&wire.1].raft.is_none();
        let lost = down || self.cut.contains(&wire);
        if !self.events_only {
            let note = if lost { "  (lost)" } else { "" };
            self.note(format!("{} -> {}  {}{note}", wire.0, wire.1, render::message(&message)));
        }
        self.observer.sent(wire, &message);
        if lost {
            self.observer.lost(wire);
        } else {
            self.wires.entry(wire).or_default().push_back(message);
        }
    }

    fn note_events(&mut self, id: ServerId) {
        let Ok(raft) = self.raft(id) else { return };
        for event in raft.take_events() {
            let narration = Narration::at(self.raft(id).expect("a running server"), &event);
            self.observer.event(narration);
            if let Event::BecameLeader { term, .. } = event {
                let first = *self.leaders.entry(term).or_insert(id);
                assert_eq!(first, id, "Election Safety: two leaders in {term}");
            }
            self.note(format!("{id}  {event}"));
        }
    }

    /// Log Matching: where two logs hold the same id, they hold the same entries up to there.
    fn check(&self) {
        let logs: Vec<_> =
            self.nodes.values().filter_map(|it| it.raft.as_ref()).map(Raft::log).collect();
        for (number, log) in logs.iter().enumerate() {
            for other in &logs[..number] {
                let ends = log.last_index().min(other.last_index()).0;
                let first = log.base().index.max(other.base().index).next().0;
                let same = |id: &u64| -> bool {
                    let at = |log: &raft_server::raft::log::Log| -> EntryId {
                        log.id_at(crate::support::index(*id))
                    };
                    at(log) == at(other)
                };
                let agree = (first..=ends).rev().find(same).unwrap_or(0);
                assert!((first..=agree).all(|id| same(&id)), "Log Matching");
            }
        }
    }
}
