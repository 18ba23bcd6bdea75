//! Replies that list things are complete, or say that they are not.

use crate::support::{Cluster, Connection};

fn connect(cluster: &Cluster) -> Connection {
    cluster.client(1).retry("DEL nothing");
    Connection::open(&cluster.address(1))
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_listing_that_is_too_large_for_one_reply_is_read_with_a_cursor() {
    let cluster = Cluster::prepare(1);
    cluster.limit("reply_bytes = 4194304");
    cluster.start_all();
    let mut client = connect(&cluster);
    let keys: Vec<String> = (0..90).map(|number| format!("doc:{number:02}")).collect();
    for key in keys.iter().map(String::as_str).chain(["other"]) {
        client.integer(&format!("SETRANGE {key} 49999 x"));
    }
    assert_eq!(client.request("PREFIX doc: LIMIT 50")[0], "*100");
    let error = client.call("PREFIX doc:");
    assert!(error.starts_with("-TOOBIG ") && error.contains("CURSOR"), "{error}");

    for (request, count) in [("PREFIX doc: LIMIT 50", 90), ("RANGE doc: e", 90), ("RANGE d", 91)] {
        let mut found = Vec::new();
        let mut cursor = "0".to_owned();
        loop {
            let page = client.request(&format!("{request} CURSOR {cursor}"));
            found.extend(page[3..].iter().step_by(2).map(|line| line[1..].to_owned()));
            cursor = page[1][1..].to_owned();
            if cursor == "0" {
                break;
            }
        }
        assert_eq!((found.len(), &found[..90]), (count, &keys[..]), "{request}");
    }
    assert_eq!(client.request("RANGE doc:89")[0], "*4");
    assert_eq!(client.request("RANGE doc:89 LIMIT 1")[0], "*2");
    for cursor in ["1", "k6", "kzz", "\"\""] {
        assert!(client.call(&format!("PREFIX doc: CURSOR {cursor}")).starts_with("-ERR "));
    }
}

#[test]
fn log_has_a_line_for_every_entry_however_large() {
    let cluster = Cluster::start(1);
    let mut client = connect(&cluster);
    let first = client.integer("LASTINDEX") + 1;
    for _ in 0..30 {
        assert_eq!(client.call(&format!("SET k {}", "x".repeat(60_000))), "+OK");
    }
    assert_eq!(client.request(&format!("LOG {first} 30"))[0], "*30");
}
