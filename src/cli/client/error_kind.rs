//! What an error reply means. Each tool chooses the kinds after which it tries again.

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ErrorKind {
    /// Not executed, because this server or the cluster cannot serve at the moment.
    Unavailable,
    /// Not executed, because another server is responsible.
    Redirected,
    /// Not executed, because a disk or the store is full.
    Full,
    /// It may have been executed.
    Unknown,
    /// Not executed, and it would fail again. An unrecognized code is of this kind.
    Invalid,
}

impl ErrorKind {
    /// `error` is from any release of this server, or from Redis.
    pub(crate) fn of(error: &str) -> ErrorKind {
        let (code, text) = error.split_once(' ').unwrap_or((error, ""));
        // The second is the text of release 0.1.0.
        let too_many = ["max number of clients", "too many connections"];
        match code {
            "NOLEADER" | "CLUSTERDOWN" | "TRYAGAIN" | "LOADING" | "SHUTDOWN" | "BUSY"
            | "MASTERDOWN" => ErrorKind::Unavailable,
            "ERR" if too_many.iter().any(|it| text.starts_with(it)) => ErrorKind::Unavailable,
            "NOTLEADER" | "MOVED" => ErrorKind::Redirected,
            "NOSPACE" | "OOM" => ErrorKind::Full,
            "UNKNOWN" => ErrorKind::Unknown,
            _ => ErrorKind::Invalid,
        }
    }
}
