//! The exercises of the [course](crate::docs::course), and their grader.
//!
//! An exercise is a copy of the project in which some functions of the core have lost their bodies,
//! or in which one mutant is hidden. The functions are found by name, so the server's source needs
//! no markers.
//!
//! | file | job |
//! |---|---|
//! | `exercises/` | each exercise's text, which also lists its functions |
//! | `source.rs` | finds a function, removes its body, applies a mutant |
//! | `checkout.rs` | finds and reads the project, and writes the copy |
//! | `handout.rs` | what differs between the project and the copy |
//! | `package.rs` | the small Cargo package in the copy that the grader builds |
//! | `grader/` | builds the copy, runs the tests and the simulator, and explains a failure |

mod checkout;
mod exercises;
mod grader;
mod handout;
mod package;
mod source;
#[cfg(test)]
mod tests;

use std::path::Path;

pub use self::exercises::{DEBUG, Exercise, hidden_mutant};
pub use self::grader::{Scope, grade};
use super::Rule;

/// Why an exercise was not written or not graded.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum CourseError {
    /// The request is wrong, and nothing was changed.
    #[error("{0}")]
    Usage(String),
    /// A file or a program could not be used.
    #[error("{0}")]
    Failed(String),
}

impl CourseError {
    fn io(doing: &str, path: &Path, error: &std::io::Error) -> CourseError {
        CourseError::Failed(format!("cannot {doing} {path:?}: {error}"))
    }
}

/// Writes `exercise` to the new or empty `directory`, with `mutant` applied. The source is that of
/// the checkout which contains `start`.
pub fn write(
    exercise: &Exercise,
    mutant: Option<Rule>,
    start: &Path,
    directory: &Path,
) -> Result<(), CourseError> {
    let root = checkout::find(start)?;
    let directory = checkout::check_destination(&root, &start.join(directory))?;
    let mut files = checkout::read(&root)?;
    handout::prepare(&mut files, exercise, mutant).map_err(|problem| {
        CourseError::Failed(format!("{problem}. Build raft-server from {root:?}, and try again"))
    })?;
    checkout::write(&files, &directory)
}
