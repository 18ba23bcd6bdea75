//! Weaves all mutants into a copy of a source file, so that one build contains them all.
//!
//! Each mutant's edits are applied to the original file on their own. Every function that they
//! change then gets its mutated body as an early return, guarded by the mutant's position:
//!
//! ```text
//! fn advance_commit_index(&mut self) { if is_active(17) { return { … }; }
//!     … the original body …
//! }
//! ```
//!
//! Because whole bodies are copied, an edit can be any change inside a function, and mutants can
//! overlap. The copies go on the line of the opening brace, which preserves the line numbers of
//! the original code. Two kinds of function cannot be mutated, so their callers or callees must be:
//! a `const fn`, and one that returns a closure inside an `impl Trait`.

use std::collections::BTreeMap;
use std::ops::Range;

use super::record::{Edit, Mutant};
use super::tokens::{Token, function_bodies, join, tokenize};

/// The modules that may be mutated. `lib.rs` replaces exactly these with their woven copies.
pub(super) const MODULES: [&str; 6] = ["kv", "node", "protocol", "raft", "server", "storage"];

/// Returns the woven text of every file that a mutant edits, or one message for each mutant and
/// file whose edits do not apply. `read` returns the original text of a file.
pub(super) fn weave_all(
    mutants: &[Mutant],
    read: impl Fn(&str) -> Option<String>,
) -> Result<BTreeMap<&'static str, String>, Vec<String>> {
    let mut woven = BTreeMap::new();
    let mut errors = Vec::new();
    for edit in mutants.iter().flat_map(|mutant| &mutant.edits) {
        woven.entry(edit.file).or_insert_with(|| {
            let in_module = |module| edit.file.starts_with(&format!("src/{module}/"));
            let source = read(edit.file).filter(|_| MODULES.iter().any(in_module));
            if source.is_none() {
                errors.push(format!("{}: no such file in {MODULES:?}", edit.file));
            }
            source.map(|it| weave_file(edit.file, &it, mutants, &mut errors)).unwrap_or_default()
        });
    }
    if errors.is_empty() { Ok(woven) } else { Err(errors) }
}

fn weave_file(file: &str, source: &str, mutants: &[Mutant], errors: &mut Vec<String>) -> String {
    let code = source.split("\n#[cfg(test)]\nmod tests {").next().unwrap_or(source);
    let original = tokenize(code);
    let mut guards: BTreeMap<usize, String> = BTreeMap::new();
    for (position, mutant) in mutants.iter().enumerate() {
        let edits: Vec<&Edit> = mutant.edits.iter().filter(|edit| edit.file == file).collect();
        if edits.is_empty() {
            continue;
        }
        match mutated_bodies(&original, &edits) {
            Ok(bodies) => {
                for (offset, body) in bodies {
                    let guard =
                        format!(" if crate::lab::is_active({position}) {{ return{body}; }}");
                    guards.entry(offset).or_default().push_str(&guard);
                }
            }
            Err(error) => errors.push(format!("{}: {file}: {error}", mutant.name)),
        }
    }
    let mut woven = source.to_owned();
    for (offset, guard) in guards.iter().rev() {
        woven.insert_str(*offset, guard);
    }
    woven
}

/// Applies one mutant's edits. Returns each changed function body, with the offset just after the
/// opening brace of the original.
fn mutated_bodies(original: &[Token], edits: &[&Edit]) -> Result<Vec<(usize, String)>, String> {
    let sides: Vec<_> = edits.iter().map(|edit| (without(edit, '+'), without(edit, '-'))).collect();
    let mut mutated = original.to_vec();
    for (find, replace) in &sides {
        let range = find_once(&mutated, &tokenize(find))?;
        mutated.splice(range, tokenize(replace));
    }
    let before = function_bodies(original);
    let after = function_bodies(&mutated);
    if outside(original, &before) != outside(&mutated, &after) {
        return Err("the edits unbalance brackets or change code outside a function body".into());
    }
    let changed: Vec<_> = (before.into_iter().zip(after))
        .map(|(before, after)| (&original[before], &mutated[after]))
        .filter(|(before, after)| significant(before) != significant(after))
        .map(|(before, after)| (before[0].offset + 1, join(after)))
        .collect();
    if changed.is_empty() { Err("the edits change nothing".into()) } else { Ok(changed) }
}

/// One side of an edit: the code of all lines that do not start with `sign`.
fn without(edit: &Edit, sign: char) -> String {
    let lines = edit.lines.iter().filter(|line| !line.starts_with(sign));
    lines.map(|line| &line[1..]).collect::<Vec<_>>().join("\n")
}

/// The tokens that count in a comparison. Commas do not, because rustfmt adds and removes them.
fn significant<'a>(tokens: &[Token<'a>]) -> Vec<&'a str> {
    tokens.iter().map(|token| token.text).filter(|text| *text != ",").collect()
}

/// The significant tokens before, between and after the function bodies.
fn outside<'a>(tokens: &[Token<'a>], bodies: &[Range<usize>]) -> Vec<Vec<&'a str>> {
    let starts = [0].into_iter().chain(bodies.iter().map(|body| body.end));
    let ends = bodies.iter().map(|body| body.start).chain([tokens.len()]);
    starts.zip(ends).map(|(start, end)| significant(&tokens[start..end])).collect()
}

fn find_once(tokens: &[Token], pattern: &[Token]) -> Result<Range<usize>, String> {
    let wanted = significant(pattern);
    if wanted.is_empty() {
        return Err("an edit needs a context line or a `-` line".into());
    }
    let positions: Vec<usize> = (0..tokens.len()).filter(|&at| tokens[at].text != ",").collect();
    let is_match = |window: &&[usize]| window.iter().map(|&at| &tokens[at].text).eq(&wanted);
    let matches: Vec<&[usize]> = positions.windows(wanted.len()).filter(is_match).collect();
    let [found] = matches[..] else {
        return Err(format!("{} matches instead of one for:{}", matches.len(), join(pattern)));
    };
    let end = found[found.len() - 1] + 1;
    let is_comma = |token: Option<&Token>| token.is_some_and(|token| token.text == ",");
    Ok(found[0]..end + usize::from(is_comma(pattern.last()) && is_comma(tokens.get(end))))
}
