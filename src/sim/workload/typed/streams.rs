//! The commands on streams and their consumer groups.

use super::TypedProfile;
use crate::kv::reply::Reply;
use crate::sim::base::Random;

/// The consumer groups that a stream may have.
pub(crate) const GROUPS: [&str; 2] = ["g0", "g1"];

pub(super) const CONSUMERS: [&str; 3] = ["ann", "bob", "cy"];

const RECENT_IDS_MAX: usize = 8;

impl TypedProfile {
    pub(super) fn stream_read(&self, random: &mut Random, key: &str) -> String {
        let group = self.choose(random, &GROUPS);
        match random.below(5) {
            0 => format!("XLEN {key}"),
            1 => format!("XRANGE {key} - +"),
            2 => format!("XPENDING {key} {group}"),
            _ => format!("XPENDING {key} {group} - + 1000"),
        }
    }

    pub(super) fn stream_write(&self, random: &mut Random, key: &str, op_id: usize) -> String {
        let group = self.choose(random, &GROUPS);
        let consumer = random.pick(&CONSUMERS);
        let count = random.between(1, 3);
        let read = format!("XREADGROUP GROUP {group} {consumer} COUNT {count} STREAMS {key}");
        // Until a stream has entries, there is nothing to acknowledge or claim.
        match random.below(if self.recent_ids.is_empty() { 25 } else { 40 }) {
            0..9 => format!("XADD {key} * job {op_id}"),
            9..12 => format!("XADD {key} MAXLEN {} * job {op_id}", random.between(2, 12)),
            12..17 => {
                format!("XGROUP CREATE {key} {group} {} MKSTREAM", random.pick(&["0", "0", "$"]))
            }
            17 if random.chance(3_000) => format!("XGROUP DESTROY {key} {group}"),
            17..25 => format!("{read} >"),
            25 | 26 => format!("{read} 0"),
            27..33 => {
                format!("XACK {key} {group} {} {}", self.recent_id(random), self.recent_id(random))
            }
            33..38 => {
                let idle_ms = random.pick(&[0, 20, 200]);
                format!("XAUTOCLAIM {key} {group} {consumer} {idle_ms} 0-0 COUNT {count}")
            }
            38 => format!("XDEL {key} {}", self.recent_id(random)),
            _ => format!("XTRIM {key} MAXLEN {}", random.below(6)),
        }
    }

    /// Notes the ids of the stream entries in a reply.
    pub(in crate::sim::workload) fn remember_ids(&mut self, outcome: &Reply) {
        match outcome {
            Reply::List(items) => items.iter().for_each(|item| self.remember_ids(item)),
            Reply::Value(value) if let Some(id) = as_id(value) => {
                self.recent_ids.push_front(id.to_owned());
                self.recent_ids.truncate(RECENT_IDS_MAX);
            }
            _ => {}
        }
    }

    fn recent_id(&self, random: &mut Random) -> &str {
        self.recent_ids.get(random.position(RECENT_IDS_MAX)).map_or("1-1", String::as_str)
    }
}

fn as_id(value: &[u8]) -> Option<&str> {
    let text = str::from_utf8(value).ok()?;
    let (ms, sequence) = text.split_once('-')?;
    (ms.parse::<u64>().is_ok() && sequence.parse::<u64>().is_ok()).then_some(text)
}
