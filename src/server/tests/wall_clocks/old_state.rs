//! Reads on a state that lacks the entry that expires a key or corrects the time of day.

use super::*;

const REFUSED: Answer = Answer::Refused(Refusal::NotInTime);

impl Cluster {
    /// Submits a pipeline, and returns its answers in slot order. Until then the disks write once
    /// every `disk_ms`.
    fn pipeline(&mut self, at: u32, requests: Vec<Request>, disk_ms: i64) -> Vec<Answer> {
        let client = ClientId(100 + self.next_number());
        let count = requests.len();
        self.report_clocks();
        let requests = (0..).zip(requests).map(|(slot, request)| (client, Slot(slot), request));
        self.server(at).submit_requests(requests);
        self.settle();
        let mut answers = self.server(at).drain_answers();
        while answers.len() < count {
            self.run_with_slow_disks(disk_ms);
            answers.extend(self.server(at).drain_answers());
        }
        answers.sort_by_key(|answered| answered.slot);
        answers.into_iter().map(|answered| answered.answer).collect()
    }

    /// Every disk starts a write, and finishes it after `disk_ms`.
    fn run_with_slow_disks(&mut self, disk_ms: i64) {
        self.disks_hang = true;
        let writes: Vec<_> =
            self.hosts.values_mut().map(|host| host.server.take_write(usize::MAX)).collect();
        self.run_ms(disk_ms);
        for (host, write) in self.hosts.values_mut().zip(writes) {
            write.into_iter().for_each(|write| host.server.persisted(write.ticket));
        }
        self.settle();
    }

    /// The outcome of a linearizable read, which must not be refused.
    #[track_caller]
    fn read(&mut self, at: u32, query: Query) -> Reply {
        match self.ask(at, read(query.clone())) {
            Answer::Deferred(slow) => slow.run(),
            Answer::Done(outcome) => outcome,
            other => panic!("{query:?}: {other:?}"),
        }
    }
}

fn list(items: &[&str]) -> Reply {
    Reply::List(items.iter().map(|item| Reply::Value((*item).into())).collect())
}

fn range(from: &str, limit: RangeLimit) -> Query {
    Query::Range { from: from.into(), to: None, limit }
}

fn ttl(key: &str, format: DeadlineFormat) -> Query {
    Query::TimeToLive { key: key.into(), format }
}

#[test]
fn a_read_catches_up_with_keys_that_keep_expiring_on_slow_disks() {
    for (at, disk_ms) in [(1, 600), (2, 600), (3, 1500)] {
        let mut cluster = cluster_of(3);
        let start_ms = cluster.now_ms;
        for number in 1..=200 {
            cluster.set(1, &format!("s:{number}"), Expiry::Set(Deadline::In(number * 100)));
        }
        (0..3).for_each(|_| cluster.run_with_slow_disks(disk_ms));
        cluster.run_ms(100);
        let left_max = 200 - (cluster.now_ms - start_ms) / 100;
        for answer in cluster.pipeline(at, vec![read(Query::Count); 8], disk_ms) {
            let Answer::Done(Reply::Integer(left)) = answer else { panic!("{answer:?}") };
            assert!(left <= left_max + 1, "{left} keys, of which {left_max} are not overdue");
        }
    }
}

#[test]
fn no_read_returns_a_key_after_its_deadline_or_waits_long_for_that() {
    for at in 1..=3 {
        let mut cluster = cluster_of(3);
        cluster.lock(20);
        cluster.run_ms(10);
        assert!(cluster.pttl(at, "lock") > 0);
        cluster.run_ms(10);
        let asked_ms = cluster.now_ms;
        assert_eq!(cluster.read(at, get("lock")), Reply::Nothing);
        assert!(cluster.now_ms - asked_ms <= 20, "it took {} ms", cluster.now_ms - asked_ms);
    }
}

#[test]
fn reads_add_no_more_entries_than_there_are_deadlines() {
    let mut cluster = cluster_of(3);
    cluster.set(1, "first", Expiry::Set(Deadline::In(200)));
    cluster.set(1, "second", Expiry::Set(Deadline::In(250)));
    let before = cluster.machine(1).applied_index();
    for _ in 0..50 {
        cluster.run_ms(10);
        (1..=3).for_each(|at| drop(cluster.read(at, Query::Count)));
    }
    assert_eq!(cluster.machine(1).applied_index(), before + 2);
}

#[test]
fn the_reads_behind_a_retried_one_execute_after_it() {
    let mut cluster = cluster_of(1);
    cluster.lock(100);
    let applied = cluster.machine(1).applied_index() as i64;
    cluster.now_ms += 1000;
    let delete = Command::Delete { keys: vec!["other".into()] };
    let requests = vec![
        read(get("other")),
        read(get("lock")),
        stale_read(get("lock")),
        read(ttl("lock", DeadlineFormat::Seconds)),
        read(Query::AppliedIndex),
        write(delete),
    ];
    let mut expected = vec![Reply::Nothing; 3];
    expected.extend([-2, applied + 1, 0].map(Reply::Integer));
    let expected: Vec<Answer> = expected.into_iter().map(Answer::Done).collect();
    assert_eq!(cluster.pipeline(1, requests, 10), expected);
    assert_eq!(cluster.server(1).gateway().pending_bytes(), 0);
}

#[test]
fn only_reads_of_the_time_of_day_wait_for_its_correction() {
    let mut cluster = cluster_of(3);
    cluster.set(1, "absolute", at_time(cluster.now_ms + HOUR_MS));
    cluster.set(1, "plain", Expiry::Never);
    cluster.lock(HOUR_MS);
    cluster.run_ms(50);
    cluster.disks_hang = true;
    cluster.set_all_errors(2 * HOUR_MS);
    for at in 1..=3 {
        assert_eq!(cluster.read(at, get("plain")), Reply::Value("v".into()));
        assert!(cluster.pttl(at, "lock") > 0);
        assert_eq!(cluster.deadline(at, "plain", DeadlineFormat::UnixSeconds), -1);
        assert_eq!(cluster.read(at, Query::Keys { pattern: "*l*k".into() }), list(&["lock"]));
        let dependent = [
            Query::Time,
            ttl("lock", DeadlineFormat::UnixSeconds),
            get("absolute"),
            range("a", RangeLimit::All),
            Query::Count,
        ];
        for query in dependent {
            assert_eq!(cluster.ask(at, read(query.clone())), REFUSED, "{query:?}");
        }
    }
    let answers = cluster.pipeline(2, vec![read(get("absolute"))], 100);
    assert_eq!(answers, [Answer::Done(Reply::Nothing)]);
}

#[test]
fn scans_of_other_keys_continue_however_many_are_overdue() {
    let mut cluster = cluster_of(1);
    for number in 0..1100 {
        cluster.set(1, &format!("s:{number}"), Expiry::Set(Deadline::In(100)));
    }
    cluster.set(1, "a", Expiry::Never);
    cluster.set(1, "z", Expiry::Never);
    cluster.set(1, "y", Expiry::Set(Deadline::In(200)));
    cluster.disks_hang = true;
    cluster.run_ms(1000);
    assert_eq!(cluster.read(1, Query::Keys { pattern: "a*".into() }), list(&["a"]));
    assert_eq!(cluster.read(1, Query::Keys { pattern: "*z".into() }), list(&["z"]));
    assert_eq!(cluster.read(1, range("z", RangeLimit::All)), list(&["z", "v"]));
    assert_eq!(cluster.read(1, range("a", RangeLimit::First(1))), list(&["a", "v"]));
    cluster.read(1, range("a", RangeLimit::Page(1)));
    cluster.read(1, Query::Scan { cursor: 0, pattern: Some("a*".into()), count: 100 });
    let overdue = [
        Query::Keys { pattern: "y*".into() },
        Query::Keys { pattern: "s*".into() },
        range("y", RangeLimit::All),
        range("a", RangeLimit::Page(2)),
        Query::Scan { cursor: 0, pattern: None, count: 10 },
    ];
    for query in overdue {
        assert_eq!(cluster.ask(1, read(query.clone())), REFUSED, "{query:?}");
    }
}
