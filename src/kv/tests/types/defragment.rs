//! Each replica defragments at its own times, so no entry may be able to observe it.

use super::Client;
use super::patched::is_patched;
use crate::kv::store::{DefragmentCursor, Value};
use crate::kv::tests::snapshot::round_trip;

/// Applies `commands` to two replicas, and defragments the first in between. `commands` gets the
/// number of the round and an element, which is short at first so that collections start packed.
fn compare_with_twin(commands: fn(usize, &str) -> String) -> Client {
    // A clone would share its memory, and shared memory is not moved.
    let mut client = Client::new();
    let mut twin = Client::new();
    let mut cursor = DefragmentCursor::default();
    let mut passes = 0;
    let mut random = fastrand::Rng::with_seed(1);
    for round in 1..=300_usize {
        let padding = if round < 30 { 0 } else { [0, 50, 50, 1200][random.usize(..4)] };
        let lines = commands(round, &format!("e{round}{}", "x".repeat(padding)));
        assert_eq!(client.lines(&lines), twin.lines(&lines), "round {round}");

        let machine = &mut client.server.machine;
        let expected = &twin.server.machine;
        if machine.defragment(&mut cursor, [1, 1000, 30_000][random.usize(..3)]) {
            cursor = DefragmentCursor::default();
            passes += 1;
        }
        assert_eq!(machine.state_hash(), expected.state_hash(), "round {round}");
        assert_eq!(machine.memory_bytes(), expected.memory_bytes(), "round {round}");
        assert_eq!(machine.nominal_bytes(), expected.nominal_bytes(), "round {round}");
        // This joins patched strings, so it must not happen in every round.
        if round.is_multiple_of(50) {
            assert!(*machine == *expected, "round {round}");
            assert_eq!(machine.recomputed_hash(), expected.state_hash(), "round {round}");
        }
    }
    assert!(passes > 1, "{passes} passes");
    client
}

#[test]
fn a_defragmented_stream_equals_its_twin() {
    let mut client = compare_with_twin(|round, element| match round % 5 {
        0 => format!("XDEL k {}-0; XTRIM k MAXLEN 100; XRANGE k - + COUNT 3", round - 2),
        _ => format!("XADD k {round}-0 field {element}"),
    });
    client.check("XLEN k => :100");
}

#[test]
fn a_defragmented_set_equals_its_twin() {
    let mut client = compare_with_twin(|round, element| match round % 5 {
        0 => "SPOP k; SSCAN k 0".into(),
        _ => format!("SADD k {element}"),
    });
    client.check("SCARD k => :180");
}

#[test]
fn a_defragmented_sorted_set_equals_its_twin() {
    let mut client = compare_with_twin(|round, element| match round % 5 {
        0 => "ZPOPMIN k; ZSCAN k 0".into(),
        _ => format!("ZADD k {} {element}; ZRANK k {element}", round % 17),
    });
    client.check("ZCARD k => :180");
}

#[test]
fn a_defragmented_patched_string_equals_its_twin() {
    let client = compare_with_twin(|round, element| match round % 5 {
        0 => format!("APPEND k {element}"),
        3 => "STRLEN k; GET k".into(), // joins the pages
        _ => format!("SETRANGE k {} {element}", 20_000 - 61 * round),
    });
    assert!(is_patched(&client, b"k"));
}

/// Where the first bytes of each string and element are.
fn addresses(client: &Client) -> Vec<*const u8> {
    let mut all = Vec::new();
    for (_, found) in client.server.machine.store().contents() {
        match found.value {
            Value::String(string) => all.push(string.joined().get().as_ptr()),
            Value::Collection(collection) => all.extend(collection.addresses()),
        }
    }
    all
}

#[test]
fn a_pass_moves_the_values_of_every_type_and_encoding() {
    let commands =
        ["SET k", "APPEND k", "RPUSH k", "HSETNX k", "SADD k", "ZADD k 1", "XADD k * f", "PFADD k"];
    let sizes = [(3, 1), (3, 30), (600, 1), (600, 30), (20, 100), (20, 2000)];
    for (command, (count, bytes)) in commands.into_iter().flat_map(|it| sizes.map(|of| (it, of))) {
        let mut client = Client::new();
        for number in 0..count {
            let words =
                format!(" {number:x<bytes$}").repeat(1 + usize::from(command == "HSETNX k"));
            client.lines(&format!("{command}{words}"));
        }
        // This replica shares no value with the events of its entries.
        client.server.machine = round_trip(&client.server.machine);
        let before = addresses(&client);
        let mut cursor = DefragmentCursor::default();
        let mut has_moved = vec![false; before.len()];
        // A later step can reuse an address that an earlier step has freed.
        while !client.server.machine.defragment(&mut cursor, 1) {
            addresses(&client)
                .iter()
                .enumerate()
                .for_each(|(at, it)| has_moved[at] |= *it != before[at]);
        }
        assert!(!before.is_empty() && !has_moved.contains(&false), "{command}: {count} of {bytes}");
    }
}
