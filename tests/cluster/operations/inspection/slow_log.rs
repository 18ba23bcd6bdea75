//! SLOWLOG and its settings.

use super::expect;
use crate::support::{Cluster, Connection};

/// The latency in microseconds and the arguments of each entry, the oldest first.
fn entries(connection: &mut Connection) -> Vec<(u64, String)> {
    let mut lines = connection.request("SLOWLOG GET -1").into_iter().skip(1);
    let mut entries = Vec::new();
    while let Some(header) = lines.next() {
        assert_eq!(header, "*6");
        let mut number = || lines.next().expect("a line")[1..].parse::<u64>().expect("a number");
        let [_id, _time, latency_us, count] = [(); 4].map(|()| number());
        let words: Vec<String> = lines.by_ref().take(count as usize + 2).collect();
        let words: Vec<&str> = words[..count as usize].iter().map(|it| &it[1..]).collect();
        entries.insert(0, (latency_us, words.join(" ").replace('"', "")));
    }
    entries
}

fn requests(connection: &mut Connection) -> Vec<String> {
    entries(connection).into_iter().map(|(_, request)| request).collect()
}

#[test]
fn the_slow_log_has_the_slow_requests_without_passwords() {
    let cluster = Cluster::prepare(1);
    cluster.set("log", "slow_ms = 0\nslow_entries = 50");
    cluster.set("teaching", "faults = true");
    cluster.start_all();
    let client = &mut Connection::open(&cluster.address(1));
    let settings = "*4 +slowlog-log-slower-than +0 +slowlog-max-len +50";
    expect(client, &[("CONFIG GET slowlog-*", settings), ("CLIENT SETNAME tortoise", "+OK")]);
    each_request_of_a_pipeline_has_its_own_entry(client);
    no_password_is_logged(&cluster, client);
    bad_settings_change_nothing(client);
    only_unwanted_waiting_is_slow(client);
}

fn each_request_of_a_pipeline_has_its_own_entry(client: &mut Connection) {
    client.send("SLOWLOG RESET\nSET a 1\nSET b 2\nGET\nNOSUCH x\nPING\nGET a\nGET b\n");
    (0..8).for_each(|_| drop(client.reply()));
    assert_eq!(requests(client), ["SLOWLOG RESET", "SET a 1", "SET b 2", "PING", "GET a", "GET b"]);
    let newest = client.request("SLOWLOG GET 1");
    let address = client.socket().local_addr().expect("an address");
    assert_eq!(newest[..2], ["*1", "*6"]);
    assert_eq!(newest[newest.len() - 2..], [format!("+{address}"), "+tortoise".to_owned()]);
}

fn no_password_is_logged(cluster: &Cluster, client: &mut Connection) {
    expect(client, &[("SLOWLOG RESET", "+OK")]);
    let other = &mut Connection::open(&cluster.address(1));
    for request in [
        "ACL SETUSER ann on >hunter2 +@all -@admin",
        "AUTH hunter2",
        "AUHT ann hunter2",
        "ACL hunter2",
        "HELLO 1 hunter2",
        "CONFIG SET requirepass hunter2",
        "EXPLAIN AUTH ann hunter2",
        "EXPLAIN EXPLAIN AUTH hunter2",
        "ACL DRYRUN ann AUTH hunter2",
        "auth ann hunter2",
        "HELLO 1 SETNAME x AUTH ann hunter2",
    ] {
        other.request(request);
    }
    let logged = requests(client);
    assert!(!logged.concat().contains("hunter2"), "{logged:?}");
    assert!(logged.contains(&"auth (redacted) (redacted)".to_owned()), "{logged:?}");
    expect(other, &[("SLOWLOG GET", "-NOPERM"), ("SLOWLOG RESET", "-NOPERM")]);
}

fn bad_settings_change_nothing(client: &mut Connection) {
    expect(
        client,
        &[
            ("CONFIG SET slowlog-max-len 2", "+OK"),
            ("SLOWLOG LEN", ":2"),
            ("CONFIG SET slowlog-max-len 9 slowlog-log-slower-than -2", "-ERR CONFIG SET failed"),
            ("CONFIG SET slowlog-max-len 9 appendonly no", "-ERR CONFIG SET failed"),
            ("CONFIG SET slowlog-max-len 10001", "-ERR CONFIG SET failed"),
            ("CONFIG SET slowlog-max-len", "-ERR CONFIG SET takes pairs"),
            ("SLOWLOG GET -2", "-ERR count should be"),
            ("SLOWLOG LEN", ":2"),
            ("CONFIG SET slowlog-log-slower-than -1 slowlog-max-len 9", "+OK"),
            ("SLOWLOG RESET", "+OK"),
            ("SLOWLOG LEN", ":0"),
        ],
    );
}

fn only_unwanted_waiting_is_slow(client: &mut Connection) {
    expect(client, &[("CONFIG SET slowlog-log-slower-than 100000", "+OK")]);
    client.send("WAITINDEX 1000000 150\nECHO behind\n");
    assert!(client.read_integer() < 1_000_000 && client.line() == "+behind");
    expect(client, &[("FAULT DISK 120", "*1"), ("SET slow disk", "+OK")]);
    let logged = entries(client);
    let latency_us = |name: &str| logged.iter().find(|it| it.1.starts_with(name)).map(|it| it.0);
    assert!(latency_us("SET slow disk") >= Some(120_000), "{logged:?}");
    assert_eq!([latency_us("WAITINDEX"), latency_us("ECHO")], [None, None]);
}
