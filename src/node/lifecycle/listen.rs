//! Binds the client and peer ports, and warns about addresses that are probably a mistake.

use std::net::IpAddr;

use crate::config::Effective;
use crate::node::error::ServeError;
use crate::transport::listener::Listener;

/// Returns the listeners for clients and for peers.
pub fn bind(config: &Effective) -> Result<(Listener, Listener), ServeError> {
    let clients = Listener::bind(&config.client_listen)?;
    let peers = Listener::bind(&config.peer_listen)?;
    log_address("client", &config.client_listen, &clients)?;
    log_address("peer", &config.peer_listen, &peers)?;
    Ok((clients, peers))
}

fn log_address(kind: &str, configured: &str, listener: &Listener) -> Result<(), ServeError> {
    let address = listener
        .local_address()
        .map_err(|source| ServeError::System { doing: "reading the listen address", source })?;
    log::info!("listening for {kind}s address={address}");
    let (ip, port) = (address.ip(), address.port());
    let host = configured.rsplit_once(':').map_or(configured, |(host, _)| host);
    let is_literal = host.trim_matches(['[', ']']).parse::<IpAddr>().is_ok();
    if !ip.is_loopback() {
        log::warn!(
            "{address} can be reached from other hosts and there is no authentication: use a \
             firewall to admit only hosts that may read and write everything"
        );
    } else if !is_literal && !host.to_ascii_lowercase().contains("localhost") {
        // Many systems resolve their own host name to a loopback address.
        let any = if ip.is_ipv6() { "[::]" } else { "0.0.0.0" };
        log::warn!(
            "{host} is {ip} on this host, so other hosts cannot reach {address}: if they should, \
             set {kind}_listen to \"{any}:{port}\""
        );
    }
    Ok(())
}
