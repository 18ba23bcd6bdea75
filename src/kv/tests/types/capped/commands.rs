//! A store with large values, and commands from the table that aim at them.

use crate::config::limits::{KEY_BYTES_MAX, VALUE_BYTES_MAX};
use crate::kv::bytes::Bytes;
use crate::kv::cluster::ClusterVersion;
use crate::kv::commands::{ParseLimits, Random, Section, Spec};
use crate::kv::request::{Action, Call};
use crate::kv::scripting::parse::parse;
use crate::kv::tests::types::hostile::{self, KEYS, LONG, SETUP, pick};
use crate::kv::tests::types::{Client, render};

/// Counts, offsets, ranges and patterns that ask for much work or memory.
const EXTREME: &str = "
    0 -1 -1 1000 -1000 100000 -100000 4000000 -4000000 16777215 134217727 2147483647 -2147483647
    9223372036854775807 nan inf -inf 1e4000 1e-4000 * *a*a*a*a*a*b key:*";

/// The length of each element of a `-wide` collection, and their number.
const WIDE_BYTES: usize = 128 << 10;
const WIDE_LEN: usize = 16;

/// Besides the small keys of [`SETUP`], each type gets a key `-long` with `len` elements and a key
/// `-wide` with a few large ones.
pub(super) fn populate(client: &mut Client, len: usize) {
    client.value_bytes_max = VALUE_BYTES_MAX as u64;
    client.check(&SETUP.replace("LONG", LONG));
    let mut run = |start: &str, rest: &[Bytes]| {
        let words = start.split(' ').map(Bytes::from).chain(rest.iter().cloned());
        let outcome = render(&client.execute(words.collect()));
        assert!(!outcome.starts_with('-'), "{start}: {outcome}");
    };
    for (size, len, bytes) in [("long", len, 1), ("wide", WIDE_LEN, WIDE_BYTES)] {
        let element = |at: usize| Bytes::from("0".repeat(bytes - 1) + &at.to_string());
        let elements: Vec<Bytes> = (0..len).map(element).collect();
        let pairs = elements.iter().enumerate();
        let pairs: Vec<Bytes> =
            pairs.flat_map(|(at, it)| [at.to_string().into(), it.clone()]).collect();
        run(&format!("RPUSH list-{size}"), &elements);
        run(&format!("SADD set-{size}"), &elements);
        run(&format!("PFADD counter-{size}"), &elements);
        run(&format!("HSET hash-{size}"), &pairs);
        run(&format!("HSETEX expiring-{size} EX 9999 FIELDS {len}"), &pairs);
        run(&format!("ZADD zset-{size}"), &pairs);
        for (at, pair) in pairs.chunks(2).enumerate().take(len.div_ceil(4).max(WIDE_LEN)) {
            run(&format!("XADD stream-{size} {}", at + 1), pair);
            run(&format!("SET key:{at}"), &pair[..1]);
        }
        run(&format!("XGROUP CREATE stream-{size} 1 0"), &[]);
        run(&format!("XREADGROUP GROUP 1 1 COUNT {} STREAMS stream-{size} >", len / 8), &[]);
    }
    run("SET string-long", &["1".repeat(2000).into()]);
    run("SET string-wide", &["a".repeat(WIDE_LEN * WIDE_BYTES).into()]);
}

/// A command with its name.
pub(super) struct Line {
    pub(super) words: Vec<Bytes>,
    pub(super) action: Action,
}

/// `None` if the parser refuses all of many tries.
pub(super) fn generate(spec: &Spec, random: &Random) -> Option<Line> {
    let limits = ParseLimits {
        key_bytes: KEY_BYTES_MAX,
        value_bytes: VALUE_BYTES_MAX,
        cluster_version: ClusterVersion::LATEST,
    };
    (0..200).find_map(|_| {
        let arguments = arguments(spec, random);
        let words = [vec![Bytes::from(spec.name)], arguments.clone()].concat();
        let action = match spec.section {
            Section::Log => {
                Action::Call(Call::new(spec.name.as_bytes(), arguments, VALUE_BYTES_MAX as u64)?)
            }
            _ => parse(&words, limits).ok()?.action,
        };
        Some(Line { words, action })
    })
}

fn is_key(word: &Bytes) -> bool {
    let mut keys = KEYS.split(' ').chain(["stream", "stream1"]);
    keys.any(|key| **word == *key.as_bytes())
}

/// Mostly of the type that the command works on, and large.
fn key(spec: &Spec, random: &Random) -> Bytes {
    let types = match spec.section {
        Section::Hash => "hash expiring",
        Section::List => "list",
        Section::Set => "set",
        Section::SortedSet => "zset zset zset set",
        Section::Geo => "zset",
        Section::Stream => "stream",
        Section::Bitmap => "string",
        Section::HyperLogLog => "counter",
        _ => "string string string hash expiring list set zset stream",
    };
    let size = ["", "-long", "-long", "-wide"][random.below(4)];
    [&pick(random, types), size.as_bytes()].concat().into()
}

fn arguments(spec: &Spec, random: &Random) -> Vec<Bytes> {
    let mut words = hostile::arguments(spec, random);
    // A usage does not show which arguments belong to which subcommand.
    if !spec.subcommands.is_empty() && random.below(2) == 0 {
        let name = spec.subcommands[random.below(spec.subcommands.len())].name;
        words = vec![name.into(), "none".into()];
        words.extend((0..random.below(3)).map(|_| pick(random, "0 1 1 FULL")));
    }
    let count_at = spec.usage.split(' ').position(|token| token == "numkeys");
    if spec.usage.contains("...") && random.below(3) == 0 {
        // Repeats the last key, or else the last two words.
        let last_key = words.iter().rposition(is_key).filter(|_| spec.usage.contains("[key ..."));
        let part = last_key.map_or(words.len().saturating_sub(2)..words.len(), |at| at..at + 1);
        let len = part.len() * [1, 30, 500][random.below(3)];
        let copies: Vec<Bytes> = words[part.clone()].iter().cycle().take(len).cloned().collect();
        words.splice(part.end..part.end, copies);
    }
    if let Some(at) = count_at.filter(|at| *at < words.len() && random.below(8) > 0) {
        words[at] = words[at + 1..].iter().take_while(|it| is_key(it)).count().to_string().into();
    }
    let fields_at = words.iter().position(|it| **it == *b"FIELDS").map(|at| at + 1);
    if let Some(at) = fields_at.filter(|at| *at < words.len() && random.below(8) > 0) {
        let width = if spec.usage.contains("field value") { 2 } else { 1 };
        words[at] = ((words.len() - at - 1) / width).to_string().into();
    }
    let count_at = count_at.or(fields_at);
    // A long command would hardly ever be valid if each of its words could be replaced.
    let odds = words.len().max(4);
    for (at, word) in words.iter_mut().enumerate() {
        if is_key(word) && random.below(2 * odds) > 0 {
            *word = key(spec, random);
        } else if word.len() <= 2 && Some(at) != count_at && random.below(odds) == 0 {
            *word = pick(random, EXTREME);
        }
    }
    words
}
