//! Spells the numbers in a script's text so that the C library has nothing to round.
//!
//! `0.1` becomes `(3602879701896397/0x1p55)`. Lua's compiler folds that into one constant, so the
//! code is the same as if `strtod` had rounded correctly.

use std::ops::Range;

use super::source::next_token;
use crate::kv::scripting::lua::conversions;

/// A token that Lua's lexer must not see as it is.
enum Token {
    Number {
        value: f64,
        is_before_parenthesis: bool,
    },
    /// After a digit or a dot, the lexer would take this byte for a part of the token. It would
    /// then split the following text differently from [`next_token`].
    ZeroByte,
}

/// Calls `parse` with a text that means the same as `text`. The error is Lua's message.
pub(super) fn parse_exactly<T>(
    text: &[u8],
    parse: impl Fn(&[u8]) -> Result<T, String>,
) -> Result<T, String> {
    let tokens = find(text);
    if tokens.is_empty() {
        return parse(text);
    }
    // Parentheses could turn a syntax error, such as `f 0.5`, into a call. So the syntax is checked
    // with a zero in place of each number. The zero's exponent identifies the number, in case an
    // error quotes it.
    let with_zeros = replace(text, &tokens, |index, _, _| format!("0e{index}"));
    parse(&with_zeros).map_err(|message| {
        let original = message.rsplit_once(" near '0e").and_then(|(start, end)| {
            let (range, _) = tokens.get(end.strip_suffix('\'')?.parse::<usize>().ok()?)?;
            Some(format!("{start} near '{}'", text[range.clone()].escape_ascii()))
        });
        original.unwrap_or(message)
    })?;
    // A parenthesis after a number starts a statement, and must not become a call.
    parse(&replace(text, &tokens, |_, value, is_before_parenthesis| {
        exact(value) + if is_before_parenthesis { ";" } else { "" }
    }))
}

fn find(text: &[u8]) -> Vec<(Range<usize>, Token)> {
    let mut tokens = Vec::new();
    let mut rest = text;
    while let Some(token) = next_token(&mut rest) {
        let end = text.len() - rest.len();
        let start = end - token.len();
        let numeral = match token {
            [0] => {
                tokens.push((start..end, Token::ZeroByte));
                continue;
            }
            // The first dot is the end of `..`.
            [b'.', numeral @ ..] if text[..start].ends_with(b".") => numeral,
            [b'0'..=b'9' | b'.', ..] => token,
            _ => continue,
        };
        // Every C library refuses a malformed number.
        if !conversions::is_exact_integer(numeral)
            && let Some(value) = conversions::read(numeral)
        {
            let is_before_parenthesis = next_token(&mut { rest }) == Some(b"(");
            tokens.push((end - numeral.len()..end, Token::Number { value, is_before_parenthesis }));
        }
    }
    tokens
}

/// Spaces keep each replacement apart from its neighbors.
fn replace(
    text: &[u8],
    tokens: &[(Range<usize>, Token)],
    spell: fn(usize, f64, bool) -> String,
) -> Vec<u8> {
    let mut result = Vec::new();
    let mut copied = 0;
    for (index, (range, token)) in tokens.iter().enumerate() {
        let spelling = match *token {
            Token::Number { value, is_before_parenthesis } => {
                spell(index, value, is_before_parenthesis)
            }
            Token::ZeroByte => "\0".to_owned(),
        };
        for part in [&text[copied..range.start], b" ", spelling.as_bytes(), b" "] {
            result.extend_from_slice(part);
        }
        copied = range.end;
    }
    result.extend_from_slice(&text[copied..]);
    result
}

/// An expression of an integer below 2^53 and powers of two, for a number that is not negative.
fn exact(number: f64) -> String {
    if number.fract() == 0.0 && number < (1u64 << 53) as f64 {
        return (number as u64).to_string();
    }
    if number.is_infinite() {
        return "(2*0x1p1023)".to_owned();
    }
    let (fraction, exponent) = libm::frexp(number);
    let significand = (fraction * (1u64 << 53) as f64) as u64;
    let zeros = significand.trailing_zeros();
    let odd = significand >> zeros;
    let exponent = exponent - 53 + zeros as i32;
    match exponent {
        0.. => format!("({odd}*0x1p{exponent})"),
        -1000..0 => format!("({odd}/0x1p{})", -exponent),
        _ => format!("({odd}/0x1p1000/0x1p{})", -exponent - 1000),
    }
}
