//! Adapts a configuration to ids and addresses that the file does not have.
//!
//! The file names [places](crate::config::naming). The server in a place may be a replacement, may
//! have moved, or may have no `[[server]]` block at all. Its data directory knows that.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use serde::{Deserialize, Serialize};

use super::{ClusterConfig, Member, Origin, ServerConfig, check_address};
use crate::config::naming::{host, place, port};

/// The addresses at which others reach a server, each as `host:port`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Addresses {
    /// For clients.
    pub client: String,
    /// For the other servers.
    pub peer: String,
    /// For probes and metrics.
    pub http: Option<String>,
}

impl Addresses {
    /// These addresses, unchecked.
    pub fn new(client: String, peer: String, http: Option<String>) -> Addresses {
        Addresses { client, peer, http }
    }

    /// Checks the form of each address.
    pub fn check(&self) -> Result<(), String> {
        let mut all = [&self.client, &self.peer].into_iter().chain(&self.http);
        all.try_for_each(|address| check_address(address).map(drop))
    }

    pub(crate) fn member(&self, id: u32) -> Member {
        Member { id, client: self.client.clone(), peer: self.peer.clone() }
    }
}

impl ClusterConfig {
    /// The addresses of each `[[server]]` block, by place.
    pub fn blocks(&self) -> BTreeMap<u32, Addresses> {
        let block = |Member { id, client, peer }| {
            (id, Addresses { client, peer, http: self.http_of(id).map(str::to_owned) })
        };
        self.members().into_iter().map(block).collect()
    }
}

impl ServerConfig {
    /// The configuration of server `id` of `cluster`, which has this server's place.
    pub fn with_identity(&self, cluster: &str, id: u32) -> ServerConfig {
        assert_eq!(place(id), place(self.id), "paths and certificates belong to the place");
        let mut config = self.clone();
        cluster.clone_into(&mut config.cluster);
        config.set_server(id, self.addresses());
        config
    }

    /// Makes `id`, with these addresses, the server in its place. If that is this server's place,
    /// its id and its listen addresses follow.
    pub fn set_server(&mut self, id: u32, addresses: Addresses) {
        let at = place(id);
        let old = self.addresses_in(at);
        if let Some(old) = old.as_ref().filter(|_| at == place(self.id)) {
            self.id = id;
            self.move_listeners(old, &addresses);
        }
        if let Some(old) = &old {
            self.move_sentinel(at, host(&old.client), host(&addresses.client));
        }
        self.original_blocks.entry(at).or_insert(old);
        self.members.retain(|member| place(member.id) != at);
        self.members.push(addresses.member(id));
        self.members.sort_by_key(|member| place(member.id));
        match addresses.http {
            Some(http) => self.http_addresses.insert(at, http),
            None => self.http_addresses.remove(&at),
        };
    }

    /// This server's advertised addresses.
    pub fn addresses(&self) -> Addresses {
        self.addresses_in(place(self.id)).expect("this server is among the members")
    }

    /// The advertised address of this server's Sentinel port. Without one in the file, it is the
    /// listen port on the host of the client address.
    pub fn sentinel_address(&self) -> Option<String> {
        let listen = self.sentinel_listen.as_ref()?;
        let configured = self.sentinel_addresses.get(&place(self.id)).cloned();
        Some(configured.unwrap_or_else(|| with_host(listen, host(&self.member().client))))
    }

    /// The addresses of each `[[server]]` block as the file has them, by place.
    pub fn blocks(&self) -> BTreeMap<u32, Addresses> {
        let block = |at| match self.original_blocks.get(&at) {
            Some(original) => Some((at, original.clone()?)),
            None => Some((at, self.addresses_in(at)?)),
        };
        self.members.iter().filter_map(|member| block(place(member.id))).collect()
    }

    fn addresses_in(&self, at: u32) -> Option<Addresses> {
        let Member { client, peer, .. } =
            self.members.iter().find(|it| place(it.id) == at)?.clone();
        Some(Addresses { client, peer, http: self.http_addresses.get(&at).cloned() })
    }

    /// The roster has no Sentinel addresses. One that shares its host with the client address
    /// follows that address to a new host, where the old one could not be bound.
    fn move_sentinel(&mut self, at: u32, old_host: &str, new_host: &str) {
        let follows =
            at == place(self.id) && self.origin("sentinel_listen") == Some(Origin::Default);
        let listen = self.sentinel_listen.as_mut().filter(|_| follows);
        for address in self.sentinel_addresses.get_mut(&at).into_iter().chain(listen) {
            if host(address).eq_ignore_ascii_case(old_host) {
                *address = with_host(address, new_host);
            }
        }
    }

    fn move_listeners(&mut self, old: &Addresses, new: &Addresses) {
        let moved =
            |key, listen: Option<&String>, old: Option<&String>, new: Option<&String>| match self
                .origin(key)
            {
                _ if old == new => listen.cloned(),
                Some(Origin::Default) => new.cloned(),
                Some(Origin::File) => with_new_port(listen, old, new).or(listen.cloned()),
                _ => listen.cloned(),
            };
        let [client, peer] = [
            ("client_listen", &self.client_listen, &old.client, &new.client),
            ("peer_listen", &self.peer_listen, &old.peer, &new.peer),
        ]
        .map(|(key, listen, old, new)| {
            moved(key, Some(listen), Some(old), Some(new)).unwrap_or_else(|| listen.clone())
        });
        let http =
            moved("http_listen", self.http_listen.as_ref(), old.http.as_ref(), new.http.as_ref());
        self.client_listen = client;
        self.peer_listen = peer;
        self.http_listen = http;
    }
}

fn with_host(address: &str, new_host: &str) -> String {
    format!("{new_host}{}", &address[host(address).len()..])
}

/// `0.0.0.0` with the advertised port means "that port on every interface", so it follows a new
/// port, and so does `localhost`. With another port it is the target of a port mapping, and stays.
fn with_new_port(
    listen: Option<&String>,
    old: Option<&String>,
    new: Option<&String>,
) -> Option<String> {
    let listen = listen?;
    let is_wildcard = listen.parse::<SocketAddr>().is_ok_and(|it| it.ip().is_unspecified());
    let follows = (is_wildcard || host(listen) == "localhost") && port(listen)? == port(old?)?;
    follows.then_some(format!("{}:{}", host(listen), port(new?)?))
}
