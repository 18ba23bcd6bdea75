//! The dashboard's files are all compiled in, and load nothing from outside.

use raft_server::internals::dashboard::assets::FILES;

use crate::source::{assert_none, files};

const FOLDER: &str = "src/dashboard/web";

/// The name of SVG's namespace, which is never fetched.
const NAMESPACE: &str = "http://www.w3.org/2000/svg";

/// The first lesson's link to the paper, which only the reader's click follows.
const PAPER_LINK: &str = "href: 'https://raft.github.io/raft.pdf', target: '_blank'";

#[test]
fn the_list_of_assets_equals_the_folder() {
    let paths = files(FOLDER, "").into_iter().map(|(path, _)| path);
    let name =
        |path: std::path::PathBuf| Some(path.strip_prefix(FOLDER).ok()?.to_str()?.to_owned());
    let mut names: Vec<String> = paths.filter_map(name).collect();
    names.retain(|name| !name.ends_with(".DS_Store"));
    names.sort();
    let mut listed: Vec<&str> = FILES.iter().map(|(name, _)| *name).collect();
    listed.sort_unstable();
    assert_eq!(listed, names, "src/dashboard/assets.rs");
}

/// Whether `line` has `//` and a host name, after a scheme, a quote or a parenthesis.
fn names_a_host(line: &str) -> bool {
    let line = line.replace(NAMESPACE, "").replace(PAPER_LINK, "");
    line.match_indices("//").any(|(at, _)| {
        line[..at].ends_with([':', '"', '\'', '`', '('])
            && line[at + 2..].starts_with(|it: char| it.is_ascii_alphanumeric())
    })
}

#[test]
fn no_asset_names_an_outside_url() {
    assert!(names_a_host("url(//cdn.test/a.css)") && names_a_host("from 'https://cdn.test/a.js'"));
    let mut violations = Vec::new();
    for (name, text) in FILES {
        let lines = text.lines().enumerate().filter(|(_, line)| names_a_host(line));
        violations.extend(lines.map(|(number, _)| format!("{name}:{}: a URL", number + 1)));
    }
    assert_none(&violations);
}
