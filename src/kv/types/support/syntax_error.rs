//! Why the arguments of a command are invalid.

use crate::kv::command::Arity;
use crate::kv::reply::InvalidRequest;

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
        InvalidRequest::from(self.clone()).resp_message()
    }
}

impl From<SyntaxError> for InvalidRequest {
    fn from(error: SyntaxError) -> InvalidRequest {
        match error {
            SyntaxError::Other(text) => InvalidRequest::Other(text),
            SyntaxError::Syntax(text) => InvalidRequest::Syntax(text),
            SyntaxError::Arity { command, arity, got } => {
                InvalidRequest::Arity { command, arity, got }
            }
            SyntaxError::Pairs { command, got } => InvalidRequest::Pairs { command, got },
            SyntaxError::ExpireTime { command } => InvalidRequest::ExpireTime { command },
            SyntaxError::DatabaseIndex => InvalidRequest::DatabaseIndex,
            SyntaxError::Cursor => InvalidRequest::Cursor,
            SyntaxError::TooBig(text) => InvalidRequest::TooBig(text),
            SyntaxError::NotInteger => InvalidRequest::NotInteger,
            SyntaxError::Overflow => InvalidRequest::Overflow,
        }
    }
}

/// Escapes and truncates a client's bytes for display in an error or a list.
pub fn excerpt(bytes: &[u8]) -> String {
    const EXCERPT_BYTES_MAX: usize = 32;
    let ellipsis = if bytes.len() > EXCERPT_BYTES_MAX { "..." } else { "" };
    format!("{}{ellipsis}", bytes[..bytes.len().min(EXCERPT_BYTES_MAX)].escape_ascii())
}
