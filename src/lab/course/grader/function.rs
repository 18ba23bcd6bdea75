//! The functions that a student writes, and where they are in the source.

use std::ops::Range;

use super::tokens::{function_bodies, tokenize};

/// A function that the student writes.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Function {
    pub name: String,
    pub file: String,
    /// The tags and sections, such as `[L4] §5.4.2`.
    pub citation: String,
    pub rule: String,
    pub properties: Vec<String>,
}

impl Function {
    /// The parts of the citation: each tag, and then each section or figure.
    pub fn references(&self) -> impl Iterator<Item = &str> {
        self.citation.split_inclusive(']').flat_map(|part| part.split(", ")).map(str::trim)
    }

    /// Its line in a copy's description of the exercise.
    pub fn to_line(&self) -> String {
        let Function { name, file, citation, rule, properties } = self;
        format!("{name}\t{file}\t{citation}\t{rule}\t{}\n", properties.join("\t"))
    }

    /// The inverse of `to_line`.
    pub fn from_line(line: &str) -> Option<Function> {
        let mut fields = line.split('\t').map(str::to_owned);
        let name = fields.next()?;
        let file = fields.next()?;
        let citation = fields.next()?;
        let rule = fields.next()?;
        let properties = [fields.next()?].into_iter().chain(fields).collect();
        Some(Function { name, file, citation, rule, properties })
    }
}

/// The body of a function.
pub(crate) struct Body<'a> {
    name: &'a str,
    /// Its place in the source, braces included.
    pub bytes: Range<usize>,
    /// The numbers of the lines from `fn` to the closing brace.
    pub lines: Range<usize>,
    /// The code, without its comments.
    pub tokens: Vec<&'a str>,
}

impl<'a> Body<'a> {
    /// The body of the function `name`, if `source` has exactly one such function.
    pub fn find(source: &'a str, name: &str) -> Option<Body<'a>> {
        let tokens = tokenize(source);
        let line_at = |offset: usize| source[..offset].matches('\n').count() + 1;
        let describe = |range: Range<usize>| {
            let keyword = tokens[..range.start].iter().rposition(|token| token.text == "fn")?;
            let bytes = tokens[range.start].offset..tokens[range.end - 1].offset + 1;
            Some(Body {
                name: tokens[keyword + 1].text,
                lines: line_at(tokens[keyword].offset)..line_at(bytes.end) + 1,
                bytes,
                tokens: tokens[range].iter().map(|token| token.text).collect(),
            })
        };
        let bodies = function_bodies(&tokens).into_iter().filter_map(describe);
        let mut named = bodies.filter(|body| body.name == name);
        named.next().filter(|_| named.next().is_none())
    }

    /// Whether the code has these tokens in a row.
    pub fn contains(&self, tokens: &[&str]) -> bool {
        self.tokens.windows(tokens.len()).any(|window| window == tokens)
    }
}
