//! "Did you mean" suggestions for misspelled or misplaced keys and variables.

use std::sync::LazyLock;

use serde::Serialize;

use super::{
    Auth, Backup, Dashboard, LimitsSection, Log, RaftSection, Redis, StorageSection,
    TeachingSection, Tls, Tuning, redis_settings,
};

/// The known word with the smallest edit distance to `word`, if it is close enough to be a typo.
pub(super) fn nearest<'a>(word: &str, known: &[&'a str]) -> Option<&'a str> {
    let (distance, nearest) =
        known.iter().map(|known| (strsim::levenshtein(word, known), *known)).min()?;
    (distance <= 2 || distance <= word.len() / 2).then_some(nearest)
}

/// Every section that has defaults, with them.
static DEFAULTS: LazyLock<toml::Table> = LazyLock::new(|| {
    fn table(section: impl Serialize) -> toml::Value {
        toml::Value::try_from(section).expect("every section serializes to a TOML table")
    }
    let sections = [
        ("raft", table(RaftSection::default())),
        ("limits", table(LimitsSection::default())),
        ("storage", table(StorageSection::default())),
        ("teaching", table(TeachingSection::default())),
        ("tuning", table(Tuning::default())),
        ("log", table(Log::default())),
        ("redis", table(Redis::default())),
        ("dashboard", table(Dashboard::default())),
        ("backup", table(Backup { directory: Some("backups".into()), ..Backup::default() })),
        ("tls", table(Tls::default())),
        ("auth", table(Auth { password_file: Some("password".into()), ..Auth::default() })),
    ];
    sections.into_iter().map(|(name, section)| (name.to_owned(), section)).collect()
});

const SERVER_KEYS: [&str; 9] = [
    "client",
    "peer",
    "http",
    "client_listen",
    "peer_listen",
    "http_listen",
    "sentinel",
    "sentinel_listen",
    "data",
];

pub(super) fn is_section(name: &str) -> bool {
    name == "cluster" || DEFAULTS.contains_key(name)
}

pub(super) fn is_setting(section: &str, key: &str) -> bool {
    DEFAULTS.get(section).is_some_and(|section| section.get(key).is_some())
}

pub(super) fn is_switch(key: &str) -> bool {
    DEFAULTS.values().any(|section| section.get(key).is_some_and(toml::Value::is_bool))
}

pub(super) fn is_text(key: &str) -> bool {
    SERVER_KEYS.contains(&key)
        || key == "hosts"
        || DEFAULTS.values().any(|section| section.get(key).is_some_and(toml::Value::is_str))
}

/// Every key, and the header of the section that it belongs in.
fn all_keys() -> Vec<(&'static str, String)> {
    let mut keys = vec![("id", "[cluster] or a [[server]]".to_owned())];
    keys.extend(SERVER_KEYS.map(|key| (key, "a [[server]]".to_owned())));
    for (name, section) in DEFAULTS.iter() {
        let settings = section.as_table().into_iter().flat_map(toml::Table::keys);
        keys.extend(settings.map(|key| (key.as_str(), format!("[{name}]"))));
    }
    keys
}

/// Explains a key that is not among the `valid` ones of the section that it is in.
pub(super) fn unknown_key(key: &str, valid: &[&str]) -> String {
    let all = all_keys();
    let section_of = |key: &str| all.iter().find(|(known, _)| *known == key).map(|(_, it)| it);
    if let Some(section) = section_of(key) {
        return format!("`{key}` is in the wrong place: it belongs in {section}");
    }
    if let Some(advice) = redis_settings::advice(key) {
        return format!("unknown key `{key}`, which is a setting of Redis: {advice}");
    }
    let word = key.to_ascii_lowercase().replace('-', "_");
    let everywhere: Vec<&str> = valid.iter().copied().chain(all.iter().map(|it| it.0)).collect();
    let without_unit = |known: &&str| known.rsplit_once('_').is_some_and(|(stem, _)| stem == word);
    let is_typo = |known: &&str| strsim::levenshtein(known, &word) <= 2;
    let meant = (nearest(&word, valid).filter(is_typo))
        .or_else(|| everywhere.iter().copied().find(without_unit))
        .or_else(|| nearest(&word, &everywhere).filter(is_typo))
        .or_else(|| nearest(&word, valid));
    match (meant, meant.filter(|meant| !valid.contains(meant)).and_then(section_of)) {
        (Some(meant), Some(section)) => {
            format!("unknown key `{key}`; did you mean `{meant}`, which belongs in {section}?")
        }
        (Some(meant), None) => format!("unknown key `{key}`; did you mean `{meant}`?"),
        (None, _) => format!("unknown key `{key}`; valid keys: {}", valid.join(", ")),
    }
}
