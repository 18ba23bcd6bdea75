//! An application's Redis client. It finds the leader through Sentinel, and verifies each
//! certificate against the name that it was given, which `redis-cli` does not do.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use rustls::pki_types::ServerName;
use rustls::{ClientConfig, ClientConnection, StreamOwned};

use super::hosts::TIMEOUT;
use crate::support::{Protocol, connect_socket, wait_for};

/// As in the manual's client settings.
const SOCKET_TIMEOUT: Duration = Duration::from_secs(6);

/// The errors after which the client connects and authenticates again.
const RETRYABLE: [&str; 7] =
    ["CLUSTERDOWN", "TRYAGAIN", "UNKNOWN", "UNBLOCKED", "LOADING", "NOAUTH", "WRONGPASS"];

/// The application's copies of the CA and the password.
#[derive(Clone)]
pub struct Credentials {
    pub tls: Arc<ClientConfig>,
    pub password: String,
}

/// What all clients of an application share.
pub struct Settings {
    pub subnet: String,
    pub sentinels: [String; 3],
    /// `None` until the cluster is secured.
    pub credentials: Mutex<Option<Credentials>>,
}

trait Socket: Read + Write + Send {}
impl<T: Read + Write + Send> Socket for T {}

struct Connection(BufReader<Box<dyn Socket>>);

impl Connection {
    /// Panics if the certificate is rejected, because no runbook may cause that even for a moment.
    fn open(settings: &Settings, address: &str) -> io::Result<Connection> {
        let (name, port) = address.split_once(':').expect("a name and a port");
        let host = name.trim_start_matches(char::is_alphabetic);
        let mut socket = connect_socket(&format!("{}.{host}:{port}", settings.subnet))?;
        socket.set_nodelay(true)?;
        socket.set_read_timeout(Some(SOCKET_TIMEOUT))?;
        let Some(Credentials { tls, password }) = settings.credentials.lock().clone() else {
            return Ok(Connection(BufReader::new(Box::new(socket))));
        };
        let name = ServerName::try_from(name.to_owned()).expect("a host name");
        let mut tls = ClientConnection::new(tls, name).expect("valid settings");
        tls.complete_io(&mut socket).inspect_err(|error| {
            let cause = error.get_ref().and_then(|it| it.downcast_ref());
            let is_rejected = matches!(cause, Some(rustls::Error::InvalidCertificate(_)));
            assert!(!is_rejected, "a client rejects {address}: {error}");
        })?;
        let mut connection = Connection(BufReader::new(Box::new(StreamOwned::new(tls, socket))));
        connection.request(&format!("AUTH default {password}"))?;
        Ok(connection)
    }

    fn request(&mut self, request: &str) -> io::Result<Vec<String>> {
        self.0.get_mut().write_all(Protocol::Resp.encode(request).as_bytes())?;
        self.reply(request)
    }

    /// Flattens arrays, and leaves out nulls.
    fn reply(&mut self, request: &str) -> io::Result<Vec<String>> {
        let mut line = String::new();
        self.0.read_line(&mut line)?;
        let line = line.strip_suffix("\r\n").ok_or(io::ErrorKind::UnexpectedEof)?;
        let (kind, text) = line.split_at(1);
        match (kind, text.parse::<usize>()) {
            ("*", Ok(count)) => {
                let items: io::Result<Vec<_>> = (0..count).map(|_| self.reply(request)).collect();
                Ok(items?.concat())
            }
            ("$", Ok(length)) => {
                let mut bytes = vec![0; length + 2];
                self.0.read_exact(&mut bytes)?;
                Ok(vec![String::from_utf8_lossy(&bytes[..length]).into_owned()])
            }
            ("*" | "$", Err(_)) => Ok(Vec::new()),
            ("-", _) => {
                assert!(RETRYABLE.iter().any(|it| text.starts_with(it)), "{request:.60}: {text}");
                Err(io::Error::other(text))
            }
            _ => Ok(vec![text.to_owned()]),
        }
    }
}

pub struct Client {
    settings: Arc<Settings>,
    /// The only server to use, instead of the leader.
    address: Option<String>,
    connection: Option<Connection>,
    last_error: String,
    /// How many requests were sent and then failed. They may have been executed.
    pub interruptions: usize,
}

impl Client {
    pub fn new(settings: &Arc<Settings>, address: Option<String>) -> Client {
        let settings = Arc::clone(settings);
        Client { settings, address, connection: None, last_error: String::new(), interruptions: 0 }
    }

    pub fn disconnect(&mut self) {
        self.connection = None;
    }

    /// Returns `None` after an error that the client should retry.
    pub fn try_call(&mut self, request: &str) -> Option<Vec<String>> {
        let result = self.send(request).map_err(|error| error.to_string());
        if let Some(error) = result.as_ref().err().filter(|it| **it != self.last_error) {
            println!("client: {request:.40}: {error}");
            self.last_error.clone_from(error);
        }
        result.ok()
    }

    pub fn call(&mut self, request: &str) -> Vec<String> {
        wait_for(&format!("a reply to {request:.40}"), TIMEOUT, || self.try_call(request))
    }

    fn send(&mut self, request: &str) -> io::Result<Vec<String>> {
        let mut connection = self.connection.take().map_or_else(|| self.connect(), Ok)?;
        let reply = connection.request(request).inspect_err(|_| self.interruptions += 1)?;
        self.connection = Some(connection);
        Ok(reply)
    }

    fn connect(&self) -> io::Result<Connection> {
        let ask = |sentinel: &String| {
            let mut connection = Connection::open(&self.settings, sentinel).ok()?;
            let master = connection.request("SENTINEL GET-MASTER-ADDR-BY-NAME mymaster").ok()?;
            (!master.is_empty()).then(|| master.join(":"))
        };
        let address = self.address.clone().or_else(|| self.settings.sentinels.iter().find_map(ask));
        let address = address.ok_or_else(|| io::Error::other("no sentinel names a master"))?;
        Connection::open(&self.settings, &address)
    }
}
