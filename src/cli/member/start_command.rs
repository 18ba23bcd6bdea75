//! The command that starts a new server.
//!
//! A server without a `[[server]]` block would keep its data beside the file, and listen only on
//! the address to which its own host resolves its name. So it gets flags that imitate a block.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use super::addresses;
use crate::config::naming::port;
use crate::config::shell_word;
use crate::config::{ClusterConfig, ServerSection, is_standard_stream};
use crate::kv::roster::Addresses;
use crate::protocol::introspect::MemberReport;

/// It is quoted for a shell.
pub fn start_command(file: Option<&ClusterConfig>, member: &MemberReport) -> String {
    let mut command = format!("raft-server serve --join --id {}", member.place);
    let Some(file) = file else { return command };
    if file.path != Path::new("cluster.toml") && !is_standard_stream(&file.path) {
        command += &format!(" --config {}", shell_word(&file.path));
    }
    if file.servers.iter().all(|it| it.id != member.place) {
        if let Some(data) = data_directory(file, member.place) {
            command += &format!(" --data {}", shell_word(&data));
        }
        if let Some((model, own)) = file.servers.last().zip(addresses::of_member(member)) {
            command += &listen_flags(model, &own);
        }
    }
    command
}

/// The directory that all others have on their hosts, or else one beside the last server's.
fn data_directory(file: &ClusterConfig, place: u32) -> Option<PathBuf> {
    let (id, data) = file.servers.iter().rev().find_map(|it| Some((it.id, it.data.as_ref()?)))?;
    let is_common = file.servers.iter().filter(|it| it.data.as_ref() == Some(data)).count() > 1;
    let stem = data.file_name()?.to_str()?.strip_suffix(&id.to_string()).unwrap_or("server-");
    let data = if is_common { data.clone() } else { data.with_file_name(format!("{stem}{place}")) };
    // In the file a path is relative to the file, and in a flag to the current directory.
    Some(if data.starts_with("~") { data } else { file.path.parent()?.join(data) })
}

/// Listens on all interfaces wherever `model` does.
fn listen_flags(model: &ServerSection, own: &Addresses) -> String {
    // The roster has no Sentinel address. The model's port is free if the server has its own host.
    let has_own_host = port(&own.client) == port(&model.client);
    let ports = [
        ("client", &model.client_listen, Some(&own.client)),
        ("peer", &model.peer_listen, Some(&own.peer)),
        ("http", &model.http_listen, own.http.as_ref()),
        ("sentinel", &model.sentinel_listen, model.sentinel.as_ref().filter(|_| has_own_host)),
    ];
    let flag = |(name, listen, address): (&str, &Option<String>, Option<&String>)| {
        let ip = listen.as_ref()?.parse::<SocketAddr>().ok()?.ip();
        let listen = SocketAddr::new(ip, port(address?)?);
        ip.is_unspecified().then(|| format!(" --{name}-listen '{listen}'"))
    };
    ports.into_iter().filter_map(flag).collect()
}
