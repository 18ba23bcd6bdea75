//! Seeded property tests of the rules of ACL SETUSER. `RAFT_TEST_SEED=n` starts at seed n.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use crate::kv::glob::Pattern;
use fastrand::Rng;

use super::{Secured, items};
use crate::protocol::tests::server::array;

/// Each has a command that names no key, or only `k`.
const PROBES: [(&str, &str); 9] = [
    ("get", "GET k"),
    ("set", "SET k v"),
    ("keys", "KEYS *"),
    ("ping", "PING"),
    ("client|id", "CLIENT ID"),
    ("client|list", "CLIENT LIST"),
    ("acl|whoami", "ACL WHOAMI"),
    ("acl|users", "ACL USERS"),
    ("raft|snapshot", "RAFT SNAPSHOT"),
];

#[rustfmt::skip]
const NAMES: [&str; 18] = [
    "get", "SET", "keys", "ping", "client", "client|id", "Client|List", "acl", "acl|users", "raft",
    "@all", "@read", "@write", "@admin", "@dangerous", "@connection", "@slow", "@FAST",
];

fn seeds(count: u64) -> Range<u64> {
    let first = std::env::var("RAFT_TEST_SEED").map_or(1, |it| it.parse().expect("a number"));
    first..first + count
}

fn pick<'a>(rng: &mut Rng, from: &[&'a str]) -> &'a str {
    from[rng.usize(..from.len())]
}

fn text(rng: &mut Rng, parts: &[&str], lengths: Range<usize>) -> String {
    (0..rng.usize(lengths)).map(|_| pick(rng, parts)).collect()
}

fn command_rule(rng: &mut Rng) -> String {
    match rng.usize(..12) {
        0 => pick(rng, &["allcommands", "nocommands"]).to_owned(),
        _ => format!("{}{}", pick(rng, &["+", "+", "-"]), pick(rng, &NAMES)),
    }
}

fn key_rule(rng: &mut Rng) -> String {
    let pattern = text(rng, &["a", "a", "b", "b", "*", "*", "?", "[ab]", "\\a", "\\*"], 1..4);
    format!("{}{pattern}", pick(rng, &["~", "%R~", "%W~", "%rw~"]))
}

#[test]
fn arbitrary_words_are_a_valid_change_or_an_error_that_changes_nothing() {
    #[rustfmt::skip]
    let parts = [
        "on", "reset", "+", "-", "@", "|", "~", "%", "R", "W", "&", ">", "<", "#", "!", "(", ")",
        "*", "[", "\\", "get", "client", "id", "all", " ", "\0", "é", "0123456789abcdef",
    ];
    let mut admin = Secured::admin();
    let mut accepted = 0;
    for seed in seeds(5000) {
        let rng = &mut Rng::with_seed(seed);
        let mut words = ["ACL", "SETUSER", "ann", "reset"].map(Vec::from).to_vec();
        words.extend((0..rng.usize(1..3)).map(|_| text(rng, &parts, 0..6).into_bytes()));
        words.extend((rng.usize(..8) == 0).then(|| vec![rng.u8(..); rng.usize(..3)]));
        let before = admin.users.clone();
        let reply = admin.receive(array(&words));
        accepted += usize::from(reply == "+OK\r\n");
        let is_refused = reply.starts_with("-ERR Error in ACL SETUSER") && admin.users == before;
        assert!(reply == "+OK\r\n" || is_refused, "seed {seed}: {reply}");
        assert!(admin.call("ACL LIST").starts_with('*'), "seed {seed}");
    }
    assert!(accepted > 200, "{accepted}");
}

#[test]
fn a_listed_user_parses_into_the_same_user() {
    let others = ["on", "off", "nopass", "resetpass", "allkeys", "resetkeys", "allchannels", "&c*"];
    let mut admin = Secured::admin();
    for seed in seeds(if cfg!(full_tests) { 500 } else { 100 }) {
        let rng = &mut Rng::with_seed(seed);
        admin.call("ACL DELUSER ann bob\nACL SETUSER ann");
        for _ in 0..rng.usize(..12) {
            let rules = [command_rule(rng), key_rule(rng), pick(rng, &others).to_owned()];
            admin.call(&format!("ACL SETUSER ann {}", rules[rng.usize(..3)]));
        }
        let list = admin.receive("ACL LIST\n");
        let rules = list.lines().find_map(|line| line.strip_prefix("+user ann "));
        admin.set_user("bob", rules.expect("a line for the user"));
        let [ann, bob] = [b"ann", b"bob"].map(|name| {
            let user = admin.users.get(name).expect("a user");
            let flags = [user.is_enabled(), user.is_open(), user.starts_with_all_commands()];
            (flags, user.key_patterns(), user.channel_patterns(), user.command_rules())
        });
        assert_eq!(ann, bob, "seed {seed}");
    }
}

#[test]
fn command_rules_agree_with_a_set_that_each_rule_edits() {
    let mut admin = Secured::admin();
    let mut members = BTreeMap::new();
    for name in NAMES.map(str::to_lowercase) {
        let category = name.strip_prefix('@').map(|it| admin.call(&format!("ACL CAT {it}")));
        let covers = |probe: &&str| match &category {
            Some(listed) => name == "@all" || items(listed).contains(probe),
            None => name == *probe || probe.starts_with(&format!("{name}|")),
        };
        let covered: BTreeSet<&str> = PROBES.map(|it| it.0).into_iter().filter(covers).collect();
        members.insert(name, covered);
    }
    for seed in seeds(300) {
        let rng = &mut Rng::with_seed(seed);
        let rules: Vec<String> = (0..rng.usize(..8)).map(|_| command_rule(rng)).collect();
        let mut allowed = BTreeSet::new();
        for rule in &rules {
            let rule = rule.replace("allcommands", "+@all").replace("nocommands", "-@all");
            let named = &members[&rule[1..].to_lowercase()];
            allowed = if rule.starts_with('+') { &allowed | named } else { &allowed - named };
        }
        admin.become_user("ann", &format!("resetkeys -@all ~* {}", rules.join(" ")));
        for (name, line) in PROBES {
            let is_allowed = !admin.call(line).starts_with("-NOPERM");
            assert_eq!(is_allowed, allowed.contains(name), "seed {seed}: {line} under {rules:?}");
        }
    }
}

/// Single keys agree with matching every pattern, and an allowed range has no unreadable key.
#[test]
fn key_rules_agree_with_matching_each_pattern() {
    let letters = ["", "a", "b", "*"];
    let keys =
        letters.map(|one| letters.map(|two| letters.map(|three| [one, two, three].concat())));
    let keys: BTreeSet<String> = keys.into_iter().flatten().flatten().collect();
    let mut admin = Secured::admin();
    let mut ranges = 0;
    for seed in seeds(150) {
        let rng = &mut Rng::with_seed(seed);
        let mut rules: Vec<String> = (0..rng.usize(..5)).map(|_| key_rule(rng)).collect();
        // Rules for one pattern add up, and none may follow `~*`.
        let mut seen = BTreeSet::from(["*".to_owned()]);
        rules.retain(|rule| seen.insert(rule.split_once('~').expect("a tilde").1.to_owned()));
        admin.become_user("ann", &format!("resetkeys +@all {}", rules.join(" ")));
        let gives = |key: &str, needed: &str| {
            rules.iter().filter_map(|rule| rule.split_once('~')).any(|(flags, pattern)| {
                let flags = if flags.is_empty() { "RW".to_owned() } else { flags.to_uppercase() };
                flags.contains(needed) && Pattern::new(pattern.as_bytes()).matches(key.as_bytes())
            })
        };
        let mut is_allowed = |line: String| !admin.call(&line).starts_with("-NOPERM");
        for key in &keys {
            let command = [("GET", "R"), ("DEL", "W"), ("GETDEL", "RW"), ("EXISTS", "")];
            let (command, needed) = command[rng.usize(..4)];
            let line = format!("{command} '{key}'");
            assert_eq!(is_allowed(line), gives(key, needed), "seed {seed}: {command} {key}");
            if is_allowed(format!("PREFIX '{key}'")) {
                ranges += 1;
                let mut returned = keys.iter().filter(|it| it.starts_with(key));
                assert!(returned.all(|it| gives(it, "R")), "seed {seed}: PREFIX {key}");
            }
            let to = text(rng, &letters, 0..4);
            if is_allowed(format!("RANGE '{key}' '{to}'")) {
                let mut returned = keys.iter().filter(|it| (key..&to).contains(it));
                assert!(returned.all(|it| gives(it, "R")), "seed {seed}: RANGE {key} {to}");
            }
        }
    }
    assert!(ranges > 100, "{ranges}");
}
