//! The errors of commands, worded as in Redis because clients compare them.

use crate::kv::reply::{InvalidRequest, Reply};

/// The result of a command's function.
pub(crate) type Executed = Result<Reply, Failure>;

/// The outcome of a command that has changed nothing.
#[derive(Debug)]
pub(crate) struct Failure(pub(in crate::kv) Reply);

impl Failure {
    /// An error with the code `ERR`.
    pub(in crate::kv::commands) fn new(message: &str) -> Failure {
        Failure(Reply::error(&format!("ERR {message}")))
    }

    pub(in crate::kv::commands) fn wrong_type() -> Failure {
        Failure(Reply::wrong_type())
    }

    pub(in crate::kv::commands) fn syntax() -> Failure {
        Failure::new("syntax error")
    }

    pub(in crate::kv::commands) fn not_integer() -> Failure {
        Failure(Reply::not_integer())
    }

    /// For `i64::MIN` where the sign of a number is an option.
    pub(in crate::kv::commands) fn cannot_negate() -> Failure {
        let max = i64::MAX;
        Failure::new(&format!("value is out of range, value must between -{max} and {max}"))
    }

    /// For a number of arguments that the arity in the table cannot rule out.
    pub(in crate::kv::commands) fn arity(command: &str) -> Failure {
        let command = command.to_ascii_lowercase();
        Failure::new(&format!("wrong number of arguments for '{command}' command"))
    }
}

impl From<InvalidRequest> for Failure {
    fn from(error: InvalidRequest) -> Failure {
        match error {
            InvalidRequest::NotInteger => Failure::not_integer(),
            error => Failure(Reply::error(&error.resp_message())),
        }
    }
}

impl From<Failure> for Reply {
    fn from(failure: Failure) -> Reply {
        failure.0
    }
}
