//! FAULT: injects a fault for teaching, if `[teaching] faults = true`.
//!
//! A cluster-wide fault is forwarded to the other servers' peer ports, on connections of its own
//! that a partition does not affect. It needs no password there. An older server is sent the
//! command on its client port instead.

use std::collections::BTreeSet;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{TcpStream, ToSocketAddrs};
use std::time::Duration;

use crate::config::Member;
use crate::node::context::Node;
use crate::protocol::{Fault, InvalidRequest, Reply};
use crate::raft::types::ServerId;
use crate::transport::dial::DialError;
use crate::transport::handshake::{ClusterFault, HandshakeError};

const FORWARD_TIMEOUT: Duration = Duration::from_secs(1);
const REPLY_BYTES_MAX: u64 = 4096;

/// Injects the fault here and, unless `local_only`, wherever else it applies.
pub fn execute(node: &Node, fault: &Fault, local_only: bool) -> Reply {
    let mut lines = match inject(node, fault) {
        Ok(state) => vec![state],
        Err(error) => return Reply::err(error),
    };
    if fault.is_cluster_wide() && !local_only {
        lines.extend(node.peers.members().iter().map(|member| forward(node, member, fault)));
    }
    Reply::Lines(lines)
}

/// Injects the fault here, and describes this server's state.
fn inject(node: &Node, fault: &Fault) -> Result<String, String> {
    if !node.config.teaching.faults {
        return Err("FAULT needs [teaching] faults = true in cluster.toml".to_owned());
    }
    let (id, peers) = (node.config.id, node.peers.ids());
    let resolve =
        |group: &BTreeSet<u32>| group.iter().map(|it| node.peers.resolve(*it).0).collect();
    let fault = &match fault {
        Fault::Partition { groups } => {
            Fault::Partition { groups: groups.iter().map(resolve).collect() }
        }
        other => other.clone(),
    };
    let is_unknown = |other: &&u32| **other != id && !peers.contains(&ServerId(**other));
    if let Fault::Partition { groups } = fault
        && let Some(unknown) = groups.iter().flatten().find(is_unknown)
    {
        return Err(format!("there is no server {unknown}"));
    }
    if let Fault::Pause { ms } = fault {
        node.server.update(|_| node.faults.pause(*ms)); // holding the mutex stops all threads
    }
    node.faults.inject(fault, ServerId(id), &peers);
    let state = node.faults.describe().unwrap_or_else(|| "is well".to_owned());
    log::warn!("FAULT {fault}: server {id} {state}");
    Ok(format!("server {id} {state}"))
}

/// Injects a fault that a peer has forwarded. `is_trusted` if the peer has shown its certificate or
/// runs on this host.
pub fn execute_forwarded(
    node: &Node,
    fault: ClusterFault,
    is_trusted: bool,
) -> Result<String, String> {
    if !is_trusted {
        return Err(format!("NOPERM {}", InvalidRequest::NotPermitted));
    }
    let fault = match fault {
        ClusterFault::Heal => Fault::Heal,
        ClusterFault::Partition { groups } => Fault::Partition { groups },
    };
    inject(node, &fault).map_err(|error| format!("ERR {error}"))
}

/// Returns the other server's reply, or why there is none.
fn forward(node: &Node, member: &Member, fault: &Fault) -> String {
    let cluster_fault = match fault {
        Fault::Partition { groups } => ClusterFault::Partition { groups: groups.clone() },
        _ => ClusterFault::Heal,
    };
    let dialler = node.peers.dialler(ServerId(member.id), FORWARD_TIMEOUT);
    let reply = match dialler.request_fault(&member.peer, &cluster_fault) {
        Ok(Some(reply)) => Ok(reply),
        Ok(None) => request(&member.client, &format!("FAULT HERE {fault}\n")),
        Err(DialError::Resolve { source, .. } | DialError::Connect { source, .. }) => Err(source),
        Err(DialError::Hello { source: HandshakeError::RefusedByPeer(reason), .. }) => {
            Err(io::Error::other(reason))
        }
        Err(DialError::Hello { source, .. }) => Err(io::Error::other(source)),
    };
    reply.unwrap_or_else(|error| format!("server {} could not be told: {error}", member.id))
}

/// Sends one line and returns the text of the first line of the reply.
fn request(address: &str, line: &str) -> io::Result<String> {
    let unresolved = || io::Error::other("its name does not resolve");
    let address = address.to_socket_addrs()?.next().ok_or_else(unresolved)?;
    let mut stream = TcpStream::connect_timeout(&address, FORWARD_TIMEOUT)?;
    stream.set_read_timeout(Some(FORWARD_TIMEOUT))?;
    stream.set_write_timeout(Some(FORWARD_TIMEOUT))?;
    stream.write_all(line.as_bytes())?;
    for line in BufReader::new(stream.take(REPLY_BYTES_MAX)).lines() {
        match line?.split_at_checked(1) {
            Some(("+", text)) => return Ok(text.to_owned()),
            Some(("-", error)) => return Err(io::Error::other(error.to_owned())),
            _ => {} // the list header, `*1`
        }
    }
    Err(io::Error::from(io::ErrorKind::UnexpectedEof))
}
