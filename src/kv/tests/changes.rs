//! The changes that FEED reports: a watcher that applies them has the versions that GETV returns.

use std::collections::BTreeMap;

use proptest::prelude::*;

use super::strategies::write_of;
use super::*;

const KEYS: [&str; 3] = ["", "a", "b"];

fn one_of(texts: &[&str]) -> BoxedStrategy<Bytes> {
    proptest::sample::select(texts.iter().map(|text| bytes(text)).collect::<Vec<_>>()).boxed()
}

/// Any write, or plain SETs coalesced as a connection does it.
fn entries() -> impl Strategy<Value = Proposal> {
    let coalesced = proptest::sample::subsequence(KEYS.to_vec(), 2..=3).prop_map(|keys| {
        let mut write = Statement::from(set(keys[0], "1"));
        keys[1..].iter().for_each(|key| assert!(write.coalesce(&mut set(key, "1").into())));
        Proposal::Single(write)
    });
    prop_oneof![8 => write_of(one_of(&KEYS), one_of(&["1", "x"])), 1 => coalesced]
}

/// What a watcher knows: the last value and index that it saw of each key.
#[derive(Default)]
struct Watcher(BTreeMap<Bytes, (Bytes, u64)>);

impl Watcher {
    fn receive(&mut self, changes: impl IntoIterator<Item = Change>) {
        for Change { index, key, value } in changes {
            match value {
                Some(value) => self.0.insert(key, (value, index)),
                None => self.0.remove(&key),
            };
        }
    }

    /// The reply that it expects to GETV.
    fn versioned(&self, key: &str) -> Reply {
        self.0.get(key.as_bytes()).map_or(Reply::Nothing, |(value, index)| {
            Reply::List(vec![Reply::Value(value.clone()), Reply::Integer(*index as i64)])
        })
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(1000))]

    #[test]
    fn the_last_change_of_each_key_has_its_version(
        version in any_version(),
        steps in proptest::collection::vec((proptest::option::of(entries()), 0..12_u64), 0..40),
    ) {
        let (mut server, mut watcher) = (Server::at(version), Watcher::default());
        for (write, step_ms) in steps {
            server.now_ms += step_ms;
            match write {
                Some(write) => drop(server.write(write)),
                None => server.tick(server.now_ms),
            }
            watcher.receive(server.changes.drain(..));
            for key in KEYS {
                let stored = server.query(Query::GetVersioned { key: bytes(key) });
                prop_assert_eq!(watcher.versioned(key), stored, "{:?}", key);
            }
        }
    }
}

/// Otherwise a watcher would see a lock pass to its next holder, but not that it had expired.
#[test]
fn an_expiry_is_reported_although_the_key_is_set_again_before_its_removal() {
    for mut server in versions().map(Server::at) {
        server.write(set_for("lock", "ann", 5));
        let mut changes = Vec::new();
        let mut entry = server.machine.advance_to(2, 10, 0, &mut changes);
        server.machine.execute(&mut entry, 0, set("lock", "bob").into());
        let values: Vec<_> =
            changes.into_iter().filter_map(Event::into_change).map(|change| change.value).collect();
        assert_eq!(values, [None, Some(bytes("bob"))]);
    }
}
