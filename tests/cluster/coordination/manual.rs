//! The recipes of the page "Coordination". `tests/external/failures` runs the programs.

use crate::transcripts::blocks;

const PAGE: &str = include_str!("../../../src/docs/use/coordination.md");

#[test]
fn the_page_shows_the_programs_that_are_tested() {
    let python = [
        include_str!("../../../src/docs/recipes/fenced_lock.py"),
        include_str!("../../../src/docs/recipes/election.py"),
        include_str!("../../../src/docs/recipes/discovery.py"),
        include_str!("../../../src/docs/recipes/configuration.py"),
    ];
    assert_eq!(blocks(PAGE, "python"), python);
    assert!(python.iter().all(|program| program.lines().count() <= 25));
    let rust = include_str!("../../external/failures/programs/rust/recipe.rs");
    assert_eq!(blocks(PAGE, "rust,ignore"), [rust]);
}
