//! Clusters whose wall clocks are wrong, step, or are all that tells the time after a restart.

mod old_state;

use std::assert_matches;

use super::cluster::{Cluster, Setup};
use super::support::{read, stale_read, write};
use crate::kv::bytes::Bytes;
use crate::kv::cluster::ClusterVersion;
use crate::kv::reply::Reply;
use crate::kv::request::{
    Command, Condition, Deadline, DeadlineFormat, Expiry, Query, RangeLimit, SetReply,
};
use crate::raft::types::ServerId;
use crate::server::gateway::{self, Answer, ClientId, Refusal, Request, Slot};

const HOUR_MS: i64 = 3_600_000;

/// How far the replicated clocks may be from the true ones: two ticks, and the leader's tolerance.
const SLACK_MS: i64 = 25;

fn cluster_of(size: u32) -> Cluster {
    cluster_at(size, ClusterVersion::LATEST)
}

fn cluster_at(size: u32, version: ClusterVersion) -> Cluster {
    let gateway = gateway::Options::default();
    Cluster::new(Setup { size, version, gateway, has_wall_clocks: true, ..Setup::default() })
}

impl Cluster {
    fn restart_all(&mut self, downtime_ms: i64) {
        self.now_ms += downtime_ms;
        (1..=self.hosts.len() as u32).for_each(|id| self.restart(id));
    }

    fn set_all_errors(&mut self, error_ms: i64) {
        self.hosts.values_mut().for_each(|host| host.error_ms = error_ms);
    }

    fn run_ms(&mut self, duration_ms: i64) {
        self.run(duration_ms as usize / 10);
    }

    fn await_leader(&mut self) -> u32 {
        self.run_until("a leader is elected", |_| true);
        self.leader_id().expect("it has been elected")
    }

    fn transfer_to(&mut self, at: u32) {
        let leader = self.await_leader();
        self.run_ms(50);
        self.server(leader).transfer_leadership(Some(ServerId(at))).expect("it is up to date");
        self.run_ms(50);
        assert_eq!(self.await_leader(), at);
    }

    /// Submits a request, and runs until it is answered.
    fn ask(&mut self, at: u32, request: Request) -> Answer {
        let slot = Slot(self.next_number());
        self.report_clocks();
        self.server(at).end_pipeline(ClientId(1));
        self.server(at).submit_requests([(ClientId(1), slot, request)]);
        self.settle();
        loop {
            match self.server(at).drain_answers().pop() {
                Some(answered) => return answered.answer,
                None => self.run_ms(10),
            }
        }
    }

    fn set(&mut self, at: u32, key: &str, expiry: Expiry) {
        let key = Bytes::from(key);
        let value = Bytes::from("v");
        let condition = Condition::Always;
        let answer = SetReply::Done;
        let set = Command::Set { key, value, condition, expiry, answer };
        let request = write(set);
        assert_eq!(self.ask(at, request), Answer::Done(Reply::Ok));
    }

    /// Takes a lock at the leader, and returns the true time at which it must expire.
    fn lock(&mut self, duration_ms: i64) -> i64 {
        let leader = self.await_leader();
        self.set(leader, "lock", Expiry::Set(Deadline::In(duration_ms)));
        self.now_ms + duration_ms
    }

    fn deadline(&mut self, at: u32, key: &str, format: DeadlineFormat) -> i64 {
        match self.ask(at, read(Query::TimeToLive { key: key.into(), format })) {
            Answer::Done(Reply::Integer(number)) => number,
            other => panic!("{other:?}"),
        }
    }

    fn pttl(&mut self, at: u32, key: &str) -> i64 {
        self.deadline(at, key, DeadlineFormat::Milliseconds)
    }

    /// Asserts that PTTL is never less than the true time left, and at most `late_ms` more.
    #[track_caller]
    fn assert_lock_ends(&mut self, at: u32, end_ms: i64, late_ms: i64) {
        let error_ms = self.pttl(at, "lock") - (end_ms - self.now_ms);
        assert!((0..=late_ms).contains(&error_ms), "PTTL at {} is off by {error_ms}", ServerId(at));
    }

    #[track_caller]
    fn assert_time_is_off_by(&mut self, at: u32, error_ms: i64) {
        let answer = self.ask(at, read(Query::Time));
        let Answer::Done(Reply::List(parts)) = &answer else { panic!("{answer:?}") };
        let number = |part: &Reply| match part {
            Reply::Value(digits) => String::from_utf8_lossy(digits).parse::<i64>().expect("digits"),
            other => panic!("{other:?}"),
        };
        let found_ms = number(&parts[0]) * 1000 + number(&parts[1]) / 1000 - self.now_ms;
        assert!((found_ms - error_ms).abs() <= SLACK_MS, "TIME is off by {found_ms}");
    }
}

/// The next server in a cluster of three.
fn after(id: u32) -> u32 {
    id % 3 + 1
}

fn at_time(unix_ms: i64) -> Expiry {
    Expiry::Set(Deadline::At(unix_ms))
}

fn get(key: &str) -> Query {
    Query::Get { key: key.into() }
}

#[test]
fn a_step_of_the_leaders_clock_moves_the_time_of_day_and_no_lock() {
    let mut cluster = cluster_of(3);
    let end_ms = cluster.lock(60_000);
    let leader = cluster.await_leader();
    for error_ms in [HOUR_MS, -HOUR_MS, 200, 0] {
        for at in 1..=3 {
            cluster.host(leader).error_ms = error_ms + at as i64 * 100;
            cluster.assert_time_is_off_by(at, error_ms + at as i64 * 100);
            cluster.assert_lock_ends(at, end_ms, 0);
        }
        let unix_ms = cluster.deadline(leader, "lock", DeadlineFormat::UnixMilliseconds);
        assert_eq!(unix_ms, end_ms + error_ms + 300);
    }
}

#[test]
fn an_absolute_deadline_keeps_its_time_of_day_when_the_clock_is_corrected() {
    for error_ms in [HOUR_MS, -HOUR_MS] {
        let mut cluster = cluster_of(3);
        cluster.set_all_errors(error_ms);
        let deadline_ms = cluster.now_ms + 2 * HOUR_MS;
        cluster.set(1, "later", at_time(deadline_ms));
        cluster.set(2, "behind", at_time(cluster.now_ms - 1000));
        cluster.set_all_errors(0);
        assert_eq!(cluster.pttl(3, "behind"), -2);
        assert_eq!(cluster.pttl(3, "later"), deadline_ms - cluster.now_ms);
        assert_eq!(cluster.deadline(1, "later", DeadlineFormat::UnixMilliseconds), deadline_ms);
    }
}

#[test]
fn the_first_write_after_a_restart_sees_the_corrected_clock() {
    for (size, error_ms) in [(1, HOUR_MS), (3, HOUR_MS), (3, -HOUR_MS)] {
        let mut cluster = cluster_of(size);
        cluster.set_all_errors(error_ms);
        cluster.run_ms(50);
        cluster.set_all_errors(0);
        cluster.restart_all(1000);
        let deadline_ms = cluster.now_ms + 5000;
        cluster.set(1, "k", at_time(deadline_ms)); // it waits for the election
        assert!((cluster.pttl(1, "k") - (deadline_ms - cluster.now_ms)).abs() <= SLACK_MS);
    }
}

#[test]
fn a_rolling_restart_into_wrong_clocks_expires_no_lock() {
    let mut cluster = cluster_of(3);
    let end_ms = cluster.lock(60_000);
    for round in 1..=6 {
        let at = after(cluster.await_leader());
        cluster.host(at).error_ms = if round == 4 { -HOUR_MS } else { round * HOUR_MS };
        cluster.restart(at);
        cluster.run_ms(150);
        cluster.transfer_to(at);
        cluster.assert_time_is_off_by(at, cluster.hosts[&at].error_ms);
        cluster.assert_lock_ends(at, end_ms, SLACK_MS);
    }
}

/// The old leader is the only one that can win, because the other voter lacks its last entry.
#[test]
fn one_wrong_clock_expires_no_lock_when_its_server_restarts_and_is_elected() {
    for voter_restarts in [false, true] {
        let mut cluster = cluster_of(3);
        let end_ms = cluster.lock(60_000);
        let leader = cluster.await_leader();
        let voter = after(leader);
        let third = after(after(leader));
        cluster.run_ms(50);
        cluster.frozen.insert(voter);
        cluster.set(leader, "k", Expiry::Never);
        cluster.frozen = [third].into();
        cluster.now_ms += 3000;
        cluster.host(leader).error_ms = HOUR_MS;
        cluster.restart(leader);
        if voter_restarts {
            cluster.restart(voter);
        }
        assert_eq!(cluster.await_leader(), leader);
        cluster.assert_lock_ends(leader, end_ms, SLACK_MS);
    }
}

#[test]
fn idle_time_and_downtime_count() {
    for size in [1, 3] {
        let mut cluster = cluster_of(size);
        let end_ms = cluster.lock(2 * HOUR_MS);
        cluster.set(1, "short", Expiry::Set(Deadline::In(HOUR_MS)));
        cluster.run_ms(1900);
        cluster.restart_all(HOUR_MS);
        assert_eq!(cluster.ask(1, read(get("short"))), Answer::Done(Reply::Nothing));
        cluster.assert_lock_ends(1, end_ms, SLACK_MS);
        cluster.assert_time_is_off_by(1, 0);
    }
}

#[test]
fn skew_between_hosts_does_not_count_as_downtime() {
    for error_ms in [-HOUR_MS, HOUR_MS] {
        let mut cluster = cluster_of(3);
        let leader = cluster.await_leader();
        cluster.host(leader).error_ms = error_ms;
        let end_ms = cluster.lock(600_000);
        cluster.restart_all(5000);
        cluster.frozen.insert(leader);
        let successor = cluster.await_leader();
        cluster.assert_lock_ends(successor, end_ms, SLACK_MS);
    }
}

#[test]
fn a_step_before_a_crash_does_not_count_as_downtime() {
    for error_ms in [-HOUR_MS, HOUR_MS] {
        let mut cluster = cluster_of(3);
        let end_ms = cluster.lock(600_000);
        cluster.set_all_errors(error_ms);
        cluster.run_ms(10);
        cluster.restart_all(5000);
        cluster.assert_lock_ends(1, end_ms, SLACK_MS);
    }
}

#[test]
fn without_a_recorded_offset_no_downtime_counts() {
    let mut cluster = cluster_of(1);
    let end_ms = cluster.lock(60_000);
    cluster.host(1).offset_ms = None;
    cluster.host(1).error_ms = HOUR_MS;
    cluster.restart_all(5000);
    cluster.assert_lock_ends(1, end_ms + 5000, SLACK_MS);
}

#[test]
fn steady_clocks_need_no_new_offset() {
    let mut cluster = cluster_of(3);
    cluster.lock(60_000);
    cluster.hosts.values_mut().for_each(|host| host.offset_ms = None);
    cluster.run_ms(5000);
    assert!(cluster.hosts.values().all(|host| host.offset_ms.is_none()));
}

#[test]
fn an_entry_that_waited_in_a_socket_gives_no_key_its_time_back() {
    let mut cluster = cluster_of(3);
    let end_ms = cluster.lock(60_000);
    let leader = cluster.await_leader();
    let followers = [after(leader), after(after(leader))];
    cluster.run_ms(50);
    let write = write(Command::Increment { key: "n".into(), delta: 1 });
    cluster.server(leader).submit_requests([(ClientId(2), Slot(0), write)]);
    let waiting = followers.map(|at| (at, cluster.server(leader).take_outgoing(ServerId(at))));
    cluster.frozen.insert(leader);
    cluster.now_ms += 6000;
    cluster.report_clocks();
    for (at, messages) in waiting {
        cluster.server(at).receive(ServerId(leader), messages);
    }
    let successor = cluster.await_leader();
    let last = cluster.server(leader).raft().log().last();
    assert!(cluster.server(successor).raft().log().contains(last));
    cluster.assert_lock_ends(successor, end_ms, SLACK_MS);
}

/// A follower's clock gains 10 s, which looks as if the lock's entry were that late.
#[test]
fn drift_from_before_a_lock_was_taken_does_not_shorten_it() {
    let mut cluster = cluster_of(3);
    let follower = after(cluster.await_leader());
    cluster.set(1, "k", Expiry::Never);
    cluster.run_ms(50);
    cluster.host(follower).started_ms -= 10_000;
    let end_ms = cluster.lock(60_000);
    cluster.transfer_to(follower);
    cluster.assert_lock_ends(follower, end_ms, SLACK_MS);
}

#[test]
fn a_restart_with_clocks_set_back_gives_back_at_most_a_second() {
    let mut cluster = cluster_of(1);
    let end_ms = cluster.lock(60_000);
    cluster.run_ms(20_500);
    cluster.set_all_errors(-HOUR_MS);
    cluster.restart_all(0);
    cluster.assert_lock_ends(1, end_ms, 1000);
}

/// The follower stores the lock's entry long after it was stamped, and no later one.
#[test]
fn a_follower_that_has_just_caught_up_does_not_overstate() {
    let mut cluster = cluster_of(3);
    let follower = after(cluster.await_leader());
    cluster.frozen.insert(follower);
    let end_ms = cluster.lock(60_000);
    cluster.run_ms(60);
    cluster.restart(follower);
    cluster.assert_lock_ends(follower, end_ms, 0);
}

#[test]
fn no_linearizable_read_returns_an_overdue_key_while_nothing_commits() {
    let mut cluster = cluster_of(3);
    cluster.set(1, "other", Expiry::Never);
    cluster.lock(100);
    cluster.run_ms(50);
    cluster.disks_hang = true;
    cluster.run_ms(1000);
    let key = Bytes::from("lock");
    let keys = vec!["other".into(), "lock".into()];
    let queries = [
        get("lock"),
        Query::GetMany { keys: keys.clone() },
        Query::Exists { keys: keys.clone() },
        Query::Watch { keys },
        Query::TimeToLive { key, format: DeadlineFormat::Seconds },
        Query::Range { from: "l".into(), to: None, limit: RangeLimit::First(10) },
        Query::Scan { cursor: 0, pattern: None, count: 10 },
        Query::Keys { pattern: "lo*".into() },
        Query::Count,
    ];
    for (number, query) in queries.into_iter().enumerate() {
        let answer = cluster.ask(number as u32 % 3 + 1, read(query.clone()));
        assert_eq!(answer, Answer::Refused(Refusal::NotInTime), "{query:?}");
    }
    let value = Answer::Done(Reply::Value("v".into()));
    assert_eq!(cluster.ask(1, read(get("other"))), value);
    assert_eq!(cluster.ask(2, stale_read(get("lock"))), value);
    let others = Query::Range { from: "m".into(), to: None, limit: RangeLimit::First(10) };
    assert_matches!(cluster.ask(3, read(others)), Answer::Done(_));
}

#[test]
fn a_read_after_a_pause_waits_for_the_key_to_expire() {
    let mut cluster = cluster_of(1);
    cluster.lock(100);
    cluster.now_ms += 5000;
    assert_eq!(cluster.ask(1, read(get("lock"))), Answer::Done(Reply::Nothing));
}

#[test]
fn pipelined_gets_do_not_return_a_key_after_its_deadline() {
    let mut cluster = cluster_of(3);
    cluster.set(1, "other", Expiry::Never);
    cluster.lock(100);
    cluster.run_ms(50);
    cluster.disks_hang = true; // the entry that removes the key cannot commit
    cluster.run_ms(1000);
    let gets = |keys: [&str; 2]| read(Query::GetEach { keys: keys.map(Bytes::from).into() });
    assert_eq!(cluster.ask(1, gets(["other", "lock"])), Answer::Refused(Refusal::NotInTime));
    let replies = Reply::List(vec![Reply::Value("v".into()), Reply::Nothing]);
    assert_eq!(cluster.ask(1, gets(["other", "absent"])), Answer::Done(replies));
}
