//! FAULT: injects a fault for teaching, if `[teaching] faults = true`.
//!
//! A cluster-wide fault is forwarded to the other servers' client ports, which a partition does not
//! affect.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{TcpStream, ToSocketAddrs};
use std::time::Duration;

use crate::config::Member;
use crate::node::context::Node;
use crate::protocol::{Fault, Reply};
use crate::raft::types::ServerId;

const FORWARD_TIMEOUT: Duration = Duration::from_secs(1);
const REPLY_BYTES_MAX: u64 = 4096;

/// Injects the fault here and, unless `local_only`, wherever else it applies.
pub fn execute(node: &Node, fault: &Fault, local_only: bool) -> Reply {
    if !node.config.teaching.faults {
        return Reply::err("FAULT needs [teaching] faults = true in cluster.toml");
    }
    let (id, peers) = (node.config.id, node.peers.ids());
    let is_unknown = |other: &&u32| **other != id && !peers.contains(&ServerId(**other));
    if let Fault::Partition { groups } = fault
        && let Some(unknown) = groups.iter().flatten().find(is_unknown)
    {
        return Reply::err(format!("there is no server {unknown}"));
    }
    if let Fault::Pause { ms } = fault {
        node.server.update(|_| node.faults.pause(*ms)); // holding the mutex stops all threads
    }
    node.faults.inject(fault, ServerId(id), &peers);
    let state = node.faults.describe().unwrap_or_else(|| "is well".to_owned());
    log::warn!("FAULT {fault}: server {id} {state}");
    let mut lines = vec![format!("server {id} {state}")];
    if fault.is_cluster_wide() && !local_only {
        lines.extend(node.peers.members().iter().map(|member| forward(member, fault)));
    }
    Reply::Lines(lines)
}

/// Returns the other server's reply, or why there is none.
fn forward(member: &Member, fault: &Fault) -> String {
    request(&member.client, &format!("FAULT HERE {fault}\n"))
        .unwrap_or_else(|error| format!("server {} could not be told: {error}", member.id))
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
