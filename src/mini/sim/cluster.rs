//! The simulated servers, their disks and the network, and the steps that move them.
//!
//! A step gives one server one input, and then takes all the work that has become due. No clock is
//! shared: a server's time passes only in its own steps. The network keeps every message forever,
//! so a lost message is one that no step receives, and a duplicate is one that two steps receive.

use raft_mini::raft::durability::Write;
use raft_mini::raft::message::Message;
use raft_mini::raft::quorum::Membership;
use raft_mini::raft::types::{Bytes, EntryId, HardState, Index, ServerId, SnapshotId, Term};
use raft_mini::raft::{Apply, ConnectionId, Options, PeerStatus, Raft, ReadId, Recovered, Status};
use raft_mini::raft::{SnapshotOptions, SnapshotTransferId, SnapshotWork};

pub use crate::engine::{Action, Step};
use crate::properties::{BOUNDED, Check, History, INTACT, MATCHING, ensure};
use crate::rules::{self, Observer};
use crate::{engine, replay, run};

/// Three entries. The limits are this low so that short runs reach them.
pub const BATCH_BYTES_MAX: usize = 160;
/// The shortest and the longest election timeout.
pub const ELECTION_TICKS: (u32, u32) = (5, 8);
const HEARTBEAT_TICKS: u32 = 2;
/// Ends the loops that take work from a core which never runs out of it.
const ROUNDS_MAX: u32 = 100;
/// The content of every snapshot. It is sent one byte at a time.
const SNAPSHOT: &[u8] = b"ab";
const POSSIBLE: &str = "only possible steps are executed";

pub type Packet = engine::Packet<Message>;

/// What survives a crash.
#[derive(Default)]
pub struct Disk {
    pub hard_state: HardState,
    pub snapshot: SnapshotId,
    /// The entry after which the log starts, and then the log.
    log: Vec<EntryId>,
}

pub struct Server {
    pub raft: Raft,
    pub disk: Disk,
    /// The write in flight.
    pub write: Option<Write>,
    /// The chunks that have been stored.
    file: Vec<u8>,
    /// A snapshot that is complete and waits for `Action::Install`.
    pub received: Option<(SnapshotTransferId, SnapshotId)>,
    /// The last entry in the state machine.
    pub applied: Index,
    pub observer: Observer,
}

/// A server's state before or after an input.
pub struct View {
    status: Status,
    /// The elapsed ticks and the timeout.
    pub timer: (u32, u32),
    /// The term at each index, from 0 on. It includes the compacted entries.
    pub log: Vec<Term>,
}

pub struct Cluster {
    pub servers: Vec<Server>,
    /// All messages that were ever sent.
    pub network: Vec<Packet>,
    pub history: History,
    /// The number of the current step.
    pub now: u32,
    proposals: u32,
}

impl Disk {
    fn position(&self, id: EntryId) -> Option<usize> {
        let position = id.index.0.checked_sub(self.log[0].index.0)? as usize;
        (self.log.get(position) == Some(&id)).then_some(position)
    }

    /// Whether recovery would find this entry.
    pub fn has(&self, id: EntryId) -> bool {
        let last = self.snapshot.last;
        id.index <= last.index || (self.position(id).is_some() && self.position(last).is_some())
    }

    pub fn has_vote(&self, current_term: Term, candidate: ServerId) -> bool {
        self.hard_state == HardState { current_term, voted_for: Some(candidate) }
    }

    fn store(&mut self, write: &Write) -> Check {
        self.hard_state = write.hard_state.unwrap_or(self.hard_state);
        if let Some(base) = write.base {
            self.log = vec![base.last];
        }
        for id in write.entries.iter().map(|entry| entry.id) {
            let first = self.log[0];
            let last = self.log[self.log.len() - 1];
            ensure!(first.index < id.index && id.index <= last.index.next(), MATCHING,
                blame "take_write begin_after", at id,
                "entry {id} is written to a disk whose log runs from {first} to {last}");
            self.log.truncate((id.index.0 - first.index.0) as usize);
            self.log.push(id);
        }
        Ok(())
    }
}

impl Server {
    fn start(id: ServerId, mut disk: Disk, history: &History, seed: u32) -> Server {
        let snapshot = disk.snapshot;
        let start = disk.position(snapshot.last);
        disk.log = start.map_or(vec![snapshot.last], |at| disk.log.split_off(at));
        if disk.hard_state.current_term < snapshot.last.term {
            disk.hard_state = HardState { current_term: snapshot.last.term, voted_for: None };
        }
        let entries = disk.log[1..].iter().map(|&id| history.entry(id).clone()).collect();
        let hard_state = disk.hard_state;
        let snapshot_bytes = SNAPSHOT.len() as u64;
        let recovered = Recovered { hard_state, snapshot, snapshot_bytes, entries };
        let members = history.members_at(snapshot.last).clone();
        let mut raft = Raft::new(id, members, options(), recovered, (seed * 8 + id.0).into());
        for peer in history.members_at(EntryId::ZERO).peers_of(id) {
            raft.connected(peer, ConnectionId(0));
        }
        let applied = snapshot.last.index;
        let observer = Observer::default();
        Server { raft, disk, write: None, file: Vec::new(), received: None, applied, observer }
    }

    /// Does the part of the snapshot worker's job that precedes `Action::Install`.
    fn store_chunks(&mut self) -> Check {
        while self.received.is_none() {
            match self.raft.take_snapshot_work() {
                Some(SnapshotWork::Store { transfer, offset_bytes, parts, .. }) => {
                    self.file.truncate(offset_bytes as usize);
                    self.file.extend(parts.iter().flat_map(|part| part.0.iter()));
                    self.raft.snapshot_stored(transfer, self.file.len() as u64);
                }
                Some(SnapshotWork::Install { transfer, snapshot }) => {
                    self.received = Some((transfer, snapshot));
                }
                None => break,
            }
            ensure!(SNAPSHOT.starts_with(&self.file), INTACT, blame "accept_chunk",
                "{} stores \"{}\" of a snapshot whose content is \"{}\"",
                self.raft.id(), self.file.escape_ascii(), SNAPSHOT.escape_ascii());
        }
        Ok(())
    }
}

impl std::ops::Deref for View {
    type Target = Status;

    fn deref(&self) -> &Status {
        &self.status
    }
}

impl View {
    pub fn has(&self, id: EntryId) -> bool {
        self.log.get(id.index.0 as usize) == Some(&id.term)
    }

    /// The id of the entry at `index`, or of the last entry if the log is shorter.
    pub fn id_at(&self, index: Index) -> EntryId {
        let index = index.min(self.last_index);
        EntryId::new(self.log[index.0 as usize], index)
    }

    pub fn last(&self) -> EntryId {
        self.id_at(self.last_index)
    }

    pub fn is_leader(&self) -> bool {
        self.leader == Some(self.id)
    }

    pub fn has_live_leader(&self) -> bool {
        self.is_leader() || self.leader_heard_ago_ticks.is_some_and(|it| it < ELECTION_TICKS.0)
    }

    /// A fast retry restarts the timer too, but with a timeout below the minimum.
    pub fn has_new_timeout(&self) -> bool {
        self.timer.0 == 0 && self.timer.1 >= ELECTION_TICKS.0
    }

    pub fn peer(&self, id: ServerId) -> Option<&PeerStatus> {
        self.peers.iter().find(|peer| peer.id == id)
    }
}

impl Cluster {
    pub fn new(size: u32) -> Cluster {
        let history = History::new(Membership::new((1..=size).map(ServerId)));
        let disk = || Disk { log: vec![EntryId::ZERO], ..Disk::default() };
        let start = |id| Server::start(ServerId(id), disk(), &history, 0);
        let servers = (1..=size).map(start).collect();
        Cluster { servers, network: Vec::new(), history, now: 0, proposals: 0 }
    }

    pub fn server(&self, id: ServerId) -> &Server {
        &self.servers[id.0 as usize - 1]
    }

    /// Executes a step and checks it. A step that is impossible in this state is skipped.
    pub fn execute(&mut self, step: Step) -> Check {
        let packet = step.find_packet(&self.network);
        if !self.is_possible(step, packet.is_some()) {
            return Ok(());
        }
        self.now = step.number;
        let slot = step.server.0 as usize - 1;
        let sent_from = self.network.len();
        run::begin_step(step, || replay::Frame::begin(self, step, packet));
        let result = self.execute_checked(slot, step, packet.map(|it| self.network[it].clone()));
        run::end_step(&self.servers[slot].raft, &self.network[sent_from..]);
        result
    }

    fn execute_checked(&mut self, slot: usize, step: Step, packet: Option<Packet>) -> Check {
        let old = self.view(slot);
        let sent_from = self.network.len();
        self.give_input(step, packet.as_ref(), &old)?;
        let new = self.view(slot);
        let input = rules::Input { step, packet: packet.as_ref(), old: &old, new: &new };
        run::check_rules(|| rules::check_input(&mut self.servers[slot], &input));
        self.history.check_state(&self.servers, &input)?;

        self.apply(slot, &new)?;
        let server = &mut self.servers[slot];
        server.store_chunks()?;
        server.write = server.write.take().or_else(|| server.raft.take_write(BATCH_BYTES_MAX));
        server.raft.take_events();
        self.send(slot)?;
        let server = &mut self.servers[slot];
        let sent = &self.network[sent_from..];
        run::check_rules(|| rules::check_output(server, &input, sent));
        Ok(())
    }

    fn is_possible(&self, step: Step, has_packet: bool) -> bool {
        let find = |id: ServerId| self.servers.get(id.0 as usize - 1);
        let Some(Server { raft, write, received, .. }) = find(step.server) else { return false };
        let is_in_term = |it: &Server| it.raft.current_term() == raft.current_term();
        match step.action {
            Action::Tick | Action::Timeout | Action::Restart => true,
            Action::Receive(..) => has_packet,
            Action::Sync => write.is_some(),
            Action::Install => received.is_some(),
            Action::Snapshot => raft.last_applied() > raft.snapshots().newest().last.index,
            Action::Propose => raft.is_leader(),
            // A server asks only the leader of its own term for a read index.
            Action::Read(requester) => raft.is_leader() && find(requester).is_some_and(is_in_term),
            Action::Remove(id) | Action::Add(id) => raft.is_leader() && find(id).is_some(),
        }
    }

    /// A leader may refuse any request, so the results are ignored. Liveness covers the rest.
    fn give_input(&mut self, step: Step, packet: Option<&Packet>, view: &View) -> Check {
        let server = &mut self.servers[step.server.0 as usize - 1];
        let raft = &mut server.raft;
        match step.action {
            Action::Tick | Action::Timeout => {
                (0..ticks(step.action, view)).for_each(|_| raft.tick())
            }
            Action::Receive(from, ..) => raft.step(from, packet.expect(POSSIBLE).message.clone()),
            Action::Sync => {
                let write = server.write.take().expect(POSSIBLE);
                server.disk.store(&write)?;
                raft.persisted(write.ticket);
            }
            Action::Restart => {
                let disk = std::mem::take(&mut server.disk);
                *server = Server::start(step.server, disk, &self.history, step.number);
            }
            Action::Propose => {
                self.proposals += 1;
                let _ = raft.propose(format!("SET x {}", self.proposals).as_bytes().into());
            }
            Action::Read(requester) => {
                self.history.reads.insert(step.number, self.history.last_committed());
                let _ = raft.request_read_for(requester, ReadId(step.number.into()));
            }
            Action::Snapshot => raft.request_snapshot(),
            Action::Install => {
                let (transfer, snapshot) = server.received.take().expect(POSSIBLE);
                let members = self.history.members_at(snapshot.last).clone();
                raft.snapshot_installed(transfer, snapshot, members, SNAPSHOT.len() as u64);
                server.disk.snapshot = server.disk.snapshot.max(snapshot);
            }
            Action::Remove(id) => drop(raft.remove_server(id)),
            Action::Add(id) => drop(raft.add_server(id)),
        }
        Ok(())
    }

    /// Runs the state machine, one entry at a time, so that a read can be seen to overtake one.
    fn apply(&mut self, slot: usize, view: &View) -> Check {
        let server = &mut self.servers[slot];
        while let Some(read) = server.raft.take_remote_read() {
            run::check_rules(|| rules::check_read(server, view, &read));
            self.history.check_read(&read, None)?;
        }
        for _ in 0..view.last_index.0 + u64::from(ROUNDS_MAX) {
            let applies = server.raft.take_applies(1);
            if applies.is_empty() {
                break;
            }
            for apply in applies {
                match apply {
                    Apply::Entry(entry) => {
                        self.history.check_apply(server, &entry)?;
                        server.applied = entry.id.index;
                    }
                    Apply::Read(read) => {
                        run::check_rules(|| rules::check_read(server, view, &read));
                        self.history.check_read(&read, Some(server.applied))?;
                    }
                    Apply::Restore(snapshot) => server.applied = snapshot.last.index,
                    Apply::Freeze(snapshot) => {
                        server.disk.snapshot = server.disk.snapshot.max(snapshot);
                        server.raft.snapshot_saved(snapshot, SNAPSHOT.len() as u64);
                    }
                }
            }
        }
        Ok(())
    }

    fn send(&mut self, slot: usize) -> Check {
        let size = self.servers.len() as u32;
        let raft = &mut self.servers[slot].raft;
        let from = raft.id();
        for to in (1..=size).map(ServerId) {
            let mut position = 0;
            while to != from && raft.has_messages(to) {
                position += 1;
                ensure!(position < ROUNDS_MAX, BOUNDED, blame "take_append_entries",
                    "{from} never stops having messages for {to}");
                for mut message in raft.take_messages(to) {
                    if let Message::InstallSnapshot(chunk) = &mut message {
                        let rest = &SNAPSHOT[chunk.offset_bytes as usize..];
                        chunk.data = Bytes(rest[..chunk.length_bytes as usize].into());
                    }
                    let kind = replay::kind(&message);
                    let serial = (self.now, position);
                    self.network.push(Packet { from, to, kind, serial, message });
                    position += 1;
                }
            }
        }
        Ok(())
    }

    fn view(&self, slot: usize) -> View {
        let raft = &self.servers[slot].raft;
        let status = raft.status();
        let base = raft.log().base().index.0 as usize;
        let mut log = self.history.committed.clone();
        log.resize(base, Term::ZERO);
        for index in base as u64..status.last_index.0 + 1 {
            log.push(raft.log().id_at(Index(index)).term);
        }
        View { status, timer: raft.election_timer_ticks(), log }
    }
}

/// How many ticks a `Tick` or a `Timeout` lasts.
pub fn ticks(action: Action, view: &View) -> u32 {
    match action {
        Action::Tick => 1,
        _ if view.is_leader() => HEARTBEAT_TICKS,
        _ => view.timer.1.saturating_sub(view.timer.0).max(1),
    }
}

fn options() -> Options {
    let never = SnapshotOptions::NEVER;
    Options {
        heartbeat_ticks: HEARTBEAT_TICKS,
        election_min_ticks: ELECTION_TICKS.0,
        election_max_ticks: ELECTION_TICKS.1,
        append_bytes_max: BATCH_BYTES_MAX,
        window_bytes_max: 3 * BATCH_BYTES_MAX,
        snapshots: SnapshotOptions { catch_up_bytes_max: 1 << 20, chunk_bytes: 1, ..never },
        ..Options::default()
    }
}
