//! A student's program as a real cluster: with a clock, files that are synced, and TCP.
//!
//! Each server has a thread that feeds events to its process. The servers share nothing, so they
//! can run in one terminal or in several.

mod disk;
mod network;

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::io::{self, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::sync::mpsc::{self, Receiver, SyncSender};
use std::thread;
use std::time::{Duration, Instant};

use self::disk::Disk;
use self::network::Arrival;
use super::program::{Echo, Program};
use super::properties::Violation;
use super::protocol::{Event, Input, Outgoing, RANDOM_BOUND, Reply};
use crate::lab::course::CourseError;
use crate::lab::course::scratch::limits::SCRATCH_REQUEST_TIMEOUT;
use crate::raft::types::ServerId;

const TICK: Duration = Duration::from_millis(20);
/// How long a server stays down after `CRASH`: longer than any election timeout.
const DOWNTIME: Duration = Duration::from_secs(3);

struct Server {
    id: ServerId,
    disk: Disk,
    arrivals: Receiver<Arrival>,
    peers: BTreeMap<ServerId, SyncSender<String>>,
    /// The clients that wait for a reply, and since when.
    clients: BTreeMap<u64, (SyncSender<Reply>, Instant)>,
}

/// Runs all `size` servers, or `only` one, until a program or a disk fails.
pub fn run_cluster(
    program: &Program,
    size: u32,
    only: Option<u32>,
    first_port: u16,
) -> Result<Infallible, CourseError> {
    let address = |id: u32| SocketAddr::from((Ipv4Addr::LOCALHOST, first_port + (id - 1) as u16));
    let (failed, failure) = mpsc::channel();
    for id in only.map_or(1..=size, |id| id..=id).map(ServerId) {
        let own = address(id.0);
        let listener = TcpListener::bind(own).map_err(|error| {
            CourseError::Failed(format!("cannot listen on {own}: {error}. Choose another --port"))
        })?;
        let path = program.directory.join(format!("data/server-{}-of-{size}.jsonl", id.0));
        let disk = Disk::open(&path).map_err(|it| CourseError::io("open", &path, &it))?;
        let peers = (1..=size).map(|it| (ServerId(it), network::connect(address(it)))).collect();
        let arrivals = network::listen(listener, size);
        let mut server = Server { id, disk, arrivals, peers, clients: BTreeMap::new() };
        server.announce(&format!("listens: nc {} {}", own.ip(), own.port()));
        let program = program.clone();
        let failed = failed.clone();
        thread::spawn(move || {
            let Err(error) = server.run(&program);
            failed.send(CourseError::Failed(format!("{id} has stopped: {error}")))
        });
    }
    Err(failure.recv().expect("this thread holds a sender"))
}

impl Server {
    fn announce(&self, text: &str) {
        let _ = writeln!(io::stdout(), "{} {text}", self.id);
    }

    fn run(&mut self, program: &Program) -> io::Result<Infallible> {
        loop {
            self.run_until_crash(program)?;
            self.announce(&format!("has crashed, and restarts in {DOWNTIME:?}"));
            self.clients.clear();
            let end = Instant::now() + DOWNTIME;
            while let Some(rest) = end.checked_duration_since(Instant::now()) {
                drop(self.arrivals.recv_timeout(rest));
            }
        }
    }

    fn run_until_crash(&mut self, program: &Program) -> io::Result<()> {
        let failed = |it: Violation| io::Error::other(it.detail);
        let mut process = program.spawn(Echo::Stderr).map_err(failed)?;
        let disk = self.disk.recover()?;
        let servers = self.peers.keys().map(|it| it.0).collect();
        let mut count = disk.len();
        let mut seq = 0;
        let mut status = None;
        let mut next_tick = Instant::now();
        let mut next = Some(Event::Start { id: self.id, servers, disk, picture: false });
        while let Some(event) = &next.take().or_else(|| self.wait(&mut next_tick)) {
            seq += 1;
            let input = Input { seq, random: fastrand::usize(..RANDOM_BOUND), event };
            let (answer, _) = process.exchange(&input).map_err(failed)?;
            if status.replace((answer.role, answer.term)) != status {
                self.announce(&format!("is {} in term {}", answer.role.name(), answer.term));
            }
            for Outgoing { to, message } in answer.send.unwrap_or_default() {
                // A full queue loses the message, as a network may.
                let _ = self.peers[&to].try_send(format!("PEER {} {message}\n", self.id.0));
            }
            for reply in answer.reply.unwrap_or_default() {
                if let Some((client, _)) = self.clients.remove(&reply.id) {
                    let _ = client.try_send(reply);
                }
            }
            if let Some(records) = answer.write.filter(|it| !it.is_empty()) {
                let write = if answer.replace == Some(true) { Disk::replace } else { Disk::append };
                write(&mut self.disk, &records)?;
                count += records.len();
                next = Some(Event::Durable { count });
            }
        }
        Ok(())
    }

    /// The next event, or `None` if a client asks for a crash.
    fn wait(&mut self, next_tick: &mut Instant) -> Option<Event> {
        let rest = next_tick.checked_duration_since(Instant::now());
        match rest.and_then(|it| self.arrivals.recv_timeout(it).ok()) {
            Some(Arrival::Crash) => None,
            Some(Arrival::Message(from, message)) => Some(Event::Message { from, message }),
            Some(Arrival::Request(request, client)) => {
                self.clients.insert(request.id(), (client, Instant::now()));
                Some(Event::Request { request })
            }
            None => {
                *next_tick = Instant::now() + TICK;
                self.clients.retain(|_, (_, since)| since.elapsed() < SCRATCH_REQUEST_TIMEOUT);
                Some(Event::Tick)
            }
        }
    }
}
