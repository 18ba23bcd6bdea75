//! Binds the server's ports, and warns about addresses that are probably a mistake.

use std::net::{IpAddr, SocketAddr};

use super::host_names;
use crate::config::naming;
use crate::config::{ConfigError, ServerConfig, TlsMode};
use crate::node::error::ServeError;
use crate::transport::bind;
use crate::transport::listener::{BindError, Listener};

/// Returns the listeners for clients and for peers.
pub fn bind(config: &ServerConfig) -> Result<(Listener, Listener), ServeError> {
    let clients = Listener::bind(&config.client_listen)?;
    let peers = Listener::bind(&config.peer_listen)?;
    log_address("client", &config.client_listen, &clients)?;
    log_address("peer", &config.peer_listen, &peers)?;
    Ok((clients, peers))
}

/// Returns the listener for "http" or "sentinel", if the server has an address for it.
pub fn bind_optional(kind: &str, configured: Option<&str>) -> Result<Option<Listener>, ServeError> {
    let Some(configured) = configured else { return Ok(None) };
    let listener = Listener::bind(configured)?;
    log_address(kind, configured, &listener)?;
    Ok(Some(listener))
}

/// Binds each port for a moment, without listening, and returns the warnings that a start would
/// log. Adds each port to `bound`. Errors for which `is_expected` holds are ignored.
pub fn check(
    config: &ServerConfig,
    bound: &mut Vec<(&'static str, SocketAddr)>,
    is_expected: impl Fn(&BindError) -> bool,
) -> Result<Vec<String>, BindError> {
    let mut warnings = Vec::new();
    for (kind, configured) in host_names::ports(config) {
        let address = match bind::bind(configured) {
            Ok(socket) => socket.local_addr().ok().and_then(|address| address.as_socket()),
            Err(error) if is_expected(&error) => configured.parse().ok(),
            Err(error) => return Err(error),
        };
        let Some(address) = address else { continue };
        if bound.iter().any(|(_, other)| covers(*other, address) || covers(address, *other)) {
            return Err(BindError::InUse(configured.clone()));
        }
        bound.push((kind, address));
        warnings.extend(loopback_warning(kind, configured, address));
    }
    Ok(warnings)
}

/// Whether a socket that listens on `address` also gets the connections to `other`.
pub fn covers(address: SocketAddr, other: SocketAddr) -> bool {
    let is_wildcard = address.ip().is_unspecified() && (address.is_ipv6() || other.is_ipv4());
    address.port() == other.port()
        && (is_wildcard || address.ip().to_canonical() == other.ip().to_canonical())
}

/// The first of the `ports`, each with its kind, that only a password closes to other hosts. `None`
/// also if the operator has chosen to do without one.
pub fn exposed_port(config: &ServerConfig, ports: &[(&str, SocketAddr)]) -> Option<String> {
    let has_certificates = config.tls.as_ref().is_some_and(|tls| tls.client_certificates);
    let open = ports.iter().find(|(kind, address)| {
        let is_protected =
            if *kind == "peer" { config.peer_tls() == TlsMode::Required } else { has_certificates };
        !is_protected && !address.ip().to_canonical().is_loopback()
    });
    let (kind, address) = open.filter(|_| !config.auth.no_password)?;
    Some(format!("the {kind} port {address}"))
}

/// Call it for a server without a password. Fails if it has an [`exposed_port`].
pub fn refuse_if_open(
    config: &ServerConfig,
    ports: &[(&str, SocketAddr)],
) -> Result<(), ServeError> {
    let Some(port) = exposed_port(config, ports) else { return Ok(()) };
    let problem = format!(
        "other hosts can reach {port}, and there is no password, so anyone could read and delete \
         all keys. Either set [auth] password_file, or accept that with [auth] no_password = true \
         or RAFT_NO_PASSWORD=yes"
    );
    Err(ServeError::other("listening", ConfigError::Invalid { file: config.file.clone(), problem }))
}

/// Warns about each port that other hosts can reach, unless it is protected. Whether clients need
/// a password is known only after recovery.
pub fn warn_if_unprotected(
    config: &ServerConfig,
    [clients, peers]: [SocketAddr; 2],
    [http, sentinel]: [Option<SocketAddr>; 2],
    needs_password: bool,
) {
    let has_certificates = config.tls.as_ref().is_some_and(|tls| tls.client_certificates);
    let tls = config.client_tls();
    let is_authenticated = needs_password || has_certificates;
    // The console is no more open than the client port.
    let has_console = config.dashboard.enabled && !clients.ip().is_loopback();
    let exposures = [
        ("client", Some(clients), client_exposure(tls, is_authenticated)),
        ("peer", Some(peers), peer_exposure(config.peer_tls(), needs_password)),
        ("Sentinel", sentinel, sentinel_exposure(tls, is_authenticated)),
        ("HTTP", http, http_exposure(tls, is_authenticated, has_console)),
    ];
    for (kind, address, exposure) in exposures {
        if let Some((address, exposure)) = address.filter(|it| !it.ip().is_loopback()).zip(exposure)
        {
            log::warn!("the {kind} port {address} can be reached from other hosts and {exposure}");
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

fn sentinel_exposure(tls: TlsMode, is_authenticated: bool) -> Option<&'static str> {
    match is_authenticated {
        true => client_exposure(tls, true),
        false => Some("anyone can force a failover: set [auth] password_file, or use a firewall"),
    }
}

fn peer_exposure(tls: TlsMode, has_password: bool) -> Option<&'static str> {
    (tls != TlsMode::Required).then_some(match has_password {
        true => {
            "servers can connect without TLS, which shows all data to the network: set [tls] \
                 peers = \"required\""
        }
        false => {
            "there is no authentication of servers, so whoever connects can read and write \
                  everything: set [tls] peers = \"required\", or use a firewall"
        }
    })
}

fn http_exposure(tls: TlsMode, is_authenticated: bool, has_console: bool) -> Option<&'static str> {
    match (is_authenticated, has_console) {
        (true, _) => client_exposure(tls, true),
        (false, true) => Some(
            "there is no authentication, so whoever connects can read and write everything in the \
             dashboard's console: set [auth] password_file or [dashboard] enabled = false, or use \
             a firewall",
        ),
        (false, false) => Some(
            "there is no authentication, so whoever connects can read the status and the metrics: \
             set [auth] password_file, or use a firewall",
        ),
    }
}

/// Of several addresses, this is one that other hosts can reach, so that the warnings cover it.
pub fn address(listener: &Listener) -> Result<SocketAddr, ServeError> {
    let all = addresses(listener)?;
    Ok(all.iter().copied().find(|it| !it.ip().is_loopback()).unwrap_or(all[0]))
}

fn addresses(listener: &Listener) -> Result<Vec<SocketAddr>, ServeError> {
    let addresses = listener.local_addresses();
    addresses.map_err(|source| ServeError::System { doing: "reading the listen address", source })
}

fn log_address(kind: &str, configured: &str, listener: &Listener) -> Result<(), ServeError> {
    let callers = match kind {
        "http" => "HTTP".to_owned(),
        "sentinel" => "Sentinel clients".to_owned(),
        _ => format!("{kind}s"),
    };
    for address in addresses(listener)? {
        log::info!("listening for {callers} address={address}");
    }
    if let Some(warning) = loopback_warning(kind, configured, address(listener)?) {
        log::warn!("{warning}");
    }
    Ok(())
}

/// Many systems resolve their own host name to a loopback address.
fn loopback_warning(kind: &str, configured: &str, address: SocketAddr) -> Option<String> {
    let ip = address.ip();
    let port = address.port();
    let host = naming::host(configured);
    let is_literal = host.trim_matches(['[', ']']).parse::<IpAddr>().is_ok();
    let is_meant = is_literal || host.to_ascii_lowercase().contains("localhost");
    (ip.is_loopback() && !is_meant).then(|| {
        format!(
            "{host} is {ip} on this host, so other hosts cannot reach {address}: if they should, \
             set {kind}_listen to \"[::]:{port}\""
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_port_that_requires_tls_and_authentication_causes_no_warning() {
        assert_eq!(client_exposure(TlsMode::Required, true), None);
        assert_eq!(peer_exposure(TlsMode::Required, false), None);
        let names = |warning: Option<&str>, words| warning.is_some_and(|it| it.contains(words));
        assert!(names(client_exposure(TlsMode::Required, false), "no authentication"));
        assert!(names(client_exposure(TlsMode::Optional, true), "without TLS"));
        assert!(names(peer_exposure(TlsMode::Optional, false), "no authentication of servers"));
        assert_eq!(http_exposure(TlsMode::Required, true, true), None);
        assert!(names(http_exposure(TlsMode::Required, false, true), "console"));
        assert!(names(http_exposure(TlsMode::Off, false, false), "the status and the metrics"));
        assert!(names(http_exposure(TlsMode::Off, true, true), "without TLS"));
    }
}
