//! Rewrites values such as `"100MB"`, `"5s"` and `"n2"` as the plain numbers that settings are.
//!
//! The end of a key's name gives its unit, so a new setting needs nothing here. Values are replaced
//! in the text, which keeps the line numbers of later errors right.

use std::ops::Range;
use std::time::Duration;

use toml::Spanned;
use toml::de::{DeTable, DeValue};

use super::text::Problem;
use super::units::{parse_bytes, parse_duration, parse_number, parse_server_id};

/// A part of the text, and its replacement.
type Edit = (Range<usize>, String);

/// Returns `text`, whose parsed form is `document`, with plain values.
pub(super) fn to_plain(text: &str, document: &DeTable<'_>) -> Result<String, Problem> {
    let mut edits = Vec::new();
    for (name, section) in document {
        let name: &str = name.get_ref();
        let refuse = |text: String| Err(Problem { offset: section.span().start, text });
        match (name, section.get_ref()) {
            ("server", DeValue::Table(_)) => {
                return refuse("write [[server]], with two brackets, for each server".to_owned());
            }
            ("server", DeValue::Array(servers)) => {
                for id in servers.iter().filter_map(|server| server.get_ref().get("id")) {
                    rewrite("id", id, &mut edits)?;
                }
            }
            (_, DeValue::Array(_)) if super::suggest::is_section(name) => {
                return refuse(format!("write [{name}], with single brackets, and only once"));
            }
            (_, DeValue::Table(settings)) => {
                // A misplaced or misspelled key is a better error than its value.
                for (key, value) in settings {
                    if super::suggest::is_setting(name, key.get_ref()) {
                        check_shape(key.get_ref(), value)?;
                        rewrite(key.get_ref(), value, &mut edits)?;
                    }
                }
            }
            _ => {}
        }
    }
    edits.sort_by_key(|(span, _)| span.start);
    let mut plain = text.to_owned();
    for (span, replacement) in edits.into_iter().rev() {
        let line_feeds = "\n".repeat(text[span.clone()].matches('\n').count());
        plain.replace_range(span, &(replacement + &line_feeds));
    }
    Ok(plain)
}

/// Serde would silently drop the surplus elements of an array, and give no example of a table.
fn check_shape(key: &str, value: &Spanned<DeValue<'_>>) -> Result<(), Problem> {
    if key == "database_bytes" && value.get_ref().as_table().is_none() {
        let text = format!("`{key}` takes a size for each database, as in {{ 1 = \"200MiB\" }}");
        return Err(Problem { offset: value.span().start, text });
    }
    let count = value.get_ref().as_array().map_or(1, |array| array.len());
    if key != "election_ms" || count == 2 {
        return Ok(());
    }
    let text = format!("`{key}` takes two values, as in [300, 500], but has {count}");
    Err(Problem { offset: value.span().start, text })
}

fn rewrite(key: &str, value: &Spanned<DeValue<'_>>, edits: &mut Vec<Edit>) -> Result<(), Problem> {
    match value.get_ref() {
        DeValue::Array(items) => items.iter().try_for_each(|item| rewrite(key, item, edits)),
        DeValue::Table(items) => items.values().try_for_each(|item| rewrite(key, item, edits)),
        DeValue::String(text) if !super::suggest::is_text(key) => {
            let offset = value.span().start;
            let plain = plain_value(key, text);
            let plain = plain.map_err(|why| Problem { offset, text: format!("`{key}`: {why}") })?;
            edits.push((value.span(), plain));
            Ok(())
        }
        _ => Ok(()),
    }
}

/// The TOML number or boolean that `text` means as the value of `key`.
pub(super) fn plain_value(key: &str, text: &str) -> Result<String, String> {
    let number = match key.rsplit('_').next() {
        Some("id") => parse_server_id(text).map(u64::from),
        Some("bytes") => parse_bytes(text),
        Some("ms") => parse_duration(text, Duration::from_millis(1)),
        Some("s") => parse_duration(text, Duration::from_secs(1)),
        _ if super::suggest::is_switch(key) => {
            let switch = text.trim().to_ascii_lowercase().parse::<bool>();
            return switch.map(|it| it.to_string()).map_err(|_| "write true or false".to_owned());
        }
        _ => parse_number(text),
    }?;
    match i64::try_from(number) {
        Ok(number) => Ok(number.to_string()),
        Err(_) => Err(format!("{text:?} is too large")),
    }
}
