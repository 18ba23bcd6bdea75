//! A single in-memory server for these tests: a session and a state machine, with a counter in
//! place of the log.

use std::sync::Arc;

use raft_server::kv::cluster::{ClusterVersion, Control};
use raft_server::kv::command::{Action, Outcome, Proposal, Query, RequestId, Statement};
use raft_server::kv::{StateMachine, encoding};
use raft_server::limits::REPLY_BYTES_MAX;
use raft_server::node::Scripts;
use raft_server::protocol::{ClientRequest, CloseReason, Incoming, Limits, Reply, Session, Step};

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

/// An empty script cache.
pub fn scripts() -> Arc<Scripts> {
    Arc::default()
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
        Server {
            session: Session::new(7, "127.0.0.1:5000".to_owned(), limits, scripts()),
            machine: StateMachine::default(),
            reply_bytes_max: REPLY_BYTES_MAX,
            output: Vec::new(),
            closed: None,
        }
    }

    /// Raises the cluster version to 6. That takes one entry.
    pub fn upgrade(&mut self) {
        self.upgrade_to(ClusterVersion::V6);
    }

    pub fn upgrade_to(&mut self, version: ClusterVersion) {
        let (index, raise) = (self.machine.applied_index() + 1, Control::RaiseVersion(version));
        self.machine.apply_control(index, 0, &raise, &mut Vec::new());
        self.session.set_cluster_version(version);
    }

    pub fn upgraded() -> Server {
        let mut server = Server::default();
        server.upgrade();
        server
    }

    /// The output that this input adds.
    pub fn call(&mut self, input: impl AsRef<[u8]>) -> String {
        self.receive(input.as_ref());
        String::from_utf8_lossy(&std::mem::take(&mut self.output)).into_owned()
    }

    pub fn read(&mut self, statement: &Statement) -> Outcome {
        self.machine.query(&Query::carrying(statement), 0, self.reply_bytes_max)
    }

    fn propose(&mut self, proposal: Proposal) -> Reply {
        let index = self.machine.applied_index() + 1;
        let mut bytes = encoding::encode_proposal(proposal, 0);
        let id = RequestId { server: 1, incarnation: 1, serial: index };
        encoding::tag(&mut bytes, id, index);
        let outcome = self.machine.apply(index, 0, &bytes, &mut Vec::new()).outcome;
        outcome.expect("every sequence number is new").into()
    }

    pub fn receive(&mut self, bytes: &[u8]) {
        self.session.push(bytes);
        while let Some(incoming) = self.session.next() {
            self.handle(incoming);
        }
    }

    pub fn finish(&mut self) {
        for incoming in self.session.explain_partial_line().into_iter().chain(self.session.finish())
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
                let encode = |push| incoming.protocol.encode_push(push, &mut self.output);
                return pushes.iter().for_each(encode);
            }
            Step::Execute(request) => self.execute(request),
            other => panic!("this server cannot handle {other:?}"),
        };
        incoming.protocol.encode(&reply, &mut self.output);
    }

    pub fn execute(&mut self, request: ClientRequest) -> Reply {
        match request {
            ClientRequest::Read(query) | ClientRequest::StaleRead(query) => {
                self.machine.query(&query, 0, self.reply_bytes_max).into()
            }
            ClientRequest::Quit => Reply::Ok,
            ClientRequest::MemoryUsage { .. } => Reply::Nothing,
            ClientRequest::Introspect(_) | ClientRequest::Admin(_) => {
                Reply::Lines(vec!["fine".into()])
            }
            ClientRequest::Watch { database, keys } => {
                let outcome = self
                    .read(&Statement { database, action: Action::Query(Query::Watch { keys }) });
                self.session.complete_watch(match &outcome {
                    Outcome::Watched { seen_at, existed } => Some((*seen_at, existed.clone())),
                    _ => None,
                });
                outcome.into()
            }
            ClientRequest::WaitIndex { .. } => {
                self.machine.query(&Query::AppliedIndex, 0, self.reply_bytes_max).into()
            }
            ClientRequest::Feed { .. } => Reply::Ok,
            ClientRequest::Write(write) => self.propose(write.into()),
            ClientRequest::Propose(proposal) => self.propose(proposal),
            ClientRequest::Evaluate { statement, .. } => self.read(&statement).into(),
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
    let mut session = Session::new(7, String::new(), low_limits(), scripts());
    session.push(input.as_ref());
    let mut found = Vec::new();
    while let Some(incoming) = session.next() {
        found.push(incoming.step);
    }
    found.extend(session.finish().map(|incoming| incoming.step));
    found
}
