//! Each feature and each service of `node` is one folder, and a connection stays pure.
//! `cycles.rs` checks what they may use.

use crate::source::{assert_none, contains_word, read, shipped_code};

const CONNECTION: &str = "src/node/client/connection";

/// The modules that `src/node/{layer}/mod.rs` declares.
pub fn folders(layer: &str) -> Vec<String> {
    let name = |line: &str| Some(line.strip_prefix("pub mod ")?.strip_suffix(';')?.to_owned());
    read(&format!("src/node/{layer}/mod.rs")).lines().filter_map(name).collect()
}

#[test]
fn each_feature_is_one_folder_one_field_and_one_start() {
    let context = read("src/node/context.rs");
    let mut violations = Vec::new();
    for layer in ["ext", "services"] {
        let overview = read(&format!("src/node/{layer}/mod.rs"));
        // The reports have no state.
        for name in folders(layer).into_iter().filter(|name| name != "reports") {
            let module = read(&format!("src/node/{layer}/{name}/mod.rs"));
            let parts = [
                (context.contains(&format!("\n    pub {name}: ")), "a field of Node"),
                (module.contains("\npub fn start("), "`start`"),
                (overview.contains(&format!("| [`{name}`] |")), "a row in the overview"),
            ];
            let missing = parts.into_iter().filter(|(exists, _)| !exists);
            violations.extend(missing.map(|(_, part)| format!("{layer}/{name} lacks {part}")));
        }
    }
    assert_none(&violations);
}

/// That lets a test or a simulator drive it, with its own bytes and its own time.
#[test]
fn a_connection_and_its_features_do_no_io_and_read_no_clock() {
    let impure = [
        "Node",
        "Client ",
        "Client,",
        "Client)",
        "Client>",
        "ClientSocket",
        "Instant::now",
        "SystemTime",
        "thread::",
        "fs::",
        "TcpStream",
    ];
    let parts = ["connection.rs", "reply_queue.rs", "output.rs", "meter.rs"];
    let mut violations = Vec::new();
    for (file, code) in shipped_code("src/node") {
        let is_part = file.starts_with(CONNECTION) || parts.iter().any(|name| file.ends_with(name));
        let found = impure.iter().filter(|word| is_part && contains_word(&code, word));
        violations.extend(found.map(|word| format!("{}: {word}", file.display())));
    }
    assert_none(&violations);
}
