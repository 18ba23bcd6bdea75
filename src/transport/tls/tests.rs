//! Certificates, verification and encryption, in memory.

mod files;

use std::collections::VecDeque;
use std::fs;
use std::io::{self, ErrorKind, Read};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use rustls::{ClientConfig, ClientConnection, Connection, ServerConfig, ServerConnection};
use tempfile::TempDir;

use super::issue::{Authority, Issued, Validity, days};
use super::*;

/// A CA, and a directory for the files of one server or client at a time.
struct Site {
    authority: Authority,
    directory: TempDir,
}

impl Site {
    fn new() -> Site {
        let authority = Authority::new("c", days(1)).expect("a key can be generated");
        let site = Site { authority, directory: tempfile::tempdir().expect("there is space") };
        site.write("ca", &site.authority.own().certificate);
        site
    }

    fn write(&self, name: &str, contents: impl AsRef<[u8]>) {
        fs::write(self.path(name), contents).expect("the directory is writable");
    }

    fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    fn issue(&self, cluster: &str, server: u32, validity: Validity) -> Issued {
        let name = PeerName::new(cluster, server);
        let hosts = ["localhost".to_owned()];
        self.authority.issue_server(&name, &hosts, validity).expect("the names are valid")
    }

    fn install(&self, issued: &Issued) {
        self.write("cert", &issued.certificate);
        self.write("key", &issued.key);
    }

    fn load(&self, server: u32) -> Result<TlsCredentials, String> {
        let [ca, cert, key] = ["ca", "cert", "key"].map(|name| self.path(name));
        let settings = Settings::new(PeerName::new("c", server), &ca, &cert, &key);
        TlsCredentials::load(settings).map_err(|error| error.to_string())
    }

    fn server(&self, server: u32) -> TlsCredentials {
        self.install(&self.issue("c", server, days(1)));
        self.load(server).expect("the files belong together")
    }

    fn client(&self, issued: &Issued) -> Arc<ClientConfig> {
        self.install(issued);
        let identity = (&*self.path("cert"), &*self.path("key"));
        client_config(&self.path("ca"), Some(identity)).expect("the files belong together")
    }

    /// Certificates that cannot speak for a server of the cluster `c`, each with the reason.
    fn impostors(&self) -> [(Issued, &'static str); 5] {
        let now = SystemTime::now();
        let hour = Duration::from_secs(3600);
        [
            (self.issue("c", 1, now - 2 * hour..now - hour), "expired at"),
            (self.issue("c", 1, now + hour..now + 2 * hour), "not valid before"),
            (self.issue("d", 1, days(1)), "names cluster d, not cluster c"),
            (Site::new().issue("c", 1, days(1)), "unknown issuer"),
            (self.authority.issue_client("a\nb", days(1)).expect("it is valid"), "not a server's"),
        ]
    }
}

/// Runs a handshake, and returns both ends or the first failure.
fn connect(
    client: Arc<ClientConfig>,
    server: Arc<ServerConfig>,
) -> Result<[Connection; 2], String> {
    let host = "localhost".try_into().expect("it is a host name");
    let client = ClientConnection::new(client, host).expect("the configuration is valid");
    let server = ServerConnection::new(server).expect("the configuration is valid");
    let mut ends: [Connection; 2] = [client.into(), server.into()];
    for from in [0, 1, 0, 1] {
        let mut wire = VecDeque::new();
        while ends[from].wants_write() {
            ends[from].write_tls(&mut wire).expect("memory takes everything");
        }
        while !wire.is_empty() {
            ends[1 - from].read_tls(&mut wire).expect("the messages are short");
            ends[1 - from].process_new_packets().map_err(|error| explain(&error))?;
        }
    }
    assert!(ends.iter().all(|end| !end.is_handshaking()));
    Ok(ends)
}

#[test]
fn peers_prove_their_names_to_each_other() {
    let site = Site::new();
    let one = site.server(1);
    let two = site.server(2);
    let ends = connect(one.for_dialling(2), two.for_accepting_peers()).expect("both are valid");
    let names = ends.map(|end| peer_name(&end));
    assert_eq!(names, [2, 1].map(|server| Some(PeerName::new("c", server))));
    let error = connect(one.for_dialling(3), two.for_accepting_peers()).expect_err("it is not 3");
    assert_eq!(error, "the certificate names server 2, not server 3");
}

#[test]
fn an_impostor_is_refused_by_peers_and_at_the_start() {
    let site = Site::new();
    let acceptor = site.server(2).for_accepting_peers();
    for (issued, reason) in site.impostors() {
        let by_peer = connect(site.client(&issued), acceptor.clone()).expect_err(reason);
        for error in [by_peer, site.load(1).expect_err(reason)] {
            assert!(error.contains(reason) && !error.contains('\n'), "{reason}: {error}");
        }
    }
    let anonymous = client_config(&site.path("ca"), None).expect("the CA is valid");
    assert_eq!(
        connect(anonymous, acceptor).expect_err("it has none"),
        "no certificate was presented"
    );
}

#[test]
fn a_server_has_exactly_one_name() {
    assert_eq!(PeerName::parse("raft://a.b/server/7"), Some(PeerName::new("a.b", 7)));
    for rest in ["c/server/07", "c/server/+7", "c/server/7/", "/server/7", "c\n/server/7", "c"] {
        assert_eq!(PeerName::parse(&format!("raft://{rest}")), None, "{rest}");
    }
}

#[test]
fn a_failed_reload_keeps_the_old_certificate() {
    let site = Site::new();
    let credentials = site.server(1);
    let old = credentials.certificate();
    let new = site.issue("c", 1, days(9));
    site.write("cert", &new.certificate);
    let error = credentials.reload().expect_err("the key is the old one");
    assert!(error.to_string().contains("it is not the key of"), "{error}");
    assert_eq!(credentials.certificate(), old);
    site.write("key", &new.key);
    credentials.reload().expect("the files belong together");
    assert!(credentials.certificate().not_after > old.not_after);
}

#[test]
fn pem_files_are_read_however_they_were_saved() {
    let site = Site::new();
    let pem = site.authority.own().certificate.trim().to_owned();
    let utf16 = format!("\u{feff}{pem}").encode_utf16().flat_map(u16::to_le_bytes).collect();
    let texts = [
        (format!("\u{feff}{}", pem.replace('\n', "\r\n")), 1),
        (format!("subject=é\n  {}", pem.replace('\n', " \n  ")), 1),
        (format!("{pem}{pem}"), 2),
        (format!("\u{feff}{pem}\r\n").repeat(2), 2),
    ];
    for (bytes, count) in texts.map(|(it, n)| (it.into_bytes(), n)).into_iter().chain([(utf16, 1)])
    {
        site.write("ca", bytes);
        assert_eq!(pem::authorities(&site.path("ca")).expect("it is complete").len(), count);
    }
    for damaged in ["", &pem[..200], &format!("{pem}\n{}", &pem[..200])] {
        site.write("ca", damaged);
        pem::authorities(&site.path("ca")).expect_err("it is incomplete");
    }
}

fn encrypted_pair() -> [Encryption; 2] {
    let site = Site::new();
    let ends = connect(site.server(1).for_dialling(2), site.server(2).for_accepting_peers());
    ends.expect("both are valid").map(Encryption::new)
}

fn receive(wire: &mut VecDeque<u8>, buffer: &mut [u8]) -> io::Result<usize> {
    if wire.is_empty() { Err(ErrorKind::WouldBlock.into()) } else { wire.read(buffer) }
}

#[test]
fn bytes_arrive_once_and_in_order_through_a_socket_that_is_often_full() {
    for seed in 0..8 {
        let [writer, reader] = encrypted_pair();
        let mut random = fastrand::Rng::with_seed(seed);
        let sent: Vec<u8> = (0..150_000).map(|_| random.u8(..)).collect();
        let mut wire = VecDeque::new();
        let mut written = 0;
        let mut received = Vec::<u8>::new();
        while received.len() < sent.len() {
            let end = sent.len().min(written + (1 << random.u32(..18)));
            let mut space = random.usize(..20_000);
            let result = writer.write(&sent[written..end], |bytes| {
                let taken = &bytes[..bytes.len().min(space)];
                space -= taken.len();
                wire.extend(taken);
                Ok(taken.len())
            });
            written += result.unwrap_or(0);
            let mut buffer = vec![0; 1 << random.u32(4..16)];
            loop {
                match reader.read(&mut buffer, |buffer| receive(&mut wire, buffer)) {
                    Ok(bytes) => received.extend(&buffer[..bytes]),
                    Err(error) if error.kind() == ErrorKind::Interrupted => {}
                    Err(error) => break assert_eq!(error.kind(), ErrorKind::WouldBlock),
                }
            }
            assert!(received.len() >= written, "seed {seed}: written bytes are in the socket");
        }
        assert!(received == sent, "seed {seed}");
    }
}

#[test]
fn input_after_a_close_is_discarded_even_if_it_is_invalid() {
    let [writer, reader] = encrypted_pair();
    let mut wire = VecDeque::new();
    reader.close(|bytes| Ok(bytes.len()));
    writer.write(b"PING\n", |bytes| io::Write::write(&mut wire, bytes)).expect("it fits");
    *wire.back_mut().expect("it is not empty") ^= 1;
    let read = reader.read(&mut [0; 4096], |buffer| receive(&mut wire, buffer));
    assert_eq!(read.map_err(|error| error.kind()), Err(ErrorKind::Interrupted));
    assert_eq!(reader.read(&mut [0; 4096], |_| Ok(0)).expect("the input has ended"), 0);
}

#[test]
fn the_input_ends_after_its_data_with_a_close_or_an_error() {
    for is_damaged in [false, true] {
        let [writer, reader] = encrypted_pair();
        let mut wire = VecDeque::new();
        writer.write(b"PING\n", |bytes| io::Write::write(&mut wire, bytes)).expect("it fits");
        writer.close(|bytes| io::Write::write(&mut wire, bytes));
        *wire.back_mut().expect("it is not empty") ^= u8::from(is_damaged);
        let mut read = || reader.read(&mut [0; 4096], |buffer| receive(&mut wire, buffer));
        assert_eq!(read().expect("the data is intact"), 5);
        assert!(reader.has_input());
        let expected = if is_damaged { Err(ErrorKind::InvalidData) } else { Ok(0) };
        assert_eq!(read().map_err(|error| error.kind()), expected);
    }
}

#[test]
fn a_key_update_during_a_write_follows_it() {
    let [writer, _] = encrypted_pair();
    let mut records = 0;
    let send = |bytes: &[u8]| {
        records += 1;
        if records == 1 {
            writer.update_keys(|_| panic!("the write is in progress"))?;
        }
        Ok(bytes.len())
    };
    assert_eq!(writer.write(b"PING\n", send).expect("it fits"), 5);
    assert_eq!(records, 2);
}
