//! Tests of defaults, error messages and precedence.

use std::fs;
use std::path::{Path, PathBuf};

use super::*;

pub(super) const SAMPLE: &str = include_str!("../../cluster.toml");
const SERVER: &str = "[[server]]\nid = 1\nclient = \"localhost:7001\"\npeer = \"[::1]:7101\"\n";

pub(super) fn parse(text: &str) -> Result<ClusterConfig, ConfigError> {
    ClusterConfig::parse(text, Path::new("/etc/raft/cluster.toml"))
}

pub(super) fn problem(text: &str) -> String {
    let problem = parse(text).expect_err("the text is broken").to_string();
    assert_eq!(problem.lines().count(), 1, "an error is one line: {problem}");
    problem
}

/// A file whose cluster id is set and whose only server is server 1, with `more` at the front.
pub(crate) fn with(more: &str) -> String {
    format!("cluster.id = \"blue\"\n{more}\n{SERVER}")
}

/// Server 1 of [`with`].
pub(super) fn server_with(more: &str) -> ServerConfig {
    let (_directory, file) = file_with(&with(more));
    let flags = ConfigOverrides { config: Some(file), id: Some(1), ..ConfigOverrides::default() };
    effective(&flags, &ConfigOverrides::default(), false).expect("the settings are valid")
}

/// Writes `text` to a temporary file. Returns the guard of its directory, and its path.
fn file_with(text: &str) -> (tempfile::TempDir, PathBuf) {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let file = directory.path().join("cluster.toml");
    fs::write(&file, text).expect("a file in it");
    (directory, file)
}

fn effective(
    flags: &ConfigOverrides,
    environment: &ConfigOverrides,
    sample_allowed: bool,
) -> Result<ServerConfig, ConfigError> {
    ServerConfig::load(flags, environment, sample_allowed, &|_, _| None)
}

fn overrides(config: &Path, id: u32) -> ConfigOverrides {
    ConfigOverrides { config: Some(config.to_owned()), id: Some(id), ..ConfigOverrides::default() }
}

/// The sample with every default written out, as `--check-config` prints it.
pub(super) fn complete_sample() -> String {
    let (_directory, file) = file_with(SAMPLE);
    let shown = effective(&overrides(&file, 1), &ConfigOverrides::default(), true).expect("valid");
    shown.to_lines().join("\n")
}

#[test]
fn a_database_has_its_limit_in_any_form_of_table() {
    for text in [
        "limits.database_bytes = { 1 = '2MiB', 15 = 4096 }",
        "[limits.database_bytes]\n1 = '2 MiB'\n'15' = '4KiB'",
    ] {
        let config = server_with(text);
        let limits = config.limits.database_limits();
        assert_eq!(Vec::from_iter(limits), [(1, 2 << 20), (15, 4096)]);
        let shown = parse(&config.to_lines().join("\n")).expect("--check-config prints a file");
        assert_eq!(shown.limits.database_bytes, config.limits.database_bytes);
    }
    for (value, expected) in [
        ("'2MiB'", "takes a size for each database"),
        ("{ 16 = '2MiB' }", "\"16\" is no database; use 0 to 15"),
        ("{ db1 = '2MiB' }", "\"db1\" is no database"),
        ("{ 1 = 'much' }", "is not a size"),
        ("{ 1 = 0 }", "for no limit, leave the database out"),
    ] {
        let problem = problem(&with(&format!("limits.database_bytes = {value}")));
        assert!(problem.contains(expected), "{value}: {problem}");
    }
}

#[test]
fn the_sample_changes_no_default() {
    let sample = parse(SAMPLE).expect("the sample is valid");
    assert_eq!(sample.raft, RaftSection::default());
    assert_eq!(sample.limits, LimitsSection::default());
    assert_eq!(sample.storage, StorageSection::default());
    assert_eq!(sample.teaching, TeachingSection::default());
    assert_eq!(sample.tuning, Tuning::default());
    assert_eq!((&sample.tls, &sample.auth), (&None, &Auth::default()));
    let settings = SAMPLE.replace("\n# ", "\n## ").replace("\n#", "\n");
    let uncommented = parse(&settings).expect("the commented settings are valid");
    assert_eq!(uncommented.tls, Some(Tls::default()));
    assert_eq!(sample.cluster.id, PLACEHOLDER_CLUSTER);
    assert_eq!(sample.servers.len(), 3);
}

#[test]
fn the_placeholder_cluster_id_is_rejected() {
    let (_directory, file) = file_with(SAMPLE);
    let refused = effective(&overrides(&file, 1), &ConfigOverrides::default(), false);
    assert!(refused.expect_err("the placeholder").to_string().contains("change-me"));
}

#[test]
fn an_unknown_key_is_reported_with_its_line_and_a_suggestion() {
    let expected = "/etc/raft/cluster.toml:3: unknown key `hartbeat_ms`; \
                    did you mean `heartbeat_ms`?";
    assert_eq!(problem(&with("[raft]\nhartbeat_ms = 50")), expected);
    assert!(problem(&with("[rafd]")).contains(":2: unknown key `rafd`; did you mean `raft`?"));
    assert!(problem(&with("[limits]\nxyzzy = 1")).contains("valid keys: connections"));
    let server = format!("{}clientt = \"a:1\"", with(""));
    assert!(problem(&server).ends_with(":7: unknown key `clientt`; did you mean `client`?"));
}

#[test]
fn a_syntax_error_is_reported_with_its_line() {
    assert!(problem("[cluster]\nid = \n").contains("cluster.toml:2: "));
    assert!(problem(&with("[raft]\nheartbeat_ms = true")).ends_with(
        "cluster.toml:3: `heartbeat_ms`: invalid type: boolean `true`, expected a whole number"
    ));
    assert!(problem(SERVER).contains("missing field `cluster`"));
}

#[test]
fn unworkable_values_are_rejected() {
    let cases = [
        (with("raft.heartbeat_ms = 150"), "three times heartbeat_ms"),
        (with("raft.heartbeat_ms = 0"), "between 1 and"),
        (with("raft.election_ms = [300, 300]"), "the second must be larger"),
        (with("raft.election_ms = [300, 600000]"), "between 1 and"),
        (with("raft.election_ms = [301, 309]"), "rounded up to 10 ms"),
        (with("limits.request_deadline_ms = 100"), "at least 500"),
        (with("limits.gateway_bytes = 100"), "one full request"),
        (with("storage.segment_bytes = 1"), "at least 4096"),
        (with("storage.segment_bytes = 268435457"), "at most 268435456"),
        (with("storage.quota_bytes = 134217727"), "at least 134217728"),
        (with("").replace("blue", "b l u e"), "letters, digits"),
        (with("").replace("id = 1", "id = 256"), "not between 1 and 255"),
        (with("").replace("localhost:7001", "localhost"), "has no port"),
        (with("").replace("localhost:7001", "localhost:0"), "not a port from 1"),
        (with("").replace("localhost:7001", "::1:7001"), "not a host"),
        (with("").replace("[::1]", "[::g]"), "not an IPv6 address"),
        (with("").replace("localhost", "0.0.0.0"), "client_listen"),
        (with("").replace("[::1]:7101", "LOCALHOST:7001"), "are both"),
        (with(SERVER), "given twice"),
        ("cluster.id = \"blue\"".to_owned(), "no [[server]]"),
    ];
    for (text, expected) in cases {
        let problem = problem(&text);
        assert!(problem.contains(expected), "{problem:?} lacks {expected:?}");
    }
}

/// Setting a quota must not require adjusting the other storage settings.
#[test]
fn the_log_takes_at_most_half_of_the_quota() {
    let storage = |text: &str| {
        let (_directory, file) = file_with(&with(text));
        effective(&overrides(&file, 1), &ConfigOverrides::default(), false).expect("valid").storage
    };
    let mib = 1024 * 1024;
    assert_eq!(storage("").log_bytes_max(), 128 * mib);
    assert_eq!(storage("storage.quota_bytes = 134217728").log_bytes_max(), 64 * mib);
    let settings = "storage.quota_bytes = 134217728\nstorage.snapshot_bytes = 1048576";
    assert_eq!(storage(settings).log_bytes_max(), mib);
}

#[test]
fn flags_override_the_environment_which_overrides_the_file() {
    let text = format!("{}data = \"in-file\"\n", with("raft.heartbeat_ms = 40"));
    let (directory, file) = file_with(&text);
    let nothing = ConfigOverrides::default();
    let flags = overrides(&file, 1);

    let from_file = effective(&flags, &nothing, false).expect("valid");
    assert_eq!(from_file.data, directory.path().join("in-file"));
    assert_eq!(from_file.origin("data"), Some(Origin::File));
    assert_eq!(from_file.origin("raft.heartbeat_ms"), Some(Origin::File));
    assert_eq!(from_file.origin("raft.election_ms"), Some(Origin::Default));

    let variables = [("RAFT_SERVER_DATA", "from-environment"), ("HOME", "/root")];
    let variables = variables.map(|(name, value)| (name.to_owned(), value.to_owned()));
    let environment = ConfigOverrides::from_environment(variables).expect("known names");
    let from_environment = effective(&flags, &environment, false).expect("valid");
    assert_eq!(from_environment.data, Path::new("from-environment"));
    assert_eq!(from_environment.origin("data"), Some(Origin::Environment));

    let flags = ConfigOverrides { data: Some("from-flag".into()), ..flags };
    let from_flag = effective(&flags, &environment, false).expect("valid");
    assert_eq!(from_flag.data, Path::new("from-flag"));
    assert_eq!(from_flag.origin("data"), Some(Origin::Flag));
}

#[test]
fn the_default_data_directory_is_beside_the_file() {
    let (directory, file) = file_with(&with(""));
    let found = effective(&overrides(&file, 1), &ConfigOverrides::default(), false).expect("valid");
    assert_eq!(found.data, directory.path().join("data/server-1"));
    assert_eq!(found.client_listen, "localhost:7001");
    assert_eq!(found.member().peer, "[::1]:7101");
}

#[test]
fn an_unknown_variable_with_our_prefix_is_refused() {
    let variables = [("RAFT_SERVER_DATTA".to_owned(), "x".to_owned())];
    let refused = ConfigOverrides::from_environment(variables).expect_err("unknown").to_string();
    assert!(refused.contains("did you mean RAFT_SERVER_DATA?"), "{refused}");
    let variables = [("RAFT_SERVER_ID".to_owned(), "one".to_owned())];
    assert!(ConfigOverrides::from_environment(variables).is_err());
    let variables = [("RAFT_SERVER_DATA".to_owned(), String::new())];
    assert!(
        ConfigOverrides::from_environment(variables)
            .expect("an empty value is ignored")
            .data
            .is_none()
    );
}

#[test]
fn a_missing_or_unknown_server_id_is_rejected() {
    let (_directory, file) = file_with(&with(""));
    let nothing = ConfigOverrides::default();
    let flags = ConfigOverrides { id: None, ..overrides(&file, 1) };
    let refused = effective(&flags, &nothing, false).expect_err("no id").to_string();
    assert!(refused.contains("give --id") && refused.contains("server 1"), "{refused}");
    let refused = effective(&overrides(&file, 9), &nothing, false).expect_err("no such id");
    assert!(refused.to_string().contains("no [[server]] has id 9"));
}

/// Scripts build files from these lines, so they must round-trip.
#[test]
fn the_printed_configuration_reads_back() {
    let (_directory, file) = file_with(&with("raft.heartbeat_ms = 40"));
    let shown = effective(&overrides(&file, 1), &ConfigOverrides::default(), false).expect("valid");
    let again = parse(&shown.to_lines().join("\n")).expect("it is a cluster.toml");
    assert_eq!(again.raft, shown.raft);
    assert_eq!(again.limits, shown.limits);
    assert_eq!(again.cluster.id, shown.cluster);
    assert!(shown.to_lines().contains(&"heartbeat_ms = 40 # file".to_owned()));
}

#[test]
fn the_client_memory_limit_is_read_like_any_other_key_of_its_section() {
    let text = with("[limits]\nconnections = 9\nclient_memory_bytes = \"64MiB\"");
    let (_directory, file) = file_with(&text);
    let found =
        effective(&overrides(&file, 1), &ConfigOverrides::default(), false).expect("it is valid");
    assert_eq!((found.limits.connections, found.limits.client_memory_bytes), (9, 64 << 20));
    assert_eq!(found.origin("limits.client_memory_bytes"), Some(Origin::File));
    let again = parse(&found.to_lines().join("\n")).expect("it is a cluster.toml");
    assert_eq!(again.limits, found.limits);
    for (setting, expected) in [
        ("[limits]\nclient_memory_bytes = 5", "one full request"),
        ("[limits]\nclient_memory_bytes = true", "`client_memory_bytes`: invalid type"),
        ("[limits]\nclient_memory_byte = 0", "did you mean `client_memory_bytes`?"),
        ("[storage]\nclient_memory_bytes = 0", "it belongs in [limits]"),
    ] {
        let problem = problem(&with(setting));
        assert!(problem.contains(expected), "{problem}");
    }
}

#[test]
fn the_budget_of_an_entry_takes_units_and_has_a_range() {
    let text = with("[limits]\nentry_time_ms = '2s'\nentry_memory_bytes = '32MiB'");
    let limits = parse(&text).expect("it is valid").limits;
    assert_eq!((limits.entry_time_ms, limits.entry_memory_bytes), (2000, 32 << 20));
    for (setting, expected) in [
        ("entry_time_ms = 0", "must be between 10 and 60000"),
        ("entry_time_ms = '2m'", "must be between 10 and 60000"),
        ("entry_memory_bytes = 64", "must be between 16777216 and 1073741824, or 0"),
        ("entry_memory_bytes = '2GiB'", "must be between 16777216 and 1073741824, or 0"),
    ] {
        let problem = problem(&with(&format!("[limits]\n{setting}")));
        assert!(problem.contains(expected), "{problem}");
    }
}

#[test]
fn fast_paths_are_on_unless_the_file_turns_them_off() {
    for (text, is_on, line) in [
        ("", true, "fast_paths = true # default"),
        ("tuning.fast_paths = false", false, "fast_paths = false # file"),
    ] {
        let (_directory, file) = file_with(&with(text));
        let found =
            effective(&overrides(&file, 1), &ConfigOverrides::default(), false).expect("valid");
        assert_eq!(found.tuning.fast_paths, is_on);
        assert!(found.to_lines().contains(&line.to_owned()));
        let setting = ("tuning".to_owned(), "fast_paths".to_owned(), is_on.to_string());
        assert!(found.settings().contains(&setting), "CONFIG GET lists it");
    }
    assert!(problem(&with("tuning.fast_path = false")).contains("did you mean `fast_paths`?"));
}

#[test]
fn the_number_of_client_threads_has_a_limit() {
    assert!(problem(&with("tuning.client_threads = 65")).contains("between 0 and 64"));
}
