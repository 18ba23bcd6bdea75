//! Short commands that create long values do not take the store far beyond `limits.store_bytes`,
//! and a full store accepts the commands that drain it.

use std::thread;

use crate::support::{Cluster, Connection, LEADER_TIMEOUT, wait_for};

const MIB: i64 = 1024 * 1024;
const LIMIT_MIB: i64 = 16;

#[test]
fn transactions_and_pipelines_of_short_commands_stop_near_the_limit() {
    let cluster = Cluster::prepare(3);
    cluster.limit(&format!("store_bytes = {}", LIMIT_MIB * MIB));
    cluster.start_all();
    let mut client = cluster.client(1);
    client.retry(&format!("SETRANGE large {} x", MIB - 1));
    wait_for("the cluster has version 10", LEADER_TIMEOUT, || {
        let status = Connection::open(&cluster.address(1)).request("STATUS");
        status.iter().any(|line| line.ends_with("cluster_version: 10")).then_some(())
    });

    let mut connection = Connection::open(&cluster.address(1));
    let copies: String = (0..100).map(|number| format!("COPY large copy{number}\n")).collect();
    connection.send(&format!("MULTI\n{copies}EXEC\n"));
    let reply = (0..102).map(|_| connection.line()).last().expect("there are replies");
    assert!(reply.starts_with("-TOOBIG the transaction would take more"), "{reply}");
    assert_eq!(client.retry("DBSIZE"), ":1");

    thread::scope(|scope| {
        for number in 0..6 {
            let mut connection = Connection::open(&cluster.address(number % 3 + 1));
            let command = move |round: usize| match number % 2 {
                0 => format!("SETRANGE {number}:{round} {} x\n", MIB - 1),
                _ => format!("COPY large {number}:{round}\n"),
            };
            scope.spawn(move || {
                connection.send(&(0..100).map(command).collect::<String>());
                (0..100).for_each(|_| drop(connection.line()));
            });
        }
    });
    let keys = connection.integer("DBSIZE");
    assert!(keys <= LIMIT_MIB + 6, "{keys} values of 1 MiB");
    assert_eq!(client.retry("FLUSHALL"), "+OK");
}

#[test]
fn workers_drain_a_store_that_is_far_beyond_its_limit() {
    let cluster = Cluster::prepare(1);
    cluster.limit(&format!("store_bytes = {MIB}"));
    cluster.start_all();
    let mut client = cluster.client(1);
    client.retry("RPUSH jobs a b c");
    wait_for("the cluster has version 10", LEADER_TIMEOUT, || {
        let status = Connection::open(&cluster.address(1)).request("STATUS");
        status.iter().any(|line| line.ends_with("cluster_version: 10")).then_some(())
    });
    client.retry(&format!("SETRANGE large {} x", 4 * MIB));

    let mut connection = Connection::open(&cluster.address(1));
    let mut reply = |request: &str| {
        connection.send(&format!("{request}\n"));
        connection.line()
    };
    assert!(reply("RPUSH jobs d").starts_with("-NOSPACE"));
    for (job, request) in [("a", "BLMOVE jobs one LEFT LEFT 1"), ("c", "RPOPLPUSH jobs other")] {
        let moved = reply(request);
        assert!(!moved.starts_with('-') && moved.contains(job), "{request}: {moved}");
    }
    assert_eq!(reply("RENAME one renamed"), "+OK");
    assert!(reply(&format!("RENAME jobs {}", "n".repeat(60_000))).starts_with("-NOSPACE"));
}

#[test]
fn first_deadlines_of_fields_leave_a_part_of_the_reserve_to_the_workers() {
    const FIELDS: usize = 20_000;
    let cluster = Cluster::prepare(1);
    cluster.limit(&format!("store_bytes = {}", 4 * MIB));
    cluster.start_all();
    let mut client = cluster.client(1);
    client.retry("RPUSH jobs a b c");
    wait_for("the cluster has version 10", LEADER_TIMEOUT, || {
        let status = Connection::open(&cluster.address(1)).request("STATUS");
        status.iter().any(|line| line.ends_with("cluster_version: 10")).then_some(())
    });
    let fill = "for field = 1, ARGV[1] do redis.call('HSET', 'sessions', field, 'x') end return 1";
    assert_eq!(client.retry(&format!("EVAL \"{fill}\" 0 {FIELDS}")), ":1");
    client.retry(&format!("SETRANGE large {} x", 4 * MIB));

    let mut connection = Connection::open(&cluster.address(1));
    let mut is_refused =
        |request: &str| connection.request(request).iter().any(|it| it.starts_with("-NOSPACE"));
    let refused =
        (1..=FIELDS).find(|it| is_refused(&format!("HEXPIRE sessions 900 FIELDS 1 {it}")));
    assert!(refused.is_some_and(|field| field > 100), "{refused:?}");
    assert!(!is_refused("HEXPIRE sessions 1800 FIELDS 1 1"));
    assert!(!is_refused("LMOVE jobs active LEFT LEFT"));
}
