//! Proves to a peer without TLS that this server belongs to the cluster, without sending a secret.
//!
//! A server with data has the cluster's random [secret](crate::kv::users::PeerSecret), which no
//! change of a password affects. A server without data has only its password file. It derives the
//! hash that the others have stored for that password, and uses that as its key.
//!
//! ```text
//! dialler ──▶ its challenge, and whether it lacks the secret
//!         ◀── the acceptor's challenge and tags, and whether it will send the secret
//!         ──▶ the dialler's tags
//!         ◀── the secret, if the dialler lacks it and has proved a password
//!         ──▶ the hello, inquiry or fault
//! ```
//!
//! A tag is an HMAC of both challenges, the sender's role and the acceptor's place. So it cannot be
//! replayed, reflected, or fetched from another server.
//!
//! With a tag of a password, a stranger could guess that password offline. So a server sends one
//! only while it lacks the secret, and only to an address that it has dialled. As an acceptor, it
//! signs with the secret that it has been sent. The log, which it is about to get over the same
//! network, has that secret too.
//!
//! The proof covers only the start of a connection. Only TLS protects the traffic itself.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, LazyLock};
use std::thread;
use std::time::{Duration, Instant};

use ring::hmac;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::wire::{self, PROOF, Packet, REFUSAL};
use super::{HandshakeError, PEER_PROTOCOL_VERSION, Refusal, escape, message, refuse};
use crate::locks::{Mutex, RwLock};
use crate::transport::channel::Channel;
use crate::transport::frame::to_bytes;

/// How many different salts a challenge names. The other side computes a slow hash for each.
pub(crate) const SALTS_MAX: usize = 8;

/// Slows down whoever guesses passwords at the peer port.
const FAILURE_DELAY: Duration = Duration::from_millis(100);

/// The refusal of a first packet that no proof precedes. The dialler then tries again with one.
const NEEDS_PROOF: &str = "the cluster has a password, so a peer without TLS must prove a secret";

pub(crate) type Key = [u8; 32];
type Tag = [u8; 32];

/// The number of iterations and the salt of a stored password.
pub(crate) type Salt = (u32, [u8; 16]);

/// Computes the slow hash of this server's password, unless the salt is unacceptable.
pub(crate) type Hasher = Box<dyn Fn(Salt) -> Option<Key> + Send + Sync>;

/// The stored passwords that admit a server which lacks the secret.
pub(crate) type Passwords = Vec<(Salt, Key)>;

/// What a server knows from its log.
pub(crate) struct ClusterKeys {
    pub(crate) secret: Key,
    /// Finding them visits all users, which a change of one user should not wait for.
    pub(crate) passwords: LazyLock<Passwords, Box<dyn FnOnce() -> Passwords + Send>>,
    /// A peer that proves none of these is refused.
    pub(crate) is_required: bool,
}

/// The keys of one server.
#[derive(Default)]
pub struct PeerKeys {
    place: u32,
    cluster: RwLock<Option<Arc<ClusterKeys>>>,
    hasher: Option<Hasher>,
    /// The latest results of `hasher`.
    hashes: Mutex<Vec<(Salt, Key)>>,
    /// Until `cluster` is set: by place, what this server has learned when it last dialled there.
    learned: Mutex<BTreeMap<u32, Learned>>,
}

enum Learned {
    Secret(Key),
    /// A server of release 0.2.0 sends no secret. If no other does, these hashes of the password
    /// are all that this server can prove to the leader that dials it.
    Passwords(Vec<Key>),
}

#[derive(Serialize, Deserialize)]
struct Challenge {
    nonce: [u8; 16],
    salts: Vec<Salt>,
}

impl PeerKeys {
    pub(crate) fn new(place: u32, hasher: Option<Hasher>) -> PeerKeys {
        PeerKeys { place, hasher, ..PeerKeys::default() }
    }

    pub(crate) fn set(&self, keys: Option<ClusterKeys>) {
        *self.cluster.write() = keys.map(Arc::new);
    }

    /// Whether a connection without TLS needs a proof.
    pub(in crate::transport) fn are_required(&self) -> bool {
        self.cluster.read().as_ref().is_some_and(|it| it.is_required)
    }

    fn challenge(&self) -> Challenge {
        let mut challenge = Challenge { nonce: [0; 16], salts: Vec::new() };
        getrandom::fill(&mut challenge.nonce).expect("the system provides random bytes");
        for (salt, _) in self.cluster.read().iter().flat_map(|it| &*it.passwords) {
            if challenge.salts.len() < SALTS_MAX && !challenge.salts.contains(salt) {
                challenge.salts.push(*salt);
            }
        }
        challenge
    }

    fn secret(&self) -> Option<Key> {
        self.cluster.read().as_ref().map(|it| it.secret)
    }

    fn dialler_keys(&self, theirs: &Challenge) -> Vec<Key> {
        match self.secret() {
            Some(secret) => vec![secret],
            None => theirs.salts.iter().take(SALTS_MAX).filter_map(|it| self.hash(*it)).collect(),
        }
    }

    fn acceptor_keys(&self) -> Vec<Key> {
        if let Some(secret) = self.secret() {
            return vec![secret];
        }
        let mut secrets = BTreeSet::new();
        let mut passwords = BTreeSet::new();
        for learned in self.learned.lock().values() {
            match learned {
                Learned::Secret(secret) => secrets.extend([*secret]),
                Learned::Passwords(hashes) => passwords.extend(hashes.iter().copied()),
            }
        }
        let keys = if secrets.is_empty() { passwords } else { secrets };
        keys.into_iter().take(SALTS_MAX).collect()
    }

    fn hash(&self, salt: Salt) -> Option<Key> {
        let mut hashes = self.hashes.lock();
        if let Some((_, key)) = hashes.iter().find(|(known, _)| *known == salt) {
            return Some(*key);
        }
        let key = self.hasher.as_ref()?(salt)?;
        hashes.insert(0, (salt, key));
        hashes.truncate(2 * SALTS_MAX);
        Some(key)
    }

    /// The keys that a peer must prove one of, if any.
    fn required(&self) -> Option<Arc<ClusterKeys>> {
        self.cluster.read().clone().filter(|it| it.is_required)
    }
}

impl ClusterKeys {
    fn accept(&self, text: &[u8], tags: &[Tag]) -> bool {
        self.passwords.iter().map(|(_, key)| key).chain([&self.secret]).any(|key| {
            let key = hmac::Key::new(hmac::HMAC_SHA256, key);
            tags.iter().any(|tag| hmac::verify(&key, text, tag).is_ok())
        })
    }
}

fn sign(text: &[u8], keys: &[Key]) -> Vec<Tag> {
    let sign = |key: &Key| hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), text);
    keys.iter().map(|key| sign(key).as_ref().try_into().expect("it has 32 bytes")).collect()
}

/// What the dialler and the acceptor sign.
fn texts(dialler: &Challenge, acceptor: &Challenge, acceptor_place: u32) -> [Vec<u8>; 2] {
    ["dialler", "acceptor"].map(|role| to_bytes(&(role, dialler, acceptor, acceptor_place)))
}

/// Runs the dialler's side, with the server in `place`.
pub(in crate::transport) fn initiate(
    channel: Channel<'_>,
    keys: &PeerKeys,
    place: u32,
    deadline: Instant,
) -> Result<(), HandshakeError> {
    let ours = keys.challenge();
    let lacks_secret = keys.secret().is_none();
    send(channel, &(&ours, lacks_secret), deadline)?;
    let reply = wire::receive(channel, deadline)?;
    let (theirs, tags): (Challenge, Vec<Tag>) = decode(&reply)?;
    let sends_secret = decode::<(Challenge, Vec<Tag>, bool)>(&reply).ok().map(|(.., it)| it);
    let [dialler, acceptor] = texts(&ours, &theirs, place);
    if let Some(required) = keys.required() {
        if tags.is_empty() {
            send(channel, &tags, deadline)?;
            return Err(HandshakeError::NoSecretYet);
        }
        if !required.accept(&acceptor, &tags) {
            return Err(refuse(channel, Refusal::Secret, deadline));
        }
    }
    let signing_keys = keys.dialler_keys(&theirs);
    send(channel, &sign(&dialler, &signing_keys), deadline)?;
    let learned = match sends_secret {
        Some(true) => Learned::Secret(decode(&wire::receive(channel, deadline)?)?),
        None if lacks_secret => Learned::Passwords(signing_keys),
        _ => return Ok(()),
    };
    keys.learned.lock().insert(place, learned);
    Ok(())
}

/// Runs the acceptor's side, if `first` begins a proof. Returns the packet that follows the proof.
pub(in crate::transport) fn answer(
    channel: Channel<'_>,
    first: Packet,
    keys: &PeerKeys,
    deadline: Instant,
) -> Result<Packet, HandshakeError> {
    if first.kind != PROOF {
        if channel.session.is_some() || !keys.are_required() {
            return Ok(first);
        }
        super::send_refusal(channel, NEEDS_PROOF, deadline);
        return Err(HandshakeError::NeedsProof);
    }
    let theirs: Challenge = decode(&first)?;
    let lacks_secret = decode::<(Challenge, bool)>(&first).is_ok_and(|(_, it)| it);
    let ours = keys.challenge();
    let required = keys.required();
    let [dialler, acceptor] = texts(&theirs, &ours, keys.place);
    let tags = sign(&acceptor, &keys.acceptor_keys());
    send(channel, &(&ours, tags, lacks_secret && required.is_some()), deadline)?;
    let tags: Vec<Tag> = decode(&wire::receive(channel, deadline)?)?;
    if let Some(required) = required {
        if !required.accept(&dialler, &tags) {
            thread::sleep(FAILURE_DELAY);
            return Err(refuse(channel, Refusal::Secret, deadline));
        }
        if lacks_secret {
            send(channel, &required.secret, deadline)?;
        }
    }
    wire::receive(channel, deadline)
}

/// Whether the acceptor has refused a connection only because it did not begin with a proof.
pub(in crate::transport) fn is_demanded(error: &HandshakeError) -> bool {
    matches!(error, HandshakeError::RefusedByPeer(reason) if reason == NEEDS_PROOF)
}

fn send(
    channel: Channel<'_>,
    body: &impl Serialize,
    deadline: Instant,
) -> Result<(), HandshakeError> {
    let packet = Packet { version: PEER_PROTOCOL_VERSION, kind: PROOF, body: to_bytes(body) };
    wire::send(channel, &packet, deadline)
}

fn decode<T: DeserializeOwned>(packet: &Packet) -> Result<T, HandshakeError> {
    match packet.kind {
        PROOF => postcard::from_bytes(&packet.body).map_err(|_| message::undecodable()),
        REFUSAL => {
            Err(HandshakeError::RefusedByPeer(escape(&String::from_utf8_lossy(&packet.body))))
        }
        _ => Err(HandshakeError::Malformed("not part of a proof")),
    }
}

#[cfg(test)]
mod tests {
    use std::net::{TcpListener, TcpStream};

    use super::*;

    const SALT: Salt = (1, [5; 16]);

    /// A server in place 2 whose log has this secret and this password.
    fn member(secret: u8, password: u8) -> PeerKeys {
        let keys = with_password(0);
        let passwords = LazyLock::new(Box::new(move || vec![(SALT, [password; 32])]) as _);
        keys.set(Some(ClusterKeys { secret: [secret; 32], passwords, is_required: true }));
        keys
    }

    fn with_password(password: u8) -> PeerKeys {
        PeerKeys::new(2, Some(Box::new(move |salt| (salt == SALT).then_some([password; 32]))))
    }

    /// Whether the packet behind the proof is accepted, if the dialler means to reach `place`.
    fn connects(dialler: &PeerKeys, acceptor: &PeerKeys, place: u32) -> bool {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
        let socket = TcpStream::connect(listener.local_addr().expect("it is bound"));
        let socket = socket.expect("it listens");
        let accepted = listener.accept().expect("too").0;
        let deadline = Instant::now() + Duration::from_secs(20);
        thread::scope(|scope| {
            scope.spawn(|| {
                let channel = Channel::plain(&socket);
                let proved = initiate(channel, dialler, place, deadline);
                drop(proved.and_then(|()| send(channel, &(), deadline)));
                drop(socket.shutdown(std::net::Shutdown::Write));
            });
            let channel = Channel::plain(&accepted);
            let first = wire::receive(channel, deadline).expect("the challenge");
            answer(channel, first, acceptor, deadline).is_ok()
        })
    }

    #[test]
    fn a_member_connects_only_with_those_that_have_its_secret_or_its_password() {
        let own = member(1, 7);
        for (other, is_accepted) in [
            (member(1, 8), true),
            (with_password(7), true),
            (member(2, 7), false),
            (with_password(8), false),
            (PeerKeys::new(2, None), false),
        ] {
            assert_eq!(connects(&other, &own, 2), is_accepted);
            assert_eq!(connects(&own, &other, 2), is_accepted);
        }
    }

    /// A stranger at a member's address could pass the challenge on to a member that is running.
    #[test]
    fn the_proof_of_another_place_is_refused() {
        assert!(!connects(&member(1, 7), &member(1, 7), 3));
    }

    #[test]
    fn a_member_signs_nothing_with_a_password() {
        let theirs = Challenge { nonce: [0; 16], salts: vec![SALT] };
        assert_eq!(member(1, 7).dialler_keys(&theirs), [[1; 32]]);
        assert_eq!(member(1, 7).acceptor_keys(), [[1; 32]]);
    }

    #[test]
    fn a_server_without_data_signs_with_its_password_only_when_it_dials() {
        let empty = with_password(7);
        assert!(empty.acceptor_keys().is_empty());
        assert!(!connects(&member(1, 7), &empty, 2));
        assert!(connects(&empty, &member(1, 7), 2));
        assert_eq!(empty.acceptor_keys(), [[1; 32]]);
    }

    #[test]
    fn the_secret_is_sent_only_for_a_right_password() {
        let wrong = with_password(8);
        let open = member(1, 7);
        assert!(!connects(&wrong, &open, 2));
        let passwords = LazyLock::new(Box::new(Vec::new) as _);
        open.set(Some(ClusterKeys { secret: [1; 32], passwords, is_required: false }));
        assert!(connects(&wrong, &open, 2));
        assert!(wrong.acceptor_keys().is_empty());
    }
}
