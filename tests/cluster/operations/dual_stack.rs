//! A server that listens on `[::]`, as the generated files make it, on hosts with and without IPv6.

use std::fs;
use std::net::TcpStream;
use std::process::Command;

use tempfile::TempDir;

use crate::support::{Cluster, Connection, text};

/// What a kernel without IPv6 does.
const WITHOUT_IPV6: &str = "
#include <errno.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

int socket(int domain, int type, int protocol) {
    if (domain != AF_INET6) return syscall(SYS_socket, domain, type, protocol);
    errno = EAFNOSUPPORT;
    return -1;
}
";

/// Starts a server after the shell command `first`, and returns it with its three ports.
fn serve_on_all_addresses(first: &str) -> (Cluster, [String; 3]) {
    let cluster = Cluster::prepare_open(1);
    cluster.enable_http();
    let addresses = [cluster.address(1), cluster.peer_address(1), cluster.http_address(1)];
    let ports = addresses.map(|it| it.rsplit_once(':').expect("host:port").1.to_owned());
    let mut settings = fs::read_to_string(cluster.config()).expect("read cluster.toml");
    for (kind, port) in ["client", "peer", "http"].iter().zip(&ports) {
        settings += &format!("{kind}_listen = \"[::]:{port}\"\n");
    }
    fs::write(cluster.config(), settings).expect("a writable directory");
    cluster.init(1);
    cluster.serve_after(1, first);
    cluster.wait_for_probe(1, "/readyz", 200);
    (cluster, ports)
}

#[test]
fn ipv4_clients_keep_their_addresses_and_each_open_port_is_named_in_a_warning() {
    let (cluster, ports) = serve_on_all_addresses("true");
    let list = Connection::open(&cluster.address(1)).request("CLIENT LIST").concat();
    assert!(list.contains(" addr=127.0.0.1:") && !list.contains("::ffff:"), "{list}");
    for (kind, port) in ["client", "peer", "HTTP"].iter().zip(&ports) {
        cluster.wait_for_log(1, &format!("the {kind} port "));
        cluster.wait_for_log(1, &format!(":{port} can be reached from other hosts"));
    }
    cluster.wait_for_log(1, "in the dashboard's console");
}

#[test]
#[ignore = "slow: needs IPv6 on loopback"]
fn all_ports_accept_ipv6() {
    let (_cluster, ports) = serve_on_all_addresses("true");
    for port in ports {
        TcpStream::connect(format!("[::1]:{port}")).expect("the port accepts IPv6");
    }
}

#[test]
fn a_host_without_ipv6_listens_on_ipv4() {
    let directory = TempDir::new_in(env!("CARGO_TARGET_TMPDIR")).expect("a directory");
    let [source, library] = ["socket.c", "socket.so"].map(|name| directory.path().join(name));
    fs::write(&source, WITHOUT_IPV6).expect("a writable directory");
    let mut compiler = Command::new("cc");
    let output = compiler.args(["-shared", "-fPIC", "-o"]).arg(&library).arg(source).output();
    let output = output.expect("start cc");
    assert!(output.status.success(), "{}", text(&output));
    let (cluster, ports) =
        serve_on_all_addresses(&format!("export LD_PRELOAD='{}'", library.display()));
    ports.iter().for_each(|port| cluster.wait_for_log(1, &format!("address=0.0.0.0:{port}")));
}
