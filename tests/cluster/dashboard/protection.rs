//! The dashboard gives nothing to another site, and nothing that the client port would refuse.

use std::time::{Duration, Instant};
use std::{fs, thread};

use serde_json::Value;

use super::api::Api;
use crate::support::{Cluster, Connection, HttpResponse, LEADER_TIMEOUT, retry_if_slow, wait_for};

fn serve(cluster: &Cluster) -> Api {
    cluster.init(1);
    cluster.serve(1);
    cluster.wait_for_probe(1, "/readyz", 200);
    cluster.api(1)
}

#[track_caller]
fn assert_refused(response: &HttpResponse, status: u16, words: &str) {
    assert!(response.status == status && response.body.contains(words), "{response:?}");
}

/// Whether the picture has these words of an entry.
fn shows(api: &Api, words: &str) -> bool {
    api.get("/api/cluster").to_string().contains(words)
}

fn port(address: &str) -> &str {
    address.rsplit_once(':').expect("host:port").1
}

#[test]
fn only_the_clusters_own_hosts_and_origins_are_served() {
    let cluster = Cluster::prepare_open(2);
    cluster.enable_http();
    cluster.set("dashboard", "hosts = [\"Proxy.test\"]");
    cluster.start_all();
    let api = cluster.api(1);
    let own = cluster.http_address(1);
    let peer = cluster.http_address(2);

    let page = api.send("GET /?x=1", "");
    let sources = format!("localhost:{} {peer}", port(&peer));
    let policy = ["default-src 'none'", "frame-ancestors 'none'", "script-src 'self';", &sources];
    for words in policy.into_iter().chain(["text/html", "nosniff"]) {
        assert!(page.head.contains(words), "{words}: {}", page.head);
    }
    assert!(api.send("GET /assets/shared/dom.js", "").head.contains("text/javascript"));
    assert_eq!(api.send("GET /assets/../assets.rs", "").status, 404);

    let rebound = format!("other.test:{}", port(&own));
    for host in [&rebound, "localhost.other.test", "127.0.0.1.other.test", "a.proxy.test"] {
        let api = api.with("Host", host).with("Origin", &format!("http://{host}"));
        assert_refused(&api.post("/api/command", "INCR n"), 403, "[dashboard] hosts");
        assert_refused(&api.send("GET /api/cluster", ""), 403, "[dashboard] hosts");
        assert!(!api.send("GET /", "").head.contains(&peer));
    }
    let other_port = format!("http://{}", cluster.address(1));
    let other_host = format!("http://127.0.0.2:{}", port(&peer));
    for origin in ["null", "http://other.test", "http://localhost", &other_port, &other_host] {
        let api = api.with("Origin", origin);
        for response in [api.post("/api/command", "INCR n"), api.send("OPTIONS /api/command", "")] {
            assert_refused(&response, 403, "origin");
            assert!(!response.head.contains("Access-Control"), "{response:?}");
        }
    }
    let body = r#"{"command": "INCR n"}"#;
    for (api, status, words) in [
        (api.without("Host"), 400, "Host"),
        (api.without("X-Raft-Dashboard"), 403, "X-Raft-Dashboard"),
        (api.with("Content-Type", "text/plain"), 415, "application/json"),
        (api.with("Transfer-Encoding", "chunked"), 411, "Content-Length"),
        (api.with("Content-Length", "999999999"), 413, "longer than"),
        (api.with("X-Forwarded-For", "192.0.2.1"), 403, "client_listen"),
    ] {
        assert_refused(&api.send("POST /api/command", body), status, words);
    }
    assert_refused(&api.send("GET /api/command", body), 405, "POST");
    assert_refused(&api.send("POST /api/command", "INCR n"), 400, "command");
    assert_eq!(api.text("INCR n"), "1", "a refused request was executed");
    let remote = api.with("X-Forwarded-For", "192.0.2.1");
    wait_for("the entry in the picture", LEADER_TIMEOUT, || shows(&api, "INCR").then_some(()));
    assert!(!shows(&remote, "INCR"), "the client port listens only on loopback");

    let aliases = ["localhost", "[::1]"].map(|host| format!("http://{host}:{}", port(&peer)));
    for (host, origin) in [
        (own.as_str(), format!("http://{peer}").as_str()),
        ("localhost:1", &aliases[0]),
        ("[::1]:1", &aliases[1]),
        ("192.0.2.1:8080", "http://192.0.2.1:8080"),
        ("proxy.TEST", "https://proxy.test"),
    ] {
        let api = api.with("Host", host).with("Origin", origin);
        let preflight = api.without("X-Raft-Dashboard").send("OPTIONS /api/command", "");
        assert!(preflight.head.contains("Access-Control-Max-Age"), "{preflight:?}");
        for response in [preflight, api.post("/api/command", "PING")] {
            let allowed = format!("Access-Control-Allow-Origin: {origin}\r\n");
            assert!(response.status == 200 && response.head.contains(&allowed), "{response:?}");
        }
    }
}

#[test]
fn admin_commands_need_this_host_and_the_dashboard_can_be_turned_off() {
    let cluster = Cluster::prepare_open(1);
    cluster.enable_http();
    cluster.set("teaching", "faults = true");
    cluster.set("auth", "no_password = true");
    let text = fs::read_to_string(cluster.config()).expect("read cluster.toml");
    let listen = format!("client_listen = \"0.0.0.0:{}\"\n", port(&cluster.address(1)));
    fs::write(cluster.config(), text + &listen).expect("a writable directory");
    let local = serve(&cluster);
    let remote = local.with("Forwarded", "for=192.0.2.1");
    assert_eq!(remote.text("SET a 1"), "OK");
    for command in ["FAULT HEAL", "ACL SETUSER default >mine", "RAFT SNAPSHOT"] {
        assert!(remote.text(command).starts_with("NOPERM"), "{command}");
    }
    assert_eq!(local.command("FAULT HEAL")["type"], "array");

    cluster.kill(1);
    cluster.set("dashboard", "enabled = false");
    cluster.serve(1);
    cluster.wait_for_probe(1, "/readyz", 200);
    assert_eq!(local.send("GET /metrics", "").status, 200);
    for response in [local.send("GET /", ""), local.post("/api/command", "PING")] {
        assert_refused(&response, 404, "[dashboard] enabled");
    }
    assert_eq!(local.send("OPTIONS /", "").body, local.send("GET /readyz", "").body);
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_secure_server_demands_what_its_client_port_does() {
    let cluster = Cluster::prepare(1);
    cluster.enable_http();
    cluster.enable_tls("client_certificates = true");
    cluster.enable_password("");
    let admin = serve(&cluster);
    let access = cluster.access(1);
    cluster.wait_for_first_password();
    assert_eq!(admin.text("SET secret 1"), "OK");
    assert_eq!(admin.get("/api/session")["user"], "default");

    let plain = admin.with_access(access.clone().without_tls());
    let own = cluster.http_address(1);
    assert!(plain.send("GET /", "").head.contains(&format!("Location: https://{own}/")));
    for (api, status, words) in [
        (plain, 403, "needs TLS"),
        (admin.with_access(access.clone().with_identity(None)), 403, "client certificate"),
        (admin.with_access(access.clone().unauthenticated()), 401, "password"),
        (admin.with_access(access.as_user("default", "wrong")), 401, "password is wrong"),
    ] {
        for response in [api.post("/api/command", "DEL secret"), api.send("GET /api/cluster", "")] {
            assert_refused(&response, status, words);
            assert!(!response.head.contains("WWW-Authenticate"), "{response:?}");
        }
        assert!(needs_login(&api));
    }
    let downgraded = admin.with("Origin", &format!("http://{own}"));
    assert_refused(&downgraded.post("/api/command", "DEL secret"), 403, "origin");

    let mut client = Connection::open(&cluster.address(1));
    let mut set_user = |rules| assert_eq!(client.call(&format!("ACL SETUSER shop {rules}")), "+OK");
    let shop = admin.with_access(access.as_user("shop", "a b"));
    set_user("on \">a b\" ~shop:* +get +set");
    assert_eq!(shop.text("SET shop:1 x"), "OK");
    for command in ["GET secret", "DEL shop:1", "LOG 1", "ACL SETUSER shop +@all"] {
        assert!(shop.text(command).starts_with("NOPERM"), "{command}");
    }
    assert_refused(&shop.send("GET /api/cluster", ""), 403, "STATUS");
    wait_for("the entry in the picture", LEADER_TIMEOUT, || shows(&admin, "secret").then_some(()));
    for (rules, is_shown) in [("+status +log", false), ("allkeys", true), ("-log", false)] {
        set_user(rules);
        assert_eq!(shows(&shop, "secret"), is_shown, "after {rules}");
    }
    assert!(!needs_login(&shop));
    set_user("off");
    assert!(needs_login(&shop));
    set_user("on resetpass >new");
    assert_refused(&shop.post("/api/command", "GET shop:1"), 401, "password is wrong");

    guesses_delay_a_right_password(&admin.with_access(access.as_user("nobody", "guess")), &admin);
    assert_eq!(client.call("GET secret"), "+1");
}

/// Even a user who is off costs a password hash. One that misses its deadline gives no verdict.
fn needs_login(api: &Api) -> bool {
    wait_for("a verdict", 4 * LEADER_TIMEOUT, || {
        let session = api.get("/api/session");
        if session["error"].as_str().is_some_and(|it| it.ends_with("try again")) {
            assert_eq!(session["user"], Value::Null, "{session}");
            return None;
        }
        session["needs_login"].as_bool()
    })
}

/// After some failures, speed must not tell a right password from a wrong one.
///
/// The server forgets one failure every 5 s, and on a busy machine one password hash can take
/// longer than that. So the guesses are sent together: each is counted when it arrives.
fn guesses_delay_a_right_password(guesser: &Api, admin: &Api) {
    /// Nine failures keep a host throttled for this long.
    const THROTTLED: Duration = Duration::from_secs(25);
    let guess = || {
        let session = guesser.get("/api/session");
        assert_eq!(session["user"], Value::Null, "{session}");
        // A hash that misses its deadline gives no verdict.
        let is_busy = session["error"].as_str().is_some_and(|it| it.ends_with("try again"));
        assert!(is_busy || session["needs_login"] == true, "{session}");
        (!is_busy).then_some(())
    };
    retry_if_slow(|| {
        let first_guess = Instant::now();
        thread::scope(|scope| (0..9).for_each(|_| drop(scope.spawn(guess))));
        let start = Instant::now();
        assert_eq!(admin.get("/api/session")["user"], "default");
        if start.elapsed() >= Duration::from_millis(250) {
            return Ok(());
        }
        assert!(first_guess.elapsed() >= THROTTLED, "a right password is not delayed");
        Err(format!("the guesses took {:?}", first_guess.elapsed()))
    });
    wait_for("a verdict on the guess", LEADER_TIMEOUT, guess);
}
