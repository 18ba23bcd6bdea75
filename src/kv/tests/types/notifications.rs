//! Keyspace notifications. A line of a script has a command and its events, each as `event:key`,
//! with `@database` unless that is 0.

use super::syntax::parsed;
use super::{Client, render};
use crate::config::limits::EXPIRED_PER_ENTRY_MAX;
use crate::kv::cluster::ClusterVersion;
use crate::kv::store::Notifications;
use crate::kv::tests::Server;
use crate::kv::tests::prelude::*;
use crate::kv::tests::snapshot::round_trip;

fn setting(letters: &str) -> Notifications {
    Notifications::parse(letters.as_bytes()).expect("valid flags")
}

impl Client {
    fn notifying(letters: &str) -> Client {
        let mut client = Client::new();
        assert_eq!(client.propose(setting(letters).proposal()), Reply::Ok);
        client
    }

    /// Runs a command line, and takes the messages since the last as `channel message`.
    fn messages(&mut self, line: &str) -> Vec<String> {
        let action = parsed(line).expect(line).action;
        self.propose(Proposal::Single(Statement { database: self.database, action }));
        self.take_messages()
    }

    fn take_messages(&mut self) -> Vec<String> {
        let message = |Event { key, effect, .. }| match effect {
            Effect::Message(it) => Some(format!("{} {}", key.escape_ascii(), it.escape_ascii())),
            _ => None,
        };
        self.events.drain(..).filter_map(message).collect()
    }

    #[track_caller]
    fn check_events(&mut self, script: &str) {
        for line in script.lines().map(str::trim).filter(|line| !line.is_empty()) {
            let (command, expected) = line.split_once(" =>").expect(line);
            assert_eq!(brief(&self.messages(command)), expected.trim(), "{command}");
        }
    }
}

/// Messages of the flag `E` in the form of the scripts.
fn brief(messages: &[String]) -> String {
    let brief = |message: &String| {
        let (database, rest) = message["__keyevent".len()..].split_once("__:").expect(message);
        rest.replace(' ', ":") + database.trim_end_matches("@0")
    };
    messages.iter().map(brief).collect::<Vec<_>>().join(" ")
}

#[test]
fn every_write_has_the_events_of_redis_in_their_order() {
    Client::notifying("EAn").check_events(include_str!("notifications.txt"));
}

#[test]
fn restore_has_the_events_of_redis() {
    let script = "RESTORE k 0 V => new:k restore:k
                  RESTORE k 0 V =>
                  RESTORE k 9000 V REPLACE => new:k restore:k
                  RESTORE k 1 V REPLACE ABSTTL => del:k
                  RESTORE k 1 V REPLACE ABSTTL =>";
    Client::notifying("EAn").check_events(&script.replace('V', super::dump::STRING));
}

#[test]
fn commands_that_redis_7_lacks_have_the_events_of_their_effect() {
    Client::notifying("EAn").check_events(
        "SET k a IFNE b PX 100000 => new:k set:k expire:k
         SET k b IFEQ b =>
         CAS k b c =>
         CAS k a b => set:k
         DELEX k IFEQ a =>
         DELEX k IFEQ b => del:k
         SET k v PXAT 1 => new:k set:k expire:k expired:k",
    );
}

#[test]
fn the_flags_choose_the_channels_and_the_classes() {
    let mut client = Client::notifying("KE$");
    client.database = Database::new(9).expect("a database");
    let both = [r"__keyspace@9__:A\xff set", r"__keyevent@9__:set A\xff"];
    assert_eq!(client.messages(r"SET A\xff v EX 100"), both);
    assert_eq!(Client::notifying("K$").messages("SET k v"), ["__keyspace@0__:k set"]);
    for silent in ["", "A", "KE", "KEglshzxetdm"] {
        assert_eq!(Client::notifying(silent).messages("SET k v"), [""; 0], "{silent}");
    }
    let lines = ["LPUSH l a", "SADD s a", "HSET h f v", "ZADD z 1 a", "DEL l"];
    for (letter, expected) in
        "lshzg".chars().zip(["lpush:l", "sadd:s", "hset:h", "zadd:z", "del:l"])
    {
        let mut client = Client::notifying(&format!("E{letter}"));
        assert_eq!(brief(&lines.map(|line| client.messages(line)).concat()), expected);
    }
    for (given, shown) in [("EKA", "AKE"), ("mKnA", "AnKm"), ("Kxg$g", "g$xK"), ("", "")] {
        assert_eq!(setting(given).to_string(), shown);
    }
    assert_eq!(Notifications::parse(b"KEa"), None);
}

#[test]
fn a_key_expires_once_even_if_it_is_written_before_it_is_removed() {
    let mut client = Client::notifying("Exn");
    let count = 4 * EXPIRED_PER_ENTRY_MAX;
    let lines: Vec<_> = (0..count).map(|number| format!("SET {number} v PX 10")).collect();
    client.exec(&lines.join(";"));
    client.exec("SET string v PX 20; SET list v PX 20; SET past v PX 20");
    client.events.clear();
    client.server.now_ms += 100;

    let mut messages = Vec::new();
    for (line, expected) in [
        ("SET string v", "expired:string new:string"),
        ("RPUSH list a", "expired:list new:list"),
        ("SET past v PXAT 1", "expired:past new:past expired:past"),
    ] {
        let new = client.messages(line);
        assert_eq!(brief(&new[EXPIRED_PER_ENTRY_MAX..]), expected);
        messages.extend_from_slice(&new[..EXPIRED_PER_ENTRY_MAX]);
    }
    messages.extend([client.messages("DEL none"), client.messages("DEL none")].concat());
    let mut expected: Vec<_> =
        (0..count).map(|it| format!("__keyevent@0__:expired {it}")).collect();
    expected.sort();
    messages.sort();
    assert_eq!(messages, expected);
}

#[test]
fn a_transaction_publishes_every_step_unless_it_is_rolled_back() {
    let mut client = Client::notifying("EA");
    client.exec("SET k 1; SET k 2; 3 RPUSH l a; 3 LPOP l; SET big MIB; SET brief v PX 1");
    let expected = "set:k set:k rpush:l@3 lpop:l@3 del:l@3 set:big set:brief expire:brief";
    assert_eq!(brief(&client.take_messages()), expected);
    assert!(render(&client.exec("DEL k; 65× COPY big copy")).starts_with("-TOOBIG"));
    assert_eq!(brief(&client.take_messages()), "expired:brief");
}

#[test]
fn the_setting_is_replicated_state_from_version_6() {
    let mut on = Client::notifying("E$");
    let off = Client::notifying("");
    assert_ne!(on.server.machine.state_hash(), off.server.machine.state_hash());
    on.server.machine = round_trip(&on.server.machine);
    on.check_events("SET k v => set:k");

    let mut old = Client { server: Server::at(ClusterVersion::V1), ..off };
    assert!(render(&old.propose(setting("EA").proposal())).contains("version 6"));
    old.check_events("SET k v =>");
}

#[test]
fn a_field_expires_with_hexpired_even_if_its_key_is_written_before_it_is_removed() {
    let mut client = Client::notifying("Eghxn");
    let fields: String = (0..2 * EXPIRED_PER_ENTRY_MAX).map(|it| format!(" {it} v")).collect();
    client.messages(&format!("HSETEX a PX 100 FIELDS {}{fields}", 2 * EXPIRED_PER_ENTRY_MAX));
    client.messages("HSET a stays v");
    client.messages("HSETEX b PX 100 FIELDS 1 f v");
    client.messages("HSETEX c PX 100 FIELDS 1 f v");
    client.server.now_ms = 200;
    client.check_events(
        "HSET b f v => hexpired:a hexpired:b del:b new:b hset:b
        HDEL a stays => hexpired:a hdel:a del:a
        DEL none => hexpired:c del:c",
    );
}
