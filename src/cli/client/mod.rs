//! How the tools connect to a client port: the TLS handshake, and then AUTH.
//!
//! The clients of `bench` use non-blocking sockets, and everything else uses blocking ones. A
//! [`Stream`] works on both. An error message has no subject, because the caller puts the server's
//! address before it: "host:7001 cannot be reached: …".
//!
//! | file | contents |
//! |---|---|
//! | `stream.rs` | a socket, with or without TLS |
//! | `rejection.rs` | why a server turns a client away, and the advice for the user |
//! | `resp.rs` | encodes commands and reads replies |
//! | `error_kind.rs` | what an error reply means |
//! | `blocking.rs` | one connection, for one request at a time |
//! | `servers.rs` | queries many servers at once, and finds the other members |

pub(crate) mod blocking;
mod error_kind;
mod rejection;
pub(crate) mod resp;
pub(crate) mod servers;
mod stream;
#[cfg(test)]
mod tests;

use std::io;
use std::net::{IpAddr, TcpStream};
use std::sync::Arc;
use std::time::{Duration, Instant};

use rustls::pki_types::ServerName;
use rustls::{ClientConfig, ClientConnection};

use self::stream::PendingAuth;
use crate::config::Password;
use crate::config::naming;

pub(crate) use error_kind::ErrorKind;
pub use rejection::Rejection;
pub(crate) use rejection::Remote;
pub use stream::Stream;
pub(crate) use stream::is_closed;

/// How long a server may take to answer AUTH. Its hash is slow on purpose, and it delays a host
/// that has sent wrong passwords.
pub(crate) const AUTH_TIMEOUT: Duration = Duration::from_secs(6);

#[derive(Clone, Debug)]
pub struct Login {
    user: String,
    password: Password,
    /// Where the password came from, for the message that says it is wrong.
    source: String,
    is_on_demand: bool,
}

impl Login {
    /// `source` names the file or the variable that held the password.
    pub fn new(user: &str, password: Password, source: &str) -> Login {
        let oddity = password.oddity().map(|oddity| format!(", which {oddity}"));
        let source = source.to_owned() + &oddity.unwrap_or_default();
        Login { user: user.to_owned(), password, source, is_on_demand: false }
    }

    /// For a password that may be meant for another service: it is sent only to a server that
    /// answers PING with NOAUTH.
    #[must_use]
    pub fn on_demand(self) -> Login {
        Login { is_on_demand: true, ..self }
    }

    /// The AUTH request. It always names the user, because that form also succeeds on a cluster
    /// that has no password. A starting server would let AUTH wait, so RESET goes first: it gets
    /// `LOADING` there, and changes nothing elsewhere.
    fn request(&self) -> Vec<u8> {
        let mut request = Vec::new();
        resp::encode(&[b"RESET"], &mut request);
        resp::encode(&[b"AUTH", self.user.as_bytes(), self.password.as_bytes()], &mut request);
        request
    }
}

/// What a client does on each new connection. The default is plain text without AUTH.
#[derive(Clone, Debug, Default)]
pub struct Connector {
    /// The trusted CAs, and the client's own certificate.
    pub tls: Option<Arc<ClientConfig>>,
    /// The name that certificates must have, instead of the host in the server's address.
    pub server_name: Option<ServerName<'static>>,
    /// Sent with AUTH before any other request.
    pub login: Option<Arc<Login>>,
    /// Called with the address before the password goes to another host without TLS.
    pub on_exposed_password: Option<fn(&str)>,
    pub(crate) remote: Remote,
    /// The cluster may be turning TLS on, so a server that does not use it yet is accepted.
    pub(crate) is_tls_optional: bool,
}

impl Connector {
    /// Whether a connection is ready as soon as TCP has connected.
    pub fn is_plain(&self) -> bool {
        self.tls.is_none() && self.login.is_none()
    }

    /// The fallback for a server that seems to lack TLS. Anyone on the network can make a handshake
    /// fail, so the password does not leave this host.
    fn without_tls(&self, address: &str) -> Connector {
        let login = self.login.clone().filter(|_| is_loopback(host(address)));
        Connector { tls: None, login, ..self.clone() }
    }

    /// Wraps a socket that is connected to `address`. `Stream::establish` must follow.
    pub fn start<S>(&self, socket: S, address: &str) -> io::Result<Stream<S>> {
        let handshake = self.tls.clone().map(|config| {
            let name =
                self.server_name.clone().map_or_else(|| server_name(address, self.remote), Ok)?;
            ClientConnection::new(config, name).map_err(io::Error::other)
        });
        let is_exposed = self.tls.is_none() && !is_loopback(host(address));
        let warning = self.on_exposed_password.filter(|_| is_exposed);
        let warning = warning.map(|warn| (warn, address.to_owned()));
        let auth = self.login.clone().map(|login| PendingAuth::new(login, warning));
        Ok(Stream::new(socket, handshake.transpose()?, auth, self.remote))
    }

    /// Makes a blocking socket ready for requests. `timeout` applies to each read and write,
    /// except that AUTH may take longer.
    pub fn establish(
        &self,
        socket: TcpStream,
        address: &str,
        timeout: Duration,
    ) -> io::Result<Stream<TcpStream>> {
        socket.set_nodelay(true)?;
        socket.set_read_timeout(Some(timeout))?;
        socket.set_write_timeout(Some(timeout))?;
        let mut stream = self.start(socket, address)?;
        let start = Instant::now();
        while let Err(error) = stream.establish() {
            if error.kind() != io::ErrorKind::WouldBlock {
                return Err(error);
            }
            let limit = if stream.is_handshaking() { timeout } else { AUTH_TIMEOUT };
            if start.elapsed() >= limit {
                let text = format!("connected, but {}", stream.timeout_text(limit));
                return Err(io::Error::new(io::ErrorKind::TimedOut, text));
            }
        }
        Ok(stream)
    }
}

/// The host of `host:port`, without the brackets and the zone of an IPv6 address.
pub fn host(address: &str) -> &str {
    let host = naming::host(address).trim_matches(['[', ']']);
    host.split_once('%').map_or(host, |(host, _zone)| host)
}

fn is_loopback(host: &str) -> bool {
    host.eq_ignore_ascii_case("localhost")
        || host.parse::<IpAddr>().is_ok_and(|ip| ip.to_canonical().is_loopback())
}

fn server_name(address: &str, remote: Remote) -> io::Result<ServerName<'static>> {
    ServerName::try_from(host(address).to_owned()).map_err(|_| {
        let option = remote.option("sni");
        Rejection::Denied(format!("is not a name that a certificate can have: use {option}")).into()
    })
}
