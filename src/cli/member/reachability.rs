//! Explains why a new server cannot be reached.
//!
//! Servers connect to each other in both directions. A new server whose name resolves to loopback
//! on its own host listens there. It reaches the leader and looks alive, but gets no entries.

use std::net::{IpAddr, ToSocketAddrs};

use crate::cli::client::Connector;
use crate::cli::status::probe::Probe;
use crate::kv::roster::Addresses;
use crate::protocol::introspect::{MemberReport, MembersReport};

/// A warning if an address is loopback on this host, while the voters are on real addresses. It is
/// no reason to refuse, because the name may resolve differently on their hosts.
pub fn loopback_warning(report: &MembersReport, new: &Addresses) -> Option<String> {
    let (address, ip) = new.iter().find_map(|it| Some((it, loopback_ip(it)?)))?;
    let mut peers = report.voters().filter_map(|voter| voter.peer.as_deref());
    peers.any(|peer| loopback_ip(peer).is_none()).then(|| {
        format!(
            "{address} is the loopback address {ip} on this host. If it is on the new server's \
             host or on a member's too, they cannot connect"
        )
    })
}

fn loopback_ip(address: &str) -> Option<IpAddr> {
    let ips: Vec<IpAddr> = address.to_socket_addrs().ok()?.map(|it| it.ip()).collect();
    ips.first().copied().filter(|_| ips.iter().all(IpAddr::is_loopback))
}

/// What the leader reports, if it cannot connect to the member.
pub fn problem(member: &MemberReport) -> Option<String> {
    let id = member.id;
    let error = member.dial_error.as_ref()?;
    let peer = member.peer.as_deref().unwrap_or("its peer address");
    let text = format!("the leader cannot reach n{id} at {peer}: {error}");
    Some(text.replace(char::is_control, " "))
}

/// A warning if this host cannot connect to the client address of a running member.
pub fn client_warning(member: &MemberReport, connector: &Connector) -> Option<String> {
    let probe = Probe::of(member.client.as_ref().filter(|_| member.connected)?, connector);
    let problem = probe.status().err().filter(|_| !probe.is_listening)?;
    Some(format!(
        "clients on this host cannot use n{}: {problem}. If its name resolves to loopback on its \
         own host, restart it with --client-listen",
        member.id
    ))
}

/// What to do about a running server that the leader cannot reach.
pub fn advice(member: &MemberReport) -> String {
    let port = member.peer.as_ref().and_then(|it| it.rsplit(':').next()?.parse::<u16>().ok());
    let port = port.map_or("PORT".to_owned(), |it| it.to_string());
    let place = member.place;
    format!(
        "If its name resolves to loopback on its own host, restart it with `--peer-listen \
         0.0.0.0:{port}`, and likewise --client-listen. Otherwise check the name and the firewall, \
         or correct the address with `member update {place}`. It stays admitted, and joins once \
         it can be reached; `member remove {place}` cancels that"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_loopback_address_is_suspicious_only_if_a_voter_is_elsewhere() {
        let warning = |voter: &str, new: &str| {
            let report = serde_json::json!({
                "cluster": "c", "cluster_version": 7, "server": 1, "term": 1, "commit": 1,
                "last_index": 1, "committed_in_term": true, "removed": [],
                "members": [{"id": 1, "place": 1, "state": "voter", "peer": voter,
                    "claimed": true, "connected": true}],
            });
            let new = Addresses { client: "192.0.2.4:1".into(), peer: new.into(), http: None };
            loopback_warning(&serde_json::from_value(report).expect("a report"), &new)
        };
        assert!(warning("192.0.2.1:2", "127.0.1.1:2").is_some_and(|it| it.contains("127.0.1.1")));
        assert!(warning("192.0.2.1:2", "[::1]:2").is_some());
        assert_eq!(warning("192.0.2.1:2", "192.0.2.4:2"), None);
        assert_eq!(warning("127.0.0.1:2", "127.0.0.1:4"), None);
    }
}
