//! When a lease ends, and who may use it.

use std::thread;
use std::time::{Duration, Instant};

use super::{HOUR_MS, grant, wait_until};
use crate::support::{Cluster, Connection, run};

/// Grants a lease, and puts a key under it in the same entry.
fn register(cluster: &Cluster, key: &str, ttl: Duration) -> i64 {
    let script = "local id = redis.call('LEASE', 'GRANT', ARGV[1]) \
                  redis.call('SET', KEYS[1], 'up', 'LEASE', id) return id";
    let request = format!("EVAL \"{script}\" 1 {key} {}", ttl.as_millis());
    super::number(&cluster.client(1).retry(&request))
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn an_outage_longer_than_the_ttl_keeps_the_registry() {
    const TTL: Duration = Duration::from_secs(3);
    let cluster = &Cluster::start(3);
    let leader = cluster.leader();
    let followers = || (1..=3).filter(|id| *id != leader);
    let mut client = cluster.client(leader);
    let [alive, _dead] = ["api/alive", "api/dead"].map(|key| register(cluster, key, TTL));
    assert_eq!(client.retry(&format!("SET expiring up PX {}", TTL.as_millis())), "+OK");
    followers().for_each(|id| cluster.pause(id));
    thread::sleep(TTL + TTL / 4);
    followers().for_each(|id| cluster.resume(id));

    wait_until("log time has passed the TTL", || client.retry("GET expiring") == "_");
    assert_eq!(client.retry("EXISTS api/alive api/dead"), ":2");
    wait_until("the member that does not renew is removed", || {
        assert_eq!(client.retry(&format!("LEASE RENEW {alive}")), ":3000");
        client.retry("PREFIX api/") == "*2\n+api/alive\n+up"
    });
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn repeated_elections_do_not_keep_a_dead_lease_alive() {
    const TTL: Duration = Duration::from_secs(3);
    let cluster = &Cluster::start(3);
    let start = Instant::now();
    let mut transfers = 0;
    register(cluster, "dead", TTL);
    wait_until("the lease ends", || {
        // Each term is far shorter than the TTL.
        thread::sleep(TTL / 10);
        let leader = cluster.leader();
        cluster.client(leader).request(&format!("RAFT TRANSFER {}", leader % 3 + 1));
        transfers += usize::from(cluster.leader() != leader);
        cluster.client(leader).retry("GET dead") == "_"
    });
    assert!(start.elapsed() >= TTL && transfers >= 2, "{transfers} in {:?}", start.elapsed());
}

/// The last line of the reply to a command: alone, in a transaction, and in a script.
fn in_every_form(client: &mut Connection, command: &str) -> [String; 3] {
    let script = format!("EVAL 'return redis.pcall(unpack(ARGV))' 0 {command}");
    [vec![command], vec!["MULTI", command, "EXEC"], vec![&*script]].map(|lines| {
        let mut replies = Vec::from_iter(lines.iter().flat_map(|line| client.request(line)));
        replies.pop().expect("a reply")
    })
}

#[test]
fn a_lease_is_open_only_to_its_user_and_to_users_who_may_write_all_keys() {
    let cluster = &Cluster::prepare(1);
    cluster.enable_password("");
    cluster.start_all();
    let set_user = |name: &str, rules: &str| {
        let request = format!("ACL SETUSER {name} on nopass {rules}");
        assert_eq!(cluster.client(1).retry(&request), "+OK");
        cluster.connect_as(1, name, "any")
    };
    let mut owner = set_user("owner", "~app/* +lease +lock +set +multi +exec");
    let mut other = set_user("other", "~app/* %R~* +@all");
    let mut writer = set_user("writer", "~* +@all");
    let foreign = grant(cluster, 1, HOUR_MS);
    let id = owner.integer(&format!("LEASE GRANT {HOUR_MS}"));
    // A change of rights does not make it another user.
    set_user("owner", "+eval");
    assert_eq!(owner.request("LEASE LIST").join(" "), format!("*1 :{id}"));
    assert_eq!(other.call("LEASE LIST"), "*0");
    assert_eq!(writer.request("LEASE LIST").join(" "), format!("*2 :{foreign} :{id}"));
    for command in [format!("SET k v LEASE {id}"), format!("LOCK k v LEASE {id} WAIT 0")] {
        assert!(owner.call(&command).starts_with("-NOPERM"), "{command}");
    }

    let denial = format!("-NOPERM lease {id} belongs to another user");
    assert_eq!(other.call(&format!("ONCE c 1 LEASE REVOKE {id}")), denial);
    let commands = "LEASE TTL,LEASE RENEW,SET app/k v LEASE,LOCK app/l v LEASE,\
                    LOCK app/w v WAIT 0 LEASE,LEASE REVOKE";
    for command in commands.split(',').map(|start| format!("{start} {id}")) {
        assert_eq!(in_every_form(&mut other, &command), [denial.as_str(); 3], "{command}");
        for client in [&mut owner, &mut writer] {
            let replies = in_every_form(client, &command);
            assert!(replies.iter().all(|it| it.starts_with([':', '+'])), "{command}: {replies:?}");
        }
    }
    assert_eq!(writer.call("DBSIZE"), ":0");
}

#[test]
fn the_metric_counts_a_lease_that_ran_out_but_not_a_revoked_lease() {
    let cluster = &Cluster::prepare(1);
    cluster.enable_http();
    cluster.start_all();
    let revoked = grant(cluster, 1, HOUR_MS);
    assert_eq!(cluster.client(1).retry(&format!("LEASE REVOKE {revoked}")), ":1");
    assert_eq!(cluster.metrics(1).get("expired_leases_total"), 0.0);
    grant(cluster, 1, 1);
    cluster.wait_for_metrics(1, "a lease runs out", |it| it.get("expired_leases_total") == 1.0);
}

#[test]
fn a_holder_repeats_its_lock_at_maxmemory() {
    let cluster = &Cluster::start(1);
    let (lease, token) = super::hold(cluster, 1);
    let mut client = super::connect(cluster, 1);
    assert_eq!(client.call("CONFIG SET maxmemory 1"), "+OK");
    wait_until("the store is full", || client.call("SET k v").starts_with("-OOM"));
    for wait in ["", " WAIT 0"] {
        assert_eq!(client.integer(&format!("LOCK job first LEASE {lease}{wait}")), token);
        assert!(client.call(&format!("LOCK new v LEASE {lease}{wait}")).starts_with("-OOM"));
    }
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_source_that_only_renews_a_lease_counts_as_unchanged_in_an_import() {
    let source = &Cluster::start(1);
    let target = &Cluster::start(1);
    let lease = grant(source, 1, HOUR_MS);
    let mut client = Connection::open(&source.address(1));
    let before = client.info("raft_last_change_index");
    let pairs: String = (0..2000).map(|number| format!(" {number} v")).collect();
    assert_eq!(client.call(&format!("MSET{pairs}")), "+OK");
    assert!(client.info("raft_last_change_index") > before);
    thread::scope(|scope| {
        let import =
            scope.spawn(|| run(target, &format!("import redis://{}", source.address(1)), 0));
        while !import.is_finished() {
            client.integer(&format!("LEASE RENEW {lease}"));
        }
    });
    assert_eq!(target.client(1).retry("DBSIZE"), ":2000");
}

#[test]
#[ignore = "slow: computes password hashes for half a minute"]
fn a_lease_outlasts_a_queue_of_logins_but_not_a_flood_of_guesses() {
    let cluster = &Cluster::start(3);
    let start = Instant::now();
    let mut users = 0;
    while start.elapsed() < Duration::from_secs(12) {
        assert_eq!(
            cluster.client(1).retry(&format!("ACL SETUSER u{users} on >p{users} +@all")),
            "+OK"
        );
        users += 1;
    }
    let log_in = |user, password: &str| {
        super::connect(cluster, 1).call(&format!("AUTH u{user} {password}")) == "+OK"
    };
    // A restarted server knows no password, and returns as a follower.
    let register_and_restart = || {
        register(cluster, "service", Duration::from_secs(3));
        cluster.kill(1);
        cluster.leader();
        cluster.serve(1);
        wait_until("the server answers", || cluster.status(1).is_some());
    };
    let is_registered = || cluster.client(1).retry("EXISTS service") == ":1";

    register_and_restart();
    thread::scope(|scope| {
        for user in 0..users {
            scope.spawn(move || wait_until("a login", || log_in(user, &format!("p{user}"))));
        }
    });
    assert!(is_registered(), "the last holder to log in could not have renewed its lease");

    register_and_restart();
    thread::scope(|scope| {
        let expiry = scope.spawn(|| wait_until("the lease ends", || !is_registered()));
        scope.spawn(|| log_in(0, "p0"));
        for guess in (0..).take_while(|_| !expiry.is_finished()) {
            scope.spawn(move || log_in(1 + guess % (users - 1), &format!("guess{guess}")));
            thread::sleep(Duration::from_millis(50));
        }
    });
}
