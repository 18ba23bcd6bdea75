//! The expiry of a hash's field, as caches, feeds and subscribers see it after failures.

use super::{Client, invalidations};
use crate::support::{Cluster, Connection, LEADER_TIMEOUT, wait_for};

#[test]
fn a_field_keeps_its_deadline_through_failures_and_every_listener_sees_it_expire() {
    let cluster = Cluster::start(3);
    let mut writer = cluster.client(1);
    writer.retry("HSETEX h EX 3600 FIELDS 2 a 1 b 2");
    writer.retry("HPEXPIREAT h 4000000000000 FIELDS 1 b");
    writer.retry("CONFIG SET notify-keyspace-events Egh");
    let check_deadlines = |id| {
        let mut client = Client::resp2(&cluster, id);
        let left = wait_for("a leader", LEADER_TIMEOUT, || {
            Some(cluster.client(id).retry("HLEN h")).filter(|it| it == ":2")?;
            client.call("HTTL h FIELDS 1 a").trim_matches(['[', ']']).parse::<u64>().ok()
        });
        assert!((3000..=3600).contains(&left), "{left} s are left");
        assert_eq!(client.call("HPEXPIRETIME h FIELDS 1 b"), "[4000000000000]");
    };

    let leader = cluster.leader();
    cluster.kill(leader);
    check_deadlines(leader % 3 + 1);
    (1..=3).filter(|id| *id != leader).for_each(|id| cluster.kill(id));
    (1..=3).for_each(|id| cluster.serve(id));
    cluster.wait_until_settled();
    (1..=3).for_each(check_deadlines);

    let follower = cluster.follower();
    let mut feed = Connection::open(&cluster.address(follower));
    let mut subscriber = Client::resp2(&cluster, follower);
    feed.integer("FEED h");
    subscriber.run("SUBSCRIBE __keyevent@0__:hexpired __keyevent@0__:del");
    subscriber.read();
    let mut writer = Client::resp2(&cluster, cluster.leader());
    let mut cache = Client::tracking(&cluster, follower, "BCAST PREFIX h");
    for (field, change, left) in [("a", "MODIFIED h hash", "[b]"), ("b", "DEL h", "[]")] {
        assert_eq!(writer.call(&format!("HPEXPIRE h 300 FIELDS 1 {field}")), "[1]");
        assert!(feed.line().ends_with(" MODIFIED h hash"));
        assert!(feed.line().ends_with(change));
        assert_eq!(subscriber.read(), "[message __keyevent@0__:hexpired h]");
        assert_eq!(cache.pushes(), invalidations("h h"));
        (1..=3).for_each(|id| assert_eq!(Client::resp2(&cluster, id).call("HKEYS h"), left));
    }
    assert_eq!(subscriber.read(), "[message __keyevent@0__:del h]");
}
