//! Paths in the commands that a message suggests.

use std::path::Path;

/// A path as it is typed into a shell.
pub fn shell_word(path: &Path) -> String {
    let text = path.to_string_lossy();
    let start = if text.starts_with('-') { "./" } else { "" };
    if text.chars().all(|it| it.is_alphanumeric() || "/._-+:@%".contains(it)) {
        format!("{start}{text}")
    } else {
        format!("'{start}{}'", text.replace('\'', r"'\''"))
    }
}
