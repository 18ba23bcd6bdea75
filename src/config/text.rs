//! Turns a file as an editor saved it into the UTF-8 that the TOML parser needs.
//!
//! What has only one meaning is converted: UTF-16, byte order marks, line endings, and unusual
//! spaces outside strings. Comments may hold anything. Strings are never changed, and no line
//! changes its number.

use std::char::REPLACEMENT_CHARACTER;

/// What is wrong with the file, and the byte offset in the text at which it is.
pub(super) struct Problem {
    pub offset: usize,
    pub text: String,
}

/// Decodes UTF-8 or UTF-16, and ends every line with LF. Invalid bytes become U+FFFD, which
/// [`clean`] accepts only in comments.
pub(super) fn decode(bytes: &[u8]) -> String {
    let utf16 = |unit: fn([u8; 2]) -> u16| {
        let (pairs, rest) = bytes.as_chunks();
        let units: Vec<u16> = pairs.iter().copied().map(unit).collect();
        String::from_utf16_lossy(&units) + if rest.is_empty() { "" } else { "\u{fffd}" }
    };
    // Without a mark, the NUL beside the first character gives the byte order: it is ASCII.
    let text = match bytes {
        [0xff, 0xfe, ..] | [1..=0xff, 0, ..] => utf16(u16::from_le_bytes),
        [0xfe, 0xff, ..] | [0, ..] => utf16(u16::from_be_bytes),
        _ => String::from_utf8_lossy(bytes).into_owned(),
    };
    with_line_feeds(&text)
}

pub(super) fn with_line_feeds(text: &str) -> String {
    text.replace("\r\r\n", "\n").replace("\r\n", "\n").replace('\r', "\n")
}

/// Drops comments and invisible characters, and makes every space outside a string a plain one.
pub(super) fn clean(text: &str) -> Result<String, Problem> {
    let refuse = |offset, text: &str| Err(Problem { offset, text: text.to_owned() });
    let advice = "save the whole file as UTF-8";
    // Text in another encoding may follow a comment or hide its end, so comments count too.
    if let Some(offset) = text.find('\0') {
        let cause = "NUL bytes: the file is binary or UTF-32, or a part of it is UTF-16";
        return refuse(offset, &format!("{cause}; {advice}"));
    }
    let mut cleaned = String::with_capacity(text.len());
    let mut rest = text;
    while let Some(first) = rest.chars().next() {
        let offset = text.len() - rest.len();
        let length = match first {
            '#' => rest.find('\n').unwrap_or(rest.len()),
            '"' | '\'' => string_bytes(rest),
            _ => first.len_utf8(),
        };
        let (token, after) = rest.split_at(length);
        match first {
            '#' => {
                if let Some((_, joined)) = token.split_once('\u{feff}')
                    && !joined.trim_start().starts_with('#')
                {
                    let cause = "a byte order mark within a comment: two files were joined";
                    return refuse(offset, &format!("{cause}; end the first with a newline"));
                }
            }
            _ if token.contains(REPLACEMENT_CHARACTER) => {
                let cause = "this line is not UTF-8 (is it Latin-1, Windows-1252 or UTF-16?)";
                return refuse(offset, &format!("{cause}; {advice}"));
            }
            // DOS tools end a file with Ctrl-Z.
            '\u{feff}' | '\u{200b}' | '\u{2060}' | '\u{1a}' => {}
            '\u{85}' | '\u{2028}' | '\u{2029}' => cleaned.push(first),
            _ if !first.is_ascii() && first.is_whitespace() => cleaned.push(' '),
            _ => cleaned.push_str(token),
        }
        rest = after;
    }
    Ok(cleaned)
}

/// The length of the TOML string at the start of `text`. An unclosed one ends with its line.
fn string_bytes(text: &str) -> usize {
    let bytes = text.as_bytes();
    let quote = bytes[0];
    let is_multi_line = bytes.starts_with(&[quote; 3]);
    let mut at = if is_multi_line { 3 } else { 1 };
    while let Some(byte) = bytes.get(at) {
        let quotes = bytes[at..].iter().take_while(|byte| **byte == quote).count();
        match byte {
            b'\\' if quote == b'"' => at += 2,
            b'\n' if !is_multi_line => return at,
            _ if quotes > 0 && !is_multi_line => return at + 1,
            _ if quotes >= 3 => return at + quotes,
            _ => at += 1,
        }
    }
    text.len()
}

/// Adds to `problem` the first character of `text` that only looks like ASCII, which a reader of
/// the message could not see otherwise.
pub(super) fn with_lookalike(problem: String, text: &str) -> String {
    let describe = |character: char| {
        let (name, advice) = match character {
            '“' | '”' | '„' | '‘' | '’' | '‚' | '«' | '»' => {
                ("typographic quote", "use a plain \"")
            }
            '\u{2010}'..='\u{2015}' | '\u{2212}' => ("typographic dash", "use a plain -"),
            '\u{a0}' | '\u{2007}' | '\u{202f}' => ("no-break space", "remove it"),
            '\u{feff}' => ("byte order mark", "remove it"),
            '\u{ad}' | '\u{200b}'..='\u{200f}' | '\u{2060}' => ("hidden character", "remove it"),
            _ => return None,
        };
        Some(format!("{problem} (it has a {name}, U+{:04X}: {advice})", u32::from(character)))
    };
    text.chars().find_map(describe).unwrap_or(problem)
}
