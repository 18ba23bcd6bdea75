//! Leases and locks in the state machine. The id of a lease and the token of a lock are the index
//! of their entry, and the first command of a test is at index 2.

use super::full_store::parsed;
use super::{Client, render};
use crate::config::limits::{EXPIRED_PER_CLOCK_ENTRY_MAX, SWAP_LISTED_KEYS_MAX};
use crate::kv::cluster::{ClusterVersion, Control};
use crate::kv::commands::{ParseLimits, parse_local_read};
use crate::kv::snapshot::Verifier;
use crate::kv::store::leases::{LEASE_GRACE_MS, LEASE_STALL_MS, LEASE_TICK_MS, LeaseId};
use crate::kv::tests::Server;
use crate::kv::tests::prelude::*;
use crate::kv::tests::snapshot::{items, round_trip};

/// Lease 2 holds `lock` with token 5. Leases 3 and 4 wait for it, in that order.
const CONTENDED: &str = "LEASE GRANT 1000; LEASE GRANT 9000; LEASE GRANT 9000; LOCK lock a LEASE 2;
    LOCKQUEUE lock b LEASE 3 WAIT 0; LOCKQUEUE lock c LEASE 4 WAIT 0";

#[derive(Clone)]
struct Leader {
    client: Client,
    elected_at_ms: u64,
}

impl Leader {
    fn after(lines: &str) -> Leader {
        let mut leader = Leader { client: Client::new(), elected_at_ms: 0 };
        let replies = leader.send(lines);
        assert!(!replies.contains('-'), "{replies}");
        leader
    }

    /// Runs the lines, and checks that a snapshot restores the resulting state.
    fn send(&mut self, lines: &str) -> String {
        let run = |line| match parsed(line) {
            read @ Statement { action: Action::Query(_), .. } => self.client.server.query(read),
            write => self.client.propose(Proposal::Single(write)),
        };
        let replies: Vec<String> = lines.split(';').map(run).map(|it| render(&it)).collect();
        assert!(round_trip(&self.client.server.machine) == self.client.server.machine);
        replies.join(" ")
    }

    fn exec(&mut self, lines: &str) -> String {
        let statements = lines.split(';').map(parsed).collect();
        render(&self.client.propose(Proposal::Transaction { watches: Vec::new(), statements }))
    }

    fn eval(&mut self, text: &str) -> String {
        let call = Box::new(ScriptCall::of_text(text.into(), Vec::new(), Vec::new()));
        let statement = Statement::in_first(Action::Script(ScriptAction::Run(call)));
        render(&self.client.propose(Proposal::Single(statement)))
    }

    fn tick_after(&mut self, ms: u64) {
        let Server { machine, now_ms, .. } = &mut self.client.server;
        *now_ms += ms;
        let tick = Control::LeaseTick { elected_at_ms: self.elected_at_ms };
        let index = machine.applied_index() + 1;
        machine.apply_leader_entry(index, *now_ms, Some(&tick), &mut self.client.events);
    }

    /// Lets time pass, with a tick whenever the state wants one.
    fn serve_for(&mut self, ms: u64) {
        for _ in 0..ms {
            let Server { machine, now_ms, .. } = &mut self.client.server;
            *now_ms += 1;
            if machine.next_lease_tick_ms().is_some_and(|due_ms| due_ms <= *now_ms) {
                self.tick_after(0);
            }
        }
    }

    fn elect_after(&mut self, ms: u64) {
        self.elected_at_ms = self.client.server.now_ms + ms;
        self.tick_after(ms + 1);
    }

    fn has_lease(&self, id: u64) -> bool {
        self.client.server.machine.databases.leases.get(LeaseId(id)).is_some()
    }

    /// Serves until lease 2 has ended, and returns how long that took.
    fn ms_until_end(&mut self) -> u64 {
        let has_ended = |_: &u64| {
            self.serve_for(1);
            !self.has_lease(2)
        };
        (1..60_000).find(has_ended).expect("the lease ends")
    }
}

#[test]
fn a_lease_ends_right_after_its_time_and_its_keys_vanish_in_one_entry() {
    let mut leader = Leader::after("LEASE GRANT 1000; SET a 1 LEASE 2; SET b 2 LEASE 2; SET c 3");
    leader.serve_for(700);
    leader.client.events.clear();
    assert_eq!(leader.send("LEASE TTL 2; LEASE RENEW 2; GETV a"), ":296 :1000 [1 :3]");
    assert_eq!(leader.client.events, [], "a renewal wakes no watcher");
    assert_eq!(leader.ms_until_end(), 1001);
    let [a, b] = &leader.client.events[..] else { panic!("{:?}", leader.client.events) };
    assert_eq!(a.index, b.index);
    assert_eq!(leader.send("MGET a b c; LEASE TTL 2; LEASE REVOKE 2"), "[_ _ 3] :-2 :0");
    for line in ["LEASE RENEW 2", "SET a 1 LEASE 2", "LOCK a 1 LEASE 2"] {
        assert!(leader.send(line).starts_with("-NOLEASE lease 2 "), "{line}");
    }
}

#[test]
fn an_outage_does_not_count_and_leaves_time_to_reconnect() {
    let outages: [fn(&mut Leader, u64); 2] = [Leader::elect_after, Leader::tick_after];
    for outage in outages {
        for (ttl_ms, left_ms) in [(9000, 8500), (600, LEASE_GRACE_MS)] {
            let mut leader = Leader::after(&format!("LEASE GRANT {ttl_ms}"));
            leader.serve_for(2 * LEASE_TICK_MS);
            outage(&mut leader, 3_600_000);
            let mut reconnected = leader.clone();
            assert_eq!(leader.ms_until_end(), left_ms + 1);
            assert_eq!(reconnected.send("LEASE TTL 2"), format!(":{}", left_ms - 1));
            reconnected.send("LEASE RENEW 2");
            assert_eq!(reconnected.ms_until_end(), ttl_ms + 1);
        }
    }
}

#[test]
fn neither_constant_elections_nor_slow_commits_keep_a_lease_alive() {
    let life_ms = 1000 + LEASE_GRACE_MS;
    let (mut electing, mut slow) = [(); 2].map(|()| Leader::after("LEASE GRANT 1000")).into();
    for _ in 0..2 * life_ms / 50 {
        electing.elect_after(200);
        electing.serve_for(50);
    }
    (0..life_ms / LEASE_STALL_MS + 2).for_each(|_| slow.tick_after(2 * LEASE_STALL_MS));
    assert!(!electing.has_lease(2) && !slow.has_lease(2));
}

#[test]
fn one_tick_ends_a_limited_number_of_leases() {
    let mut leader = Leader::after("LEASE GRANT 100");
    leader.exec(&["LEASE GRANT 100"; EXPIRED_PER_CLOCK_ENTRY_MAX].join(";"));
    assert_eq!(leader.send("LEASE LIST FROM 3 LIMIT 2"), "[:3 :4]");
    leader.tick_after(200);
    assert_eq!(leader.send("LEASE LIST"), format!("[:{}]", 2 + EXPIRED_PER_CLOCK_ENTRY_MAX));
    leader.serve_for(1);
    assert_eq!(leader.send("LEASE LIST"), "[]");
}

#[test]
fn a_key_keeps_its_lease_until_it_is_replaced() {
    let start = Leader::after("LEASE GRANT 1000; LEASE GRANT 1000; SET k 1 LEASE 2");
    let keys_left = |lines: &str| {
        let mut leader = start.clone();
        assert!(!leader.send(&format!("{lines}; LEASE REVOKE 2")).contains('-'), "{lines}");
        leader.client.server.machine.key_count()
    };
    let keeping =
        "INCR k, INCRBYFLOAT k 1, APPEND k x, SETRANGE k 900000 x, SETBIT k 0 1, CAS k 1 2,
        SET k 2 KEEPTTL, SET k 2 IFNE 3 KEEPTTL, EXPIRE k 99, PERSIST k, RENAME k n, MOVE k 1,
        SWAPDB 0 1, SET k 2 NX, SET k 2 NX GET LEASE 3, SET k 2 IFNE 1 LEASE 3";
    let long = "x".repeat(5000);
    let losing = format!(
        "SET k 2, MSET k 2, GETSET k 2, SET k 2 LEASE 3, SET k 2 XX GET LEASE 3, DEL k; INCR k,
        FLUSHALL; INCR k, SET n 1; RENAME n k, COPY k n, BITOP NOT k k, PEXPIRE k 1; INCR k,
        SET k {long} LEASE 2; SET k {long}"
    );
    keeping.split(',').for_each(|lines| assert_eq!(keys_left(lines), 0, "{lines}"));
    losing.split(',').for_each(|lines| assert_eq!(keys_left(lines), 1, "{lines}"));
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_lease_has_a_limit_on_its_keys_and_gives_all_its_memory_back() {
    let mut leader = Leader::after("LEASE GRANT 1000");
    for key in 0..100_000 {
        leader.client.propose(Proposal::Single(parsed(&format!("SET {key} v LEASE 2"))));
    }
    assert!(leader.exec("SET 0 w LEASE 2; SET new v LEASE 2").starts_with("[OK -TOOBIG"));
    assert_eq!(leader.exec("LEASE REVOKE 2"), "[:1]");
    assert_eq!(leader.client.server.machine.memory_bytes(), 0);
}

#[test]
fn whatever_removes_a_lock_grants_it_to_the_first_waiter_in_the_same_entry() {
    let removals = "UNLOCK lock 5, DEL lock, RENAME lock x, MOVE lock 1, FLUSHALL, SWAPDB 0 1,
        LEASE REVOKE 2, EXPIRE lock 0";
    for line in removals.split(',') {
        let mut leader = Leader::after(&format!("{CONTENDED}; {line}"));
        assert_eq!(leader.send("GETV lock; LOCK lock b LEASE 3"), "[b :8] :8", "{line}");
        assert_eq!(leader.send("UNLOCK lock 5; UNLOCK lock 8; GETV lock"), ":0 :1 [c :11]");
    }
    let mut leader = Leader::after(CONTENDED);
    leader.ms_until_end();
    assert_eq!(leader.send("GET lock"), "b");
    // These are too many keys for the entry to list.
    let pairs: String = (0..3 * SWAP_LISTED_KEYS_MAX).map(|key| format!(" {key} v")).collect();
    assert_eq!(leader.send(&format!("MSET {pairs}; SWAPDB 0 1; GET lock")), "OK OK c");
}

#[test]
fn a_place_belongs_to_its_lease_and_to_the_latest_request() {
    for (lines, holder) in [
        ("LOCKQUEUE lock again LEASE 3 WAIT 0", "again"),
        ("LOCKQUEUE lock again LEASE 3 WAIT 0; LOCKLEAVE lock 3 6", "again"),
        ("LOCKLEAVE lock 3 6", "c"),
        ("LEASE REVOKE 3", "c"),
        ("LOCKQUEUE lock b LEASE 3 WAIT 1; SET time passes", "c"),
    ] {
        let mut leader = Leader::after(&format!("{CONTENDED}; {lines}; UNLOCK lock 5"));
        assert_eq!(leader.send("GET lock"), holder, "{lines}");
    }
}

#[test]
fn a_transaction_neither_overtakes_a_waiter_nor_issues_a_token_twice() {
    let mut leader = Leader::after(CONTENDED);
    assert_eq!(leader.exec("UNLOCK lock 5; LOCK lock a LEASE 2 WAIT 9"), "[:1 _]");
    assert_eq!(leader.exec("LOCK x a LEASE 2; DEL x; LOCK x b LEASE 3"), "[:9 :1 _]");
    assert_eq!(leader.exec("SET lock a LEASE 2; LOCK lock a LEASE 2; DEL lock"), "[OK _ :1]");
    assert_eq!(leader.exec("LOCK y a LEASE 2; SET y b LEASE 3; LOCK y b LEASE 3"), "[:11 OK _]");
}

#[test]
fn a_script_that_is_undone_leaves_leases_and_locks_as_they_were() {
    let start = Leader::after(CONTENDED);
    let hash_after = |call: &str| {
        let mut leader = start.clone();
        let reply = leader.eval(&format!("redis.call({call}) string.rep('x', 2^30)"));
        assert!(reply.starts_with("-TOOBIG"), "{reply}");
        let machine = &mut leader.client.server.machine;
        assert_eq!(machine.lock_results().count(), 0, "{call}");
        machine.databases.scripts = Default::default();
        machine.state_hash()
    };
    for call in ["'DEL','lock'", "'LOCK','x','v','LEASE',3", "'LEASE','REVOKE',3"] {
        assert_eq!(hash_after(call), hash_after("'PING'"), "{call}");
    }
}

#[test]
fn a_script_at_version_7_gets_the_errors_of_that_version() {
    let mut leader = Leader { client: Client::new(), elected_at_ms: 0 };
    leader.client.server = Server::at(ClusterVersion::V1);
    leader.client.server.machine.apply_next_control(0, &Control::RaiseVersion(ClusterVersion::V7));
    assert_eq!(leader.eval("return redis.pcall('SET','k','v','LEASE','x')"), "-ERR syntax error");
    assert!(leader.eval("return redis.pcall('LEASE','LIST')").contains("Unknown Redis command"));
}

#[test]
fn a_lock_from_a_backup_or_another_database_gets_a_new_token() {
    let mut leader = Leader::after(CONTENDED);
    leader.client.server.machine.reset_for_new_cluster(1000);
    assert_eq!(leader.send("LOCK lock b LEASE 3; LOCK lock a LEASE 2"), "_ :1002");
    assert_eq!(leader.send("LOCK lock a LEASE 2; LEASE GRANT 1"), ":1002 :1004");
    let swapped = "SWAPDB 0 1; LOCK lock b LEASE 3; SWAPDB 0 1; LOCK lock a LEASE 2";
    assert_eq!(leader.send(swapped), "OK :1006 OK :1008");
}

#[test]
fn an_exported_key_expires_when_its_lease_would_end() {
    let leader = Leader::after("LEASE GRANT 1000; SET a 1 LEASE 2; SET b 2");
    let mut verifier = Verifier::new(true);
    let items = items(&leader.client.server.machine);
    let records = items.iter().flat_map(|item| verifier.item(item).expect("it is valid"));
    assert_eq!(records.map(|it| it.expires_at_ms).collect::<Vec<_>>(), [Some(1001), None]);
    assert!(verifier.finish().is_ok());
}

/// A subcommand of LEASE, as the client's server parses it.
fn local_read(database: Database, line: &str) -> Statement {
    let cluster_version = ClusterVersion::LATEST;
    let limits = ParseLimits { key_bytes: 100, value_bytes: 100, cluster_version };
    let words: Vec<Bytes> = line.split(' ').map(super::unescape).collect();
    Statement { database, action: parse_local_read("LEASE", limits, &words).expect("it is valid") }
}

#[test]
fn reads_report_holders_and_waiters_in_the_selected_database_even_if_deferred() {
    for work_max in [None, Some(1)] {
        let mut leader = Leader::after(CONTENDED);
        let other = Database::new(1).expect("it exists");
        leader.client.check("SELECT 1 \n SETLEASED b v LEASE 2 \n SETLEASED a v LEASE 2");
        leader.client.server.machine.query_work_max = work_max;
        let mut read =
            |database, line| render(&leader.client.server.query(local_read(database, line)));
        assert_eq!(read(Database::FIRST, "OF lock"), "[:2 :993]");
        assert_eq!(read(Database::FIRST, "WAITERS lock"), "[:3 :4]");
        assert_eq!(read(Database::FIRST, "KEYS 2"), "[lock]");
        assert_eq!(read(Database::FIRST, "KEYS 99"), "[]");
        assert_eq!(read(other, "OF lock"), "_");
        assert_eq!(read(other, "WAITERS lock"), "[]");
        assert_eq!(read(other, "KEYS 2"), "[a b]");
    }
}

#[test]
fn an_entry_treats_a_local_read_as_an_unknown_subcommand() {
    let mut leader = Leader::after(CONTENDED);
    let in_transaction = leader.exec("LEASE NONE 2");
    let in_script = leader.eval("return redis.pcall('LEASE', 'NONE', 2)");
    for name in ["OF", "KEYS", "WAITERS"] {
        let statements = vec![local_read(Database::FIRST, &format!("{name} 2"))];
        let reply =
            leader.client.propose(Proposal::Transaction { watches: Vec::new(), statements });
        assert_eq!(render(&reply), in_transaction.replace("NONE", name));
        let reply = leader.eval(&format!("return redis.pcall('LEASE', '{name}', 2)"));
        assert_eq!(reply, in_script.replace("NONE", name));
    }
}
