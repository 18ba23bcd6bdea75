//! What the store holds: large values of every type, and filler that keeps it nearly full.

use super::MIB;
use super::client::{Outcome, Request, request, request_with};
use super::servers::Servers;

/// The prefix of the keys that a round creates.
pub const NEW: &str = "new:";

/// The consumer group of both streams.
pub const GROUP: &str = "workers";

/// Loaded, so that it can be called by its digest.
pub const SCRIPT: &str = "return ARGV";

/// The function of [`LIBRARY`], which does the same.
pub const FUNCTION: &str = "echo";
const LIBRARY: &str = "#!lua name=dataset\nredis.register_function{function_name = 'echo', \
    callback = function(keys, arguments) return arguments end, flags = {'no-writes'}}";

pub const LONG_ELEMENT_BYTES: usize = 32 << 10;
pub const FILLER_BYTES: usize = 100_000;

/// The rest of the store is left for the results of commands.
const FULL_PERCENT: usize = 88;

/// Below the default limit on a value.
const STRING_BYTES_MAX: usize = 15 * MIB;

#[derive(Clone, Copy)]
pub struct Value {
    pub key: &'static str,
    /// The ACL category of the commands for its type.
    pub category: &'static str,
}

const fn value(key: &'static str, category: &'static str) -> Value {
    Value { key, category }
}

/// A `tiny` collection has many short elements, and a `long` one has few long elements.
pub const VALUES: [Value; 20] = [
    value("list:tiny", "@list"),
    value("list:long", "@list"),
    value("set:tiny", "@set"),
    value("set:long", "@set"),
    value("hash:tiny", "@hash"),
    value("hash:long", "@hash"),
    value("zset:tiny", "@sortedset"),
    value("zset:long", "@sortedset"),
    value("zset:tiny", "@geo"),
    value("zset:long", "@geo"),
    value("stream:tiny", "@stream"),
    value("stream:long", "@stream"),
    value("string:number", "@string"),
    value("string:long", "@string"),
    value("bitmap:edited", "@string"),
    value("bitmap:edited", "@bitmap"),
    value("string:long", "@bitmap"),
    value("counter:sparse", "@hyperloglog"),
    value("counter:dense", "@hyperloglog"),
    value("counter:dense", "@string"),
];

pub struct Dataset<'a> {
    servers: &'a Servers,
    /// The memory that the values are sized for. Together they take about a sixth of it.
    pub scale_bytes: usize,
    /// The DUMP of a large value.
    pub payload: Vec<u8>,
    /// The id of a lease that outlasts the test.
    pub lease: String,
    fillers: usize,
}

impl<'a> Dataset<'a> {
    pub fn create(servers: &'a Servers, scale_bytes: usize) -> Dataset<'a> {
        let lease = servers.call(1, "LEASE GRANT 86400000").number().to_string();
        let mut dataset = Dataset { servers, scale_bytes, payload: Vec::new(), lease, fillers: 0 };
        dataset.repair(&[]);
        dataset.payload = servers.call(1, "DUMP hash:tiny").bytes().to_vec();
        dataset
    }

    /// Deletes what a round has created, and rebuilds the values that are `changed` or missing.
    pub fn repair(&mut self, changed: &[&str]) {
        let servers = self.servers;
        let leader = self.servers.leader();
        self.write(&[
            self.deletion_of_new_keys(leader),
            request_with("SCRIPT LOAD", [SCRIPT.into()]),
            request("SELECT 1"),
            request("FLUSHDB"),
        ]);
        if servers.call(leader, "FUNCTION LIST").items().is_empty() {
            self.write(&[request_with("FUNCTION LOAD REPLACE", [LIBRARY.into()])]);
        }
        let is_missing = |key: &str| servers.call(leader, &format!("EXISTS {key}")).number() == 0;
        if is_missing("filler:0") {
            self.fillers = 0;
        }
        let mut keys = VALUES.map(|value| value.key).to_vec();
        keys.sort_unstable();
        keys.dedup();
        for key in keys.into_iter().filter(|key| changed.contains(key) || is_missing(key)) {
            self.write(&[vec![request(&format!("DEL {key}"))], self.build(key)].concat());
        }
    }

    /// Adds filler until the store is nearly full.
    pub fn fill(&mut self) {
        let servers = self.servers;
        let leader = self.servers.leader();
        let wanted_bytes = servers.info(leader, "maxmemory") / 100 * FULL_PERCENT;
        servers.wait_for("the store is nearly full", || {
            let free_bytes =
                wanted_bytes.saturating_sub(servers.info(leader, "used_memory_dataset"));
            let count = (free_bytes / FILLER_BYTES).min(200);
            let requests = (self.fillers..self.fillers + count).map(set_filler).collect();
            if servers.pipeline(leader, requests) == Outcome::Done {
                self.fillers += count;
            }
            (count == 0).then_some(())
        });
    }

    /// Makes the log grow by an eighth of the store, without growing the store.
    pub fn overwrite_filler(&mut self) {
        let count = self.fillers.min(self.scale_bytes / 24 / FILLER_BYTES);
        self.write(&Vec::from_iter((0..count).map(set_filler)));
    }

    /// Deletes filler if the store is too full for a small write.
    pub fn make_space(&mut self) {
        self.write(&[request_with("SET probe", [vec![b'p'; 4096]]), request("DEL probe")]);
    }

    fn deletion_of_new_keys(&self, leader: usize) -> Request {
        let keys = self.servers.call(leader, &format!("KEYS {NEW}*"));
        request_with("DEL nothing", keys.items().iter().map(|key| key.bytes().to_vec()))
    }

    /// Repeats the requests until all are done, and deletes filler if they do not fit. It then also
    /// deletes new keys, because clients that do not read go on creating them after their round.
    fn write(&mut self, requests: &[Request]) {
        let servers = self.servers;
        let mut last_error = String::new();
        servers.wait_for("the dataset is written", || {
            let leader = servers.leader();
            let (Outcome::Refused(error) | Outcome::Invalid(error)) =
                servers.pipeline(leader, requests.to_vec())
            else {
                return Some(());
            };
            if error.starts_with("NOSPACE") || error.starts_with("OOM") {
                let kept = self.fillers - self.fillers.div_ceil(8);
                let keys = (kept..self.fillers).map(|number| format!(" filler:{number}"));
                servers.call(leader, &format!("DEL nothing{}", String::from_iter(keys)));
                self.fillers = kept;
                servers.pipeline(leader, vec![self.deletion_of_new_keys(leader)]);
            }
            if error != last_error {
                println!("writing the dataset again after: {error}");
                last_error = error;
            }
            None
        });
    }

    fn build(&self, key: &str) -> Vec<Request> {
        let string_bytes = (self.scale_bytes / 48).min(STRING_BYTES_MAX);
        let numbers = |count: usize| (0..count).map(|it| it.to_string().into_bytes());
        match key.split_once(':').expect("a type and a shape") {
            ("string", "number") => vec![request(&format!("SET {key} 12"))],
            ("string", _) => vec![request_with(&format!("SET {key}"), [vec![b's'; string_bytes]])],
            ("bitmap", _) => {
                let offsets = (1..=16).rev().map(|part| part * string_bytes / 2 - 1);
                offsets.map(|offset| request(&format!("SETBIT {key} {offset} 1"))).collect()
            }
            ("counter", "sparse") => vec![request_with(&format!("PFADD {key}"), numbers(100))],
            ("counter", _) => vec![request_with(&format!("PFADD {key}"), numbers(5000))],
            (kind, "tiny") => collection(kind, key, self.scale_bytes / 8192, 0),
            (kind, _) => {
                let len = self.scale_bytes / 64 / LONG_ELEMENT_BYTES;
                collection(kind, key, len, LONG_ELEMENT_BYTES)
            }
        }
    }
}

pub fn set_filler(number: usize) -> Request {
    request_with(&format!("SET filler:{number}"), [vec![b'f'; FILLER_BYTES]])
}

/// Requests that build a collection whose elements are numbers, with `padding` zeros before them.
pub fn collection(kind: &str, key: &str, len: usize, padding: usize) -> Vec<Request> {
    let number = |at: usize| at.to_string().into_bytes();
    let element = |at: usize| [vec![b'0'; padding], number(at)].concat();
    let per_request = (MIB / 4 / (padding + 100)).max(1);
    let (start, has_pairs, per_request) = match kind {
        "list" => (format!("RPUSH {key}"), false, per_request),
        "set" => (format!("SADD {key}"), false, per_request),
        "hash" => (format!("HSET {key}"), true, per_request),
        "zset" => (format!("ZADD {key}"), true, per_request),
        "stream" => (format!("XADD {key} *"), true, per_request.div_ceil(256)),
        _ => panic!("{kind} is no collection"),
    };
    let words = |at: usize| has_pairs.then(|| number(at)).into_iter().chain([element(at)]);
    let part =
        |first: usize| request_with(&start, (first..len.min(first + per_request)).flat_map(words));
    let mut requests: Vec<Request> = (0..len).step_by(per_request).map(part).collect();
    if kind == "stream" {
        let pending = requests.len() / 4 + 1;
        requests.push(request(&format!("XGROUP CREATE {key} {GROUP} 0")));
        requests
            .push(request(&format!("XREADGROUP GROUP {GROUP} 1 COUNT {pending} STREAMS {key} >")));
    }
    requests
}
