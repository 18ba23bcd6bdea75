//! Records a script's run for the dashboard's player, with the messages that the transcript hides.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use raft_server::internals::dashboard::{
    Condition, LinkView, MessageId, MessageSummary, Narration, Recorder, ServerState,
};
use raft_server::raft::Raft;
use raft_server::raft::message::Message;
use raft_server::raft::types::{Entry, Index, ServerId};

use super::cluster::Wire;
use super::stores::Stores;

#[derive(Default)]
pub struct Observer {
    pub recorder: Recorder,
    pub stores: Stores,
    /// While this is set, no step, event or new message is recorded.
    pub is_paused: bool,
    /// The messages on each wire, with the steps that sent them. `None` if one is not recorded.
    wires: BTreeMap<Wire, VecDeque<Option<(MessageId, usize)>>>,
    /// The server of each read that has no outcome yet.
    reads: Vec<ServerId>,
}

impl Observer {
    /// `servers` has no state for those that are down.
    pub fn end_step<'a>(
        &mut self,
        servers: impl Iterator<Item = (ServerId, Option<&'a Raft>)>,
        cut: &BTreeSet<Wire>,
        applied: &BTreeMap<u64, Entry>,
    ) {
        if self.is_paused {
            return;
        }
        for (id, raft) in servers {
            let Some(raft) = raft else {
                self.recorder.crashed(id.0, Vec::new());
                continue;
            };
            let notes = Vec::from_iter(self.reads.contains(&id).then(|| "read waits".to_owned()));
            let state = (ServerState::of(raft), raft.log());
            self.recorder.server(state, Condition::Up, notes, &describe);
            self.stores.observe(self.recorder.position(), raft, applied);
        }
        self.recorder.links(cut.iter().map(|(from, to)| LinkView::cut(from.0, to.0)).collect());
        self.recorder.end_step(0);
    }

    pub fn event(&mut self, event: Narration) {
        if !self.is_paused {
            self.recorder.event(event);
        }
    }

    pub fn sent(&mut self, wire: Wire, message: &Message) {
        let sent = (!self.is_paused).then(|| {
            let id = self.recorder.send(wire.0.0, wire.1.0, MessageSummary::of(message));
            (id, self.recorder.position())
        });
        self.wires.entry(wire).or_default().push_back(sent);
    }

    /// Whether one of the first `count` messages on a wire would arrive without having been seen.
    pub fn is_sent_in_this_step(&self, wire: Wire, count: usize) -> bool {
        let messages = self.wires.get(&wire).into_iter().flatten().take(count);
        messages.flatten().any(|&(_, step)| step == self.recorder.position())
    }

    /// The first message on a wire arrives.
    pub fn arrived(&mut self, wire: Wire) {
        let first = self.wires.get_mut(&wire).and_then(VecDeque::pop_front);
        if let Some((id, _)) = first.expect("a message that was sent") {
            self.recorder.arrive(id);
        }
    }

    /// All messages on a wire are lost.
    pub fn lost(&mut self, wire: Wire) {
        for (id, _) in self.wires.remove(&wire).into_iter().flatten().flatten() {
            self.recorder.lose(id);
        }
    }

    pub fn fault(&mut self, id: Option<ServerId>, text: String) {
        self.recorder.event(Narration::new(id.map(|id| id.0), "fault", text));
    }

    pub fn crashed(&mut self, id: ServerId) {
        self.reads.retain(|&server| server != id);
        self.fault(Some(id), format!("{id} crashes."));
    }

    pub fn partitioned(&mut self, groups: &[Vec<ServerId>]) {
        let names = |group: &Vec<ServerId>| Vec::from_iter(group.iter().map(ServerId::to_string));
        let groups = Vec::from_iter(groups.iter().map(|group| names(group).join(" ")));
        self.fault(None, format!("The network splits: {}.", groups.join(" | ")));
    }

    pub fn appended(&mut self, id: ServerId, command: &str, index: Index) {
        let text = format!("{id} appends a client's command {command} at index {index}.");
        self.cite(Narration::new(Some(id.0), "client", text), Some("L2"), "§5.3");
    }

    pub fn read_begun(&mut self, id: ServerId) {
        self.reads.push(id);
        let text = format!("{id} receives a read, and asks a majority whether it still leads.");
        self.cite(Narration::new(Some(id.0), "read", text), None, "§8");
    }

    /// `index` is the read's index if it is answered.
    pub fn read_ended(&mut self, id: ServerId, index: Option<Index>) {
        if let Some(position) = self.reads.iter().position(|&server| server == id) {
            self.reads.remove(position);
        }
        let text = match index {
            Some(index) => format!("{id} answers the read, with its state as of index {index}."),
            None => format!("{id} fails the read, because it is not the leader."),
        };
        self.cite(Narration::new(Some(id.0), "read", text), None, "§8");
    }

    fn cite(&mut self, mut event: Narration, tag: Option<&'static str>, section: &'static str) {
        event.tag = tag;
        event.section = Some(section);
        self.recorder.event(event);
    }
}

/// The entries that `log` puts on a disk hold their own ids, which would tell a student nothing.
fn describe(command: &[u8]) -> String {
    if command.contains(&b'@') { String::new() } else { String::from_utf8_lossy(command).into() }
}
