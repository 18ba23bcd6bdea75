//! Finds this host's `[[server]]` block by its name, so that every host can run the same command.

use std::env;
use std::net::IpAddr;

use crate::config::{ClusterConfig, Member};

use super::exit::Failure;

/// The place of this host in the file.
pub fn place(file: &ClusterConfig) -> Result<u32, Failure> {
    place_of(&name(), &file.members()).map_err(|problem| {
        let file = file.path.display();
        Failure::usage(format!("{file}: {problem}; give --id (or RAFT_SERVER_ID)"))
    })
}

/// Container platforms set `HOSTNAME`.
pub fn name() -> String {
    let variable = env::var("HOSTNAME").ok().filter(|name| !name.is_empty());
    variable.unwrap_or_else(|| rustix::system::uname().nodename().to_string_lossy().into_owned())
}

/// The server whose peer address has this host name; failing that, its first label; failing that,
/// the place after the name's ordinal, which a StatefulSet counts from 0.
fn place_of(name: &str, members: &[Member]) -> Result<u32, String> {
    let whole: fn(&str) -> &str = |name| name.trim_end_matches('.');
    for part in [whole, first_label] {
        let matches = |host: &str| part(host).eq_ignore_ascii_case(part(name));
        let named = members.iter().filter(|member| peer_host_name(member).is_some_and(matches));
        match named.collect::<Vec<_>>()[..] {
            [] => {}
            [member] => return Ok(member.id),
            [first, second, ..] => {
                let first = first.id;
                let second = second.id;
                return Err(format!("servers {first} and {second} are both on host {name:?}"));
            }
        }
    }
    let unnamed = format!("no [[server]] has a peer address on host {name:?}");
    let Some(ordinal) = ordinal(name) else {
        return Err(format!("{unnamed}, and the name does not end in an ordinal such as -0"));
    };
    let place = u32::from(ordinal) + 1;
    match members.iter().any(|member| member.id == place) {
        true => Ok(place),
        false => Err(format!("{unnamed}, or the id {place}, which its ordinal stands for")),
    }
}

/// `None` if the peer address has an IP address instead.
fn peer_host_name(member: &Member) -> Option<&str> {
    let (host, _port) = member.peer.rsplit_once(':')?;
    host.trim_matches(['[', ']']).parse::<IpAddr>().is_err().then_some(host)
}

fn first_label(name: &str) -> &str {
    name.split_once('.').map_or(name, |(first, _)| first)
}

/// A name such as `ip-10-0-0-1` ends in part of an address, not in an ordinal.
fn ordinal(name: &str) -> Option<u16> {
    let is_number = |word: &&str| word.bytes().all(|byte| byte.is_ascii_digit());
    let (prefix, ordinal) = first_label(name).rsplit_once('-')?;
    let is_address = prefix.rsplit('-').take_while(is_number).count() >= 3;
    Some(ordinal).filter(|it| is_number(it) && !is_address)?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn place_among(name: &str, hosts: [&str; 3]) -> Result<u32, String> {
        let member = |(id, host)| Member { id, client: String::new(), peer: format!("{host}:7") };
        place_of(name, &(1..).zip(hosts).map(member).collect::<Vec<_>>())
    }

    #[test]
    fn a_host_name_takes_precedence_over_its_first_label_and_that_over_its_ordinal() {
        let sites = ["db.east.example.", "db.west.example", "db-0.north.example"];
        assert_eq!(place_among("DB.West.example", sites), Ok(2));
        assert_eq!(place_among("db.east.example", sites), Ok(1));
        assert_eq!(place_among("db-0", sites), Ok(3));
        assert_eq!(place_among("db-1.lan", ["db-1", "db-2", "db-3"]), Ok(1));
        let addresses = ["10.0.0.1", "10.0.0.2", "[::1]"];
        assert_eq!(place_among("raft-0", addresses), Ok(1));
        assert_eq!(place_among("my-raft-2.default.svc", addresses), Ok(3));
    }

    #[test]
    fn an_ambiguous_or_unknown_host_has_no_place() {
        let error = |name, hosts| place_among(name, hosts).expect_err(name);
        assert!(error("db", ["db.east", "db.west", "x"]).contains("1 and 2 are both on host"));
        let addresses = ["10.0.0.1", "11.0.0.2", "12.0.0.3"];
        assert!(error("raft-3", addresses).contains("the id 4"));
        for name in ["laptop", "10", "raft1", "raft-", "raft-+1", "ip-10-0-0-1", "a-99999999999"] {
            assert!(error(name, addresses).contains("does not end in an ordinal"));
        }
    }
}
