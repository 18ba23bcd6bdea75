//! Held pops: what a return restores, whatever has happened to the key meanwhile.

use super::{Client, render, unescape};
use crate::kv::request::{Action, Proposal, ScriptAction, ScriptCall, Statement};
use crate::kv::request::{Annotations, RequestId, encoding};

impl Client {
    /// Applies a write as server 1's pop with this number.
    fn hold(&mut self, number: u64, confirmed: &[u64], proposal: Proposal) -> String {
        let confirmed = confirmed.to_vec();
        let annotations = Annotations { hold: Some(number), confirmed, ..Annotations::default() };
        let mut bytes = encoding::encode_annotated(&proposal, 0, &annotations);
        let machine = &mut self.server.machine;
        let now_ms = self.server.now_ms;
        let index = machine.applied_index() + 1;
        encoding::tag(&mut bytes, RequestId { server: 1, incarnation: 1, sequence: index }, 1);
        let applied = machine.apply_encoded(index, now_ms, &bytes, &mut self.events);
        render(&applied.reply.expect("each request is new"))
    }

    pub(super) fn pop(&mut self, number: u64, line: &str) -> String {
        let proposal = Proposal::Single(self.statement_of(line));
        assert!(proposal.pops(), "{line}");
        self.hold(number, &[], proposal)
    }

    fn statement_of(&self, line: &str) -> Statement {
        let words: Vec<_> = line.split(' ').map(unescape).collect();
        Statement { database: self.database, action: self.action(&words) }
    }
}

const UNCHANGED: &str = "
    LRANGE q 0 -1 => [a b c]
    ZRANGE z 0 -1 WITHSCORES => Scored[a -inf b 0.1 c 3]";

fn filled() -> Client {
    let mut client = Client::new();
    client.check("RPUSH q a b c \n ZADD z -inf a 0.1 b 3 c");
    client
}

#[test]
fn every_pop_has_its_usual_reply_and_is_undone_once() {
    let pops = "LPOP q, RPOP q, LPOP q 2, RPOP q 9, LPOP q 0, LMPOP 2 no q RIGHT COUNT 2, \
        BLPOP no q 0, BRPOP q 0, BLMPOP 0 1 q LEFT COUNT 2, ZPOPMIN z, ZPOPMAX z 2, \
        ZMPOP 1 z MAX COUNT 9, BZPOPMIN z 0, BZPOPMAX z 0, BZMPOP 0 1 z MIN, LPOP z";
    for line in pops.split(", ") {
        let mut client = filled();
        let mut plain = filled();
        for number in 1..=2 {
            assert_eq!(client.pop(number, line), plain.run(line));
        }
        client.check("SETTLEPOPS RETURN 1 1 1 1 1 2 \n SETTLEPOPS RETURN 1 1 1 1 1 2 => [:0 :0]");
        client.check(UNCHANGED);
    }
}

#[test]
fn a_confirmed_pop_frees_its_memory_and_cannot_return() {
    let mut client = filled();
    client.pop(1, "LPOP q 3");
    client.hold(2, &[1], Proposal::Single(client.statement_of("ZPOPMIN z 3")));
    client.check("SETTLEPOPS CONFIRM 1 2 2 2 1 2"); // another incarnation, and another server
    assert!(client.server.machine.memory_bytes() > 0);
    client.check("SETTLEPOPS CONFIRM 1 1 2 \n SETTLEPOPS RETURN 1 1 1 1 1 2 => [:0 :0]");
    assert_eq!(client.server.machine.memory_bytes(), 0);
}

#[test]
fn a_return_respects_what_has_happened_to_the_key() {
    for (meanwhile, counts, afterwards) in [
        ("RPUSH q d", ":2 :0", "LRANGE q 0 -1 => [a b d c]"),
        ("DEL q z", ":0 :0", "EXISTS q z => :0"),
        ("LPOP q 2 \n ZPOPMIN z 2 \n RPUSH q d", ":2 :0", "LRANGE q 0 -1 => [d c]"),
        ("LREM q 0 c \n ZREM z c", ":0 :0", "LRANGE q 0 -1 => [a b]"),
        ("LREM q 0 a \n ZREM z a", ":2 :0", "LRANGE q 0 -1 => [b c]"),
        ("LTRIM q 1 0 \n ZREMRANGEBYRANK z 0 -1", ":0 :0", "EXISTS q z => :0"),
        ("LTRIM q 2 -1 \n ZREMRANGEBYSCORE z -inf (3", ":2 :0", "ZRANGE z 0 -1 => [c]"),
        ("ZREMRANGEBYSCORE z 3 3", ":1 :0", "ZRANGE z 0 -1 => [a b]"),
        ("MOVE z 1", ":2 :0", "ZRANGE z 0 -1 => [c]"),
        ("ZUNIONSTORE z 1 absent \n PEXPIRE q 0", ":0 :0", "EXISTS q z => :0"),
        ("ZADD z 7 c", ":2 :0", "ZSCORE z c => Double[7]"),
        ("SET q text", ":1 :0", "GET q => text"),
        ("FLUSHDB", ":0 :0", "EXISTS q z => :0"),
        ("SWAPDB 0 1", ":2 :0", "EXISTS q z => :0 \n SELECT 1 \n LLEN q => :3"),
    ] {
        let mut client = filled();
        client.pop(1, "RPOP q");
        client.pop(2, "ZPOPMAX z");
        client.check(meanwhile);
        client.check(&format!("SETTLEPOPS RETURN 1 1 1 1 1 2 => [{counts}] \n {afterwards}"));
    }
}

#[test]
fn a_key_that_expires_takes_its_held_elements_with_it() {
    let mut client = filled();
    client.pop(1, "LPOP q");
    client.check("PEXPIRE q 100");
    client.server.now_ms += 100;
    client.check("SETTLEPOPS RETURN 1 1 1 => [:0 :0] \n EXISTS q => :0");
}

#[test]
fn the_members_of_a_set_return_unless_they_were_removed() {
    let mut client = Client::new();
    client.check("SADD s a b");
    client.pop(1, "SPOP s 2");
    client.check("SREM s a => :0 \n SETTLEPOPS RETURN 1 1 1 => [:1 :0] \n SPOP s => b");
}

#[test]
fn a_removal_reaches_a_batch_of_up_to_16_members() {
    for (count, returned) in [(16, 15), (17, 17)] {
        let mut client = Client::new();
        (0..count).for_each(|it| client.check(&format!("SADD s m{it}")));
        client.pop(1, &format!("SPOP s {count}"));
        client.check(&format!("SREM s m0 \n SETTLEPOPS RETURN 1 1 1 => [:{returned} :0]"));
    }
}

/// Each would take thousands of steps if it examined all held elements.
#[test]
fn removals_beside_many_held_elements_fit_into_one_entry() {
    let mut client = Client::new();
    let members: String = (0..20_000).map(|it| format!(" {it} m{it}")).collect();
    client.check(&format!("ZADD z{members}"));
    client.pop(1, "ZPOPMIN z 19000");
    (2..=1001).for_each(|number| _ = client.pop(number, "ZPOPMIN z"));
    let removals = (11_000..20_000).map(|it| client.statement_of(&format!("ZREM z m{it}")));
    let transaction = Proposal::Transaction { watches: vec![], statements: removals.collect() };
    assert_eq!(client.hold(1002, &[], transaction), format!("[:0{}]", " :0".repeat(8999)));
    client.check("SETTLEPOPS RETURN 1 1 2 1 1 1001 => [:0 :0]");
    client.check("DEL z \n SETTLEPOPS RETURN 1 1 1 => [:0 :0]");
}

#[test]
fn a_script_that_is_undone_discards_nothing() {
    let mut client = filled();
    client.pop(1, "LPOP q");
    let text = "redis.call('DEL', 'q') while true do end";
    let call = ScriptCall::of_text(text.into(), vec![], vec![]);
    let action = Action::Script(ScriptAction::Run(Box::new(call)));
    client.hold(2, &[], Proposal::Single(Statement::in_first(action)));
    client.check("SETTLEPOPS RETURN 1 1 1 => [:1 :0]");
    client.check(UNCHANGED);
}

#[test]
fn a_key_that_a_return_creates_has_its_former_deadline() {
    let mut client = filled();
    client.check("PEXPIRE q 100");
    client.pop(1, "LPOP q 3");
    client.check("SETTLEPOPS RETURN 1 1 1 => [:3 :0] \n PTTL q => :99");
    client.pop(2, "LPOP q 3");
    client.server.now_ms += 100;
    client.check("SETTLEPOPS RETURN 1 1 2 => [:0 :3] \n EXISTS q => :0");
}

#[test]
fn a_transaction_holds_its_own_pops_but_not_those_of_its_scripts() {
    let mut client = filled();
    let call = ScriptCall::of_text("return redis.call('RPOP', 'q')".into(), vec![], vec![]);
    let action = Action::Script(ScriptAction::Run(Box::new(call)));
    let script = Statement { database: client.database, action };
    let pop = client.statement_of("LPOP q");
    let statements = vec![pop.clone(), script, pop];
    assert_eq!(
        client.hold(1, &[], Proposal::Transaction { watches: vec![], statements }),
        "[a c b]"
    );
    client.check("SETTLEPOPS RETURN 1 1 1 => [:2 :0] \n LRANGE q 0 -1 => [a b]");
}

/// The new servers count their incarnations and pops from 1 again.
#[test]
fn a_restored_cluster_starts_with_the_held_elements_in_their_keys() {
    let mut client = filled();
    client.pop(1, "LPOP q 3");
    client.pop(2, "ZPOPMIN z");
    client.server.machine.reset_for_new_cluster(
        client.server.machine.applied_index() + crate::config::limits::RESTORE_INDEX_GAP,
    );
    assert_eq!(client.server.machine.held_pops(), []);
    client.check(UNCHANGED);
}
