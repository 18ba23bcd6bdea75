//! Looking inside a running server: its log, its slow requests, its clients and its counters.

mod clients;
mod json_log;
mod monitor;
mod other_servers;
mod slow_log;
mod statistics;
mod tools;

use crate::support::{Connection, info_field};

/// The value of a field of INFO.
fn info(connection: &mut Connection, name: &str) -> Option<String> {
    info_field(&connection.request("INFO all").join("\n"), name).map(str::to_owned)
}

#[track_caller]
fn number(connection: &mut Connection, name: &str) -> u64 {
    let value = info(connection, name);
    value.as_ref().and_then(|it| it.parse().ok()).unwrap_or_else(|| panic!("{name}: {value:?}"))
}

/// Sends each request, and compares the start of its reply, whose lines are joined by spaces.
#[track_caller]
fn expect(connection: &mut Connection, script: &[(&str, &str)]) {
    for (request, expected) in script {
        let reply = connection.request(request).join(" ");
        assert!(reply.starts_with(expected), "{request}: expected {expected}, got {reply}");
    }
}
