//! `raft-server generate config`: the sample `cluster.toml`, with a cluster id and the given hosts.

use std::net::{IpAddr, Ipv6Addr};
use std::path::{Path, PathBuf};

use crate::config::{ClusterConfig, PLACEHOLDER_CLUSTER, naming};
use crate::storage::directory::random_id;
use clap::Args;

use super::{PASSWORD_QUESTION, quoted, warn_of_open_cluster};
use crate::cli::exit::{Failure, failure};

const SAMPLE: &str = include_str!("../../../cluster.toml");

const HEADER: &str = "\
# A Raft Server cluster. Copy this file to every host, and run there:
#
#   raft-server serve --bootstrap --config cluster.toml --id 1
#
# --id selects the host's [[server]], and can be left out if that has the host's name. Add
# --check-config to that command to check the host without starting, and to see every setting.
# A size or duration may carry a unit, in quotes: \"64MiB\", \"250ms\".
";

/// The ports for clients, peers, HTTP and Sentinel clients.
const PORTS: [(&str, u16); 4] =
    [("client", 7001), ("peer", 7101), ("http", 7201), ("sentinel", 7301)];

/// The directory that the systemd unit and the image provide.
const STATE_DIRECTORY: &str = "/var/lib/raft-server";

#[derive(Args)]
#[command(after_help = "\
Examples:
  raft-server generate config > cluster.toml                          three servers on this machine
  raft-server generate config --secure --hosts a,b,c > cluster.toml   one server on each host")]
pub struct ConfigArguments {
    /// The names or IP addresses of the servers' hosts [default: three servers on 127.0.0.1]
    #[arg(long, value_name = "HOST,...", value_delimiter = ',', num_args = 1..,
        value_parser = parse_host)]
    hosts: Vec<String>,
    /// The cluster's id, which no other cluster may have [default: a random one]
    #[arg(long, value_name = "ID")]
    cluster: Option<String>,
    /// The directory that holds each server's data directory [default: /var/lib/raft-server with
    /// --hosts, otherwise data beside the file]
    #[arg(long, value_name = "DIR")]
    data: Option<PathBuf>,
    /// Take scheduled backups and archive the log in this directory, which should be on another
    /// disk or on a shared volume
    #[arg(long, value_name = "DIR")]
    backups: Option<PathBuf>,
    /// Turn on TLS and a password. Create the files with `raft-server certs`, and put a password
    /// into the file `password`
    #[arg(long)]
    secure: bool,
    /// Let in everyone who can reach the hosts, without a password. There is then no dashboard
    #[arg(long, conflicts_with = "secure")]
    no_password: bool,
}

pub fn text(arguments: &ConfigArguments) -> Result<String, Failure> {
    let ConfigArguments { hosts, cluster, data, backups, secure, no_password } = arguments;
    let cluster = match cluster {
        Some(cluster) => cluster.clone(),
        None => format!("raft-{:016x}", random_id().map_err(failure)?),
    };
    let start = SAMPLE.find("\n[cluster]").expect("the sample has this section");
    let end = SAMPLE.find("\n[[server]]").expect("the sample has servers");
    let mut text = HEADER.to_owned() + &SAMPLE[start..end];
    if *secure {
        text = text.replace("\n#[tls]", "\n[tls]").replace("\n#password_file", "\npassword_file");
    }
    let is_exposed = !secure && !hosts.iter().all(|host| is_loopback(host));
    if is_exposed {
        let (before, section) = text.split_once("\n[dashboard]").expect("the sample has it");
        let section = section.replacen("\nenabled = true", "\nenabled = false", 1);
        text = format!("{before}\n[dashboard]{section}");
        text = text.replace("\n#no_password", "\nno_password");
    }
    let placeholder = format!(
        "# `init` and `serve` reject this placeholder.\nid = {}",
        quoted(PLACEHOLDER_CLUSTER)
    );
    text = text.replace(&placeholder, &format!("id = {}", quoted(&cluster)));

    if let Some(directory) = backups {
        let directory = quoted(&directory.to_string_lossy());
        text = text.replace("\n#directory = \"backups\"", &format!("\ndirectory = {directory}"));
    }

    let (default_data, hosts) = match hosts.is_empty() {
        true => ("data", vec!["127.0.0.1".to_owned(); 3]),
        false => (STATE_DIRECTORY, hosts.clone()),
    };
    let data = data.as_deref().unwrap_or(Path::new(default_data));
    for (index, host) in hosts.iter().enumerate() {
        let earlier_on_host = hosts[..index].iter().filter(|it| *it == host).count();
        let data = data.join(format!("server-{}", index + 1));
        text += &server(index + 1, host, earlier_on_host);
        text += &format!("data = {}\n", quoted(&data.to_string_lossy()));
    }
    let text = checked(text)?;
    if is_exposed {
        if !no_password {
            return Err(Failure::usage(PASSWORD_QUESTION));
        }
        warn_of_open_cluster("protect the ports with a firewall");
    }
    Ok(text)
}

/// A short file, with these further sections, for servers that each have a container.
pub(super) fn for_containers(
    cluster: &str,
    sections: &str,
    hosts: impl Iterator<Item = String>,
) -> Result<String, Failure> {
    let mut text = format!(
        "# `raft-server generate config` explains all settings.\n[cluster]\nid = {}\n{sections}",
        quoted(cluster)
    );
    text.extend((1..).zip(hosts).map(|(id, host)| server(id, &host, 0)));
    checked(text)
}

fn is_loopback(host: &str) -> bool {
    let ip = host.trim_matches(['[', ']']).parse::<IpAddr>();
    host == "localhost" || ip.is_ok_and(|ip| ip.is_loopback())
}

/// A `[[server]]` block. Servers that share a host differ by their `port_offset`.
fn server(id: usize, host: &str, port_offset: usize) -> String {
    let lines = |suffix: &str, host: &str| {
        let line = |(key, port): (&str, u16)| {
            format!("{key}{suffix} = \"{host}:{}\"\n", usize::from(port) + port_offset)
        };
        PORTS.map(line).concat()
    };
    // A host's own name often resolves to loopback, or not at all while the host starts.
    let is_name = host != "localhost" && host.trim_matches(['[', ']']).parse::<IpAddr>().is_err();
    let listen = if is_name { lines("_listen", "[::]") } else { String::new() };
    format!("\n[[server]]\nid = {id}\n{}{listen}", lines("", host))
}

/// Passes on only a file that `serve` accepts.
fn checked(text: String) -> Result<String, Failure> {
    let parsed = ClusterConfig::parse(&text, Path::new("the generated cluster.toml"));
    match parsed.and_then(|file| file.check_not_placeholder()) {
        Ok(()) => Ok(text),
        Err(error) => Err(Failure::usage(error.to_string())),
    }
}

fn parse_host(text: &str) -> Result<String, String> {
    let text = text.trim();
    if let Ok(address) = text.trim_matches(['[', ']']).parse::<Ipv6Addr>() {
        return Ok(format!("[{address}]"));
    }
    match naming::is_name(text, "._-") {
        true => Ok(text.to_ascii_lowercase()),
        false => Err("give a host name or an IP address, without a port".to_owned()),
    }
}
