//! The HTTP port of one server: its protocol, its limits, and who may read what.

use std::fs;
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::time::{Duration, Instant};

use rustix::process::Signal;

use crate::support::{
    Access, Authority, Cluster, Connection, HttpResponse, LEADER_TIMEOUT, PASSWORD, Subject,
    connect_socket, http_exchange, http_get, text, wait_for,
};

fn exchange(cluster: &Cluster, request: &str) -> HttpResponse {
    let response = http_exchange(&cluster.http_address(1), request.as_bytes(), &Access::default());
    response.expect("a response")
}

fn open_server() -> Cluster {
    let cluster = Cluster::prepare_open(1);
    cluster.enable_http();
    cluster.set("teaching", "faults = true");
    cluster.init(1);
    cluster
}

#[test]
fn the_probes_follow_a_server_from_recovery_to_shutdown() {
    let cluster = open_server();
    let taken = TcpListener::bind(cluster.http_address(1)).expect("a free port");
    let refused = cluster.serve_refused(1, &cluster.data(1));
    assert_eq!(refused.status.code(), Some(6), "{}", text(&refused));
    drop(taken);

    let segment = cluster.block_recovery(1);
    cluster.serve(1);
    assert_eq!(cluster.wait_for_probe(1, "/livez", 200), "ok\n");
    assert!(cluster.wait_for_probe(1, "/readyz", 503).starts_with("starting: "));
    assert_eq!(exchange(&cluster, "OPTIONS / HTTP/1.0\r\n\r\n").status, 503);
    cluster.wait_for_probe(1, "/metrics", 503);
    drop(fs::OpenOptions::new().write(true).open(&segment).expect("open the pipe"));
    cluster.wait_for_probe(1, "/readyz", 200);

    let status = cluster.wait_for_probe(1, "/status", 200);
    let status: serde_json::Value = serde_json::from_str(&status).expect("JSON");
    assert_eq!([&status["role"], &status["health"]], ["leader", "ok"]);
    assert_eq!(status["address"], cluster.address(1));

    // Unread replies prolong the graceful shutdown.
    let mut client = Connection::open(&cluster.address(1));
    client.call("SETRANGE big 500000 x");
    client.send(&"GET big\n".repeat(100));
    cluster.wait_for_metrics(1, "a reply", |it| it.requests("get", "ok") > 0.0);
    cluster.signal(1, Signal::TERM);
    assert!(cluster.wait_for_probe(1, "/readyz", 503).starts_with("stopping: "));
    cluster.wait_for_probe(1, "/livez", 200);
}

#[test]
fn every_request_gets_the_status_that_http_prescribes() {
    let cluster = open_server();
    cluster.serve(1);
    cluster.wait_for_probe(1, "/readyz", 200);
    let long_field = format!("GET /livez HTTP/1.1\r\nCookie: {}\r\n\r\n", "x".repeat(40_000));
    let many_fields = format!("GET /livez HTTP/1.1\r\n{}\r\n", "A: b\r\n".repeat(200));
    let body = "x".repeat(1_000_000);
    let post = format!("POST /metrics HTTP/1.1\r\nContent-Length: {}\r\n\r\n{body}", body.len());
    for (request, status, words) in [
        ("GET /readyz?verbose=1 HTTP/1.0\r\n\r\n", 200, "Content-Length: 3"),
        ("GET http://host:1/livez HTTP/1.1\n\n", 200, "Connection: close"),
        ("OPTIONS / HTTP/1.0\r\n\r\n", 200, ""),
        ("GET /metrics HTTP/1.1\r\nAccept: */*\r\n\r\n", 200, "text/plain; version=0.0.4"),
        ("GET /metrics HTTP/1.1\r\naccept: application/openmetrics-text\r\n\r\n", 200, "openm"),
        ("GET /readyz/ HTTP/1.1\r\n\r\n", 404, ""),
        (&post, 405, "Allow: GET, HEAD"),
        ("PING\r\n", 400, ""),
        ("GET /livez HTTP/2.0\r\n\r\n", 400, ""),
        (&long_field, 431, ""),
        (&many_fields, 431, ""),
    ] {
        let response = exchange(&cluster, request);
        let is_expected = response.status == status && response.head.contains(words);
        assert!(is_expected, "{:?}: {response:?}", request.lines().next());
    }
    let head = exchange(&cluster, "HEAD /livez HTTP/1.1\r\n\r\n");
    assert!(head.body.is_empty() && head.head.contains("Content-Length: 3"), "{head:?}");
}

/// The limit on descriptors leaves 16 HTTP connections.
#[test]
fn neither_slow_clients_nor_a_held_mutex_delay_a_probe() {
    let cluster = open_server();
    cluster.serve_after(1, "ulimit -n 256");
    cluster.wait_for_probe(1, "/readyz", 200);
    let connect = |request: &str| {
        let mut socket = connect_socket(&cluster.http_address(1)).expect("the port is open");
        socket.write_all(request.as_bytes()).expect("an open connection");
        socket
    };
    let assert_prompt_probe = || {
        let start = Instant::now();
        assert_eq!(exchange(&cluster, "GET /livez HTTP/1.1\r\n\r\n").status, 200);
        assert!(start.elapsed() < Duration::from_secs(4), "it has waited for a timeout");
    };
    let _slow: Vec<_> = ["", "GET /li"].repeat(150).into_iter().map(connect).collect();
    assert_prompt_probe();
    let mut client = Connection::open(&cluster.address(1));
    assert_eq!(client.call("SET a 1"), "+OK");

    client.send("FAULT PAUSE 60000\n");
    assert!(cluster.wait_for_probe(1, "/readyz", 503).starts_with("stalled: "));
    let _blocked: Vec<_> = (0..40).map(|_| connect("GET /metrics HTTP/1.1\r\n\r\n")).collect();
    assert_prompt_probe();
}

#[test]
#[ignore = "slow: waits for timeouts of 5 s and 10 s"]
fn a_slow_request_times_out_and_a_wedged_server_is_not_live() {
    let cluster = open_server();
    cluster.serve(1);
    cluster.wait_for_probe(1, "/readyz", 200);
    let mut client = Connection::open(&cluster.address(1));
    client.send("FAULT PAUSE 12000\n");
    let mut socket = TcpStream::connect(cluster.http_address(1)).expect("the port is open");
    socket.set_read_timeout(Some(Duration::from_millis(500))).expect("an open socket");
    let mut response = [0; 12];
    wait_for("a response, although bytes keep arriving", LEADER_TIMEOUT, || {
        socket.write_all(b"G").expect("an open connection");
        socket.read_exact(&mut response).ok()
    });
    assert_eq!(&response, b"HTTP/1.1 408");
    cluster.wait_for_probe(1, "/livez", 200);
    assert!(cluster.wait_for_probe(1, "/livez", 503).starts_with("stalled: "));
    cluster.wait_for_probe(1, "/readyz", 200);
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn only_the_probes_are_open_on_a_secure_server() {
    let cluster = Cluster::prepare(1);
    cluster.enable_http();
    cluster.enable_tls("client_certificates = true");
    cluster.enable_password("");
    cluster.start_all();
    cluster.wait_for_first_password();
    cluster.wait_for_probe(1, "/readyz", 200);
    let get = |path, access: &Access| {
        http_get(&cluster.http_address(1), path, access).expect("a response")
    };
    let admin = cluster.access(1);
    let anonymous = admin.clone().unauthenticated();
    for path in ["/livez", "/readyz"] {
        assert_eq!(get(path, &anonymous.clone().with_identity(None)).status, 200);
    }
    for path in ["/status", "/metrics"] {
        assert_eq!(get(path, &admin).status, 200);
        assert!(get(path, &admin.clone().without_tls()).body.contains("needs TLS"));
        assert_eq!(get(path, &admin.clone().with_identity(None)).status, 403);
        let challenge = get(path, &anonymous);
        assert!(challenge.status == 401 && challenge.head.contains("WWW-Authenticate: Basic "));
    }
    let foreign = Authority::new().issue(&Subject::client("foreign"));
    let foreign = admin.clone().with_identity(Some(foreign));
    assert!(http_get(&cluster.http_address(1), "/metrics", &foreign).is_err());
    assert_eq!(get("/metrics", &admin.as_user("", PASSWORD)).status, 200);

    let mut client = Connection::open(&cluster.address(1));
    let user = admin.as_user("m", "a:b");
    for (rules, status) in [("on >a:b +info", 200), ("-info", 403), ("+status", 200), ("<a:b", 401)]
    {
        assert_eq!(client.call(&format!("ACL SETUSER m {rules}")), "+OK");
        assert_eq!(get("/metrics", &user).status, status, "after {rules}");
    }

    let mut renewed = cluster.subject(1);
    renewed.not_after = std::time::UNIX_EPOCH + Duration::from_secs(4_000_000_000);
    let authority = Authority::new();
    cluster.install(1, &authority.issue(&renewed));
    cluster.trust(&[&authority, cluster.authority()]);
    cluster.reload(1);
    let expiry = "certificate_expiry_timestamp_seconds{certificate=\"server\"}";
    cluster.wait_for_metrics(1, "the new certificate", |it| it.get(expiry) == 4e9);
    cluster.trust(&[&authority]);
    assert_eq!(get("/livez", &admin).status, 200, "the port shows the new certificate");
}
