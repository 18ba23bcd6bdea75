//! The HTTP port with Prometheus, its `promtool`, and HAProxy.

use std::fs::{self, File};
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::path::Path;
use std::process::{Child, Command};
use std::thread;
use std::time::Duration;

use serde_json::Value;
use socket2::{Domain, Socket, Type};

use crate::support::{
    Access, Cluster, LEADER_TIMEOUT, free_ports, http_exchange, text, wait_for, write_private,
};

const ROOT: &str = env!("CARGO_MANIFEST_DIR");

/// A program that is killed at the end of the test.
pub(super) struct Running(Child);

impl Running {
    pub(super) fn start(command: &mut Command, log: &Path) -> Running {
        let log = File::create(log).expect("a writable directory");
        let path = format!("{}:/usr/sbin", std::env::var("PATH").unwrap_or_default());
        let child = command.env("PATH", path).stderr(log).spawn();
        Running(child.unwrap_or_else(|error| panic!("{command:?}: {error}")))
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

fn assert_succeeds(command: &mut Command) {
    let output = command.output().unwrap_or_else(|error| panic!("{command:?}: {error}"));
    assert!(output.status.success(), "{command:?}: {}", text(&output));
}

pub(super) fn read(file: &str) -> String {
    fs::read_to_string(Path::new(ROOT).join(file)).expect("a file of the repository")
}

/// Replaces the example addresses of the manual's three servers.
fn with_addresses(mut text: String, address: impl Fn(usize) -> [String; 2]) -> String {
    for [example, actual] in (1..=3).map(address) {
        assert!(text.contains(&example), "{example}");
        text = text.replace(&example, &actual);
    }
    text
}

#[test]
#[ignore = "tools: needs promtool"]
fn every_alert_fires_when_it_should_and_only_then() {
    let rules = read("src/cli/generate/alerts.yml");
    let tests = read("tests/data/alerts/rules.yml");
    for alert in rules.lines().filter_map(|line| line.trim().strip_prefix("- alert: ")) {
        assert!(tests.contains(&format!("alertname=\"{alert}\"")), "{alert} has no test");
    }
    let mut promtool = Command::new("promtool");
    assert_succeeds(
        promtool.args(["test", "rules", "tests/data/alerts/rules.yml"]).current_dir(ROOT),
    );
}

/// With the manual's configuration and user.
#[test]
#[ignore = "tools: needs prometheus"]
fn prometheus_scrapes_a_secure_cluster() {
    let cluster = Cluster::prepare(3);
    cluster.enable_http();
    cluster.enable_tls("");
    cluster.enable_password("");
    cluster.set("backup", "directory = \"backups-{id}\"");
    let page = read("src/docs/operate/monitoring.md");
    let blocks = page.split("```yaml\n").skip(1).filter_map(|it| it.split("```").next());
    let config = with_addresses(blocks.take(2).collect(), |id| {
        [format!("host{id}:7201"), cluster.http_address(id)]
    });
    let path = |name: &str| cluster.path().join(name);
    write_private(
        &path("prometheus.yml"),
        &format!("global: {{scrape_interval: 500ms}}\n{config}"),
    );
    write_private(&path("alerts.yml"), &read("src/cli/generate/alerts.yml"));
    write_private(&path("prometheus-password"), "scraper-secret\n");
    // First, because Prometheus takes 5 s to notice its targets.
    let address = format!("127.0.0.1:{}", free_ports(1)[0]);
    let mut prometheus = Command::new("prometheus");
    prometheus.args(["--config.file=prometheus.yml", "--storage.tsdb.path=tsdb"]);
    prometheus.args(["--web.listen-address", &address]).current_dir(cluster.path());
    let _prometheus = Running::start(&mut prometheus, &path("prometheus.log"));

    cluster.start_all();
    cluster.wait_for_first_password();
    cluster.client(1).retry("ACL SETUSER prometheus on >scraper-secret +info");
    cluster.client(2).retry("SET a 1");
    let scrape = cluster.http_get(cluster.leader(), "/metrics").expect("a response");
    fs::write(path("metrics"), scrape.body).expect("a writable directory");
    let input = File::open(path("metrics")).expect("the file");
    assert_succeeds(Command::new("promtool").args(["check", "metrics"]).stdin(input));

    for (query, value) in [
        ("sum(raft_server_ready)", "3"),
        ("sum(raft_server_is_leader)", "1"),
        ("count(raft_server_fsync_duration_seconds_bucket{le='0.1'})", "3"),
        ("sum(raft_server_requests_total{command='set',outcome='ok'})", "1"),
    ] {
        wait_for(query, 3 * LEADER_TIMEOUT, || {
            let request = format!("GET /api/v1/query?query={query} HTTP/1.0\r\n\r\n");
            let response = http_exchange(&address, request.as_bytes(), &Access::default()).ok()?;
            let json: Value = serde_json::from_str(&response.body).ok()?;
            (json["data"]["result"][0]["value"][1] == value).then_some(())
        });
    }
}

/// Runs the manual's HAProxy in front of three servers. Returns it with its address.
pub(super) fn start_haproxy(cluster: &Cluster) -> (Running, String) {
    let proxy = format!("127.0.0.1:{}", free_ports(1)[0]);
    let config = with_addresses(read("src/docs/recipes/haproxy.cfg"), |id| {
        let http = cluster.http_address(id);
        let (_host, port) = http.rsplit_once(':').expect("host:port");
        let example = format!("10.0.0.{id}:700{id} port 720{id}");
        [example, format!("{} port {port}", cluster.address(id))]
    });
    let file = cluster.path().join("haproxy.cfg");
    write_private(&file, &config.replace("10.0.0.10:6379", &proxy));
    let log = cluster.path().join("haproxy.log");
    (Running::start(Command::new("haproxy").arg("-f").arg(file), &log), proxy)
}

/// A connection through the proxy that has made a write.
struct Proxied {
    host: Ipv4Addr,
    server: usize,
    stream: TcpStream,
}

fn connect_from(host: Ipv4Addr, proxy: &str) -> Option<Proxied> {
    let socket = Socket::new(Domain::IPV4, Type::STREAM, None).expect("a socket");
    socket.bind(&SocketAddr::from((host, 0)).into()).expect("a loopback address");
    socket.connect(&proxy.parse::<SocketAddr>().expect("an address").into()).ok()?;
    let mut stream = TcpStream::from(socket);
    stream.set_read_timeout(Some(Duration::from_secs(1))).ok()?;
    stream.write_all(b"SET a 1\nSTATUS\n").ok()?;
    let mut lines = BufReader::new(&stream).lines().map_while(Result::ok);
    lines.next().filter(|reply| reply == "+OK")?;
    let server = lines.find_map(|line| line.strip_prefix("+server: ")?.parse().ok())?;
    Some(Proxied { host, server, stream })
}

#[test]
#[ignore = "tools: needs haproxy"]
fn haproxy_routes_around_a_killed_and_a_frozen_server() {
    let cluster = Cluster::prepare(3);
    cluster.enable_http();
    cluster.start_all();
    let (_haproxy, proxy) = start_haproxy(&cluster);

    let mut new_hosts = (Ipv4Addr::LOCALHOST.to_bits()..).map(Ipv4Addr::from_bits);
    let mut wait_for_servers = |expected: &[usize]| {
        wait_for(&format!("twenty hosts reach {expected:?}"), LEADER_TIMEOUT, || {
            let hosts = new_hosts.by_ref().take(20);
            let clients: Vec<_> =
                hosts.map(|it| connect_from(it, &proxy)).collect::<Option<_>>()?;
            let is_reached = |id: &usize| clients.iter().any(|client| client.server == *id);
            expected.iter().all(is_reached).then_some(clients)
        })
    };
    let except = |id| (1..=3).filter(|other| *other != id).collect::<Vec<_>>();

    wait_for_servers(&[1, 2, 3]);
    let killed = cluster.leader();
    cluster.kill(killed);
    let earlier_clients = wait_for_servers(&except(killed));
    cluster.serve(killed);

    let clients = wait_for_servers(&[1, 2, 3]);
    let frozen = cluster.leader();
    let server_of =
        |host| wait_for("a write", LEADER_TIMEOUT, || connect_from(host, &proxy)).server;
    // Any new connection would keep a host's entry from expiring, so this cannot poll.
    let wait_for_expiry = || thread::sleep(Duration::from_secs(12));
    wait_for_expiry();
    for earlier in &earlier_clients {
        assert_eq!(server_of(earlier.host), earlier.server, "a host's connections stay together");
    }
    wait_for_expiry();
    let places = Vec::from_iter(earlier_clients.into_iter().map(|it| (it.host, it.server)));
    thread::sleep(Duration::from_millis(200)); // HAProxy must see that the connections have ended
    for (host, server) in &places {
        assert_eq!(server_of(*host), *server, "a host that reconnects stays");
    }
    let hosts = Vec::from_iter(places.into_iter().map(|(host, _)| host));
    wait_for_expiry();
    assert!(hosts.into_iter().any(|host| server_of(host) == killed), "some hosts return");

    cluster.pause(frozen);
    let mut stuck = clients.into_iter().find(|it| it.server == frozen).expect("a client").stream;
    stuck.set_read_timeout(Some(LEADER_TIMEOUT)).expect("an open socket");
    stuck.read_to_end(&mut Vec::new()).expect("HAProxy closes the connections of a frozen server");
    wait_for_servers(&except(frozen));
    cluster.resume(frozen);
    wait_for_servers(&[1, 2, 3]);
}
