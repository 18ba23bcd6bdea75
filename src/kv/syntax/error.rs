//! Why the arguments of a command are invalid.

use crate::kv::command::Arity;

/// An error in a command's arguments. It has the details that the line protocol shows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum SyntaxError {
    /// ERR with this message.
    Other(String),
    /// Unknown or conflicting options. The message says which.
    Syntax(String),
    /// Too few or too many arguments.
    Arity {
        command: &'static str,
        arity: Arity,
        got: usize,
    },
    /// An odd number of arguments where key-value pairs are expected.
    Pairs {
        command: &'static str,
        got: usize,
    },
    /// An expiry time that overflows, or is not positive where it must be.
    ExpireTime {
        command: Option<&'static str>,
    },
    /// A database other than 0, below cluster version 6.
    DatabaseIndex,
    /// An invalid SCAN cursor.
    Cursor,
    /// Over a limit. The message says which.
    TooBig(String),
    NotInteger,
    Overflow,
}

impl SyntaxError {
    /// The code and the message, as in Redis.
    pub(crate) fn text(&self) -> String {
        let lower = str::to_ascii_lowercase;
        match self {
            SyntaxError::Other(message) => format!("ERR {message}"),
            SyntaxError::Syntax(_) => "ERR syntax error".to_owned(),
            SyntaxError::Arity { command, .. } | SyntaxError::Pairs { command, .. } => {
                let command = lower(command).replace(' ', "|");
                format!("ERR wrong number of arguments for '{command}' command")
            }
            SyntaxError::ExpireTime { command } => {
                let command = command.map_or("expire".to_owned(), lower);
                format!("ERR invalid expire time in '{command}' command")
            }
            SyntaxError::DatabaseIndex => "ERR DB index is out of range".to_owned(),
            SyntaxError::Cursor => "ERR invalid cursor".to_owned(),
            SyntaxError::NotInteger => "ERR value is not an integer or out of range".to_owned(),
            SyntaxError::Overflow => "ERR increment or decrement would overflow".to_owned(),
            SyntaxError::TooBig(message) => format!("TOOBIG {message}"),
        }
    }
}

/// Escapes and truncates a client's bytes for display in an error or a list.
pub fn excerpt(bytes: &[u8]) -> String {
    const EXCERPT_BYTES_MAX: usize = 32;
    let ellipsis = if bytes.len() > EXCERPT_BYTES_MAX { "..." } else { "" };
    format!("{}{ellipsis}", bytes[..bytes.len().min(EXCERPT_BYTES_MAX)].escape_ascii())
}
