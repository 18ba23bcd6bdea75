//! Edits Rust source as text, so that its comments and layout stay.

use super::grader::Body;
use crate::lab::record::Edit;
use crate::lab::tokens::{Token, tokenize};

/// Replaces the body of the function `name` with `code`, which is not indented.
pub(super) fn replace_body(source: &str, name: &str, code: &str) -> Option<String> {
    let bytes = Body::find(source, name)?.bytes;
    let indent = indent_at(source, bytes.end - 1);
    let before = &source[..bytes.start];
    let after = &source[bytes.end..];
    let code: String = code.lines().map(|line| format!("{indent}    {line}\n")).collect();
    Some(format!("{before}{{\n{code}{indent}}}{after}"))
}

/// Applies one hunk of a mutant. Returns `None` unless it matches in exactly one place.
pub(super) fn apply(source: &str, edit: &Edit) -> Option<String> {
    let old_lines = || edit.lines.iter().filter(|line| !line.starts_with('+'));
    let wanted: Vec<Token> = old_lines().flat_map(|line| without_commas(&line[1..])).collect();
    let tokens = without_commas(source);
    let is_match = |window: &&[Token]| window.iter().zip(&wanted).all(|(a, b)| a.text == b.text);
    let mut matches = tokens.windows(wanted.len().max(1)).filter(is_match);
    let mut rest = matches.next().filter(|_| matches.next().is_none())?;

    // A hunk is written without the indentation that all its lines share.
    let first_line = &old_lines().next()?[1..];
    let indent = indent_at(source, rest[0].offset);
    let indent = indent.strip_suffix(indent_at(first_line, 0)).unwrap_or(indent);

    let mut edited = String::new();
    let mut copied = 0;
    let mut position = line_start(source, rest[0].offset);
    for run in edit.lines.chunk_by(|a, b| a.starts_with(' ') == b.starts_with(' ')) {
        let (added, old): (Vec<&str>, Vec<&str>) = run.iter().partition(|it| it.starts_with('+'));
        let old_tokens;
        (old_tokens, rest) =
            rest.split_at(old.iter().map(|it| without_commas(&it[1..]).len()).sum());
        let start = old_tokens.first().map_or(position, |first| line_start(source, first.offset));
        position = old_tokens.last().map_or(position, |last| line_end(source, last.offset));
        if run[0].starts_with(' ') {
            continue;
        }
        edited += &source[copied..start];
        for line in added.iter().filter(|line| !tokenize(&line[1..]).is_empty()) {
            edited += &format!("{indent}{}\n", &line[1..]);
        }
        copied = position;
    }
    Some(edited + &source[copied..])
}

/// Commas do not count in a comparison, because rustfmt adds and removes them.
fn without_commas(code: &str) -> Vec<Token<'_>> {
    tokenize(code).into_iter().filter(|token| token.text != ",").collect()
}

fn line_start(source: &str, offset: usize) -> usize {
    source[..offset].rfind('\n').map_or(0, |newline| newline + 1)
}

/// The start of the next line.
fn line_end(source: &str, offset: usize) -> usize {
    source[offset..].find('\n').map_or(source.len(), |newline| offset + newline + 1)
}

fn indent_at(source: &str, offset: usize) -> &str {
    let line = &source[line_start(source, offset)..];
    &line[..line.len() - line.trim_start_matches(' ').len()]
}
