//! Reads the repository's files, and finds the paths that Rust code names.

use std::fs;
use std::path::{Path, PathBuf};

pub fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

/// The path and text of every file below `directory` whose name ends with `suffix`.
pub fn files(directory: &str, suffix: &str) -> Vec<(PathBuf, String)> {
    let mut found = Vec::new();
    let mut directories = vec![root().join(directory)];
    while let Some(directory) = directories.pop() {
        for entry in fs::read_dir(&directory).expect("list the directory") {
            let path = entry.expect("a directory entry").path();
            if path.is_dir() {
                directories.push(path);
            } else if path.to_string_lossy().ends_with(suffix) {
                let text = fs::read_to_string(&path).expect("sources are UTF-8");
                let name = path.strip_prefix(root()).expect("a path below the root").to_owned();
                found.push((name, text));
            }
        }
    }
    found.sort();
    found
}

/// The top-level module of a source file: `raft` for `src/raft/log.rs` and for `src/raft.rs`.
pub fn module(file: &Path) -> String {
    let inside = file.strip_prefix("src").expect("a source file");
    let first = inside.iter().next().expect("a name").to_string_lossy();
    first.trim_end_matches(".rs").to_owned()
}

/// Whether a file below `src` holds only unit tests or their fixtures.
pub fn is_for_tests(file: &Path) -> bool {
    file.iter().any(|part| part.to_string_lossy().contains("test"))
}

/// The path of a source file's module: `kv::store` for `src/kv/store/mod.rs`.
pub fn module_path(file: &Path) -> String {
    let names = file.with_extension("");
    let names = names.iter().skip(1).map(|name| name.to_string_lossy());
    names.filter(|name| name != "mod").collect::<Vec<_>>().join("::")
}

/// Whether `path` is `ancestor` or lies below it.
pub fn is_within(path: &str, ancestor: &str) -> bool {
    path.strip_prefix(ancestor).is_some_and(|rest| rest.is_empty() || rest.starts_with("::"))
}

/// The paths into this crate that the code of `file` names, each from the crate's root.
pub fn crate_paths(file: &Path, code: &str) -> Vec<String> {
    let here = module_path(file);
    let from_root = |relative: String| {
        let mut segments: Vec<&str> = here.split("::").collect();
        for segment in relative.split("::") {
            match segment {
                "super" => _ = segments.pop(),
                name => segments.push(name),
            }
        }
        segments.join("::")
    };
    let upward = paths_after("super::", code).into_iter().map(|path| format!("super::{path}"));
    let relative = upward.chain(paths_after("self::", code)).map(from_root).collect();
    [paths_after("crate::", code), paths_after("raft_server::", code), relative].concat()
}

/// A file's code without comments, and without its trailing test module, which may use anything.
pub fn code(text: &str) -> String {
    let text = text.split("\n#[cfg(test)]\nmod tests {").next().unwrap_or_default();
    let without_comment = |line: &str| line.split("//").next().unwrap_or_default().to_owned();
    text.lines().map(without_comment).collect::<Vec<_>>().join("\n")
}

/// Whether `word` occurs in `line` at the start of an identifier.
pub fn contains_word(line: &str, word: &str) -> bool {
    let inside = |before: char| before.is_alphanumeric() || before == '_';
    line.match_indices(word).any(|(at, _)| !line[..at].chars().next_back().is_some_and(inside))
}

pub fn read(file: &str) -> String {
    fs::read_to_string(root().join(file)).unwrap_or_else(|error| panic!("{file}: {error}"))
}

/// The code of each source file below `directory`, without unit tests.
pub fn shipped_code(directory: &str) -> Vec<(PathBuf, String)> {
    let is_test = |file: &Path| file.iter().any(|part| part == "tests" || part == "tests.rs");
    let shipped = files(directory, ".rs").into_iter().filter(|(file, _)| !is_test(file));
    shipped.map(|(file, text)| (file, code(&text))).collect()
}

pub fn assert_none(violations: &[String]) {
    assert!(violations.is_empty(), "\n{}", violations.join("\n"));
}

/// What follows each path that starts with `start`, with `use` trees expanded: for `std::`,
/// `std::{fs, io::Read}` gives `fs` and `io::Read`.
pub fn paths_after(start: &str, code: &str) -> Vec<String> {
    let continues_path = |before: char| before.is_alphanumeric() || before == '_';
    let mut paths = Vec::new();
    for (at, _) in code.match_indices(start) {
        let before = &code[..at];
        if !before.trim_end_matches("::").ends_with(continues_path) {
            collect_paths("", &mut code[at + start.len()..].chars().peekable(), &mut paths);
        }
    }
    paths
}

/// Reads one branch of a `use` tree after `prefix`.
fn collect_paths(
    prefix: &str,
    rest: &mut std::iter::Peekable<std::str::Chars<'_>>,
    paths: &mut Vec<String>,
) {
    let mut path = prefix.to_owned();
    loop {
        match rest.peek() {
            Some('{') => {
                rest.next();
                while rest.peek().is_some_and(|next| *next != '}') {
                    if rest.next_if(|next| next.is_whitespace() || *next == ',').is_none() {
                        collect_paths(&path, rest, paths);
                    }
                }
                rest.next();
                return;
            }
            Some(next) if next.is_alphanumeric() || "_:*".contains(*next) => path.push(*next),
            _ => break,
        }
        rest.next();
    }
    if path == prefix {
        rest.next(); // not a path, so skip the character
        return;
    }
    paths.push(path);
    // Skip the rest of this branch, such as `as other`.
    while rest.next_if(|next| !",}\n;".contains(*next)).is_some() {}
}
