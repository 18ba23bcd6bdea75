//! Holds the clients that connect while the server is still recovering.
//!
//! Most starts take less than a second, and such a client is admitted afterwards without noticing.
//! During a longer start, a client that sends a request is answered here (`early_requests.rs`), and
//! is disconnected when the start ends. Nothing has been read from the others, so they can stay.

use std::io::ErrorKind;
use std::mem;
use std::net::{Shutdown, SocketAddr};
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex};

use super::early_requests::{EarlySession, Outcome};
use super::progress::Progress;
use crate::kv::reply::{Refused, Reply};
use crate::node::client::ClientSocket;
use crate::node::services::auth::passwords::Digest;
use crate::protocol::Protocol;

/// No client is refused during this first part of a start.
const GRACE: Duration = Duration::from_secs(1);

const CHECK_INTERVAL: Duration = Duration::from_millis(10);

/// How long a connection lasts once its client waits for the start, or has got `LOADING`. Behind a
/// proxy, only a new connection can reach another server. ioredis gives up after 20 attempts.
const WAITING_TIMEOUT: Duration = Duration::from_secs(3);
const REFUSED_TIMEOUT: Duration = Duration::from_secs(1);

/// How long a disconnected client has to read its replies.
const LINGER: Duration = Duration::from_secs(1);

/// Each waiting client takes a descriptor. Further ones wait in the listen backlog.
const WAITING_MAX: usize = 512;

/// A client that sends more gets one last `LOADING`, and is disconnected.
const INPUT_BYTES_MAX: usize = 16 * 1024;

/// Begins to serve a connection.
pub type Admit = Box<dyn Fn(ClientSocket, SocketAddr) + Send>;

/// The clients that wait for the start to finish.
pub struct StartupGate {
    progress: Progress,
    password: Option<Digest>,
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
    phase: Phase,
    received_bytes: usize,
}

enum Phase {
    /// Nothing has been read, so the client can be admitted.
    Silent,
    Answering {
        session: Box<EarlySession>,
        until: Option<Instant>,
    },
    /// Its input is discarded. Unread input would make the system reset the connection, which can
    /// destroy the replies.
    Discarding {
        until: Instant,
    },
}

impl StartupGate {
    /// `password` is the one that `[auth] password_file` holds.
    pub fn new(progress: Progress, password: Option<Digest>) -> StartupGate {
        StartupGate { progress, password, state: Mutex::default(), changed: Condvar::new() }
    }

    /// Blocks while too many clients wait.
    pub fn wait_for_capacity(&self) {
        let mut state = self.state.lock();
        while state.admit.is_none() && state.waiting.len() >= WAITING_MAX {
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
            Some(admit) => admit(socket, address),
            None => {
                let phase = Phase::Silent;
                state.waiting.push(Waiting { socket, address, phase, received_bytes: 0 });
            }
        }
    }

    /// Admits the silent clients and all later ones, and disconnects the others.
    pub fn open(&self, admit: Admit) {
        let mut state = self.state.lock();
        for mut client in mem::take(&mut state.waiting) {
            match client.phase {
                Phase::Silent => admit(client.socket, client.address),
                // A request that has arrived gets an error, and not an unknown outcome.
                _ => _ = self.check_client(&mut client, Instant::now(), Some(Duration::ZERO)),
            }
        }
        state.admit = Some(admit);
        self.changed.notify_all();
    }

    /// The body of a thread that answers the waiting clients until the gate opens.
    pub fn answer_requests(&self) {
        let mut state = self.state.lock();
        while state.admit.is_none() {
            self.check(&mut state, Instant::now());
            self.changed.wait_for(&mut state, CHECK_INTERVAL);
        }
    }

    fn check(&self, state: &mut State, now: Instant) {
        if now - self.progress.started >= GRACE {
            // Clients that are kept must not leave others in the listen backlog.
            let timeout = (state.waiting.len() > WAITING_MAX / 2).then_some(REFUSED_TIMEOUT);
            state.waiting.retain_mut(|client| self.check_client(client, now, timeout));
            self.changed.notify_all();
        }
    }

    /// Answers what the client has sent, and keeps it for at most `timeout` from now. Returns
    /// whether to keep its socket.
    fn check_client(&self, client: &mut Waiting, now: Instant, timeout: Option<Duration>) -> bool {
        let (input, is_open) = client.receive();
        if matches!(client.phase, Phase::Silent) && !input.is_empty() {
            let session = Box::new(EarlySession::new(self.password, client.socket.is_sentinel));
            client.phase = Phase::Answering { session, until: None };
        }
        let (session, until) = match &mut client.phase {
            Phase::Silent => return is_open,
            Phase::Discarding { until } => return is_open && now < *until,
            Phase::Answering { session, until } => (session, until),
        };
        let seconds = (now - self.progress.started).as_secs();
        let loading = Reply::from(Refused::Loading { doing: self.progress.stage(), seconds });
        let mut output = Vec::new();
        let mut outcome = session.answer(&input, &loading, &mut output);
        if client.received_bytes > INPUT_BYTES_MAX && outcome < Outcome::Stalled {
            Protocol::FALLBACK.encode_into(&loading, &mut output);
            outcome = Outcome::Ended;
        }
        let is_sent = output.is_empty()
            || client.socket.send_nonblocking(&output).is_ok_and(|bytes| bytes == output.len());
        let own_timeout = match outcome {
            Outcome::Answered => None,
            Outcome::Informed | Outcome::Stalled => Some(WAITING_TIMEOUT),
            Outcome::Refused => Some(REFUSED_TIMEOUT),
            Outcome::Ended => Some(Duration::ZERO),
        };
        *until = timeout.into_iter().chain(own_timeout).map(|it| now + it).chain(*until).min();
        if until.is_some_and(|until| now >= until) || !is_sent {
            client.socket.shut_down(Shutdown::Write);
            client.phase = Phase::Discarding { until: now + LINGER };
        } else if let (Outcome::Stalled, Some(until)) = (outcome, *until) {
            client.phase = Phase::Discarding { until };
        }
        is_open
    }
}

impl Waiting {
    /// Empties the socket. Returns the input within [`INPUT_BYTES_MAX`], and whether more may come.
    fn receive(&mut self) -> (Vec<u8>, bool) {
        let (mut input, bytes_max) =
            (Vec::new(), INPUT_BYTES_MAX.saturating_sub(self.received_bytes));
        loop {
            match self.socket.receive_nonblocking(&mut input, &mut [0; 4096]) {
                Ok(0) => return (input, false),
                Ok(bytes) => self.received_bytes += bytes,
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) => return (input, error.kind() == ErrorKind::WouldBlock),
            }
            input.truncate(bytes_max);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead, BufReader, Read, Write};
    use std::net::{TcpListener, TcpStream};
    use std::thread;

    use crossbeam_channel::{Receiver, unbounded};

    use super::*;

    /// A gate that has been closed for this many seconds.
    fn gate(seconds: u64) -> (StartupGate, TcpListener) {
        let mut progress = Progress::new("reading");
        progress.started -= Duration::from_secs(seconds);
        (StartupGate::new(progress, None), TcpListener::bind("127.0.0.1:0").expect("a free port"))
    }

    fn connect(gate: &StartupGate, listener: &TcpListener) -> TcpStream {
        let client = TcpStream::connect(listener.local_addr().expect("it is bound"));
        let (socket, address) = listener.accept().expect("a client has connected");
        gate.enter(ClientSocket::plain(socket), address);
        client.expect("the listener is open")
    }

    fn open(gate: &StartupGate) -> Receiver<ClientSocket> {
        let (sender, admitted) = unbounded();
        gate.open(Box::new(move |socket, _| sender.send(socket).expect("the test is running")));
        admitted
    }

    fn read_line(socket: &TcpStream) -> String {
        let mut line = String::new();
        BufReader::new(socket).read_line(&mut line).expect("the socket is open");
        line
    }

    #[test]
    fn a_slow_start_refuses_requests_and_keeps_silent_clients() {
        let (gate, listener) = gate(7);
        let (active, silent) = (connect(&gate, &listener), connect(&gate, &listener));
        (&active).write_all(b"GET a\r\n").expect("it is open");
        let (line, admitted) = thread::scope(|scope| {
            scope.spawn(|| gate.answer_requests());
            (read_line(&active), open(&gate))
        });
        assert!(line.starts_with("-LOADING this server is starting, reading, 7 s"), "{line}");
        assert!(line.ends_with("\r\n"));
        assert_eq!((&active).read(&mut [0; 1]).expect("it was not reset"), 0);
        (&silent).write_all(b"PING\n").expect("it is open");
        assert_eq!(read_line(admitted.try_recv().expect("it was admitted").tcp()), "PING\n");
        assert!(admitted.is_empty());
    }

    /// Sends a request, and has the gate look at it at this time.
    fn send(gate: &StartupGate, mut client: &TcpStream, request: &[u8], now: Instant) {
        client.write_all(request).expect("it is open");
        let mut state = gate.state.lock();
        state.waiting[0].socket.tcp().peek(&mut [0; 1]).expect("the request arrives");
        gate.check(&mut state, now);
    }

    fn read_to_end(mut socket: &TcpStream) -> String {
        let mut text = String::new();
        socket.set_read_timeout(Some(Duration::from_secs(10))).expect("a socket option");
        socket.read_to_string(&mut text).expect("it was closed, and not reset");
        text
    }

    #[test]
    fn a_client_that_was_answered_is_never_admitted() {
        let (gate, listener) = gate(7);
        let client = connect(&gate, &listener);
        send(&gate, &client, b"SELECT 1\n", Instant::now());
        (&client).write_all(b"GET a\n").expect("it is open");
        gate.state.lock().waiting[0].socket.tcp().peek(&mut [0; 1]).expect("the request arrives");
        assert!(open(&gate).is_empty());
        assert!(read_to_end(&client).starts_with("+OK\n-LOADING"));
    }

    #[test]
    fn a_client_is_disconnected_after_a_while_so_that_it_can_try_another_server() {
        for (request, timeout) in [("INFO\n", WAITING_TIMEOUT), ("PING\n", REFUSED_TIMEOUT)] {
            let (gate, listener) = gate(7);
            let (client, start) = (connect(&gate, &listener), Instant::now());
            for now in [start, start + timeout - CHECK_INTERVAL, start + timeout] {
                send(&gate, &client, request.as_bytes(), now);
            }
            assert_eq!(read_to_end(&client).to_lowercase().matches("loading").count(), 3);
        }
    }

    #[test]
    fn a_long_request_gets_loading_without_being_kept() {
        let (gate, listener) = gate(7);
        let client = connect(&gate, &listener);
        (&client).write_all(b"*2\r\n$4\r\nECHO\r\n$1000000\r\n").expect("it is open");
        let text = thread::scope(|scope| {
            scope.spawn(|| gate.answer_requests());
            (&client).write_all(&[b'x'; 2 * INPUT_BYTES_MAX]).expect("it is open");
            (read_to_end(&client), open(&gate)).0
        });
        assert!(text.starts_with("-LOADING") && text.lines().count() == 1, "{text}");
    }

    #[test]
    fn a_quick_start_refuses_nothing() {
        let (gate, listener) = gate(0);
        let client = connect(&gate, &listener);
        send(&gate, &client, b"PING\n", gate.progress.started + GRACE - Duration::from_millis(1));
        let admitted = open(&gate);
        assert_eq!(read_line(admitted.try_recv().expect("it was admitted").tcp()), "PING\n");
        let later = connect(&gate, &listener);
        let socket = admitted.try_recv().expect("the gate is open");
        assert_eq!(socket.tcp().peer_addr().ok(), later.local_addr().ok());
    }

    #[test]
    fn disconnected_and_refused_clients_free_their_places() {
        let (gate, listener) = gate(2);
        drop(connect(&gate, &listener));
        let client = connect(&gate, &listener);
        (&client).write_all(b"PING\n").expect("it is open");
        let remaining = |now| {
            let mut state = gate.state.lock();
            gate.check(&mut state, now);
            state.waiting.len()
        };
        let now = Instant::now();
        while remaining(now) > 1 || gate.state.lock().waiting[0].received_bytes == 0 {
            assert!(now.elapsed() < Duration::from_secs(10), "one has left, one is refused");
        }
        (&client).write_all(b"PING\n").expect("the server still reads");
        assert_eq!(remaining(now + REFUSED_TIMEOUT), 1);
        assert_eq!(remaining(now + REFUSED_TIMEOUT + LINGER), 0);
    }
}
