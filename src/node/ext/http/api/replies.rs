//! Reads replies in the line protocol, and keeps a bounded part of them as JSON.
//!
//! A value is quoted and escaped as in the logs and keys of the dashboard, unless it is plain text.

use serde_json::{Value, json};

use crate::kv::shown::{Quoted, is_visible};
use crate::protocol::wire::quoting;

/// The replies to one request are cut off after this size, except for the start of each.
const CONSOLE_REPLY_BYTES_MAX: usize = 2 * 1024 * 1024;

/// What each reply and each item of an array counts against the limit, besides its text.
const ITEM_BYTES: usize = 256;

/// This much of a line is kept even beyond the limit.
const LINE_BYTES_MIN: usize = 512;

/// The replies that have been received so far.
#[derive(Default)]
pub struct Replies {
    /// Each has a `type`, and `text` or `items`. `omitted` counts the bytes or items left out.
    pub complete: Vec<Value>,
    /// The arrays that have yet to end, the innermost last.
    open: Vec<Array>,
    /// The start of the current line, and the length of its rest.
    line: (Vec<u8>, usize),
    kept_bytes: usize,
}

struct Array {
    items: Vec<Value>,
    length: usize,
    items_received: usize,
    is_kept: bool,
}

/// An error in the form of a reply. `text` starts with its code.
pub fn error(text: &str) -> Value {
    json!({ "type": "error", "text": text })
}

impl Replies {
    pub fn push(&mut self, bytes: &[u8]) {
        for piece in bytes.split_inclusive(|byte| *byte == b'\n') {
            let text = piece.strip_suffix(b"\n").unwrap_or(piece);
            let bytes_max = CONSOLE_REPLY_BYTES_MAX.saturating_sub(self.kept_bytes);
            let (start, omitted) = &mut self.line;
            let kept = text.len().min(bytes_max.max(LINE_BYTES_MIN) - start.len());
            start.extend_from_slice(&text[..kept]);
            *omitted += text.len() - kept;
            if text.len() < piece.len() {
                self.end_line();
            }
        }
    }

    fn end_line(&mut self) {
        let (line, omitted) = std::mem::take(&mut self.line);
        let is_kept = self.kept_bytes < CONSOLE_REPLY_BYTES_MAX;
        self.kept_bytes += ITEM_BYTES + line.len();
        let line = String::from_utf8_lossy(line.strip_suffix(b"\r").unwrap_or(&line));
        let (sigil, text) = line.split_at_checked(1).unwrap_or(("+", &line));
        let reply = match (sigil, text.parse::<usize>()) {
            ("*", Ok(0)) => json!({ "type": "array", "items": [] }),
            ("*", Ok(length)) => {
                let array = Array { items: Vec::new(), length, items_received: 0, is_kept };
                return self.open.push(array);
            }
            ("_", _) => json!({ "type": "nil" }),
            (":", _) => json!({ "type": "integer", "text": text }),
            ("-", _) => error(text),
            ("+", _) if omitted > 0 => json!({ "type": "text", "text": text }),
            ("+", _) => json!({ "type": "text", "text": shown(text) }),
            _ => error(&line), // a line that looks like HTTP is answered in HTTP
        };
        self.add(with_omitted(reply, omitted), is_kept);
    }

    /// Adds `reply` to the innermost array, and ends each array that is then complete.
    fn add(&mut self, mut reply: Value, mut is_kept: bool) {
        while let Some(mut array) = self.open.pop() {
            array.items.extend(is_kept.then_some(reply));
            array.items_received += 1;
            if array.items_received < array.length {
                return self.open.push(array);
            }
            let omitted = array.length - array.items.len();
            reply = with_omitted(json!({ "type": "array" }), omitted);
            reply["items"] = Value::Array(array.items);
            is_kept = array.is_kept;
        }
        self.complete.push(reply);
    }
}

/// Spaces need no quotes, since HELP and the like reply with sentences. A value that starts with a
/// parenthesis does, or it could be taken for the console's `(nil)` or `(integer) 1`.
fn shown(text: &str) -> String {
    if text.starts_with('"') {
        let words = quoting::split(text.as_bytes(), 1).unwrap_or_default();
        return words.first().map_or(text.to_owned(), |value| Quoted(value).to_string());
    }
    let is_plain = is_visible(text) && !text.starts_with('(') && !text.ends_with(' ');
    if is_plain { text.to_owned() } else { Quoted(text.as_bytes()).to_string() }
}

fn with_omitted(mut reply: Value, count: usize) -> Value {
    if count > 0 {
        reply["omitted"] = count.into();
    }
    reply
}
