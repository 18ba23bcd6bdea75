//! Helpers that drive one gateway or one server.

use std::collections::VecDeque;

use crate::kv::StateMachine;
use crate::kv::bytes::Bytes;
use crate::kv::reply::Reply;
use crate::kv::request::encoding;
use crate::kv::request::{Command, Proposal, Query, RequestId};
use crate::raft::message::{Message, PreVoteReply, RequestVoteReply};
use crate::raft::quorum::Membership;
use crate::raft::types::{self, Index, ServerId, Term};
use crate::raft::{self, ConnectionId, Recovered, SnapshotOptions};
use crate::server::apply::run_tasks;
use crate::server::gateway::RequestKind;
use crate::server::gateway::message::MessageBatch;
use crate::server::gateway::message::{PeerMessage, ReadRequestId};
use crate::server::gateway::{
    Answer, Answered, ClientId, Gateway, Level, Options, Request, Slot, Space,
};
use crate::server::{ApplyLimits, LocalHandoff, Server};

pub const US: ServerId = ServerId(1);
pub const LEADER: ServerId = ServerId(2);
pub const NEXT_LEADER: ServerId = ServerId(3);
pub const ALICE: ClientId = ClientId(1);
pub const BOB: ClientId = ClientId(2);
pub const INCARNATION: u64 = 4;

pub fn options() -> Options {
    Options {
        pending_bytes_max: 2000,
        deadline_ticks: 50,
        resend_ticks: 10,
        backoff_ticks: 2,
        forward_bytes_max: 10_000,
        store_bytes_max: 1000,
        ..Options::default()
    }
}

pub fn leaderless() -> Gateway {
    Gateway::new(US, INCARNATION, options())
}

/// The gateway of a follower.
pub fn follower() -> Gateway {
    let mut gateway = leaderless();
    gateway.observe_leader(Some(LEADER), Term(1));
    gateway
}

pub fn write(proposal: impl Into<Proposal>) -> Request {
    Request::write(&proposal.into(), 0)
}

pub fn read(query: Query) -> Request {
    Request::read(query.into())
}

pub fn stale_read(query: Query) -> Request {
    Request::stale_read(query.into())
}

/// The encoded command of a write.
pub fn command_of(request: Request) -> types::Command {
    let RequestKind::Write(command) = request.kind else { panic!("not a write: {request:?}") };
    command
}

pub fn increment() -> Request {
    write(Command::Increment { key: Bytes::from(b"n".to_vec()), delta: 1 })
}

pub fn count() -> Request {
    read(Query::Count)
}

/// Submits a new pipeline, as a client does that has read all its answers so far.
pub fn submit(gateway: &mut Gateway, client: ClientId, first: u64, requests: Vec<Request>) {
    gateway.end_pipeline(client);
    continue_pipeline(gateway, client, first, requests);
}

pub fn continue_pipeline(gateway: &mut Gateway, client: ClientId, first: u64, more: Vec<Request>) {
    for (slot, request) in (first..).map(Slot).zip(more) {
        gateway.submit_request(client, slot, request);
        gateway.check_invariants();
    }
}

pub fn ticks(gateway: &mut Gateway, count: u64) {
    for _ in 0..count {
        gateway.tick();
        gateway.check_invariants();
    }
}

pub fn sequences(commands: &[types::Command]) -> Vec<u64> {
    let id = |command: &types::Command| encoding::check(&command.0).expect("it was tagged");
    commands.iter().map(|command| id(command).sequence).collect()
}

/// The attempt, part and sequence numbers of the writes that are sent to `to` now.
pub fn forwarded(gateway: &mut Gateway, to: ServerId) -> Option<(u64, u64, Vec<u64>)> {
    gateway.take_outgoing(to).into_iter().find_map(|message| match message {
        PeerMessage::Forward { attempt, part, commands, .. } => {
            Some((attempt, part, sequences(&commands)))
        }
        _ => None,
    })
}

pub fn forwarded_sequences(gateway: &mut Gateway, to: ServerId) -> Vec<u64> {
    forwarded(gateway, to).map_or(Vec::new(), |(_, _, sequences)| sequences)
}

/// The ReadIndex request that is sent to the leader now.
pub fn read_request(gateway: &mut Gateway) -> ReadRequestId {
    let messages = gateway.take_outgoing(LEADER);
    let submitted = messages.into_iter().find_map(|message| match message {
        PeerMessage::ReadIndexRequest { request } => Some(request),
        _ => None,
    });
    submitted.expect("a ReadIndex request is sent")
}

pub fn ours(sequence: u64) -> RequestId {
    RequestId { server: US.0, incarnation: INCARNATION, sequence }
}

pub fn answers(gateway: &mut Gateway) -> Vec<(u64, Answer)> {
    gateway.check_invariants();
    let answers = gateway.drain_answers().into_iter();
    answers.map(|Answered { slot, answer, .. }| (slot.0, answer)).collect()
}

pub fn done(number: i64) -> Answer {
    Answer::Done(Reply::Integer(number))
}

pub fn applied(gateway: &mut Gateway, sequence: u64) {
    gateway.write_applied(ours(sequence), Some(Reply::Integer(sequence as i64)), 0);
    gateway.check_invariants();
}

pub fn new_server(id: ServerId, servers: u32) -> Server {
    server_with(id, servers, Recovered::default())
}

pub fn raft_options() -> raft::Options {
    raft::Options {
        heartbeat_ticks: 2,
        election_min_ticks: 10,
        election_max_ticks: 20,
        append_bytes_max: 1000,
        window_bytes_max: 1000,
        quick_commits: u32::MAX,
        backlog_bytes_max: 700,
        snapshots: SnapshotOptions::NEVER,
    }
}

pub fn server_with(id: ServerId, servers: u32, recovered: Recovered) -> Server {
    let membership = Membership::new((1..=servers).map(ServerId));
    Server::new(id, membership, raft_options(), options(), recovered, INCARNATION, u64::from(id.0))
}

/// Does the applier's work: runs the tasks that are ready, and reports their results.
pub fn execute(server: &mut Server, machine: &mut StateMachine, handoff: &mut LocalHandoff) {
    let mut tasks = VecDeque::from(server.take_apply_tasks(usize::MAX));
    while !tasks.is_empty() {
        let clock = server.read_clock();
        let limits = ApplyLimits::default();
        let (executed, _) = run_tasks(machine, &mut tasks, clock, limits, handoff, ());
        server.report_executed(executed);
    }
}

/// Syncs and applies everything that is ready.
pub fn drain(server: &mut Server, machine: &mut StateMachine) {
    loop {
        server.check_invariants();
        if let Some(write) = server.take_write(usize::MAX) {
            server.persisted(write.ticket);
        } else if server.has_tasks() {
            execute(server, machine, &mut LocalHandoff::default());
        } else {
            return;
        }
    }
}

pub fn single_leader() -> (Server, StateMachine) {
    let mut leader = new_server(US, 1);
    let mut machine = StateMachine::default();
    while !leader.raft().is_leader() {
        leader.tick(0);
        drain(&mut leader, &mut machine);
    }
    (leader, machine)
}

pub fn report_space(from: ServerId, level: Level, to: &mut Server) {
    let space = PeerMessage::Space(Space { level, used_bytes: 9, limit_bytes: 10 });
    to.receive(from, MessageBatch { raft: Vec::new(), gateway: vec![space] });
}

/// A follower in a cluster of three that knows its leader and is connected to both peers.
pub fn follower_of_three() -> Server {
    let mut server = new_server(US, 3);
    server.connected(LEADER, ConnectionId(1));
    server.connected(NEXT_LEADER, ConnectionId(2));
    let heartbeat = raft::message::AppendEntries {
        term: Term(1),
        prev: types::EntryId::ZERO,
        leader_commit: Index::ZERO,
        heartbeat_seq: raft::message::HeartbeatSeq(0),
        entries: Vec::new(),
    };
    let raft = vec![raft::message::Message::AppendEntries(heartbeat)];
    server.receive(LEADER, MessageBatch { raft, gateway: Vec::new() });
    server
}

/// The leader of a cluster of three, elected with the vote of `LEADER`.
pub fn leader_of_three() -> Server {
    let mut leader = follower_of_three();
    while !leader.raft().is_leader() {
        leader.tick(0);
        if let Some(write) = leader.take_write(usize::MAX) {
            leader.persisted(write.ticket);
        }
        let term = leader.raft().current_term();
        for message in leader.take_outgoing(LEADER).raft {
            let granted = match message {
                Message::PreVote(request) => Message::PreVoteReply(PreVoteReply {
                    term: request.term,
                    granted: true,
                    leader_heard: false,
                }),
                _ => Message::RequestVoteReply(RequestVoteReply { term, granted: true }),
            };
            leader.receive(LEADER, MessageBatch { raft: vec![granted], gateway: Vec::new() });
        }
    }
    leader
}
