//! A single in-memory server for these tests: a session and a state machine, with a counter in
//! place of the log.

use crate::config::limits::REPLY_BYTES_MAX;
use crate::kv::StateMachine;
use crate::kv::cluster::ClusterVersion;
use crate::kv::commands::Spec;
use crate::kv::reply::{ReadResult, Reply};
use crate::kv::request::{Action, Proposal, Query, RequestId, Statement, encoding};
use crate::protocol::commands::table::LISTED;
use crate::protocol::session::{Incoming, Step};
use crate::protocol::types::{ClientRequest, ServerCommand};
use crate::protocol::{CloseReason, Limits, Session};

// Lower than the defaults, so that requests at the limits are quick to build.
pub const LINE_BYTES_MAX: usize = 64 * 1024;
pub const KEY_BYTES_MAX: usize = 1024;
pub const VALUE_BYTES_MAX: usize = 1024 * 1024;
pub const ARGUMENTS_MAX: usize = 1024;
pub const REQUEST_BYTES_MAX: usize = 4 * 1024 * 1024;
pub const TRANSACTION_COMMANDS_MAX: usize = 1024;
pub const TRANSACTION_BYTES_MAX: usize = 1024 * 1024;

pub fn low_limits() -> Limits {
    Limits {
        line_bytes: LINE_BYTES_MAX,
        key_bytes: KEY_BYTES_MAX,
        value_bytes: VALUE_BYTES_MAX,
        arguments: ARGUMENTS_MAX,
        request_bytes: REQUEST_BYTES_MAX,
        transaction_commands: TRANSACTION_COMMANDS_MAX,
        transaction_bytes: TRANSACTION_BYTES_MAX,
    }
}

/// The rows of the commands that COMMAND lists.
pub fn specs() -> impl Iterator<Item = &'static Spec> {
    LISTED.into_iter().map(|command| command.spec())
}

/// The session's next request, for a server that knows the cluster version and refuses no SELECT.
pub fn next_request(session: &mut Session) -> Option<Incoming> {
    let mut incoming = session.next_request(|_| ())?;
    match incoming.step {
        Step::Execute(ClientRequest::Server(ServerCommand::LearnVersion(_))) => {
            return next_request(session);
        }
        Step::Execute(ClientRequest::Select(database)) => {
            session.complete_select(Some(database));
            incoming.step = Step::Reply(Reply::Ok);
        }
        _ => {}
    }
    Some(incoming)
}

pub struct Server {
    pub session: Session,
    pub machine: StateMachine,
    pub reply_bytes_max: usize,
    /// What the client has received.
    pub output: Vec<u8>,
    pub closed: Option<CloseReason>,
}

impl Default for Server {
    fn default() -> Server {
        Server::with_limits(low_limits())
    }
}

impl Server {
    pub fn with_limits(limits: Limits) -> Server {
        let mut session = Session::new(7, "127.0.0.1:5000".to_owned(), limits);
        session.set_cluster_version(ClusterVersion::LATEST);
        Server {
            session,
            machine: StateMachine::at_latest_version(),
            reply_bytes_max: REPLY_BYTES_MAX,
            output: Vec::new(),
            closed: None,
        }
    }

    /// The output that this input adds.
    pub fn call(&mut self, input: impl AsRef<[u8]>) -> String {
        self.receive(input.as_ref());
        String::from_utf8_lossy(&std::mem::take(&mut self.output)).into_owned()
    }

    pub fn read(&mut self, statement: &Statement) -> ReadResult {
        self.machine.read_as_is(statement, 0, self.reply_bytes_max)
    }

    fn propose(&mut self, proposal: Proposal) -> Reply {
        let index = self.machine.applied_index() + 1;
        let mut bytes = encoding::encode(&proposal, 0);
        let id = RequestId { server: 1, incarnation: 1, sequence: index };
        encoding::tag(&mut bytes, id, index);
        let applied = self.machine.apply_encoded(index, 0, &bytes, &mut Vec::new());
        let mut reply = applied.reply.expect("every sequence number is new");
        if let (Some(mut steps), Reply::List(replies)) =
            (self.session.take_local_steps(), &mut reply)
        {
            while let Some((position, step)) = self.session.run_local_step(&mut steps) {
                replies[position] = match step {
                    Step::Reply(reply) => reply,
                    Step::Execute(request) => self.execute(request),
                    other => panic!("{other:?} in a transaction"),
                };
            }
        }
        reply
    }

    pub fn receive(&mut self, bytes: &[u8]) {
        self.session.push(bytes);
        while let Some(incoming) = next_request(&mut self.session) {
            self.handle(incoming);
        }
    }

    pub fn finish(&mut self) {
        for incoming in
            self.session.reject_partial_line().into_iter().chain(self.session.end_input())
        {
            self.handle(incoming);
        }
    }

    fn handle(&mut self, incoming: Incoming) {
        let reply = match incoming.step {
            Step::Reply(reply) => reply,
            Step::Close(reason) => {
                assert_eq!(self.closed, None, "a connection closes once");
                self.closed = Some(reason);
                return reason.encode_message(incoming.protocol, &mut self.output);
            }
            Step::Push(pushes) => {
                let encode = |push| incoming.protocol.encode_push_into(push, &mut self.output);
                return pushes.iter().for_each(encode);
            }
            Step::Execute(request) => self.execute(request),
        };
        incoming.protocol.encode_into(&reply, &mut self.output);
    }

    pub fn execute(&mut self, request: ClientRequest) -> Reply {
        match request {
            ClientRequest::Write(proposal) => self.propose(proposal),
            ClientRequest::Read(statement) | ClientRequest::StaleRead(statement) => {
                self.read(&statement).into_reply()
            }
            ClientRequest::Watch { database, keys } => {
                let action = Action::Query(Query::Watch { keys });
                let reply = self.read(&Statement { database, action }).into_reply();
                self.session.complete_watch(match &reply {
                    Reply::Watched { seen_at, existed } => Some((*seen_at, existed.to_vec())),
                    _ => None,
                });
                reply
            }
            ClientRequest::WaitIndex { .. } => self.read(&Query::AppliedIndex.into()).into_reply(),
            ClientRequest::Select(database) => {
                self.session.complete_select(Some(database));
                Reply::Ok
            }
            ClientRequest::Server(ServerCommand::Feed(_) | ServerCommand::Track(_))
            | ClientRequest::Quit => Reply::Ok,
            ClientRequest::Server(_) => Reply::Lines(vec!["fine".into()]),
            other => panic!("this server cannot execute {other:?}"),
        }
    }
}

/// The output of a new server that receives this input and then end-of-file.
pub fn replies(input: impl AsRef<[u8]>) -> String {
    let mut server = Server::default();
    server.receive(input.as_ref());
    server.finish();
    String::from_utf8(server.output).expect("the replies are UTF-8")
}

/// Runs a transcript: lines that start with `> ` are sent, and the others are the expected replies.
pub fn transcript(script: &str) {
    let mut server = Server::default();
    let mut expected = String::new();
    for line in script.lines().map(str::trim_start).filter(|line| !line.is_empty()) {
        if let Some(typed) = line.strip_prefix("> ") {
            assert_eq!(String::from_utf8_lossy(&server.output), expected);
            server.receive(format!("{typed}\n").as_bytes());
        } else {
            expected += &format!("{line}\n");
        }
    }
    assert_eq!(String::from_utf8_lossy(&server.output), expected);
}

/// A request as a RESP array.
pub fn array<A: AsRef<[u8]>>(arguments: &[A]) -> Vec<u8> {
    let mut bytes = format!("*{}\r\n", arguments.len()).into_bytes();
    for argument in arguments {
        let argument = argument.as_ref();
        bytes.extend_from_slice(format!("${}\r\n", argument.len()).as_bytes());
        bytes.extend_from_slice(argument);
        bytes.extend_from_slice(b"\r\n");
    }
    bytes
}

/// A RESP array of the space-separated words in `text`.
pub fn words(text: &str) -> Vec<u8> {
    array(&text.split(' ').collect::<Vec<_>>())
}

/// The steps that a session yields for this input followed by end-of-file.
pub fn steps(input: impl AsRef<[u8]>) -> Vec<Step> {
    let mut session = Session::new(7, String::new(), low_limits());
    session.set_cluster_version(ClusterVersion::LATEST);
    session.push(input.as_ref());
    let mut found = Vec::new();
    while let Some(incoming) = next_request(&mut session) {
        found.push(incoming.step);
    }
    found.extend(session.end_input().map(|incoming| incoming.step));
    found
}
