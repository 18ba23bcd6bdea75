//! The modules form layers, and none reaches around them.

use std::path::Path;

use crate::source::{assert_none, crate_paths, is_within, module_path, paths_after, shipped_code};

/// The paths that each layer may use, besides its own, the limits, the locks, the naming of servers
/// and the text of times. `*` is all. A module belongs to the innermost layer that contains it.
const LAYERS: [(&str, &[&str]); 37] = [
    ("locks", &[]),
    ("config::limits", &[]),
    ("config::naming", &[]),
    ("config::times", &[]),
    ("config::redis_settings", &[]),
    ("docs", &[]),
    ("server::coverage", &[]),
    (
        "lab",
        &[
            "dashboard::Recording",
            "config::real_path",
            "config::user_command",
            "raft::types::ServerId",
        ],
    ),
    ("raft", &[]),
    ("kv::numeral", &[]),
    ("kv::library", &["kv::bytes::Bytes"]),
    (
        "kv::scripting::lua",
        &["kv::numeral", "kv::library", "kv::bytes::Bytes", "kv::redis_version"],
    ),
    ("kv::rdb", &[]),
    ("kv", &["kv::scripting::lua", "kv::numeral", "kv::library", "kv::rdb"]),
    (
        "server::gateway",
        &[
            "server::coverage",
            "raft::message::Message",
            "raft::types",
            "kv::budget",
            "kv::bytes",
            "kv::database",
            "kv::read_context",
            "kv::reply",
            "kv::request",
            "kv::users::UserChange",
        ],
    ),
    (
        "protocol",
        &[
            "config::redis_settings",
            "kv::access",
            "kv::arity",
            "kv::bytes",
            "kv::database",
            "kv::request",
            "kv::store::Change",
            "kv::store::Effect",
            "kv::store::Notifications",
            "kv::cluster::ClusterVersion",
            "kv::cluster::since",
            "kv::reply",
            "kv::rights",
            "kv::glob",
            "kv::commands",
            "kv::roster::Addresses",
            "kv::users",
        ],
    ),
    ("server", &["raft", "kv", "server::gateway", "server::coverage"]),
    ("storage", &["raft::types", "raft::durability"]),
    ("transport", &["raft::message", "raft::types", "server::gateway::message", "transport::tls"]),
    ("node::logging", &["raft::event", "raft::types"]),
    ("dashboard", &["raft", "server::gateway::message"]),
    ("config::small_file", &[]),
    ("config", &["config::small_file", "config::redis_settings"]),
    ("transport::tls", &["config::small_file", "config::text"]),
    ("cli::client", &["transport::tls", "config::Password"]),
    ("cli::bench", &["cli::client", "cli::client::blocking", "cli::client::servers"]),
    ("storage::state_file", &["kv", "storage", "raft::types"]),
    ("storage::archive", &["kv", "storage", "storage::state_file", "raft::types"]),
    (
        "sim",
        &[
            "raft",
            "kv",
            "server::gateway",
            "storage",
            "storage::state_file",
            "server",
            "lab",
            "dashboard",
            "server::coverage",
            "transport::frame",
            "protocol",
            "node::simulated",
        ],
    ),
    (
        "node",
        &[
            "raft",
            "kv",
            "server::gateway",
            "protocol",
            "server",
            "storage::state_file",
            "storage",
            "transport::tls",
            "transport",
            "node::logging",
            "storage::archive",
            "dashboard",
            "config",
            "config::small_file",
        ],
    ),
    ("internals", &["*"]),
    ("cli", &["*"]),
    ("cli::bench::command", &["*"]),
    ("cli::client::blocking", &["cli::client", "cli::exit"]),
    ("cli::client::servers", &["cli::client", "cli::client::blocking", "protocol::introspect"]),
    ("allocator", &[]),
    ("main", &["*"]),
];

fn layer_of(path: &str) -> Option<(&'static str, &'static [&'static str])> {
    let containing = LAYERS.into_iter().filter(|(layer, _)| is_within(path, layer));
    containing.max_by_key(|(layer, _)| layer.len())
}

fn allowed(module: &str, path: &str) -> bool {
    let (layer, edges) = layer_of(module).unwrap_or_else(|| panic!("{module} is in no layer"));
    let target = layer_of(path).map_or(path, |(target, _)| target);
    // An edge to a layer does not extend to the layers inside it.
    let leads_there = |edge: &str| is_within(path, edge) && is_within(edge, target);
    [layer, "config::limits", "config::naming", "config::times", "locks"].contains(&target)
        || edges.iter().any(|edge| *edge == "*" || leads_there(edge))
}

#[test]
fn modules_use_only_the_layers_below_them() {
    let mut violations = Vec::new();
    for (file, code) in shipped_code("src") {
        let module = module_path(&file);
        // `mini` is a package of its own, and can reach only the core.
        if module == "lib" || is_within(&module, "mini") {
            continue;
        }
        for path in crate_paths(&file, &code).iter().filter(|path| !allowed(&module, path)) {
            violations.push(format!("{}: {module} must not use {path}", file.display()));
        }
    }
    assert_none(&violations);
}

#[test]
fn the_layer_check_parses_use_trees() {
    let code = "use crate::{raft::{types::Term, log as l}, kv};\nlet x = super::super::y();";
    let read = crate_paths(Path::new("src/node/client/ids.rs"), code);
    assert_eq!(read, ["raft::types::Term", "raft::log", "kv", "node::y"]);
    let gateway = "server::gateway::reads";
    assert!(allowed(gateway, "raft::types::Term") && !allowed(gateway, "raft::log"));
    assert!(allowed("server", gateway) && !allowed(gateway, "server::Server"));
    assert!(!allowed("raft", "kv") && !allowed("raft", "lab::Rule"));
    assert!(allowed("raft", "config::limits::SEGMENT_BYTES") && !allowed("raft", "config::Config"));
    assert!(allowed("sim", "kv::store") && !allowed("sim", "kv::rdb::Reader"));
    assert!(!allowed("config", "node::serve") && allowed("cli", "node::serve"));
}

/// The order of a lock of `parking_lot` or the standard library would not be checked.
#[test]
fn the_server_takes_only_locks_whose_order_is_checked() {
    let mut violations = Vec::new();
    for (file, code) in [shipped_code("src/node"), shipped_code("src/transport")].concat() {
        let is_lock = |path: &String| ["sync::Mutex", "sync::RwLock"].contains(&path.as_str());
        if code.contains("parking_lot") || paths_after("std::", &code).iter().any(is_lock) {
            violations.push(format!("{}: use crate::locks", file.display()));
        }
    }
    assert_none(&violations);
}
