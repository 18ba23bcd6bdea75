//! The hosts and origins that belong to this cluster.
//!
//! A browser can reach servers that the sites it visits cannot, such as those on `localhost`. A
//! site has two ways to make use of that:
//!
//! - Its page sends a request to this server. The browser then names the site in `Origin`.
//! - It points its own name at this server's address (*DNS rebinding*). The browser then takes
//!   this server for the site itself, and names the site in `Host`.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, Ipv6Addr};

use crate::config::naming::place;
use crate::config::{Addresses, Member, ServerConfig};
use crate::node::ext::http::{Caller, Request, Response};
use crate::node::peers::Peers;

/// These name the same host, so a server is the same site under each.
const LOOPBACK_HOSTS: [&str; 3] = ["localhost", "127.0.0.1", "[::1]"];

/// The cluster as it is at the moment of one request.
pub struct Sites {
    /// The host names that the operator has configured.
    names: Vec<String>,
    servers: Vec<Authority>,
}

/// A host and a port, in a form in which equal ones compare equal.
#[derive(Clone, PartialEq, Eq)]
struct Authority {
    host: String,
    port: u16,
}

/// The addresses of all servers, by id. `peers` know those that have been added, replaced or moved,
/// but exist only once this server runs.
pub fn members(config: &ServerConfig, peers: Option<&Peers>) -> BTreeMap<u32, Addresses> {
    let Some(peers) = peers else {
        let addresses = |Member { id, client, peer }: Member| {
            (id, Addresses::new(client, peer, config.http_addresses.get(&place(id)).cloned()))
        };
        return config.members.iter().cloned().map(addresses).collect();
    };
    let ids = peers.ids().into_iter().chain([peers.identity().server]);
    ids.filter_map(|id| Some((id.0, peers.addresses(id)?))).collect()
}

impl Sites {
    pub fn of(config: &ServerConfig, peers: Option<&Peers>) -> Sites {
        let members: Vec<Addresses> = members(config, peers).into_values().collect();
        let parse = |address: &String| Authority::parse(address, 80);
        let addresses =
            members.iter().flat_map(|it| [&it.client, &it.peer].into_iter().chain(&it.http));
        let addresses = addresses.chain(&config.http_listen).chain(&config.dashboard.hosts);
        let servers = members.iter().filter_map(|it| parse(it.http.as_ref()?)).collect();
        Sites { names: addresses.filter_map(parse).map(|it| it.host).collect(), servers }
    }

    /// Refuses a request that another site may have caused. Returns its `Origin`, if it has one.
    pub fn check<'a>(
        &self,
        request: &'a Request,
        caller: Caller,
    ) -> Result<Option<&'a str>, Response> {
        let host = self.check_host(request)?;
        match request.field("Origin") {
            Some(origin) if !self.is_own_origin(origin, host, caller.is_encrypted) => {
                let text = "the request comes from a page that is not this cluster's: its origin \
                            must be the `http` address of a server, and a proxy must pass on Host";
                Err(Response::text(403, text))
            }
            origin => Ok(origin),
        }
    }

    /// Returns the request's `Host`, unless it is a name that another site may control.
    pub fn check_host<'a>(&self, request: &'a Request) -> Result<&'a str, Response> {
        let field = request.field("Host").unwrap_or_default();
        let Some(Authority { host, .. }) = Authority::parse(field, 80) else {
            return Err(Response::text(400, "the request has no valid Host"));
        };
        let is_address = host.starts_with('[') || host.parse::<Ipv4Addr>().is_ok();
        if is_address || host == "localhost" || self.names.contains(&host) {
            return Ok(field);
        }
        let text = format!(
            "\"{host}\" is not a name of this cluster: use an IP address, or add the name to \
             [dashboard] hosts in cluster.toml"
        );
        Err(Response::text(403, text))
    }

    /// A page that came without TLS may have been forged, so it gets no use of a client
    /// certificate. The reverse, an `https` page and a plain request, is a proxy that ends TLS.
    fn is_own_origin(&self, origin: &str, host: &str, is_encrypted: bool) -> bool {
        let (authority, default_port) = match origin.split_once("://") {
            Some(("https", authority)) => (authority, 443),
            Some(("http", authority)) if !is_encrypted => (authority, 80),
            _ => return false,
        };
        Authority::parse(authority, default_port).is_some_and(|origin| {
            self.servers.iter().any(|server| server.is_same_site(&origin))
                || Authority::parse(host, default_port) == Some(origin)
        })
    }

    /// The servers as sources of a Content-Security-Policy, each after a space. That syntax has no
    /// IPv6 addresses and no underscores, so such a host is known only by its port.
    pub fn policy_sources(&self) -> String {
        let is_label = |label: &str| {
            !label.is_empty()
                && label.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
        };
        let source = |server @ Authority { host, port }: &Authority| {
            if !host.split('.').all(is_label) {
                format!(" *:{port}")
            } else if server.is_loopback() {
                format!(" localhost:{port} 127.0.0.1:{port}")
            } else {
                format!(" {host}:{port}")
            }
        };
        self.servers.iter().map(source).collect()
    }
}

impl Authority {
    fn is_loopback(&self) -> bool {
        LOOPBACK_HOSTS.contains(&self.host.as_str())
    }

    /// Another port of the same host is another site: anything may be listening there.
    fn is_same_site(&self, other: &Authority) -> bool {
        self == other || self.port == other.port && self.is_loopback() && other.is_loopback()
    }

    /// Parses `host`, `host:port`, `[IPv6]` or `[IPv6]:port`.
    fn parse(text: &str, default_port: u16) -> Option<Authority> {
        let (host, port) = match text.rsplit_once(':').filter(|_| !text.ends_with(']')) {
            Some((host, port)) => (host, port.parse().ok()?),
            None => (text, default_port),
        };
        if let Some(inside) = host.strip_prefix('[').and_then(|host| host.strip_suffix(']')) {
            let host = format!("[{}]", inside.parse::<Ipv6Addr>().ok()?);
            return Some(Authority { host, port });
        }
        let host = host.strip_suffix('.').unwrap_or(host).to_ascii_lowercase();
        let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b".-_".contains(&byte);
        (!host.is_empty() && host.bytes().all(is_allowed)).then_some(Authority { host, port })
    }
}
