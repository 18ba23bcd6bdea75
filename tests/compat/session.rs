//! A program serves a connection with the released `Session` and `StateMachine`.

use std::sync::Arc;

use raft_server::kv::cluster::{ClusterVersion, Control};
use raft_server::kv::command::{Proposal, Query, RequestId};
use raft_server::kv::{StateMachine, encoding};
use raft_server::node::Scripts;
use raft_server::protocol::{ClientRequest, Limits, Reply, Session, Step};

fn execute(machine: &mut StateMachine, request: ClientRequest) -> Reply {
    let proposal = match request {
        ClientRequest::Read(query) => return machine.query(&query, 0, usize::MAX).into(),
        ClientRequest::Evaluate { statement, .. } => {
            return machine.query(&Query::carrying(&statement), 0, usize::MAX).into();
        }
        ClientRequest::Write(write) => Proposal::from(write),
        ClientRequest::Propose(proposal) => proposal,
        other => panic!("unexpected {other:?}"),
    };
    let (index, mut command) =
        (machine.applied_index() + 1, encoding::encode_proposal(proposal, 0));
    encoding::tag(&mut command, RequestId { server: 1, incarnation: 1, serial: index }, index);
    machine.apply(index, 0, &command, &mut Vec::new()).outcome.expect("it is new").into()
}

/// Checks the start of the output for each input, with spaces for its line endings.
fn expect(script: &[(&str, &str)]) {
    let (mut machine, version) = (StateMachine::default(), ClusterVersion::V6);
    machine.apply_control(1, 0, &Control::RaiseVersion(version), &mut Vec::new());
    let scripts = Arc::new(Scripts::default());
    let mut session = Session::new(7, "127.0.0.1:5000".to_owned(), Limits::default(), scripts);
    session.set_cluster_version(version);
    for (input, expected) in script {
        let mut output = Vec::new();
        session.push(format!("{input}\n").as_bytes());
        while let Some(incoming) = session.next() {
            let reply = match incoming.step {
                Step::Reply(reply) => reply,
                Step::Execute(request) => execute(&mut machine, request),
                other => panic!("unexpected {other:?}"),
            };
            incoming.protocol.encode(&reply, &mut output);
        }
        let output = String::from_utf8_lossy(&output).replace('\r', "").replace('\n', " ");
        assert!(output.starts_with(expected), "{input}: expected {expected}, got {output}");
    }
}

#[test]
fn requests_replies_and_errors_survive_the_released_types() {
    expect(&[
        ("SET k v\nGET k\nGET none\nPREFIX k LIMIT 1", "+OK +v _ *2 +k +v"),
        ("MULTI\nINCR n\nGET n\nEXEC", "+OK +QUEUED +QUEUED *2 :1 +1"),
        ("ONCE me 1 INCR n\nONCE me 1 INCR n\nONCE me 5 INCR n", ":2 :2 -ERR ONCE: the client's"),
        ("INCR k", "-NOTINT "),
        ("RENAME none other", "-ERR no such key"),
        ("GET", "-ERR GET takes 1 or 2 arguments, got 0"),
        ("HSET k f v", "-WRONGTYPE "),
        ("SELECT 3\nGET k\nHSET h f v\nZADD z 1.5 m", "+OK _ :1 :1"),
        ("HELLO 3", "%"),
        ("HGETALL h\nZSCORE z m\nLPOP none 2", "%1 $1 f $1 v ,1.5 _"),
    ]);
}

#[test]
fn commands_that_need_a_server_are_answered_or_refused_by_the_session() {
    expect(&[
        ("CLIENT SETNAME ann\nCLIENT INFO", "+OK *1 +id=7 addr=127.0.0.1:5000 name=ann resp=1"),
        ("CLIENT TRACKING ON", "-ERR CLIENT TRACKING needs a server"),
        ("MULTI\nSELECT 0\nEXEC", "+OK +QUEUED *1 +OK"),
        ("MULTI\nSTATUS", "+OK -ERR a transaction can contain only"),
        ("CLIENT ID", "-ERR connection commands are not allowed"),
        ("EXEC", "-EXECABORT"),
    ]);
}
