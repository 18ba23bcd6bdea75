//! A map that finds the entries whose keys are prefixes of a given key.

use std::collections::BTreeMap;
use std::ops::Bound;

/// Values by prefix.
pub type PrefixMap<V> = BTreeMap<Vec<u8>, V>;

/// Visits the value of every prefix of `key`, longest first.
///
/// The prefixes of a key sort at or before it. If the nearest entry there is not one of them, none
/// is longer than what that entry and the key have in common. So a key that matches nothing takes
/// few lookups, however many prefixes there are and however their lengths vary.
pub fn for_each_match<V>(map: &mut PrefixMap<V>, mut key: &[u8], mut visit: impl FnMut(&mut V)) {
    while let Some((prefix, value)) =
        map.range_mut::<[u8], _>((Bound::Unbounded, Bound::Included(key))).next_back()
    {
        let common = prefix.iter().zip(key).take_while(|(one, other)| one == other).count();
        if common < prefix.len() {
            key = &key[..common];
            continue;
        }
        visit(value);
        let Some(shorter) = common.checked_sub(1) else { return };
        key = &key[..shorter];
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::{btree_set, vec};
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn exactly_the_prefixes_of_the_key_are_visited(
            prefixes in btree_set(vec(0..3_u8, 0..4), 0..20),
            key in vec(0..3_u8, 0..5),
        ) {
            let mut map: PrefixMap<usize> = prefixes.into_iter().map(|it| (it, 0)).collect();
            for_each_match(&mut map, &key, |visits| *visits += 1);
            for (prefix, visits) in map {
                prop_assert_eq!(visits, usize::from(key.starts_with(&prefix)), "{:?}", prefix);
            }
        }
    }
}
