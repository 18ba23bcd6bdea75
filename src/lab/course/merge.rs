//! Merges a tree of modules into one file, for the parts of a copy that a student need not read.

use std::path::{Path, PathBuf};

use super::checkout::{Files, text};

/// The file `path`, with each `mod name;` replaced by the module itself and without unit tests.
/// The modules' files are removed from `files`.
pub(super) fn merge(files: &mut Files, path: &Path) -> Result<String, String> {
    let source = text(files, path)?;
    files.remove(path);
    let (source, _) = source.split_once("\n#[cfg(test)]\nmod tests {").unwrap_or((&source, ""));
    let mut merged = String::new();
    let mut explicit_path = None;
    for line in source.lines() {
        let declaration = line.strip_suffix(';').filter(|it| !it.trim_start().starts_with("//"));
        if let Some(rest) = line.strip_prefix("#[path = \"") {
            explicit_path = rest.strip_suffix("\"]");
        } else if let Some((visibility, name)) = declaration.and_then(module) {
            let file = explicit_path.take().map_or(format!("{name}.rs"), str::to_owned);
            let module = merge(files, &sibling(path, &file))?;
            // Indenting it would push lines beyond 100 columns.
            merged += &format!("#[rustfmt::skip]\n{visibility}mod {name} {{\n{module}}}\n");
        } else {
            merged.extend([line, "\n"]);
        }
    }
    Ok(merged)
}

/// The visibility and the name in `pub mod name`.
fn module(declaration: &str) -> Option<(&str, &str)> {
    let (visibility, name) = declaration.split_once("mod ")?;
    (visibility.is_empty() || visibility.starts_with("pub")).then_some((visibility, name))
}

/// The path that the file `path` calls `relative`.
fn sibling(path: &Path, relative: &str) -> PathBuf {
    let mut resolved = path.to_owned();
    resolved.pop();
    for part in relative.split('/') {
        match part {
            ".." => _ = resolved.pop(),
            name => resolved.push(name),
        }
    }
    resolved
}
