//! The exercises of the [course](crate::docs::course), and their grader.
//!
//! An exercise is a copy of the core and the small server in which some functions have lost their
//! bodies, or in which one mutant is hidden. The functions are found by name, so the source needs
//! no markers.
//!
//! | file | job |
//! |---|---|
//! | `exercises/` | each exercise's text, which also lists its functions and their skeletons |
//! | `source.rs` | replaces a function's body, and applies a mutant |
//! | `checkout.rs` | finds and reads the project, and writes the copy |
//! | `handout.rs` | what a copy contains |
//! | `package.rs` | the copy's Cargo workspace |
//! | `merge.rs` | merges the extensions into one file of the copy, and the grader into another |
//! | `mutant.rs` | `lab run` on the small simulator |
//! | `grader/` | builds the copy, runs the simulator and the tests, and explains a failure |
//! | `engine/` | the small simulator's steps, schedules, shrinking and recordings |
//! | `scratch/` | the exercise that is no copy: a student's own program, in any language |

mod checkout;
#[allow(dead_code, reason = "only the simulator of the core has snapshots and membership changes")]
mod engine;
mod exercises;
mod grader;
mod handout;
mod merge;
#[cfg(not(feature = "lab"))]
pub(crate) mod mutant;
mod package;
pub(crate) mod scratch;
mod source;
#[cfg(test)]
mod tests;

use std::path::Path;

pub use self::exercises::{Exercise, hidden_mutant};
#[cfg(not(feature = "lab"))]
pub(crate) use self::grader::limits::GRADER_SEEDS;
pub use self::grader::{CourseError, DEBUG, Scope, grade};
use super::{Rule, tokens};
use crate::raft::types::ServerId;

/// Writes `exercise` to the new or empty `directory`, with `mutant` applied. The source is that of
/// the checkout which contains `start`.
/// With `has_hints`, the instructions name the calls that each function makes.
pub fn write(
    exercise: &Exercise,
    mutant: Option<Rule>,
    has_hints: bool,
    start: &Path,
    directory: &Path,
) -> Result<(), CourseError> {
    let root = checkout::find(start)?;
    let directory = checkout::check_destination(&root, &start.join(directory))?;
    let mut files = checkout::read(&root, &handout::SOURCES)?;
    handout::prepare(&mut files, exercise, mutant, has_hints).map_err(|problem| {
        CourseError::Failed(format!("{problem}. Build raft-server from {root:?}, and try again"))
    })?;
    checkout::write(&files, &directory)
}
