//! The files of `tests/data/formats/rdb`, which `tests/external/redis/rdb_files.py` has made.

use std::fs;

pub const NAMES: [&str; 5] =
    ["redis-6.2", "redis-7.0", "redis-8.8", "redis-8.8-cluster", "valkey-9.1"];

/// `import` reads the files of these servers, but `RESTORE` does not accept their payloads.
pub const RECENT_NAMES: [&str; 2] = ["redis-8.12", "valkey-9.2"];

pub struct Fixture {
    pub name: &'static str,
    pub file: Vec<u8>,
    /// The description of each key with its payload, and further lines without one.
    pub lines: Vec<(String, Vec<u8>)>,
}

impl Fixture {
    pub fn named(name: &'static str) -> Fixture {
        let path = format!("{}/tests/data/formats/rdb/{name}", env!("CARGO_MANIFEST_DIR"));
        let text = fs::read_to_string(format!("{path}.txt")).expect(name);
        let lines = text.lines().map(|line| {
            let (line, hex) = line.split_once('\t').unwrap_or((line, ""));
            let byte = |at| u8::from_str_radix(&hex[at..at + 2], 16).expect("hex digits");
            (line.to_owned(), (0..hex.len()).step_by(2).map(byte).collect())
        });
        Fixture { name, file: fs::read(format!("{path}.rdb")).expect(name), lines: lines.collect() }
    }
}
