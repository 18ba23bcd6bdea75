//! The format of a mutant record, and its parser.
//!
//! ```text
//! mutant:  commit-old-term                  the name on the command line
//! rule:    Only an entry of the current term commits by counting replicas.
//! source:  [L4], §5.4.2, Figure 8           a citation, or the failure that the rule prevents
//! breaks:  Leader Completeness              one line for each property that may break
//! @@ src/raft/commit.rs
//! -if index > self.commit_index && self.log.term_at(index) == Some(self.current_term) {
//! +if index > self.commit_index {
//!      self.commit_to(index);
//! ```
//!
//! An indented line continues the field above it, and a line that starts with `#` is a comment.
//! Each `@@` starts an edit, written like a hunk of a unified diff. Its context and `-` lines must
//! occur exactly once in the file, not counting the file's unit tests. Whitespace, commas and
//! comments are ignored in that comparison, so reformatting the code does not break a record.

/// One deliberate bug.
#[derive(Debug, Default)]
pub(super) struct Mutant {
    pub name: String,
    pub rule: String,
    pub source: String,
    pub properties: Vec<&'static str>,
    pub edits: Vec<Edit>,
}

/// One hunk of a mutant's diff.
#[derive(Debug)]
pub(super) struct Edit {
    /// The path from the root of the repository.
    pub file: &'static str,
    /// Each line starts with `-`, `+` or a space.
    pub lines: Vec<&'static str>,
}

/// Parses a file of records.
pub(super) fn parse(text: &'static str) -> Result<Vec<Mutant>, String> {
    let mut mutants: Vec<Mutant> = Vec::new();
    let mut last_key = "";
    for (number, line) in (1..).zip(text.lines()) {
        if line.trim().is_empty() || line.starts_with('#') {
            continue;
        }
        if line.starts_with("mutant:") {
            mutants.push(Mutant::default());
        }
        let malformed = || format!("line {number} is neither a field nor part of an edit: {line}");
        let mutant = mutants.last_mut().ok_or_else(malformed)?;
        if let Some(file) = line.strip_prefix("@@ ") {
            mutant.edits.push(Edit { file: file.trim(), lines: Vec::new() });
        } else if let Some(edit) = mutant.edits.last_mut() {
            if !line.starts_with([' ', '-', '+']) {
                return Err(malformed());
            }
            edit.lines.push(line);
        } else {
            let (key, value) = match line.starts_with(' ') {
                true => (last_key, line),
                false => line.split_once(':').ok_or_else(malformed)?,
            };
            last_key = key;
            mutant.add_to_field(key, value.trim()).ok_or_else(malformed)?;
        }
    }
    Ok(mutants)
}

impl Mutant {
    /// Returns `None` if there is no such field.
    fn add_to_field(&mut self, key: &str, value: &'static str) -> Option<()> {
        let field = match key {
            "mutant" => &mut self.name,
            "rule" => &mut self.rule,
            "source" => &mut self.source,
            "breaks" => {
                self.properties.push(value);
                return Some(());
            }
            _ => return None,
        };
        if !field.is_empty() {
            field.push(' ');
        }
        field.push_str(value);
        Some(())
    }
}
