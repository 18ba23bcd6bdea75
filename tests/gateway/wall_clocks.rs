//! Clusters whose wall clocks are wrong, step, or are all that tells the time after a restart.

mod old_state;

use raft_server::gateway::{self, Answer, ClientId, Refusal, Request, Slot};
use raft_server::kv::cluster::ClusterVersion;
use raft_server::kv::command::{
    Bytes, Command, Condition, Deadline, DeadlineFormat, Expiry, Outcome, Query, SetReply,
};
use raft_server::kv::{StateMachine, encoding};
use raft_server::raft::quorum::Membership;
use raft_server::raft::types::{self, HardState, Index, ServerId};
use raft_server::raft::{ConnectionId, Recovered};
use raft_server::server::{self, LocalHandoff, Server};

use crate::support::new_server;

const HOUR_MS: i64 = 3_600_000;

/// How far the replicated clocks may be from the true ones: two ticks, and the leader's tolerance.
const SLACK_MS: i64 = 25;

struct Host {
    server: Server,
    machine: StateMachine,
    started_ms: i64,
    /// The wall clock minus the true time.
    error_ms: i64,
    is_up: bool,
    disk_hangs: bool,
    /// The clock offset on disk.
    offset_ms: Option<i64>,
}

struct Cluster {
    hosts: Vec<Host>,
    /// The true time of day.
    now_ms: i64,
    /// Numbers incarnations, connections and requests.
    counter: u64,
    version: ClusterVersion,
}

impl Cluster {
    fn new(size: usize) -> Cluster {
        Cluster::at_version(size, ClusterVersion::LATEST)
    }

    fn at_version(size: usize, version: ClusterVersion) -> Cluster {
        let host = |at| Host {
            server: new_server(id(at), size as u32),
            machine: StateMachine::default(),
            started_ms: 0,
            error_ms: 0,
            is_up: false,
            disk_hangs: false,
            offset_ms: None,
        };
        let hosts = (0..size).map(host).collect();
        let mut cluster = Cluster { hosts, now_ms: 1_800_000_000_000, counter: 0, version };
        cluster.restart_all(0);
        cluster.leader();
        cluster
    }

    /// Starts a server with its whole log, and with an empty state machine.
    fn restart(&mut self, at: usize) {
        self.counter += 1;
        let members = Membership::new((0..self.hosts.len()).map(id));
        let host = &mut self.hosts[at];
        let raft = host.server.raft();
        let recovered = Recovered {
            hard_state: HardState { current_term: raft.current_term(), voted_for: Some(id(at)) },
            entries: raft.log().slice(Index(1), usize::MAX),
            ..Recovered::default()
        };
        let (options, gateway) = (raft.options().clone(), gateway::Options::default());
        let incarnation = self.counter;
        host.server =
            Server::new(id(at), members, options, gateway, recovered, incarnation, incarnation);
        host.server.support_version(self.version);
        if let Some(offset_ms) = host.offset_ms {
            host.server.restore_clock_offset(offset_ms);
        }
        host.server.init_log_time((self.now_ms + host.error_ms) as u64);
        (host.machine, host.started_ms, host.is_up) = (StateMachine::default(), self.now_ms, true);
        for peer in (0..self.hosts.len()).filter(|peer| *peer != at) {
            for (from, to) in [(at, peer), (peer, at)] {
                let server = &mut self.hosts[to].server;
                server.report_version(id(from), self.version);
                server.connected(id(from), ConnectionId(incarnation));
                server.link_renewed(id(from));
            }
        }
    }

    fn restart_all(&mut self, downtime_ms: i64) {
        self.now_ms += downtime_ms;
        (0..self.hosts.len()).for_each(|at| self.restart(at));
    }

    fn set_all_errors(&mut self, error_ms: i64) {
        self.hosts.iter_mut().for_each(|host| host.error_ms = error_ms);
    }

    fn run(&mut self, duration_ms: i64) {
        for _ in 0..duration_ms / 10 {
            self.now_ms += 10;
            self.report_clocks();
            for host in self.hosts.iter_mut().filter(|host| host.is_up) {
                host.server.tick((self.now_ms - host.started_ms) as u64);
            }
            while self.work() {}
        }
    }

    fn report_clocks(&mut self) {
        for host in self.hosts.iter_mut().filter(|host| host.is_up) {
            host.server.set_time((self.now_ms - host.started_ms) as u64);
            host.server.set_time_of_day((self.now_ms + host.error_ms) as u64);
        }
    }

    /// Lets every server write, apply and send once. Returns whether any had something to do.
    fn work(&mut self) -> bool {
        let mut is_busy = false;
        for at in 0..self.hosts.len() {
            let Host { server, machine, is_up: true, disk_hangs, offset_ms, .. } =
                &mut self.hosts[at]
            else {
                continue;
            };
            if !*disk_hangs && let Some(write) = server.take_write(usize::MAX) {
                server.persisted(write.ticket);
                is_busy = true;
            }
            *offset_ms = server.take_clock_offset().or(*offset_ms);
            is_busy |= server.has_tasks();
            let (tasks, clock) = (server.take_tasks(usize::MAX), server.read_clock());
            let executed = server::execute_at(machine, tasks, clock, &mut LocalHandoff::default());
            server.observe_cluster(machine.cluster());
            server.finished(executed.finished, executed.store, executed.hash);
            for to in (0..self.hosts.len()).filter(|to| *to != at) {
                let messages = self.hosts[at].server.take_messages(id(to));
                if self.hosts[to].is_up && !messages.is_empty() {
                    self.hosts[to].server.step(id(at), messages);
                    is_busy = true;
                }
            }
        }
        is_busy
    }

    /// Runs until there is a leader.
    fn leader(&mut self) -> usize {
        for _ in 0..1000 {
            match self.hosts.iter().position(|it| it.is_up && it.server.raft().is_leader()) {
                Some(leader) => return leader,
                None => self.run(10),
            }
        }
        panic!("no leader is elected");
    }

    fn transfer_to(&mut self, at: usize) {
        let leader = self.leader();
        self.run(50);
        self.hosts[leader].server.transfer_leadership(Some(id(at))).expect("it is up to date");
        self.run(50);
        assert_eq!(self.leader(), at);
    }

    /// Submits a request, and runs until it is answered.
    fn ask(&mut self, at: usize, request: Request) -> Answer {
        self.counter += 1;
        self.report_clocks();
        self.hosts[at].server.submit([(ClientId(1), Slot(self.counter), request)]);
        while self.work() {}
        loop {
            match self.hosts[at].server.take_answers().pop() {
                Some(answered) => return answered.answer,
                None => self.run(10),
            }
        }
    }

    fn set(&mut self, at: usize, key: &str, expiry: Expiry) {
        let (key, value) = (Bytes::from(key), Bytes::from("v"));
        let (condition, answer) = (Condition::Always, SetReply::Done);
        let set = Command::Set { key, value, condition, expiry, answer };
        let request = Request::Write(types::Command(encoding::encode(&set.into())));
        assert_eq!(self.ask(at, request), Answer::Done(Outcome::Done));
    }

    /// Takes a lock at the leader, and returns the true time at which it must expire.
    fn lock(&mut self, duration_ms: i64) -> i64 {
        let leader = self.leader();
        self.set(leader, "lock", Expiry::Set(Deadline::In(duration_ms)));
        self.now_ms + duration_ms
    }

    fn deadline(&mut self, at: usize, key: &str, format: DeadlineFormat) -> i64 {
        match self.ask(at, Request::Read(Query::TimeToLive { key: key.into(), format })) {
            Answer::Done(Outcome::Integer(number)) => number,
            other => panic!("{other:?}"),
        }
    }

    fn pttl(&mut self, at: usize, key: &str) -> i64 {
        self.deadline(at, key, DeadlineFormat::Milliseconds)
    }

    /// Asserts that PTTL is never less than the true time left, and at most `late_ms` more.
    #[track_caller]
    fn assert_lock_ends(&mut self, at: usize, end_ms: i64, late_ms: i64) {
        let error_ms = self.pttl(at, "lock") - (end_ms - self.now_ms);
        assert!((0..=late_ms).contains(&error_ms), "PTTL at {} is off by {error_ms}", id(at));
    }

    #[track_caller]
    fn assert_time_is_off_by(&mut self, at: usize, error_ms: i64) {
        let answer = self.ask(at, Request::Read(Query::time()));
        let Answer::Done(Outcome::List(parts)) = &answer else { panic!("{answer:?}") };
        let number = |part: &Outcome| match part {
            Outcome::Value(digits) => {
                String::from_utf8_lossy(digits).parse::<i64>().expect("digits")
            }
            other => panic!("{other:?}"),
        };
        let found_ms = number(&parts[0]) * 1000 + number(&parts[1]) / 1000 - self.now_ms;
        assert!((found_ms - error_ms).abs() <= SLACK_MS, "TIME is off by {found_ms}");
    }
}

fn id(at: usize) -> ServerId {
    ServerId(at as u32 + 1)
}

fn at_time(unix_ms: i64) -> Expiry {
    Expiry::Set(Deadline::At(unix_ms))
}

fn get(key: &str) -> Query {
    Query::Get { key: key.into() }
}

#[test]
fn a_step_of_the_leaders_clock_moves_the_time_of_day_and_no_lock() {
    let mut cluster = Cluster::new(3);
    let (end_ms, leader) = (cluster.lock(60_000), cluster.leader());
    for error_ms in [HOUR_MS, -HOUR_MS, 200, 0] {
        for at in 0..3 {
            cluster.hosts[leader].error_ms = error_ms + at as i64 * 100;
            cluster.assert_time_is_off_by(at, error_ms + at as i64 * 100);
            cluster.assert_lock_ends(at, end_ms, 0);
        }
        let unix_ms = cluster.deadline(leader, "lock", DeadlineFormat::UnixMilliseconds);
        assert_eq!(unix_ms, end_ms + error_ms + 200);
    }
}

#[test]
fn an_absolute_deadline_keeps_its_time_of_day_when_the_clock_is_corrected() {
    for error_ms in [HOUR_MS, -HOUR_MS] {
        let mut cluster = Cluster::new(3);
        cluster.set_all_errors(error_ms);
        let deadline_ms = cluster.now_ms + 2 * HOUR_MS;
        cluster.set(0, "later", at_time(deadline_ms));
        cluster.set(1, "behind", at_time(cluster.now_ms - 1000));
        cluster.set_all_errors(0);
        assert_eq!(cluster.pttl(2, "behind"), -2);
        assert_eq!(cluster.pttl(2, "later"), deadline_ms - cluster.now_ms);
        assert_eq!(cluster.deadline(0, "later", DeadlineFormat::UnixMilliseconds), deadline_ms);
    }
}

#[test]
fn the_first_write_after_a_restart_sees_the_corrected_clock() {
    for (size, error_ms) in [(1, HOUR_MS), (3, HOUR_MS), (3, -HOUR_MS)] {
        let mut cluster = Cluster::new(size);
        cluster.set_all_errors(error_ms);
        cluster.run(50);
        cluster.set_all_errors(0);
        cluster.restart_all(1000);
        let deadline_ms = cluster.now_ms + 5000;
        cluster.set(0, "k", at_time(deadline_ms)); // it waits for the election
        assert!((cluster.pttl(0, "k") - (deadline_ms - cluster.now_ms)).abs() <= SLACK_MS);
    }
}

#[test]
fn a_rolling_restart_into_wrong_clocks_expires_no_lock() {
    let mut cluster = Cluster::new(3);
    let end_ms = cluster.lock(60_000);
    for round in 1..=6 {
        let at = (cluster.leader() + 1) % 3;
        cluster.hosts[at].error_ms = if round == 4 { -HOUR_MS } else { round * HOUR_MS };
        cluster.restart(at);
        cluster.run(150);
        cluster.transfer_to(at);
        cluster.assert_time_is_off_by(at, cluster.hosts[at].error_ms);
        cluster.assert_lock_ends(at, end_ms, SLACK_MS);
    }
}

/// The old leader is the only one that can win, because the other voter lacks its last entry.
#[test]
fn one_wrong_clock_expires_no_lock_when_its_server_restarts_and_is_elected() {
    for voter_restarts in [false, true] {
        let mut cluster = Cluster::new(3);
        let (end_ms, leader) = (cluster.lock(60_000), cluster.leader());
        let (voter, third) = ((leader + 1) % 3, (leader + 2) % 3);
        cluster.run(50);
        cluster.hosts[voter].is_up = false;
        cluster.set(leader, "k", Expiry::Never);
        (cluster.hosts[voter].is_up, cluster.hosts[third].is_up) = (true, false);
        cluster.now_ms += 3000;
        cluster.hosts[leader].error_ms = HOUR_MS;
        cluster.restart(leader);
        if voter_restarts {
            cluster.restart(voter);
        }
        assert_eq!(cluster.leader(), leader);
        cluster.assert_lock_ends(leader, end_ms, SLACK_MS);
    }
}

#[test]
fn idle_time_and_downtime_count() {
    for size in [1, 3] {
        let mut cluster = Cluster::new(size);
        let end_ms = cluster.lock(2 * HOUR_MS);
        cluster.set(0, "short", Expiry::Set(Deadline::In(HOUR_MS)));
        cluster.run(1900);
        cluster.restart_all(HOUR_MS);
        assert_eq!(cluster.ask(0, Request::Read(get("short"))), Answer::Done(Outcome::Nothing));
        cluster.assert_lock_ends(0, end_ms, SLACK_MS);
        cluster.assert_time_is_off_by(0, 0);
    }
}

#[test]
fn skew_between_hosts_does_not_count_as_downtime() {
    for error_ms in [-HOUR_MS, HOUR_MS] {
        let mut cluster = Cluster::new(3);
        let leader = cluster.leader();
        cluster.hosts[leader].error_ms = error_ms;
        let end_ms = cluster.lock(600_000);
        cluster.restart_all(5000);
        cluster.hosts[leader].is_up = false;
        let successor = cluster.leader();
        cluster.assert_lock_ends(successor, end_ms, SLACK_MS);
    }
}

#[test]
fn a_step_before_a_crash_does_not_count_as_downtime() {
    for error_ms in [-HOUR_MS, HOUR_MS] {
        let mut cluster = Cluster::new(3);
        let end_ms = cluster.lock(600_000);
        cluster.set_all_errors(error_ms);
        cluster.run(10);
        cluster.restart_all(5000);
        cluster.assert_lock_ends(0, end_ms, SLACK_MS);
    }
}

#[test]
fn without_a_recorded_offset_no_downtime_counts() {
    let mut cluster = Cluster::new(1);
    let end_ms = cluster.lock(60_000);
    (cluster.hosts[0].offset_ms, cluster.hosts[0].error_ms) = (None, HOUR_MS);
    cluster.restart_all(5000);
    cluster.assert_lock_ends(0, end_ms + 5000, SLACK_MS);
}

#[test]
fn steady_clocks_need_no_new_offset() {
    let mut cluster = Cluster::new(3);
    cluster.lock(60_000);
    cluster.hosts.iter_mut().for_each(|host| host.offset_ms = None);
    cluster.run(5000);
    assert!(cluster.hosts.iter().all(|host| host.offset_ms.is_none()));
}

#[test]
fn an_entry_that_waited_in_a_socket_gives_no_key_its_time_back() {
    let mut cluster = Cluster::new(3);
    let (end_ms, leader) = (cluster.lock(60_000), cluster.leader());
    let followers = [(leader + 1) % 3, (leader + 2) % 3];
    cluster.run(50);
    let write = Command::Increment { key: "n".into(), delta: 1 };
    let write = Request::Write(types::Command(encoding::encode(&write.into())));
    cluster.hosts[leader].server.submit([(ClientId(2), Slot(0), write)]);
    let waiting = followers.map(|at| (at, cluster.hosts[leader].server.take_messages(id(at))));
    cluster.hosts[leader].is_up = false;
    cluster.now_ms += 6000;
    cluster.report_clocks();
    for (at, messages) in waiting {
        cluster.hosts[at].server.step(id(leader), messages);
    }
    let successor = cluster.leader();
    let last = cluster.hosts[leader].server.raft().log().last();
    assert!(cluster.hosts[successor].server.raft().log().contains(last));
    cluster.assert_lock_ends(successor, end_ms, SLACK_MS);
}

/// A follower's clock gains 10 s, which looks as if the lock's entry were that late.
#[test]
fn drift_from_before_a_lock_was_taken_does_not_shorten_it() {
    let mut cluster = Cluster::new(3);
    let follower = (cluster.leader() + 1) % 3;
    cluster.set(0, "k", Expiry::Never);
    cluster.run(50);
    cluster.hosts[follower].started_ms -= 10_000;
    let end_ms = cluster.lock(60_000);
    cluster.transfer_to(follower);
    cluster.assert_lock_ends(follower, end_ms, SLACK_MS);
}

#[test]
fn a_restart_with_clocks_set_back_gives_back_at_most_a_second() {
    let mut cluster = Cluster::new(1);
    let end_ms = cluster.lock(60_000);
    cluster.run(20_500);
    cluster.set_all_errors(-HOUR_MS);
    cluster.restart_all(0);
    cluster.assert_lock_ends(0, end_ms, 1000);
}

/// The follower stores the lock's entry long after it was stamped, and no later one.
#[test]
fn a_follower_that_has_just_caught_up_does_not_overstate() {
    let mut cluster = Cluster::new(3);
    let follower = (cluster.leader() + 1) % 3;
    cluster.hosts[follower].is_up = false;
    let end_ms = cluster.lock(60_000);
    cluster.run(60);
    cluster.restart(follower);
    cluster.assert_lock_ends(follower, end_ms, 0);
}

#[test]
fn no_linearizable_read_returns_an_overdue_key_while_nothing_commits() {
    let mut cluster = Cluster::new(3);
    cluster.set(0, "other", Expiry::Never);
    cluster.lock(100);
    cluster.run(50);
    cluster.hosts.iter_mut().for_each(|host| host.disk_hangs = true);
    cluster.run(1000);
    let (key, keys) = (Bytes::from("lock"), vec!["other".into(), "lock".into()]);
    let queries = [
        get("lock"),
        Query::GetMany { keys: keys.clone() },
        Query::Exists { keys: keys.clone() },
        Query::Watch { keys },
        Query::TimeToLive { key, format: DeadlineFormat::Seconds },
        Query::Range { from: "l".into(), to: None, pairs_max: 10 },
        Query::Scan { cursor: 0, pattern: None, count: 10 },
        Query::Keys { pattern: "lo*".into() },
        Query::Count,
    ];
    for (number, query) in queries.into_iter().enumerate() {
        let answer = cluster.ask(number % 3, Request::Read(query.clone()));
        assert_eq!(answer, Answer::Refused(Refusal::NotInTime), "{query}");
    }
    let value = Answer::Done(Outcome::Value("v".into()));
    assert_eq!(cluster.ask(0, Request::Read(get("other"))), value);
    assert_eq!(cluster.ask(1, Request::StaleRead(get("lock"))), value);
    let others = Query::Range { from: "m".into(), to: None, pairs_max: 10 };
    assert!(matches!(cluster.ask(2, Request::Read(others)), Answer::Done(_)));
}

#[test]
fn a_read_after_a_pause_waits_for_the_key_to_expire() {
    let mut cluster = Cluster::new(1);
    cluster.lock(100);
    cluster.now_ms += 5000;
    assert_eq!(cluster.ask(0, Request::Read(get("lock"))), Answer::Done(Outcome::Nothing));
}

#[test]
fn version_1_has_no_time_of_day() {
    let mut cluster = Cluster::at_version(3, ClusterVersion::V1);
    cluster.set_all_errors(HOUR_MS);
    let answer = cluster.ask(0, Request::Read(Query::time()));
    assert_eq!(answer, Answer::Done(Outcome::NO_TIME_OF_DAY));
    assert_eq!(cluster.hosts[0].server.raft().log().last_index(), Index(1));
}
