//! Every variant of every serialized enum is pinned. The enums are found in the source, because a
//! `match` could cover neither private ones nor those that are yet to be written.

use std::fs;
use std::path::{Path, PathBuf};

use super::{pins, root};

/// The golden files for the enums under each path. The first match counts.
const AREAS: [(&str, &[&str]); 10] = [
    (
        "src/kv/snapshot",
        &[
            "snapshot_v1.txt",
            "snapshot_v6_time.txt",
            "snapshot_v6_users.txt",
            "snapshot_v6_roster.txt",
            "snapshot_v6_types.txt",
            "snapshot_v6.txt",
            "snapshot_v7.txt",
            "snapshot_v7_pops.txt",
            "snapshot_v7_patched.txt",
            "snapshot_v8.txt",
            "snapshot_v8_leases.txt",
            "snapshot_v9.txt",
            "snapshot_v9_functions.txt",
            "snapshot_v9_fields.txt",
            "snapshot_v10.txt",
            "snapshot_replies.txt",
        ],
    ),
    (
        "src/kv/collections",
        &["snapshot_v6_types.txt", "snapshot_v6.txt", "snapshot_v7_replies.txt"],
    ),
    (
        "src/kv/store",
        &["snapshot_v6.txt", "snapshot_v7_pops.txt", "snapshot_v8_leases.txt", "snapshot_v9.txt"],
    ),
    ("src/kv", &["commands.txt"]),
    ("src/raft", &["messages.txt"]),
    ("src/server/gateway", &["messages.txt"]),
    ("src/server", &["messages.txt"]),
    ("src/transport", &["messages.txt"]),
    ("src/storage", &["journal.txt"]),
    ("src/node", &["messages.txt"]),
];

fn sources(directory: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(directory).expect("a source directory");
    let paths = entries.map(|entry| entry.expect("a directory entry").path());
    paths.flat_map(|path| if path.is_dir() { sources(&path) } else { vec![path] }).collect()
}

/// `Enum::Variant` and its position, for each top-level enum that derives `Deserialize`. It relies
/// on rustfmt's layout.
fn variants(source: &str) -> Vec<(String, u8)> {
    let name = |text: &str| text.chars().take_while(|it| it.is_alphanumeric()).collect::<String>();
    let mut found = Vec::new();
    let mut lines = source.lines();
    let mut is_serialized = false;
    while let Some(line) = lines.next() {
        let is_code = !line.starts_with("//") && !line.starts_with("use ");
        let ends = line.is_empty() || line.starts_with("#[serde(from = "); // sent as another enum
        is_serialized = !ends && (is_serialized || is_code && line.contains("Deserialize"));
        let Some((_, rest)) = line.split_once("enum ").filter(|_| is_code && is_serialized) else {
            continue;
        };
        // A variant that serde skips must be the last, or it would shift the positions.
        let body = lines.by_ref().take_while(|it| *it != "}" && !it.contains("#[serde(skip)]"));
        let names = body.filter_map(|line| line.strip_prefix("    ")).map(name);
        let pinned_name = name(rest).replace("ReplyRecord", "Reply").replace("Wire", "Gateway");
        let labels = names.filter(|it| !it.is_empty()).map(|it| format!("{pinned_name}::{it}"));
        found.extend(labels.zip(0..));
    }
    found
}

#[test]
fn every_serialized_variant_is_pinned() {
    let mut count = 0;
    let mut errors = Vec::new();
    for source in sources(&root().join("src")) {
        let area = AREAS.iter().find(|(area, _)| source.starts_with(root().join(area)));
        let Some((_, files)) = area else { continue };
        if source.ends_with("directory/fatal_entry.rs") {
            continue; // its enum is written as JSON, which goes by names
        }
        let pins: Vec<_> = files.iter().flat_map(|file| pins(file)).collect();
        for (label, position) in variants(&fs::read_to_string(&source).expect("a source file")) {
            count += 1;
            // Postcard starts a variant with its position.
            if !pins.iter().any(|pin| pin.label == label && pin.bytes.first() == Some(&position)) {
                errors.push(format!("{label} ({position:02x}) needs a line in {files:?}"));
            }
        }
    }
    assert!(errors.is_empty(), "{}", errors.join("\n"));
    assert!(count >= 110, "only {count} variants were found in the source");
}
