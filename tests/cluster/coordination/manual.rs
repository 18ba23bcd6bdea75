//! The recipes of the page "Coordination". `tests/external/failures` runs the programs.

use std::collections::BTreeMap;

use super::connect;
use crate::support::Cluster;

const PAGE: &str = include_str!("../../../src/docs/use/coordination.md");

fn blocks<'a>(page: &'a str, language: &str) -> Vec<&'a str> {
    let all = page.split("```").skip(1).step_by(2);
    all.filter_map(|block| block.strip_prefix(language)?.strip_prefix('\n')).collect()
}

/// Replays requests and replies. A number of two digits stands for an id, a token or an index, and
/// gets its value from the first reply that has it.
fn replay<'a>(cluster: &Cluster, lines: impl Iterator<Item = &'a str>) {
    const SEPARATORS: [char; 3] = [' ', ':', '>'];
    let (mut connection, mut numbers) = (connect(cluster, 1), BTreeMap::new());
    for line in lines {
        if let Some(id) = line.strip_prefix("$ nc localhost 700") {
            connection = connect(cluster, id.parse().expect("a server"));
            continue;
        }
        let reply = line.starts_with(['+', '-', ':', '_', '*', '>']).then(|| connection.line());
        let actual = reply.iter().flat_map(|reply| reply.split(SEPARATORS));
        for (shown, actual) in line.split(SEPARATORS).zip(actual) {
            if matches!(shown.parse(), Ok(10..=99_u8)) {
                numbers.entry(shown).or_insert_with(|| actual.to_owned());
            }
        }
        let line = String::from_iter(line.split_inclusive(SEPARATORS).map(|piece| {
            let word = piece.trim_end_matches(SEPARATORS);
            numbers.get(word).map_or(piece.to_owned(), |actual| piece.replace(word, actual))
        }));
        match reply {
            Some(reply) => assert_eq!(reply, line),
            None => connection.send(&format!("{line}\n")),
        }
    }
}

#[test]
fn the_netcat_sessions_get_the_replies_that_they_show() {
    let cluster = &Cluster::start_with_stable_leader(3);
    let sessions = blocks(PAGE, "console");
    assert_eq!(sessions.len(), 4);
    sessions.iter().for_each(|session| replay(cluster, session.lines()));

    let readme = blocks(include_str!("../../../README.md"), "text");
    let lock = readme.iter().find(|block| block.starts_with("LEASE")).expect("the README's lock");
    let columns = lock.lines().map(|line| line.split("  ").map(str::trim));
    replay(cluster, columns.flat_map(|line| line.filter(|it| !it.is_empty()).take(2)));
}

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
