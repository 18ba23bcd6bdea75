//! The commands of sets.

use std::collections::BTreeSet;

use super::{Budget, Client, check};

#[test]
fn members_are_added_moved_and_removed() {
    check(
        "SADD s 3 1 2 1 => :3
        SMEMBERS s => Set[1 2 3]
        SMISMEMBER s 1 01 => [:1 :0]
        SET text 1
        SMOVE s text 1 => -WRONGTYPE
        SMOVE s s 1 => :1
        SMOVE s t 1 => :1
        SMOVE s t 1 => :0
        SSCAN s 0 => [0 [2 3]]
        SRANDMEMBER t -2 => [1 1]
        SRANDMEMBER t 2 => [1]
        SREM s 2 3 4 => :2
        SPOP t 5 => Set[1]
        SPOP t => _
        TYPE s => +none",
    );
}

#[test]
fn sets_are_combined_and_stored() {
    check(
        "SADD a 1 2 3 4
        SADD b 3 4 5
        SADD one 1
        SINTER a b => Set[3 4]
        SINTER a absent => Set[]
        SINTERCARD 2 a b LIMIT 1 => :1
        SUNION a b a => Set[1 2 3 4 5]
        SDIFF a absent b => Set[1 2]
        SDIFF a one one one one => Set[2 3 4]
        SET text 1 PX 1000
        SINTER absent text => -WRONGTYPE
        SDIFFSTORE a a b => :2
        SUNIONSTORE text a => :2
        SMEMBERS text => Set[1 2]
        SINTERSTORE a a b => :0
        TYPE a => +none",
    );
}

#[test]
fn a_slow_read_skips_repeated_keys_but_an_entry_pays_for_them() {
    let mut client = Client::new();
    client.check("SADD a 1 2 3 4\nSADD b 3 4 5");
    let repetitions = 100;
    let work = 150;
    let bytes = 1 << 20;
    for (command, result) in [
        ("SUNION a", "Set[1 2 3 4 5]"),
        ("SINTER a", "Set[3 4]"),
        ("SINTERCARD 101 a", ":2"),
        ("SDIFF a", "Set[1 2]"),
        ("SDIFF b", "Set[]"),
    ] {
        let line = command.to_owned() + &" b".repeat(repetitions);
        assert_eq!(client.run_with(&Budget::of_read(work, bytes, bytes), &line), result);
    }
    let line = "SUNION a".to_owned() + &" b".repeat(repetitions);
    assert!(client.run_within([work, bytes, bytes], &line).starts_with("-TOOBIG"));
}

#[test]
fn spop_is_random_but_equal_on_equal_servers() {
    let mut client = Client::new();
    let mut seen = BTreeSet::new();
    for _ in 0..100 {
        client.run("SADD s a b c d");
        let mut other = client.clone();
        let popped = client.run("SPOP s 2");
        assert_eq!(other.run("SPOP s 2"), popped);
        assert_eq!(client.run("SCARD s"), ":2");
        seen.insert(popped);
    }
    assert_eq!(seen.len(), 12, "every ordered pair of distinct members");
}

#[test]
fn a_stored_result_is_the_set_that_adding_its_members_gives() {
    let members = |numbers: std::ops::Range<usize>, prefix: &str| -> String {
        numbers.map(|it| format!(" {prefix}{it}")).collect()
    };
    let long = "x".repeat(300);
    for (len, prefix) in [(512, ""), (513, ""), (129, "m"), (3_000, "m"), (600, long.as_str())] {
        let mut client = Client::new();
        let [all, low, high] = [0..len, 0..len / 2, len / 3..len].map(|it| members(it, prefix));
        client.check(&format!("SADD all{all}\nSADD low{low}\nSADD high{high}\nSADD other y"));
        let expected = ["SMEMBERS all", "OBJECT ENCODING all"].map(|line| client.run(line));
        for store in
            ["SUNIONSTORE to high low", "SINTERSTORE to all all", "SDIFFSTORE to all other"]
        {
            client.check(&format!("{store} => :{len}\nSINTERCARD 2 to high => :{}", len - len / 3));
            let stored = ["SMEMBERS to", "OBJECT ENCODING to"].map(|line| client.run(line));
            assert!(stored == expected, "{store}, with {len} members");
        }
        let mut sorted = Vec::from_iter(all.split_whitespace());
        sorted.sort_unstable();
        assert!(client.run("SUNION high low") == format!("Set[{}]", sorted.join(" ")));
        client.check(&format!("SDIFFSTORE to all{} => :{}", " other low".repeat(9), len - len / 2));
    }
}
