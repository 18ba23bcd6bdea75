//! The README and the manual in `src/docs` stay true to the repository.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use raft_server::internals::lab::Rule;
use raft_server::internals::protocol::commands::table::listed as listed_commands;

use crate::source::{assert_none, files, read, root};

/// Includes the README.
const MANUAL_WORDS_MAX: usize = 50_000;
const PAGE_WORDS_MAX: usize = 1_800;
/// These list commands or functions one by one, so they may exceed [`PAGE_WORDS_MAX`].
const LONG_PAGES: [&str; 2] =
    ["src/docs/use/command-reference.md", "src/docs/learn/tour-product.md"];

fn pages() -> Vec<(PathBuf, String)> {
    let mut pages = files("src/docs", ".md");
    pages.push((PathBuf::from("README.md"), read("README.md")));
    pages
}

/// `tests/cluster/connections.rs` replays the transcript against a real cluster.
#[test]
fn the_readme_has_its_transcript() {
    let readme = read("README.md");
    let start = "```console\n$ nc localhost 7001\n";
    let (_, transcript) = readme.split_once(start).expect("a console block that starts netcat");
    let (transcript, _) = transcript.split_once("\n```").expect("the end of the block");
    assert!(transcript.lines().count() >= 10, "the transcript shows too little");
    for words in ["run_cluster.sh 3", "cargo test", "UNKNOWN"] {
        assert!(readme.contains(words), "the README lacks {words}");
    }
}

#[test]
fn the_readme_stays_short() {
    let lines = read("README.md").lines().count();
    assert!(lines <= 140, "{lines} lines: move details to src/docs");
}

fn word_count(text: &str) -> usize {
    text.split_whitespace().count()
}

#[test]
fn the_manual_stays_short() {
    let words: usize = pages().iter().map(|(_, text)| word_count(text)).sum();
    assert!(words <= MANUAL_WORDS_MAX, "{words} words: leave something out");
}

#[test]
fn every_page_stays_short() {
    let mut violations = Vec::new();
    for (page, text) in pages() {
        let words = word_count(&text);
        if words > PAGE_WORDS_MAX && !LONG_PAGES.iter().any(|long| page == Path::new(long)) {
            violations.push(format!("{} has {words} words: leave something out", page.display()));
        }
    }
    assert_none(&violations);
}

#[test]
fn the_manual_states_the_number_of_mutants() {
    let words = format!("{} mutants", Rule::all().len());
    assert!(read("src/docs/learn/lab.md").contains(&words), "lab.md lacks \"{words}\"");
}

/// Covers paths in backticks that start with `src/` or `tests/`.
#[test]
fn every_path_in_the_manual_exists() {
    let is_path = |span: &&str| {
        (span.starts_with("src/") || span.starts_with("tests/"))
            && span.chars().all(|it| it.is_ascii_lowercase() || "0123456789_./".contains(it))
    };
    let mut violations = Vec::new();
    for (page, text) in pages() {
        for path in text.split('`').filter(is_path).filter(|path| !root().join(path).exists()) {
            violations.push(format!("{}: {path} does not exist", page.display()));
        }
    }
    assert_none(&violations);
}

/// The lines of a page that are outside its code blocks.
fn prose(page: &str) -> impl Iterator<Item = &str> {
    let mut in_code = false;
    page.lines().filter(move |line| {
        let is_fence = line.trim_start().starts_with("```");
        in_code ^= is_fence;
        !in_code && !is_fence
    })
}

/// The targets of a page's links, without those that lead to other sites.
fn relative_links(page: &str) -> impl Iterator<Item = &str> {
    let links = prose(page).flat_map(|line| line.split("](").skip(1));
    links.filter_map(|rest| rest.split(')').next()).filter(|target| !target.contains("://"))
}

/// The anchors that a Git host and rustdoc give to a page's headings.
fn anchors(page: &str) -> Vec<String> {
    let anchor = |heading: &str| {
        let title = heading.trim_start_matches('#').trim().to_lowercase().replace(' ', "-");
        title.chars().filter(|it| it.is_alphanumeric() || "-_".contains(*it)).collect()
    };
    prose(page).filter(|line| line.starts_with('#')).map(anchor).collect()
}

#[test]
fn every_link_and_anchor_in_the_manual_resolves() {
    let mut violations = Vec::new();
    for (page, text) in pages() {
        for link in relative_links(&text) {
            let (file, anchor) = link.split_once('#').unwrap_or((link, ""));
            let target = if file.is_empty() { page.clone() } else { page.with_file_name(file) };
            let has_anchor = || anchors(&read(&target.to_string_lossy())).contains(&anchor.into());
            if !root().join(&target).exists() {
                violations.push(format!("{}: {file} does not exist", page.display()));
            } else if !anchor.is_empty() && !has_anchor() {
                violations.push(format!("{}: {link} names no heading", page.display()));
            }
        }
    }
    assert_none(&violations);
}

#[test]
fn every_page_is_in_the_index_and_rustdoc() {
    let mut violations = Vec::new();
    for list in ["src/docs/README.md", "src/docs/mod.rs"] {
        let text = read(list);
        for (page, _) in files("src/docs", ".md") {
            let page = page.strip_prefix("src/docs").expect("a page of the manual");
            if page != Path::new("README.md") && !text.contains(&*page.to_string_lossy()) {
                violations.push(format!("{list} does not list {}", page.display()));
            }
        }
    }
    assert_none(&violations);
}

#[test]
fn the_command_reference_matches_the_command_table() {
    let page = read("src/docs/use/command-reference.md");
    let cells = page.lines().filter_map(|row| row.strip_prefix("| `")?.split('`').next());
    let listed: BTreeSet<String> = cells.map(|syntax| syntax.replace("\\|", "|")).collect();
    let table: BTreeSet<String> = listed_commands()
        .map(|command| format!("{} {}", command.name, command.usage).trim_end().to_owned())
        .collect();
    let missing = table.difference(&listed).map(|it| format!("the reference lacks `{it}`"));
    let unknown = listed.difference(&table).map(|it| format!("the table has no `{it}`"));
    assert_none(&missing.chain(unknown).collect::<Vec<_>>());
}

/// A row of the tour's tables is `` | `function` | [`name`](file) | … ``.
#[test]
fn every_function_of_the_tour_is_in_its_file() {
    let pages = ["tour", "tour-product", "tour-job"];
    let tour = pages.map(|page| read(&format!("src/docs/learn/{page}.md"))).concat();
    let row = |line: &str| {
        let (function, rest) = line.strip_prefix("| `")?.split_once("` | [")?;
        let (file, _) = rest.split_once("](../../")?.1.split_once(')')?;
        Some((function.to_owned(), format!("src/{file}")))
    };
    let rows: Vec<_> = tour.lines().filter_map(row).collect();
    assert!(rows.len() > 30, "only {} functions were found in the tour", rows.len());
    let missing = rows.iter().filter(|(name, file)| {
        !read(file).contains(&format!("fn {name}(")) && !read(file).contains(&format!("fn {name}<"))
    });
    assert_none(&missing.map(|(name, file)| format!("{file} has no {name}")).collect::<Vec<_>>());
}
