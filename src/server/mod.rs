//! PURE. One server without its threads: the core, its gateway, and how the two are joined.
//!
//! The threads of `node` hold one `Server` behind the one mutex; the simulator holds a handful of
//! them in plain variables. Both call the same inputs and take the same outputs, so the code that
//! the simulator tests is the code that serves traffic.
//!
//! # One SET
//!
//! A client sends `SET color blue` to the leader.
//!
//! 1. **The server reads it.** The thread `client-read` reads the bytes (`node/crowd.rs`), and
//!    `protocol` parses them into a `kv::command::Write`. `node/client.rs` encodes that as a
//!    `raft::types::Command`, bytes that the core never reads, and keeps a place for the reply.
//!    Then it calls `submit`, once for all clients that have sent something.
//! 2. **The gateway gives it a request id** (`gateway/writes.rs`), by which the outcome will find
//!    the client.
//! 3. **The leader appends it.** `relay` proposes the command to the core, which appends it to the
//!    log [L2] (`raft/replication.rs`).
//! 4. **The entry goes to several disks at once.** As `client-read` leaves the mutex
//!    (`node/monitor.rs`), it wakes the log writer, which writes the entry to the leader's own disk
//!    (`node/log_writer.rs`, `storage/journal.rs`). It also sends the followers their messages from
//!    `take_messages`: an AppendEntries with the entry [L3], in a frame (`transport/frame.rs`). A
//!    follower without which there is a majority may get the entry a moment later
//!    (`raft/thrift.rs`).
//! 5. **Each follower stores the entry.** One of its threads reads the frame
//!    (`node/peer_receiver.rs`) and calls `step`, which checks the entry and appends it to the
//!    follower's log [AE2]–[AE4] (`raft/append_entries.rs`). The follower's log writer syncs it and
//!    calls `persisted`. Only then does the acknowledgement leave (`raft/replies.rs`).
//! 6. **The entry is committed** once a majority has it on disk. The leader checks that after each
//!    acknowledgement and after its own sync, in `advance_commit_index` [L4] (`raft/commit.rs`).
//! 7. **The leader applies it** [ALL1]. `take_tasks` hands the entry to the thread that has the
//!    state machine (`node/applier.rs`), which executes the command (`server/apply.rs`, `kv`).
//!    If little is due, that is the thread that has learnt of the commit; under load, `applier`.
//! 8. **The client gets its answer.** `finished` tells the gateway the outcome, `take_answers`
//!    tells which client it is for, and `node/connections.rs` puts the reply into the place kept in
//!    step 1. `node/output.rs` prints it in the client's dialect (`protocol/line.rs`) and sends it:
//!    `+OK`.
//! 9. **The followers learn of the commit** from a later message [AE5] and apply the entry, too. No
//!    client waits for that.
//!
//! If the client's server is a follower, only steps 3 and 8 differ. In step 3, `take_messages`
//! carries the command to the leader, whose `step` proposes it, at once or with the next round of
//! the leader's own clients (`node/forwards.rs`). Step 8 comes after step 9: the follower applies
//! the entry, finds that the request id is its own, and answers its client.
//!
//! # One GET
//!
//! 1. The server reads it like a SET. Then the gateway must ask: "up to which index must I have
//!    applied?" All reads that wait share one such question (`gateway/reads.rs`). (A read behind a
//!    write of its own connection that has not left yet asks nothing: it is executed right after.)
//! 2. `relay` puts the question to the core (`raft/read_index.rs`). The core notes the commit index
//!    (or that of a new leader's no-op, if this is not committed), and answers with it once a
//!    majority has shown that this server still leads: the next AppendEntries asks for an echo,
//!    which needs no disk.
//! 3. When all entries up to that index have been handed to the state machine, the core says so
//!    (`Apply::Read`). `take_tasks` tells the gateway and hands out the query, which is executed
//!    and answered as in steps 7 and 8 of the SET.
//!
//! If the client's server is a follower, `take_messages` carries the question to the leader, and
//! the index comes back. The follower executes the query itself, once it has applied that index.
//!
//! # One key that expires
//!
//! The leader stamps each entry with the log time ([`clock`]), which `tick` moves on.
//! `SET k v EX 10` is an entry like any other; the state machine notes the deadline, 10 s after the
//! stamp, and `finished` tells the server the next deadline. When that is due and no client writes,
//! `tell_the_time` appends an entry that carries only its stamp. Each state machine that applies
//! this entry finds that the key has expired.

mod apply;
pub mod clock;
pub mod divergence;
mod space;

pub use self::apply::{
    AnswerBounds, Executed, Finished, Shelf, SnapshotShelf, StoreFacts, Task, execute, execute_some,
};

use std::collections::{BTreeMap, BTreeSet};

use self::clock::LogClock;
use self::divergence::{Difference, Divergence, StateHash};

use crate::gateway::message::GatewayMessage;
use crate::gateway::{self, Answered, ClientId, Gateway, Request, Slot};
use crate::kv::encoding;
use crate::lab::{Rule, removed};
use crate::limits::{CLOCK_ENTRY_MS_MAX, CLOCK_ENTRY_MS_MIN};
use crate::raft::durability::{Write, WriteTicket};
use crate::raft::event::Event;
use crate::raft::message::Message;
use crate::raft::quorum::Membership;
use crate::raft::types::{Command, Index, ServerId, SnapshotId, Stamp};
use crate::raft::{
    self, Apply, ConnectionId, DoneRead, Raft, ReadId, Recovered, Refused, SnapshotTransferId,
    SnapshotWork,
};

/// One server: its inputs tell what has happened, its outputs what is to be done.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Server {
    raft: Raft,
    gateway: Gateway,
    clock: LogClock,
    /// Servers that have connected and sent no message yet.
    newcomers: BTreeSet<ServerId>,
    /// Each follower's match index when it last told how much room it has.
    told_room_at: BTreeMap<ServerId, Option<Index>>,
    /// A server is back that may know only an old entry's stamp: see `clock`.
    owes_the_time: bool,
    divergence: Divergence,
    /// What the applier last told about our store.
    store: StoreFacts,
    /// Ticks until a leader without room may try again to hand over.
    hand_over_pause: u32,
}

/// All that one server tells another in one go: `take_messages` returns it, and `step` takes it
/// there.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Messages {
    /// The core's messages. They go first.
    pub raft: Vec<Message>,
    /// The gateway's.
    pub gateway: Vec<GatewayMessage>,
}

impl Messages {
    /// Whether there is nothing to send.
    pub fn is_empty(&self) -> bool {
        self.raft.is_empty() && self.gateway.is_empty()
    }
}

/// Which outputs have something to take now. Each stays set until all is taken.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Work {
    /// `take_write`.
    pub write: bool,
    /// `take_messages` to these peers.
    pub send: Vec<ServerId>,
    /// `take_tasks`.
    pub apply: bool,
    /// `take_answers`.
    pub answers: bool,
    /// `take_snapshot_work`.
    pub snapshot: bool,
}

impl Server {
    /// A server at its `incarnation`-th start (from 1, never used before: it makes request ids
    /// unique). `seed` decides the core's dice. Ticks and bounds are in the options.
    pub fn new(
        id: ServerId,
        membership: Membership,
        raft_options: raft::Options,
        gateway_options: gateway::Options,
        recovered: Recovered,
        incarnation: u64,
        seed: u64,
    ) -> Server {
        let raft = Raft::new(id, membership, raft_options, recovered, seed);
        let clock = LogClock::new(raft.last_stamp());
        let gateway = Gateway::new(id, incarnation, gateway_options);
        let divergence = Divergence::default();
        Server {
            raft,
            gateway,
            clock,
            newcomers: BTreeSet::new(),
            told_room_at: BTreeMap::new(),
            owes_the_time: false,
            divergence,
            store: StoreFacts::default(),
            hand_over_pause: 0,
        }
    }

    /// Lets the log time of a cluster whose log is empty begin at the time of day, in milliseconds
    /// since the Unix epoch. Log time that has begun is not changed.
    pub fn begin_log_time(&mut self, unix_ms: u64) {
        if self.raft.log().last_index() == Index::ZERO {
            self.clock = LogClock::new(Stamp(unix_ms));
        }
    }

    // ---- Inputs. ----

    /// Tells the server what its monotonic clock says, in milliseconds from any beginning. To be
    /// called before each input that may append an entry, and not only with ticks: after a pause of
    /// the process, the first input may be a `SET … PX 500` that waited in a socket. Stamped with
    /// the time before the pause, the key would expire at the first tick.
    pub fn set_time(&mut self, now_ms: u64) {
        self.advance_clock(now_ms);
    }

    /// One tick passes: the unit of all timeouts in the options. `now_ms` is as for `set_time`.
    pub fn tick(&mut self, now_ms: u64) {
        self.advance_clock(now_ms);
        let last_stamp = self.raft.last_stamp();
        self.raft.tick();
        if self.raft.last_stamp() < last_stamp {
            self.clock.forget(self.raft.last_stamp()); // it has run out of room
        }
        self.gateway.tick();
        self.relay();
        self.tell_the_time();
        self.hand_over_when_full();
    }

    /// Takes what another server sends. Requires that each message's `check_shape` has succeeded.
    pub fn step(&mut self, from: ServerId, incoming: Messages) {
        // Connecting is not being back: a server that is refused connects again and again.
        let is_back = self.newcomers.remove(&from) || self.raft.is_silent(from);
        for message in incoming.raft {
            self.raft.step(from, message);
        }
        self.owes_the_time |= is_back && self.raft.is_leader() && !self.raft.is_silent(from);
        // The gateway must know a new leader before it reads other gateways' messages.
        self.relay();
        for message in incoming.gateway {
            self.step_gateway(from, message);
        }
        self.relay();
    }

    /// `peer` has opened a connection to us. An older one may be told later: the highest number is
    /// the newest.
    pub fn connected(&mut self, peer: ServerId, connection: ConnectionId) {
        self.raft.connected(peer, connection);
        self.newcomers.insert(peer);
        if !removed(Rule::NewLinkStartsAgain) {
            self.gateway.link_renewed(peer); // its answers may have been lost with the old one
        }
        self.relay();
    }

    /// A connection from `peer` has ended.
    pub fn disconnected(&mut self, peer: ServerId, connection: ConnectionId) {
        self.raft.disconnected(peer, connection);
        self.relay();
    }

    /// See [`crate::raft::Raft::part_arrived`].
    pub fn part_arrived(&mut self, peer: ServerId) {
        self.raft.part_arrived(peer);
        self.relay();
    }

    /// Our connection to `peer` is new.
    pub fn link_renewed(&mut self, peer: ServerId) {
        self.raft.link_renewed(peer);
        self.gateway.link_renewed(peer);
        self.relay();
    }

    /// Requests that have arrived together, of any number of clients; the slots of each client
    /// rise. Each is answered exactly once by `take_answers`, at the latest after the gateway's
    /// deadline, unless its client hangs up first.
    pub fn submit(&mut self, arrived: impl IntoIterator<Item = (ClientId, Slot, Request)>) {
        for (client, slot, request) in arrived {
            self.gateway.submit(client, slot, request);
        }
        self.relay();
    }

    /// A client has hung up. Its writes that have been started go on; nobody is told how they end.
    pub fn hang_up(&mut self, client: ClientId) {
        self.gateway.hang_up(client);
    }

    /// Every later request is refused: the server is stopping.
    pub fn stop(&mut self) {
        self.gateway.stop();
    }

    /// The write with this ticket (see `take_write`) is synced: only now does it count as durable.
    pub fn persisted(&mut self, ticket: WriteTicket) {
        self.raft.persisted(ticket);
        self.relay();
    }

    /// The state machine has done these tasks of `take_tasks`, in order. `store` describes the
    /// store after them; `hash` is the hash of the state, where servers compare it.
    pub fn finished(
        &mut self,
        finished: Vec<Finished>,
        store: StoreFacts,
        hash: Option<StateHash>,
    ) {
        self.store = store;
        self.gateway.set_store_bytes(store.memory_bytes());
        if let Some(state) = hash {
            self.divergence.ours(self.raft.id(), state, self.raft.membership());
        }
        for done in finished {
            match done {
                Finished::Restored { sessions } => {
                    self.gateway.restored(|request| sessions.contains(request));
                }
                Finished::Applied { request, outcome } => self.gateway.applied(request, outcome),
                Finished::Answered { client, slot, outcome } => {
                    self.gateway.answered(client, slot, outcome);
                }
            }
        }
        self.relay();
    }

    /// See [`Raft::request_snapshot`].
    pub fn request_snapshot(&mut self) {
        self.raft.request_snapshot();
    }

    /// See [`Raft::retry_snapshot`].
    pub fn retry_snapshot(&mut self) {
        self.raft.retry_snapshot();
    }

    /// See [`Raft::snapshot_saved`].
    pub fn snapshot_saved(&mut self, snapshot: SnapshotId, bytes: u64) {
        self.raft.snapshot_saved(snapshot, bytes);
    }

    /// See [`Raft::snapshot_failed`].
    pub fn snapshot_failed(&mut self, snapshot: SnapshotId) {
        self.raft.snapshot_failed(snapshot);
    }

    /// See [`Raft::snapshot_stored`].
    pub fn snapshot_stored(&mut self, transfer: SnapshotTransferId, stored_bytes: u64) {
        self.raft.snapshot_stored(transfer, stored_bytes);
    }

    /// See [`Raft::snapshot_refused`].
    pub fn snapshot_refused(&mut self, transfer: SnapshotTransferId) {
        self.raft.snapshot_refused(transfer);
    }

    /// See [`Raft::snapshot_installed`].
    pub fn snapshot_installed(
        &mut self,
        transfer: SnapshotTransferId,
        snapshot: SnapshotId,
        membership: Membership,
        bytes: u64,
    ) -> bool {
        let is_news = self.raft.snapshot_installed(transfer, snapshot, membership, bytes);
        self.relay();
        is_news
    }

    /// See [`Raft::transfer_leadership`].
    pub fn transfer_leadership(&mut self, to: Option<ServerId>) -> Result<ServerId, Refused> {
        self.raft.transfer_leadership(to)
    }

    /// See [`Raft::add_server`].
    pub fn add_server(&mut self, server: ServerId) -> Result<(), Refused> {
        self.raft.add_server(server)
    }

    /// See [`Raft::remove_server`].
    pub fn remove_server(&mut self, server: ServerId) -> Result<(), Refused> {
        let done = self.raft.remove_server(server);
        self.relay();
        done
    }

    /// See [`Raft::resign`].
    pub fn resign(&mut self) -> Result<(), Refused> {
        let done = self.raft.resign();
        self.relay();
        done
    }

    // ---- Outputs. ----

    /// Which takes would return something.
    pub fn work(&self) -> Work {
        Work {
            write: self.raft.has_write(),
            send: self.raft.peers().filter(|&peer| self.has_messages(peer)).collect(),
            apply: self.has_tasks(),
            answers: self.gateway.has_answers(),
            snapshot: self.raft.has_snapshot_work(),
        }
    }

    /// For the log writer: what is not on disk yet, up to `bytes_max` of entries, but at least one.
    /// `None` if all is on disk, or while a write is in flight.
    pub fn take_write(&mut self, bytes_max: usize) -> Option<Write> {
        self.raft.take_write(bytes_max)
    }

    /// Whether there is something to tell this peer.
    pub fn has_messages(&self, to: ServerId) -> bool {
        self.raft.has_messages(to) || self.has_gateway_messages(to)
    }

    fn has_gateway_messages(&self, to: ServerId) -> bool {
        self.gateway.has_messages(to) || self.owes_hash(to)
    }

    /// Whether this peer is to be told the hash of our state. It may no longer be our peer.
    fn owes_hash(&self, to: ServerId) -> bool {
        self.divergence.has_for(to) && self.raft.knows(to)
    }

    /// For the sender to this peer: the messages that are due now, bounded by the options. There
    /// may be more: call it until the result is empty.
    pub fn take_messages(&mut self, to: ServerId) -> Messages {
        let mut gateway = self.gateway.take_messages(to);
        for message in &gateway {
            if let GatewayMessage::ReadAnswer { read_index, .. } = message {
                self.raft.await_commit(to, *read_index);
            }
        }
        if self.owes_hash(to)
            && let Some(StateHash { index, hash }) = self.divergence.take_for(to)
        {
            gateway.push(GatewayMessage::StateHash { index, hash });
        }
        Messages { raft: self.raft.take_messages(to), gateway }
    }

    /// Whether `take_tasks` would return something.
    pub fn has_tasks(&self) -> bool {
        self.raft.has_applies() || self.gateway.has_queries(self.raft.last_applied())
    }

    /// For the applier: committed entries, up to `bytes_max` of them but at least one, and the
    /// reads that may be executed after them. To be done in this order.
    pub fn take_tasks(&mut self, bytes_max: usize) -> Vec<Task> {
        let applies = self.raft.take_applies(bytes_max);
        let mut tasks = Vec::with_capacity(applies.len());
        // Entries after a snapshot may be second copies of entries that it covers.
        let is_restored = matches!(applies.first(), Some(Apply::Restore(_)));
        for apply in applies {
            match apply {
                Apply::Restore(snapshot) => tasks.push(Task::Restore(snapshot)),
                Apply::Entry(entry) => {
                    let reads = match is_restored {
                        true => Vec::new(),
                        false => self.gateway.take_reads_behind(&entry),
                    };
                    tasks.push(Task::Apply(entry));
                    tasks.extend(reads.into_iter().map(Task::Query));
                }
                Apply::Freeze(snapshot) => tasks.push(Task::Freeze(snapshot)),
                Apply::Read(done) => self.read_done(&done),
            }
        }
        // Everything up to `last_applied` has been handed out before them.
        let queries = self.gateway.take_queries(self.raft.last_applied());
        tasks.extend(queries.into_iter().map(Task::Query));
        tasks
    }

    /// For the worker that stores snapshots: its next job, one at a time.
    pub fn take_snapshot_work(&mut self) -> Option<SnapshotWork> {
        self.raft.take_snapshot_work()
    }

    /// Answers for clients, in the order in which they became known. Those of one client need not
    /// be in the order of its slots.
    pub fn take_answers(&mut self) -> Vec<Answered> {
        self.gateway.take_answers()
    }

    /// Whether `take_difference` has anything.
    pub fn has_difference(&self) -> bool {
        self.divergence.has_found()
    }

    /// Where our state was found to differ from another server's since the last call.
    pub fn take_difference(&mut self) -> Option<Difference> {
        self.divergence.take_found()
    }

    /// What happened inside the core since the last call, in order.
    pub fn take_events(&mut self) -> Vec<Event> {
        self.raft.take_events()
    }

    // ---- Questions. ----

    /// The core, to look at.
    pub fn raft(&self) -> &Raft {
        &self.raft
    }

    /// The first of the coming ticks that may do something; 1 is the next one. The ticks before it
    /// may be told late, but before any other input; after an input, an earlier tick may do
    /// something. A tick lasts `tick_ms` milliseconds.
    pub fn ticks_until_due(&self, tick_ms: u64) -> u32 {
        if !self.gateway.is_at_rest() {
            return 1;
        }
        let until_told = if self.raft.is_leader() { self.ms_until_told() } else { u64::MAX };
        let until_told = u32::try_from(until_told / tick_ms).unwrap_or(u32::MAX);
        self.raft.ticks_until_due().min(until_told).max(1)
    }

    /// The log time now, as far as this server can tell from its log and its own clock.
    pub fn log_time(&self) -> Stamp {
        self.clock.now()
    }

    /// What is known of our store.
    pub fn store(&self) -> StoreFacts {
        self.store
    }

    /// The gateway, to look at.
    pub fn gateway(&self) -> &Gateway {
        &self.gateway
    }

    // ---- Private steps. ----

    /// Carries news between core and gateway. The gateway learns who leads and what is committed.
    /// If we lead, the core gets the gateway's writes and its question for a read index. The core's
    /// answers to other servers' questions go to the gateway. Called after every input that can
    /// lead to such news, so that nothing waits for a wake-up of its own.
    fn relay(&mut self) {
        self.observe_stamps();
        self.gateway.observe_leader(self.raft.leader(), self.raft.current_term());
        self.gateway.observe_commit(self.raft.commit_index(), self.raft.leader_commit());
        self.observe_space();
        while let Some((serial, command)) = self.gateway.next_proposal() {
            if self.raft.propose(command).is_err() {
                break; // too much is uncommitted, or there is no room: it stays first in line
            }
            self.gateway.proposed(serial);
        }
        while let Some(number) = self.gateway.next_question() {
            if self.raft.request_read(ReadId(number)).is_err() {
                self.gateway.read_failed(number);
                break;
            }
        }
        while let Some(done) = self.raft.next_read_of_others() {
            self.read_done(&done);
        }
        self.observe_stamps();
    }

    fn read_done(&mut self, done: &DoneRead) {
        match *done {
            DoneRead::Ready { read, index } => self.gateway.read_confirmed(read.0, index),
            DoneRead::Failed { read } => self.gateway.read_failed(read.0),
        }
    }

    /// Log time goes on from the last stamp in the log, counted from the moment at which that entry
    /// was stored. If a later input noticed the stamp, log time would have stood still in between.
    fn observe_stamps(&mut self) {
        if self.raft.log().last_index() > Index::ZERO {
            self.clock.observe(self.raft.last_stamp());
        }
        self.raft.set_log_time(self.clock.now());
    }

    fn advance_clock(&mut self, now_ms: u64) {
        self.clock.advance(now_ms);
        self.raft.set_log_time(self.clock.now());
    }

    /// In how many milliseconds a leader tells the time if nothing is written: when the next key is
    /// due or a server is back, but not again at once; and now and then in any case.
    fn ms_until_told(&self) -> u64 {
        let quiet_ms = self.clock.quiet_ms();
        let until_due = match self.store.next_deadline {
            _ if self.owes_the_time => 0,
            Some(deadline) if !removed(Rule::TimeIsTold) => {
                deadline.0.saturating_sub(self.clock.now().0)
            }
            _ => u64::MAX,
        };
        let at_least = CLOCK_ENTRY_MS_MIN.saturating_sub(quiet_ms);
        until_due.max(at_least).min(CLOCK_ENTRY_MS_MAX.saturating_sub(quiet_ms))
    }

    /// If no write tells the state machines the time, the leader appends an entry for its stamp
    /// alone. But not into the last room of full disks: the next leader's no-op would wait behind
    /// entries that do not fit there, and all reads would wait for the no-op.
    fn tell_the_time(&mut self) {
        if self.raft.is_leader()
            && self.ms_until_told() == 0
            && self.majority_can_write()
            && self.raft.propose_time().is_ok()
        {
            self.owes_the_time = false;
            self.relay();
        }
    }

    fn step_gateway(&mut self, from: ServerId, message: GatewayMessage) {
        match message {
            GatewayMessage::Forward { incarnation, attempt, part, commands } => {
                if self.gateway.accepts_forward(from, incarnation, attempt, part)
                    && !self.propose_all(from, commands)
                {
                    self.gateway.refuse_forward(from, incarnation, attempt);
                }
            }
            GatewayMessage::ForwardRefused { incarnation, attempt } => {
                self.gateway.handle_forward_refused(from, incarnation, attempt);
            }
            GatewayMessage::ReadQuestion { question } => {
                let number = self.gateway.adopt_question(from, question);
                if self.raft.request_read_for(from, ReadId(number)).is_err() {
                    self.gateway.read_failed(number);
                }
            }
            GatewayMessage::ReadAnswer { question, read_index } => {
                self.gateway.handle_read_answer(question, read_index);
            }
            GatewayMessage::ReadRefused { question } => self.gateway.handle_read_refused(question),
            GatewayMessage::StateHash { index, hash } => {
                let (id, state) = (self.raft.id(), StateHash { index, hash });
                self.divergence.theirs(id, from, state, self.raft.membership());
            }
            GatewayMessage::Space(space) => {
                self.gateway.handle_space(from, space);
                if self.is_stuck(from, space.level) {
                    self.raft.ran_out_of_room(from, self.store.snapshot_bytes());
                }
            }
        }
    }

    /// Whether a follower that tells this level cannot go on. With little room it may still have
    /// enough for the next entry, unless it has acknowledged nothing since it last told its level.
    fn is_stuck(&mut self, follower: ServerId, level: gateway::Level) -> bool {
        let status = self.raft.status();
        let match_index = status.peers.iter().find(|it| it.id == follower).map(|it| it.match_index);
        let stands = self.told_room_at.insert(follower, match_index) == Some(match_index);
        match level {
            gateway::Level::None => true,
            gateway::Level::Low => stands,
            gateway::Level::Ample => false,
        }
    }

    /// A forward goes one hop: it is proposed here or refused, never passed on. Commands that this
    /// leadership has appended already are not appended again. Returns whether all of them are in
    /// the log.
    fn propose_all(&mut self, from: ServerId, commands: Vec<Command>) -> bool {
        for command in commands {
            let request = encoding::request_id(&command.0).expect("check_shape has read it");
            if self.gateway.has_appended(from, request) {
                continue;
            }
            if self.raft.propose(command).is_err() {
                return false;
            }
            self.gateway.appended(from, request);
            self.raft.await_commit(from, self.raft.log().last_index());
        }
        true
    }
}
