//! A password, and the file that holds one.
//!
//! The encoding, a byte order mark, the line ending and blank lines are not part of the password.
//! Everything else on its line is, even if it looks like an accident: a cluster may have stored it.

use std::fmt;
use std::io::{self, Read};
use std::path::Path;

use super::{ConfigError, is_standard_stream, text};
use crate::config::small_file;

/// The longest password in a file. AUTH must fit in what a connection may send before it.
const PASSWORD_BYTES_MAX: usize = 1024;

/// Enough for the longest password in UTF-16, with blank lines around it.
const FILE_BYTES_MAX: u64 = 4 * PASSWORD_BYTES_MAX as u64;

/// A password. Its `Debug` form does not show it.
#[derive(Clone, PartialEq, Eq)]
pub struct Password(Vec<u8>);

impl Password {
    /// A password of these bytes.
    pub fn new(bytes: impl Into<Vec<u8>>) -> Password {
        Password(bytes.into())
    }

    /// Like `new`, with the limit that applies to a password in a file.
    pub(crate) fn checked(bytes: Vec<u8>) -> Result<Password, String> {
        if bytes.len() > PASSWORD_BYTES_MAX { Err(too_long()) } else { Ok(Password(bytes)) }
    }

    /// The password itself.
    pub fn as_bytes(&self) -> &[u8] {
        &self.0
    }

    /// What is part of the password although its author probably does not know, as a phrase such as
    /// "begins or ends with a space". The `echo` of Windows adds both spaces and quotes.
    pub(crate) fn oddity(&self) -> Option<&'static str> {
        let text = String::from_utf8_lossy(&self.0);
        let is_quoted = |quote| text.strip_prefix(quote).is_some_and(|it| it.ends_with(quote));
        if text.contains(is_invisible) {
            Some("has an invisible character")
        } else if text.trim() != text {
            Some("begins or ends with a space")
        } else {
            (is_quoted('"') || is_quoted('\'')).then_some("begins and ends with a quote")
        }
    }
}

impl fmt::Debug for Password {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("Password(hidden)")
    }
}

/// Reads a file of one line, or standard input if `path` is `-`. The line ending and a byte order
/// mark are not part of the password; spaces are. No error quotes the file.
pub fn read_password(path: &Path) -> Result<Password, ConfigError> {
    let bytes = if is_standard_stream(path) {
        let mut bytes = Vec::new();
        let read = io::stdin().take(FILE_BYTES_MAX).read_to_end(&mut bytes);
        read.map(|_| bytes).map_err(|error| error.to_string())
    } else {
        small_file::read(path, FILE_BYTES_MAX)
    };
    let bytes = bytes.map_err(|cause| format!("cannot read the password: {cause}"));
    let password = bytes.and_then(|bytes| parse(&bytes));
    password.map_err(|problem| ConfigError::Invalid { file: path.to_owned(), problem })
}

fn parse(bytes: &[u8]) -> Result<Password, String> {
    let text = text::decode(bytes);
    // Before the encoding, because the limit may have cut a character in two.
    if bytes.len() as u64 == FILE_BYTES_MAX {
        return Err(too_long());
    }
    text::check_encoding(&text).map_err(|problem| problem.text)?;
    // A second mark and a CR without LF are not part of the passwords that clusters have stored.
    let lines = text.trim_start_matches('\u{feff}').split(['\r', '\n']);
    let lines: Vec<&str> = lines.filter(|line| !line.trim().is_empty()).collect();
    match lines[..] {
        [line] if line.len() > PASSWORD_BYTES_MAX => Err(too_long()),
        [line] => Ok(Password::new(line)),
        [] => Err("the password file is empty".to_owned()),
        _ => Err(format!(
            "a password file must have only one line, and this one has {}: remove any comment, \
             user name or invisible line (such as Ctrl-Z), and join a password that was wrapped",
            lines.len()
        )),
    }
}

fn too_long() -> String {
    format!("the password is longer than {PASSWORD_BYTES_MAX} bytes")
}

fn is_invisible(character: char) -> bool {
    character.is_control()
        || matches!(character, '\u{ad}' | '\u{200b}'..='\u{200f}' | '\u{2060}' | '\u{feff}')
}
