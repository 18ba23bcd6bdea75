//! The client threads: one for each connection. Each serves one request at a time.
//!
//! A request has one of three outcomes, and its reply must say which:
//!
//! - **Done**: any reply that is not an error.
//! - **Refused**: it has changed nothing, and never will. `-NOTLEADER`, `-NOLEADER` and `-TRYAGAIN`
//!   invite a retry, and the other errors say what is wrong with the request.
//! - **Unknown**: `-UNKNOWN`. The write is in the log but was not applied in time. It may still be,
//!   or a later leader may overwrite it. A client that retries an `INCR` may count twice.

use std::io::{self, BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::time::Duration;

use crossbeam_channel::bounded;

use crate::config::Config;
use crate::line::{self, Reply, Word};
use crate::listener;
use crate::machine::{Request, StateMachine};
use crate::node::Node;
use crate::raft::types::{Command, Index};
use crate::raft::{Raft, ReadId, Refused};

const CLIENTS_MAX: usize = 256;
const DEADLINE: Duration = Duration::from_secs(5);
/// Without snapshots the whole log stays in memory, so it needs a limit.
const LOG_BYTES_MAX: u64 = 1 << 30;

pub fn listen<M: StateMachine>(node: &Node<M>, socket: TcpListener) {
    let refusal = b"-ERR max number of clients reached\n";
    listener::accept(socket, CLIENTS_MAX, refusal, |stream, _| serve(node, stream));
}

fn serve<M: StateMachine>(node: &Node<M>, mut stream: &TcpStream) -> io::Result<()> {
    // A client that has vanished, or never reads its replies, must not keep this thread forever.
    stream.set_read_timeout(Some(Duration::from_secs(3600)))?;
    stream.set_write_timeout(Some(Duration::from_secs(60)))?;
    let mut reader = BufReader::new(stream);
    while let Some(line) = line::read(&mut reader)? {
        let reply = match line.words {
            Ok(words) => match words.split_first() {
                Some((name, arguments)) => execute(node, name, arguments),
                None => continue,
            },
            Err(error) => error,
        };
        stream.write_all(&reply.encode(line.ending))?;
        if line.is_last {
            break;
        }
    }
    Ok(())
}

fn execute<M: StateMachine>(node: &Node<M>, name: &[u8], arguments: &[Word]) -> Reply {
    let name = String::from_utf8_lossy(name).to_ascii_uppercase();
    match name.as_str() {
        "STATUS" => node.update(|state| status(&state.raft)),
        "HELP" => help::<M>(),
        _ => match M::parse(&name, arguments) {
            Ok(Request::Write(command)) => write(node, &command),
            Ok(Request::Read(query)) => read(node, query),
            Err(error) => with_usage::<M>(&name, error),
        },
    }
}

fn with_usage<M: StateMachine>(name: &str, mut error: Reply) -> Reply {
    let help = M::HELP.iter().find(|line| line.split(' ').next() == Some(name));
    if let (Reply::Error { text, .. }, Some((usage, _))) =
        (&mut error, help.and_then(|it| it.split_once("  ")))
    {
        *text += &format!("; usage: {usage}");
    }
    error
}

/// Proposes a write, and waits until the applier has executed it.
fn write<M: StateMachine>(node: &Node<M>, command: &M::Write) -> Reply {
    let bytes = postcard::to_vec(command).expect("a command can be serialized");
    let (client, reply) = bounded(1);
    let proposed = node.update(|state| {
        let log = state.raft.log();
        if log.bytes_between(Index::ZERO, log.last_index()) > LOG_BYTES_MAX {
            let text = "the log has reached 1 GiB and cannot shrink; nothing was executed; use the \
                        full server, which has snapshots";
            return Err(Reply::error("NOSPACE", text));
        }
        let proposed = state.raft.propose(Command::from(&bytes[..])); // [L2]
        let entry = proposed.map_err(|reason| refusal(&node.config, &reason))?;
        state.pending_writes.insert(entry, client);
        Ok(entry)
    });
    match proposed {
        Ok(entry) => reply.recv_timeout(DEADLINE).unwrap_or_else(|_| {
            node.update(|state| state.pending_writes.remove(&entry));
            Reply::error("UNKNOWN", "no result within 5 s; the write may have been executed")
        }),
        Err(refusal) => refusal,
    }
}

/// Asks the core to confirm that this server still leads, and waits until the applier has answered.
///
/// Reading the state machine right away would be wrong. This server may have been deposed without
/// knowing it, and the new leader may already have acknowledged other writes (§8).
fn read<M: StateMachine>(node: &Node<M>, query: M::Read) -> Reply {
    let (client, reply) = bounded(1);
    let requested = node.update(|state| {
        let id = ReadId(state.next_read_id);
        state.next_read_id += 1;
        state.raft.request_read(id)?;
        state.pending_reads.insert(id, (query, client));
        Ok(id)
    });
    match requested {
        Ok(id) => reply.recv_timeout(DEADLINE).unwrap_or_else(|_| {
            node.update(|state| state.pending_reads.remove(&id));
            // A read changes nothing, so its outcome is never unknown.
            Reply::error("TRYAGAIN", "the read was not confirmed within 5 s; try again")
        }),
        Err(reason) => refusal(&node.config, &reason),
    }
}

/// The reply to a request that the core did not accept.
fn refusal(config: &Config, reason: &Refused) -> Reply {
    match reason {
        Refused::NotLeader { hint: Some(leader) } => {
            let leader = format!("server {} at {}", leader.0, config.client_address(*leader));
            let text = format!("{leader} is the leader; nothing was executed, retry there");
            Reply::error("NOTLEADER", text)
        }
        Refused::NotLeader { hint: None } => {
            Reply::error("NOLEADER", "no leader is known; nothing was executed, try again")
        }
        other => Reply::error("TRYAGAIN", format!("{other}; nothing was executed, try again")),
    }
}

/// This server's own view, which may be out of date.
fn status(raft: &Raft) -> Reply {
    let status = raft.status();
    Reply::Lines(vec![
        format!("server: {}", status.id.0),
        format!("role: {}", status.role.as_str()),
        format!("term: {}", status.term.0),
        format!("leader: {}", status.leader.map_or("-".to_owned(), |id| id.0.to_string())),
        format!("last_index: {}", status.last_index),
        format!("durable_index: {}", status.durable_index),
        format!("commit: {}", status.commit_index),
        format!("applied: {}", status.last_applied),
    ])
}

fn help<M: StateMachine>() -> Reply {
    let general = [
        "STATUS              this server's role, term and log",
        "HELP                this text",
        "Put quotes around an argument that has spaces. Only the leader reads and writes.",
        "This is the small server: it has no snapshots, membership changes or forwarding.",
    ];
    Reply::Lines(M::HELP.iter().chain(&general).map(|line| line.to_string()).collect())
}
