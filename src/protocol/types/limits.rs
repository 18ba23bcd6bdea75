//! The limits that a session enforces. They are server settings, with defaults in
//! [`crate::config::limits`].

use crate::config::limits;

/// Limits on the size of a client's requests.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Limits {
    /// Longest line, in bytes, without its line ending.
    pub line_bytes: usize,
    /// Longest key, in bytes.
    pub key_bytes: usize,
    /// Longest value, and longest argument of an array, in bytes.
    pub value_bytes: usize,
    /// Maximum number of arguments in a request, including the command name.
    pub arguments: usize,
    /// Largest request, in bytes of its arguments.
    pub request_bytes: usize,
    /// Maximum number of commands queued by MULTI, and of watched keys.
    pub transaction_commands: usize,
    /// Maximum bytes of queued commands, and of watched keys.
    pub transaction_bytes: usize,
}

impl Default for Limits {
    fn default() -> Limits {
        Limits {
            line_bytes: limits::LINE_BYTES_MAX,
            key_bytes: limits::KEY_BYTES_MAX,
            value_bytes: limits::VALUE_BYTES_MAX,
            arguments: limits::ARGUMENTS_MAX,
            request_bytes: limits::REQUEST_BYTES_MAX,
            transaction_commands: limits::TRANSACTION_COMMANDS_MAX,
            transaction_bytes: limits::TRANSACTION_BYTES_MAX,
        }
    }
}
