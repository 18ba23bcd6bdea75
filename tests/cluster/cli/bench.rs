//! `raft-server bench` against a mock server.

use std::io::{BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, OnceLock};
use std::thread;
use std::time::{Duration, Instant};

use crate::cli::program::{raft_server, run};

/// Answers every request with OK, and AUTH after a delay. Records when it first did that.
fn serve(mut socket: TcpStream, first_login: &OnceLock<Instant>) {
    let lines = BufReader::new(socket.try_clone().expect("clone the socket")).lines();
    for line in lines.map_while(Result::ok) {
        if line == "secret" {
            thread::sleep(Duration::from_millis(300));
            first_login.get_or_init(Instant::now);
        }
        if line == "secret" || line.starts_with("SET ") {
            let _maybe_closed = socket.write_all(b"+OK\n");
        }
    }
}

#[test]
fn a_slow_login_is_not_part_of_the_measured_time() {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let address = listener.local_addr().expect("it is bound");
    let first_login = Arc::new(OnceLock::new());
    let recorded = Arc::clone(&first_login);
    thread::spawn(move || {
        for socket in listener.incoming().flatten() {
            let recorded = Arc::clone(&recorded);
            thread::spawn(move || serve(socket, &recorded));
        }
    });
    let line =
        format!("bench {address} --to spread --protocol line --clients 4 --requests 9 --json");
    let mut bench = raft_server(&line.split(' ').collect::<Vec<_>>());
    let (code, stdout, stderr) = run(bench.env("RAFT_PASSWORD", "secret"));
    assert_eq!(code, Some(0), "{stderr}");
    let since_login = first_login.get().expect("a login").elapsed().as_secs_f64();
    let report: serde_json::Value = serde_json::from_str(&stdout).expect("JSON");
    assert_eq!(report["done"], 9);
    assert!(report["seconds"].as_f64().expect("a number") <= since_login, "{report}");
}

/// Answers every SET with OK, but stalls for half a second before the hundredth.
fn serve_with_stall(mut socket: TcpStream) {
    let lines = BufReader::new(socket.try_clone().expect("clone the socket")).lines();
    for (number, _) in lines.map_while(Result::ok).enumerate() {
        if number == 100 {
            thread::sleep(Duration::from_millis(500));
        }
        let _maybe_closed = socket.write_all(b"+OK\n");
    }
}

/// The stall holds up one request of a closed loop, and half of those of the open loop.
#[test]
fn an_open_loop_keeps_its_rate_and_counts_the_time_that_requests_wait() {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let address = listener.local_addr().expect("it is bound");
    thread::spawn(move || listener.incoming().flatten().for_each(serve_with_stall));
    let [closed, open] = ["", " --rate 400"].map(|rate| {
        let options = "--to spread --protocol line --clients 1 --requests 400 --json";
        let line = format!("bench {address} {options}{rate}");
        let (code, stdout, stderr) = run(&mut raft_server(&line.split(' ').collect::<Vec<_>>()));
        assert_eq!(code, Some(0), "{stderr}");
        serde_json::from_str::<serde_json::Value>(&stdout).expect("JSON")
    });
    let p90 = |report: &serde_json::Value| report["latency_ms"]["p90"].as_f64().expect("a number");
    assert!(p90(&closed) < 100.0 && p90(&open) > 390.0, "{closed} {open}");
    assert_eq!([&open["done"], &open["rate"], &open["unsent"]], [400, 400, 0]);
    assert!(open["seconds"].as_f64().expect("a number") > 0.99, "{open}");
}
