//! The addresses that `member add`, `replace` and `update` are given.

use std::net::{SocketAddr, ToSocketAddrs};

use crate::config::{self, check_advertised};
use crate::kv::roster::Addresses;
use crate::protocol::introspect::{MemberReport, MembersReport};
use clap::Args;

use crate::cli::exit::Failure;

#[derive(Args)]
pub struct AddressArguments {
    /// The address that clients connect to
    #[arg(long, value_name = "HOST:PORT", value_parser = address)]
    client: Option<String>,
    /// The address that the other servers connect to
    #[arg(long, value_name = "HOST:PORT", value_parser = address)]
    peer: Option<String>,
    /// The address of the probes and metrics
    #[arg(long, value_name = "HOST:PORT", value_parser = address)]
    http: Option<String>,
}

fn address(text: &str) -> Result<String, String> {
    check_advertised(text).map(|()| text.to_owned())
}

impl AddressArguments {
    pub fn is_empty(&self) -> bool {
        self.client.is_none() && self.peer.is_none() && self.http.is_none()
    }

    /// The given addresses, completed from `known`.
    pub fn or(&self, known: Option<Addresses>) -> Result<Addresses, Failure> {
        let client = self.client.clone().or(known.as_ref().map(|it| it.client.clone()));
        let peer = self.peer.clone().or(known.as_ref().map(|it| it.peer.clone()));
        let http = self.http.clone().or(known.and_then(|it| it.http));
        let (Some(client), Some(peer)) = (client, peer) else {
            let text = "give --client and --peer, or the id of a [[server]] in cluster.toml";
            return Err(Failure::usage(text));
        };
        let addresses = Addresses { client, peer, http };
        addresses.check().map_err(Failure::usage)?;
        let all: Vec<&str> = addresses.iter().collect();
        match (1..all.len()).find(|at| all[..*at].contains(&all[*at])) {
            Some(at) => Err(Failure::usage(format!("{} is given for two ports", all[at]))),
            None => Ok(addresses),
        }
    }
}

pub fn of_member(member: &MemberReport) -> Option<Addresses> {
    let client = member.client.clone()?;
    let peer = member.peer.clone()?;
    Some(Addresses { client, peer, http: member.http.clone() })
}

pub fn of_block(block: &config::Addresses) -> Addresses {
    Addresses { client: block.client.clone(), peer: block.peer.clone(), http: block.http.clone() }
}

/// The options of RAFT ADMIT and RAFT ADDRESS.
pub fn to_words(addresses: &Addresses) -> impl Iterator<Item = &str> {
    ["CLIENT", "PEER", "HTTP"].into_iter().zip(addresses.iter()).flat_map(<[&str; 2]>::from)
}

/// Fails if a member of another place has one of the addresses, under whatever name. The leader
/// compares only their text.
pub fn check_unused(report: &MembersReport, place: u32, new: &Addresses) -> Result<(), String> {
    let resolve = |address: &str| -> Vec<SocketAddr> {
        address.to_socket_addrs().into_iter().flatten().collect()
    };
    for address in new.iter() {
        let resolved = resolve(address);
        let is_same = |other: &String| {
            other == address
                || other.rsplit(':').next() == address.rsplit(':').next()
                    && resolve(other).iter().any(|it| resolved.contains(it))
        };
        let has_it = |member: &&MemberReport| {
            member.place != place
                && [&member.client, &member.peer, &member.http].into_iter().flatten().any(is_same)
        };
        if let Some(owner) = report.members.iter().find(has_it) {
            return Err(format!("the address {address} belongs to n{}", owner.id));
        }
    }
    Ok(())
}
