//! Recognizes what editors and word processors do to a file of commands.
//!
//! Arguments are arbitrary bytes, so nothing is ever converted. What precedes a command is skipped.
//! A line that would be split or stored differently than it looks is refused with the cause, and
//! plain quotes always let the same bytes through.

use std::ops::Range;

use super::quoting::{self, QuotingError};

pub(super) const BYTE_ORDER_MARK: &[u8] = "\u{feff}".as_bytes();

const QUOTES: [char; 10] = ['“', '”', '„', '‘', '’', '‚', '«', '»', '‹', '›'];

/// The opening and closing quotes of Windows-1252.
const LEGACY_QUOTES: [(u8, u8); 3] = [(0x93, 0x94), (0x84, 0x93), (0x91, 0x92)];

const NO_BREAK_SPACES: [char; 3] = ['\u{a0}', '\u{2007}', '\u{202f}'];
const ZERO_WIDTH_SPACES: [char; 2] = ['\u{200b}', '\u{2060}'];

const PROMPT: &str =
    "a line that starts with $ is for your shell; here, type a command such as HELP";
const REPLY: &str = "this line looks like a reply; type only the commands, such as GET color";
const UTF_16: &str = "the input is UTF-16 or UTF-32: save it as UTF-8";
const LONE_CR: &str = "lines end with CR alone: save the file with LF or CR LF";
const JOINED: &str =
    "a byte order mark within a line: if files were joined, end each with a newline";

/// What a line is.
pub(super) enum Line {
    /// A command or nothing, after this many bytes of indentation.
    Command {
        indent_bytes: usize,
    },
    Comment,
    /// It must not be executed, for this reason.
    Refused(String),
}

/// Classifies a line without its line ending.
pub(super) fn classify(line: &[u8]) -> Line {
    if is_utf_16(line) {
        return Line::Refused(UTF_16.to_owned());
    }
    match line.first() {
        Some(b'$') => return Line::Refused(PROMPT.to_owned()),
        Some(b'+' | b'-' | b':' | b'*') => return Line::Refused(REPLY.to_owned()),
        _ => {}
    }
    let is_ascii = line.is_ascii();
    let indent_bytes = if is_ascii { 0 } else { indent_bytes(line) };
    let rest = &line[indent_bytes..];
    if rest.iter().find(|byte| !matches!(byte, b' ' | b'\t')) == Some(&b'#') {
        // A comment must not swallow the commands after a line ending that is not one here.
        return match rest.trim_ascii_end() {
            comment if comment.contains(&b'\r') => Line::Refused(LONE_CR.to_owned()),
            comment if contains(comment, '\u{feff}') => Line::Refused(JOINED.to_owned()),
            _ => Line::Comment,
        };
    }
    match (!is_ascii).then(|| find_lookalike(rest)).flatten() {
        Some((at, why)) => Line::Refused(format!("column {}: {why}", indent_bytes + at + 1)),
        None => Line::Command { indent_bytes },
    }
}

/// Why `bytes` seem to be one endless or unfinished line, if the file's format explains it.
pub(super) fn missing_line_end(bytes: &[u8]) -> Option<&'static str> {
    if is_utf_16(bytes) {
        return Some(UTF_16);
    }
    // A final CR may be half of a CR LF.
    let bytes = bytes.strip_suffix(b"\r").unwrap_or(bytes);
    let has_bare_cr = quoting::bare_words(bytes).any(|word| bytes[word].contains(&b'\r'));
    let follows_quote = matches!(
        quoting::split(bytes, 64),
        Err(QuotingError::AfterQuote { column }) if bytes[column - 1] == b'\r'
    );
    let is_in_comment = bytes.starts_with(b"#") && bytes.contains(&b'\r');
    (has_bare_cr || follows_quote || is_in_comment).then_some(LONE_CR)
}

/// Whether an argument must be quoted to be read back, although it has no space or plain quote.
pub(super) fn needs_quotes(argument: &[u8]) -> bool {
    !argument.is_ascii() && (starts_with_quote(argument) || find_lookalike(argument).is_some())
}

/// A command is ASCII, so in these encodings every other byte is NUL. A line may start in the
/// middle of a character, because the LF before it has a NUL too.
fn is_utf_16(line: &[u8]) -> bool {
    matches!(
        line,
        [0xff, 0xfe, ..]
            | [0xfe, 0xff, ..]
            | [0]
            | [0, 0, ..]
            | [0, _, 0, ..]
            | [_, 0]
            | [_, 0, _, 0, ..]
            | [0, 0xff, 0xfe, ..]
    )
}

/// The length of the spaces of any kind and byte order marks at the start of a line.
fn indent_bytes(line: &[u8]) -> usize {
    let text = line.utf8_chunks().next().map_or("", |chunk| chunk.valid());
    let is_space = |it: char| it.is_whitespace() || ZERO_WIDTH_SPACES.contains(&it);
    let is_indent = |it: char| it == '\u{feff}' || it != '\r' && is_space(it);
    text.len() - text.trim_start_matches(is_indent).len()
}

/// The first unquoted word that is not what it looks like: its offset, and the reason.
fn find_lookalike(line: &[u8]) -> Option<(usize, &'static str)> {
    let words: Vec<Range<usize>> = quoting::bare_words(line).collect();
    // Where the last word with each kind of ending is. This keeps the search linear.
    let last = |ends: &dyn Fn(&[u8]) -> bool| words.iter().rposition(|it| ends(&line[it.clone()]));
    let last_closing = last(&ends_with_quote);
    let legacy = LEGACY_QUOTES.map(|(open, close)| (open, last(&|word| word.ends_with(&[close]))));
    let found = words.iter().enumerate().find_map(|(number, range)| {
        let word = &line[range.clone()];
        let is_closed = |closing: Option<usize>| {
            closing > Some(number) || closing == Some(number) && word.len() > 3
        };
        // Without a closing quote, ’ is an apostrophe and » a symbol.
        let is_quoted = starts_with_quote(word) && is_closed(last_closing)
            || ["“", "„"]
                .iter()
                .any(|it| word.strip_prefix(it.as_bytes()).is_some_and(|it| !it.is_empty()))
            || legacy.iter().any(|(open, closing)| word[0] == *open && is_closed(*closing));
        let why = if is_quoted {
            "a typographic quote: use plain quotes instead, or around it if it is data"
        } else if contains(word, '\u{feff}') {
            JOINED
        } else if NO_BREAK_SPACES.iter().any(|it| contains(word, *it)) || has_legacy_space(word) {
            "a no-break space: use a plain space, or quote the argument if it is data"
        } else if ZERO_WIDTH_SPACES.iter().any(|it| contains(word, *it)) {
            "a zero-width space: remove it, or quote the argument if it is data"
        } else if is_negative_number(word) {
            "a typographic dash before a number: use a plain -, or quote it if it is data"
        } else {
            return None;
        };
        Some((range.start, why))
    });
    found.or_else(|| match quoting::split(line, usize::MAX) {
        Err(QuotingError::Unclosed { column })
            if QUOTES.iter().any(|quote| contains(&line[column..], *quote)) =>
        {
            Some((column - 1, "the quote is not closed; a typographic quote does not close it"))
        }
        _ => None,
    })
}

fn starts_with_quote(word: &[u8]) -> bool {
    QUOTES.iter().any(|quote| word.starts_with(quote.encode_utf8(&mut [0; 4]).as_bytes()))
}

fn ends_with_quote(word: &[u8]) -> bool {
    let ends_with = |quote: &char| word.ends_with(quote.encode_utf8(&mut [0; 4]).as_bytes());
    QUOTES.iter().chain(&['"', '\'']).any(ends_with)
}

fn contains(word: &[u8], character: char) -> bool {
    word.utf8_chunks().any(|chunk| chunk.valid().contains(character))
}

/// Latin-1's no-break space between ASCII words. Other bytes would suggest binary data.
fn has_legacy_space(word: &[u8]) -> bool {
    let is_text = |part: &[u8]| !part.is_empty() && part.iter().all(u8::is_ascii_graphic);
    word.contains(&0xa0) && word.split(|byte| *byte == 0xa0).all(is_text)
}

/// Word processors turn the `-` of ` -5` into a dash.
fn is_negative_number(word: &[u8]) -> bool {
    let is_dash = |it| matches!(it, '\u{2010}'..='\u{2015}' | '\u{2212}');
    let digits = str::from_utf8(word).ok().and_then(|word| word.strip_prefix(is_dash));
    digits.is_some_and(|it| !it.is_empty() && it.bytes().all(|byte| byte.is_ascii_digit()))
}
