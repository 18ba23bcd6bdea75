//! The bytes that servers store and exchange, pinned in `tests/data/golden/`.
//!
//! A cluster is upgraded one server at a time, and an old log is replayed by every later build. So
//! a line in those files never changes once it is released, and no variable rewrites them. To add
//! one, write `?` for its bytes: the test fails and prints them.

mod coverage;
mod files;
mod handshake;
mod large;
mod replay;
mod values;
mod writes;

use std::fs;
use std::path::{Path, PathBuf};

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

fn path(file: &str) -> PathBuf {
    root().join("tests/data/golden").join(file)
}

/// The lines of a golden file, without comments and blank lines.
fn lines(file: &str) -> Vec<String> {
    let text = fs::read_to_string(path(file)).unwrap_or_else(|error| panic!("{file}: {error}"));
    text.lines().filter(|it| !it.is_empty() && !it.starts_with('#')).map(String::from).collect()
}

/// A line of the form `label hex [JSON]`. A label `Enum::Variant` pins that variant.
struct Pin {
    label: String,
    bytes: Vec<u8>,
    json: String,
}

fn pins(file: &str) -> Vec<Pin> {
    let pin = |line: String| {
        let mut words = line.splitn(3, ' ').map(String::from);
        let mut word = || words.next().unwrap_or_default();
        Pin { label: word(), bytes: from_hex(&word()), json: word() }
    };
    lines(file).into_iter().map(pin).collect()
}

/// The bytes of all lines with this label. Long ones continue over several lines.
fn pinned(file: &str, label: &str) -> Vec<u8> {
    pins(file).into_iter().filter(|pin| pin.label == label).flat_map(|pin| pin.bytes).collect()
}

fn from_hex(hex: &str) -> Vec<u8> {
    let byte = |at: usize| u8::from_str_radix(&hex[at..at + 2], 16).expect("hex digits");
    if hex == "?" { Vec::new() } else { (0..hex.len()).step_by(2).map(byte).collect() }
}

fn to_hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// The differences between this build and the golden files, so that one run shows them all.
#[derive(Default)]
struct Differences(Vec<String>);

impl Differences {
    /// Returns whether this build has written the pinned bytes.
    fn compare(&mut self, what: &str, written: &[u8], pinned: &[u8]) -> bool {
        if written != pinned {
            let written = to_hex(written);
            let pinned = to_hex(pinned);
            self.0.push(format!("{what}\n  pinned  {pinned}\n  written {written}"));
        }
        written == pinned
    }

    fn assert_none(self) {
        assert!(
            self.0.is_empty(),
            "this build differs from tests/data/golden:\n{}",
            self.0.join("\n")
        );
    }
}
