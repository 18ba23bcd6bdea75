//! The `key: value` lines of STATUS. One row both prints and parses a field.
//!
//! The rows are in the order of the reply, and a key is the name of its field. A row without a
//! default is required. The compiler rejects a field that has no row.

use std::collections::BTreeMap;
use std::str::FromStr;

use super::{ROLES, RoleName, StatusDetails, StatusError, StatusReport};
use super::{number_or_dash, or_dash, value_of, yes};
use crate::config::naming;

/// Defines `print_fields` and `parse_fields`. The caller handles the field after `except`.
macro_rules! status_lines {
    ($report:ident $(except $other:ident)?; $($field:ident: $format:expr,)*) => {
        impl $report {
            pub(super) fn print_fields(&self) -> Vec<String> {
                let lines = [$($format.line(stringify!($field), &self.$field)),*];
                lines.into_iter().flatten().collect()
            }

            pub(super) fn parse_fields(lines: &[String]) -> Result<$report, StatusError> {
                $(let $field = $format.read(stringify!($field), lines)?;)*
                Ok($report { $($field,)* $($other: Vec::new())? })
            }
        }
    };
}

status_lines! {
    StatusReport except peers;
    server: plain(),
    cluster: plain(),
    version: plain(),
    role: role(),
    votes: yes_or_no(),
    term: plain(),
    leader: id_or_dash(),
    voted_for: id_or_dash(),
    commit: plain(),
    applied: plain(),
    last_index: plain(),
    durable_index: plain(),
    first_index: plain(),
    snapshot: plain(),
    snapshot_bytes: plain(),
    disk_full: yes_or_no(),
    memory_full: yes_or_no(),
    committed_in_term: yes_or_no(),
    connections: plain(),
    pending: plain(),
    pending_bytes: plain(),
}

status_lines! {
    StatusDetails;
    cluster_version: plain(),
    cluster_version_max: plain(),
    entry_time_ms: optional(),
    entry_memory_bytes: optional(),
    store_limit_bytes: optional(),
    entry_memory_limited_by: ids(),
    store_limited_by: ids(),
    small_read_replicas: ids(),
    upgrade_waits_for: ids(),
    admitted: ids(),
    read_replicas: ids(),
    vacated: ids(),
    removed: ids(),
    member_change_pending: yes_or_omitted(),
    health: optional(),
    authentication: on_or_omitted(),
    client_addresses: text_by_id(),
    peer_links: text_by_id(),
}

struct FieldFormat<T> {
    /// `None` omits the line.
    print: fn(&T) -> Option<String>,
    parse: fn(&str) -> Option<T>,
    default: Option<T>,
}

impl<T> FieldFormat<T> {
    fn new(print: fn(&T) -> Option<String>, parse: fn(&str) -> Option<T>) -> Self {
        FieldFormat { print, parse, default: None }
    }

    /// Sets the value for a line that is omitted.
    fn or(self, default: T) -> Self {
        FieldFormat { default: Some(default), ..self }
    }

    fn line(self, key: &str, value: &T) -> Option<String> {
        (self.print)(value).map(|text| format!("{key}: {text}"))
    }

    fn read(self, key: &'static str, lines: &[String]) -> Result<T, StatusError> {
        let text = lines.iter().find_map(|line| line.strip_prefix(key)?.strip_prefix(": "));
        let Some(text) = text else { return self.default.ok_or(StatusError::Missing(key)) };
        (self.parse)(text).ok_or_else(|| StatusError::Unreadable(format!("{key}: {text}")))
    }
}

fn plain<T: ToString + FromStr>() -> FieldFormat<T> {
    FieldFormat::new(|value: &T| Some(value.to_string()), |text| text.parse().ok())
}

fn optional<T: ToString + FromStr>() -> FieldFormat<Option<T>> {
    let print = |value: &Option<T>| value.as_ref().map(T::to_string);
    FieldFormat::new(print, |text| text.parse().ok().map(Some)).or(None)
}

fn role() -> FieldFormat<RoleName> {
    FieldFormat::new(|role: &RoleName| Some(role.to_string()), |word| value_of(&ROLES, word))
}

fn id_or_dash() -> FieldFormat<Option<u32>> {
    FieldFormat::new(|id| Some(or_dash(*id)), number_or_dash)
}

fn yes_or_no() -> FieldFormat<bool> {
    let parse = |word: &str| value_of(&[(true, "yes"), (false, "no")], word);
    FieldFormat::new(|value| Some(yes(*value).to_owned()), parse)
}

fn yes_or_omitted() -> FieldFormat<bool> {
    FieldFormat::new(|it: &bool| it.then(|| "yes".into()), |word| Some(word == "yes")).or(false)
}

fn on_or_omitted() -> FieldFormat<bool> {
    FieldFormat::new(|it: &bool| it.then(|| "on".into()), |word| Some(word == "on")).or(false)
}

/// `2 3`
fn ids() -> FieldFormat<Vec<u32>> {
    let print = |ids: &Vec<u32>| (!ids.is_empty()).then(|| naming::list(ids, " "));
    let parse = |text: &str| text.split(' ').map(|id| id.parse().ok()).collect();
    FieldFormat::new(print, parse).or(Vec::new())
}

/// `2=tls 3=plain`
fn text_by_id() -> FieldFormat<BTreeMap<u32, String>> {
    fn parse_pair(pair: &str) -> Option<(u32, String)> {
        let (id, text) = pair.split_once('=')?;
        Some((id.parse().ok()?, text.to_owned()))
    }
    let print = |map: &BTreeMap<u32, String>| {
        let pairs = map.iter().map(|(id, text)| format!("{id}={text}"));
        (!map.is_empty()).then(|| naming::list(pairs, " "))
    };
    FieldFormat::new(print, |text| text.split(' ').map(parse_pair).collect()).or(BTreeMap::new())
}
