//! Glob patterns with Redis's semantics.
//!
//! `*` matches any bytes, `?` any one byte, `[abc]` and `[a-z]` one of a set, `[^a]` one outside a
//! set, and `\x` the byte x itself.
//!
//! A pattern with many stars must not take exponential time, a known denial of service. On a
//! mismatch it is enough to extend the *last* star by one byte: earlier stars already match as
//! little as possible, and extending them would only leave less text. With one backtracking point,
//! the time is bounded by the product of the two lengths. A character class can be long too, so a
//! pattern is compiled once for all keys.

/// The steps for each byte of a character class, in which three bytes can add 256 members.
const CLASS_STEPS: usize = 16;

/// A compiled pattern.
#[derive(Clone, Debug)]
pub struct Pattern {
    items: Vec<Item>,
}

#[derive(Clone, Copy, Debug)]
enum Item {
    /// `*`
    Star,
    /// One byte of a set.
    One(Set),
}

/// A bitmap of byte values.
#[derive(Clone, Copy, Debug, Default)]
struct Set([u64; 4]);

impl Pattern {
    /// Compiles a pattern. Every byte string is a valid one.
    pub fn new(pattern: &[u8]) -> Pattern {
        let mut items = Vec::new();
        let mut rest = pattern;
        while let [first, after @ ..] = rest {
            let (item, after) = match (first, after) {
                (b'*', _) => (Item::Star, after),
                (b'?', _) => (Item::One(Set::default().negated()), after),
                (b'[', _) => {
                    let (class, after) = class(after);
                    (Item::One(class), after)
                }
                (b'\\', [escaped, after @ ..]) => (Item::One(Set::of(*escaped)), after),
                (literal, _) => (Item::One(Set::of(*literal)), after),
            };
            items.push(item);
            rest = after;
        }
        Pattern { items }
    }

    /// Whether the pattern matches the whole text.
    pub fn matches(&self, text: &[u8]) -> bool {
        let mut at_item = 0;
        let mut at_text = 0;
        // Where to backtrack to: the item after the last star, and the next text offset to try.
        let mut last_star: Option<(usize, usize)> = None;
        loop {
            let item = self.items.get(at_item);
            if let Some(Item::Star) = item {
                at_item += 1;
                last_star = Some((at_item, at_text + 1));
                continue;
            }
            let Some(&byte) = text.get(at_text) else { return item.is_none() };
            if let Some(Item::One(set)) = item
                && set.contains(byte)
            {
                at_item += 1;
                at_text += 1;
            } else if let Some((after_star, retry_at)) = last_star {
                at_item = after_star;
                at_text = retry_at;
                last_star = Some((after_star, retry_at + 1));
            } else {
                return false;
            }
        }
    }
}

impl Set {
    fn of(byte: u8) -> Set {
        let mut set = Set::default();
        set.add(byte);
        set
    }

    fn add(&mut self, byte: u8) {
        self.0[usize::from(byte / 64)] |= 1 << (byte % 64);
    }

    fn contains(&self, byte: u8) -> bool {
        self.0[usize::from(byte / 64)] >> (byte % 64) & 1 == 1
    }

    fn negated(self) -> Set {
        Set(self.0.map(|bits| !bits))
    }
}

/// Parses the class after a `[`, and returns it with the rest of the pattern. An unclosed class
/// ends with the pattern.
fn class(text: &[u8]) -> (Set, &[u8]) {
    let mut set = Set::default();
    let (is_negated, mut rest) = match text {
        [b'^', rest @ ..] => (true, rest),
        _ => (false, text),
    };
    loop {
        rest = match rest {
            [] => break,
            [b']', after @ ..] => {
                rest = after;
                break;
            }
            [b'\\', escaped, after @ ..] => {
                set.add(*escaped);
                after
            }
            [from, b'-', to, after @ ..] => {
                (*from.min(to)..=*from.max(to)).for_each(|byte| set.add(byte));
                after
            }
            [literal, after @ ..] => {
                set.add(*literal);
                after
            }
        }
    }
    (if is_negated { set.negated() } else { set }, rest)
}

/// Like [`Pattern::matches`], for a pattern that is used once. Returns the result, or `None` if it
/// takes more than `steps_max` steps, and the steps taken. A step reads one byte of the pattern.
pub(crate) fn match_within(pattern: &[u8], text: &[u8], steps_max: usize) -> (Option<bool>, usize) {
    let mut pattern = pattern;
    let mut text = text;
    let mut steps = 0;
    let mut last_star: Option<(&[u8], &[u8])> = None;
    while steps <= steps_max {
        let (is_match, after) = match (pattern, text) {
            ([b'*'], _) | ([], []) => return (Some(true), steps),
            ([b'*', after @ ..], _) => {
                last_star = Some((after, text));
                pattern = after;
                steps += 1;
                continue;
            }
            (_, []) => return (Some(false), steps),
            ([], _) => (false, pattern),
            ([b'?', after @ ..], _) => (true, after),
            ([b'[', rest @ ..], [byte, ..]) => {
                let (set, after) = class(rest);
                steps += CLASS_STEPS * (rest.len() - after.len());
                (set.contains(*byte), after)
            }
            ([b'\\', literal, after @ ..] | [literal, after @ ..], [byte, ..]) => {
                (literal == byte, after)
            }
        };
        steps += 1;
        (pattern, text) = match last_star {
            _ if is_match => (after, &text[1..]),
            Some((after_star, [_, rest @ ..])) => *last_star.insert((after_star, rest)),
            _ => return (Some(false), steps),
        };
    }
    (None, steps)
}

/// The literal prefix that every matching text starts with.
pub fn literal_prefix(pattern: &[u8]) -> Vec<u8> {
    split_literal_prefix(pattern).0
}

/// The [`literal_prefix`], and the rest of the pattern from its first wildcard on.
pub(crate) fn split_literal_prefix(pattern: &[u8]) -> (Vec<u8>, &[u8]) {
    let mut prefix = Vec::new();
    let mut rest = pattern;
    loop {
        rest = match rest {
            [] | [b'*' | b'?' | b'[', ..] => return (prefix, rest),
            [b'\\', escaped, rest @ ..] | [escaped, rest @ ..] => {
                prefix.push(*escaped);
                rest
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::sample::select;

    use super::*;

    fn matches(pattern: &[u8], text: &[u8]) -> bool {
        let is_match = Pattern::new(pattern).matches(text);
        assert_eq!(match_within(pattern, text, usize::MAX).0, Some(is_match));
        is_match
    }

    /// The examples from the Redis manual, and edge cases.
    #[test]
    fn patterns_match_as_in_redis() {
        let rows: [(&str, &[&str], &[&str]); 16] = [
            ("h?llo", &["hello", "hallo", "hxllo"], &["hllo", "heello"]),
            ("h*llo", &["hllo", "heeeello"], &["hll", "xhllo"]),
            ("h[ae]llo", &["hello", "hallo"], &["hillo", "hllo"]),
            ("h[^e]llo", &["hallo", "hbllo"], &["hello"]),
            ("h[a-b]llo", &["hallo", "hbllo"], &["hcllo"]),
            ("h[b-a]llo", &["hallo", "hbllo"], &["hcllo"]),
            (r"h\*llo", &["h*llo"], &["hello", r"h\*llo"]),
            (r"a\", &[r"a\"], &["a"]),
            (r"[\]]", &["]"], &[r"\"]),
            ("[]", &[], &["", "]", "["]),
            ("[ab", &["a", "b"], &["[ab", "ab"]),
            ("[^]x", &["ax", "]x"], &["x"]),
            ("*", &["", "a", "anything"], &[]),
            ("a*b*c", &["abc", "aXbXbc"], &["ab", "acb"]),
            ("**a**", &["a", "xax"], &["", "x"]),
            ("", &[""], &["a"]),
        ];
        for (pattern, yes, no) in rows {
            for text in yes {
                assert!(matches(pattern.as_bytes(), text.as_bytes()), "{pattern} and {text}");
            }
            for text in no {
                assert!(!matches(pattern.as_bytes(), text.as_bytes()), "{pattern} and {text}");
            }
        }
    }

    /// S89: an exponential matcher would never finish this.
    #[test]
    fn many_stars_take_no_exponential_time() {
        let pattern = [b"a*".repeat(60), b"b".to_vec()].concat();
        assert!(!matches(&pattern, &[b'a'; 1024]));
    }

    /// The reference matcher, with full backtracking.
    fn matches_naively(pattern: &[u8], text: &[u8]) -> bool {
        match (pattern, text) {
            ([], _) => text.is_empty(),
            ([b'*', after @ ..], [_, later @ ..]) => {
                matches_naively(after, text) || matches_naively(pattern, later)
            }
            ([b'*', after @ ..], []) => matches_naively(after, text),
            (_, []) => false,
            (_, [byte, later @ ..]) => match_one(pattern, *byte)
                .is_some_and(|(holds, bytes)| holds && matches_naively(&pattern[bytes..], later)),
        }
    }

    /// Whether the pattern's first item, not a star, matches `byte`, and that item's length. `None`
    /// for an empty pattern.
    fn match_one(pattern: &[u8], byte: u8) -> Option<(bool, usize)> {
        match pattern {
            [] => None,
            [b'?', ..] => Some((true, 1)),
            [b'\\', escaped, ..] => Some((*escaped == byte, 2)),
            [b'[', class @ ..] => {
                let (holds, bytes) = match_class(class, byte);
                Some((holds, bytes + 1))
            }
            [literal, ..] => Some((*literal == byte, 1)),
        }
    }

    /// Like `match_one`, for the class after a `[`.
    fn match_class(class: &[u8], byte: u8) -> (bool, usize) {
        let is_negated = class.first() == Some(&b'^');
        let mut rest = if is_negated { &class[1..] } else { class };
        let mut found = false;
        loop {
            rest = match rest {
                [] => break,
                [b'\\', escaped, rest @ ..] => {
                    found |= *escaped == byte;
                    rest
                }
                [b']', rest @ ..] => return (found != is_negated, class.len() - rest.len()),
                [from, b'-', to, rest @ ..] => {
                    found |= (*from.min(to)..=*from.max(to)).contains(&byte);
                    rest
                }
                [literal, rest @ ..] => {
                    found |= *literal == byte;
                    rest
                }
            }
        }
        (found != is_negated, class.len())
    }

    proptest! {
        #[test]
        fn backtracking_to_the_last_star_equals_full_backtracking(
            pattern in proptest::collection::vec(select(b"ab*?[]^-\\".to_vec()), 0..9),
            text in proptest::collection::vec(select(b"ab]\\".to_vec()), 0..9),
        ) {
            let holds = matches(&pattern, &text);
            prop_assert_eq!(holds, matches_naively(&pattern, &text));
            prop_assert!(!holds || text.starts_with(&literal_prefix(&pattern)));
        }

        #[test]
        fn arbitrary_patterns_agree_with_the_reference_matcher(
            pattern in proptest::collection::vec(any::<u8>(), 0..20),
            text in proptest::collection::vec(any::<u8>(), 0..20),
        ) {
            prop_assert_eq!(matches(&pattern, &text), matches_naively(&pattern, &text));
        }
    }
}
