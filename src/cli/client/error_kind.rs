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
    /// `error` is from this server, or from Redis.
    pub(crate) fn of(error: &str) -> ErrorKind {
        let (code, text) = error.split_once(' ').unwrap_or((error, ""));
        match code {
            "NOLEADER" | "CLUSTERDOWN" | "TRYAGAIN" | "LOADING" | "SHUTDOWN" | "BUSY"
            | "MASTERDOWN" => ErrorKind::Unavailable,
            "ERR" if text.starts_with("max number of clients") => ErrorKind::Unavailable,
            "NOTLEADER" | "MOVED" => ErrorKind::Redirected,
            "NOSPACE" | "OOM" => ErrorKind::Full,
            "UNKNOWN" => ErrorKind::Unknown,
            _ => ErrorKind::Invalid,
        }
    }
}
