//! Prints the grader's report: headings, and below them labelled fields.

use std::io::{self, Write};

use super::limits::{GRADER_MESSAGE_LINES_MAX, GRADER_SUSPECTS_SHOWN_MAX};
use super::{CourseError, Function, Submission, properties};

/// With a field's label, a line then fits into 100 columns.
const TEXT_COLUMNS: usize = 86;

pub(crate) struct Report<'a> {
    submission: &'a Submission<'a>,
    output: &'a mut dyn Write,
    /// The first failed write.
    result: io::Result<()>,
}

impl<'a> Report<'a> {
    pub(crate) fn new(submission: &'a Submission<'a>, output: &'a mut dyn Write) -> Report<'a> {
        Report { submission, output, result: Ok(()) }
    }

    pub(crate) fn finish(self) -> Result<(), CourseError> {
        self.result.map_err(|error| CourseError::Failed(format!("cannot write to stdout: {error}")))
    }

    pub(super) fn line(&mut self, text: &str) {
        if self.result.is_ok() {
            self.result = writeln!(self.output, "{text}").and_then(|()| self.output.flush());
        }
    }

    pub(super) fn heading(&mut self, text: &str) {
        self.line(&format!("\n{text}"));
    }

    pub(super) fn field(&mut self, label: &str, text: &str) {
        self.line(&format!("  {label:<10}{text}"));
    }

    /// A field that is wrapped between words.
    pub(super) fn paragraph(&mut self, mut label: &str, text: &str) {
        let mut line = String::new();
        for word in text.split_whitespace() {
            if !line.is_empty() && line.chars().count() + word.chars().count() > TEXT_COLUMNS {
                self.field(std::mem::take(&mut label), std::mem::take(&mut line).trim_end());
            }
            line += word;
            line += " ";
        }
        self.field(label, line.trim_end());
    }

    /// The start of what a checker or a panic has said, and where, if `location` is not empty.
    pub(super) fn message(&mut self, text: &str, location: &str) {
        let mut label = "found";
        for line in text.trim().lines().take(GRADER_MESSAGE_LINES_MAX) {
            let start: String = line.chars().take(3 * TEXT_COLUMNS).collect();
            let rest = if start.len() < line.len() { " …" } else { "" };
            self.paragraph(std::mem::take(&mut label), &format!("{start}{rest}"));
        }
        if !location.is_empty() {
            self.field("at", location);
        }
    }

    pub(super) fn property(&mut self, name: &str) {
        match properties::meaning(name) {
            Some(meaning) => self.paragraph("property", &format!("{name}: {meaning}")),
            None => self.paragraph("property", name),
        }
    }

    /// Where the most likely function is and which rule it implements, and then the next ones.
    pub(super) fn suspects(&mut self, functions: &[&Function]) {
        let Some((first, others)) = functions.split_first() else { return };
        self.field("suspect", &self.place(first));
        self.paragraph("rule", &format!("{}: {}", first.citation, first.rule));
        let mut label = "or else";
        for function in others.iter().take(GRADER_SUSPECTS_SHOWN_MAX - 1) {
            self.field(std::mem::take(&mut label), &self.place(function));
        }
    }

    /// Only the tags and sections of the functions' rules.
    pub(super) fn citations(&mut self, functions: &[&Function]) {
        let mut references: Vec<&str> = functions.iter().flat_map(|it| it.references()).collect();
        references.sort_by_key(|part| (!part.starts_with('['), *part));
        references.dedup();
        if !references.is_empty() {
            self.paragraph("rules", &references.join(", "));
        }
    }

    pub(super) fn unwritten(&mut self, functions: &[&Function]) {
        self.heading("Not written yet (see EXERCISE.md)");
        for function in functions {
            self.line("");
            self.field("function", &self.place(function));
            self.paragraph("rule", &format!("{}: {}", function.citation, function.rule));
            self.field("property", &function.properties[0]);
        }
    }

    /// Says why a program was stopped, and which functions have a loop.
    pub(super) fn endless(&mut self, why: &str) {
        self.field("found", why);
        for keyword in ["loop", "while"] {
            for function in self.submission.functions_with(&[keyword]) {
                self.field("suspect", &format!("the `{keyword}` in {}", self.place(function)));
            }
        }
    }

    fn place(&self, function: &Function) -> String {
        let line = self.submission.inspect(function, |body| format!(":{}", body.lines.start));
        format!("{}, {}{}", function.name, function.file, line.unwrap_or_default())
    }
}
