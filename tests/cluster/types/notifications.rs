//! Keyspace notifications across a cluster.

use crate::support::{Cluster, Connection, LEADER_TIMEOUT, wait_for};

const GET: &str = "CONFIG GET notify-*";

/// Sends the lines in one write. Returns the last reply, with spaces for its line endings.
fn last_reply(client: &mut Connection, lines: &str) -> String {
    client.send(&format!("{lines}\n"));
    lines.lines().fold(String::new(), |_, _| client.reply().join(" "))
}

/// Reads one message of the flag `E` for each `event:key`.
#[track_caller]
fn expect_events(subscriber: &mut Connection, events: &str) {
    for (event, key) in events.split(' ').filter_map(|it| it.split_once(':')) {
        let expected = [format!("+__keyevent@9__:{event}"), format!("+{key}")];
        assert_eq!(subscriber.reply()[3..], expected);
    }
}

#[test]
fn notifications_are_set_once_and_delivered_by_every_server() {
    let cluster = Cluster::start(3);
    let open = |id| Connection::open(&cluster.address(id));
    let mut writer = open(cluster.leader());
    let follower = cluster.follower();
    wait_for("cluster version 6", LEADER_TIMEOUT, || {
        let set = "CONFIG SET notify-keyspace-events EA slowlog-max-len 7";
        (open(follower).call(set) == "+OK").then_some(())
    });
    let invalid = writer.call("CONFIG SET notify-keyspace-events K?");
    assert!(invalid.contains("Invalid event class character"), "{invalid}");
    assert_eq!(open(follower).request("CONFIG GET slowlog-max-len")[2], "+7");
    let mut subscribers = [1, 2, 3].map(|id| {
        let mut subscriber = open(id);
        assert_eq!(subscriber.request(GET), ["*2", "+notify-keyspace-events", "+AE"]);
        assert_eq!(subscriber.request("PSUBSCRIBE __key*")[3], ":1");
        subscriber
    });

    let script = "redis.call('hset', 'h', 'f', 1) redis.call('hdel', 'h', 'f')";
    let too_big = "redis.call('set', 'undone', 1) string.rep('x', 2^30)";
    for (lines, reply) in [
        ("SELECT 9\nSET a 1\nSET b 1\nMULTI\nINCR a\nDEL b\nEXEC", "*2 :2 :1"),
        (&format!("EVAL \"{script}\" 0"), "_"),
        (&format!("EVAL \"{too_big}\" 0"), "-"),
        ("ONCE me 1 SADD s a\nONCE me 1 SADD s a", ":1"),
        ("SET brief v PX 1", "+OK"),
    ] {
        let actual = last_reply(&mut writer, lines);
        assert!(actual.starts_with(reply), "{lines}: {actual}");
    }
    for subscriber in &mut subscribers {
        expect_events(subscriber, "set:a set:b incrby:a del:b hset:h hdel:h del:h sadd:s");
        expect_events(subscriber, "set:brief expire:brief expired:brief");
    }

    let user = "ACL SETUSER app on nopass ~* &* +@all -@admin\nAUTH app any";
    let denied = last_reply(&mut writer, &format!("{user}\nCONFIG SET notify-keyspace-events K"));
    assert!(denied.starts_with("-NOPERM"), "{denied}");
    assert_eq!(writer.call("CONFIG SET notify-keyspace-events AE"), "+OK", "it changes nothing");
    let more = writer.call("CONFIG SET notify-keyspace-events AE maxmemory 1");
    assert_eq!(more, denied);
    assert_eq!(open(follower).request(GET)[2], "+AE");
    let denials = [1, 2, 3].map(|id| open(id).request("ACL LOG").join(" ")).concat();
    assert!(denials.contains("+count :2 ") && denials.contains("config|set"), "{denials}");
    let queued = format!("MULTI\nCONFIG SET notify-keyspace-events Kg\n{GET}\nEXEC");
    assert_eq!(last_reply(&mut open(follower), &queued), "*2 +OK *2 +notify-keyspace-events +gK");
}
