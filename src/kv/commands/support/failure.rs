//! The errors of commands, worded as in Redis because clients compare them.

use crate::config::limits::TRANSACTION_WORK_MAX;
use crate::kv::reply::{InvalidRequest, Reply};

/// The result of a command's function.
pub(crate) type Executed = Result<Reply, Failure>;

/// Why a command has stopped without changing anything.
#[derive(Debug)]
pub(crate) enum Failure {
    /// The client gets this error.
    Error(Reply),
    /// The command would visit more keys or elements than it may. That is an error only if the
    /// command cannot get more time: a read on the applier starts again on another thread.
    OutOfWork { keys_max: usize },
}

/// The reply to a command, or `None` if it has run out of work.
pub(in crate::kv) fn finished(executed: Executed) -> Option<Reply> {
    match executed {
        Ok(reply) | Err(Failure::Error(reply)) => Some(reply),
        Err(Failure::OutOfWork { .. }) => None,
    }
}

impl Failure {
    /// For a [`Query`](crate::kv::request::Query). Its error names the limit of a transaction at
    /// cluster version 1, which is part of the log format.
    pub(in crate::kv::commands) const QUERY_OUT_OF_WORK: Failure =
        Failure::OutOfWork { keys_max: TRANSACTION_WORK_MAX };

    /// An error with the code `ERR`.
    pub(in crate::kv::commands) fn new(message: &str) -> Failure {
        Failure::with_code(&format!("ERR {message}"))
    }

    /// An error whose text starts with its code, such as `NOGROUP`.
    pub(in crate::kv::commands) fn with_code(text: &str) -> Failure {
        Failure::Error(Reply::error(text))
    }

    pub(in crate::kv::commands) fn wrong_type() -> Failure {
        Failure::Error(Reply::wrong_type())
    }

    pub(in crate::kv::commands) fn syntax() -> Failure {
        Failure::new("syntax error")
    }

    pub(in crate::kv::commands) fn not_integer() -> Failure {
        Failure::Error(Reply::not_integer())
    }

    /// The error for `i64::MIN` where a negative number selects an option, as in LREM.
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
            error => Failure::with_code(&error.resp_message()),
        }
    }
}

impl From<Failure> for Reply {
    fn from(failure: Failure) -> Reply {
        match failure {
            Failure::Error(reply) => reply,
            Failure::OutOfWork { keys_max } => Reply::too_many_keys(keys_max),
        }
    }
}
