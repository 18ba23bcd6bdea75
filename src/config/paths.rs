//! Paths that no shell has expanded: in the file, in a variable, or after `--flag=`.

use std::env;
use std::path::{Component, Path, PathBuf};

/// Whether a path is `-`, which stands for standard input or output. `./-` names a file.
pub fn is_standard_stream(path: &Path) -> bool {
    path.as_os_str() == "-"
}

/// Replaces a leading `~` with the home directory. Refuses `~user` and `$NAME`, which would
/// otherwise create a directory of that name.
pub fn expand_home(path: &Path) -> Result<PathBuf, String> {
    resolve(Path::new(""), path, env::home_dir())
}

/// The absolute path without `..`, and without links as far as it exists.
pub(crate) fn real_path(path: &Path) -> PathBuf {
    let mut resolved = env::current_dir().unwrap_or_default();
    for component in path.components() {
        if component == Component::ParentDir {
            resolved.pop();
        } else {
            resolved.push(component);
        }
        resolved = resolved.canonicalize().unwrap_or(resolved);
    }
    resolved
}

/// Like [`expand_home`], for a data directory that is relative to `base`.
pub(super) fn data_directory(base: &Path, path: &Path) -> Result<PathBuf, String> {
    if is_standard_stream(path) {
        return Err("standard input or output (-) cannot be a data directory".to_owned());
    }
    resolve(base, path, env::home_dir())
}

pub(super) fn resolve(base: &Path, path: &Path, home: Option<PathBuf>) -> Result<PathBuf, String> {
    let literal = base.join(path);
    let mut components = path.components();
    let first = components.next().and_then(|first| first.as_os_str().to_str()).unwrap_or_default();
    // Release 0.1.0 took such paths literally, and its data must still be found.
    if !first.starts_with(['~', '$']) || literal.exists() {
        return Ok(literal);
    }
    let why = match home.filter(|home| home.is_absolute()) {
        Some(home) if first == "~" => return Ok(home.components().chain(components).collect()),
        None if first == "~" => "this user has no home directory for ~ (HOME is not set)",
        _ if first.starts_with('$') => "variables are not expanded",
        _ if first.contains('.') => return Ok(literal), // a file name such as ~old.snap
        _ => "only ~/ is expanded, not ~user",
    };
    Err(format!("{}: {why}; write the full path", path.display()))
}
