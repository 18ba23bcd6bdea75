//! The simulated modules are deterministic, and nothing depends on the wall clock.

use crate::source::{assert_none, code, contains_word, files, module, paths_after, shipped_code};

/// The modules whose results depend only on their inputs.
const PURE: [&str; 4] = ["raft", "kv", "protocol", "server"];

/// The parts of `std` that pure modules must not use.
const IMPURE_STD: [&str; 6] = ["time", "net", "fs", "thread", "env", "process"];

/// Also forbidden there: logging, locks, and collections with a random iteration order.
const IMPURE: [&str; 17] = [
    "use log::",
    "error!(",
    "warn!(",
    "info!(",
    "debug!(",
    "trace!(",
    "println!(",
    "parking_lot",
    "crossbeam",
    "Mutex",
    "RwLock",
    "Condvar",
    "Atomic",
    "HashMap",
    "HashSet",
    "HashTable",
    "RandomState",
];

/// The exceptions: hash tables whose iteration order is never exposed.
const RANDOMIZED_TABLES: [(&str, &str); 4] = [
    ("src/server/gateway/mod.rs", "HashMap"),
    ("src/kv/store/table/mod.rs", "HashTable"),
    ("src/kv/store/table/mod.rs", "RandomState"),
    ("src/kv/scripting/lua/meter/chains.rs", "HashSet"),
];

/// A single clock or hash map would stop the simulator from replaying a seed.
#[test]
fn pure_modules_use_no_io_clock_or_random_order() {
    let mut violations = Vec::new();
    for (file, code) in shipped_code("src") {
        if !PURE.contains(&module(&file).as_str()) {
            continue;
        }
        for path in paths_after("std::", &code) {
            let first = path.split("::").next().unwrap_or_default();
            if IMPURE_STD.contains(&first) {
                violations.push(format!("{}: std::{path}", file.display()));
            }
        }
        let is_allowed = |word: &str| {
            RANDOMIZED_TABLES.iter().any(|(path, allowed)| file.ends_with(path) && *allowed == word)
        };
        for (number, line) in code.lines().enumerate() {
            for word in IMPURE.iter().filter(|word| contains_word(line, word) && !is_allowed(word))
            {
                violations.push(format!("{}:{}: {word}", file.display(), number + 1));
            }
        }
    }
    assert_none(&violations);
}

/// S63: the wall clock can jump. It is read only to report it to the `Server`, for benchmark
/// reports, log lines, MONITOR, LASTSAVE, metrics and the dashboard, for the dates of certificates
/// and backups, and for the deadlines and idle times that `import` and `export` copy.
#[test]
fn only_known_files_read_the_wall_clock() {
    const ALLOWED_IN: &[&str] = &[
        "src/config/times.rs", // only formats a time
        "src/node/ext/dashboard/records/report.rs",
        "src/node/ext/backups/backup_writer.rs",
        "src/node/services/auth/denials.rs",
        "src/node/services/stats/slow_log/mod.rs",
        "src/node/ext/monitor/mod.rs",
        "src/node/commands/saving.rs",
        "src/node/snapshots/files.rs",
        "src/node/ext/reports/metrics/operations.rs",
        "src/node/services/stats/scrape.rs", // only converts a time
        "src/node/shared_server.rs",
        "src/node/lifecycle/recovery.rs",
        "src/cli/bench/stats.rs",
        "src/node/logging/logger.rs",
        "src/cli/certs/certificate.rs",
        "src/cli/migrate/contents.rs",
        "src/node/ext/tls/mod.rs",
        "src/transport/tls/certificate.rs",
        "src/transport/tls/credentials.rs",
        "src/transport/tls/issue.rs",
        "src/transport/tls/tests.rs",
        "src/transport/tls/tests/files.rs",
    ];
    let violations: Vec<String> = files("src", ".rs")
        .into_iter()
        .filter(|(_, text)| contains_word(&code(text), "SystemTime"))
        .map(|(file, _)| file.display().to_string())
        .filter(|file| !ALLOWED_IN.contains(&file.as_str()))
        .collect();
    assert_none(&violations);
}
