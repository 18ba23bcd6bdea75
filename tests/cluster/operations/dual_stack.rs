//! A server that listens on `[::]`, as the generated files make it, on hosts with and without IPv6,
//! and one whose name has several addresses.

use std::fs;
use std::net::{TcpListener, TcpStream};
use std::process::Command;

use rustix::process::Signal;
use tempfile::TempDir;

use crate::support::{Cluster, Connection, LEADER_TIMEOUT, build_library, text};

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

/// Gives the name `several` four addresses, of which the second is not this host's.
const WITH_SEVERAL_ADDRESSES: &str = r#"
#define _GNU_SOURCE
#include <dlfcn.h>
#include <netdb.h>
#include <string.h>

int getaddrinfo(const char *name, const char *port, const struct addrinfo *hints,
                struct addrinfo **all) {
    __typeof__(getaddrinfo) *real = dlsym(RTLD_NEXT, "getaddrinfo");
    if (!name || strcmp(name, "several")) return real(name, port, hints, all);
    const char *addresses[] = {"127.0.0.1", "192.0.2.1", "127.0.0.2", "127.0.0.3"};
    for (int i = 0; i < 4; i++, all = &(*all)->ai_next) real(addresses[i], port, hints, all);
    return 0;
}
"#;

/// Starts a server after the shell command `first`, and returns it with its three ports.
fn serve_on_all_addresses(first: &str) -> (Cluster, [String; 3]) {
    let cluster = Cluster::prepare_open(1);
    cluster.enable_http();
    cluster.set("auth", "no_password = true");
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

#[test]
#[cfg(target_os = "linux")]
fn a_name_is_served_at_each_of_its_addresses_that_is_local_and_free() {
    let directory = TempDir::new_in(env!("CARGO_TARGET_TMPDIR")).expect("a directory");
    let library = build_library(directory.path(), WITH_SEVERAL_ADDRESSES);
    let cluster = Cluster::prepare_open(1);
    let at = |host: &str| cluster.address(1).replace("127.0.0.1", host);
    let _taken = TcpListener::bind(at("127.0.0.2")).expect("a loopback address");
    cluster.init(1);
    let library = library.display();
    let listen = at("several");
    cluster.serve_after(
        1,
        &format!("export LD_PRELOAD='{library}' RAFT_SERVER_CLIENT_LISTEN={listen}"),
    );
    assert_eq!(cluster.client(1).retry("SET k v"), "+OK");
    for host in ["127.0.0.3", "127.0.0.1", "127.0.0.3"] {
        assert_eq!(Connection::open(&at(host)).call("GET k"), "+v");
    }
    cluster.wait_for_log(1, &format!("cannot listen on {}", at("127.0.0.2")));
    assert!(!cluster.log_text(1).contains("192.0.2.1"));
    cluster.signal(1, Signal::TERM);
    assert!(cluster.wait_exit(1, LEADER_TIMEOUT).success());
}
