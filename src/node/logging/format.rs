//! The two forms of a log line: text for people, and JSON for log collectors.
//!
//! ```text
//! 2026-01-31T12:00:00.000Z INFO  n1 T7 L raft became leader
//! {"time":"2026-01-31T12:00:00.000Z","level":"info","server":1,"term":7,"role":"leader",…}
//! ```
//!
//! The `name=value` pairs in a message stay in the message. It may quote a key or a user name, and
//! a client could forge fields with those.

use log::Level;
use serde::Serialize;

use crate::config::limits::LOG_MESSAGE_BYTES_MAX;

/// What one log line says.
pub(super) struct Line<'a> {
    pub time: String,
    pub level: Level,
    /// 0 while the process does not know which server it is.
    pub server: u64,
    pub term: u64,
    /// The role letter.
    pub role: u8,
    pub target: &'a str,
    pub message: &'a str,
}

#[derive(Serialize)]
struct Object<'a> {
    time: String,
    level: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    server: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    term: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    role: Option<&'static str>,
    target: &'a str,
    message: String,
}

impl Line<'_> {
    pub fn to_text(&self) -> String {
        let Line { time, level, server, term, target, .. } = self;
        let role = char::from(self.role);
        let message = escaped(self.message);
        format!("{time} {level:<5} n{server} T{term} {role} {target} {message}")
    }

    pub fn to_json(&self) -> String {
        let role = match self.role {
            b'F' => Some("follower"),
            b'P' => Some("pre-candidate"),
            b'C' => Some("candidate"),
            b'L' => Some("leader"),
            _ => None,
        };
        let object = Object {
            time: self.time.clone(),
            level: self.level.as_str().to_ascii_lowercase(),
            server: Some(self.server).filter(|server| *server > 0),
            term: role.map(|_| self.term),
            role,
            target: self.target,
            message: truncated(self.message, String::push),
        };
        let json = serde_json::to_string(&object).expect("strings and numbers serialize");
        // JSON allows these characters in a string, but some readers end a line at them.
        let mut line = String::with_capacity(json.len());
        for character in json.chars() {
            if character.is_control() || matches!(character, '\u{2028}' | '\u{2029}') {
                line += &format!("\\u{:04x}", u32::from(character));
            } else {
                line.push(character);
            }
        }
        line
    }
}

/// Escapes control characters, so that a message cannot forge a line (S95), and truncates a long
/// message.
pub(super) fn escaped(message: &str) -> String {
    truncated(message, |text, character| match character.is_control() {
        true => text.extend(character.escape_default()),
        false => text.push(character),
    })
}

fn truncated(message: &str, append: fn(&mut String, char)) -> String {
    let mut text = String::with_capacity(message.len().min(LOG_MESSAGE_BYTES_MAX));
    for character in message.chars() {
        if text.len() >= LOG_MESSAGE_BYTES_MAX {
            text.push_str(" (truncated)");
            break;
        }
        append(&mut text, character);
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_cannot_break_a_json_line_or_forge_a_field() {
        let message = "a\",\"level\":\"error\"}\r\n{\\ \0\u{1b}\u{85}\u{2028} ö term=9";
        let time = crate::config::times::format_unix_ms(0);
        let line =
            Line { time, level: Level::Info, server: 2, term: 7, role: b'L', target: "t", message };
        let json = line.to_json();
        assert!(!json.contains(|it: char| it.is_control() || it == '\u{2028}'), "{json}");
        let object: serde_json::Value = serde_json::from_str(&json).expect("valid JSON");
        let expected = serde_json::json!({
            "time": "1970-01-01T00:00:00.000Z", "level": "info", "server": 2, "term": 7,
            "role": "leader", "target": "t", "message": message,
        });
        assert_eq!(object, expected);
    }
}
