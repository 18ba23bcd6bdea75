//! Inquiries: one request and one answer, on a connection of their own to a peer port.
//!
//! The request takes the place of the hello, so it is authenticated like any peer connection. It
//! names places and the cluster of `cluster.toml`, because its sender may have no server id yet.
//! The contents are opaque here.
//!
//! Request and answer may be longer than a packet. Each ends with a packet that is not full.

use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};

use super::checks::check_version;
use super::wire::{self, ANSWER, HELLO, INQUIRY, Packet, REFUSAL};
use super::{HANDSHAKE_TIMEOUT, HandshakeError, PEER_PROTOCOL_VERSION, Refusal};
use super::{authenticate, escape, message, refuse, send_refusal};
use crate::config::limits::{
    CLUSTER_NAME_BYTES_MAX, HANDSHAKE_BYTES_MAX, INQUIRY_ANSWER_BYTES_MAX, INQUIRY_BYTES_MAX,
};
use crate::config::naming;
use crate::raft::types::ServerId;
use crate::transport::channel::Channel;
use crate::transport::frame::to_bytes;

/// How long a TLS connection that has carried a report waits for the next request.
const INQUIRY_IDLE_MS_MAX: u64 = 1500;

/// How long such a connection is used. The next one checks the certificates again.
const INQUIRY_CONNECTION_MS_MAX: u64 = 30_000;

/// How a server without a server id refuses a hello.
const EMPTY_REFUSAL: &str = "its data directory is empty, and it has no server id yet";

/// The refusal of a server that is neither empty nor running. It counts as no answer.
pub(crate) const STARTING: &str = "it is starting";

/// The refusal of a server that FAULT CRASH has stopped.
pub(crate) const CRASHED: &str = "it has crashed";

/// How a server refuses an empty server's inquiry during FAULT PAUSE.
pub(crate) const PAUSED: &str = "it is paused";

/// What a request is about. Add variants at the end.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Topic {
    /// An empty server asks whether the cluster exists, or for admission.
    Bootstrap,
    /// A follower passes on an operator's request.
    Relay,
    /// A server gathers its peers' reports for the dashboard.
    Report,
    /// A server lists, kills or unblocks a peer's clients.
    Clients,
    /// A server reports that it is overloaded.
    Overload,
    /// The leader is about to remove the receiver.
    Removal,
}

/// What the connection shows about the sender of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Origin {
    /// It has the certificate of the place that it names.
    Certified,
    ThisHost,
    Unknown,
}

/// One end of an inquiry, as `cluster.toml` names it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Party {
    cluster: String,
    pub(crate) place: u32,
}

impl Party {
    /// Accepts the ids of a restored cluster and of a replacement too.
    pub(crate) fn new(cluster: &str, server: u32) -> Party {
        let cluster = naming::configured_cluster(cluster).to_owned();
        Party { cluster, place: naming::place(server) }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Request {
    /// Under TLS, the receiver has checked it against the certificate.
    pub(crate) sender: Party,
    /// The place that the sender means to reach.
    pub(crate) receiver: u32,
    pub(crate) topic: Topic,
    pub(crate) body: Vec<u8>,
}

/// Sends the request, and returns the answer.
pub(in crate::transport) fn ask(
    channel: Channel<'_>,
    request: &Request,
    deadline: Instant,
) -> Result<Vec<u8>, HandshakeError> {
    send(channel, INQUIRY, &to_bytes(request), INQUIRY_BYTES_MAX, deadline)?;
    let first = wire::receive(channel, deadline)?;
    if first.kind == REFUSAL {
        return Err(HandshakeError::RefusedByPeer(escape(&String::from_utf8_lossy(&first.body))));
    }
    receive(channel, ANSWER, first, INQUIRY_ANSWER_BYTES_MAX, deadline)
}

/// Checks the request that begins with `first`, and replies with the answer or the refusal that
/// `respond` returns.
pub(in crate::transport) fn answer(
    channel: Channel<'_>,
    first: Packet,
    ours: &Party,
    deadline: Instant,
    respond: impl FnOnce(Request) -> Result<Vec<u8>, String>,
) -> Result<(), HandshakeError> {
    let bytes = receive(channel, INQUIRY, first, INQUIRY_BYTES_MAX, deadline)?;
    let request: Request = postcard::from_bytes(&bytes).map_err(|_| message::undecodable())?;
    if request.sender.cluster.len() > CLUSTER_NAME_BYTES_MAX {
        return Err(HandshakeError::Malformed("its cluster id is too long"));
    }
    authenticate(channel, ServerId(request.sender.place), deadline)?;
    check(&request, ours).map_err(|refusal| refuse(channel, refusal, deadline))?;
    match respond(request) {
        // The sender may have stopped waiting, which is no fault of either side.
        Ok(answer) => drop(send(channel, ANSWER, &answer, INQUIRY_ANSWER_BYTES_MAX, deadline)),
        Err(reason) => send_refusal(channel, &reason, deadline),
    }
    Ok(())
}

/// Like [`answer`], but a TLS connection stays open for a while after a report.
pub(in crate::transport) fn answer_all(
    channel: Channel<'_>,
    mut first: Packet,
    ours: &Party,
    mut deadline: Instant,
    respond: &dyn Fn(Request) -> Result<Vec<u8>, String>,
) -> Result<(), HandshakeError> {
    let closes_at = Instant::now() + Duration::from_millis(INQUIRY_CONNECTION_MS_MAX);
    loop {
        let mut is_report = false;
        answer(channel, first, ours, deadline, |request| {
            is_report = request.topic == Topic::Report;
            respond(request)
        })?;
        if !is_report || channel.session.is_none() || Instant::now() >= closes_at {
            return Ok(());
        }
        let idle_until = Instant::now() + Duration::from_millis(INQUIRY_IDLE_MS_MAX);
        let Ok(next) = wire::receive(channel, idle_until) else { return Ok(()) };
        first = next;
        deadline = Instant::now() + HANDSHAKE_TIMEOUT;
    }
}

/// An empty server's reply to a hello. Returns the dialler, which has data of this cluster, and
/// the peer address that it has named.
pub(in crate::transport) fn refuse_hello(
    channel: Channel<'_>,
    packet: &Packet,
    ours: &Party,
    deadline: Instant,
) -> Result<(ServerId, Option<String>), HandshakeError> {
    check_version(packet.version).map_err(|refusal| refuse(channel, refusal, deadline))?;
    if packet.kind != HELLO {
        return Err(HandshakeError::Malformed("neither a hello nor an inquiry"));
    }
    let hello = message::decode_hello(&packet.body)?.0;
    let dialler = hello.identity;
    authenticate(channel, dialler.server, deadline)?;
    let cluster = super::configured_id(&dialler.cluster_id);
    check_cluster(cluster, ours).map_err(|refusal| refuse(channel, refusal, deadline))?;
    send_refusal(channel, EMPTY_REFUSAL, deadline);
    Ok((dialler.server, hello.introduction.map(|it| it.peer)))
}

/// Whether a hello was refused only because the peer has not founded or joined the cluster yet.
pub(crate) fn is_empty_refusal(error: &HandshakeError) -> bool {
    matches!(error, HandshakeError::RefusedByPeer(reason) if reason == EMPTY_REFUSAL)
        || matches!(error, HandshakeError::NoSecretYet)
}

fn check(request: &Request, ours: &Party) -> Result<(), Refusal> {
    check_cluster(&request.sender.cluster, ours)?;
    let expected = ServerId(request.receiver);
    let found = ServerId(ours.place);
    if expected == found { Ok(()) } else { Err(Refusal::Server { expected, found }) }
}

fn check_cluster(theirs: &str, ours: &Party) -> Result<(), Refusal> {
    match theirs == ours.cluster {
        true => Ok(()),
        false => Err(Refusal::Cluster { theirs: theirs.to_owned(), ours: ours.cluster.clone() }),
    }
}

fn send(
    channel: Channel<'_>,
    kind: u8,
    bytes: &[u8],
    bytes_max: usize,
    deadline: Instant,
) -> Result<(), HandshakeError> {
    if bytes.len() > bytes_max {
        return Err(HandshakeError::Malformed("it is too long"));
    }
    channel.socket.set_nodelay(true)?;
    let (full, last) = bytes.as_chunks::<HANDSHAKE_BYTES_MAX>();
    full.iter().map(|part| &part[..]).chain([last]).try_for_each(|part| {
        let packet = Packet { version: PEER_PROTOCOL_VERSION, kind, body: part.to_vec() };
        wire::send(channel, &packet, deadline)
    })
}

fn receive(
    channel: Channel<'_>,
    kind: u8,
    mut packet: Packet,
    bytes_max: usize,
    deadline: Instant,
) -> Result<Vec<u8>, HandshakeError> {
    let mut bytes = Vec::new();
    loop {
        if packet.kind != kind {
            return Err(HandshakeError::Malformed("not part of an inquiry"));
        }
        if bytes.len() + packet.body.len() > bytes_max {
            return Err(HandshakeError::Malformed("it is too long"));
        }
        bytes.extend_from_slice(&packet.body);
        if packet.body.len() < HANDSHAKE_BYTES_MAX {
            return Ok(bytes);
        }
        packet = wire::receive(channel, deadline)?;
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;
    use std::net::{TcpListener, TcpStream};
    use std::thread;
    use std::time::Duration;

    use super::*;

    /// Runs `client` against place 2 of the cluster `blue`, which echoes the body.
    fn against_echo<T>(
        client: impl FnOnce(Channel<'_>, Instant) -> T,
    ) -> (T, Result<(), HandshakeError>) {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
        let socket = TcpStream::connect(listener.local_addr().expect("it is bound"));
        let deadline = Instant::now() + Duration::from_secs(20);
        let server = thread::spawn(move || {
            let (socket, _) = listener.accept().expect("a client has connected");
            let channel = Channel::plain(&socket);
            let ours = Party::new("blue~1f", 1002);
            answer(channel, wire::receive(channel, deadline)?, &ours, deadline, |it| Ok(it.body))
        });
        let socket = socket.expect("the listener is open");
        (client(Channel::plain(&socket), deadline), server.join().expect("it does not panic"))
    }

    fn echo(cluster: &str, receiver: u32, body: &[u8]) -> Result<Vec<u8>, String> {
        let sender = Party::new(cluster, 1);
        let request = Request { sender, receiver, topic: Topic::Bootstrap, body: body.to_vec() };
        against_echo(|channel, deadline| ask(channel, &request, deadline))
            .0
            .map_err(|error| error.to_string())
    }

    #[test]
    fn requests_and_answers_arrive_whole_wherever_a_packet_ends() {
        for length in [0, 1, 4000].into_iter().chain(500..=513) {
            assert_eq!(echo("blue", 2, &vec![7; length]), Ok(vec![7; length]));
        }
    }

    #[test]
    fn an_inquiry_for_another_cluster_or_place_is_refused() {
        assert!(echo("green", 2, b"").is_err_and(|it| it.contains("their cluster id is")));
        assert!(echo("blue", 3, b"").is_err_and(|it| it.contains("n3 was expected here")));
    }

    #[test]
    fn an_oversized_request_is_not_read_to_its_end() {
        let bytes = vec![0; 2 * INQUIRY_BYTES_MAX];
        let (_, answered) =
            against_echo(|channel, deadline| send(channel, INQUIRY, &bytes, usize::MAX, deadline));
        assert_matches!(answered, Err(HandshakeError::Malformed("it is too long")));
    }
}
