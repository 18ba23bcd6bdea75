//! A program drives servers with the released requests, messages and tasks.

use raft_server::gateway::{self, Answer, ClientId, Gateway, Refusal, Request, Slot};
use raft_server::kv::command::{Command, Outcome, Query};
use raft_server::kv::{StateMachine, encoding};
use raft_server::raft::types::{self, Term};
use raft_server::server::{LocalHandoff, execute};
use raft_server::transport::frame::{Frame, FrameReader};
use raft_server::{Membership, Recovered, Server, ServerId};

const CLIENT: ClientId = ClientId(1);

fn increment() -> Request {
    let command = Command::Increment { key: "n".into(), delta: 1 };
    Request::Write(types::Command(encoding::encode(&command.into())))
}

/// Lets a second pass. Messages travel as encoded frames.
fn run(servers: &mut [(Server, StateMachine); 2], now_ms: &mut u64) {
    for from in (0..2).cycle().take(200) {
        *now_ms += 5;
        let (server, machine) = &mut servers[from];
        server.tick(*now_ms);
        if let Some(write) = server.take_write(usize::MAX) {
            server.persisted(write.ticket);
        }
        let (tasks, now) = (server.take_tasks(usize::MAX), server.log_time());
        let executed = execute(machine, tasks, now, &mut LocalHandoff::default());
        server.finished(executed.finished, executed.store, executed.hash);

        let (id, mut messages) =
            (server.raft().id(), server.take_messages(ServerId(2 - from as u32)));
        let (mut bytes, mut reader) = (Vec::new(), FrameReader::default());
        Frame { raft: messages.raft.clone(), gateway: messages.gateway.clone() }.encode(&mut bytes);
        reader.read_from(&mut &bytes[..]).expect("memory can be read");
        let frame = reader.next_frame().expect("it is valid").unwrap_or_default();
        (messages.raft, messages.gateway) = (frame.raft, frame.gateway);
        servers[1 - from].0.step(id, messages);
    }
}

#[test]
fn a_follower_answers_a_write_and_a_read() {
    let (ids, mut now_ms) = ([1, 2].map(ServerId), 0);
    let mut servers = ids.map(|id| {
        let (members, (raft, gateway)) = (Membership::new(ids), Default::default());
        let server = Server::new(id, members, raft, gateway, Recovered::default(), 1, id.0.into());
        (server, StateMachine::default())
    });
    run(&mut servers, &mut now_ms);
    let follower = usize::from(servers[0].0.raft().is_leader());
    let get = Request::Read(Query::Get { key: "n".into() });
    servers[follower].0.submit([(CLIENT, Slot(0), increment()), (CLIENT, Slot(1), get)]);
    run(&mut servers, &mut now_ms);
    let answers = servers[follower].0.take_answers().into_iter().map(|it| it.answer);
    let expected = [Outcome::Integer(1), Outcome::Value("1".into())].map(Answer::Done);
    assert_eq!(answers.collect::<Vec<_>>(), expected);
}

/// A caller of `submit` never calls `end_pipeline`.
#[test]
fn only_a_pipelined_request_is_refused_because_of_an_earlier_refusal() {
    let options = gateway::Options::default();
    let mut gateway = Gateway::new(ServerId(1), 1, options.clone());
    gateway.submit(CLIENT, Slot(0), increment());
    (0..options.deadline_ticks).for_each(|_| gateway.tick());
    gateway.observe_leader(Some(ServerId(2)), Term(1));
    gateway.submit_pipelined(CLIENT, Slot(1), increment());
    gateway.submit(CLIENT, Slot(2), increment());
    let answers = gateway.take_answers().into_iter().map(|it| (it.slot.0, it.answer));
    let no_leader = Answer::Refused(Refusal::NoLeader { last: None });
    assert_eq!(answers.collect::<Vec<_>>(), [(0, no_leader.clone()), (1, no_leader)]);
    assert_eq!(gateway.pending_requests(), 1);
}
