//! The fields of a hash that expire: their clocks, and a backlog of fields that await removal.

use std::assert_matches;

use super::Client;
use crate::config::limits::{EXPIRED_PER_CLOCK_ENTRY_MAX, EXPIRED_PER_ENTRY_MAX};
use crate::kv::cluster::{ClusterVersion, Control};
use crate::kv::collections::Collection;
use crate::kv::rdb;
use crate::kv::read_context::ReadClock;
use crate::kv::snapshot::Verifier;
use crate::kv::store::Value;
use crate::kv::tests::Server;
use crate::kv::tests::prelude::*;
use crate::kv::tests::snapshot::{items, round_trip};

/// More expired fields than the entries of any check below remove.
const BACKLOG: usize = 12 * EXPIRED_PER_ENTRY_MAX;

/// `FIELDS count`, and `pattern` once for each number, which replaces its `#`.
fn fields(pattern: &str, count: usize) -> String {
    let each = (0..count).map(|number| pattern.replace('#', &format!("{number:05} ")));
    format!("FIELDS {count} {}", each.collect::<Vec<_>>().join(" "))
}

impl Client {
    fn with_offset(offset_ms: i64) -> Client {
        let mut client = Client::new();
        client.step_to(offset_ms);
        client
    }

    fn step_to(&mut self, offset_ms: i64) {
        let Server { machine, now_ms, .. } = &mut self.server;
        machine.apply_next_control(*now_ms, &Control::SetTimeOffset(offset_ms));
        machine.store().check();
    }

    /// In `h`, the field `a` has no deadline, `b` expires at 9001, and `z` has expired. So has the
    /// only field of `gone`. Both wait for their removal behind the other fields of `h`.
    fn with_backlog() -> Client {
        let mut client = Client::with_offset(0);
        client.check(&format!(
            "HSETEX h PXAT 9001 FIELDS 1 b 2
            HSET h a 1
            HSETEX h PXAT 100 {}
            HSETEX h PXAT 101 FIELDS 1 z 26
            HSETEX gone PXAT 102 FIELDS 1 z 26
            RPUSH keys h gone",
            fields("#v", BACKLOG)
        ));
        client.server.now_ms = 200;
        client.check("SET string v");
        client
    }

    /// How many fields are in memory.
    fn stored(&self, key: &str) -> usize {
        let mut rows = self.server.machine.store().contents();
        match rows.find(|(name, _)| *name == key.as_bytes()).map(|(_, found)| found.value) {
            Some(Value::Collection(hash)) => hash.len(),
            _ => 0,
        }
    }

    /// Whether a linearizable read must wait for an entry.
    fn must_wait(&mut self, line: &str, now_ms: u64, correction_index: u64) -> bool {
        let statement = super::full_store::parsed(line);
        let clock = ReadClock { now_ms, correction_index };
        matches!(self.server.machine.read(statement, clock, usize::MAX), ReadResult::TooOld(_))
    }

    #[track_caller]
    fn check_snapshot(&self) {
        let machine = &self.server.machine;
        machine.store().check();
        let restored = round_trip(machine);
        restored.store().check();
        assert_eq!(items(&restored), items(machine));
        assert_eq!(restored.state_hash(), machine.state_hash());
        assert_eq!(restored.nominal_bytes(), machine.nominal_bytes());
        assert_eq!(restored.next_deadline_ms(), machine.next_deadline_ms());
        for wants_records in [false, true] {
            let mut verifier = Verifier::new(wants_records);
            items(machine).iter().for_each(|it| drop(verifier.item(it).expect("a valid item")));
            assert_eq!(verifier.finish().expect("it is complete").state_hash, machine.state_hash());
        }
    }
}

#[test]
fn deadlines_do_not_make_a_collection_larger() {
    #[expect(dead_code, reason = "only its size matters")]
    enum WithoutDeadlines {
        Hash(crate::kv::collections::Hash),
        List(crate::kv::collections::List),
        Set(crate::kv::collections::Set),
        SortedSet(crate::kv::collections::SortedSet),
        Stream(crate::kv::collections::Stream),
    }
    assert_eq!(size_of::<Collection>(), size_of::<WithoutDeadlines>());
}

#[test]
fn a_field_expires_at_its_deadline_and_the_last_takes_the_key() {
    let mut client = Client::with_offset(5000);
    client.check("HSETEX h PX 100 FIELDS 1 a 1 \n HSETEX h PXAT 5200 FIELDS 1 b 2");
    client.check("HPTTL h FIELDS 3 a b c => [:99 :198 :-2] \n HTTL h FIELDS 1 a => [:1]");
    client.check("HPEXPIRETIME h FIELDS 2 a b => [:5101 :5200]");
    for (now_ms, keys, next) in
        [(100, "[a b]", Some(101)), (101, "[b]", Some(200)), (199, "[b]", Some(200))]
    {
        client.server.tick(now_ms);
        assert_eq!(client.run("HKEYS h"), keys, "at {now_ms}");
        assert_eq!(client.server.machine.next_deadline_ms(), next);
        client.check_snapshot();
    }
    client.server.tick(200);
    client.check("EXISTS h => :0 \n TYPE h => +none");
    assert_eq!(client.server.machine.store().len_with_expired(), 0);
    assert_eq!(client.server.machine.next_deadline_ms(), None);
    assert_eq!(client.server.changes.len(), 2, "a feed sees the change and the deletion");
}

#[test]
fn only_hset_and_its_like_remove_a_deadline() {
    Client::with_offset(0).check(
        "HSETEX h PXAT 900 FIELDS 5 a 1 b 1 c 1 d 1 e 1
        HSET h a 2 => :0
        HINCRBY h b 1 => :2
        HINCRBYFLOAT h c 1 => 2
        HSETEX h KEEPTTL FIELDS 1 d 2 => :1
        HSETEX h FIELDS 1 e 2 => :1
        HPEXPIRETIME h FIELDS 5 a b c d e => [:-1 :900 :900 :900 :-1]
        OBJECT ENCODING h => listpackex
        HPERSIST h FIELDS 4 a b c none => [:-1 :1 :1 :-2]
        HGETEX h PERSIST FIELDS 1 d => [2]
        OBJECT ENCODING h => listpack",
    );
}

#[test]
fn a_read_waits_for_an_overdue_field_and_for_a_correction_of_the_time_of_day() {
    let mut client = Client::with_offset(5000);
    client.check("HSETEX h PX 99 FIELDS 1 a 1 \n HSETEX at PXAT 5100 FIELDS 1 a 1 \n HSET k a 1");
    for line in ["HGET h a", "HLEN at", "EXISTS h", "KEYS h*", "SORT_RO none BY *->a"] {
        assert!(!client.must_wait(line, 99, 0), "{line}");
        assert!(client.must_wait(line, 100, 0), "{line}");
    }
    assert!(!client.must_wait("HGET k a", 100, 0) && !client.must_wait("KEYS k*", 100, 0));
    for (line, waits) in
        [("HGET at a", true), ("HEXPIRETIME h FIELDS 1 a", true), ("HGET h a", false)]
    {
        assert_eq!(client.must_wait(line, 50, u64::MAX), waits, "{line}");
    }
}

#[test]
fn a_read_of_named_fields_does_not_wait_for_the_others() {
    let mut client = Client::with_offset(5000);
    client.check(
        "HSETEX h PX 99 FIELDS 1 due 1 \n HSETEX h PX 999 FIELDS 1 later 1 \n HSET h kept 1",
    );
    for read in ["HGET h", "HMGET h kept", "HEXISTS h", "HSTRLEN h", "HTTL h FIELDS 2 kept"] {
        for field in ["due", "later", "kept", "absent"] {
            let line = format!("{read} {field}");
            assert_eq!(client.must_wait(&line, 100, 0), field == "due", "{line}");
        }
    }
    assert!(client.must_wait("HGETALL h", 100, 0));
}

#[test]
fn a_read_of_the_key_alone_waits_only_for_the_last_field() {
    let mut client = Client::with_offset(5000);
    client.check("HSETEX h PX 99 FIELDS 1 a 1 \n HSETEX h PXAT 5500 FIELDS 1 b 1");
    for line in ["EXISTS h", "TYPE h", "TTL h", "DBSIZE", "KEYS *", "SCAN 0", "HSCAN h 0 MATCH z"] {
        assert!(!client.must_wait(line, 499, 0), "{line}");
        assert!(client.must_wait(line, 500, 0), "{line}");
        assert!(client.must_wait(line, 50, u64::MAX), "{line}");
        let mut kept = client.clone();
        kept.check("HSET h kept 1");
        assert!(!kept.must_wait(line, 500, u64::MAX), "{line}");
    }
    assert!(client.must_wait("HLEN h", 100, 0));
}

#[test]
fn a_page_or_a_sample_waits_only_if_it_has_an_overdue_field() {
    let mut client = Client::with_offset(0);
    client.check(&format!("HSETEX h PX 9999 {}", fields("#v", 600)));
    client.check("HSETEX h PX 99 FIELDS 1 due 1");
    let mut must_wait = |line: &str| {
        let clock = ReadClock { now_ms: 200, correction_index: 0 };
        let statement = client.statement(line);
        let result = client.server.machine.read(statement, clock, usize::MAX);
        let waits = matches!(result, ReadResult::TooOld(_));
        let reply = super::render(&result.into_reply());
        assert_eq!(waits, reply.contains("due"), "{line}: {reply}");
        waits
    };
    assert!(must_wait("HSCAN h 0 COUNT 601"));
    assert!(must_wait("HSCAN h 0 COUNT 601 NOVALUES MATCH d*"));
    assert!(!must_wait("HSCAN h 0 COUNT 601 MATCH 0000*"));
    for line in ["HRANDFIELD h 300", "HRANDFIELD h -300 WITHVALUES"] {
        let waits = (0..40).filter(|_| must_wait(line)).count();
        assert!((1..40).contains(&waits), "{line}: {waits}");
    }
}

#[test]
fn a_step_of_the_time_of_day_moves_no_duration_and_revives_no_field() {
    let mut client = Client::with_offset(5000);
    let count = 3 * EXPIRED_PER_CLOCK_ENTRY_MAX;
    client.check(&format!("HSETEX h PXAT 6000 {}", fields("#v", count)));
    client.check("HSETEX h PX 1000 FIELDS 1 lock v \n HSETEX other PXAT 5900 FIELDS 1 a 1");
    client.step_to(4000);
    client.check("HPTTL h FIELDS 2 00000 lock => [:1997 :999]");
    client.step_to(50_000);
    assert_eq!(client.server.query(Query::Count), Reply::Integer(1));
    assert!(client.stored("h") > 2 * EXPIRED_PER_CLOCK_ENTRY_MAX);
    client.check("HKEYS h => [lock]");
    client.step_to(0);
    client.check("HKEYS h => [lock] \n HPTTL h FIELDS 1 lock => [:999]");
}

#[test]
fn an_entry_removes_a_limited_number_of_fields_even_if_it_steps_back() {
    let mut client = Client::with_offset(0);
    let count = 3 * EXPIRED_PER_CLOCK_ENTRY_MAX;
    client.check(&format!("HSET h a 1 \n HSETEX h PX 9 {}", fields("#v", count)));
    client.server.tick(100);
    let mut left = 1 + count - EXPIRED_PER_CLOCK_ENTRY_MAX;
    assert_eq!(client.stored("h"), left);
    client.check("SET k v");
    left -= EXPIRED_PER_ENTRY_MAX;
    assert_eq!(client.stored("h"), left);
    client.step_to(-50);
    assert_eq!(client.stored("h"), left - EXPIRED_PER_CLOCK_ENTRY_MAX - EXPIRED_PER_ENTRY_MAX);
    client.server.tick(200);
    assert_eq!((client.stored("h"), client.server.machine.next_deadline_ms()), (1, None));
}

#[test]
fn no_read_sees_a_field_that_awaits_removal() {
    let mut client = Client::with_backlog();
    client.check(
        "HGET h z => _
        HMGET h a z => [1 _]
        HEXISTS h z => :0
        HSTRLEN h z => :0
        HLEN h => :2
        HTTL h FIELDS 3 a b z => [:-1 :9 :-2]
        HEXPIRETIME h FIELDS 2 b z => [:10 :-2]
        HSCAN h 0 COUNT 2 MATCH [az] => [0 [a 1]]
        HLEN gone => :0
        HKEYS gone => []
        HRANDFIELD gone => _
        EXISTS h gone => :1
        TYPE gone => +none
        DUMP gone => _
        SORT_RO keys BY nosort GET *->a GET *->z => [1 _ _ _]",
    );
    for (line, expected) in [
        ("HKEYS h", "ab"),
        ("HVALS h", "12"),
        ("HGETALL h", "12ab"),
        ("HRANDFIELD h 9", "ab"),
        ("HRANDFIELD h 9 WITHVALUES", "12ab"),
    ] {
        let reply = client.run(line);
        let mut found: Vec<_> = reply[reply.find('[').expect("a list")..].chars().collect();
        found.retain(|it| it.is_alphanumeric());
        found.sort_unstable();
        assert_eq!(String::from_iter(found), expected, "{line}");
    }
    assert!(["a", "b"].contains(&&*client.run("HRANDFIELD h")));
    assert!(client.server.machine.store().get(b"gone").is_none());
    assert!(client.stored("h") > BACKLOG / 2 && client.stored("gone") == 1);
    client.check_snapshot();
}

#[test]
fn a_write_treats_a_field_that_awaits_removal_as_absent() {
    let start = Client::with_backlog();
    let is_new = "HTTL h FIELDS 1 z => [:-1] \n HLEN h => :3";
    let is_absent = "HGET h z => _ \n HLEN h => :2";
    for (write, then) in [
        ("HSET h z 1 => :1", is_new),
        ("HMSET h z 1 => OK", is_new),
        ("HSETNX h z 1 => :1", is_new),
        ("HINCRBY h z 1 => :1", is_new),
        ("HINCRBYFLOAT h z 1.5 => 1.5", is_new),
        ("HSETEX h FNX KEEPTTL FIELDS 1 z 1 => :1", is_new),
        ("HSETEX h FXX FIELDS 1 z 1 => :0", is_absent),
        ("HDEL h z => :0", is_absent),
        ("HGETDEL h FIELDS 1 z => [_]", is_absent),
        ("HGETEX h PERSIST FIELDS 1 z => [_]", is_absent),
        ("HPERSIST h FIELDS 1 z => [:-2]", is_absent),
        ("HEXPIRE h 99 FIELDS 1 z => [:-2]", is_absent),
        ("HPEXPIREAT h 99999 FIELDS 1 z => [:-2]", is_absent),
        ("HDEL h a b => :2", "EXISTS h => :0"),
        ("HSETEX gone NX FIELDS 1 y 1 => :1", "HKEYS gone => [y]"),
        ("RPUSH gone a => :1", "TYPE gone => +list"),
        ("DEL gone => :0", "EXISTS gone => :0"),
        ("PEXPIRE gone 999 => :0", "EXISTS gone => :0"),
    ] {
        let mut client = start.clone();
        client.check(write);
        client.check(then);
        client.server.machine.store().check();
        client.server.tick(300);
        client.check(then);
        client.check_snapshot();
    }
}

#[test]
fn deleting_the_last_live_field_deletes_the_key_at_once() {
    let mut client = Client::with_backlog();
    client.check("HDEL h a b => :2");
    assert_eq!(client.stored("h"), 0);
    assert_matches!(client.events.last(), Some(Event { effect: Effect::Deleted, .. }));
}

#[test]
fn copies_have_the_deadlines_and_not_the_expired_fields() {
    let mut client = Client::with_backlog();
    let Reply::Value(payload) = client.execute(vec!["DUMP".into(), "h".into()]) else { panic!() };
    let restore = vec!["RESTORE".into(), "restored".into(), "0".into(), payload];
    assert_eq!(client.execute(restore.clone()), Reply::Ok);
    assert_eq!(client.stored("restored"), 2);
    let replies = client.each("COPY h copy; RENAME h renamed; COPY gone other; RENAME gone other");
    assert_eq!(replies, [Reply::Integer(1), Reply::Ok, Reply::Integer(0), Reply::no_such_key()]);
    for key in ["restored", "copy", "renamed"] {
        client.check(&format!("HLEN {key} => :2"));
        client.check(&format!("HPEXPIRETIME {key} FIELDS 3 a b z => [:-1 :9001 :-2]"));
    }
    client.check_snapshot();

    let mut old = Client { server: Server::raised_to(ClusterVersion::V8), ..Client::new() };
    let refusal = super::render(&old.execute(restore));
    assert!(refusal.contains("a hash whose fields expire"), "{refusal}");
}

#[test]
fn an_export_leaves_out_what_has_expired() {
    let client = Client::with_backlog();
    let mut verifier = Verifier::new(true);
    let items = items(&client.server.machine);
    let records = items.iter().flat_map(|it| verifier.item(it).expect("a valid item"));
    let hashes = records.filter(|it| it.key == b"h" || it.key == b"gone").map(|it| it.value);
    let [rdb::Value::ExpiringHash(fields)] = &hashes.collect::<Vec<_>>()[..] else { panic!() };
    let mut deadlines: Vec<_> = fields.iter().map(|it| it.expires_at_ms).collect();
    deadlines.sort();
    assert_eq!(deadlines, [None, Some(9001)]);
}

#[test]
fn the_expiry_of_a_field_aborts_a_watch_even_before_its_removal() {
    let mut client = Client::with_offset(0);
    client.check(&format!("HSET first a 1 \n HSETEX first PXAT 50 {}", fields("#v", BACKLOG)));
    client.check("HSET h a 1 \n HSETEX h PXAT 100 FIELDS 1 b 2");
    let watch = client.server.watch("h");
    client.server.now_ms = 98;
    assert!(client.server.exec(&watch));
    assert!(!client.server.exec(&watch));
    assert_eq!(client.stored("h"), 2);
    client.server.tick(200);
    assert!(!client.server.exec(&watch));
    let watch = client.server.watch("h");
    assert!(client.server.exec(&watch));
}

#[test]
fn a_script_that_reaches_a_limit_leaves_the_deadlines_as_they_were() {
    let eval = |client: &mut Client, calls: &str| {
        let text = format!("local call = redis.call {calls} string.rep('x', 2^30)");
        let call = Box::new(ScriptCall::of_text(text.into(), Vec::new(), Vec::new()));
        let statement = Statement::in_first(Action::Script(ScriptAction::Run(call)));
        assert!(super::render(&client.propose(Proposal::Single(statement))).starts_with("-TOOBIG"));
        let machine = &client.server.machine;
        machine.store().check();
        (machine.store().hash(), machine.next_deadline_ms())
    };
    let start = Client::with_backlog();
    let expected = eval(&mut start.clone(), "");
    for calls in [
        "call('HPERSIST', 'h', 'FIELDS', 1, 'b') call('HEXPIRE', 'h', 9, 'FIELDS', 1, 'a')",
        "call('HDEL', 'h', 'a', 'b') call('HSET', 'gone', 'z', 1)",
        "for i = 1, 50 do call('HSETEX', i, 'PX', 5, 'FIELDS', 1, 'f', 1) end call('DEL', 'h')",
    ] {
        assert_eq!(eval(&mut start.clone(), calls), expected, "{calls}");
    }
}

/// A restored hash may keep its deadlines in another form than the original.
#[test]
fn deadlines_count_toward_the_size_of_the_store_alike_on_every_server() {
    let mut client = Client::with_offset(0);
    client.check(&format!("HSETEX h {}", fields("#v", 600)));
    let plain_bytes = client.server.machine.nominal_bytes();
    client.check(&format!("HEXPIRE h 99 {}", fields("#", 600)));
    assert!(client.server.machine.nominal_bytes() > plain_bytes + 600 * 50);
    client.check_snapshot();
    client.check(&format!("HPERSIST h {}", fields("#", 599)));
    client.check_snapshot();
    client.check("HPERSIST h FIELDS 1 00599 => [:1]");
    assert_eq!(client.server.machine.nominal_bytes(), plain_bytes);
}
