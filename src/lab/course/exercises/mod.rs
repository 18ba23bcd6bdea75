//! The exercises. Each is a Markdown file, which becomes the student's `EXERCISE.md`.
//!
//! The same file tells the grader what to remove and how to explain it. A heading with a name in
//! backticks starts a function. Its section has, in this order:
//!
//! 1. a list with the function's `File`, its `Rule`, and the properties that it `Upholds`;
//! 2. what the function must achieve, if its rule and its documentation leave that open;
//! 3. a paragraph that starts with `Hint:` and names the calls, which only `--hints` hands out;
//! 4. a block of Rust that replaces the body, if a bare `todo!()` will not do. This *skeleton*
//!    keeps what is not the paper's: the calls to extensions, events and assertions.

use super::grader::{DEBUG, FORWARDING, Function};
use crate::lab::Rule;

/// One exercise of the course.
#[derive(Debug)]
pub struct Exercise {
    /// Its name on the command line.
    pub name: &'static str,
    text: &'static str,
    /// The exercises that this one combines.
    parts: &'static [&'static str],
}

const FUNCTION_HEADING: &str = "\n## `";

const TASK: &str = "
Replace each `todo!()` in the functions below. Their documentation is still above them. Keep the
code around a `todo!()`: it calls extensions of the protocol and records events, and you need not
read what it calls. The last section says how to grade your work.
";

impl Exercise {
    /// All exercises, in the order of the course.
    pub const ALL: &[Exercise] = &[
        Exercise::new("election", include_str!("election.md")),
        Exercise::new("replication", include_str!("replication.md")),
        Exercise::new("commit", include_str!("commit.md")),
        Exercise {
            parts: &["election", "replication", "commit"],
            ..Exercise::new("consensus", include_str!("consensus.md"))
        },
        Exercise::new("persistence", include_str!("persistence.md")),
        Exercise::new("reads", include_str!("reads.md")),
        Exercise::new("snapshots", include_str!("snapshots.md")),
        Exercise::new(FORWARDING, include_str!("forwarding.md")),
        Exercise::new(DEBUG, include_str!("debug.md")),
    ];

    const fn new(name: &'static str, text: &'static str) -> Exercise {
        Exercise { name, text, parts: &[] }
    }

    /// The exercise with this name.
    pub fn named(name: &str) -> Option<&'static Exercise> {
        Exercise::ALL.iter().find(|exercise| exercise.name == name)
    }

    /// The subject and the size of the exercise, in one line.
    pub fn summary(&self) -> String {
        let title = self.text.lines().next().unwrap_or_default().trim_start_matches("# ");
        match self.name {
            DEBUG => format!("{title}: one mutant is hidden in the core"),
            FORWARDING => format!("{title}: a feature to add to the small server"),
            _ => format!("{title}: {} functions to write", self.functions().len()),
        }
    }

    /// The functions to write, each with the code that is handed out as its body.
    pub(super) fn functions(&self) -> Vec<(Function, &'static str)> {
        let sections = self.texts().flat_map(|text| text.split(FUNCTION_HEADING).skip(1));
        let parse = |section| (function(section), split_skeleton(section).1.unwrap_or("todo!()"));
        sections.map(parse).collect()
    }

    /// The text of `EXERCISE.md`.
    pub(super) fn instructions(&self, has_hints: bool) -> String {
        let mut output = String::new();
        for (position, text) in self.texts().enumerate() {
            let mut sections = text.split(FUNCTION_HEADING);
            output += sections.next().unwrap_or_default();
            if position == 0 && !self.functions().is_empty() {
                output += TASK;
            }
            output.extend(sections.flat_map(|it| [FUNCTION_HEADING, split_skeleton(it).0]));
            output += "\n";
        }
        if self.name != FORWARDING {
            output += include_str!("grading.md");
        }
        let is_shown = |paragraph: &&str| has_hints || !paragraph.starts_with("Hint: ");
        output.split_inclusive("\n\n").filter(is_shown).collect()
    }

    /// Its own text, and then those of its parts.
    fn texts(&self) -> impl Iterator<Item = &'static str> {
        [self.text].into_iter().chain(self.parts().map(|part| part.text))
    }

    pub(super) fn parts(&self) -> impl Iterator<Item = &'static Exercise> {
        self.parts.iter().map(|name| Exercise::named(name).expect("a part exists"))
    }
}

/// The prose of a function's section, and its skeleton.
fn split_skeleton(section: &str) -> (&str, Option<&str>) {
    match section.split_once("\n```rust\n") {
        Some((prose, code)) => (prose, code.strip_suffix("\n```\n")),
        None => (section, None),
    }
}

fn function(section: &str) -> Function {
    let section = section.replace("\n  ", " ");
    let field = |start: &str| {
        let value = section.lines().find_map(|line| line.strip_prefix(start));
        value.expect("each function of an exercise has all fields")
    };
    let (citation, rule) = field("- Rule: ").split_once(": ").expect("a rule has a citation");
    Function {
        name: section.split('`').next().unwrap_or_default().to_owned(),
        file: field("- File: ").trim_matches('`').to_owned(),
        citation: citation.to_owned(),
        rule: rule.to_owned(),
        properties: field("- Upholds: ").split("; ").map(str::to_owned).collect(),
    }
}

/// The mutants that `debug` chooses from. Each breaks a rule of the paper, reads like an honest
/// mistake, and leaves neither an unused variable nor a comment without its code.
pub(super) const HIDDEN: [&str; 14] = [
    "no-clamp-durable",
    "vote-twice",
    "commit-own-last",
    "read-before-noop",
    "vote-request-before-fsync",
    "match-from-next-index",
    "up-to-date-by-length",
    "leader-counts-before-fsync",
    "heartbeat-without-check",
    "read-joins-old-heartbeat",
    "ack-before-term",
    "vote-outlives-term",
    "commit-old-term",
    "no-clamp-in-flight",
];

/// The mutant that `debug` hides for this seed. Consecutive seeds give different ones.
pub fn hidden_mutant(seed: u64) -> Rule {
    Rule::named(HIDDEN[(seed % HIDDEN.len() as u64) as usize]).expect("the mutant has a record")
}
