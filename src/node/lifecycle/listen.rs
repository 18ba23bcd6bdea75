//! Binds the server's ports, and warns about addresses that are probably a mistake.

use std::net::{IpAddr, SocketAddr};

use crate::config::{ServerConfig, TlsMode};
use crate::node::error::ServeError;
use crate::transport::listener::Listener;

/// Returns the listeners for clients and for peers.
pub fn bind(config: &ServerConfig) -> Result<(Listener, Listener), ServeError> {
    let clients = Listener::bind(&config.client_listen)?;
    let peers = Listener::bind(&config.peer_listen)?;
    log_address("client", &config.client_listen, &clients)?;
    log_address("peer", &config.peer_listen, &peers)?;
    Ok((clients, peers))
}

/// Returns the listener for HTTP, if the server has an address for it.
pub fn bind_http(config: &ServerConfig) -> Result<Option<Listener>, ServeError> {
    let Some(configured) = &config.http_listen else { return Ok(None) };
    let listener = Listener::bind(configured)?;
    log_address("http", configured, &listener)?;
    Ok(Some(listener))
}

/// The addresses that the two listeners are bound to.
pub fn addresses(clients: &Listener, peers: &Listener) -> Result<[SocketAddr; 2], ServeError> {
    Ok([address(clients)?, address(peers)?])
}

/// Warns about each port that other hosts can reach, unless it is protected. Whether clients need
/// a password is known only after recovery.
pub fn warn_if_unprotected(
    config: &ServerConfig,
    addresses: [SocketAddr; 2],
    needs_password: bool,
) {
    let has_certificates = config.tls.as_ref().is_some_and(|tls| tls.client_certificates);
    let exposures = [
        client_exposure(config.client_tls(), needs_password || has_certificates),
        peer_exposure(config.peer_tls()),
    ];
    for (address, exposure) in addresses.into_iter().zip(exposures) {
        if let Some(exposure) = exposure.filter(|_| !address.ip().is_loopback()) {
            log::warn!("{address} can be reached from other hosts and {exposure}");
        }
    }
}

fn client_exposure(tls: TlsMode, is_authenticated: bool) -> Option<&'static str> {
    match (tls == TlsMode::Required, is_authenticated) {
        (true, true) => None,
        (true, false) => Some(
            "there is no authentication: set [auth] password_file, or use a firewall to admit only \
             hosts that may read and write everything",
        ),
        (false, true) => Some(
            "clients can connect without TLS, which shows their passwords and data to the network: \
             set [tls] clients = \"required\"",
        ),
        (false, false) => Some(
            "there is no authentication: set [auth] password_file and [tls] clients = \
             \"required\", or use a firewall to admit only hosts that may read and write \
             everything",
        ),
    }
}

fn peer_exposure(tls: TlsMode) -> Option<&'static str> {
    (tls != TlsMode::Required).then_some(
        "there is no authentication of servers, so whoever connects can read and write everything: \
         set [tls] peers = \"required\", or use a firewall",
    )
}

fn address(listener: &Listener) -> Result<SocketAddr, ServeError> {
    let address = listener.local_address();
    address.map_err(|source| ServeError::System { doing: "reading the listen address", source })
}

fn log_address(kind: &str, configured: &str, listener: &Listener) -> Result<(), ServeError> {
    let address = address(listener)?;
    let callers = if kind == "http" { "HTTP".to_owned() } else { format!("{kind}s") };
    log::info!("listening for {callers} address={address}");
    let (ip, port) = (address.ip(), address.port());
    let host = configured.rsplit_once(':').map_or(configured, |(host, _)| host);
    let is_literal = host.trim_matches(['[', ']']).parse::<IpAddr>().is_ok();
    if ip.is_loopback() && !is_literal && !host.to_ascii_lowercase().contains("localhost") {
        // Many systems resolve their own host name to a loopback address.
        let any = if ip.is_ipv6() { "[::]" } else { "0.0.0.0" };
        log::warn!(
            "{host} is {ip} on this host, so other hosts cannot reach {address}: if they should, \
             set {kind}_listen to \"{any}:{port}\""
        );
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_port_that_requires_tls_and_authentication_causes_no_warning() {
        assert_eq!(client_exposure(TlsMode::Required, true), None);
        assert_eq!(peer_exposure(TlsMode::Required), None);
        let names = |warning: Option<&str>, words| warning.is_some_and(|it| it.contains(words));
        assert!(names(client_exposure(TlsMode::Required, false), "no authentication"));
        assert!(names(client_exposure(TlsMode::Optional, true), "without TLS"));
        assert!(names(peer_exposure(TlsMode::Optional), "no authentication of servers"));
    }
}
