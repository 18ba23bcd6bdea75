//! The exercises. Each is a Markdown file, which becomes the student's `EXERCISE.md`.
//!
//! The same file tells the grader what to remove and how to explain it. A heading with a name in
//! backticks starts a function, and the list below it has the function's `File`, its `Rule`, and
//! the properties that it `Upholds`, as the simulator names them.

use crate::lab::Rule;

/// The name of the exercise that hides a mutant.
pub const DEBUG: &str = "debug";

/// One exercise of the course.
#[derive(Debug)]
pub struct Exercise {
    /// Its name on the command line.
    pub name: &'static str,
    text: &'static str,
}

/// A function that the student writes.
#[derive(Debug)]
pub(super) struct Function {
    pub name: String,
    pub file: String,
    /// The tags and sections, such as `[L4] §5.4.2`.
    pub citation: String,
    pub rule: String,
    pub properties: Vec<String>,
}

impl Exercise {
    /// All exercises, in the order of the course.
    pub const ALL: &[Exercise] = &[
        Exercise { name: "election", text: include_str!("election.md") },
        Exercise { name: "replication", text: include_str!("replication.md") },
        Exercise { name: "commit", text: include_str!("commit.md") },
        Exercise { name: "persistence", text: include_str!("persistence.md") },
        Exercise { name: "reads", text: include_str!("reads.md") },
        Exercise { name: "snapshots", text: include_str!("snapshots.md") },
        Exercise { name: DEBUG, text: include_str!("debug.md") },
    ];

    /// The exercise with this name.
    pub fn named(name: &str) -> Option<&'static Exercise> {
        Exercise::ALL.iter().find(|exercise| exercise.name == name)
    }

    /// The subject and the size of the exercise, in one line.
    pub fn summary(&self) -> String {
        let title = self.text.lines().next().unwrap_or_default().trim_start_matches("# ");
        match self.functions().len() {
            0 => format!("{title}: one mutant is hidden in the core"),
            count => format!("{title}: {count} functions to write"),
        }
    }

    pub(super) fn functions(&self) -> Vec<Function> {
        self.text.split("\n## `").skip(1).map(Function::parse).collect()
    }

    /// The text of `EXERCISE.md`.
    pub(super) fn instructions(&self) -> String {
        let (introduction, functions) =
            self.text.split_at(self.text.find("\n## `").unwrap_or(self.text.len()));
        let task = if functions.is_empty() { "" } else { TASK };
        format!("{introduction}{task}{functions}\n{}", include_str!("grading.md"))
    }
}

const TASK: &str = "
Replace the `todo!()` in each function below; its documentation is still above it. A *hook* belongs
to another part of the server, such as an extension in `src/raft/ext/`. Call it as described; you
need not read it. The last section says how to grade your work.
";

impl Function {
    /// The parts of the citation: each tag, and then each section or figure.
    pub fn references(&self) -> impl Iterator<Item = &str> {
        self.citation.split_inclusive(']').flat_map(|part| part.split(", ")).map(str::trim)
    }

    fn parse(section: &str) -> Function {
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
}

/// The mutants that `debug` chooses from. Each breaks a rule of the paper, reads like an honest
/// mistake, and leaves neither an unused variable nor a comment without its code.
pub(super) const HIDDEN: [Rule; 14] = [
    Rule::TruncationClampsDurable,
    Rule::OneVoteATerm,
    Rule::CommitUpToLastNew,
    Rule::ReadWaitsForNoop,
    Rule::VoteRequestWaitsForDisk,
    Rule::MatchIsWhatWasSaid,
    Rule::TermBeforeLength,
    Rule::LeaderCountsItsDisk,
    Rule::HeartbeatIsChecked,
    Rule::ReadBeginsARound,
    Rule::AckWaitsForTerm,
    Rule::TermHasItsOwnVote,
    Rule::CommitOnlyOwnTerm,
    Rule::TruncationClampsWrite,
];

/// The mutant that `debug` hides for this seed. Consecutive seeds give different ones.
pub fn hidden_mutant(seed: u64) -> Rule {
    HIDDEN[(seed % HIDDEN.len() as u64) as usize]
}
