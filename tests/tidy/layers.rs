//! The top-level modules form layers, and none reaches around them.

use crate::source::{assert_none, module, paths_after, shipped_code};

/// The paths that each top-level module may use, besides itself, `limits` and `naming`. `*` is all.
const LAYERS: [(&str, &[&str]); 28] = [
    ("limits", &[]),
    ("naming", &[]),
    ("docs", &[]),
    ("coverage", &[]),
    ("lab", &["dashboard::Recording"]),
    ("raft", &[]),
    ("numeral", &[]),
    ("lua", &["numeral"]),
    ("rdb", &[]),
    ("kv", &["lua", "numeral", "rdb"]),
    (
        "gateway",
        &[
            "coverage",
            "raft::message::Message",
            "raft::types",
            "kv::budget",
            "kv::bytes",
            "kv::command",
            "kv::read_context",
            "kv::reply",
            "kv::request",
            "kv::users::UserChange",
        ],
    ),
    (
        "protocol",
        &[
            "kv::access",
            "kv::arity",
            "kv::bytes",
            "kv::command",
            "kv::database",
            "kv::request",
            "kv::store::Change",
            "kv::store::Effect",
            "kv::store::Notifications",
            "kv::cluster::ClusterVersion",
            "kv::reply",
            "kv::rights",
            "kv::glob",
            "kv::types",
            "kv::roster::Addresses",
            "kv::users",
        ],
    ),
    ("server", &["raft", "kv", "gateway", "coverage"]),
    ("storage", &["raft::types", "raft::durability"]),
    ("transport", &["raft::message", "raft::types", "gateway::message", "tls"]),
    ("observe", &["raft::event", "raft::types"]),
    ("dashboard", &["raft", "gateway::message"]),
    ("small_file", &[]),
    ("config", &["small_file"]),
    ("tls", &["small_file"]),
    ("connector", &["tls", "config::Password"]),
    ("bench", &["connector"]),
    ("state_file", &["kv", "storage", "raft::types"]),
    ("archive", &["kv", "storage", "state_file", "raft::types"]),
    (
        "sim",
        &[
            "raft",
            "kv",
            "gateway",
            "storage",
            "state_file",
            "server",
            "lab",
            "dashboard",
            "coverage",
        ],
    ),
    (
        "node",
        &[
            "raft",
            "kv",
            "gateway",
            "protocol",
            "server",
            "state_file",
            "storage",
            "tls",
            "transport",
            "observe",
            "archive",
            "dashboard",
            "config",
            "small_file",
        ],
    ),
    ("cli", &["*"]),
    ("main", &["*"]),
];

/// The paths into this crate that `code` names: `crate::{raft::{types, log::Log}, kv}` gives
/// `raft::types`, `raft::log::Log` and `kv`.
fn crate_paths(code: &str) -> Vec<String> {
    [paths_after("crate::", code), paths_after("raft_server::", code)].concat()
}

fn allowed(module: &str, path: &str) -> bool {
    let (_, edges) = LAYERS.iter().find(|(known, _)| *known == module).unwrap_or(&("", &[]));
    let first = path.split("::").next().unwrap_or_default();
    let below = |edge: &str| path == edge || path.starts_with(&format!("{edge}::"));
    [module, "limits", "naming"].contains(&first)
        || edges.iter().any(|edge| *edge == "*" || below(edge))
}

#[test]
fn modules_use_only_the_layers_below_them() {
    let mut violations = Vec::new();
    for (file, code) in shipped_code("src") {
        let module = module(&file);
        // `mini` is a package of its own, and can reach only the core.
        if module == "lib" || module == "mini" {
            continue;
        }
        let known = LAYERS.iter().any(|(known, _)| *known == module);
        assert!(known, "{} is in no module of LAYERS", file.display());
        for path in crate_paths(&code) {
            if !allowed(&module, &path) {
                violations.push(format!("{}: {module} must not use {path}", file.display()));
            }
        }
    }
    assert_none(&violations);
}

#[test]
fn the_layer_check_parses_use_trees() {
    let read =
        crate_paths("use crate::{raft::{types::Term, log as l}, kv};\nlet x = crate::node::y();");
    assert_eq!(read, ["raft::types::Term", "raft::log", "kv", "node::y"]);
    assert!(allowed("gateway", "raft::types::Term") && !allowed("gateway", "raft::log"));
    assert!(
        !allowed("raft", "kv")
            && !allowed("raft", "lab::Rule")
            && allowed("raft", "limits::SEGMENT_BYTES")
    );
    assert!(!allowed("config", "node::serve") && allowed("cli", "node::serve"));
}
