//! CONFIG SET. Only `maxmemory`, the slow log and `notify-keyspace-events` have an effect.
//!
//! Applications and test suites also set how Redis encodes values and frees memory. No reply
//! depends on that, so those settings are accepted, and kept only for CONFIG GET. Any other setting
//! would change what a client sees, and is refused.

use super::server::admin;
use super::{CommandId, Context, Invocation, Parsed, unknown};
use crate::config::limits::SLOW_ENTRIES_MAX;
use crate::config::redis_settings;
use crate::kv::bytes::{Bytes, parse_integer};
use crate::kv::commands::is;
use crate::kv::store::Notifications;
use crate::protocol::types::{AdminCommand, InvalidRequest, Settings, SlowLogSettings};

/// A setting of Redis that has no effect here.
pub(crate) struct IgnoredSetting {
    /// Its name, and any older one.
    pub names: &'static [&'static str],
    /// The default of Redis. A new value must be of the same kind: a number, yes or no, or text.
    pub default: &'static str,
}

const fn ignored(names: &'static [&'static str], default: &'static str) -> IgnoredSetting {
    IgnoredSetting { names, default }
}

pub(crate) const IGNORED_SETTINGS: &[IgnoredSetting] = &[
    ignored(&["hash-max-listpack-entries", "hash-max-ziplist-entries"], "512"),
    ignored(&["hash-max-listpack-value", "hash-max-ziplist-value"], "64"),
    ignored(&["list-max-listpack-size", "list-max-ziplist-size"], "-2"),
    ignored(&["list-max-ziplist-entries"], "512"),
    ignored(&["list-max-ziplist-value"], "64"),
    ignored(&["list-compress-depth"], "0"),
    ignored(&["set-max-intset-entries"], "512"),
    ignored(&["set-max-listpack-entries"], "128"),
    ignored(&["set-max-listpack-value"], "64"),
    ignored(&["zset-max-listpack-entries", "zset-max-ziplist-entries"], "128"),
    ignored(&["zset-max-listpack-value", "zset-max-ziplist-value"], "64"),
    ignored(&["stream-node-max-bytes"], "4096"),
    ignored(&["stream-node-max-entries"], "100"),
    ignored(&["hll-sparse-max-bytes"], "3000"),
    ignored(&["lazyfree-lazy-eviction"], "no"),
    ignored(&["lazyfree-lazy-expire"], "no"),
    ignored(&["lazyfree-lazy-server-del"], "no"),
    ignored(&["lazyfree-lazy-user-del"], "no"),
    ignored(&["lazyfree-lazy-user-flush"], "no"),
    ignored(&["replica-lazy-flush", "slave-lazy-flush"], "no"),
    ignored(&["aof-use-rdb-preamble"], "yes"),
    ignored(&["activedefrag"], "no"),
    ignored(&["activerehashing"], "yes"),
    ignored(&["rdbcompression"], "yes"),
    ignored(&["rdb-key-save-delay"], "0"),
    ignored(&["sanitize-dump-payload"], "no"),
    ignored(&["save"], ""),
];

/// Settings of Redis that describe this server: every write is synced, and nothing is evicted.
/// Setting one to its value succeeds.
pub(crate) const FIXED_SETTINGS: [(&str, &str); 6] = [
    ("appendfsync", "always"),
    ("appendonly", "yes"),
    ("databases", "16"),
    ("latency-monitor-threshold", "0"),
    ("maxmemory-policy", "noeviction"),
    ("timeout", "0"),
];

const MAX_MEMORY: &str = "maxmemory";

/// The longest value of a setting that is text.
const TEXT_BYTES_MAX: usize = 128;

/// CONFIG SET name value [name value …]. Sets all, or none.
pub(super) fn set(context: &Context<'_>, words: &[Bytes]) -> Parsed<Invocation> {
    let find = |word: &Bytes| {
        names().find(|name| is(word, name)).ok_or_else(|| {
            let advice = str::from_utf8(word).map(advice).unwrap_or_default();
            let word = unknown::shown(word, context.has_users);
            let text =
                format!("Unknown option or number of arguments for CONFIG SET - '{word}'{advice}");
            InvalidRequest::Other(text)
        })
    };
    let names: Vec<&str> = words.iter().step_by(2).map(find).collect::<Result<_, _>>()?;
    let (pairs, []) = words.as_chunks::<2>() else {
        return Err(InvalidRequest::Pairs { command: "CONFIG SET", got: words.len() });
    };
    let mut settings = Box::default();
    for (name, [_, value]) in names.into_iter().zip(pairs) {
        if let Err(reason) = set_one(name, value, &mut settings) {
            // As in Redis, this does not abort a transaction.
            let text =
                format!("CONFIG SET failed (possibly related to argument '{name}') - {reason}");
            return Ok(Invocation::Reply(InvalidRequest::Other(text).into()));
        }
    }
    admin(AdminCommand::Configure(settings))
}

/// The one form of CONFIG SET that a user may try without the right to it. Only the server can
/// tell whether `notify-keyspace-events` already has the value.
pub(in crate::protocol) fn set_without_right(words: &[Bytes]) -> Option<(CommandId, Invocation)> {
    let [command, subcommand, name, value] = words else { return None };
    if !(is(command, "CONFIG") && is(subcommand, "SET") && is(name, Notifications::NAME)) {
        return None;
    }
    let notifications = Some(Notifications::parse(value)?);
    let settings = Box::new(Settings { notifications, lacks_right: true, ..Settings::default() });
    CommandId::find(command)?
        .subcommand(subcommand)
        .zip(admin(AdminCommand::Configure(settings)).ok())
}

/// The end of an error about this setting.
fn advice(name: &str) -> String {
    redis_settings::advice(name).map(|advice| format!("; {advice}")).unwrap_or_default()
}

fn names() -> impl Iterator<Item = &'static str> {
    let ignored = IGNORED_SETTINGS.iter().flat_map(|setting| setting.names).copied();
    let slow_log = [SlowLogSettings::THRESHOLD, SlowLogSettings::ENTRIES_MAX];
    ignored
        .chain(slow_log)
        .chain(FIXED_SETTINGS.map(|(name, _)| name))
        .chain([MAX_MEMORY, Notifications::NAME])
}

fn set_one(name: &str, value: &[u8], settings: &mut Settings) -> Result<(), String> {
    let Settings { slow_log, max_memory_bytes, ignored, notifications, .. } = settings;
    if name == SlowLogSettings::THRESHOLD {
        slow_log.threshold_us = Some(number(value, -1, i64::MAX)?);
    } else if name == SlowLogSettings::ENTRIES_MAX {
        slow_log.entries_max = usize::try_from(number(value, 0, SLOW_ENTRIES_MAX as i64)?).ok();
    } else if name == MAX_MEMORY {
        *max_memory_bytes = Some(size(value)?);
    } else if name == Notifications::NAME {
        let invalid = "Invalid event class character. Use 'Ag$lshzxeKEtmdn'.";
        *notifications = Some(Notifications::parse(value).ok_or(invalid)?);
    } else if let Some(setting) = IGNORED_SETTINGS.iter().find(|it| it.names.contains(&name)) {
        ignored.retain(|(earlier, _)| *earlier != setting.names[0]);
        ignored.push((setting.names[0], setting.parse(value)?));
    } else if !FIXED_SETTINGS.iter().any(|(fixed, only)| *fixed == name && is(value, only)) {
        return Err(format!("can't set immutable config{}", advice(name)));
    }
    Ok(())
}

impl IgnoredSetting {
    /// The value as CONFIG GET shows it.
    fn parse(&self, value: &[u8]) -> Result<String, String> {
        let text = String::from_utf8_lossy(value).to_ascii_lowercase();
        match self.default {
            "" if text.len() <= TEXT_BYTES_MAX => Ok(text),
            "" => Err(format!("argument must have at most {TEXT_BYTES_MAX} bytes")),
            "yes" | "no" if text == "yes" || text == "no" => Ok(text),
            "no" if self.names == ["sanitize-dump-payload"] && text == "clients" => Ok(text),
            "yes" | "no" => Err("argument must be 'yes' or 'no'".to_owned()),
            default if default.starts_with('-') => {
                number(value, i32::MIN.into(), i32::MAX.into()).map(|it| it.to_string())
            }
            _ => size(value).map(|it| it.to_string()),
        }
    }
}

const NOT_INTEGER: &str = "argument couldn't be parsed into an integer";

fn number(value: &[u8], min: i64, max: i64) -> Result<i64, String> {
    let number = parse_integer(value).ok_or(NOT_INTEGER)?;
    let is_in_range = (min..=max).contains(&number);
    is_in_range
        .then_some(number)
        .ok_or(format!("argument must be between {min} and {max} inclusive"))
}

/// A number of 0 or more, with an optional unit such as `kb`.
fn size(value: &[u8]) -> Result<u64, String> {
    let text = String::from_utf8_lossy(value).to_ascii_lowercase();
    let digits = text.trim_end_matches(char::is_alphabetic);
    let unit = unit_bytes(&text[digits.len()..]).ok_or(NOT_INTEGER)?;
    Ok(number(digits.as_bytes(), 0, i64::MAX)?.saturating_mul(unit).unsigned_abs())
}

fn unit_bytes(unit: &str) -> Option<i64> {
    Some(match unit {
        "" | "b" => 1,
        "k" => 1_000,
        "m" => 1_000_000,
        "g" => 1_000_000_000,
        "kb" => 1 << 10,
        "mb" => 1 << 20,
        "gb" => 1 << 30,
        _ => return None,
    })
}
