//! What no script can observe: its restart.

use super::flags::Flags;
use super::host::{Caller, ScriptHost};
use super::*;
use crate::kv::cluster::ClusterVersion;
use crate::lua::{Host, Resp};

#[test]
fn a_restarted_script_finds_everything_as_it_was() {
    let run = |attempts: usize| {
        let (mut databases, mut events) = (Databases::default(), Vec::new());
        let (users, mut log) = (Users::default(), ScriptLog::default());
        let mut entry = EntryContext::new(1, ClusterVersion::V6, &mut events);
        entry.merge_events();
        let mut execution = Execution::new(&entry, &databases);
        let caller = Caller {
            user: users.default_user(),
            permissions: None,
            database: Database::FIRST,
            flags: Flags::default(),
            limits: ScriptCall::of_digest([0; 20], Vec::new(), Vec::new()).limits,
        };
        let mut host =
            ScriptHost::new(&mut execution, &mut databases, &mut entry, &mut log, caller);
        let mut replies = Vec::new();
        for attempt in 0..attempts {
            if attempt > 0 {
                host.restart();
            }
            let lines = ["INCR n", "SADD s 1 2 3 4 5 6 7 8", "SPOP s 3", "PUBLISH c m", "SELECT 2"];
            let words = lines.map(|line| line.split(' ').map(str::as_bytes).collect::<Vec<_>>());
            replies = words.iter().map(|words| host.call(words, Resp::Two)).collect();
            host.log(2, b"message");
        }
        (replies, databases, events, log.take(), execution.next_seed())
    };
    assert_eq!(run(2), run(1));
}
