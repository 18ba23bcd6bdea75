//! What the user is told once the cluster is up. The commands can be pasted into a shell.

use super::{Cluster, files};
use crate::config::shell_word;

/// Whether the servers have accepted the password in the file, or the lack of one.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Access {
    Granted,
    Denied,
}

/// `processes` are the servers' ids and process ids.
pub fn text(cluster: &Cluster, processes: &[(u16, u32)], access: Access) -> String {
    let mut text =
        "\nThe cluster is up. Every server answers every command, leader or not:\n".to_owned();
    let client = if cluster.is_secure { "localhost:" } else { "nc localhost " };
    for &(id, process) in processes {
        text +=
            &format!("  server {id}   {client}{}   (process {process})\n", cluster.client_port(id));
    }
    if cluster.is_secure {
        text += &secure_clients(cluster);
    }
    if access == Access::Denied {
        text += &denial(cluster);
    }
    text += "Type, for example:\n  SET color blue\n  GET color\n  INCR visits\n  HELP\n";
    let directory = cluster.directory.display();
    text += &format!("Data and logs are in {directory} and are kept; --clean removes them.\n");
    if let Some(&(id, process)) = processes.first() {
        let serve = serve_command(cluster, id);
        text += &format!("Kill a server and restart it:\n  kill -9 {process}\n{serve}\n");
    }
    if cluster.is_teaching {
        text += "Inject a fault, then send WHY to a server (see HELP FAULT):\n";
        text += "  FAULT PARTITION 1\n  FAULT HEAL\n";
    }
    let binary = shell_word(&cluster.binary);
    let file = shell_word(&cluster.file());
    text += &format!("Find the leader:  {binary} status --config {file}\n");
    if cluster.has_sentinel {
        let ports = cluster.ids().filter_map(|id| cluster.sentinel_port(id));
        let addresses: Vec<String> = ports.map(|port| format!("localhost:{port}")).collect();
        text += &format!("Redis Sentinels:  {}\n", addresses.join(" "));
    }
    if let Some(port) = cluster.http_port(1).filter(|_| cluster.has_http) {
        let paths = if cluster.is_secure { "readyz" } else { "metrics   (or /status, /readyz)" };
        text += &format!("Monitor a server:  curl localhost:{port}/{paths}\n");
        text += &dashboard(cluster, port);
    }
    if cfg!(unoptimized) {
        text += "This build is not optimized. For benchmarks, use run_cluster.sh --release.\n";
    }
    text + "Ctrl-C stops the servers that were started here.\n"
}

fn dashboard(cluster: &Cluster, port: u16) -> String {
    if !cluster.is_secure {
        let hint = if cluster.is_teaching { "" } else { "   (--teaching adds faults)" };
        return format!("Watch it in a browser:  http://localhost:{port}/{hint}\n");
    }
    format!(
        "Watch it in a browser:  https://localhost:{port}/\n  \
         The browser must trust {}. Log in as default, with the password in {}\n",
        shell_word(&cluster.directory.join("tls").join("ca.pem")),
        shell_word(&files::password(cluster))
    )
}

pub fn serve_command(cluster: &Cluster, id: u16) -> String {
    format!(
        "  {} serve --config {} --id {id}",
        shell_word(&cluster.binary),
        shell_word(&cluster.file())
    )
}

/// The user's shell reads the password file, so that the password is never shown.
fn secure_clients(cluster: &Cluster) -> String {
    let tls = |name: &str| shell_word(&cluster.directory.join("tls").join(name));
    let password = shell_word(&files::password(cluster));
    let ca = tls("ca.pem");
    let identity = |dashes: &str| match cluster.needs_client_certificate {
        true => {
            let certificate = tls("client-default.pem");
            let key = tls("client-default.key");
            format!(" {dashes}cert {certificate} {dashes}key {key}")
        }
        false => String::new(),
    };
    let for_redis = identity("--");
    let for_openssl = identity("-");
    let port = cluster.client_port(1);
    format!(
        "It needs TLS, and the password of the user default. Connect with one of:\n  \
         REDISCLI_AUTH=\"$(cat {password})\" redis-cli --tls --cacert {ca}{for_redis} -p {port}\n  \
         {{ echo \"AUTH $(cat {password})\"; cat; }} | openssl s_client -quiet -verify_quiet \
         -servername localhost -verify_return_error -CAfile {ca}{for_openssl} \
         -connect localhost:{port}\n"
    )
}

fn denial(cluster: &Cluster) -> String {
    let cause = match cluster.is_secure {
        true => format!(
            "the user default cannot run STATUS with the password in {}.\nIf ACL SETUSER has \
             changed the password, write the current one to that file.",
            files::password(cluster).display()
        ),
        false => "this cluster has users from ACL SETUSER, so send AUTH first.".to_owned(),
    };
    format!("WARNING: {cause}\nIf the password is lost, see `raft-server reset-password --help`.\n")
}
