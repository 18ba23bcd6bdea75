//! Gives a cluster's servers HTTP ports, and its tests a client for them.

use std::fs;
use std::io::{self, Read, Write};
use std::net::TcpStream;

use base64::prelude::{BASE64_STANDARD, Engine};

use super::connection::UNCHECKED_PASSWORD;
use super::ports::free_ports;
use super::{Access, Cluster, HASH_TIMEOUT, REPLY_TIMEOUT, Stream, wait_for};

/// A complete response.
#[derive(Clone, Debug)]
pub struct HttpResponse {
    pub status: u16,
    /// The status line and the header fields.
    pub head: String,
    pub body: String,
}

/// Sends a GET with the TLS and the login of `access`.
pub fn http_get(address: &str, path: &str, access: &Access) -> io::Result<HttpResponse> {
    let login = access.login.as_ref().map_or(String::new(), |(user, password)| {
        format!("Authorization: Basic {}\r\n", BASE64_STANDARD.encode(format!("{user}:{password}")))
    });
    let request = format!("GET {path} HTTP/1.1\r\nHost: test\r\nConnection: close\r\n{login}\r\n");
    http_exchange(address, request.as_bytes(), access)
}

/// Sends these bytes with the TLS of `access`, and reads until the server closes the connection.
/// Repeats a request whose password the server had no time to check.
pub fn http_exchange(address: &str, request: &[u8], access: &Access) -> io::Result<HttpResponse> {
    wait_for("the password is checked", HASH_TIMEOUT, || {
        let response = exchange_once(address, request, access);
        let is_unchecked =
            |it: &HttpResponse| it.status == 503 && it.body.contains(UNCHECKED_PASSWORD);
        (!response.as_ref().is_ok_and(is_unchecked)).then_some(response)
    })
}

fn exchange_once(address: &str, request: &[u8], access: &Access) -> io::Result<HttpResponse> {
    let socket = TcpStream::connect(address)?;
    socket.set_read_timeout(Some(REPLY_TIMEOUT))?;
    let mut stream = match access.tls_config() {
        Some(config) => Stream::encrypted(socket, config)?,
        None => Stream::plain(socket),
    };
    stream.write_all(request)?;
    let mut text = String::new();
    stream.read_to_string(&mut text)?;
    let response = text.split_once("\r\n\r\n").and_then(|(head, body)| {
        let status = head.split(' ').nth(1)?.parse().ok()?;
        Some(HttpResponse { status, head: head.to_owned(), body: body.to_owned() })
    });
    response.ok_or_else(|| io::Error::other(format!("not an HTTP response: {text:?}")))
}

impl Cluster {
    /// Gives every server an `http` address on the host of its client address. Call it before the
    /// servers start.
    pub fn enable_http(&self) {
        let mut text = fs::read_to_string(self.config()).expect("read cluster.toml");
        for (address, port) in self.addresses().iter().zip(free_ports(self.len())) {
            let (host, _port) = address.rsplit_once(':').expect("host:port");
            let line = format!("client = \"{address}\"\n");
            text = text.replace(&line, &format!("{line}http = \"{host}:{port}\"\n"));
        }
        fs::write(self.config(), text).expect("a writable directory");
    }

    pub fn http_address(&self, id: usize) -> String {
        let text = fs::read_to_string(self.config()).expect("read cluster.toml");
        let settings: toml::Table = text.parse().expect("a valid cluster.toml");
        settings["server"][id - 1]["http"].as_str().expect("an address").to_owned()
    }

    /// Sends a GET with the TLS and the login that the server requires of clients.
    pub fn http_get(&self, id: usize, path: &str) -> io::Result<HttpResponse> {
        http_get(&self.http_address(id), path, &self.access(id))
    }

    /// Waits until a GET in plain text, without a login, has this status. Returns the body.
    pub fn wait_for_probe(&self, id: usize, path: &str, status: u16) -> String {
        wait_for(&format!("{path} of server {id} is {status}"), self.start_timeout(), || {
            let response = http_get(&self.http_address(id), path, &Access::default()).ok()?;
            (response.status == status).then_some(response.body)
        })
    }
}
