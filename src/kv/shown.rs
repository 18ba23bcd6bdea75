//! How a key or a value is shown to a person: in LOG, in dumps of the log, and on the dashboard.
//!
//! Text in any script stays readable. Whatever is invisible or is not UTF-8 is escaped between
//! double quotes, so different bytes give different text, and the text is valid inline syntax.

use std::fmt::{self, Write};

use unicode_properties::{GeneralCategoryGroup, UnicodeGeneralCategory};

/// Unicode counts them as printable: the Hangul fillers, and the empty Braille pattern.
const BLANK_LETTERS: [char; 5] = ['\u{115f}', '\u{1160}', '\u{3164}', '\u{ffa0}', '\u{2800}'];

/// The zero-width non-joiner and joiner.
const JOINERS: [char; 2] = ['\u{200c}', '\u{200d}'];
const EMOJI_SELECTOR: char = '\u{fe0f}';
const KEYCAP: char = '\u{20e3}';

/// Displays bytes as one argument of a command.
pub(crate) struct Shown<'a> {
    start: &'a [u8],
    /// That of all bytes. It is stated if `start` is only a part of them.
    length: usize,
}

impl Shown<'_> {
    /// Shows at most `bytes_max` of `bytes`.
    pub(crate) fn new(bytes: &[u8], bytes_max: usize) -> Shown<'_> {
        Shown::of_start(bytes, bytes.len(), bytes_max)
    }

    /// Shows a value of `length` bytes. To end at a whole character, it needs one byte beyond
    /// `bytes_max` in `start`.
    pub(crate) fn of_start(start: &[u8], length: usize, bytes_max: usize) -> Shown<'_> {
        let end = start.len().min(bytes_max);
        let is_boundary = |at: &usize| start.get(*at).is_none_or(|byte| byte & 0xc0 != 0x80);
        let end = (end.saturating_sub(3)..=end).rfind(is_boundary).unwrap_or(end);
        Shown { start: &start[..end], length }
    }
}

impl fmt::Display for Shown<'_> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let is_plain = |text: &str| is_visible(text) && !text.contains([' ', '"', '\'', '\\', '…']);
        match str::from_utf8(self.start) {
            Ok(text) if !text.is_empty() && is_plain(text) => formatter.write_str(text)?,
            _ => write!(formatter, "{}", Quoted(self.start))?,
        }
        if self.start.len() < self.length {
            write!(formatter, "…({} bytes)", self.length)?;
        }
        Ok(())
    }
}

/// Displays bytes between double quotes, with escapes.
pub(crate) struct Quoted<'a>(pub(crate) &'a [u8]);

impl fmt::Display for Quoted<'_> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_char('"')?;
        for chunk in self.0.utf8_chunks() {
            for (character, is_visible) in characters(chunk.valid()) {
                if is_visible && !matches!(character, '"' | '\\') {
                    formatter.write_char(character)?;
                } else {
                    character.encode_utf8(&mut [0; 4]).as_bytes().escape_ascii().fmt(formatter)?;
                }
            }
            chunk.invalid().escape_ascii().fmt(formatter)?;
        }
        formatter.write_char('"')
    }
}

/// Whether no character of `text` is invisible.
pub(crate) fn is_visible(text: &str) -> bool {
    characters(text).all(|(_, is_visible)| is_visible)
}

/// Each character, and whether it is visible. Many scripts need combining marks, but one after an
/// ASCII letter is escaped: `u` with U+0308 looks exactly like `ü`, and is another key.
fn characters(text: &str) -> impl Iterator<Item = (char, bool)> {
    // The state is the previous character, if it is visible.
    text.char_indices().scan(None::<char>, move |previous, (at, character)| {
        let next = text[at + character.len_utf8()..].chars().next();
        let is_visible = match character {
            _ if character.is_ascii() => !character.is_ascii_control(),
            _ if BLANK_LETTERS.contains(&character) => false,
            _ if JOINERS.contains(&character) => {
                previous.is_some_and(can_join) && next.is_some_and(can_join)
            }
            EMOJI_SELECTOR if matches!(*previous, Some('0'..='9' | '#' | '*')) => {
                next == Some(KEYCAP)
            }
            _ => match character.general_category_group() {
                GeneralCategoryGroup::Mark => previous.is_some_and(|it| !it.is_ascii()),
                GeneralCategoryGroup::Separator | GeneralCategoryGroup::Other => false,
                _ => true,
            },
        };
        *previous = is_visible.then_some(character);
        Some((character, is_visible))
    })
}

/// Whether a joiner can change the shape of `character`: an emoji, or a part of a script from
/// Arabic to Sinhala. Anywhere else, a joiner would hide a difference between two keys.
fn can_join(character: char) -> bool {
    let is_symbol = matches!(character.general_category_group(), GeneralCategoryGroup::Symbol);
    matches!(character, '\u{600}'..='\u{dff}' | EMOJI_SELECTOR)
        || is_symbol && character > '\u{2000}'
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::protocol::wire::quoting;

    #[test]
    fn text_is_readable_and_what_is_invisible_is_escaped() {
        let shown = |bytes: &[u8]| Shown::new(bytes, 64).to_string();
        for text in ["Zürich", "東京", "हिन्दी", "ที่นี่", "שלום", "😀", "❤️"]
        {
            assert_eq!(shown(text.as_bytes()), text);
        }
        assert_eq!(shown("…(+5)".as_bytes()), r#""…(+5)""#, "it is no marker of omitted text");
        assert_eq!(shown(b"\0*"), r#""\x00*""#);
        assert_eq!([shown(b"\xff"), shown(br"\xff")], [r#""\xff""#, r#""\\xff""#]);
        assert_eq!(shown(b"Z\xc3\xbc\xc3"), r#""Zü\xc3""#);
        for hidden in [
            '\u{85}', '\u{a0}', '\u{200b}', '\u{2028}', '\u{202e}', '\u{feff}', '\u{308}',
            '\u{3164}',
        ] {
            assert!(shown(format!("u{hidden}").as_bytes()).is_ascii(), "{hidden:?}");
        }
    }

    #[test]
    fn a_joiner_or_selector_is_escaped_only_where_it_changes_nothing() {
        for text in ["👩\u{200d}💻", "1\u{fe0f}\u{20e3}", "می\u{200c}خواهم", "❤\u{fe0f}\u{200d}🔥"]
        {
            assert_eq!(Shown::new(text.as_bytes(), 64).to_string(), text);
        }
        for text in ["a\u{200d}b", "東\u{200d}京", "👩\u{200d}", "\u{200c}م", "1\u{fe0f}"] {
            assert!(!is_visible(text), "{text:?}");
        }
    }

    #[test]
    fn a_long_value_is_cut_between_characters() {
        assert_eq!(Shown::new("a😀😀".as_bytes(), 8).to_string(), "a😀…(9 bytes)");
        assert_eq!(Shown::new(&[0x80; 9], 4).to_string(), r#""\x80\x80\x80\x80"…(9 bytes)"#);
    }

    proptest! {
        #[test]
        fn the_text_parses_back_to_the_bytes(text: String, rest: Vec<u8>, has_rest: bool) {
            let bytes = [text.as_bytes(), if has_rest { &rest } else { &[] }].concat();
            let shown = Shown::new(&bytes, usize::MAX).to_string();
            prop_assert_eq!(quoting::split(shown.as_bytes(), 1), Ok(vec![bytes.into()]));
        }
    }
}
