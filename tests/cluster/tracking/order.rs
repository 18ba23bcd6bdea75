//! The place of an invalidation among the replies.

use std::thread;

use super::{Client, invalidations, single_server};
use crate::support::{Cluster, Driver, REPLY_TIMEOUT, wait_for};

#[test]
fn an_invalidation_follows_the_replies_that_it_outdates_and_precedes_later_ones() {
    let (cluster, mut writer) = single_server();
    let mut client = Client::tracking(&cluster, 1, "");
    let mut check = |requests: &str, expected: &[&str]| {
        client.send(requests);
        expected.iter().for_each(|reply| assert_eq!(client.read(), *reply, "{requests}"));
    };
    let push = &invalidations("a");
    check("GET a; INCR a; GET a; INCR a; PING", &["_", "1", push, "1", "2", push, "PONG"]);
    check("MULTI; GET a; INCR a; EXEC", &["OK", "QUEUED", "QUEUED", "[2 3]", push]);
    check("EVAL return{redis.call('GET','a'),redis.call('INCR','a')} 0", &["[3 4]", push]);
    check("GET a; SET b 1; SET a 5", &["4", "OK", "OK", push]);

    // Another thread runs the slow read, while the applier goes on to the write.
    let elements: String = (0..50_000).map(|it| format!(" {it}")).collect();
    writer.run(&format!("RPUSH l{elements}"));
    check("SORT_RO l LIMIT 0 1; GET a; DEL l a", &["[0]", "5", "2", &invalidations("l"), push]);
}

#[test]
fn a_blocked_client_receives_invalidations() {
    let (cluster, mut writer) = single_server();
    let mut client = Client::tracking(&cluster, 1, "");
    assert_eq!(client.call("GET a; BLPOP q 0"), "_");
    wait_for("a blocked client", REPLY_TIMEOUT, || {
        writer.call("INFO clients").contains("blocked_clients:1").then_some(())
    });
    writer.run("SET a 1");
    assert_eq!(client.read(), invalidations("a"));
}

#[test]
fn a_read_that_has_waited_is_invalidated_after_its_reply() {
    let (cluster, mut writer) = single_server();
    let mut client = Client::tracking(&cluster, 1, "");
    assert_eq!(client.call("GET a; XREAD BLOCK 0 STREAMS s $"), "_");
    wait_for("a blocked client", REPLY_TIMEOUT, || {
        writer.call("INFO clients").contains("blocked_clients:1").then_some(())
    });
    writer.run("SET a 1");
    assert_eq!(client.read(), invalidations("a"));
    writer.run("XADD s 1-1 f v");
    assert_eq!(client.read(), "[s [[1-1 [f v]]]]");
    writer.run("XADD s 1-2 f v");
    assert_eq!(client.pushes(), invalidations("s"));
}

/// A value that differs from the cached one proves that an invalidation was early, late or lost.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_value_never_changes_without_an_invalidation_in_between() {
    let cluster = Cluster::start(1);
    for driver in [Driver::Blocking, Driver::Polling] {
        let _idle = driver.select(&cluster);
        let mut writer = Client::resp2(&cluster, 1);
        for options in ["", "BCAST"] {
            writer.run("SET n 0");
            let mut reader = Client::tracking(&cluster, 1, options);
            thread::scope(|scope| {
                let writes = scope.spawn(|| (0..200).for_each(|_| writer.run("INCR n")));
                let mut cached = None;
                while !writes.is_finished() {
                    reader.send("GET n; GET n; GET n STALE; GETRANGE n 0 -1");
                    (0..4).for_each(|_| read_into_cache(&mut reader, &mut cached));
                }
                reader.send("GET n");
                read_into_cache(&mut reader, &mut cached);
                assert_eq!(cached.as_deref(), Some("200"));
            });
        }
    }
}

fn read_into_cache(reader: &mut Client, cached: &mut Option<String>) {
    loop {
        match reader.read() {
            push if push == invalidations("n") => *cached = None,
            value => return assert_eq!(*cached.get_or_insert(value.clone()), value),
        }
    }
}
