//! Holds the clients that connect while the server is still recovering.
//!
//! Most starts take less than a second, and such a client is admitted afterwards without noticing.
//! During a longer start, its requests are answered here (`early_requests.rs`). The connection
//! stays open, and is admitted together with its set-up and the input that is still unanswered.

use std::io::ErrorKind;
use std::mem;
use std::net::{Shutdown, SocketAddr};
use std::time::{Duration, Instant};

use super::early_requests::{EarlySession, Input, SET_UP_BYTES_MAX};
use super::progress::Progress;
use crate::config::limits::REFUSED_PIPELINE_PAUSE_MS;
use crate::kv::reply::{Refused, Reply};
use crate::locks::{Condvar, Mutex};
use crate::node::client::ClientSocket;
use crate::node::client::connection::EarlyTraffic;
use crate::node::services::auth::passwords::Digest;

/// No client is refused during this first part of a start.
const GRACE: Duration = Duration::from_secs(1);

/// The sockets are checked at this interval for each [`CLIENTS_PER_INTERVAL`] of them.
const CHECK_INTERVAL: Duration = Duration::from_millis(10);
const CLIENTS_PER_INTERVAL: usize = 512;

const PAUSE: Duration = Duration::from_millis(REFUSED_PIPELINE_PAUSE_MS);

/// How long a disconnected client has to read its replies.
const LINGER: Duration = Duration::from_secs(1);

/// The input and output that all clients may have here, beyond [`SET_UP_BYTES_MAX`] each. A client
/// that needs more waits for the end of the start.
const SHARED_BYTES_MAX: usize = 8 * 1024 * 1024;

/// Begins to serve a connection.
pub type Admit = Box<dyn Fn(ClientSocket, SocketAddr, EarlyTraffic) + Send>;

/// The clients that wait for the start to finish.
pub struct StartupGate {
    progress: Progress,
    password: Option<Digest>,
    /// Each waiting client takes a descriptor. Further ones wait in the listen backlog.
    waiting_max: usize,
    state: Mutex<State>,
    /// Signalled when the gate opens or a waiting client leaves.
    changed: Condvar,
}

#[derive(Default)]
struct State {
    waiting: Vec<Waiting>,
    /// Set once the gate is open.
    admit: Option<Admit>,
}

struct Waiting {
    socket: ClientSocket,
    address: SocketAddr,
    session: EarlySession,
    /// When the unanswered input counts as paused, unless more arrives.
    pause_at: Option<Instant>,
    /// When the socket of a session that is over is closed. Until then its input is discarded,
    /// because unread input would make the system reset the connection and destroy the replies.
    close_at: Option<Instant>,
}

impl StartupGate {
    /// `password` is the one that `[auth] password_file` holds.
    pub fn new(progress: Progress, password: Option<Digest>, waiting_max: usize) -> StartupGate {
        let state = Default::default();
        let changed = Default::default();
        StartupGate { progress, password, waiting_max, state, changed }
    }

    /// Blocks while too many clients wait.
    pub fn wait_for_capacity(&self) {
        let mut state = self.state.lock();
        while state.admit.is_none() && state.waiting.len() >= self.waiting_max {
            self.changed.wait(&mut state);
        }
    }

    pub fn waiting_count(&self) -> usize {
        self.state.lock().waiting.len()
    }

    /// Admits a new connection, or holds it while the gate is closed.
    pub fn enter(&self, socket: ClientSocket, address: SocketAddr) {
        let mut state = self.state.lock();
        match &state.admit {
            Some(admit) => admit(socket, address, EarlyTraffic::default()),
            None => {
                let session = EarlySession::new(self.password, socket.is_sentinel);
                let pause_at = None;
                let close_at = None;
                state.waiting.push(Waiting { socket, address, session, pause_at, close_at });
            }
        }
    }

    /// Admits the waiting clients and all later ones.
    pub fn open(&self, admit: Admit) {
        let mut state = self.state.lock();
        for client in mem::take(&mut state.waiting).into_iter().filter(|it| !it.session.is_over) {
            admit(client.socket, client.address, client.session.traffic);
        }
        state.admit = Some(admit);
        self.changed.notify_all();
    }

    /// The body of a thread that answers the waiting clients until the gate opens.
    pub fn answer_requests(&self) {
        let mut state = self.state.lock();
        while state.admit.is_none() {
            self.check(&mut state, Instant::now());
            let intervals = 1 + state.waiting.len() / CLIENTS_PER_INTERVAL;
            self.changed.wait_for(&mut state, CHECK_INTERVAL * intervals as u32);
        }
    }

    fn check(&self, state: &mut State, now: Instant) {
        let elapsed = now - self.progress.started;
        if elapsed < GRACE {
            return;
        }
        let doing = self.progress.stage();
        let seconds = elapsed.as_secs();
        let loading = Reply::from(Refused::Loading { doing, seconds });
        let mut held_bytes: usize = state.waiting.iter().map(Waiting::held_bytes).sum();
        state.waiting.retain_mut(|client| {
            held_bytes -= client.held_bytes();
            let bytes_max = SET_UP_BYTES_MAX + SHARED_BYTES_MAX.saturating_sub(held_bytes);
            let is_kept = client.serve(&loading, bytes_max, now);
            held_bytes += client.held_bytes();
            is_kept
        });
        self.changed.notify_all();
    }
}

impl Waiting {
    fn held_bytes(&self) -> usize {
        self.session.traffic.unanswered.len() + self.session.traffic.unsent.len()
    }

    /// Answers what the client has sent. Returns whether to keep its socket.
    fn serve(&mut self, loading: &Reply, bytes_max: usize, now: Instant) -> bool {
        if let Some(close_at) = self.close_at {
            self.session.traffic.unanswered.clear();
            return self.receive(bytes_max, now) != Some(Input::Ended) && now < close_at;
        }
        if self.session.traffic.unsent.is_empty()
            && let Some(input) = self.receive(bytes_max, now)
        {
            self.session.answer(input, loading, bytes_max);
        }
        let unsent = &mut self.session.traffic.unsent;
        if !unsent.is_empty() {
            match self.socket.send_nonblocking(unsent) {
                Ok(bytes) => *unsent = unsent.split_off(bytes),
                Err(error) if error.kind() == ErrorKind::WouldBlock => {}
                Err(_) => return false,
            }
        }
        if self.session.is_over {
            self.socket.shut_down(Shutdown::Write);
            self.close_at = Some(now + LINGER);
        }
        true
    }

    /// Reads up to `bytes_max`. Returns the state of the input, if some of it may be answered now.
    fn receive(&mut self, bytes_max: usize, now: Instant) -> Option<Input> {
        let input = &mut self.session.traffic.unanswered;
        let earlier_bytes = input.len();
        while input.len() < bytes_max {
            match self.socket.receive_nonblocking(input, &mut [0; 4096]) {
                Ok(1..) => self.pause_at = Some(now + PAUSE),
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) if error.kind() == ErrorKind::WouldBlock => {
                    // Long input is no set-up, and need not be parsed at every check.
                    let is_new = earlier_bytes < input.len() && input.len() <= SET_UP_BYTES_MAX;
                    let pause = self.pause_at.take_if(|at| *at <= now).map(|_| Input::Paused);
                    return pause.or(is_new.then_some(Input::Arriving));
                }
                Ok(0) | Err(_) => return Some(Input::Ended),
            }
        }
        self.socket.is_read_closed().then_some(Input::Ended)
    }
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead, BufReader, Write};
    use std::net::{TcpListener, TcpStream};

    use crossbeam_channel::unbounded;

    use super::*;

    /// A gate that has been closed for this many seconds, and one client of it.
    fn gate_with_client(seconds: u64) -> (StartupGate, TcpStream) {
        let mut progress = Progress::new("reading");
        progress.started -= Duration::from_secs(seconds);
        let gate = StartupGate::new(progress, None, 1);
        let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
        let client = TcpStream::connect(listener.local_addr().expect("it is bound"));
        let (socket, address) = listener.accept().expect("a client has connected");
        gate.enter(ClientSocket::plain(socket), address);
        (gate, client.expect("the listener is open"))
    }

    /// Sends a request, and has the gate look at it at this time.
    fn send(gate: &StartupGate, mut client: &TcpStream, request: &[u8], now: Instant) {
        client.write_all(request).expect("it is open");
        let mut state = gate.state.lock();
        state.waiting[0].socket.tcp().peek(&mut [0; 1]).expect("the request arrives");
        gate.check(&mut state, now);
    }

    fn open(gate: &StartupGate) -> (ClientSocket, EarlyTraffic) {
        let (sender, admitted) = unbounded();
        gate.open(Box::new(move |socket, _, traffic| drop(sender.send((socket, traffic)))));
        admitted.try_recv().expect("the client is admitted")
    }

    fn read_line(socket: &TcpStream) -> String {
        let mut line = String::new();
        BufReader::new(socket).read_line(&mut line).expect("the socket is open");
        line
    }

    #[test]
    fn a_pipeline_is_refused_once_it_has_paused_and_is_otherwise_admitted_whole() {
        let (gate, client) = gate_with_client(7);
        let now = Instant::now();
        send(&gate, &client, b"SELECT 1\n", now);
        assert_eq!(read_line(&client), "+OK\n");
        send(&gate, &client, b"INCR a\n", now);
        gate.check(&mut gate.state.lock(), now + PAUSE);
        let line = read_line(&client);
        assert!(line.starts_with("-LOADING this server is starting, reading, 7 s"), "{line}");
        send(&gate, &client, b"INCR b\n", now + PAUSE);
        send(&gate, &client, b"INCR c\n", now + 2 * PAUSE);
        let (_, traffic) = open(&gate);
        assert_eq!(
            (traffic.set_up_requests, &traffic.unanswered[..]),
            (1, &b"INCR b\nINCR c\n"[..])
        );
    }

    #[test]
    fn a_quick_start_refuses_nothing() {
        let (gate, client) = gate_with_client(0);
        send(&gate, &client, b"PING\n", gate.progress.started + GRACE - Duration::from_millis(1));
        assert_eq!(read_line(open(&gate).0.tcp()), "PING\n");
    }

    #[test]
    fn a_client_that_has_gone_frees_its_place_even_if_its_request_waits() {
        let (gate, client) = gate_with_client(2);
        let start = Instant::now();
        send(&gate, &client, b"SUBSCRIBE news\n", start);
        drop(client);
        while gate.waiting_count() > 0 {
            gate.check(&mut gate.state.lock(), Instant::now());
            assert!(start.elapsed() < Duration::from_secs(10), "the place is still taken");
        }
    }
}
