//! Holds the clients that connect while the server is still recovering.
//!
//! Most starts take less than a second, and such a client is admitted afterwards without noticing.
//! During a longer start, a client that has sent a request is usually disconnected, so that it can
//! try another server (`early_requests.rs`). Nothing has been read from the others, so they can
//! stay.

use std::io::ErrorKind;
use std::mem;
use std::net::{Shutdown, SocketAddr};
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex};

use super::early_requests::Treatment;
use super::progress::Progress;
use crate::kv::reply::{Refused, Reply};
use crate::node::client::ClientSocket;
use crate::protocol::Protocol;

/// No client is refused during this first part of a start.
const GRACE: Duration = Duration::from_secs(1);

const CHECK_INTERVAL: Duration = Duration::from_millis(50);

/// How long a refused client has to read its error.
const LINGER: Duration = Duration::from_secs(1);

/// How long a client is kept that is setting up its connection. By default, ioredis gives up after
/// 20 attempts. But behind a proxy, only a new attempt can reach another server.
const DELAY: Duration = Duration::from_secs(3);

const INFO_REPLY: &[u8] = b"$26\r\n# Persistence\r\nloading:1\r\n\r\n";

/// Each waiting client takes a descriptor. Further ones wait in the listen backlog.
const WAITING_MAX: usize = 512;

/// How much of a refused client's input is kept, to see what it asks for.
const EXAMINED_BYTES: usize = 4096;

/// Begins to serve a connection.
pub type Admit = Box<dyn Fn(ClientSocket, SocketAddr) + Send>;

/// The clients that wait for the start to finish.
pub struct StartupGate {
    progress: Progress,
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
    /// Set once a request has been read and not answered, so that the client cannot be admitted.
    drop_at: Option<Instant>,
    /// When its first request was read.
    first_request_at: Option<Instant>,
}

impl StartupGate {
    pub fn new(progress: Progress) -> StartupGate {
        StartupGate { progress, state: Mutex::default(), changed: Condvar::new() }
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
            None => state.waiting.push(Waiting {
                socket,
                address,
                drop_at: None,
                first_request_at: None,
            }),
        }
    }

    /// Admits the waiting clients, and all later ones.
    pub fn open(&self, admit: Admit) {
        let mut state = self.state.lock();
        for client in mem::take(&mut state.waiting) {
            if client.drop_at.is_none() {
                admit(client.socket, client.address);
            }
        }
        state.admit = Some(admit);
        self.changed.notify_all();
    }

    /// The body of a thread that answers `LOADING` until the gate opens.
    pub fn refuse_requests(&self) {
        let mut state = self.state.lock();
        while state.admit.is_none() {
            self.check(&mut state, Instant::now());
            self.changed.wait_for(&mut state, CHECK_INTERVAL);
        }
    }

    fn check(&self, state: &mut State, now: Instant) {
        if now - self.progress.started >= GRACE {
            // Clients that are kept must not leave others in the listen backlog.
            let delay = if state.waiting.len() > WAITING_MAX / 2 { Duration::ZERO } else { DELAY };
            state.waiting.retain_mut(|client| self.check_client(client, now, delay));
            self.changed.notify_all();
        }
    }

    /// Answers the client if it has sent a request. Returns whether to keep its socket.
    fn check_client(&self, client: &mut Waiting, now: Instant, delay: Duration) -> bool {
        // Unread input would make the system reset the connection and destroy the error.
        let mut input = Vec::new();
        let is_open = loop {
            match client.socket.receive_nonblocking(&mut input, &mut [0; EXAMINED_BYTES]) {
                Ok(1..) => input.truncate(EXAMINED_BYTES),
                Ok(0) => break false,
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) => break error.kind() == ErrorKind::WouldBlock,
            }
        };
        match client.drop_at {
            Some(drop_at) => is_open && now < drop_at,
            None if !input.is_empty() => self.answer(client, &input, now, delay),
            None => is_open,
        }
    }

    /// Returns whether to keep the socket.
    fn answer(&self, client: &mut Waiting, input: &[u8], now: Instant, delay: Duration) -> bool {
        let (mut bytes, kept_until) =
            (Vec::new(), *client.first_request_at.get_or_insert(now) + delay);
        match Treatment::of(input, client.socket.is_sentinel) {
            // A longer input may have lost requests.
            Treatment::Inform(count) if input.len() < EXAMINED_BYTES => {
                bytes = INFO_REPLY.repeat(count);
                if now < kept_until {
                    return client
                        .socket
                        .send_nonblocking(&bytes)
                        .is_ok_and(|it| it == bytes.len());
                }
            }
            Treatment::Delay => {
                client.drop_at = Some(kept_until);
                return true;
            }
            Treatment::Disconnect => {}
            Treatment::Refuse | Treatment::Inform(_) => {
                let seconds = (now - self.progress.started).as_secs();
                let reply = Reply::from(Refused::Loading { doing: self.progress.stage(), seconds });
                Protocol::FALLBACK.encode_into(&reply, &mut bytes);
            }
        }
        client.drop_at = Some(now + LINGER);
        let is_open = bytes.is_empty() || client.socket.send_nonblocking(&bytes).is_ok();
        client.socket.shut_down(Shutdown::Write);
        is_open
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
        (StartupGate::new(progress), TcpListener::bind("127.0.0.1:0").expect("a free port"))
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
        (&active).write_all(b"GET a\r\nGET b\r\n").expect("it is open");
        let (line, admitted) = thread::scope(|scope| {
            scope.spawn(|| gate.refuse_requests());
            (read_line(&active), open(&gate))
        });
        assert!(line.starts_with("-LOADING this server is starting, reading, 7 s"), "{line}");
        assert!(line.ends_with("\r\n"));
        assert_eq!((&active).read(&mut [0; 1]).expect("it was not reset"), 0);
        (&silent).write_all(b"PING\n").expect("it is open");
        assert_eq!(read_line(admitted.try_recv().expect("it was admitted").tcp()), "PING\n");
        assert!(admitted.is_empty());
    }

    #[test]
    fn a_client_that_waits_for_the_end_of_loading_keeps_its_connection() {
        let (gate, listener) = gate(7);
        let client = connect(&gate, &listener);
        (&client).write_all(b"*1\r\n$4\r\ninfo\r\n").expect("it is open");
        let mut reply = [0; INFO_REPLY.len()];
        let admitted = thread::scope(|scope| {
            scope.spawn(|| gate.refuse_requests());
            let _shown_below = (&client).read_exact(&mut reply);
            open(&gate)
        });
        assert!(reply.ends_with(b"loading:1\r\n\r\n"), "{reply:?}");
        assert_eq!(admitted.len(), 1);
    }

    #[test]
    fn a_client_that_keeps_asking_is_disconnected_so_that_it_can_try_another_server() {
        let (gate, listener) = gate(7);
        let (client, start) = (connect(&gate, &listener), Instant::now());
        for now in [start, start + DELAY] {
            (&client).write_all(b"*1\r\n$4\r\ninfo\r\n").expect("it is open");
            let mut state = gate.state.lock();
            state.waiting[0].socket.tcp().peek(&mut [0; 1]).expect("the request arrives");
            gate.check(&mut state, now);
            assert_eq!(state.waiting[0].drop_at.is_some(), now > start);
        }
        let mut replies = Vec::new();
        (&client).read_to_end(&mut replies).expect("it was not reset");
        assert_eq!(replies, INFO_REPLY.repeat(2));
    }

    #[test]
    fn a_quick_start_refuses_nothing() {
        let (gate, listener) = gate(0);
        let client = connect(&gate, &listener);
        (&client).write_all(b"PING\n").expect("it is open");
        {
            let mut state = gate.state.lock();
            state.waiting[0].socket.tcp().peek(&mut [0; 1]).expect("the request arrives");
            gate.check(&mut state, gate.progress.started + GRACE - Duration::from_millis(1));
            assert_eq!(state.waiting[0].drop_at, None);
        }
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
        while remaining(now) > 1 || gate.state.lock().waiting[0].drop_at.is_none() {
            assert!(now.elapsed() < Duration::from_secs(10), "one has left, one is refused");
        }
        (&client).write_all(b"PING\n").expect("the server still reads");
        assert_eq!(remaining(now + LINGER / 2), 1);
        assert_eq!(remaining(now + LINGER), 0);
    }
}
