//! A minimal Rust tokenizer: enough to compare code regardless of layout and to match braces.

use std::ops::Range;

/// A word, a string or character literal, or one punctuation character.
#[derive(Clone, Copy, Debug)]
pub(super) struct Token<'a> {
    pub text: &'a str,
    /// The byte offset in the text that the token came from.
    pub offset: usize,
    /// Whether whitespace or a comment precedes it. Distinguishes `& &` from `&&`.
    spaced: bool,
}

/// Splits code into tokens, dropping whitespace and comments.
pub(super) fn tokenize(code: &str) -> Vec<Token<'_>> {
    let mut tokens = Vec::new();
    let mut offset = 0;
    let mut spaced = true;
    while let Some(first) = code[offset..].chars().next() {
        let rest = &code[offset..];
        let blank = blank_length(rest);
        if blank > 0 {
            offset += blank;
            spaced = true;
            continue;
        }
        let length = literal_length(rest).unwrap_or_else(|| {
            rest.find(|next| !is_word(next)).unwrap_or(rest.len()).max(first.len_utf8())
        });
        tokens.push(Token { text: &rest[..length], offset, spaced });
        offset += length;
        spaced = false;
    }
    tokens
}

/// Joins tokens into one line of code.
pub(super) fn join(tokens: &[Token]) -> String {
    let mut line = String::new();
    for token in tokens {
        if token.spaced || (line.ends_with(is_word) && token.text.starts_with(is_word)) {
            line.push(' ');
        }
        line.push_str(token.text);
    }
    line
}

/// The body of each function, braces included. A nested function is part of the outer body.
pub(super) fn function_bodies(tokens: &[Token]) -> Vec<Range<usize>> {
    let mut bodies = Vec::new();
    let mut depth = 0;
    // The nesting depth of the function that is being read, and the start of its body.
    let mut function: Option<(i32, usize)> = None;
    for (at, token) in tokens.iter().enumerate() {
        let has_name = || tokens.get(at + 1).is_some_and(|next| next.text.starts_with(is_word));
        depth -= i32::from(matches!(token.text, ")" | "]" | "}"));
        match (token.text, function) {
            ("fn", None) if has_name() => function = Some((depth, at)),
            (";", Some((level, _))) if level == depth => function = None,
            ("{", Some((level, _))) if level == depth => function = Some((level, at)),
            ("}", Some((level, start))) if level == depth => {
                bodies.push(start..at + 1);
                function = None;
            }
            _ => {}
        }
        depth += i32::from(matches!(token.text, "(" | "[" | "{"));
    }
    bodies
}

fn is_word(character: char) -> bool {
    character.is_alphanumeric() || character == '_'
}

/// The length of the comment or whitespace at the start of `code`.
fn blank_length(code: &str) -> usize {
    if code.starts_with("//") {
        code.find('\n').unwrap_or(code.len())
    } else if code.starts_with("/*") {
        code.find("*/").map_or(code.len(), |end| end + 2)
    } else {
        code.len() - code.trim_start().len()
    }
}

/// The length of the string or character literal at the start of `code`, if there is one.
fn literal_length(code: &str) -> Option<usize> {
    let unprefixed = code.strip_prefix('b').unwrap_or(code);
    if let Some(raw) = unprefixed.strip_prefix('r') {
        let quoted = raw.trim_start_matches('#');
        let end = format!("\"{}", &raw[..raw.len() - quoted.len()]);
        let contents = quoted.strip_prefix('"')?;
        return Some(code.len() - contents.len() + contents.find(&end)? + end.len());
    }
    let quote = code.chars().next().filter(|first| matches!(first, '"' | '\''))?;
    let is_lifetime = quote == '\'' && !code.starts_with("'\\") && code.chars().nth(2)? != '\'';
    if is_lifetime {
        return None;
    }
    let mut characters = code.char_indices().skip(1);
    while let Some((at, character)) = characters.next() {
        if character == quote {
            return Some(at + 1);
        } else if character == '\\' {
            characters.next();
        }
    }
    None
}
