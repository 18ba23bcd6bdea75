//! The keys and values in `/api/cluster`: their limits, and who gets them.

use serde_json::{Value, json};

use super::api::Api;
use crate::support::{Cluster, LEADER_TIMEOUT, wait_for};

fn start(cluster: Cluster) -> Cluster {
    cluster.enable_http();
    cluster.set("teaching", "faults = true");
    cluster.start_all();
    cluster
}

fn run(cluster: &Cluster, id: usize, commands: &[&str]) {
    let mut client = cluster.client(id);
    for command in commands {
        let reply = client.retry(command);
        assert!(!reply.starts_with('-'), "{command}: {reply}");
    }
}

/// The stores of all servers, from an answer in which each server has a report.
fn stores(api: &Api) -> Vec<Value> {
    stores_at(api, "/api/cluster")
}

fn stores_at(api: &Api, path: &str) -> Vec<Value> {
    wait_for("a report of each server", LEADER_TIMEOUT, || {
        let answer = api.get(path);
        let reports = answer["servers"].as_array()?.iter().map(|it| it["report"].as_object());
        reports.map(|report| Some(report?["store"].clone())).collect()
    })
}

/// `key=value` for a string, and `key:type` for a collection.
fn pairs(store: &Value) -> Option<Vec<String>> {
    let pair =
        |pair_json: &Value| match ["key", "kind", "value"].map(|name| pair_json[name].as_str()) {
            [Some(key), Some("string"), Some(value)] => format!("{key}={value}"),
            [Some(key), Some(kind), Some("")] => format!("{key}:{kind}"),
            _ => panic!("{pair_json}"),
        };
    Some(store["keys"].as_array()?.iter().map(pair).collect())
}

/// Waits until the servers show these pairs, and returns the first server's store.
fn until_shown(api: &Api, expected: &[Option<&[&str]>]) -> Value {
    wait_for(&format!("the keys {expected:?}"), LEADER_TIMEOUT, || {
        let mut stores = stores(api);
        (json!(Vec::from_iter(stores.iter().map(pairs))) == json!(expected))
            .then(|| stores.remove(0))
    })
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn each_server_shows_its_own_first_keys_within_the_limits() {
    let cluster = start(Cluster::prepare_open(3));
    let api = cluster.api(1);
    let long = "x".repeat(64);
    let set_long = format!("SET {long}y {}", "x".repeat(60_000));
    run(&cluster, 2, &["SET b <größe>", "RPUSH a 1 2", r#"SET "c\xff" "\xfe""#, &set_long]);
    let checksum = crc32fast::hash(format!("{long}y").as_bytes());
    let cut = format!("{long}…(65 bytes) #{checksum:08x}={long}…(60000 bytes)");
    let before = ["a:list", "b=<größe>", r#""c\xff"="\xfe""#, &cut];
    let store = until_shown(&api, &[Some(&before[..]); 3]);
    assert!(store["is_complete"] == true && store["is_filtered"] == false, "{store}");
    let remote = api.with("X-Forwarded-For", "192.0.2.1");
    assert!(stores(&remote).iter().all(Value::is_null), "the client port is on loopback");

    assert_eq!(api.command("FAULT PARTITION 1")["type"], "array");
    let names = Vec::from_iter((10..50).map(|number| format!("A{number}")));
    run(&cluster, 2, &[&format!("MSET {} 1", names.join(" 1 "))]);
    let after = Vec::from_iter(names[..32].iter().map(|name| format!("{name}=1")));
    let after = Vec::from_iter(after.iter().map(String::as_str));
    until_shown(&api, &[Some(&before), Some(&after), Some(&after)]);
    let [old, new, _] = &stores(&api)[..] else { panic!("three servers") };
    assert!(new["key_count"] == 44 && new["is_complete"] == false, "{new}");
    assert!(old["applied_index"].as_u64() < new["applied_index"].as_u64(), "{old} {new}");
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_user_sees_only_what_scan_and_get_would_show_it() {
    let cluster = Cluster::prepare_open(2);
    cluster.enable_tls("");
    cluster.enable_password("");
    let cluster = start(cluster);
    cluster.wait_for_first_password();
    // The start of this key matches `*…`, and the key itself does not.
    let long = format!("SET {} 3", "z".repeat(65));
    let user = "ACL SETUSER shop on nopass +status";
    run(&cluster, 1, &["SET secret 1", "SET shop:1 2", &long, user]);
    let checksum = crc32fast::hash(&[b'z'; 65]);
    let cut = format!("{}…(65 bytes) #{checksum:08x}=3", "z".repeat(64));
    let all = ["secret=1", "shop:1=2", &cut];
    let own = ["shop:1=2"];
    let shop = cluster.api(1).with_access(cluster.access(1).as_user("shop", "any"));
    let cases: [(&str, Option<&[&str]>); 7] = [
        ("allkeys +get +scan", Some(&all)),
        ("-get", None),
        ("+get -scan +log", None),
        ("+scan resetkeys ~shop:* %W~secret ~*…", Some(&own)),
        ("resetkeys %R~s?op:[0-9]", Some(&own)),
        ("resetkeys", Some(&[])),
        ("%R~*", Some(&all)),
    ];
    for (rules, expected) in cases {
        run(&cluster, 1, &[&format!("ACL SETUSER shop {rules}")]);
        let is_unrestricted = expected == Some(&all);
        let first = shop.get("/api/cluster")["servers"].take();
        let leaks = |id: usize| first[id]["report"]["store"].to_string().contains("secret");
        assert!(is_unrestricted || !(leaks(0) || leaks(1)), "after {rules}: {first}");
        let store = until_shown(&shop, &[expected; 2]);
        assert!(expected.is_none() || store["is_filtered"] != is_unrestricted, "{rules}: {store}");
    }

    // Other keys do not hide the user's own, and a filter does not reach beyond them.
    let others = Vec::from_iter((0..600).map(|number| format!("other{number} 1"))).join(" ");
    run(&cluster, 1, &[&format!("MSET {others} shop:2 4"), "ACL SETUSER shop resetkeys ~shop:*"]);
    until_shown(&shop, &[Some(&["shop:1=2", "shop:2=4"][..]); 2]);
    let admin = cluster.api(1);
    let none = Vec::<&str>::new();
    let viewers = [
        (&shop, "se", none),
        (&admin, "se", vec!["secret=1"]),
        (&shop, "shop:2", vec!["shop:2=4"]),
    ];
    wait_for("each viewer's own keys, all at once", LEADER_TIMEOUT, || {
        let mut is_complete = true;
        for (api, prefix, expected) in &viewers {
            let hex = String::from_iter(prefix.bytes().map(|byte| format!("{byte:02x}")));
            for shown in stores_at(api, &format!("/api/cluster?prefix={hex}")).iter().map(pairs) {
                assert!(shown.as_ref().is_none_or(|it| it == expected), "{prefix}: {shown:?}");
                is_complete &= shown.is_some();
            }
        }
        is_complete.then_some(())
    });

    // A filter does not reveal whether a forbidden key starts with it: "ot" does, and "ox" not.
    for pattern in ["~*:2", "~o"] {
        run(&cluster, 1, &[&format!("ACL SETUSER shop resetkeys {pattern}")]);
        let [used, unused] = ["6f74", "6f78"].map(|hex| {
            wait_for("the keys of a filter", LEADER_TIMEOUT, || {
                let store = &stores_at(&shop, &format!("/api/cluster?prefix={hex}"))[0];
                Some((store["is_complete"].as_bool()?, store["keys"].clone()))
            })
        });
        assert_eq!(used, unused, "{pattern}");
    }
}

#[test]
fn a_plain_peer_port_gives_out_no_keys_that_an_anonymous_client_cannot_read() {
    let cluster = start(Cluster::prepare_open(2));
    run(&cluster, 1, &["SET a 1", "ACL SETUSER reader on nopass ~* +@all"]);
    let reader = cluster.api(1).with_access(cluster.access(1).as_user("reader", "any"));
    for rules in ["-scan", "resetkeys ~a"] {
        run(&cluster, 1, &["ACL SETUSER default +scan allkeys"]);
        until_shown(&reader, &[Some(&["a=1"][..]); 2]);
        run(&cluster, 1, &[&format!("ACL SETUSER default {rules}")]);
        // Until a peer has the same users, it withholds its keys in any case.
        let written = cluster.status(1).expect("it runs").commit;
        let peer = wait_for("the peer applies the change", LEADER_TIMEOUT, || {
            let report = reader.get("/api/cluster")["servers"][1]["report"].take();
            (report["state"]["applied_index"].as_u64() >= Some(written)).then_some(report)
        });
        assert_eq!(peer["store"], Value::Null, "after {rules}");
        until_shown(&reader, &[Some(&["a=1"]), None]);
    }
}
