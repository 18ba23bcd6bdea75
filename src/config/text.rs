//! Turns the bytes of a file into text, and names characters that a reader cannot see.

/// What is wrong with the file, and the byte offset in the text at which it is.
pub(super) struct Problem {
    pub offset: usize,
    pub text: String,
}

/// Decodes UTF-8, or UTF-16 that begins with a byte order mark. Invalid bytes become U+FFFD.
pub(crate) fn decode(bytes: &[u8]) -> String {
    encoding_rs::UTF_8.decode(bytes).0.into_owned()
}

/// Refuses decoded text whose file had another encoding. A path or a password in it would
/// otherwise change in silence.
pub(super) fn check_encoding(text: &str) -> Result<(), Problem> {
    let (offset, cause) = match (text.find('\0'), text.find(char::REPLACEMENT_CHARACTER)) {
        (Some(offset), _) => (offset, "binary, UTF-32, or UTF-16 without a byte order mark"),
        (None, Some(offset)) => (offset, "Latin-1, Windows-1252 or binary"),
        (None, None) => return Ok(()),
    };
    Err(Problem { offset, text: format!("this is not UTF-8 (is it {cause}?); save it as UTF-8") })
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
            '\u{2000}'..='\u{200a}' | '\u{3000}' => ("typographic space", "use a plain space"),
            '\u{1a}' => ("Ctrl-Z", "remove it"),
            '\u{feff}' => ("byte order mark", "remove it"),
            '\u{ad}' | '\u{200b}'..='\u{200f}' | '\u{2060}' => ("hidden character", "remove it"),
            _ => return None,
        };
        Some(format!("{problem} (it has a {name}, U+{:04X}: {advice})", u32::from(character)))
    };
    text.chars().find_map(describe).unwrap_or(problem)
}
