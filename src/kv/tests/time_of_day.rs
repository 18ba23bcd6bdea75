//! Absolute deadlines and TIME, as the offset of the time of day changes.

use super::snapshot::round_trip;
use super::*;
use crate::config::limits::EXPIRED_PER_CLOCK_ENTRY_MAX;
use crate::kv::cluster::Control;

impl Server {
    fn set_offset(&mut self, offset_ms: i64) {
        let control = Control::SetTimeOffset(offset_ms);
        self.machine.apply_next_control(self.now_ms, &control);
        self.machine.store().check();
    }

    /// PTTL and PEXPIRETIME.
    fn deadline(&mut self, key: &str) -> [i64; 2] {
        [DeadlineFormat::Milliseconds, DeadlineFormat::UnixMilliseconds].map(|format| {
            match self.query(Query::TimeToLive { key: bytes(key), format }) {
                Reply::Integer(number) => number,
                other => panic!("expected a number, got {other:?}"),
            }
        })
    }
}

fn with_offset(offset_ms: i64) -> Server {
    let mut server = Server::raised_to(ClusterVersion::V6);
    server.set_offset(offset_ms);
    server
}

fn set_until(key: &str, unix_ms: i64) -> Command {
    Command::Set {
        key: bytes(key),
        value: bytes("v"),
        condition: Condition::Always,
        expiry: Expiry::Set(Deadline::At(unix_ms)),
        answer: SetReply::Done,
    }
}

#[test]
fn a_step_moves_absolute_deadlines_and_no_duration() {
    let mut server = with_offset(5000);
    server.write(set_for("lock", "v", 1000)); // at 1
    server.write(set_until("login", 7000));
    server.write(Command::Copy { key: bytes("login"), new_key: bytes("copy"), replace: false });
    server.tick(100);
    assert_eq!((server.deadline("lock"), server.deadline("copy")), ([901, 6001], [1900, 7000]));
    server.set_offset(6500);
    assert_eq!((server.deadline("lock"), server.deadline("copy")), ([901, 7501], [400, 7000]));
    assert_eq!(server.machine.next_deadline_ms(), Some(500));
    assert_eq!(round_trip(&server.machine), server.machine);
    server.set_offset(1_000_000);
    assert_eq!(server.query(Query::Count), Reply::Integer(1));
    assert_eq!(round_trip(&server.machine), server.machine);
    server.tick(101);
    assert_eq!(server.machine.store().len_with_expired(), 1);
    assert_eq!(server.query(get("lock")), value("v"));
}

#[test]
fn a_step_back_revives_no_key() {
    let mut server = with_offset(0);
    for number in 0..2 * EXPIRED_PER_CLOCK_ENTRY_MAX + 1 {
        server.write(set_until(&number.to_string(), 50_000));
    }
    server.tick(50_000);
    server.set_offset(-30_000);
    assert_eq!(server.query(Query::Count), Reply::Integer(0));
}

#[test]
fn expire_compares_deadlines_of_different_clocks() {
    let mut server = with_offset(5000);
    server.write(set_for("k", "v", 1000));
    for (deadline, holds) in [
        (Deadline::At(6001), 0),
        (Deadline::At(6002), 1),
        (Deadline::In(990), 0),
        (Deadline::In(1000), 1),
        (Deadline::At(i64::MAX), 1),
    ] {
        let condition = ExpireCondition::IfLater;
        let outcome = server.write(Command::Expire { key: bytes("k"), deadline, condition });
        assert_eq!(outcome, Reply::Integer(holds), "{deadline:?}");
    }
    assert_eq!(server.deadline("k")[1], i64::MAX);
    assert_eq!(round_trip(&server.machine), server.machine);
}

#[test]
fn transactions_and_once_use_the_time_of_day() {
    let mut server = with_offset(7_000_041);
    let operations = vec![
        Statement::from(Query::Time),
        Statement::from(set_until("past", 7_000_042)),
        Statement::from(get("past")),
    ];
    let time = Reply::List(vec![value("7000"), value("42000")]);
    assert_eq!(
        server.write(Proposal::transaction(Vec::new(), operations)),
        Reply::List(vec![time, Reply::Ok, Reply::Nothing])
    );
    server.write(Proposal::once(bytes("me"), 1, set_until("k", 7_000_050)));
    assert_eq!(server.deadline("k"), [7, 7_000_050]);
}

/// Replaying an old entry must give the old result.
#[test]
fn deadlines_from_before_the_first_offset_stay_in_log_time() {
    for version in versions_since(ClusterVersion::V6) {
        let mut server = Server::raised_to(version);
        assert_eq!(server.query(Query::Time), Reply::from(InvalidRequest::NoTimeOfDay));
        server.write(set_until("k", 1001));
        server.set_offset(9000);
        server.set_offset(9500);
        assert_eq!(server.deadline("k"), [1000, 1001], "EXPIRETIME returns what the writer gave");
        assert_eq!(round_trip(&server.machine), server.machine);
    }
}
