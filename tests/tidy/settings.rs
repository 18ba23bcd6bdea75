//! The manual's table of settings has every key of `cluster.toml`, with its default.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::{env, fs, process};

use raft_server::internals::config::{ClusterConfig, ConfigOverrides, ServerConfig};

use crate::source::{assert_none, read};

const CLUSTER: &str = "cluster.id = 'blue'\n";
/// Without this section, the settings of TLS have no values.
const TLS: &str = "tls = {}\n";
const SERVER: &str = "[[server]]\nid = 1\nclient = 'a:1'\npeer = 'a:2'\n";

/// Each row's `section.key`, and its default if that is a value.
fn documented() -> BTreeMap<String, Option<String>> {
    let row = |line: &str| {
        let (name, rest) = line.strip_prefix("| `")?.split_once("` | ")?;
        let default = rest.strip_prefix('`').and_then(|it| it.split('`').next());
        Some((name.to_owned(), default.map(str::to_owned)))
    };
    read("src/docs/operate/settings.md").lines().filter_map(row).collect()
}

/// The keys that the parser offers instead of the unknown one in `text`.
fn valid_keys(text: &str) -> Vec<String> {
    let error = ClusterConfig::parse(text, Path::new("cluster.toml")).expect_err("an unknown key");
    let error = error.to_string();
    let (_, keys) = error.split_once("valid keys: ").unwrap_or_else(|| panic!("{error}"));
    keys.split(", ").map(str::to_owned).collect()
}

/// The value of each `section.key` that has one, if a file has these lines.
fn in_force(lines: &str) -> BTreeMap<String, String> {
    let path = env::temp_dir().join(format!("raft-server-settings-{}.toml", process::id()));
    fs::write(&path, format!("{CLUSTER}{lines}{SERVER}")).expect("a temporary file");
    let flags = ConfigOverrides { config: Some(path.clone()), ..ConfigOverrides::default() };
    let config = ServerConfig::load(&flags, &ConfigOverrides::default(), true, &|_, _| None);
    fs::remove_file(path).expect("our own file");
    let settings = config.unwrap_or_else(|error| panic!("{error}")).settings().into_iter();
    settings.map(|(section, key, value)| (format!("{section}.{key}"), value)).collect()
}

#[test]
fn the_table_of_settings_has_exactly_the_keys_that_the_parser_accepts() {
    let mut accepted = BTreeSet::new();
    for section in valid_keys("xyzzy = 1") {
        let header = if section == "server" { "[server]" } else { &section };
        let keys = valid_keys(&format!("[{header}]\nxyzzy = 1"));
        accepted.extend(keys.iter().map(|key| format!("{section}.{key}")));
    }
    let listed: BTreeSet<String> = documented().into_keys().collect();
    let missing = accepted.difference(&listed).map(|it| format!("settings.md lacks {it}"));
    let unknown = listed.difference(&accepted).map(|it| format!("there is no setting {it}"));
    assert_none(&missing.chain(unknown).collect::<Vec<_>>());
}

#[test]
fn the_table_of_settings_states_every_default() {
    let line = |(name, default): (String, Option<String>)| Some(format!("{name} = {}\n", default?));
    let lines: String = documented().into_iter().filter_map(line).collect();
    let stated = in_force(&lines);
    let defaults = in_force(TLS);
    let is_wrong = |name: &&String| {
        stated.get(*name) != defaults.get(*name) || !lines.contains(&format!("{name} = "))
    };
    let names: BTreeSet<&String> = stated.keys().chain(defaults.keys()).filter(is_wrong).collect();
    let violation = |name: &String| format!("the default of {name} is {:?}", defaults.get(name));
    assert_none(&names.into_iter().map(violation).collect::<Vec<_>>());
}
