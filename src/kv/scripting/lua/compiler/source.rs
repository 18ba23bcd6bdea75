//! What must be known of a script's text before Lua's compiler reads it.

use crate::kv::scripting::lua::meter::Chains;

/// `a ^ b` is compiled as `a ^ MARKER ^ b`, and `a % b` as `a % MARKER ^ b`. In instrumented code,
/// `MARKER ^ b` is `b`.
pub(in crate::kv::scripting::lua) const OPERAND_MARKER: &str = "(operand)";

/// The cost of compiling and instrumenting one byte, and one more token.
const BYTE_STEPS: u64 = 2;
const TOKEN_STEPS: u64 = 60;

/// The cost of compiling `text`. The compiler cannot be interrupted, and in two places its time can
/// grow with the square of the text: in hash chains, and in the lists of pending jumps.
pub(in crate::kv::scripting::lua) fn compile_steps(text: &[u8]) -> u64 {
    let mut steps = BYTE_STEPS * text.len() as u64;
    let mut chains = Chains::default();
    // Upper bounds on the pending jumps: in total, and outside each open block.
    let mut jumps = 0;
    let mut outer_jumps = Vec::new();
    let mut breaks = 0;
    let mut rest = text;
    while let Some(token) = next_token(&mut rest) {
        let chain = match token {
            [b'"' | b'\'', inner @ .., _] => chains.insert_text(&unescape(inner)),
            [b'[', b'[' | b'=', ..] => chains.insert_text(long_string_contents(token)),
            [b'0'..=b'9', ..] | [b'.', b'0'..=b'9', ..] => {
                let number = str::from_utf8(token).ok().and_then(|it| it.parse().ok());
                number.map_or(0, |number| chains.insert_number(number))
            }
            [b'a'..=b'z' | b'A'..=b'Z' | b'_', ..] => chains.insert_text(token),
            _ => 0,
        };
        steps += TOKEN_STEPS + 2 * u64::from(chain);
        match token {
            b"if" | b"do" | b"function" | b"repeat" => outer_jumps.push(std::mem::take(&mut jumps)),
            b"end" | b"until" => jumps = outer_jumps.pop().unwrap_or(jumps),
            b"and" | b"or" | b"elseif" => {
                jumps += 1;
                steps += jumps / 2;
            }
            b"break" => {
                breaks += 1;
                steps += breaks / 2;
            }
            _ => {}
        }
    }
    steps
}

/// An upper bound on the memory that compiling takes. Computing `steps` takes memory too, so call
/// this with 0 steps first.
pub(in crate::kv::scripting::lua) fn compile_bytes(text_len: usize, steps: u64) -> usize {
    (24 * text_len).max(usize::try_from(2 * steps).unwrap_or(usize::MAX))
}

/// The compiler would compute `2 ^ 0.5` and `5.5 % 0.1` itself, in C, where the last bit of the
/// result differs between systems. A string among the operands keeps it from that.
pub(super) fn without_folding(text: &[u8]) -> Vec<u8> {
    if memchr::memchr2(b'^', b'%', text).is_none() {
        return text.to_vec();
    }
    let mut result = Vec::new();
    let mut rest = text;
    let mut copied = 0;
    while let Some(token) = next_token(&mut rest) {
        if token == b"^" || token == b"%" {
            let end = text.len() - rest.len();
            result.extend_from_slice(&text[copied..end]);
            result.extend_from_slice(format!("'{OPERAND_MARKER}'^").as_bytes());
            copied = end;
        }
    }
    result.extend_from_slice(&text[copied..]);
    result
}

/// Splits off a name, number, string or other character, and skips spaces and comments. Whether the
/// text is valid is left to Lua.
pub(super) fn next_token<'a>(rest: &mut &'a [u8]) -> Option<&'a [u8]> {
    loop {
        *rest = rest.trim_ascii_start();
        let Some(comment) = rest.strip_prefix(b"--") else { break };
        let len = long_string_len(comment).or_else(|| memchr::memchr2(b'\n', b'\r', comment));
        *rest = &comment[len.unwrap_or(comment.len())..];
    }
    let is_name = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'_';
    let len = match **rest {
        [] => return None,
        [quote @ (b'"' | b'\''), ..] => {
            let mut end = 1;
            while rest.get(end).is_some_and(|&byte| byte != quote) {
                end += if rest[end] == b'\\' { 2 } else { 1 };
            }
            rest.len().min(end + 1)
        }
        [b'[', ..] => long_string_len(rest).unwrap_or(1),
        [b'0'..=b'9', ..] | [b'.', b'0'..=b'9', ..] => {
            let is_sign = |pair: &[u8]| matches!(pair, [b'e' | b'E', b'+' | b'-']);
            let digits = rest.iter().take_while(|it| it.is_ascii_digit() || **it == b'.').count();
            let start =
                digits + if rest.get(digits..digits + 2).is_some_and(is_sign) { 2 } else { 0 };
            start + rest[start..].iter().take_while(|&&byte| is_name(byte)).count()
        }
        _ => rest.iter().take_while(|&&byte| is_name(byte)).count().max(1),
    };
    rest.split_off(..len)
}

/// The length of the `[==[ … ]==]` at the start of `text`.
fn long_string_len(text: &[u8]) -> Option<usize> {
    let level = text.strip_prefix(b"[")?.iter().take_while(|&&byte| byte == b'=').count();
    let contents = text[level + 1..].strip_prefix(b"[")?;
    let closing = [&b"]"[..], &text[1..=level], b"]"].concat();
    let end = memchr::memmem::find(contents, &closing);
    Some(end.map_or(text.len(), |end| end + 2 * closing.len()))
}

fn long_string_contents(token: &[u8]) -> &[u8] {
    let bracket_len = token[1..].iter().take_while(|&&byte| byte == b'=').count() + 2;
    let contents = token.get(bracket_len..token.len().saturating_sub(bracket_len)).unwrap_or(token);
    contents.strip_prefix(b"\n").unwrap_or(contents)
}

fn unescape(mut text: &[u8]) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(text.len());
    while let Some(&byte) = text.split_off_first() {
        let digits = text.iter().take(3).take_while(|it| it.is_ascii_digit()).count();
        bytes.push(match byte {
            b'\\' if digits > 0 => {
                let digits = text.split_off(..digits).unwrap_or_default();
                digits
                    .iter()
                    .fold(0u8, |sum, digit| sum.wrapping_mul(10).wrapping_add(digit - b'0'))
            }
            b'\\' => {
                let letter = text.split_off_first().copied().unwrap_or(byte);
                let control = b"abtnvfr".iter().position(|&it| it == letter);
                control.map_or(letter, |index| 7 + index as u8)
            }
            _ => byte,
        });
    }
    bytes
}
