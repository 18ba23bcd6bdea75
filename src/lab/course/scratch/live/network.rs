//! A real server's connections. Clients and peers send lines to the same port.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::thread::{self, JoinHandle};

use serde_json::{Value, json};

use super::super::properties::shorten;
use super::super::protocol::{Reply, Request};
use crate::lab::course::scratch::limits::{
    SCRATCH_CONNECTIONS_MAX, SCRATCH_LINE_BYTES_MAX, SCRATCH_QUEUE_LENGTH_MAX,
    SCRATCH_REQUEST_BYTES_MAX, SCRATCH_REQUEST_TIMEOUT, SCRATCH_SHOWN_BYTES_MAX,
};
use crate::raft::types::ServerId;

const USAGE: &str = "ERROR the commands are SET key value, GET key and CRASH";

pub enum Arrival {
    Message(ServerId, Value),
    Request(Request, SyncSender<Reply>),
    Crash,
}

/// A queue of lines for a peer. They are lost while the peer is unreachable.
pub fn connect(address: SocketAddr) -> SyncSender<String> {
    let (sender, lines) = sync_channel::<String>(SCRATCH_QUEUE_LENGTH_MAX);
    thread::spawn(move || {
        while let Ok(first) = lines.recv() {
            let _ = TcpStream::connect(address).and_then(|mut stream| {
                stream.set_nodelay(true)?;
                [first].into_iter().chain(&lines).try_for_each(|it| stream.write_all(it.as_bytes()))
            });
        }
    });
    sender
}

pub fn listen(listener: TcpListener, size: u32) -> Receiver<Arrival> {
    let (server, arrivals) = sync_channel(SCRATCH_QUEUE_LENGTH_MAX);
    thread::spawn(move || {
        let mut threads: Vec<JoinHandle<_>> = Vec::new();
        for mut stream in listener.incoming().flatten() {
            threads.retain(|it| !it.is_finished());
            if threads.len() < SCRATCH_CONNECTIONS_MAX {
                let server = server.clone();
                threads.extend(thread::Builder::new().spawn(move || serve(&stream, &server, size)));
            } else {
                let _ = stream.write_all(b"ERROR too many connections\n");
            }
        }
    });
    arrivals
}

fn serve(mut stream: &TcpStream, server: &SyncSender<Arrival>, size: u32) -> io::Result<()> {
    let mut reader = BufReader::new(stream);
    loop {
        let mut line = Vec::new();
        let reply = match (&mut reader)
            .take(SCRATCH_LINE_BYTES_MAX as u64)
            .read_until(b'\n', &mut line)?
        {
            0 => return Ok(()),
            SCRATCH_LINE_BYTES_MAX => return stream.write_all(b"ERROR the line is too long\n"),
            _ => str::from_utf8(&line).map_or(Some(USAGE.into()), |it| execute(it, server, size)),
        };
        if let Some(reply) = reply {
            stream.write_all((reply + "\n").as_bytes())?;
        }
    }
}

/// Returns the reply, unless the line is a peer's message.
fn execute(line: &str, server: &SyncSender<Arrival>, size: u32) -> Option<String> {
    let words = Vec::from_iter(line.trim().splitn(3, ' '));
    // Random, so that it differs from the ids of other servers and of earlier starts.
    let id = fastrand::u64(1..1 << 53);
    let request = match (words[0].to_uppercase().as_str(), &words[1..]) {
        ("PEER", [from, message]) => {
            let from = from.parse().ok().filter(|it| (1..=size).contains(it)).map(ServerId)?;
            server.send(Arrival::Message(from, message.parse().ok()?)).ok()?;
            return None;
        }
        _ if line.len() > SCRATCH_REQUEST_BYTES_MAX => {
            return Some(format!("ERROR a request has at most {SCRATCH_REQUEST_BYTES_MAX} bytes"));
        }
        ("CRASH", []) => return server.send(Arrival::Crash).ok().map(|()| "OK".into()),
        ("SET", &[key, value]) if !key.is_empty() => {
            Request::Set { id, key: key.into(), value: value.into() }
        }
        ("GET", &[key]) => Request::Get { id, key: key.into() },
        _ => return Some(USAGE.into()),
    };
    let is_set = matches!(request, Request::Set { .. });
    let (client, reply) = sync_channel(1);
    server.send(Arrival::Request(request, client)).ok()?;
    Some(match reply.recv_timeout(SCRATCH_REQUEST_TIMEOUT) {
        Ok(Reply { error: Some(it), .. }) => {
            format!("ERROR {}", shorten(&it, SCRATCH_SHOWN_BYTES_MAX))
        }
        Ok(_) if is_set => "OK".into(),
        Ok(Reply { value, .. }) => json!(value).to_string(),
        Err(_) => "UNKNOWN the server has not replied; a SET may still be applied".into(),
    })
}
