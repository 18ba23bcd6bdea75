//! Reads on a state that lacks the entry that expires a key or corrects the time of day.

use raft_server::kv::command::RangeLimit;

use super::*;

const REFUSED: Answer = Answer::Refused(Refusal::NotInTime);

impl Cluster {
    fn hang_disks(&mut self, hang: bool) {
        self.hosts.iter_mut().for_each(|host| host.disk_hangs = hang);
    }

    /// Submits a pipeline, and returns its answers in slot order. Until then the disks write once
    /// every `disk_ms`.
    fn pipeline(&mut self, at: usize, requests: Vec<Request>, disk_ms: i64) -> Vec<Answer> {
        let (client, count) = (ClientId(100 + self.counter), requests.len());
        self.counter += 1;
        self.report_clocks();
        let requests = (0..).zip(requests).map(|(slot, request)| (client, Slot(slot), request));
        self.hosts[at].server.submit_pipelined(requests);
        while self.work() {}
        let mut answers = self.hosts[at].server.take_answers();
        while answers.len() < count {
            self.run_with_slow_disks(disk_ms);
            answers.extend(self.hosts[at].server.take_answers());
        }
        answers.sort_by_key(|answered| answered.slot);
        answers.into_iter().map(|answered| answered.answer).collect()
    }

    /// Every disk starts a write, and finishes it after `disk_ms`.
    fn run_with_slow_disks(&mut self, disk_ms: i64) {
        self.hang_disks(true);
        let writes: Vec<_> =
            self.hosts.iter_mut().map(|host| host.server.take_write(usize::MAX)).collect();
        self.run(disk_ms);
        for (host, write) in self.hosts.iter_mut().zip(writes) {
            write.into_iter().for_each(|write| host.server.persisted(write.ticket));
        }
        while self.work() {}
    }

    /// The outcome of a linearizable read, which must not be refused.
    #[track_caller]
    fn read(&mut self, at: usize, query: Query) -> Outcome {
        match self.ask(at, Request::Read(query.clone())) {
            Answer::Done(Outcome::Frozen(slow)) => slow.run(),
            Answer::Done(outcome) => outcome,
            other => panic!("{query}: {other:?}"),
        }
    }
}

fn list(items: &[&str]) -> Outcome {
    Outcome::List(items.iter().map(|item| Outcome::Value((*item).into())).collect())
}

fn range(from: &str, limit: RangeLimit) -> Query {
    Query::Range { from: from.into(), to: None, pairs_max: limit.pairs_max() }
}

fn ttl(key: &str, format: DeadlineFormat) -> Query {
    Query::TimeToLive { key: key.into(), format }
}

#[test]
fn a_read_catches_up_with_keys_that_keep_expiring_on_slow_disks() {
    for (at, disk_ms) in [(0, 600), (1, 600), (2, 1500)] {
        let mut cluster = Cluster::new(3);
        let start_ms = cluster.now_ms;
        for number in 1..=200 {
            cluster.set(0, &format!("s:{number}"), Expiry::Set(Deadline::In(number * 100)));
        }
        (0..3).for_each(|_| cluster.run_with_slow_disks(disk_ms));
        cluster.run(100);
        let left_max = 200 - (cluster.now_ms - start_ms) / 100;
        for answer in cluster.pipeline(at, vec![Request::Read(Query::Count); 8], disk_ms) {
            let Answer::Done(Outcome::Integer(left)) = answer else { panic!("{answer:?}") };
            assert!(left <= left_max + 1, "{left} keys, of which {left_max} are not overdue");
        }
    }
}

#[test]
fn no_read_returns_a_key_after_its_deadline_or_waits_long_for_that() {
    for at in 0..3 {
        let mut cluster = Cluster::new(3);
        cluster.lock(20);
        cluster.run(10);
        assert!(cluster.pttl(at, "lock") > 0);
        cluster.run(10);
        let asked_ms = cluster.now_ms;
        assert_eq!(cluster.read(at, get("lock")), Outcome::Nothing);
        assert!(cluster.now_ms - asked_ms <= 20, "it took {} ms", cluster.now_ms - asked_ms);
    }
}

#[test]
fn reads_add_no_more_entries_than_there_are_deadlines() {
    let mut cluster = Cluster::new(3);
    cluster.set(0, "first", Expiry::Set(Deadline::In(200)));
    cluster.set(0, "second", Expiry::Set(Deadline::In(250)));
    let before = cluster.hosts[0].machine.applied_index();
    for _ in 0..50 {
        cluster.run(10);
        (0..3).for_each(|at| drop(cluster.read(at, Query::Count)));
    }
    assert_eq!(cluster.hosts[0].machine.applied_index(), before + 2);
}

#[test]
fn the_reads_behind_a_retried_one_execute_after_it() {
    let mut cluster = Cluster::new(1);
    cluster.lock(100);
    let applied = cluster.hosts[0].machine.applied_index() as i64;
    cluster.now_ms += 1000;
    let delete = Command::Delete { keys: vec!["other".into()] };
    let requests = vec![
        Request::Read(get("other")),
        Request::Read(get("lock")),
        Request::StaleRead(get("lock")),
        Request::Read(ttl("lock", DeadlineFormat::Seconds)),
        Request::Read(Query::AppliedIndex),
        Request::Write(types::Command(encoding::encode(&delete.into()))),
    ];
    let mut expected = vec![Outcome::Nothing; 3];
    expected.extend([-2, applied + 1, 0].map(Outcome::Integer));
    let expected: Vec<Answer> = expected.into_iter().map(Answer::Done).collect();
    assert_eq!(cluster.pipeline(0, requests, 10), expected);
    assert_eq!(cluster.hosts[0].server.gateway().pending_bytes(), 0);
}

#[test]
fn only_reads_of_the_time_of_day_wait_for_its_correction() {
    let mut cluster = Cluster::new(3);
    cluster.set(0, "absolute", at_time(cluster.now_ms + HOUR_MS));
    cluster.set(0, "plain", Expiry::Never);
    cluster.lock(HOUR_MS);
    cluster.run(50);
    cluster.hang_disks(true);
    cluster.set_all_errors(2 * HOUR_MS);
    for at in 0..3 {
        assert_eq!(cluster.read(at, get("plain")), Outcome::Value("v".into()));
        assert!(cluster.pttl(at, "lock") > 0);
        assert_eq!(cluster.deadline(at, "plain", DeadlineFormat::UnixSeconds), -1);
        assert_eq!(cluster.read(at, Query::Keys { pattern: "*l*k".into() }), list(&["lock"]));
        let dependent = [
            Query::time(),
            ttl("lock", DeadlineFormat::UnixSeconds),
            get("absolute"),
            range("a", RangeLimit::All),
            Query::Count,
        ];
        for query in dependent {
            assert_eq!(cluster.ask(at, Request::Read(query.clone())), REFUSED, "{query}");
        }
    }
    let answers = cluster.pipeline(1, vec![Request::Read(get("absolute"))], 100);
    assert_eq!(answers, [Answer::Done(Outcome::Nothing)]);
}

#[test]
fn scans_of_other_keys_continue_however_many_are_overdue() {
    let mut cluster = Cluster::new(1);
    for number in 0..1100 {
        cluster.set(0, &format!("s:{number}"), Expiry::Set(Deadline::In(100)));
    }
    cluster.set(0, "a", Expiry::Never);
    cluster.set(0, "z", Expiry::Never);
    cluster.set(0, "y", Expiry::Set(Deadline::In(200)));
    cluster.hang_disks(true);
    cluster.run(1000);
    assert_eq!(cluster.read(0, Query::Keys { pattern: "a*".into() }), list(&["a"]));
    assert_eq!(cluster.read(0, Query::Keys { pattern: "*z".into() }), list(&["z"]));
    assert_eq!(cluster.read(0, range("z", RangeLimit::All)), list(&["z", "v"]));
    assert_eq!(cluster.read(0, range("a", RangeLimit::First(1))), list(&["a", "v"]));
    cluster.read(0, range("a", RangeLimit::Page(1)));
    cluster.read(0, Query::Scan { cursor: 0, pattern: Some("a*".into()), count: 100 });
    let overdue = [
        Query::Keys { pattern: "y*".into() },
        Query::Keys { pattern: "s*".into() },
        range("y", RangeLimit::All),
        range("a", RangeLimit::Page(2)),
        Query::Scan { cursor: 0, pattern: None, count: 10 },
    ];
    for query in overdue {
        assert_eq!(cluster.ask(0, Request::Read(query.clone())), REFUSED, "{query}");
    }
}
