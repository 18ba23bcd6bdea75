//! What no script can observe: its restart, and the charges for its commands.

use super::flags::Flags;
use super::host::{Caller, ScriptHost};
use super::lua::{Host, Limit, Resp, RespValue};
use super::*;
use crate::config::limits::{ENTRY_CREATED_BYTES_MAX, ENTRY_WORK_MAX};
use crate::kv::cluster::ClusterVersion;
use crate::kv::store::Event;

const WORK: usize = 100_000;
const CREATED_BYTES: usize = 200_000;

/// Runs `script` in an entry that has only `WORK` and `CREATED_BYTES` left. Returns what remains.
fn with_host(script: &mut dyn FnMut(&mut dyn Host)) -> (Databases, Vec<Event>, usize, u64) {
    let mut databases = Databases::default();
    let mut events = Vec::new();
    let users = Users::default();
    let mut log = ScriptLog::default();
    let mut entry = EntryContext::new(1, ClusterVersion::V6, &mut events);
    entry.merge_events();
    entry.limit_listed_keys(2);
    let mut execution = Execution::new(&entry, &databases);
    execution.charge_work(ENTRY_WORK_MAX - WORK, 0).expect("it fits");
    execution.charge_created(0, ENTRY_CREATED_BYTES_MAX - CREATED_BYTES).expect("it fits");
    let caller = Caller {
        users: &users,
        revision: 0,
        permissions: None,
        database: Database::FIRST,
        flags: Flags::default(),
        limits: ScriptCall::of_digest([0; 20], Vec::new(), Vec::new()).limits,
    };
    script(&mut ScriptHost::new(
        &mut execution,
        &mut databases,
        &mut entry,
        (&mut log, &mut Footprint::default()),
        caller,
    ));
    (databases, events, log.messages.len(), execution.next_seed())
}

fn call(host: &mut dyn Host, line: &str) -> Result<RespValue, Limit> {
    host.call(&Vec::from_iter(line.split(' ').map(|word| word.as_bytes().into())), Resp::Two)
}

#[test]
fn a_restarted_script_finds_everything_as_it_was() {
    let lines = "INCR n,SADD s 1 2 3 4 5 6 7 8,SPOP s 3,PUBLISH c m,SELECT 2,MSET a 1 b 2,FLUSHDB";
    let run = |attempts: usize| {
        let mut replies = Vec::new();
        let state = with_host(&mut |host| {
            for attempt in 0..attempts {
                if attempt > 0 {
                    host.restart();
                }
                replies = lines.split(',').map(|line| call(host, line)).collect();
                host.log(2, b"message");
            }
        });
        (replies, state)
    };
    assert_eq!(run(2), run(1));
}

#[test]
fn a_loop_over_a_slow_or_large_command_ends_early() {
    let fields: String = (0..512).map(|field| format!(" {field} v")).collect();
    // A command, in which `#` is the number of the round, and how often it may run at most.
    let cases = [
        (format!("HDEL h{}", " absent".repeat(100)), 100),
        (format!("XDEL x{}", " 1-1".repeat(100)), 100),
        ("INCRBYFLOAT f 1".to_owned(), 200),
        (format!("KEYS {}", "[a-z]".repeat(1000)), 100),
        ("XADD x# 1 f v".to_owned(), 100),
    ];
    for (line, rounds_max) in cases {
        with_host(&mut |host| {
            assert_eq!(call(host, &format!("HSET h{fields}")), Ok(RespValue::Integer(512)));
            let mut lines = (0..rounds_max).map(|round| line.replace('#', &round.to_string()));
            let stopped_at = lines.position(|line| call(host, &line).is_err());
            assert!(stopped_at.is_some_and(|round| round > rounds_max / 2), "{line:.20}");
        });
    }
}
