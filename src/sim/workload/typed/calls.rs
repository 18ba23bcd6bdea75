//! The commands on each type of collection, drawn as lines of words.

use super::{Type, TypedProfile, text};
use crate::sim::base::{Random, START_UNIX_MS};

/// Most commands name one of this many elements, so that they often find what another has added.
const COMMON_ELEMENTS: u64 = 8;

/// A large command names a run of up to this many elements. Two can outgrow a packed collection.
const RUN_MAX: u64 = 150;

/// Too long for a packed hash or set. A few of them also outgrow a packed list.
const LONG_ELEMENT_BYTES: usize = 300;

/// About the length of a run, within which the absolute deadlines fall.
const RUN_MS: u64 = 15_000;

impl TypedProfile {
    pub(super) fn reading_call(&self, random: &mut Random) -> String {
        let kind = self.any_type(random);
        let key = text(&self.key(random, kind));
        let other = text(&self.key(random, kind));
        let element = self.element(random);
        let count = self.count(random);
        let start = position(random);
        let stop = position(random);
        match (kind, random.below(6)) {
            (Type::Hash, 0) => format!("HGET {key} {element}"),
            (Type::Hash, 1) => format!("HMGET {key} {}", self.elements(random).join(" ")),
            (Type::Hash, 2) => format!("HLEN {key}"),
            (Type::Hash, 3) => format!("HRANDFIELD {key} {count}"),
            (Type::Hash, 4) if random.chance(5_000) => {
                let name = random.pick(&["HTTL", "HPTTL", "HEXPIRETIME", "HPEXPIRETIME"]);
                format!("{name} {key} {}", expiring_fields(random, ""))
            }
            (Type::Hash, _) => format!("HGETALL {key}"),
            (Type::List, 0) => format!("LINDEX {key} {start}"),
            (Type::List, 1) => format!("LLEN {key}"),
            (Type::List, 2 | 3) => format!("LRANGE {key} {start} {stop}"),
            (Type::List, _) => format!("LRANGE {key} 0 -1"),
            (Type::Set, 0) => format!("SISMEMBER {key} {element}"),
            (Type::Set, 1) => format!("SCARD {key}"),
            (Type::Set, 2) => format!("SRANDMEMBER {key} {count}"),
            (Type::Set, 3) => format!("{} {key} {other}", set_operation(random)),
            (Type::Set, _) => format!("SMEMBERS {key}"),
            (Type::SortedSet, 0) => format!("ZSCORE {key} {element}"),
            (Type::SortedSet, 1) => format!("ZRANK {key} {element}"),
            (Type::SortedSet, 2) => format!("ZCARD {key}"),
            (Type::SortedSet, 3) => format!("ZCOUNT {key} {start} {stop}"),
            (Type::SortedSet, 4) => format!("ZRANGE {key} {start} {stop} WITHSCORES"),
            (Type::SortedSet, _) => format!("ZRANGE {key} 0 -1 WITHSCORES"),
            (Type::Stream, _) => self.stream_read(random, &key),
        }
    }

    pub(super) fn writing_call(&self, random: &mut Random, op_id: usize) -> String {
        let kind = self.any_type(random);
        let keys = [(); 3].map(|()| text(&self.key(random, kind)));
        match kind {
            Type::Hash if random.chance(4_000) => deadline_call(random, &keys[0]),
            Type::Hash => self.hash_call(random, &keys),
            Type::List => self.list_call(random, &keys),
            Type::Set => self.set_call(random, &keys),
            Type::SortedSet => self.sorted_set_call(random, &keys),
            Type::Stream => self.stream_write(random, &keys[0], op_id),
        }
    }

    fn hash_call(&self, random: &mut Random, [key, ..]: &[String; 3]) -> String {
        let field = self.element(random);
        let fields = self.elements(random);
        match random.below(8) {
            0..3 => {
                let pair = |field| format!("{field} {}", element(random.below(COMMON_ELEMENTS)));
                format!("HSET {key} {}", fields.iter().map(pair).collect::<Vec<_>>().join(" "))
            }
            3 => format!("HSETNX {key} {field} {}", self.element(random)),
            4 => format!("HINCRBY {key} {field} {}", position(random)),
            _ => format!("HDEL {key} {}", fields.join(" ")),
        }
    }

    fn list_call(&self, random: &mut Random, [key, other, _]: &[String; 3]) -> String {
        let element = self.element(random);
        let count = self.count(random);
        let end = random.pick(&["L", "R"]);
        let at = position(random);
        match random.below(14) {
            0..5 => format!("{end}PUSH {key} {}", self.elements(random).join(" ")),
            5 => format!("{end}POP {key}"),
            6 | 7 => format!("{end}POP {key} {count}"),
            8 | 9 => {
                let [from, to] = [(); 2].map(|()| random.pick(&["LEFT", "RIGHT"]));
                format!("LMOVE {key} {other} {from} {to}")
            }
            10 => format!("LREM {key} {at} {element}"),
            11 => format!("LSET {key} {at} {element}"),
            12 => format!("LINSERT {key} BEFORE {element} {}", self.element(random)),
            _ => format!("LTRIM {key} {} -{}", random.below(2), count.max(1)),
        }
    }

    fn set_call(&self, random: &mut Random, [key, other, target]: &[String; 3]) -> String {
        match random.below(12) {
            0..5 => format!("SADD {key} {}", self.elements(random).join(" ")),
            5 => format!("SREM {key} {}", self.elements(random).join(" ")),
            6 => format!("SPOP {key}"),
            7 | 8 => format!("SPOP {key} {}", self.count(random)),
            9 | 10 => format!("SMOVE {key} {other} {}", self.element(random)),
            _ => format!("{}STORE {target} {key} {other}", set_operation(random)),
        }
    }

    fn sorted_set_call(&self, random: &mut Random, [key, other, target]: &[String; 3]) -> String {
        let members = self.elements(random);
        let count = self.count(random);
        match random.below(12) {
            0..5 => {
                let condition = random.pick(&["", "", "", "NX", "XX", "GT"]);
                let pairs = members.iter().map(|member| format!("{} {member}", position(random)));
                format!("ZADD {key} {condition} {}", pairs.collect::<Vec<_>>().join(" "))
            }
            5 | 6 => format!("ZINCRBY {key} {} {}", position(random), members[0]),
            7 => format!("ZREM {key} {}", members.join(" ")),
            8 | 9 => format!("{} {key} {count}", random.pick(&["ZPOPMIN", "ZPOPMAX"])),
            10 => format!("ZREMRANGEBYRANK {key} {} {count}", position(random)),
            // Sums would double the scores again and again.
            _ => format!("ZUNIONSTORE {target} 2 {key} {other} AGGREGATE MAX"),
        }
    }

    /// A write that takes a collection out of its packed form.
    pub(super) fn outgrowing_call(&self, random: &mut Random) -> String {
        let long = long_element(random.below(COMMON_ELEMENTS));
        match random.below(3) {
            0 => format!("HSET {} {long} 1", text(&self.key(random, Type::Hash))),
            1 => format!("SADD {} {long}", text(&self.key(random, Type::Set))),
            _ => format!("ZADD {} 1 {long}", text(&self.key(random, Type::SortedSet))),
        }
    }

    fn element(&self, random: &mut Random) -> String {
        match random.chance(self.large / 4) {
            true => long_element(random.below(COMMON_ELEMENTS)),
            false => element(random.below(COMMON_ELEMENTS)),
        }
    }

    /// At least one, perhaps with repetitions.
    fn elements(&self, random: &mut Random) -> Vec<String> {
        if random.chance(self.large / 4) {
            return (0..COMMON_ELEMENTS).map(long_element).collect();
        }
        if random.chance(self.large) {
            let first = random.pick(&[0, RUN_MAX / 2]);
            return (first..first + random.between(RUN_MAX / 2, RUN_MAX)).map(element).collect();
        }
        (0..=random.below(3)).map(|_| self.element(random)).collect()
    }

    fn count(&self, random: &mut Random) -> u64 {
        let is_large = random.chance(self.large);
        random.below(if is_large { RUN_MAX } else { 4 })
    }
}

/// Mostly with a near deadline, so that fields expire while clients read and watch them.
fn deadline_call(random: &mut Random, key: &str) -> String {
    let at_ms = START_UNIX_MS + random.below(RUN_MS);
    let (name, option, time) = match random.below(10) {
        0 => ("HEXPIRE", "EX", 1),
        1 => ("HEXPIREAT", "EXAT", at_ms / 1000 + 1),
        2 | 3 => ("HPEXPIREAT", "PXAT", at_ms),
        _ => ("HPEXPIRE", "PX", random.pick(&[0, 10, 50, 50, 200, 500])),
    };
    let expiry = format!("{option} {time}");
    let fields = expiring_fields(random, "");
    match random.below(12) {
        0..5 => {
            let condition = random.pick(&["", "", "", "FNX", "FXX"]);
            let expiry = random.pick(&[&expiry, &expiry, &expiry, "KEEPTTL", ""]);
            let value = element(random.below(COMMON_ELEMENTS));
            format!("HSETEX {key} {condition} {expiry} {}", expiring_fields(random, &value))
        }
        5..9 => {
            let condition = random.pick(&["", "", "", "NX", "XX", "GT", "LT"]);
            format!("{name} {key} {time} {condition} {fields}")
        }
        9 => format!("HGETEX {key} {} {fields}", random.pick(&[&expiry, "PERSIST", ""])),
        10 => format!("HGETDEL {key} {fields}"),
        _ => format!("HPERSIST {key} {fields}"),
    }
}

/// `FIELDS count` and a few fields, each followed by `value`. Only the common ones get deadlines,
/// so that one entry removes all that are due.
fn expiring_fields(random: &mut Random, value: &str) -> String {
    let count = 1 + random.below(3);
    let fields = (0..count).map(|_| format!(" {} {value}", element(random.below(COMMON_ELEMENTS))));
    format!("FIELDS {count}{}", fields.collect::<String>())
}

/// Half of the elements are integers.
fn element(number: u64) -> String {
    if number.is_multiple_of(2) { number.to_string() } else { format!("e{number}") }
}

fn long_element(number: u64) -> String {
    format!("{number:x<LONG_ELEMENT_BYTES$}")
}

/// A small number, which as an index counts from either end.
fn position(random: &mut Random) -> i64 {
    random.below(9).cast_signed() - 4
}

fn set_operation(random: &mut Random) -> &'static str {
    random.pick(&["SUNION", "SUNION", "SINTER", "SDIFF"])
}
