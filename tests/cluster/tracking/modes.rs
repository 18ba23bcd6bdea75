//! Which changes a client is told about.

use super::{ALL, Client, invalidations, single_server};
use crate::support::{Cluster, REPLY_TIMEOUT, wait_for};

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_write_at_another_server_invalidates_a_key_of_any_type_once() {
    let cluster = Cluster::start_with_stable_leader(3);
    let mut writer = Client::resp2(&cluster, cluster.leader());
    let mut reader = Client::tracking(&cluster, cluster.follower(), "");
    for (reads, writes, keys) in [
        ("GET a; GET b", "SET a 1; SET a 2; SET unread 1; INCR b", "a b"),
        ("MGET a c", "RENAME a c", "a c"),
        ("GET c STALE", "SETBIT c 1 1", "c"),
        ("TTL c", "EXPIRE c 1000", "c"),
        ("HGETALL h; LLEN l", "HSET h f v; RPUSH l x", "h l"),
        ("PFCOUNT p", "PFADD p x", "p"),
        ("LRANGE l 0 -1", "BLPOP l 0", "l"),
        ("SUNION s t; ZCARD z", "SADD t x; ZADD z 1 x", "t z"),
        ("XRANGE x - +; XREAD STREAMS y 0", "XADD x * f v; XADD y * f v", "x y"),
        ("XREAD BLOCK 0 STREAMS x none 0 0", "XADD x * f v; XADD none * f v", "x none"),
        ("XREAD BLOCK 1 STREAMS x $", "XADD x * f v", "x"),
        ("BLPOP l 0.001", "RPUSH l x", ""),
        ("MULTI; SET w 1; HLEN h; EXEC", "DEL w h", "h"),
        ("EVAL return(redis.call('GET','u')) 1 declared", "MSET declared 1 u 1", "u"),
        ("GET b", "EVAL redis.call('DEL','b') 0", "b"),
        ("WATCH b; UNWATCH; INCR n", "MSET b 1 n 1", ""),
        ("GET d", "SELECT 1; SET d 1; SET e 1; SELECT 0", "d"),
        ("GET e", "SWAPDB 0 1", "e"),
    ] {
        reader.run(reads);
        writer.run(writes);
        assert_eq!(reader.pushes(), invalidations(keys), "{reads}, then {writes}");
    }
    let pairs: String = (0..11_000).map(|it| format!(" k{it} 1")).collect();
    writer.run(&format!("MSET{pairs}"));
    for writes in ["SWAPDB 0 1", "FLUSHDB", "MULTI; FLUSHALL; EXEC"] {
        writer.run(writes);
        assert_eq!(reader.pushes(), ALL, "{writes}");
    }
    for off in ["CLIENT TRACKING OFF", "RESET; HELLO 3"] {
        reader.run(&format!("GET a; GET b; {off}"));
        writer.run("SET a 1");
        reader.run("CLIENT TRACKING ON");
        writer.run("SET b 1");
        assert_eq!(reader.pushes(), "", "{off}");
    }
}

#[test]
fn client_caching_applies_to_the_next_command_or_transaction() {
    let (cluster, mut writer) = single_server();
    for (mode, reads, keys) in [
        ("OPTIN", "GET a; CLIENT CACHING YES; GET b; GET c", "b"),
        ("OPTIN", "CLIENT CACHING YES; MULTI; PTTL a; GET b; EXEC; GET c", "a b"),
        ("OPTIN", "MULTI; CLIENT CACHING YES; GET a; EXEC; GET b", "a"),
        ("OPTIN", "CLIENT CACHING YES; PING; GET a", ""),
        ("OPTIN", "CLIENT CACHING YES; XREAD BLOCK 1 STREAMS s 0; XREAD BLOCK 1 STREAMS t 0", "s"),
        ("OPTOUT", "GET a; CLIENT CACHING NO; GET b; GET c", "a c"),
        ("OPTOUT", "MULTI; GET a; CLIENT CACHING NO; EXEC", "a"),
    ] {
        let mut reader = Client::tracking(&cluster, 1, mode);
        reader.run(reads);
        writer.run("MSET a 1 b 1 c 1 s 1 t 1; DEL s t");
        assert_eq!(reader.pushes(), invalidations(keys), "{reads}");
    }
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn noloop_leaves_out_own_writes_but_not_expiry() {
    let (cluster, mut writer) = single_server();
    let mut reader = Client::tracking(&cluster, 1, "NOLOOP");
    reader.run("GET a; SET a 1; LASTINDEX");
    writer.run("SET a 2");
    assert_eq!(reader.pushes(), invalidations("a"));
    reader.run("GET a; PEXPIRE a 1");
    assert_eq!(reader.read(), invalidations("a"));

    // Here it is the client's own entries that remove the expired keys.
    let mut listener = Client::tracking(&cluster, 1, "BCAST NOLOOP");
    let mut pushes = String::new();
    for number in 0..100 {
        listener.send(&format!("SET k{number} 1 PX 1"));
        pushes.extend(std::iter::repeat_with(|| listener.read()).take_while(|it| it != "OK"));
    }
    wait_for("expiry", REPLY_TIMEOUT, || (writer.call("DBSIZE") == "0").then_some(()));
    assert_eq!((pushes + &listener.pushes()).matches('k').count(), 100);
}

#[test]
fn noloop_does_not_hide_that_a_released_lock_has_a_new_holder() {
    let (cluster, mut waiter) = single_server();
    let mut holder = Client::tracking(&cluster, 1, "NOLOOP");
    let [first, second] = [(); 2].map(|()| waiter.call("LEASE GRANT 3600000"));
    holder.run(&format!("LOCK job a LEASE {first}; GET job"));
    waiter.send(&format!("LOCK job b LEASE {second} WAIT 0"));
    wait_for("the waiter has a place", REPLY_TIMEOUT, || {
        holder.call("INFO clients").contains("blocked_clients:1").then_some(())
    });
    holder.send("DEL job");
    assert!([holder.read(), holder.read()].contains(&invalidations("job")));
}

#[test]
fn a_broadcast_names_only_keys_that_match_a_prefix_and_that_the_user_may_read() {
    let (cluster, mut writer) = single_server();
    let mut listener = Client::tracking(&cluster, 1, "BCAST PREFIX a");
    listener.run("CLIENT TRACKING ON BCAST PREFIX b; GET c1");
    writer.run("ACL SETUSER app on nopass +@all ~a* ~c*");
    let mut user = Client::resp2(&cluster, 1);
    user.run("HELLO 3 AUTH app any; CLIENT TRACKING ON BCAST");
    writer.run("MSET a1 1 b1 1 c1 1");
    assert_eq!(listener.pushes(), ">[invalidate [a1 b1]]");
    assert_eq!(user.pushes(), ">[invalidate [a1 c1]]");

    writer.run("ACL SETUSER app resetkeys ~a*; INCR c1; INCR c2; INCR a1");
    assert_eq!(user.pushes(), ALL.to_owned() + &invalidations("a1"));
    let redirect = format!("CLIENT TRACKING ON BCAST REDIRECT {}", writer.call("CLIENT ID"));
    assert!(user.call(&redirect).contains("another user"));
}

#[test]
fn invalidations_are_redirected_to_a_subscriber_until_it_is_gone() {
    let (cluster, mut writer) = single_server();
    let [mut target, mut old_reader] = [(); 2].map(|()| Client::resp2(&cluster, 1));
    let id = target.call("CLIENT ID");
    old_reader.run(&format!("CLIENT TRACKING ON REDIRECT {id}; GET a; SET a 0; GET a"));
    assert_eq!(target.call("SUBSCRIBE __redis__:invalidate"), "[subscribe __redis__:invalidate 1]");
    writer.run("SET a 1; FLUSHALL");
    assert_eq!(target.read(), "[message __redis__:invalidate [a]]");
    assert_eq!(target.read(), "[message __redis__:invalidate _]");

    let mut reader = Client::tracking(&cluster, 1, &format!("REDIRECT {id}"));
    reader.run("GET a");
    old_reader.run("GET a");
    writer.run(&format!("CLIENT KILL ID {id}; SET a 2"));
    assert_eq!(reader.pushes(), format!(">[tracking-redir-broken {id}]"));
    let info = format!("[flags [on broken_redirect] redirect {id} prefixes []]");
    assert_eq!(old_reader.call("CLIENT TRACKINGINFO"), info);
}

#[test]
fn invalid_options_change_nothing_and_valid_ones_are_reported() {
    let (_cluster, mut client) = single_server();
    let prefixes: String = (0..1025).map(|it| format!(" PREFIX {it}:")).collect();
    for (request, expected) in [
        ("TRACKING MAYBE", "-ERR syntax error"),
        ("TRACKING ON REDIRECT", "-ERR syntax error"),
        ("TRACKING ON REDIRECT 999999", "does not exist"),
        ("TRACKING ON PREFIX a", "requires BCAST"),
        ("TRACKING ON OPTIN OPTOUT", "both OPTIN and OPTOUT"),
        ("TRACKING ON OPTIN BCAST", "not compatible"),
        (&format!("TRACKING ON BCAST{prefixes}"), "-TOOBIG"),
        ("CACHING YES", "only when the client is in tracking mode"),
        ("TRACKINGINFO", "[flags [off] redirect -1 prefixes []]"),
        ("TRACKING ON OPTIN", "OK"),
        ("TRACKING ON OPTOUT", "can't switch"),
        ("CACHING NO", "only valid"),
        ("CACHING YES", "OK"),
        ("GETREDIR", "0"),
        ("TRACKINGINFO", "[flags [on optin caching-yes] redirect 0 prefixes []]"),
        ("TRACKING OFF PREFIX a", "OK"),
        ("TRACKING ON BCAST PREFIX b PREFIX a NOLOOP", "OK"),
        ("TRACKING ON BCAST PREFIX c PREFIX ab", "overlaps"),
        ("TRACKING ON", "can't switch"),
        ("TRACKINGINFO", "[flags [on bcast noloop] redirect 0 prefixes [a b]]"),
        ("NO-EVICT ON", "OK"),
        ("NO-TOUCH ON", "OK"),
        ("NO-TOUCH 1", "-ERR syntax error"),
        ("INFO", " flags=tBeT "),
    ] {
        let reply = client.call(&format!("CLIENT {request}"));
        assert!(reply.contains(expected), "{request}: {reply}");
    }
    assert!(client.call("INFO clients").contains("tracking_clients:1"));
    client.run("MULTI");
    assert!(client.call("CLIENT TRACKING OFF").contains("not allowed in a transaction"));
    client.run("RESET");
    assert!(client.call("CLIENT INFO").contains(" flags=N "));
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_revocation_hides_the_keys_of_later_entries_in_the_same_batch() {
    let cluster = Cluster::prepare(3);
    cluster.set("teaching", "faults = true");
    cluster.limit("request_deadline_ms = 60000"); // the follower must not count as cut off
    cluster.start_all();
    let mut writer = Client::resp2(&cluster, cluster.leader());
    let follower = cluster.follower();
    let mut other = Client::resp2(&cluster, cluster.leader());
    writer.run("ACL SETUSER app on nopass +@all ~*");
    let mut user = Client::resp2(&cluster, follower);
    user.run("HELLO 3 AUTH app any; CLIENT TRACKING ON BCAST");
    // The follower gets the next entries all at once.
    writer.run(&format!("FAULT PARTITION {follower}; DEL nothing"));
    other.send("ACL SETUSER app resetkeys");
    wait_for("the revocation", REPLY_TIMEOUT, || {
        (!writer.call("ACL GETUSER app").contains("~*")).then_some(())
    });
    writer.run("SET secret 1; FAULT HEAL");
    assert_eq!(user.read(), ALL);
}
